#include "server/node/etcd/execute_service.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "net/error.h"
#include "net/kv_codec.h"
#include "net/status.h"
#include "server/node/etcd/kv_codec.h"
#include "server/node/native/call.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

// Returns false for the saved result of a native method, which a client gets if it reuses a sequence number.
bool IsOfEtcdApi(const kv::TransactionResult& result) {
  return std::none_of(result.results.begin(), result.results.end(),
                      [](const kv::OperationResult& one) {
                        return std::holds_alternative<kv::GetResult>(one) ||
                               std::holds_alternative<kv::DeleteResult>(one);
                      });
}

class ExecuteCall final : public NodeCall {
 public:
  bool is_slow() const override { return hold.bytes() >= ResponseBudget::kLarge; }
  bool blocks_others() const override { return hold.is_contended(); }

  void Complete() override {
    if (!reply) {
      return;  // the call ended before it was submitted
    }
    node->metrics->CountOperations(*reply);
    if (const std::optional<net::Error> error = server::ErrorOf(*node, *reply)) {
      Fail(*error);
    } else {
      Respond(std::get<kv::CommandResult>(*reply));
    }
    reply.reset();  // frees the values, which may be large
  }

  std::optional<PrevKvFilter> prev_kv_filter;
  std::optional<ReplyResult> reply;
  ResponseBudget::Hold hold;  // until the client has all of the response

 private:
  void Respond(const kv::CommandResult& command) {
    const auto& result = std::get<kv::TransactionResult>(command);
    if (!IsOfEtcdApi(result)) {
      Fail(SequenceReusedError());
      return;
    }
    v1::ExecuteResponse response;
    {
      pb::TxnResponse txn;
      FillHeader(*node, result.revision, txn.mutable_header());
      Encode(result, &txn);
      prev_kv_filter->Apply(&txn);
      response.set_txn(txn.SerializeAsString());
    }
    Succeed(response);
  }
};

absl::StatusOr<kv::Transact> DecodeExecute(const std::string& bytes, const ServiceContext& node,
                                           std::optional<PrevKvFilter>* prev_kv_filter) {
  v1::ExecuteRequest request;
  if (!request.ParseFromString(bytes)) {
    return absl::InvalidArgumentError(MalformedRequest().message());
  }
  LOCKSTEP_RETURN_IF_ERROR(net::CheckSession(request.session()));
  LOCKSTEP_RETURN_IF_ERROR(CheckSize(request.txn().size(), node));
  pb::TxnRequest txn;
  if (!ParseRequest(request.txn(), &txn)) {
    return absl::InvalidArgumentError("txn is not an etcdserverpb.TxnRequest");
  }
  prev_kv_filter->emplace(txn);
  LOCKSTEP_ASSIGN_OR_RETURN(
      kv::Transaction transaction,
      Decode(std::move(txn),
             static_cast<int>(node.settings->core.limits.transaction_operations_max)));
  return kv::Transact{.session = {request.session().id()},
                      .sequence = request.session().sequence(),
                      .acknowledged = request.session().acknowledged(),
                      .transaction = std::move(transaction)};
}

}  // namespace

void AddExecute(Batcher* batcher, rpc::Methods* methods) {
  (*methods)["/lockstep.v1.Kv/Execute"] =
      rpc::Unary<ExecuteCall>([batcher](std::unique_ptr<ExecuteCall> call) {
        call->node = &batcher->context();
        call->method = Method::kTxn;
        if (call->request.empty()) {
          call->SetMessage(v1::ExecuteResponse());
          rpc::Call::Return(std::move(call));
          return;
        }
        absl::StatusOr<kv::Transact> command =
            DecodeExecute(std::exchange(call->request, {}), *call->node, &call->prev_kv_filter);
        if (!command.ok()) {
          const absl::Status& status = command.status();
          call->Fail(
              net::ErrorOfEtcd({.code = status.code(), .text = std::string(status.message())}));
          rpc::Call::Return(std::move(call));
          return;
        }
        Dispatcher::ClientRequest request{.body = *std::move(command),
                                          .deadline = DeadlineOf(*call),
                                          .done = nullptr,
                                          .credentials = std::move(call->credentials),
                                          .client = ClientOf(call->peer),
                                          .is_paced = call->has_flow_control,
                                          .cancellation = call->cancellation};
        request.done = ReturnWithReply(std::move(call));
        batcher->Submit(std::move(request));
      });
}

}  // namespace lockstep::server::etcd
