#include "server/node/etcd/kv_codec.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <limits>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "core/assert.h"
#include "core/kv/command/payload.h"
#include "server/node/etcd/errors.h"
#include "server/node/etcd/fields.h"
#include "storage/status.h"

namespace lockstep::server::etcd {
namespace {

// Clamps a negative number to 0, which means no limit.
std::uint64_t Positive(std::int64_t number) {
  return number > 0 ? static_cast<std::uint64_t>(number) : 0;
}

// Converts a revision filter. A negative bound becomes 1, which is also below every key's revision.
Revision BoundOf(std::int64_t number) { return {number < 0 ? 1 : Positive(number)}; }

// Makes `condition` always true or always false, at any cluster version: no key has this version.
void SetConstant(bool holds, kv::Condition* condition) {
  condition->target = kv::Target::kVersion;
  condition->comparison = holds ? kv::Comparison::kNotEqual : kv::Comparison::kEqual;
  condition->number = std::numeric_limits<std::uint64_t>::max();
}

kv::Comparison ComparisonOf(pb::Compare::CompareResult result) {
  switch (result) {
    case pb::Compare::GREATER:
      return kv::Comparison::kGreater;
    case pb::Compare::LESS:
      return kv::Comparison::kLess;
    case pb::Compare::NOT_EQUAL:
      return kv::Comparison::kNotEqual;
    default:
      return kv::Comparison::kEqual;
  }
}

// If the union's field does not match the target, the operand is 0.
absl::StatusOr<kv::Condition> DecodeCompare(pb::Compare* compare) {
  if (compare->key().empty()) {
    return NoKey();
  }
  kv::Condition condition{.key = std::move(*compare->mutable_key()),
                          .comparison = ComparisonOf(compare->result()),
                          .value = {},
                          .end = std::move(*compare->mutable_range_end())};
  std::int64_t number = 0;
  switch (compare->target()) {
    case pb::Compare::VALUE:
      condition.target = kv::Target::kValue;
      condition.value = std::move(*compare->mutable_value());
      break;
    case pb::Compare::CREATE:
      condition.target = kv::Target::kCreateRevision;
      number = compare->create_revision();
      break;
    case pb::Compare::MOD:
      condition.target = kv::Target::kModRevision;
      number = compare->mod_revision();
      break;
    case pb::Compare::LEASE:
      condition.target = kv::Target::kLease;
      number = compare->lease();
      break;
    default:
      condition.target = kv::Target::kVersion;
      number = compare->version();
      break;
  }
  condition.number = static_cast<std::uint64_t>(number);
  // etcd accepts unknown enum values: such a result holds, and such a target compares as equal.
  if (!pb::Compare::CompareResult_IsValid(compare->result())) {
    const bool needs_key = condition.target == kv::Target::kValue;
    SetConstant(true, &condition);
    if (needs_key) {
      condition.number = 0;
    }
  } else if (!pb::Compare::CompareTarget_IsValid(compare->target())) {
    SetConstant(compare->result() == pb::Compare::EQUAL, &condition);
  } else if (number < 0 && condition.target != kv::Target::kLease) {
    // The core's versions and revisions are unsigned: all are greater.
    SetConstant(
        compare->result() == pb::Compare::GREATER || compare->result() == pb::Compare::NOT_EQUAL,
        &condition);
  }
  return condition;
}

absl::StatusOr<kv::Transaction> DecodeTxn(pb::TxnRequest* request, int operations_max);

absl::StatusOr<kv::Operation> DecodeOperation(pb::RequestOp* operation, int operations_max) {
  switch (operation->request_case()) {
    case pb::RequestOp::kRequestRange:
      return Decode(operation->request_range());
    case pb::RequestOp::kRequestPut:
      return Decode(std::move(*operation->mutable_request_put()));
    case pb::RequestOp::kRequestDeleteRange:
      return Decode(operation->request_delete_range());
    case pb::RequestOp::kRequestTxn: {
      LOCKSTEP_ASSIGN_OR_RETURN(kv::Transaction nested,
                                DecodeTxn(operation->mutable_request_txn(), operations_max));
      return kv::Operation(kv::Nested{{std::move(nested)}});
    }
    case pb::RequestOp::REQUEST_NOT_SET:
      break;
  }
  return Error(Reason::kKeyNotFound);
}

absl::StatusOr<kv::Transaction> DecodeTxn(pb::TxnRequest* request, int operations_max) {
  const int longest =
      std::max({request->compare_size(), request->success_size(), request->failure_size()});
  if (longest > operations_max) {
    return Error(Reason::kTooManyOperations);
  }
  kv::Transaction transaction;
  for (pb::Compare& compare : *request->mutable_compare()) {
    LOCKSTEP_ASSIGN_OR_RETURN(kv::Condition condition, DecodeCompare(&compare));
    transaction.conditions.push_back(std::move(condition));
  }
  for (auto [from, to] : {std::pair(request->mutable_success(), &transaction.then),
                          std::pair(request->mutable_failure(), &transaction.otherwise)}) {
    for (pb::RequestOp& each : *from) {
      LOCKSTEP_ASSIGN_OR_RETURN(kv::Operation operation,
                                DecodeOperation(&each, operations_max - longest));
      to->push_back(std::move(operation));
    }
  }
  return transaction;
}

// The keys that a list of operations puts and deletes.
struct WriteSet {
  std::set<std::string_view> put;
  std::vector<const kv::KeyRange*> deleted;

