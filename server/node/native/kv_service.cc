#include "server/node/native/kv_service.h"

#include <string>
#include <type_traits>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "core/kv/command/requests.h"
#include "core/request_limits.h"
#include "net/kv_codec.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

// Returns the displayed owner of a session: the client's name and, if it fits, its address.
std::string OwnerOf(const std::string& name, const std::string& peer) {
  const std::string both = name.empty() ? peer : name + " " + peer;
  return both.size() <= kSessionOwnerBytesMax ? both : name;
}

template <class Result>
bool IsOnly(const kv::TransactionResult& result) {
  return result.results.size() == 1 && std::holds_alternative<Result>(result.results.front());
}

// Returns false for the saved result of another method, which a client gets if it reuses a sequence number.
template <class Response>
bool MatchesMethod(const kv::TransactionResult& result) {
  constexpr bool kIsApply = std::is_same_v<Response, v1::ApplyResponse>;
  if (const bool is_machine_output = kv::OutputOf(result) != nullptr;
      is_machine_output || kIsApply) {
    return is_machine_output && kIsApply;
  }
  if constexpr (std::is_same_v<Response, v1::TxnResponse>) {
    return absl::c_all_of(result.results, [](const kv::OperationResult& one) {
      return std::holds_alternative<kv::GetResult>(one) ||
             std::holds_alternative<kv::PutResult>(one) ||
             std::holds_alternative<kv::DeleteResult>(one);
    });
  } else if constexpr (std::is_same_v<Response, v1::PutResponse>) {
    return IsOnly<kv::PutResult>(result);
  } else if constexpr (std::is_same_v<Response, v1::DeleteResponse>) {
    return IsOnly<kv::DeleteResult>(result);
  } else {
    return result.succeeded ? IsOnly<kv::PutResult>(result) : IsOnly<kv::GetResult>(result);
  }
}

// Returns an error if a user's state machine threw an exception for this command or query.
absl::Status CheckMachineOutput(const kv::TransactionResult& result) {
  const Bytes* const reason = result.succeeded ? nullptr : kv::OutputOf(result);
  if (reason == nullptr) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(absl::StrCat("the state machine rejected the request",
                                                 reason->empty() ? "" : ": ",
                                                 absl::CEscape(std::string(*reason))));
}

template <class Request>
bool WantsForwarding(const Request& request) {
  if constexpr (requires { request.forward(); }) {
    return request.forward();
  } else if constexpr (requires { request.session(); }) {
    return request.session().forward();
  } else {
    return false;
  }
}

template <class Response, class Result>
absl::Status EncodeKvReply(const UnaryCall& call, Response* response) {
  const ServiceContext& node = call.node;
  if constexpr (std::is_same_v<Result, ReadResult>) {
    const auto& read = std::get<ReadResult>(*call.reply);
    node.metrics->CountRead(read.path);
    LOCKSTEP_RETURN_IF_ERROR(CheckMachineOutput(read.transaction));
    net::EncodeResponse(read, response);
  } else {
    const Result& result = ResultOf<Result>(*call.reply);
    if constexpr (std::is_same_v<Result, kv::TransactionResult>) {
      LOCKSTEP_RETURN_IF_ERROR(MatchesMethod<Response>(result) ? CheckMachineOutput(result)
                                                               : SequenceReusedError());
    }
    net::EncodeResponse(result, response);
  }
  v1::ResponseHeader& header = *response->mutable_header();
  header.set_cluster_id(node.settings->cluster_id().value);
  header.set_node_id(node.settings->node_id.value);
  header.set_term(node.dispatcher->term().value);
  return absl::OkStatus();
}

// Handles a method that net/kv_codec.h converts, and for which the replica returns a `Result` on success.
template <class Request, class Response, class Result = kv::TransactionResult>
absl::Status ServeKv(CallPtr& call) {
  Request request;
  if (!request.ParseFromString(std::exchange(call->request, {}))) {
    return absl::InvalidArgumentError("invalid request message for this method");
  }
  const bool forwards = WantsForwarding(request);
  LOCKSTEP_ASSIGN_OR_RETURN(auto&& body, net::DecodeRequest(std::move(request)));
  if constexpr (std::is_same_v<Result, kv::SessionOpened>) {
    body.owner = OwnerOf(body.owner, *call->peer);
  } else if constexpr (std::is_same_v<Result, ReadResult>) {
    body.is_buffered = true;
  }
  const auto respond = [](UnaryCall& done) {
    if (!done.FailIfError()) {
      Response response;
      const absl::Status encoded = EncodeKvReply<Response, Result>(done, &response);
      done.reply.reset();  // two copies are reserved, and the serialized one is next
      encoded.ok() ? done.Succeed(response) : done.Fail(encoded);
    }
  };
  SubmitCall(call,
             {.body = std::move(body), .deadline = call->ReplyDeadline(), .forwards = forwards},
             respond);
  return absl::OkStatus();
}

}  // namespace

absl::Status SequenceReusedError() {
  return absl::InvalidArgumentError(
      "session.sequence was already used for another request; use the next one");
}

RpcTable NativeKvRpcs() {
  return {
      {methods::kNativePut, &ServeKv<v1::PutRequest, v1::PutResponse>},
      {methods::kNativeGet, &ServeKv<v1::GetRequest, v1::GetResponse, ReadResult>},
      {methods::kNativeDelete, &ServeKv<v1::DeleteRequest, v1::DeleteResponse>},
      {methods::kNativePutIfAbsent, &ServeKv<v1::PutIfAbsentRequest, v1::PutIfAbsentResponse>},
      {methods::kNativeCompareAndSet,
       &ServeKv<v1::CompareAndSetRequest, v1::CompareAndSetResponse>},
      {methods::kNativeTxn, &ServeKv<v1::TxnRequest, v1::TxnResponse>},
      {methods::kNativeOpenSession,
       &ServeKv<v1::OpenSessionRequest, v1::OpenSessionResponse, kv::SessionOpened>},
      {methods::kNativeCloseSession,
       &ServeKv<v1::CloseSessionRequest, v1::CloseSessionResponse, kv::SessionClosed>},
      {methods::kNativeAdvanceRevision,
       &ServeKv<v1::AdvanceRevisionRequest, v1::AdvanceRevisionResponse, kv::Compacted>},
      {methods::kNativeSessions, &ServeKv<v1::SessionsRequest, v1::SessionsResponse, ReadResult>},
      {methods::kNativeApply, &ServeKv<v1::ApplyRequest, v1::ApplyResponse>},
      {methods::kNativeQuery, &ServeKv<v1::QueryRequest, v1::QueryResponse, ReadResult>},
  };
}

}  // namespace lockstep::server
