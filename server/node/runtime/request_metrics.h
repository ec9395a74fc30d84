// The interface through which services record request metrics.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_METRICS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_METRICS_H_

#include <cstdint>

#include "absl/status/status.h"
#include "core/types.h"
#include "server/node/runtime/dispatcher.h"

namespace lockstep::server {

enum class Method : std::uint8_t {
  kPut,
  kGet,
  kDelete,
  kPutIfAbsent,
  kCompareAndSet,
  kTxn,
  kOpenSession,
  kStatus,
  kMembers,
  kJoinCluster,
  kLeaveCluster,
  kPromote,
  kDemote,
  kReplace,
  kUpdateMember,
  kTransferLeadership,
  kCloseSession,
  kSessions,
  kRange,
  kDeleteRange,
  kCompact,
  kLeaseGrant,
  kLeaseRevoke,
  kLeaseTimeToLive,
  kLeases,
  kAuthenticate,
  kAuth,  // all other methods of the Auth service
  kAlarm,
  kApply,
  kQuery,
};

// Thread-safe. Does not block.
class RequestMetrics {
 public:
  virtual ~RequestMetrics() = default;

  virtual void CountRequest(Method method, absl::StatusCode code, Duration took) = 0;
  virtual void CountRead(ReadPath path) = 0;
  // Counts the operations of an executed transaction. Ignores other replies.
  virtual void CountOperations(const ReplyResult& reply) = 0;
  // `number` may be negative.
  virtual void AddWatches(std::int64_t number) = 0;
  virtual void AddWatchStreams(std::int64_t number) = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_METRICS_H_
