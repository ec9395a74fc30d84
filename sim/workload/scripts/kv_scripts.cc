#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "sim/base/pick.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

// Each invalid field is rare, since a transaction has many.
bool DrawsInvalid(User& user) { return user.OneIn(150); }

template <class Request>
void SetKeys(User& user, bool may_be_open, Request* request) {
  const kv::KeyRange keys = DrawKeys(user, may_be_open);
  request->set_key(DrawsInvalid(user) ? "" : keys.key);
  request->set_range_end(keys.end);
}

std::int64_t DrawFilter(User& user) {
  if (!user.OneIn(8)) {
    return 0;
  }
  return user.OneIn(10) ? -1 : user.DrawRevision();
}

pb::PutRequest DrawPut(User& user) {
  pb::PutRequest put;
  put.set_key(DrawsInvalid(user) ? "" : user.DrawKey());
  put.set_prev_kv(user.OneIn(2));
  put.set_ignore_value(user.OneIn(8));
  put.set_ignore_lease(user.OneIn(8));
  if (!put.ignore_value() || user.OneIn(20)) {
    put.set_value(user.UniqueValue());
  }
  if (user.OneIn(put.ignore_lease() ? 20 : 4)) {
    put.set_lease(user.DrawLease());
  }
  return put;
}

pb::Compare DrawCompare(User& user) {
  pb::Compare compare;
  SetKeys(user, /*may_be_open=*/true, &compare);
  // etcd accepts an unknown value of either enumeration.
  compare.set_result(
      static_cast<pb::Compare::CompareResult>(user.random.Below(user.OneIn(10) ? 5 : 4)));
  compare.set_target(
      static_cast<pb::Compare::CompareTarget>(user.random.Below(user.OneIn(10) ? 6 : 5)));
  // The operand usually matches the target, and is close to the key's current state.
  const mvccpb::KeyValue key =
      ToProto(user.store().Find(compare.key(), user.store().revision()).value_or(kv::KeyValue()));
  const std::int64_t error = Pick(user.random, {0, 0, 1, -1});
  switch (user.OneIn(10) ? user.random.Below(5) : static_cast<std::uint64_t>(compare.target())) {
    case pb::Compare::VERSION:
      compare.set_version(key.version() + error);
      break;
    case pb::Compare::CREATE:
      compare.set_create_revision(key.create_revision() + error);
      break;
    case pb::Compare::MOD:
      compare.set_mod_revision(key.mod_revision() + error);
      break;
    case pb::Compare::VALUE:
      compare.set_value(error == 0 ? key.value() : user.UniqueValue());
      break;
    default:
      // Earlier cluster versions compare leases as unsigned numbers, which the scripts' model does not.
      compare.set_lease(key.lease() + (user.key_prefix == 's' || user.Begin({1}).has_latest_version
                                           ? error
                                           : error * error));
      break;
  }
  return compare;
}

// Calls `visit` with each operation, also of nested transactions.
template <class Visit>
void ForEachOperation(const pb::TxnRequest& txn, const Visit& visit) {
  for (const auto* const branch : {&txn.success(), &txn.failure()}) {
    for (const pb::RequestOp& operation : *branch) {
      visit(operation);
      ForEachOperation(operation.request_txn(), visit);
    }
  }
}

bool IsSerializable(const pb::TxnRequest& txn) {
  bool has_operation = false;
  bool is_serializable = true;
  ForEachOperation(txn, [&](const pb::RequestOp& operation) {
    has_operation = true;
    is_serializable = is_serializable && operation.request_range().serializable();
  });
  return has_operation && is_serializable;
}

bool HasSameChanges(const std::vector<ModelStore::Change>& expected,
                    std::span<const ModelStore::Change> committed) {
  return std::ranges::equal(expected, committed,
                            [](const ModelStore::Change& a, const ModelStore::Change& b) {
                              return a.key == b.key && a.key_value == b.key_value;
                            });
}

