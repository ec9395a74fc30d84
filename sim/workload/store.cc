// Ranges, transactions, leases and compaction, through etcd's API. These use separate keys, because a history cannot
// describe keys that expire with a lease.

#include <iterator>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/command/requests.h"
#include "net/proto/kv.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/pick.h"
#include "sim/workload/actions.h"
#include "sim/workload/requests/generator.h"
#include "sim/workload/requests/values.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

template <class Request>
StoreCall CallOf(const char* method, Request request) {
  return {method, std::make_unique<Request>(std::move(request))};
}

StoreRequest ReadRange(User& user) {
  pb::RangeRequest range = Generate<pb::RangeRequest>(user);
  range.set_serializable(user.operation.consistency == Consistency::kSerializable);
  if (user.OneIn(4)) {  // the keys of the history
    range.set_key("k");
    range.set_range_end("l");
  }
  return CallOf(methods::kRange.path, std::move(range));
}

StoreRequest DeleteRange(User& user) {
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_delete_range() = Generate<pb::DeleteRangeRequest>(user);
  return CallOf(methods::kTxn.path, std::move(txn));
}

StoreRequest PutOnLease(User& user) {
  pb::TxnRequest txn;
  pb::PutRequest& put = *txn.add_success()->mutable_request_put();
  put.set_key(user.DrawKey());
  put.set_value(DrawValue(user));
  put.set_lease(user.DrawLease());
  return CallOf(methods::kTxn.path, std::move(txn));
}

StoreRequest Grant(User& user) {
  pb::LeaseGrantRequest grant;
  grant.set_id(user.OneIn(5) ? 0 : user.DrawLease());
  grant.set_ttl(Pick(user.random, {1, 1, 2, 10}));
  return CallOf(methods::kLeaseGrant.path, std::move(grant));
}

template <class Request>
StoreRequest LeaseCall(User& user, const char* method) {
  Request request;
  request.set_id(user.DrawLease());
  return CallOf(method, std::move(request));
}

StoreRequest RevokeAny(User& user) {
  const auto& leases = user.store().leases();
  pb::LeaseRevokeRequest revoke;
  if (!leases.empty()) {
    revoke.set_id(static_cast<std::int64_t>(
        std::next(leases.begin(), static_cast<std::ptrdiff_t>(user.random.Below(leases.size())))
            ->first.value));
    user.world.disturbed_leases.insert({static_cast<std::uint64_t>(revoke.id())});
  }
  return CallOf(methods::kLeaseRevoke.path, std::move(revoke));
}

// Deletes the first key after a random letter, so that each workload is equally likely. Spares the history's keys.
StoreRequest DeleteAny(User& user) {
  const ModelStore::Keys& keys = user.store().keys();
  const auto key = keys.lower_bound(
      user.OneIn(2) ? "a-" + std::string(1, static_cast<char>(user.random.Between('a', 'l')))
                    : std::string(1, static_cast<char>(user.random.Between('a', 'z'))));
  if (key == keys.end() || key->first.starts_with('k')) {
    return kv::DeleteTransaction("s0");
  }
  user.world.disturbed_leases.insert(key->second.lease);
  return kv::DeleteTransaction(key->first);
}

StoreRequest Compact(User& user) {
  pb::CompactionRequest compact;
  compact.set_revision(user.DrawRevision());
  return CallOf(methods::kCompact.path, std::move(compact));
}

// Only the native API accepts several changes of one key.
StoreRequest ManyPuts(User& user) {
  const std::string prefix = absl::StrCat(user.UniqueLease(), ".");
  kv::Transaction transaction;
  for (int position = 0; position < 100; ++position) {
    transaction.then.emplace_back(kv::Put{user.DrawKey(), absl::StrCat(prefix, position)});
  }
  // The key is deleted and created again in one revision.
  transaction.then.front() = kv::Delete{std::get<kv::Put>(transaction.then.back()).key};
  return transaction;
}

StoreRequest Advance(User& user) {
  v1::AdvanceRevisionRequest advance;
  advance.set_revision(static_cast<std::uint64_t>(user.DrawRevision()) +
                       (user.OneIn(2) ? user.random.Below(1000) : 0));
  return CallOf(methods::kNativeAdvanceRevision.path, std::move(advance));
}

// 41^3 puts: more changes than the row IDs of one revision hold without a carry (core/kv/format/tables.h).
StoreRequest LargeRevision(User&) {
  constexpr int kWidth = 41;
  pb::TxnRequest txn;
  for (int key = 0; key < kWidth * kWidth * kWidth; ++key) {
    pb::TxnRequest* level = &txn;
    for (const int keys_below : {kWidth * kWidth, kWidth}) {
      if (key % keys_below == 0) {
        level->add_success();
      }
      level = level->mutable_success()->rbegin()->mutable_request_txn();
    }
    level->add_success()->mutable_request_put()->set_key(absl::StrCat("t", key));
  }
  return CallOf(methods::kTxn.path, std::move(txn));
}

