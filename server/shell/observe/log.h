// Log lines: one per event, as logfmt or JSON, to one sink. Every line names the node and what it
// last knew of its term and role, so that the lines of all nodes, sorted by time, tell the story of
// the cluster.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_LOG_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_LOG_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "core/replica.h"
#include "core/types.h"
#include "server/node/base/event_log.h"
#include "server/node/base/settings.h"

namespace lockstep::server {

// In lower case: "follower", "pre-candidate", "candidate", "leader".
std::string_view Name(Role role);
std::string_view Name(LogLevel level);

// A line without its end, for example
//   time=2025-01-31T12:00:00.123Z level=info node=1 term=3 role=leader event=became-leader index=7
// With kEtcd the event is a text, as etcd has it where tools wait for one, and its name is part of `caller`:
//   {"level":"info","ts":"2025-01-31T12:00:00.123456Z","caller":"lockstepd/ready","msg":"ready to ...
std::string FormatLine(LogFormat format, std::chrono::system_clock::time_point time, LogLevel level,
                       const std::vector<Field>& context, std::string_view event,
                       const std::vector<Field>& fields);

// Takes a line without its end, and does not block. False if it had no room for the line.
using LineSink = std::function<bool(std::string)>;

// Thread-safe; waits for nobody as long as its sink does not.
class NodeLog final : public EventLog {
 public:
  // `sink` is called by one thread at a time. How many lines it had no room for is told by the next
  // one that it takes.
  NodeLog(NodeId node, LogLevel level, LogFormat format, LineSink sink);

  void SetNode(NodeId node) override;

  void SetContext(Term term, Role role) override;

  void Write(LogLevel level, std::string_view event,
             const std::vector<Field>& fields = {}) override;

  void WriteLimited(LogLevel level, const std::string& key, Duration interval,
                    std::string_view event, std::vector<Field> fields = {}) override;

  // Lines that the sink had no room for, ever.
  std::uint64_t dropped() const;

 private:
  struct Limited {
    std::chrono::steady_clock::time_point last;
    std::uint64_t suppressed = 0;
  };

  const LogLevel level_;
  const LogFormat format_;
  const LineSink sink_;  // called with mutex_ held
  mutable std::mutex mutex_;
  NodeId node_;                             // guarded by mutex_
  Term term_;                               // guarded by mutex_
  Role role_ = Role::kFollower;             // guarded by mutex_
  std::map<std::string, Limited> limited_;  // guarded by mutex_
  std::uint64_t dropped_ = 0;               // guarded by mutex_
  std::uint64_t told_dropped_ = 0;          // guarded by mutex_
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_LOG_H_
