// Messages and what nodes notice, in words for traces and as numbers for their fingerprint.

#ifndef LOCKSTEP_SIM_TRACE_DESCRIBE_H_
#define LOCKSTEP_SIM_TRACE_DESCRIBE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/raft/event.h"
#include "core/raft/message.h"
#include "core/raft/state_sink.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {

// "n2", as traces name nodes.
std::string NodeName(NodeId node);
// "7" or "0x694d7a": the signed ID of etcd's API, in hexadecimal, as etcdctl and the keys of locks have it.
std::string LeaseIdText(std::int64_t id);
// "lease 0x694d7a".
std::string LeaseName(LeaseId lease);
// "1 event", "2 events". `noun` has a regular plural.
std::string Counted(std::uint64_t count, const std::string& noun);
// The ids of the nodes for which bit (id - 1) of `group` is set.
std::vector<std::uint64_t> MembersOf(std::uint64_t group);

// One line: kind, term, and the fields that matter.
std::string Describe(const raft::Message& message);
std::string Describe(const raft::Event& event);
// "5@2": index and term.
std::string Describe(raft::LogPosition position);
// What the entry asks for: "no-op", or the command in words.
std::string Describe(const raft::Entry& entry);
std::string Describe(const kv::Command& command);
std::string Describe(const kv::KeyRange& keys);
std::string Describe(const Read& read);
std::string Describe(const Request& request);
const char* Describe(WatchRefused::Reason reason);
// What a client is told.
std::string Describe(const Reply& reply);
const char* Name(raft::Role role);
// One word for each kind, as filters and programs use them.
const char* Name(raft::Event::Kind kind);
// "AppendEntries"; without entries "Heartbeat".
std::string NameOf(const raft::Message& message);

// Hashes Raft's messages and state into a trace. A payload contributes only its size: index and term determine the
// content, since Log Matching is checked.
class TraceSink final : public raft::StateSink {
 public:
  explicit TraceSink(Trace& trace) : trace_(trace) {}

  void Number(std::uint64_t number) override { trace_.Add(number); }
  void Node(NodeId node) override { trace_.Add(node.value); }
  void Text(std::string_view text) override { trace_.Add(text.size()); }
  void Section(NodeId node) override { trace_.Add(node.value); }

 private:
  Trace& trace_;
};

// Escapes control characters, so that the result is one line.
std::string Printable(std::string_view text);
// Escapes zero bytes and those that are not UTF-8, for a text that may name any key.
std::string EscapeBinary(std::string_view text);
// Returns `bytes` as a C string literal. A long value is truncated.
std::string Quoted(std::string_view bytes);
// Quotes `text` as one word of a POSIX shell.
std::string ShellQuoted(std::string_view text);

// `k0 = "v" (create revision 2, mod revision 3, version 2)`, or `no key k0`. A long value is truncated.
std::string KeyValueText(const std::string& key, const std::optional<kv::KeyValue>& state);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_TRACE_DESCRIBE_H_