void CheckExecuted(User& user, const pb::TxnRequest& request,
                   const Called<pb::TxnResponse>& called) {
  const ModelStore& store = user.store();
  const Revision after =
      user.CheckHeader(called.start, called.response.header(), !IsSerializable(request));
  if (IsSerializable(request) &&
      std::ranges::any_of(request.compare(),
                          [](const pb::Compare& compare) { return compare.lease() < 0; })) {
    return;  // a member that lags may still compare leases as unsigned numbers
  }
  pb::TxnResponse response = called.response;
  response.clear_header();
  // The transaction either created the header's revision or changed nothing.
  const auto explains = [&](Revision before) {
    const EtcdExecution execution = Execute(request, store, before);
    const bool has_revisions = std::ranges::all_of(
        execution.revisions_read, [before](Revision read) { return read <= before; });
    return has_revisions && !execution.lacks_key &&
           execution.changes.empty() == (before == after) &&
           HasSameChanges(execution.changes, store.ChangesBetween(before, after)) &&
           execution.response.SerializeAsString() == response.SerializeAsString();
  };
  if (!explains(after) && !(after > called.start.revision && explains(after.Previous()))) {
    user.Require(false, "etcd-api", called.start,
                 "the response " + ToText(called.response) + " is wrong for", request);
  }
}

// Whether a Range call with this request is read in pages if its response is too large.
bool IsReadInPages(const pb::RangeRequest& range) {
  return !range.range_end().empty() && range.sort_target() == pb::RangeRequest::KEY &&
         range.sort_order() != pb::RangeRequest::DESCEND;
}

// Whether the data explains `error`, at some revision while the call was in flight.
bool HasCause(User& user, const pb::TxnRequest& request, const CallStart& start, EtcdError error) {
  const ModelStore& store = user.store();
  if (IsSerializable(request) && !request.compare().empty()) {
    return error == EtcdError::kCompacted ||
           error == EtcdError::kFutureRevision;  // either branch, at any revision
  }
  std::vector<Revision> revisions = {IsSerializable(request) ? Revision{1} : start.revision};
  // Compaction may overtake the pages of a large response.
  if (error == EtcdError::kReadInterrupted) {
    return store.bounds_replies() && request.success_size() == 1 &&
           IsReadInPages(request.success(0).request_range()) &&
           (!store.CanRead(revisions.front()) || !start.has_latest_version);
  }
  for (const ModelStore::Change& change : store.ChangesBetween(start.revision, store.revision())) {
    if (change.id.revision != revisions.back()) {
      revisions.push_back(change.id.revision);
    }
  }
  return std::ranges::any_of(revisions, [&](Revision revision) {
    const EtcdExecution execution = Execute(request, store, revision);
    const auto& reads = execution.revisions_read;
    switch (error) {
      case EtcdError::kKeyNotFound:
        return execution.lacks_key;
      case EtcdError::kCompacted:
        return std::ranges::any_of(reads, [&](Revision read) {
          return !store.CanRead(read) || !start.has_latest_version;
        });
      case EtcdError::kFutureRevision:
        return std::ranges::any_of(reads, [&](Revision read) { return read > revision; });
      case EtcdError::kLeaseNotFound:
        return std::ranges::any_of(execution.leases_used,
                                   [&](LeaseId lease) { return !store.leases().contains(lease); });
      default:
        return false;
    }
  });
}

// Sends a single operation through its own method, and checks it as the equivalent transaction.
template <class Response>
void CallSingle(User& user, std::string_view method, const google::protobuf::Message& request,
                const pb::TxnRequest& txn, Response* (pb::ResponseOp::*slot)()) {
  const Called<Response> called = user.Call<Response>(user.DrawMember(), method, request);
  user.Require(called.error != EtcdError::kResponseTooLarge ||
                   !IsReadInPages(txn.success(0).request_range()) ||
                   user.store().reply_bytes_max() < ScriptKeyBytes(user.settings()),
               "refusal-reason", called.start, "it refuses as too large", request);
  CheckTxn(user, txn, AsTxn(called, slot));
}

