#include "server/tools/bench/client.h"

#include <optional>
#include <utility>

namespace lockstep::server::bench {

void Client::Next(std::uint64_t keys, Request* request) {
  workload_.Next(keys, request);
  switch (request->operation) {
    case Operation::kCompareAndSet:
      workload_.SetPrivateKey(number_, request);
      request->mod_revision = revision_;
      break;
    case Operation::kTxn:
      request->mod_revision = revisions_[request->key_number];
      break;
    case Operation::kLease:
      request->lease = lease_;
      break;
    default:
      break;
  }
}

std::string Client::CheckCall(const Request& request, const rpc::ClientCall& call, Api& api) {
  if (!call.error().empty()) {
    knows_revision_ = false;
    lease_ = 0;
    // An earlier measurement may have granted the lease.
    const bool exists = request.operation == Operation::kGrant &&
                        call.error().find("lease already exists") != std::string::npos;
    return exists ? "" : call.error();
  }
  const std::optional<Response> response = api.Decode(request, call.response());
  return response ? CheckResponse(request, *response) : "malformed response";
}

std::string Client::CheckResponse(const Request& request, const Response& response) {
  workload_.SawRevision(response.revision);
  switch (request.operation) {
    case Operation::kRange:
    case Operation::kList:
      return response.found == request.keys ? "" : "keys of the range are missing: use --fill";
    case Operation::kCompareAndSet: {
      const bool is_conflict = !response.succeeded && std::exchange(knows_revision_, true);
      revision_ = response.mod_revision;
      return is_conflict ? "another client changed a key reserved for this one" : "";
    }
    case Operation::kTxn:
      revisions_[request.key_number] = response.mod_revision;
      return "";
    case Operation::kLease:
      lease_ = response.lease;
      return "";
    case Operation::kKeepAlive:
      return response.lease != 0 ? "" : "the lease has expired";
    default:
      return !IsRead(request.operation) || response.found == 1 ? "" : "key not found: use --fill";
  }
}

}  // namespace lockstep::server::bench
