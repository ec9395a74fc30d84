#include "sim/workload/etcd_form.h"

#include <memory>
#include <vector>

#include "net/proto/etcd/rpc.pb.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {
namespace {

void AddEtcdOperations(const std::vector<kv::Operation>& operations,
                       google::protobuf::RepeatedPtrField<pb::RequestOp>* to) {
  for (const kv::Operation& operation : operations) {
    pb::RequestOp& added = *to->Add();
    if (const auto* const put = std::get_if<kv::Put>(&operation)) {
      added.mutable_request_put()->set_key(put->key);
      added.mutable_request_put()->set_value(put->value);
    } else if (const auto* const removal = std::get_if<kv::Delete>(&operation)) {
      added.mutable_request_delete_range()->set_key(removal->key);
      added.mutable_request_delete_range()->set_prev_kv(true);
    } else {
      added.mutable_request_range()->set_key(std::get<kv::Get>(operation).key);
    }
  }
}

std::optional<kv::KeyValue> FirstEtcdKey(
    const google::protobuf::RepeatedPtrField<mvccpb::KeyValue>& keys) {
  return keys.empty()
             ? std::nullopt
             : std::optional(kv::KeyValue{.key = keys[0].key(), .value = Bytes(keys[0].value())});
}

}  // namespace

std::optional<StoreCall> ToEtcdCall(const std::variant<Read, kv::Transaction>& request) {
  pb::TxnRequest txn;
  if (const auto* const read = std::get_if<Read>(&request)) {
    if (read->consistency != Consistency::kLinearizable &&
        read->consistency != Consistency::kSerializable) {
      return std::nullopt;
    }
    for (const std::string& key : read->keys) {
      pb::RangeRequest& range = *txn.add_success()->mutable_request_range();
      range.set_key(key);
      range.set_serializable(read->consistency == Consistency::kSerializable);
    }
  } else {
    const auto& transaction = std::get<kv::Transaction>(request);
    for (const kv::Condition& condition : transaction.conditions) {
      pb::Compare& compare = *txn.add_compare();
      compare.set_key(condition.key);
      compare.set_target(condition.target == kv::Target::kValue ? pb::Compare::VALUE
                                                                : pb::Compare::VERSION);
      condition.target == kv::Target::kValue ? compare.set_value(condition.value)
                                             : compare.set_version(0);
    }
    AddEtcdOperations(transaction.then, txn.mutable_success());
    AddEtcdOperations(transaction.otherwise, txn.mutable_failure());
  }
  if (txn.compare_size() != 0 || txn.success_size() != 1) {
    return StoreCall{methods::kTxn.path, std::make_unique<pb::TxnRequest>(txn)};
  }
  const pb::RequestOp& only = txn.success(0);
  return only.has_request_put()
             ? StoreCall{methods::kPut.path, std::make_unique<pb::PutRequest>(only.request_put())}
         : only.has_request_range()
             ? StoreCall{methods::kRange.path,
                         std::make_unique<pb::RangeRequest>(only.request_range())}
             : StoreCall{methods::kDeleteRange.path,
                         std::make_unique<pb::DeleteRangeRequest>(only.request_delete_range())};
}

kv::TransactionResult ResultOfEtcdCall(const StoreCall& call, const std::string& response) {
  const std::string_view method = call.method;
  pb::TxnResponse txn;
  txn.set_succeeded(true);
  if (method == methods::kRange.path) {
    *txn.add_responses()->mutable_response_range() = ParseAs<pb::RangeResponse>(response);
  } else if (method == methods::kDeleteRange.path) {
    *txn.add_responses()->mutable_response_delete_range() =
        ParseAs<pb::DeleteRangeResponse>(response);
  } else if (method == methods::kTxn.path) {
    txn = ParseAs<pb::TxnResponse>(response);
  }
  kv::TransactionResult result{.succeeded = txn.succeeded()};
  for (const pb::ResponseOp& each : txn.responses()) {
    if (each.has_response_range()) {
      result.results.emplace_back(kv::GetResult{FirstEtcdKey(each.response_range().kvs())});
    } else if (each.has_response_delete_range()) {
      result.results.emplace_back(
          kv::DeleteResult{FirstEtcdKey(each.response_delete_range().prev_kvs())});
    } else {
      result.results.emplace_back(kv::PutResult());
    }
  }
  return result;
}

}  // namespace lockstep::sim
