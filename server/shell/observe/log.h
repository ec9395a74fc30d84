// The node's log: one line per event, as logfmt or JSON. Every line has the node's ID and its last known term and role,
// so that the logs of all nodes can be merged by time.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_LOG_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_LOG_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/replica.h"
#include "core/types.h"
#include "net/shell/mutex.h"
#include "server/node/base/event_log.h"
#include "server/node/base/settings.h"
#include "server/shell/observe/recent_warnings.h"

namespace lockstep::server {

// In lower case: "follower", "pre-candidate", "candidate", "leader".
std::string_view Name(Role role);
std::string_view Name(LogLevel level);

// Returns a line without a newline, for example
//   time=2025-01-31T12:00:00.123Z level=info node=1 term=3 role=leader event=became-leader index=7
// With kEtcd, the event's name goes into `caller`, and `msg` has etcd's text where tools wait for one:
//   {"level":"info","ts":"2025-01-31T12:00:00.123456Z","caller":"lockstepd/ready","msg":"ready to ...
std::string FormatLine(LogFormat format, std::chrono::system_clock::time_point time, LogLevel level,
                       const std::vector<Field>& context, std::string_view event,
                       const std::vector<Field>& fields);

// Receives a line without a newline. Must not block. Returns false if it dropped the line.
using LineSink = std::function<bool(std::string)>;

// Thread-safe. Blocks only if the sink does.
class NodeLog final : public EventLog {
 public:
  // `sink` is called by one thread at a time. Once it accepts lines again, it gets the number of dropped ones.
  NodeLog(NodeId node, LogLevel level, LogFormat format, LineSink sink);

  void SetNode(NodeId node) override;

  void SetContext(Term term, Role role) override;

  void Write(LogLevel level, std::string_view event,
             const std::vector<Field>& fields = {}) override;

  void WriteLimited(LogLevel level, const std::string& key, Duration interval,
                    std::string_view event, std::vector<Field> fields = {}) override;

  // Returns the total of lines that the sink has dropped.
  std::uint64_t dropped() const;

  // Returns the latest warnings and errors, redacted, as logfmt.
  std::string recent_warnings() const;

 private:
  struct Limited {
    std::chrono::steady_clock::time_point last;
    std::uint64_t suppressed = 0;
  };

  const LogLevel level_;
  const LogFormat format_;
  mutable net::Mutex mutex_;
  const LineSink sink_ ABSL_GUARDED_BY(mutex_);
  NodeId node_ ABSL_GUARDED_BY(mutex_);
  Term term_ ABSL_GUARDED_BY(mutex_);
  Role role_ ABSL_GUARDED_BY(mutex_) = Role::kFollower;
  std::map<std::string, Limited> limited_ ABSL_GUARDED_BY(mutex_);
  RecentWarnings warnings_ ABSL_GUARDED_BY(mutex_);
  std::uint64_t dropped_ ABSL_GUARDED_BY(mutex_) = 0;
  std::uint64_t reported_dropped_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_LOG_H_