// Writes more keys than a response holds, and reads them while puts are in flight.
void CallLargeRange(User& user) {
  constexpr std::int64_t kKeys = 8;
  const auto put_of = [&user](std::int64_t key) {
    pb::PutRequest put;
    put.set_key("u" + std::to_string(key));
    put.set_value(user.UniqueValue());
    return put;
  };
  pb::TxnRequest fill;
  for (std::int64_t key = 0; key < kKeys; ++key) {
    *fill.add_success()->mutable_request_put() = put_of(key);
  }
  const Instant began = user.process.Now();
  CheckTxn(user, fill, user.Call<pb::TxnResponse>(user.DrawMember(), "/etcdserverpb.KV/Txn", fill));
  const Duration write_time = user.process.Now() - began;

  std::vector<std::unique_ptr<net::CallStream>> puts;
  for (std::int64_t key = 0; key < 4; ++key) {
    puts.push_back(user.Open(user.DrawMember(), "/etcdserverpb.KV/Put"));
    puts.back()->Write(put_of(key).SerializeAsString());
    puts.back()->CloseWrites();
    user.process.Sleep(user.DrawTime(write_time / 3));
  }
  pb::TxnRequest txn;
  pb::RangeRequest& range = *txn.add_success()->mutable_request_range();
  range.set_key("u");
  range.set_range_end("v");
  range.set_limit(user.OneIn(2) ? user.random.Between(kKeys / 2, kKeys) : 0);
  range.set_serializable(user.OneIn(2));
  CallSingle(user, "/etcdserverpb.KV/Range", range, txn, &pb::ResponseOp::mutable_response_range);
}

void CallCompact(User& user) {
  pb::CompactionRequest request;
  request.set_revision(user.OneIn(20) ? -1 : user.DrawRevision());
  request.set_physical(user.OneIn(2));
  const Revision wanted{static_cast<std::uint64_t>(std::max<std::int64_t>(request.revision(), 0))};
  const Revision compacted = user.store().compacted();
  const auto called =
      user.Call<pb::CompactionResponse>(user.DrawMember(), "/etcdserverpb.KV/Compact", request);
  bool is_right = true;
  if (called.ok()) {
    is_right = wanted > compacted && wanted <= user.store().compacted() &&
               wanted <= user.CheckHeader(called.start, called.response.header(), true);
  } else if (called.error == EtcdError::kCompacted) {
    is_right = wanted <= user.store().compacted();
  } else if (called.error == EtcdError::kFutureRevision) {
    is_right = wanted > called.start.revision;
  } else {
    user.CheckUnavailable(called, request);
  }
  user.Require(is_right, "etcd-api", called.start,
               "\"" + called.status.text + "\" is the wrong result of", request);
}

void StreamRange(User& user) {
  pb::RangeRequest request = DrawRange(user);
  const bool is_supported = !user.OneIn(10);
  if (is_supported) {
    request.set_sort_order(user.OneIn(2) ? pb::RangeRequest::NONE : pb::RangeRequest::ASCEND);
    request.clear_sort_target();
    request.clear_min_mod_revision();
    request.clear_max_mod_revision();
    request.clear_min_create_revision();
    request.clear_max_create_revision();
  }
  Called<pb::RangeResponse> called{.start = user.Begin(user.DrawMember())};
  const std::unique_ptr<net::CallStream> stream =
      user.Open(called.start.member, "/etcdserverpb.KV/RangeStream");
  stream->Write(request.SerializeAsString());
  stream->CloseWrites();
  const Duration pause = user.OneIn(3) ? user.DrawTime(user.election_timeout() / 4) : Duration();
  int chunks = 0;
  for (pb::RangeStreamResponse chunk; User::Read(*stream, user.Deadline(), &chunk); ++chunks) {
    called.response.MergeFrom(chunk.range_response());
    user.process.Sleep(pause);
  }
  if (!stream->status().has_value()) {
    user.Require(!user.MustProgress(called.start), "progress", called.start, "the response stalls",
                 request);
    return;
  }
  called.status = *stream->status();
  called.error = Classify(called.status);
  // A scan's revision may be compacted midway. A serializable scan may use any revision.
  const Revision oldest = request.serializable() ? Revision{1} : called.start.revision;
  if ((!is_supported && called.status.code == absl::StatusCode::kUnimplemented) ||
      (called.error == EtcdError::kCompacted && chunks > 0 && !user.store().CanRead(oldest))) {
    return;
  }
  if (called.ok() && chunks > 1) {
    user.world.probes.Count(Probe::kRangeStreamedInChunks);
  }
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_range() = request;
  CheckTxn(user, txn, AsTxn(called, &pb::ResponseOp::mutable_response_range));
}

