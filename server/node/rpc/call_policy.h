// The rules by which a port itself ends or refuses a call. lockstepd's ports and the simulated ones share them.
//
// A slow client keeps its call for as long as the member can afford it: time alone ends no call.
//
// etcd's clients resume a stream only after UNAVAILABLE or INTERNAL (docs/reference/client-recovery.md), so a temporary
// cause must never end a stream with another status. They also repeat any request after CANCELLED or
// DEADLINE_EXCEEDED, and npm's etcd3 after any reset, so a write that has succeeded must never end that way.

#ifndef LOCKSTEP_SERVER_NODE_RPC_CALL_POLICY_H_
#define LOCKSTEP_SERVER_NODE_RPC_CALL_POLICY_H_

#include <cstddef>
#include <optional>
#include <string_view>

#include "absl/status/status.h"
#include "core/types.h"
#include "server/node/rpc/call.h"

namespace lockstep::server::rpc {

// Returns the status that ends a stream for a temporary `cause`.
absl::Status Resumable(std::string_view cause);

// A call whose client has not read all responses.
struct UnreadCall {
  Duration idle;                // since the client last read
  bool is_stream = false;       // the method is a streaming one
  bool is_over_budget = false;  // it has finished, and holds memory of an exhausted budget
  bool blocks_others = false;   // other clients wait for the memory that it holds
  bool is_repeatable = true;    // see Call::is_repeatable()
  bool is_overdrawn = false;    // see MemoryLedger::IsOverdrawn()
  Duration behind = {};         // since the client last had nothing to read
};

struct ReadTimeouts {
  // Returns the status with which the call must be ended now, if any. DATA_LOSS replaces the rest of the response.
  std::optional<absl::StatusCode> Check(const UnreadCall& call) const;

  Duration blocking_response = Seconds(3);
  Duration blocking_stream = Seconds(10);  // also for the response to a write
  Duration over_budget = Seconds(60);
  Duration overdrawn = Seconds(1);  // even for a client that reads
};

// Limits the requests that a port passes to their methods after their credentials have failed its check.
class DeniedRequestAllowance {
 public:
  DeniedRequestAllowance() = default;
  explicit DeniedRequestAllowance(std::size_t bytes_per_second)
      : bytes_per_second_(bytes_per_second) {}

  struct Request {
    std::size_t bytes = 0;
    bool is_watch = false;
    bool is_first = false;  // no message of the call precedes it
  };
  // Returns OK, or the status that ends the call. `denial` is the error of the check.
  Status Admit(const Request& request, const Status& denial, Instant now);

 private:
  std::size_t bytes_per_second_ = 64 << 10;
  Instant renewal_;
  std::size_t bytes_left_ = 0;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_NODE_RPC_CALL_POLICY_H_
