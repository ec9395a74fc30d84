#include "server/tools/bench/client.h"

#include <optional>
#include <utility>

namespace lockstep::server::bench {

void Client::Next(std::uint64_t keys, Request* request) {
  workload_.Next(keys, request);
  switch (request->operation) {
    case Operation::kCompareAndSet:
      workload_.SetOwnKey(number_, request);
      request->mod_revision = revision_;
      break;
    case Operation::kTxn:
      request->mod_revision = revisions_[request->number];
      break;
    case Operation::kLease:
      request->lease = lease_;
      break;
    default:
      break;
  }
}

std::string Client::Judge(const Request& request, const rpc::ClientCall& call, Api& api) {
  if (!call.error().empty()) {
    knows_revision_ = false;
    lease_ = 0;
    // An earlier measurement may have granted it.
    const bool is_there = request.operation == Operation::kGrant &&
                          call.error().find("lease already exists") != std::string::npos;
    return is_there ? "" : call.error();
  }
  const std::optional<Answer> answer = api.Decode(request, call.response());
  return answer ? JudgeAnswer(request, *answer) : "malformed response";
}

std::string Client::JudgeAnswer(const Request& request, const Answer& answer) {
  workload_.SawRevision(answer.revision);
  switch (request.operation) {
    case Operation::kRange:
    case Operation::kList:
      return answer.found == request.keys ? "" : "keys of the range are missing: use --fill";
    case Operation::kCompareAndSet: {
      const bool is_strange = !answer.succeeded && std::exchange(knows_revision_, true);
      revision_ = answer.mod_revision;
      return is_strange ? "another client changed a key reserved for this one" : "";
    }
    case Operation::kTxn:
      revisions_[request.number] = answer.mod_revision;
      return "";
    case Operation::kLease:
      lease_ = answer.lease;
      return "";
    case Operation::kKeepAlive:
      return answer.lease != 0 ? "" : "the lease has expired";
    default:
      return !IsRead(request.operation) || answer.found == 1 ? "" : "key not found: use --fill";
  }
}

}  // namespace lockstep::server::bench