// All members must compute the same hash of one revision.
void HashKeys(User& user) {
  pb::HashKVRequest request;
  const auto& hashes = user.world.hashes;
  request.set_revision(user.OneIn(3)                      ? 0
                       : !hashes.empty() && user.OneIn(2) ? hashes.rbegin()->first
                                                          : user.DrawRevision());
  const auto called =
      user.Call<pb::HashKVResponse>(user.DrawMember(), "/etcdserverpb.Maintenance/HashKV", request);
  if (!called.ok()) {
    if (called.error != EtcdError::kCompacted && called.error != EtcdError::kFutureRevision) {
      user.CheckUnavailable(called, request);
    }
    return;
  }
  const pb::HashKVResponse& response = called.response;
  const Revision revision = user.CheckHeader(called.start, response.header(), false);
  const bool has_revision =
      request.revision() == 0
          ? response.hash_revision() <= static_cast<std::int64_t>(revision.value)
          : response.hash_revision() == request.revision();
  const bool has_compaction =
      response.compact_revision() <= static_cast<std::int64_t>(user.store().compacted().value) ||
      user.settings().upgrade != 0;
  const std::uint32_t hash =
      user.world.hashes.emplace(response.hash_revision(), response.hash()).first->second;
  user.Require(has_revision && has_compaction && hash == response.hash(), "etcd-api", called.start,
               "HashKV differs from the data or from an earlier response", response);
}

}  // namespace

kv::KeyRange DrawKeys(User& user, bool may_be_open) {
  std::string key = user.DrawKey();
  const std::string end(1, static_cast<char>(user.key_prefix + 1));
  switch (user.random.Below(5)) {
    case 0:
      return {std::move(key), may_be_open ? std::string(kv::kNoEnd) : end};
    case 1:
      return {std::move(key), user.DrawKey()};  // empty if the end sorts first
    case 2:
      return {key.substr(0, 1), end};
    default:
      return {std::move(key)};
  }
}

pb::DeleteRangeRequest DrawDelete(User& user, bool may_be_open) {
  pb::DeleteRangeRequest removal;
  SetKeys(user, may_be_open, &removal);
  removal.set_prev_kv(user.OneIn(2));
  return removal;
}

pb::RangeRequest DrawRange(User& user) {
  pb::RangeRequest range;
  SetKeys(user, /*may_be_open=*/true, &range);
  range.set_limit(user.OneIn(2) ? user.random.Between(-1, 4) : 0);
  if (user.OneIn(5)) {
    range.set_revision(user.OneIn(10) ? -1 : user.DrawRevision());
  }
  range.set_sort_order(
      static_cast<pb::RangeRequest::SortOrder>(DrawsInvalid(user) ? 3 : user.random.Below(3)));
  range.set_sort_target(
      static_cast<pb::RangeRequest::SortTarget>(DrawsInvalid(user) ? 5 : user.random.Below(5)));
  range.set_serializable(user.OneIn(3));
  range.set_keys_only(user.OneIn(6));
  range.set_count_only(user.OneIn(8));
  range.set_min_mod_revision(DrawFilter(user));
  range.set_max_mod_revision(DrawFilter(user));
  range.set_min_create_revision(DrawFilter(user));
  range.set_max_create_revision(DrawFilter(user));
  return range;
}

