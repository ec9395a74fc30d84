// Arithmetic on the rows of Inspect.GetActivity, for the node and for lockstepctl.

#ifndef LOCKSTEP_SERVER_NODE_INSPECT_ACTIVITY_H_
#define LOCKSTEP_SERVER_NODE_INSPECT_ACTIVITY_H_

#include <cstdint>

#include "net/proto/inspect.pb.h"

namespace lockstep::server {

// Adds the counters of `row` to `sum`.
inline void AddActivity(const v1::Activity& row, v1::Activity* sum) {
  sum->set_requests(sum->requests() + row.requests());
  sum->set_received_bytes(sum->received_bytes() + row.received_bytes());
  sum->set_sent_bytes(sum->sent_bytes() + row.sent_bytes());
  sum->set_duration_ns(sum->duration_ns() + row.duration_ns());
  sum->set_slow_requests(sum->slow_requests() + row.slow_requests());
  sum->set_watches(sum->watches() + row.watches());
  sum->set_errors(sum->errors() + row.errors());
  sum->set_failed_logins(sum->failed_logins() + row.failed_logins());
}

// Ranks rows by their bytes, with 1 KiB for each request and each open watch.
inline std::uint64_t LoadOf(const v1::Activity& row) {
  return (row.requests() + row.watches()) * 1024 + row.received_bytes() + row.sent_bytes();
}

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_INSPECT_ACTIVITY_H_
