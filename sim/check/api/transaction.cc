#include "sim/check/api/transaction.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

namespace lockstep::sim {
namespace {

void RequireShape(ApiStep& step, const pb::TxnRequest& request, int operations_max) {
  const int longest =
      std::max({request.compare_size(), request.success_size(), request.failure_size()});
  step.Require(longest <= operations_max, ApiError::kTooManyOperations);
  for (const pb::Compare& compare : request.compare()) {
    step.Require(!compare.key().empty(), ApiError::kEmptyKey);
  }
  for (const auto* const branch : {&request.success(), &request.failure()}) {
    for (const pb::RequestOp& operation : *branch) {
      if (operation.has_request_range()) {
        const pb::RangeRequest& range = operation.request_range();
        step.Require(!range.key().empty(), ApiError::kEmptyKey);
        step.Require(pb::RangeRequest::SortOrder_IsValid(range.sort_order()) &&
                         pb::RangeRequest::SortTarget_IsValid(range.sort_target()),
                     ApiError::kInvalidSort);
      } else if (operation.has_request_put()) {
        const pb::PutRequest& put = operation.request_put();
        step.Require(!put.key().empty(), ApiError::kEmptyKey);
        step.Require(!put.ignore_value() || put.value().empty(), ApiError::kValueProvided);
        step.Require(!put.ignore_lease() || put.lease() == 0, ApiError::kLeaseProvided);
      } else if (operation.has_request_delete_range()) {
        step.Require(!operation.request_delete_range().key().empty(), ApiError::kEmptyKey);
      } else if (step.Require(operation.has_request_txn(), ApiError::kKeyNotFound)) {
        RequireShape(step, operation.request_txn(), operations_max - longest);
      }
    }
  }
}

struct BranchWrites {
  std::set<std::string> puts;
  std::vector<kv::KeyRange> deletes;
};

// etcd looks at a list's deletes, then at its nested transactions, and then at its puts. It overlooks a range without
// an end.
BranchWrites RequireDistinctWrites(
    ApiStep& step, const google::protobuf::RepeatedPtrField<pb::RequestOp>& branch) {
  BranchWrites writes;
  const auto put = [&](const std::string& key) {
    const auto covers = [&key](const kv::KeyRange& keys) {
      return keys.end != kv::kNoEnd && ModelStore::IsIn(key, keys);
    };
    step.Require(writes.puts.insert(key).second && std::ranges::none_of(writes.deletes, covers),
                 ApiError::kDuplicateKey);
  };
  for (const pb::RequestOp& each : branch) {
    if (each.has_request_delete_range()) {
      writes.deletes.push_back(
          {each.request_delete_range().key(), each.request_delete_range().range_end()});
    }
  }
  for (const pb::RequestOp& each : branch) {
    BranchWrites success = RequireDistinctWrites(step, each.request_txn().success());
    BranchWrites failure = RequireDistinctWrites(step, each.request_txn().failure());
    success.puts.merge(failure.puts);
    std::ranges::for_each(success.puts, put);
    std::ranges::move(success.deletes, std::back_inserter(writes.deletes));
    std::ranges::move(failure.deletes, std::back_inserter(writes.deletes));
  }
  for (const pb::RequestOp& each : branch) {
    if (each.has_request_put()) {
      put(each.request_put().key());
    }
  }
  return writes;
}

// What a transaction may touch, on any path.
struct TxnAccess {
  TxnAccess(const ApiStep& step, const pb::TxnRequest& request) { Add(step, request); }

  void Add(const ApiStep& step, const pb::TxnRequest& request) {
    for (const pb::Compare& compare : request.compare()) {
      needs.push_back({Need::kRead, {compare.key(), compare.range_end()}});
    }
    for (const auto* const branch : {&request.success(), &request.failure()}) {
      for (const pb::RequestOp& each : *branch) {
        if (each.has_request_range()) {
          needs.push_back(
              {Need::kRead, {each.request_range().key(), each.request_range().range_end()}});
        } else if (each.has_request_put()) {
          Write({each.request_put().key()}, each.request_put().prev_kv(), kv::Put());
          step.AddLeaseNeeds(Need::kWrite, each.request_put().lease(), needs);
        } else if (each.has_request_delete_range()) {
          const pb::DeleteRangeRequest& removal = each.request_delete_range();
          Write({removal.key(), removal.range_end()}, removal.prev_kv(), kv::Delete());
        } else {
          Add(step, each.request_txn());
        }
      }
    }
  }

  void Write(const kv::KeyRange& keys, bool returns_previous, const kv::Operation& kind) {
    needs.push_back({Need::kWrite, keys});
    if (returns_previous) {
      needs.push_back({Need::kRead, keys});
    }
    writes.transaction.then.push_back(kind);
  }