  // As in etcd, this check treats an open-ended range as empty.
  bool IsDeleted(std::string_view key) const {
    return std::any_of(deleted.begin(), deleted.end(), [key](const kv::KeyRange* keys) {
      return keys->end.empty() ? key == keys->key : key >= keys->key && key < keys->end;
    });
  }
};

// Whether operations that may execute together put a key twice, or both put and delete it.
bool HasDuplicates(const std::vector<kv::Operation>& operations, WriteSet* written) {
  for (const kv::Operation& operation : operations) {
    if (const auto* removal = std::get_if<kv::DeleteRange>(&operation)) {
      written->deleted.push_back(&removal->keys);
    }
  }
  for (const kv::Operation& operation : operations) {
    const auto* nested = std::get_if<kv::Nested>(&operation);
    if (nested == nullptr) {
      continue;
    }
    WriteSet then;
    WriteSet otherwise;
    if (HasDuplicates(nested->transaction.front().then, &then) ||
        HasDuplicates(nested->transaction.front().otherwise, &otherwise)) {
      return true;
    }
    for (const std::string_view key : then.put) {
      if (!written->put.insert(key).second || written->IsDeleted(key)) {
        return true;
      }
    }
    for (const std::string_view key : otherwise.put) {
      const bool is_new = written->put.insert(key).second;
      if ((!is_new && then.put.count(key) == 0) || written->IsDeleted(key)) {
        return true;
      }
    }
    for (const WriteSet& branch : {then, otherwise}) {
      written->deleted.insert(written->deleted.end(), branch.deleted.begin(), branch.deleted.end());
    }
  }
  return std::any_of(operations.begin(), operations.end(), [&](const kv::Operation& operation) {
    const auto* put = std::get_if<kv::Put>(&operation);
    return put != nullptr &&
           (!written->put.insert(put->key).second || written->IsDeleted(put->key));
  });
}

// Whether the operation changed a key.
bool HasChanged(const kv::OperationResult& result) {
  const auto* removal = std::get_if<kv::DeleteRangeResult>(&result);
  const auto* nested = std::get_if<kv::NestedResult>(&result);
  if (nested != nullptr) {
    const std::vector<kv::OperationResult>& results = nested->result.front().results;
    return std::any_of(results.begin(), results.end(), HasChanged);
  }
  return std::holds_alternative<kv::PutResult>(result) ||
         (removal != nullptr && removal->deleted > 0);
}

// Encodes one transaction's results. Headers have revision `before` until the first change, and `after` from then on.
// `has_changed` carries that state through nested transactions.
void EncodeResults(const kv::TransactionResult& result, std::int64_t before, std::int64_t after,
                   bool* has_changed, pb::TxnResponse* out) {
  out->set_succeeded(result.succeeded);
  for (const kv::OperationResult& each : result.results) {
    pb::ResponseOp& response = *out->add_responses();
    if (const auto* nested = std::get_if<kv::NestedResult>(&each)) {
      response.mutable_response_txn()->mutable_header();
      EncodeResults(nested->result.front(), before, after, has_changed,
                    response.mutable_response_txn());
      continue;
    }
    *has_changed = *has_changed || HasChanged(each);
    const std::int64_t revision = *has_changed ? after : before;
    if (const auto* range = std::get_if<kv::RangeResult>(&each)) {
      Encode(*range, response.mutable_response_range());
      response.mutable_response_range()->mutable_header()->set_revision(revision);
    } else if (const auto* put = std::get_if<kv::PutResult>(&each)) {
      Encode(*put, response.mutable_response_put());
      response.mutable_response_put()->mutable_header()->set_revision(revision);
    } else {
      const auto* removal = std::get_if<kv::DeleteRangeResult>(&each);
      CORE_ASSERT(removal != nullptr);
      Encode(*removal, response.mutable_response_delete_range());
      response.mutable_response_delete_range()->mutable_header()->set_revision(revision);
    }
  }
}

void EncodeCount(const kv::RangeResult& result, pb::RangeResponse* out) {
  out->set_more(result.more);
  out->set_count(static_cast<std::int64_t>(result.count));
}

using KeyLists = std::deque<std::vector<kv::KeyValue>>;

// Takes one list of keys, which may be empty, from each operation that is not a transaction.
void TakeKeys(kv::TransactionResult& result, KeyLists* lists) {
  for (kv::OperationResult& each : result.results) {
    if (auto* nested = std::get_if<kv::NestedResult>(&each)) {
      TakeKeys(nested->result.front(), lists);
    } else if (auto* range = std::get_if<kv::RangeResult>(&each)) {
      lists->emplace_back().swap(range->found);
    } else if (auto* removal = std::get_if<kv::DeleteRangeResult>(&each)) {
      lists->emplace_back().swap(removal->previous);
    } else {
      lists->emplace_back();
    }
  }
}

// Moves the responses of `txn` to `tail`, and gives them the next lists of TakeKeys().
void MoveResponses(pb::TxnResponse* txn, KeyLists* lists, FieldsTail* tail) {
  for (pb::ResponseOp& response : *txn->mutable_responses()) {
    FieldsTail last(0);  // the last fields of the response
    std::string rest;
    if (response.has_response_txn()) {
      MoveResponses(response.mutable_response_txn(), lists, &last);
      rest = response.response_txn().SerializeAsString();
    } else {
      const bool is_range = response.has_response_range();
      last.Add(is_range ? int{pb::RangeResponse::kKvsFieldNumber}
                        : int{pb::DeleteRangeResponse::kPrevKvsFieldNumber},
               std::move(lists->front()));
      lists->pop_front();
      rest = is_range                      ? response.response_range().SerializeAsString()
             : response.has_response_put() ? response.response_put().SerializeAsString()
                                           : response.response_delete_range().SerializeAsString();
    }
    const std::size_t length = rest.size() + last.bytes();
    std::string head;
    AppendMessageHead(pb::TxnResponse::kResponsesFieldNumber, MessageFieldBytes(length), &head);
    AppendMessageHead(response.response_case(), length, &head);
    tail->Add(head + rest);
    tail->Add(std::move(last));
  }
  txn->clear_responses();
}

}  // namespace

absl::StatusOr<kv::Range> Decode(const pb::RangeRequest& request) {
  if (request.key().empty()) {
    return NoKey();
  }
  if (!pb::RangeRequest::SortOrder_IsValid(request.sort_order()) ||
      !pb::RangeRequest::SortTarget_IsValid(request.sort_target())) {
    return Invalid("invalid sort option");
  }
  return kv::Range{
      .keys = {request.key(), request.range_end()},
      .revision = {Positive(request.revision())},
      .limit = Positive(request.limit()),
      .order = static_cast<kv::SortOrder>(request.sort_order()),
      .target = static_cast<kv::SortTarget>(request.sort_target()),
      .mod_revision_min = BoundOf(request.min_mod_revision()),
      .mod_revision_max = BoundOf(request.max_mod_revision()),
      .create_revision_min = BoundOf(request.min_create_revision()),
      .create_revision_max = BoundOf(request.max_create_revision()),
      .keys_only = request.keys_only(),
      .count_only = request.count_only(),
  };
}
static_assert(static_cast<int>(kv::SortOrder::kAscending) == pb::RangeRequest::ASCEND);
static_assert(static_cast<int>(kv::SortOrder::kDescending) == pb::RangeRequest::DESCEND);
static_assert(static_cast<int>(kv::SortTarget::kVersion) == pb::RangeRequest::VERSION);
static_assert(static_cast<int>(kv::SortTarget::kCreateRevision) == pb::RangeRequest::CREATE);
static_assert(static_cast<int>(kv::SortTarget::kModRevision) == pb::RangeRequest::MOD);
static_assert(static_cast<int>(kv::SortTarget::kValue) == pb::RangeRequest::VALUE);

absl::StatusOr<kv::Put> Decode(pb::PutRequest&& request) {
  if (request.key().empty()) {
    return NoKey();
  }
  if (request.ignore_value() && !request.value().empty()) {
    return Invalid("value is provided");
  }
  if (request.ignore_lease() && request.lease() != 0) {
    return Invalid("lease is provided");
  }
  return kv::Put{.key = std::move(*request.mutable_key()),
                 .value = std::move(*request.mutable_value()),
                 .without_previous = !request.prev_kv(),
                 .lease = {static_cast<std::uint64_t>(request.lease())},
                 .keeps_value = request.ignore_value(),
                 .keeps_lease = request.ignore_lease()};
}

absl::StatusOr<kv::DeleteRange> Decode(const pb::DeleteRangeRequest& request) {
  if (request.key().empty()) {
    return NoKey();
  }
  return kv::DeleteRange{.keys = {request.key(), request.range_end()},
                         .without_previous = !request.prev_kv()};
}

absl::StatusOr<kv::Transaction> Decode(pb::TxnRequest&& request, int operations_max) {
  absl::StatusOr<kv::Transaction> transaction = DecodeTxn(&request, operations_max);
  if (transaction.ok()) {
    for (const auto* const branch : {&transaction->then, &transaction->otherwise}) {
      const bool is_simple =
          branch->size() == 1 && !std::holds_alternative<kv::Nested>(branch->front());
      if (WriteSet written; !is_simple && HasDuplicates(*branch, &written)) {
        return Invalid("duplicate key given in txn request");
      }
    }
  }
  return transaction;
}

void Encode(const kv::KeyValue& key_value, mvccpb::KeyValue* out) {
  out->set_key(key_value.key);
  out->set_create_revision(static_cast<std::int64_t>(key_value.create_revision.value));
  out->set_mod_revision(static_cast<std::int64_t>(key_value.mod_revision.value));
  out->set_version(static_cast<std::int64_t>(key_value.version));
  out->set_value(key_value.value.view().data(), key_value.value.size());
  out->set_lease(static_cast<std::int64_t>(key_value.lease.value));
}

void Encode(const kv::RangeResult& result, pb::RangeResponse* out) {
  out->mutable_kvs()->Reserve(static_cast<int>(result.found.size()));
  for (const kv::KeyValue& key_value : result.found) {
    Encode(key_value, out->add_kvs());
  }
  EncodeCount(result, out);
}

std::unique_ptr<rpc::MessageTail> EncodeInPieces(kv::RangeResult result, std::size_t piece_bytes) {
  pb::RangeResponse end;
  EncodeCount(result, &end);
  auto tail = std::make_unique<FieldsTail>(piece_bytes);
  tail->Add(pb::RangeResponse::kKvsFieldNumber, std::move(result.found));
  tail->Add(end.SerializeAsString());
  return tail;
}

std::unique_ptr<rpc::MessageTail> EncodeInPieces(kv::DeleteRangeResult result,
                                                 std::size_t piece_bytes,
                                                 pb::DeleteRangeResponse* out) {
  out->set_deleted(static_cast<std::int64_t>(result.deleted));
  auto tail = std::make_unique<FieldsTail>(piece_bytes);
  tail->Add(pb::DeleteRangeResponse::kPrevKvsFieldNumber, std::move(result.previous));
  return tail;
}

std::unique_ptr<rpc::MessageTail> EncodeInPieces(kv::TransactionResult result,
                                                 std::size_t piece_bytes, pb::TxnResponse* out) {
  if (kv::PayloadOf(result) <= piece_bytes) {
    Encode(result, out);
    return nullptr;
  }
  KeyLists lists;
  TakeKeys(result, &lists);
  Encode(result, out);
  auto tail = std::make_unique<FieldsTail>(piece_bytes);
  MoveResponses(out, &lists, tail.get());
  return tail;
}

bool IsEncodedInPieces(const kv::Transaction& transaction) {
  const auto is_whole = [](const kv::Operation& operation) {
    const auto* const put = std::get_if<kv::Put>(&operation);
    const auto* const nested = std::get_if<kv::Nested>(&operation);
    return put != nullptr ? !put->without_previous
                          : nested != nullptr && !IsEncodedInPieces(nested->transaction.front());
  };
  return std::ranges::none_of(transaction.then, is_whole) &&
         std::ranges::none_of(transaction.otherwise, is_whole);
}

void Encode(const kv::PutResult& result, pb::PutResponse* out) {
  if (result.previous) {
    Encode(*result.previous, out->mutable_prev_kv());
  }
}

void Encode(const kv::DeleteRangeResult& result, pb::DeleteRangeResponse* out) {
  out->set_deleted(static_cast<std::int64_t>(result.deleted));
  for (const kv::KeyValue& key_value : result.previous) {
    Encode(key_value, out->add_prev_kvs());
  }
}

void Encode(const kv::TransactionResult& result, pb::TxnResponse* out) {
  const auto after = static_cast<std::int64_t>(result.revision.value);
  const bool changes = std::any_of(result.results.begin(), result.results.end(), HasChanged);
  bool has_changed = false;
  EncodeResults(result, changes ? after - 1 : after, after, &has_changed, out);
}

}  // namespace lockstep::server::etcd
