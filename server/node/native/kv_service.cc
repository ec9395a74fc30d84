#include "server/node/native/kv_service.h"

#include <algorithm>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "core/kv/command/requests.h"
#include "core/request_limits.h"
#include "net/error.h"
#include "net/kv_codec.h"
#include "server/node/native/call.h"
#include "server/node/runtime/response_budget.h"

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
    return std::all_of(result.results.begin(), result.results.end(),
                       [](const kv::OperationResult& one) {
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
std::optional<net::Error> FailureOf(const kv::TransactionResult& result) {
  const Bytes* const reason = result.succeeded ? nullptr : kv::OutputOf(result);
  if (reason == nullptr) {
    return std::nullopt;
  }
  return net::InvalidError(absl::StrCat("the state machine rejected the request",
                                        reason->empty() ? "" : ": ",
                                        absl::CEscape(std::string(*reason))));
}
std::optional<net::Error> FailureOf(const ReadResult& result) {
  return FailureOf(result.transaction);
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

// A call for which the replica returns a `Result` on success.
template <class Result, class Response>
class KvCall final : public NodeCall {
 public:
  bool is_slow() const override { return hold.bytes() >= ResponseBudget::kLarge; }
  bool blocks_others() const override { return hold.is_contended(); }

  void Complete() override {
    if (!reply) {
      return;  // the call failed before it was submitted
    }
    node->metrics->CountOperations(*reply);
    if (const std::optional<net::Error> error = ErrorOf(*node, *reply)) {
      Fail(*error);
    } else if constexpr (std::is_same_v<Result, ReadResult>) {
      const auto* read = std::get_if<ReadResult>(&*reply);
      CORE_ASSERT(read != nullptr);
      node->metrics->CountRead(read->path);
      Encode(*read);
    } else {
      const auto* command = std::get_if<kv::CommandResult>(&*reply);
      CORE_ASSERT(command != nullptr);
      const auto* result = std::get_if<Result>(command);
      CORE_ASSERT(result != nullptr);
      Encode(*result);
    }
    reply.reset();  // frees the values, which may be large
  }

  std::optional<ReplyResult> reply;
  ResponseBudget::Hold hold;  // until the client has read the response

 private:
  void Encode(const Result& result) {
    if constexpr (std::is_same_v<Result, kv::TransactionResult>) {
      if (!MatchesMethod<Response>(result)) {
        Fail(SequenceReusedError());
        return;
      }
    }
    if constexpr (requires { FailureOf(result); }) {
      if (const std::optional<net::Error> failure = FailureOf(result)) {
        Fail(*failure);
        return;
      }
    }
    Response response;
    net::EncodeResponse(result, &response);
    v1::ResponseHeader& header = *response.mutable_header();
    header.set_cluster_id(node->settings->cluster_id().value);
    header.set_node_id(node->settings->node_id.value);
    header.set_term(node->dispatcher->term().value);
    Succeed(response);
  }
};

}  // namespace

template <class Result, class Request, class Response>
void KvService::Add(const char* name, Method method, rpc::Methods* methods) {
  using Kind = KvCall<Result, Response>;
  (*methods)[absl::StrCat("/lockstep.v1.Kv/", name)] =
      rpc::Unary<Kind>([this, method](std::unique_ptr<Kind> call) {
        call->node = &context_;
        call->method = method;
        Request request;
        if (!request.ParseFromString(std::exchange(call->request, {}))) {
          call->Fail(net::InvalidError("invalid request message for this method"));
          rpc::Call::Return(std::move(call));
          return;
        }
        const bool forwards = WantsForwarding(request);
        auto body = net::DecodeRequest(std::move(request));
        if (!body.ok()) {
          call->Fail(net::InvalidError(std::string(body.status().message())));
          rpc::Call::Return(std::move(call));
          return;
        }
        if constexpr (std::is_same_v<Result, kv::SessionOpened>) {
          body->owner = OwnerOf(body->owner, *call->peer);
        } else if constexpr (std::is_same_v<Result, ReadResult>) {
          body->is_buffered = true;
        }
        batch_.push_back({.body = *std::move(body),
                          .deadline = DeadlineOf(*call),
                          .done = nullptr,
                          .forwards = forwards,
                          .credentials = std::move(call->credentials),
                          .client = ClientOf(call->peer),
                          .is_paced = call->has_flow_control,
                          .cancellation = call->cancellation});
        batch_.back().done = ReturnWithReply(std::move(call));
      });
}

void KvService::AddTo(rpc::Methods* methods) {
  using kv::TransactionResult;
  Add<TransactionResult, v1::PutRequest, v1::PutResponse>("Put", Method::kPut, methods);
  Add<ReadResult, v1::GetRequest, v1::GetResponse>("Get", Method::kGet, methods);
  Add<TransactionResult, v1::DeleteRequest, v1::DeleteResponse>("Delete", Method::kDelete, methods);
  Add<TransactionResult, v1::PutIfAbsentRequest, v1::PutIfAbsentResponse>(
      "PutIfAbsent", Method::kPutIfAbsent, methods);
  Add<TransactionResult, v1::CompareAndSetRequest, v1::CompareAndSetResponse>(
      "CompareAndSet", Method::kCompareAndSet, methods);
  Add<TransactionResult, v1::TxnRequest, v1::TxnResponse>("Txn", Method::kTxn, methods);
  Add<kv::SessionOpened, v1::OpenSessionRequest, v1::OpenSessionResponse>(
      "OpenSession", Method::kOpenSession, methods);
  Add<kv::SessionClosed, v1::CloseSessionRequest, v1::CloseSessionResponse>(
      "CloseSession", Method::kCloseSession, methods);
  Add<kv::Compacted, v1::AdvanceRevisionRequest, v1::AdvanceRevisionResponse>(
      "AdvanceRevision", Method::kCompact, methods);
  Add<ReadResult, v1::SessionsRequest, v1::SessionsResponse>("Sessions", Method::kSessions,
                                                             methods);
  Add<TransactionResult, v1::ApplyRequest, v1::ApplyResponse>("Apply", Method::kApply, methods);
  Add<ReadResult, v1::QueryRequest, v1::QueryResponse>("Query", Method::kQuery, methods);
}

void KvService::Flush() {
  if (!batch_.empty()) {
    context_.dispatcher->Submit(std::exchange(batch_, {}), Dispatcher::Execution::kMayRunInline);
  }
}

}  // namespace lockstep::server
