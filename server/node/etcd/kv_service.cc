#include "server/node/etcd/kv_service.h"

#include <algorithm>
#include <string>
#include <variant>

#include "core/assert.h"
#include "core/kv/command/requests.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/kv_codec.h"
#include "server/node/etcd/large_range.h"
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
  return std::get<kv::TransactionResult>(std::get<kv::CommandResult>(reply));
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
  if (!operation.ok()) {
    return operation.status();
  }
  kv::Transact transact;
  transact.transaction.then.push_back(*std::move(operation));
  return RequestBody(std::move(transact));
}

absl::StatusOr<Batcher::Prepared<pb::RangeResponse>> PrepareRange(const pb::RangeRequest& request,
                                                                  MultiStepCalls* calls) {
  LOCKSTEP_ASSIGN_OR_RETURN(kv::Range range, Decode(request));
  Read read{
      .keys = {}, .consistency = ConsistencyOf(request.serializable()), .range = std::move(range)};
  rpc::Continuation if_too_large = LargeRangeOf(read, calls);
  return Batcher::Prepared<pb::RangeResponse>{
      .body = std::move(read),
      .encode = nullptr,
      .encode_with_tail =
          [](ReplyResult& reply, std::size_t piece_bytes, pb::RangeResponse*) {
            return EncodeInPieces(std::move(std::get<ReadResult>(reply).range), piece_bytes);
          },
      .if_too_large = std::move(if_too_large)};
}

absl::StatusOr<Batcher::Prepared<pb::DeleteRangeResponse>> PrepareDeleteRange(
    const pb::DeleteRangeRequest& request) {
  LOCKSTEP_ASSIGN_OR_RETURN(RequestBody body, AsTransaction(Decode(request)));
  return Batcher::Prepared<pb::DeleteRangeResponse>{
      .body = std::move(body),
      .encode = nullptr,
      .encode_with_tail = [](ReplyResult& reply, std::size_t piece_bytes,
                             pb::DeleteRangeResponse* response) {
        return EncodeInPieces(std::move(OnlyResult<kv::DeleteRangeResult>(reply)), piece_bytes,
                              response);
      }};
}

// At cluster version 1 every put returns the previous value. A client gets it only on request.
absl::StatusOr<Batcher::Prepared<pb::PutResponse>> PreparePut(pb::PutRequest request) {
  const bool wants_previous = request.prev_kv();
  LOCKSTEP_ASSIGN_OR_RETURN(RequestBody body, AsTransaction(Decode(std::move(request))));
  return Batcher::Prepared<pb::PutResponse>{
      .body = std::move(body),
      .encode = [wants_previous](ReplyResult& reply, pb::PutResponse* response) {
        if (wants_previous) {
          Encode(OnlyResult<kv::PutResult>(reply), response);
        }
      }};
}

bool IsSerializable(const google::protobuf::RepeatedPtrField<pb::RequestOp>& operations) {
  return std::all_of(operations.begin(), operations.end(), [](const pb::RequestOp& operation) {
    return operation.has_request_range() && operation.request_range().serializable();
  });
}

bool HasNested(const kv::Transaction& transaction) {
  const auto is_nested = [](const kv::Operation& operation) {
    return std::holds_alternative<kv::Nested>(operation);
  };
  return std::any_of(transaction.then.begin(), transaction.then.end(), is_nested) ||
         std::any_of(transaction.otherwise.begin(), transaction.otherwise.end(), is_nested);
}

// A read-only transaction without nesting bypasses the log.
absl::StatusOr<RequestBody> PrepareTxn(pb::TxnRequest request, const Limits& limits) {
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

absl::StatusOr<RequestBody> PrepareCompact(pb::CompactionRequest request) {
  if (request.revision() < 0) {
    return Compacted();
  }
  return RequestBody(kv::Compact{{static_cast<std::uint64_t>(request.revision())}});
}

}  // namespace

void AddKv(Batcher* batcher, MultiStepCalls* calls, rpc::Methods* methods) {
  rpc::Methods& all = *methods;
  all["/etcdserverpb.KV/Range"] = batcher->Unary<pb::RangeRequest, pb::RangeResponse>(
      Method::kRange,
      [calls](const pb::RangeRequest& request) { return PrepareRange(request, calls); });
  all["/etcdserverpb.KV/Put"] =
      batcher->Unary<pb::PutRequest, pb::PutResponse>(Method::kPut, PreparePut);
  all["/etcdserverpb.KV/DeleteRange"] =
      batcher->Unary<pb::DeleteRangeRequest, pb::DeleteRangeResponse>(Method::kDeleteRange,
                                                                      PrepareDeleteRange);
  all["/etcdserverpb.KV/Txn"] = batcher->Unary<pb::TxnRequest, pb::TxnResponse>(
      Method::kTxn,
      [batcher](pb::TxnRequest request) -> absl::StatusOr<Batcher::Prepared<pb::TxnResponse>> {
        PrevKvFilter filter(request);
        LOCKSTEP_ASSIGN_OR_RETURN(
            RequestBody body,
            PrepareTxn(std::move(request), batcher->context().settings->core.limits));
        return Batcher::Prepared<pb::TxnResponse>{
            .body = std::move(body),
            .encode = nullptr,
            .encode_with_tail = [filter = std::move(filter)](ReplyResult& reply,
                                                             std::size_t piece_bytes,
                                                             pb::TxnResponse* response) {
              return EncodeInPieces(
                  std::move(TransactionOf(reply)), piece_bytes,
                  [&filter](pb::TxnResponse* txn) { filter.Apply(txn); }, response);
            }};
      });
  all["/etcdserverpb.KV/Compact"] = batcher->Unary<pb::CompactionRequest, pb::CompactionResponse>(
      Method::kCompact, PrepareCompact, [](ReplyResult&, pb::CompactionResponse*) {});
}

}  // namespace lockstep::server::etcd
