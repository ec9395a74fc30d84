// Implements etcd's KV service (services.h).

#include "server/node/native/kv_service.h"

#include <functional>
#include <string>
#include <utility>
#include <variant>

#include "absl/algorithm/container.h"
#include "core/assert.h"
#include "core/kv/command/requests.h"
#include "net/kv_codec.h"
#include "net/status.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/kv_codec.h"
#include "server/node/etcd/scans.h"
#include "server/node/etcd/services.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

Consistency ConsistencyOf(bool serializable) {
  return serializable ? Consistency::kSerializable : Consistency::kLinearizable;
}

kv::TransactionResult& TransactionOf(ReplyResult& reply) {
  if (auto* read = std::get_if<ReadResult>(&reply)) {
    return read->transaction;
  }
  return ResultOf<kv::TransactionResult>(reply);
}

// Returns the result of a transaction's only operation.
template <class Result>
Result& OnlyResult(ReplyResult& reply) {
  std::vector<kv::OperationResult>& results = TransactionOf(reply).results;
  CORE_ASSERT(results.size() == 1);
  return std::get<Result>(results.front());
}

template <class Operation>
absl::StatusOr<RequestBody> AsTransaction(absl::StatusOr<Operation> operation) {
  LOCKSTEP_RETURN_IF_ERROR(operation.status());
  kv::Transact transact;
  transact.transaction.then.push_back(*std::move(operation));
  return RequestBody(std::move(transact));
}

std::size_t PieceBytes(const UnaryCall& call) { return call.node.thresholds.encoded_piece_bytes; }
// `calls` runs the calls that need several requests to the replica: here, the paginated scan of a large range.
absl::Status ServeRange(CallPtr& call, const pb::RangeRequest& request, MultiStepCalls* calls) {
  LOCKSTEP_ASSIGN_OR_RETURN(kv::Range range, Decode(request));
  Read read{
      .keys = {}, .consistency = ConsistencyOf(request.serializable()), .range = std::move(range)};
  const auto respond = RespondWith<pb::RangeResponse>([](UnaryCall& done, pb::RangeResponse*) {
    return EncodeInPieces(std::move(std::get<ReadResult>(*done.reply).range), PieceBytes(done));
  });
  // If the range is too large for one read, a scan reads it in pages and sends them as one response.
  if (!call->has_flow_control || !CanScan(*read.range)) {
    return Submit(call, std::move(read), respond);
  }
  Responder respond_or_scan = [respond, read, calls,
                               credentials = call->credentials](UnaryCall& done) {
    const auto* const refusal = std::get_if<Refusal>(&*done.reply);
    if (refusal == nullptr || refusal->reason != Reason::kResponseTooLarge) {
      return respond(done);
    }
    done.credentials = credentials;
    done.continuation = LargeRangeOf(read, calls);
    done.End({});
  };
  read.memory_bytes_max = call->node.thresholds.streamed_range_bytes;
  return Submit(call, std::move(read), std::move(respond_or_scan));
}

absl::Status ServeDeleteRange(CallPtr& call, const pb::DeleteRangeRequest& request) {
  LOCKSTEP_ASSIGN_OR_RETURN(RequestBody body, AsTransaction(Decode(request)));
  const auto encode = [](UnaryCall& done, pb::DeleteRangeResponse* response) {
    return EncodeInPieces(std::move(OnlyResult<kv::DeleteRangeResult>(*done.reply)),
                          PieceBytes(done), response);
  };
  return Submit(call, std::move(body), RespondWith<pb::DeleteRangeResponse>(encode));
}

absl::Status ServePut(CallPtr& call, pb::PutRequest&& request) {
  const auto encode = [](UnaryCall& done, pb::PutResponse* response) {
    Encode(OnlyResult<kv::PutResult>(*done.reply), response);
  };
  LOCKSTEP_ASSIGN_OR_RETURN(RequestBody body, AsTransaction(Decode(std::move(request))));
  return Submit(call, std::move(body), RespondWith<pb::PutResponse>(encode));
}

bool IsSerializable(const google::protobuf::RepeatedPtrField<pb::RequestOp>& operations) {
  return absl::c_all_of(operations, [](const pb::RequestOp& operation) {
    return operation.has_request_range() && operation.request_range().serializable();
  });
}

bool HasNested(const kv::Transaction& transaction) {
  const auto is_nested = [](const kv::Operation& operation) {
    return std::holds_alternative<kv::Nested>(operation);
  };
  return absl::c_any_of(transaction.then, is_nested) ||
         absl::c_any_of(transaction.otherwise, is_nested);
}