StoreRequest InspectStore(User& user) {
  switch (user.random.Below(5)) {
    case 0:
      return CallOf(methods::kNativeSessions.path, v1::SessionsRequest());
    case 1:
      return CallOf(methods::kLeaseLeases.path, pb::LeaseLeasesRequest());
    case 2: {
      pb::LeaseTimeToLiveRequest request;
      request.set_id(user.DrawLease());
      request.set_keys(user.OneIn(2));
      return CallOf(methods::kLeaseTimeToLive.path, std::move(request));
    }
    default: {
      // A transaction is serializable if all its operations are.
      const bool is_serializable = user.operation.consistency == Consistency::kSerializable;
      pb::TxnRequest txn =
          Generate<pb::TxnRequest>(user, {.nesting = is_serializable ? 0 : 2, .writes = false});
      if (txn.compare().empty()) {  // a condition that a concurrent write makes false
        pb::Compare& unchanged = *txn.add_compare();
        unchanged.set_key("k");
        unchanged.set_range_end("v");
        unchanged.set_target(pb::Compare::MOD);
        unchanged.set_result(pb::Compare::LESS);
        unchanged.set_mod_revision(static_cast<std::int64_t>(user.store().revision().value) + 1);
      }
      for (auto* const branch : {txn.mutable_success(), txn.mutable_failure()}) {
        for (pb::RequestOp& operation : *branch) {
          if (operation.has_request_range()) {
            operation.mutable_request_range()->set_serializable(is_serializable);
          }
        }
      }
      return CallOf(methods::kTxn.path, std::move(txn));
    }
  }
}

}  // namespace

std::vector<ActionRow> StoreActions() {
  return {
      {.action = ClientAction::kRange,
       .name = "range",
       .help = "Reads a range, perhaps sorted, filtered or at an earlier revision.",
       .keys_max = kKeysMax,
       .writes = false,
       .make_unrecorded = ReadRange},
      {.action = ClientAction::kDeleteRange,
       .name = "delete-range",
       .help = "Deletes a range.",
       .keys_max = kKeysMax,
       .make_unrecorded = DeleteRange},
      {.action = ClientAction::kPutOnLease,
       .name = "put-on-lease",
       .help = "Puts a key with a lease.",
       .keys_max = kKeysMax,
       .make_unrecorded = PutOnLease},
      {.action = ClientAction::kMixedTransaction,
       .name = "mixed-txn",
       .help = "A transaction with any conditions and operations, perhaps nested.",
       .keys_max = kKeysMax,
       .make_unrecorded = [](User& user) -> StoreRequest {
         return CallOf(methods::kTxn.path, Generate<pb::TxnRequest>(user));
       }},
      {.action = ClientAction::kGrantLease,
       .name = "grant",
       .help = "Grants a lease.",
       .make_unrecorded = Grant},
      {.action = ClientAction::kRenewLease,
       .name = "renew",
       .help = "Renews a lease.",
       .make_unrecorded =
           [](User& user) {
             return LeaseCall<pb::LeaseKeepAliveRequest>(user, methods::kLeaseKeepAlive.path);
           }},
      {.action = ClientAction::kRevokeLease,
       .name = "revoke",
       .help = "Revokes a lease.",
       .make_unrecorded =
           [](User& user) {
             return LeaseCall<pb::LeaseRevokeRequest>(user, methods::kLeaseRevoke.path);
           }},
      {.action = ClientAction::kCompact,
       .name = "compact",
       .help = "Compacts the history.",
       .make_unrecorded = Compact},
      {.action = ClientAction::kWatch,
       .name = "watch",
       .help = "Watches until the end of the run, and resumes at other nodes.",
       .writes = false,
       .script = WatchUntilKilled,
       .lasts = true},
      {.action = ClientAction::kManyPuts,
       .name = "many-puts",
       .help = "Puts enough versions for their compaction to take several entries.",
       .keys_max = kKeysMax,
       .make_unrecorded = ManyPuts},
      {.action = ClientAction::kAdvanceRevision,
       .name = "advance",
       .help = "Advances the revision.",
       .make_unrecorded = Advance},
      {.action = ClientAction::kLargeRevision,
       .name = "large-revision",
       .help = "A transaction of more than 65,536 changes.",
       .keys_max = kKeysMax,
       .make_unrecorded = LargeRevision},
      {.action = ClientAction::kInspect,
       .name = "inspect",
       .help = "Reads leases or sessions, or with a read-only transaction.",
       .writes = false,
       .make_unrecorded = InspectStore},
      {.action = ClientAction::kRevokeAny,
       .name = "revoke-any",
       .help = "Revokes a lease of any client, as an operator might.",
       .make_unrecorded = RevokeAny},
      {.action = ClientAction::kDeleteAny,
       .name = "delete-any",
       .help = "Deletes a key of any workload, also of a lock.",
       .make_unrecorded = DeleteAny},
  };
}

}  // namespace lockstep::sim
