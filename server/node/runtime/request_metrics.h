// The interface through which services record request metrics.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_METRICS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_REQUEST_METRICS_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "absl/status/status.h"
#include "core/types.h"
#include "server/node/runtime/dispatcher.h"

namespace lockstep::server {

// The `method` label of the request metrics. Several RPCs may share one.
class Method {
 public:
  static constexpr std::array kLabels = {
      "Put",           "Get",          "Delete",       "PutIfAbsent",
      "CompareAndSet", "Txn",          "OpenSession",  "Status",
      "Members",       "JoinCluster",  "LeaveCluster", "Promote",
      "Demote",        "Replace",      "UpdateMember", "TransferLeadership",
      "CloseSession",  "Sessions",     "Range",        "DeleteRange",
      "Compact",       "LeaseGrant",   "LeaseRevoke",  "LeaseTimeToLive",
      "Leases",        "Authenticate", "Auth",         "Alarm",
      "Apply",         "Query"};

  // REQUIRES: `label` is in kLabels.
  constexpr Method(const char* label) {  // NOLINT(google-explicit-constructor)
    while (kLabels.at(index_) != std::string_view(label)) {
      ++index_;
    }
  }

  std::size_t index() const { return index_; }
  friend bool operator==(Method, Method) = default;

 private:
  std::size_t index_ = 0;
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