// A read-only transaction without nesting bypasses the log.
absl::StatusOr<RequestBody> PrepareTxn(pb::TxnRequest&& request, const Limits& limits) {
  // A transaction of comparisons alone has not asked for a stale result.
  const bool is_serializable = request.success_size() + request.failure_size() > 0 &&
                               IsSerializable(request.success()) &&
                               IsSerializable(request.failure());
  LOCKSTEP_ASSIGN_OR_RETURN(
      kv::Transaction transaction,
      Decode(std::move(request), static_cast<int>(limits.transaction_operations_max)));
  if (kv::CanWrite(transaction) || HasNested(transaction)) {
    kv::Transact transact;
    transact.transaction = std::move(transaction);
    return RequestBody(std::move(transact));
  }
  return RequestBody(Read{.keys = {},
                          .consistency = ConsistencyOf(is_serializable),
                          .transaction = std::move(transaction)});
}

absl::Status ServeTxn(CallPtr& call, pb::TxnRequest&& request) {
  const auto encode = [](UnaryCall& done, pb::TxnResponse* response) {
    return EncodeInPieces(std::move(TransactionOf(*done.reply)), PieceBytes(done), response);
  };
  LOCKSTEP_ASSIGN_OR_RETURN(RequestBody body,
                            PrepareTxn(std::move(request), call->node.settings->core.limits));
  return Submit(call, std::move(body), RespondWith<pb::TxnResponse>(encode));
}

absl::Status ServeCompact(CallPtr& call, const pb::CompactionRequest& request) {
  if (request.revision() < 0) {
    return Error(Reason::kCompacted);
  }
  return Submit(call, kv::Compact{{static_cast<std::uint64_t>(request.revision())}},
                RespondWith<pb::CompactionResponse>());
}

// A session saves each write's result by sequence number, for retries. Returns false for the result of a method outside
// etcd's API, which a client gets if it reuses a number.
bool IsOfEtcdApi(const kv::TransactionResult& result) {
  return absl::c_none_of(result.results, [](const kv::OperationResult& one) {
    return std::holds_alternative<kv::GetResult>(one) ||
           std::holds_alternative<kv::DeleteResult>(one);
  });
}

void RespondToExecute(UnaryCall& call) {
  if (call.FailIfError()) {
    return;
  }
  const kv::TransactionResult& result = TransactionOf(*call.reply);
  if (!IsOfEtcdApi(result)) {
    return call.Fail(SequenceReusedError());
  }
  v1::ExecuteResponse response;
  {
    pb::TxnResponse txn;
    FillHeader(call.node, result.revision, txn.mutable_header());
    Encode(result, &txn);
    response.set_txn(txn.SerializeAsString());
  }
  call.Succeed(response);
}

absl::StatusOr<kv::Transact> DecodeExecute(const std::string& bytes, const ServiceContext& node) {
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
  LOCKSTEP_ASSIGN_OR_RETURN(
      kv::Transaction transaction,
      Decode(std::move(txn),
             static_cast<int>(node.settings->core.limits.transaction_operations_max)));
  // The client has the responses up to the sequence number `acknowledged`, so the session can discard them.
  return kv::Transact{.session = {request.session().id()},
                      .sequence = request.session().sequence(),
                      .acknowledged = request.session().acknowledged(),
                      .transaction = std::move(transaction)};
}

// Serves lockstep.v1.Kv/Execute: etcd's Txn within a session, so that it can be retried.
absl::Status ServeExecute(CallPtr& call) {
  if (call->request.empty()) {  // a client's probe for this method
    ReturnCall(call, [](UnaryCall& done) { done.SetMessage(v1::ExecuteResponse()); });
    return absl::OkStatus();
  }
  absl::StatusOr<kv::Transact> command =
      DecodeExecute(std::exchange(call->request, {}), call->node);
  if (command.ok()) {
    SubmitCall(call,
               {.body = *std::move(command), .deadline = call->ReplyDeadline(), .forwards = true},
               [](UnaryCall& done) { RespondToExecute(done); });
  } else {
    const absl::Status& error = command.status();  // in etcd's form; Execute returns native errors
    call->End(ToStatus(net::ErrorOfEtcd({error.code(), std::string(error.message())})));
    ReturnCall(call, nullptr);
  }
  return absl::OkStatus();
}

}  // namespace

RpcTable KvRpcs(MultiStepCalls* calls) {
  return {
      {methods::kRange, Unary(&ServeRange, calls)},      {methods::kPut, Unary(&ServePut)},
      {methods::kDeleteRange, Unary(&ServeDeleteRange)}, {methods::kTxn, Unary(&ServeTxn)},
      {methods::kCompact, Unary(&ServeCompact)},         {methods::kNativeExecute, &ServeExecute},
  };
}

}  // namespace lockstep::server::etcd