  Needs needs;
  kv::Transact writes;  // only their kinds
};

template <class Value>
bool Satisfies(const Value& actual, pb::Compare::CompareResult result, const Value& operand) {
  switch (result) {
    case pb::Compare::EQUAL:
      return actual == operand;
    case pb::Compare::GREATER:
      return actual > operand;
    case pb::Compare::LESS:
      return actual < operand;
    case pb::Compare::NOT_EQUAL:
      return actual != operand;
    default:
      return true;
  }
}

bool Satisfies(const mvccpb::KeyValue& key, const pb::Compare& compare) {
  switch (compare.target()) {
    case pb::Compare::VERSION:
      return Satisfies(key.version(), compare.result(), compare.version());
    case pb::Compare::CREATE:
      return Satisfies(key.create_revision(), compare.result(), compare.create_revision());
    case pb::Compare::MOD:
      return Satisfies(key.mod_revision(), compare.result(), compare.mod_revision());
    case pb::Compare::VALUE:
      return Satisfies(key.value(), compare.result(), compare.value());
    case pb::Compare::LEASE:
      return Satisfies(key.lease(), compare.result(), compare.lease());
    default:
      return Satisfies(0, compare.result(), 0);
  }
}

// A negative bound is below the revisions of all keys, as revision 1 is.
Revision BoundOf(std::int64_t revision) {
  return {revision < 0 ? 1 : static_cast<std::uint64_t>(revision)};
}

void Select(const pb::RangeRequest& request, std::vector<kv::KeyValue> keys,
            pb::RangeResponse* response) {
  // Both tables are indexed by etcd's enum values.
  using enum kv::SortOrder;
  using enum kv::SortTarget;
  constexpr kv::SortOrder kOrders[] = {kNone, kAscending, kDescending};
  constexpr kv::SortTarget kTargets[] = {kKey, kVersion, kCreateRevision, kModRevision, kValue};
  const kv::Range range{
      .keys = {},
      .limit = static_cast<std::uint64_t>(std::max<std::int64_t>(request.limit(), 0)),
      .order = kOrders[request.sort_order()],
      .target = kTargets[request.sort_target()],
      .mod_revision_min = BoundOf(request.min_mod_revision()),
      .mod_revision_max = BoundOf(request.max_mod_revision()),
      .create_revision_min = BoundOf(request.min_create_revision()),
      .create_revision_max = BoundOf(request.max_create_revision()),
      .keys_only = request.keys_only(),
      .count_only = request.count_only()};
  const kv::RangeResult result = ModelStore::Arrange(range, std::move(keys));
  response->set_count(static_cast<std::int64_t>(result.count));
  response->set_more(result.more);
  for (const kv::KeyValue& key : result.found) {
    *response->add_kvs() = ToProto(key);
  }
}

class Executor {
 public:
  explicit Executor(ApiStep& step)
      : step_(step), store_(step.store()), revision_(step.before.revision) {}

  pb::TxnResponse Run(const pb::TxnRequest& request) {
    pb::TxnResponse response;
    Execute(request, &response);
    const auto is_same = [](const ModelStore::Change& a, const ModelStore::Change& b) {
      return a.key == b.key && a.key_value == b.key_value;
    };
    step_.Expect(std::ranges::equal(
                     changes_, store_.ChangesBetween(revision_, step_.after.revision), is_same),
                 "an entry during the call has made exactly its changes");
    return response;
  }

 private:
  // Comparisons see the data before the outermost transaction.
  bool Holds(const pb::Compare& compare) const {
    std::vector<kv::KeyValue> keys =
        KeysAt(store_, {compare.key(), compare.range_end()}, revision_);
    if (keys.empty()) {
      return compare.target() != pb::Compare::VALUE && Satisfies(mvccpb::KeyValue(), compare);
    }
    return std::ranges::all_of(
        keys, [&](const kv::KeyValue& key) { return Satisfies(ToProto(key), compare); });
  }

  // Includes the transaction's changes so far.
  std::vector<kv::KeyValue> Current(const kv::KeyRange& range) const {
    std::map<std::string, kv::KeyValue> keys;
    for (const kv::KeyValue& key : KeysAt(store_, range, revision_)) {
      keys[key.key] = key;
    }
    for (const ModelStore::Change& change : changes_) {
      if (!change.key_value.has_value()) {
        keys.erase(change.key);
      } else if (ModelStore::IsIn(change.key, range)) {
        keys[change.key] = *change.key_value;
      }
    }
    std::vector<kv::KeyValue> ordered;
    ordered.reserve(keys.size());
    for (const auto& [name, key] : keys) {
      ordered.push_back(key);
    }
    return ordered;
  }

  void Stamp(pb::ResponseHeader* header) const {
    header->set_revision(static_cast<std::int64_t>(revision_.value) + (changes_.empty() ? 0 : 1));
  }

