// Converts grpc::Status to CallStatus, which does not depend on gRPC's library.

#ifndef LOCKSTEP_NET_SHELL_CALL_STATUS_H_
#define LOCKSTEP_NET_SHELL_CALL_STATUS_H_

#include <grpcpp/client_context.h>
#include <grpcpp/support/status.h>

#include "net/status.h"
#include "net/transport.h"

namespace lockstep::net {

// REQUIRES: the call has ended.
inline CallStatus CallStatusOf(const grpc::Status& status, const grpc::ClientContext& context) {
  CallStatus result{.code = static_cast<absl::StatusCode>(status.error_code()),
                    .text = status.error_message()};
  const auto& metadata = context.GetServerTrailingMetadata();
  if (const auto found = metadata.find(kErrorMetadataKey); found != metadata.end()) {
    result.detail.assign(found->second.data(), found->second.size());
  }
  return result;
}

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_SHELL_CALL_STATUS_H_
