// Messages and what nodes notice, in words for traces and as numbers for their fingerprint.

#ifndef LOCKSTEP_SIM_TRACE_DESCRIBE_H_
#define LOCKSTEP_SIM_TRACE_DESCRIBE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "core/raft/event.h"
#include "core/raft/message.h"
#include "core/replica.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {

// "n2", as traces name nodes.
std::string NodeName(NodeId node);
// "lease 7", with the signed ID that etcd's API shows.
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

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_TRACE_DESCRIBE_H_
