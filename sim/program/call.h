// One call of an external program. Only the implementation of Program includes this.

#ifndef LOCKSTEP_SIM_PROGRAM_CALL_H_
#define LOCKSTEP_SIM_PROGRAM_CALL_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/program/program.h"
#include "sim/report/traced_transport.h"

namespace lockstep::sim {

inline net::CallStatus BrokenStream() {
  return {.code = absl::StatusCode::kUnavailable, .text = "transport is closing"};
}

struct Program::Call {
  Call(const ProgramInput& first, UserWorld& world)
      : head(first),
        method(first.method),
        traced{.number = world.recorder.NextCall(), .client = 0, .node = first.node},
        process(world.scheduler, nullptr, Random(0)) {}

  bool is_unary() const { return head.kind == ProgramInput::Kind::kCall; }
  bool is_watch() const {
    return head.method.ends_with(".Watch/Watch") || head.method.ends_with("/Observe");
  }

  // etcd responds with a timeout if the outcome of a request is unknown. It has no timeout for a watch.
  net::CallStatus LossStatus() const {
    return is_watch()
               ? BrokenStream()
               : net::CallStatus{absl::StatusCode::kUnavailable, "etcdserver: request timed out"};
  }

  std::string token() const {
    const auto found =
        std::ranges::find(head.headers, "token", &std::pair<std::string, std::string>::first);
    return found == head.headers.end() ? "" : found->second;
  }

  ProgramInput head;
  const TracedMethod method;
  const story::Call traced;
  std::vector<std::string> requests;  // not yet passed to the network
  bool closes = false;                // after those
  std::set<std::size_t> holds;        // by fault number
  std::int64_t lease = 0;             // that its latest request names
  bool reuses_token = false;          // an earlier call had the same one
  std::optional<std::uint64_t> responses_before_loss;
  std::optional<std::size_t>
      fails_after;       // the fault at whose end a lost request or response is reported
  bool is_lost = false;  // it only waits for that
  bool has_started = false;
  bool has_ended = false;             // for the program
  net::CallStream* stream = nullptr;  // owned by the task
  Process process;  // last: its destructor unwinds the task, which cancels the call
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PROGRAM_CALL_H_