pb::TxnRequest DrawTxn(User& user, bool writes, int depth) {
  pb::TxnRequest txn;
  for (std::uint64_t left = user.random.Below(3); left > 0; --left) {
    *txn.add_compare() = DrawCompare(user);
  }
  for (auto* const branch : {txn.mutable_success(), txn.mutable_failure()}) {
    for (std::uint64_t left = user.random.Below(3); left > 0; --left) {
      pb::RequestOp& operation = *branch->Add();
      const std::uint64_t kind = user.random.Below(8);
      if (DrawsInvalid(user)) {
        continue;
      }
      if (kind == 0 && depth > 0) {
        *operation.mutable_request_txn() = DrawTxn(user, writes, depth - 1);
      } else if (kind < 4 || !writes) {
        *operation.mutable_request_range() = DrawRange(user);
      } else if (kind == 4) {
        // etcd's check for duplicate keys overlooks a range without an end.
        *operation.mutable_request_delete_range() = DrawDelete(user, /*may_be_open=*/false);
      } else {
        *operation.mutable_request_put() = DrawPut(user);
      }
    }
  }
  return txn;
}

void CheckTxn(User& user, const pb::TxnRequest& request, const Called<pb::TxnResponse>& called) {
  const RequestErrors errors =
      Validate(request, static_cast<int>(kCoreDefaults.limits.transaction_operations_max));
  if (called.ok()) {
    user.Require(!errors.is_invalid, "request-validation", called.start, "it has executed",
                 request);
    CheckExecuted(user, request, called);
    user.world.probes.Count(Probe::kEtcdRequestExecuted);
    return;
  }
  if (IsCertain(called.error)) {
    ForEachOperation(request, [&user](const pb::RequestOp& operation) {
      if (!operation.request_put().value().empty()) {
        user.world.refused_values.insert(operation.request_put().value());
      }
    });
  }
  if (errors.possible.contains(called.error) ||
      (!errors.is_invalid && HasCause(user, request, called.start, called.error))) {
    user.world.probes.Count(Probe::kEtcdRequestRefused);
  } else {
    user.CheckUnavailable(called, request);
  }
}

void CallKv(User& user) {
  pb::TxnRequest txn;
  const std::uint64_t kind = user.random.Below(40);
  if (kind < 2 && user.store().bounds_replies()) {
    CallLargeRange(user);
  } else if (kind < 8) {
    pb::RangeRequest& range = *txn.add_success()->mutable_request_range() = DrawRange(user);
    if (user.store().bounds_replies() && user.OneIn(2)) {
      range.set_range_end("v");
      range.clear_sort_target();
      range.clear_sort_order();
    }
    CallSingle(user, "/etcdserverpb.KV/Range", range, txn, &pb::ResponseOp::mutable_response_range);
  } else if (kind < 22) {
    const pb::PutRequest& put = *txn.add_success()->mutable_request_put() = DrawPut(user);
    CallSingle(user, "/etcdserverpb.KV/Put", put, txn, &pb::ResponseOp::mutable_response_put);
  } else if (kind < 24) {
    const pb::DeleteRangeRequest& removal = *txn.add_success()->mutable_request_delete_range() =
        DrawDelete(user, /*may_be_open=*/true);
    CallSingle(user, "/etcdserverpb.KV/DeleteRange", removal, txn,
               &pb::ResponseOp::mutable_response_delete_range);
  } else if (kind == 24) {
    CallCompact(user);
  } else if (kind == 25) {
    EraseSecret(user);
  } else {
    txn = DrawTxn(user, /*writes=*/kind >= 30, /*depth=*/2);
    // Get close to the operation limit, which nested transactions share.
    for (std::int64_t more = user.OneIn(30) ? user.random.Between(124, 129) : 0; more > 0; --more) {
      txn.add_compare()->set_key("u");
    }
    CheckTxn(user, txn, user.Call<pb::TxnResponse>(user.DrawMember(), "/etcdserverpb.KV/Txn", txn));
  }
}

void ScanKeys(User& user) {
  if (user.OneIn(4)) {
    HashKeys(user);
  } else {
    StreamRange(user);
  }
}

}  // namespace lockstep::sim