  void Execute(const pb::TxnRequest& request, pb::TxnResponse* response) {
    response->set_succeeded(std::ranges::all_of(
        request.compare(), [this](const pb::Compare& compare) { return Holds(compare); }));
    for (const pb::RequestOp& operation :
         response->succeeded() ? request.success() : request.failure()) {
      pb::ResponseOp& result = *response->add_responses();
      if (operation.has_request_range()) {
        Execute(operation.request_range(), result.mutable_response_range());
      } else if (operation.has_request_put()) {
        Execute(operation.request_put(), result.mutable_response_put());
      } else if (operation.has_request_delete_range()) {
        Execute(operation.request_delete_range(), result.mutable_response_delete_range());
      } else {
        result.mutable_response_txn()->mutable_header();
        Execute(operation.request_txn(), result.mutable_response_txn());
      }
    }
  }

  void Execute(const pb::RangeRequest& request, pb::RangeResponse* response) {
    const kv::KeyRange range{request.key(), request.range_end()};
    if (request.revision() > 0) {
      const Revision wanted{static_cast<std::uint64_t>(request.revision())};
      step_.RequireReadable(request.revision());
      Select(request, KeysAt(store_, range, std::min(wanted, revision_)), response);
    } else {
      Select(request, Current(range), response);
    }
    Stamp(response->mutable_header());
  }

  void Execute(const pb::PutRequest& request, pb::PutResponse* response) {
    const std::vector<kv::KeyValue> previous = Current({request.key()});
    step_.Require(request.lease() == 0 || step_.before.Lease(request.lease()).has_value(),
                  ApiError::kLeaseNotFound);
    step_.Require(!(request.ignore_value() || request.ignore_lease()) ||
                      store_.Find(request.key(), revision_).has_value(),
                  ApiError::kKeyNotFound);
    kv::KeyValue key_value =
        previous.empty() ? kv::KeyValue{.key = request.key(), .create_revision = revision_.Next()}
                         : previous.front();
    key_value.mod_revision = revision_.Next();
    ++key_value.version;
    if (!request.ignore_value()) {
      key_value.value = request.value();
    }
    if (!request.ignore_lease()) {
      key_value.lease = {static_cast<std::uint64_t>(request.lease())};
    }
    if (request.prev_kv() && !previous.empty()) {
      *response->mutable_prev_kv() = ToProto(previous.front());
    }
    changes_.push_back({.id = {}, .key = request.key(), .key_value = std::move(key_value)});
    Stamp(response->mutable_header());
  }

  void Execute(const pb::DeleteRangeRequest& request, pb::DeleteRangeResponse* response) {
    for (const kv::KeyValue& key : Current({request.key(), request.range_end()})) {
      response->set_deleted(response->deleted() + 1);
      if (request.prev_kv()) {
        *response->add_prev_kvs() = ToProto(key);
      }
      changes_.push_back({.id = {}, .key = key.key, .key_value = std::nullopt});
    }
    Stamp(response->mutable_header());
  }

  ApiStep& step_;
  const ModelStore& store_;
  const Revision revision_;
  std::vector<ModelStore::Change> changes_;  // without their IDs
};

}  // namespace

mvccpb::KeyValue ToProto(const kv::KeyValue& key_value) {
  mvccpb::KeyValue proto;
  proto.set_key(key_value.key);
  proto.set_value(std::string(key_value.value.view()));
  proto.set_create_revision(static_cast<std::int64_t>(key_value.create_revision.value));
  proto.set_mod_revision(static_cast<std::int64_t>(key_value.mod_revision.value));
  proto.set_version(static_cast<std::int64_t>(key_value.version));
  proto.set_lease(static_cast<std::int64_t>(key_value.lease.value));
  return proto;
}

std::vector<kv::KeyValue> KeysAt(const ModelStore& store, const kv::KeyRange& range,
                                 Revision revision) {
  return store.Select({.keys = range}, revision).found;
}

void RequireWellFormed(ApiStep& step, const pb::TxnRequest& request) {
  RequireShape(step, request, kApiOperationsMax);
  RequireDistinctWrites(step, request.success());
  RequireDistinctWrites(step, request.failure());
}

void RequireKeySizes(ApiStep& step, const pb::TxnRequest& request) {
  for (const Need& need : TxnAccess(step, request).needs) {
    // The bounds of a range may be the successors of keys.
    const std::size_t max = kApiKeyBytesMax + (need.keys.end.empty() ? 0 : 1);
    step.Require(!need.keys.key.empty(), ApiError::kEmptyKey);
    step.Require(need.keys.key.size() <= max && need.keys.end.size() <= max, ApiError::kKeyTooLong);
  }
}

void RequireAuthorized(ApiStep& step, const pb::TxnRequest& request) {
  const TxnAccess access(step, request);
  step.RequirePermission({{Need::kValidToken}});
  step.RequirePermission(access.needs);
  step.RequireNoAlarm(access.writes);
}

pb::TxnResponse ExecuteTxn(ApiStep& step, const pb::TxnRequest& request) {
  return step.ok() ? Executor(step).Run(request) : pb::TxnResponse();
}

}  // namespace lockstep::sim
