// Implements etcd's Lock and Election services (services.h).

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "net/proto/etcd/election.pb.h"
#include "net/proto/etcd/lock.pb.h"
#include "server/node/etcd/kv_codec.h"
#include "server/node/etcd/services.h"

namespace lockstep::server::etcd {
namespace {

using v3electionpb::LeaderKey;

// Formats like Go's %x: a negative number has a sign.
std::string LeaseHex(std::int64_t lease) {
  const auto number = static_cast<std::uint64_t>(lease);
  return lease < 0 ? absl::StrCat("-", absl::Hex(-number)) : absl::StrCat(absl::Hex(number));
}

kv::Condition IsCreatedAt(const std::string& key, Revision revision) {
  return {.key = key, .target = kv::Target::kCreateRevision, .number = revision.value};
}

kv::Range KeyOnly(const std::string& key) { return {.keys = {key}, .keys_only = true}; }

const std::vector<kv::KeyValue>& FoundBy(const kv::OperationResult& result) {
  return std::get<kv::RangeResult>(result).found;
}

kv::KeyRange QueueKeys(const std::string& name) {
  static_assert('/' + 1 == '0');
  return {name + "/", name + "0"};
}

// Returns a query for the oldest key in queue `name`.
kv::Range OldestOf(const std::string& name) {
  return {.keys = QueueKeys(name),
          .limit = 1,
          .order = kv::SortOrder::kAscending,
          .target = kv::SortTarget::kCreateRevision};
}

// Returns a transaction that deletes `key` if its create revision is `created`.
kv::Transact LeaveQueue(const std::string& key, Revision created) {
  kv::Transact leave;
  leave.transaction.conditions.push_back(IsCreatedAt(key, created));
  leave.transaction.then.emplace_back(kv::DeleteRange{.keys = {key}, .without_previous = true});
  return leave;
}

// Cleans up after a put with an unknown outcome. The oldest key stays: an earlier call may hold the lock with it.
void LeaveUnlessFirst(MultiStepCalls* calls, const kv::Credentials& credentials,
                      const std::string& name, const std::string& key) {
  kv::Range oldest = OldestOf(name);
  oldest.keys_only = true;
  kv::Transaction query;
  query.then.emplace_back(KeyOnly(key));
  query.then.emplace_back(std::move(oldest));
  calls->SubmitDetachedAs(
      credentials, Read{.keys = {}, .transaction = std::move(query)},
      [calls, credentials, key](const ReplyResult& reply) {
        if (ErrorOf(reply)) {
          return;  // the key expires with its lease
        }
        const auto& results = std::get<ReadResult>(reply).transaction.results;
        const std::vector<kv::KeyValue>& own = FoundBy(results.front());
        if (!own.empty() &&
            own.front().create_revision != FoundBy(results.back()).front().create_revision) {
          calls->SubmitDetachedAs(credentials, LeaveQueue(key, own.front().create_revision),
                                  [](const ReplyResult&) {});
        }
      });
}

struct Waiter {
  std::string name;  // of the queue
  std::int64_t lease = 0;
  // An existing key of this lease keeps its position, and also its value unless this is set.
  std::optional<std::string> value = std::nullopt;
  std::string key = {};
  Revision created = {};
};

kv::Put PutOf(const Waiter& waiter, std::string value) {
  return {.key = waiter.key,
          .value = std::move(value),
          .without_previous = true,
          .lease = {static_cast<std::uint64_t>(waiter.lease)}};
}

// Returns a transaction that creates the waiter's key or else reads it, and then reads the oldest key. It has the value
// only once, because request-bytes-max limits the whole.
kv::Transact EnterQueue(const Waiter& waiter) {
  kv::Transact enter;
  kv::Transaction& transaction = enter.transaction;
  transaction.conditions.push_back(IsCreatedAt(waiter.key, {}));
  transaction.then.emplace_back(PutOf(waiter, waiter.value.value_or("")));
  transaction.otherwise.emplace_back(kv::Range{.keys = {waiter.key}, .keys_only = !waiter.value});
  kv::Range oldest = OldestOf(waiter.name);
  oldest.keys_only = true;
  transaction.then.emplace_back(oldest);
  transaction.otherwise.emplace_back(std::move(oldest));
  return enter;
}

// Gives the waiter's existing key its new value, as etcd does in a second step. Returns the store revision.
Task<Revision> ReplaceValue(MultiStepCall& call, const Waiter& waiter, std::string value,
                            const absl::Status& if_lost) {
  kv::Transact replace;
  replace.transaction.conditions.push_back(IsCreatedAt(waiter.key, waiter.created));
  replace.transaction.then.emplace_back(PutOf(waiter, std::move(value)));
  RequestBody body = std::move(replace);
  const ReplyResult reply = co_await call.Submit(std::move(body));
  if (!ResultOf<kv::TransactionResult>(reply).succeeded) {
    co_await call.Abort(if_lost);
  }
  co_return RevisionOf(reply);
}

// Creates the waiter's key, and grants a lease that is never renewed if it has none. Returns the store revision if the
// key is the oldest.
Task<std::optional<Revision>> CreateKey(MultiStepCall& call, Waiter& waiter,
                                        const absl::Status& if_lost) {
  if (waiter.lease == 0) {
    RequestBody grant = kv::GrantLease{{}, call.node().thresholds.default_lock_ttl};
    const ReplyResult granted = co_await call.Submit(std::move(grant));
    waiter.lease = static_cast<std::int64_t>(ResultOf<kv::LeaseGranted>(granted).lease.value);
  }
  waiter.key = absl::StrCat(waiter.name, "/", LeaseHex(waiter.lease));
  RequestBody enter = EnterQueue(waiter);
  const ReplyHandler undo = [calls = &call.calls(), name = waiter.name, key = waiter.key,
                             credentials = call.RefreshCredentials()](const ReplyResult& reply) {
    if (ErrorOf(reply)) {
      const auto* const refusal = std::get_if<Refusal>(&reply);
      if (refusal != nullptr && refusal->reason == Reason::kTimedOut) {
        LeaveUnlessFirst(calls, credentials, name, key);
      }
    } else if (ResultOf<kv::TransactionResult>(reply).succeeded) {
      calls->SubmitDetached(LeaveQueue(key, RevisionOf(reply)));
    }
  };
  const ReplyResult reply = co_await call.Submit(std::move(enter), &undo);
  const auto& entered = ResultOf<kv::TransactionResult>(reply);
  waiter.created = entered.succeeded ? entered.revision
                                     : FoundBy(entered.results.front()).front().create_revision;
  Revision now = entered.revision;
  std::optional<std::string> value = std::exchange(waiter.value, std::nullopt);
  if (!entered.succeeded && value &&
      FoundBy(entered.results.front()).front().value.view() != *value) {
    Task<Revision> replacing = ReplaceValue(call, waiter, *std::move(value), if_lost);
    const Revision replaced = co_await replacing;
    now = replaced;
  }
  if (FoundBy(entered.results.back()).front().create_revision != waiter.created) {
    co_return std::nullopt;
  }
  co_return now;
}

// Returns the store revision if the waiter's key is the oldest. Otherwise watches for the deletion of its predecessor.
Task<std::optional<Revision>> CheckPosition(MultiStepCall& call, const Waiter& waiter,
                                            const absl::Status& if_lost) {
  kv::Transaction query;
  query.then.emplace_back(KeyOnly(waiter.key));
  query.then.emplace_back(kv::Range{.keys = QueueKeys(waiter.name),
                                    .limit = 1,
                                    .order = kv::SortOrder::kDescending,
                                    .target = kv::SortTarget::kCreateRevision,
                                    .create_revision_max = waiter.created.Previous(),
                                    .keys_only = true});
  const Read position{.keys = {}, .transaction = std::move(query)};
  const ReadResult read = co_await call.SubmitRead(position);
  const std::vector<kv::KeyValue>& own = FoundBy(read.transaction.results.front());
  const std::vector<kv::KeyValue>& before = FoundBy(read.transaction.results.back());
  if (own.empty() || own.front().create_revision != waiter.created) {
    co_await call.Abort(if_lost);
  }
  if (before.empty()) {
    co_return read.revision;
  }
  call.Watch({.keys = {before.front().key}, .start = read.revision.Next(), .without_puts = true});
  co_return std::nullopt;
}

// Joins the queue, and returns the store revision once the waiter's key is the oldest. If the call ends earlier, the
// key is deleted. Aborts with `if_lost` if the key is deleted meanwhile, as when its lease expires.
Task<Revision> Acquire(MultiStepCall& call, Waiter& waiter, const absl::Status& if_lost) {
  const std::optional<Revision> acquired = co_await CreateKey(call, waiter, if_lost);
  if (acquired) {
    co_return acquired.value();
  }
  absl::Cleanup leave = [&] {
    call.calls().SubmitDetached(LeaveQueue(waiter.key, waiter.created));
  };
  co_await call.OutliveToken();
  while (true) {
    const std::optional<Revision> first_at = co_await CheckPosition(call, waiter, if_lost);
    if (first_at) {
      std::move(leave).Cancel();
      co_return first_at.value();
    }
    co_await call.NextEvents();
    call.StopWatching();
  }
}

// ---- Lock

Task<absl::Status> ServeLock(MultiStepCall& call, v3lockpb::LockRequest request) {
  Waiter waiter{std::move(*request.mutable_name()), request.lease()};
  const absl::Status if_lost = absl::UnknownError("mutex: session is expired");
  const Revision now = co_await Acquire(call, waiter, if_lost);
  v3lockpb::LockResponse response;
  response.set_key(waiter.key);
  call.Send(std::move(response), now);
  co_return absl::OkStatus();
}

Task<absl::Status> ServeUnlock(MultiStepCall& call, v3lockpb::UnlockRequest request) {
  if (request.key().empty()) {
    co_return NoKey();
  }
  kv::Transact unlock;
  unlock.transaction.then.emplace_back(
      kv::DeleteRange{.keys = {request.key()}, .without_previous = true});
  RequestBody body = std::move(unlock);
  const ReplyResult reply = co_await call.Submit(std::move(body));
  call.Send(v3lockpb::UnlockResponse(), RevisionOf(reply));
  co_return absl::OkStatus();
}

// ---- Election

absl::Status NotElected() { return absl::UnknownError("election: not leader"); }

absl::Status CheckLeaderKey(bool has_leader, const LeaderKey& leader) {
  if (!has_leader) {
    return absl::UnknownError("\"leader\" field must be provided");
  }
  return leader.key().empty() ? NoKey() : absl::OkStatus();
}

Revision CreatedAt(const LeaderKey& leader) { return {static_cast<std::uint64_t>(leader.rev())}; }

void SendLeader(MultiStepCall& call, const kv::KeyValue& leader, Revision now) {
  v3electionpb::LeaderResponse response;
  Encode(leader, response.mutable_kv());
  call.Send(std::move(response), now);
}

Task<absl::Status> ServeCampaign(MultiStepCall& call, v3electionpb::CampaignRequest request) {
  Waiter waiter{std::move(*request.mutable_name()), request.lease(),
                std::move(*request.mutable_value())};
  // etcd does not check for a lost key, and reports the client as the leader.
  const absl::Status if_lost = NotElected();
  const Revision now = co_await Acquire(call, waiter, if_lost);
  v3electionpb::CampaignResponse response;
  LeaderKey& leader = *response.mutable_leader();
  leader.set_name(waiter.name);
  leader.set_key(waiter.key);
  leader.set_rev(static_cast<std::int64_t>(waiter.created.value));
  leader.set_lease(waiter.lease);
  call.Send(std::move(response), now);
  co_return absl::OkStatus();
}

Task<absl::Status> ServeProclaim(MultiStepCall& call, v3electionpb::ProclaimRequest request) {
  const LeaderKey& leader = request.leader();
  if (const absl::Status valid = CheckLeaderKey(request.has_leader(), leader); !valid.ok()) {
    co_return valid;
  }
  // A leader's key always has a lease.
  kv::Transact proclaim;
  proclaim.transaction.conditions.push_back(IsCreatedAt(leader.key(), CreatedAt(leader)));
  proclaim.transaction.then.emplace_back(
      kv::Put{.key = leader.key(),
              .value = std::move(*request.mutable_value()),
              .without_previous = true,
              .lease = {static_cast<std::uint64_t>(leader.lease())},
              .keeps_lease = leader.lease() == 0});
  RequestBody body = std::move(proclaim);
  const ReplyResult reply = co_await call.Submit(std::move(body));
  if (!ResultOf<kv::TransactionResult>(reply).succeeded) {
    co_return NotElected();
  }
  call.Send(v3electionpb::ProclaimResponse(), RevisionOf(reply));
  co_return absl::OkStatus();
}

Task<absl::Status> ServeResign(MultiStepCall& call, v3electionpb::ResignRequest request) {
  const LeaderKey& leader = request.leader();
  if (const absl::Status valid = CheckLeaderKey(request.has_leader(), leader); !valid.ok()) {
    co_return valid;
  }
  RequestBody body = LeaveQueue(leader.key(), CreatedAt(leader));
  const ReplyResult reply = co_await call.Submit(std::move(body));
  call.Send(v3electionpb::ResignResponse(), RevisionOf(reply));
  co_return absl::OkStatus();
}

Task<absl::Status> ServeLeader(MultiStepCall& call, v3electionpb::LeaderRequest request) {
  RequestBody body = Read{.keys = {}, .range = OldestOf(request.name())};
  const ReplyResult reply = co_await call.Submit(std::move(body));
  const auto& read = std::get<ReadResult>(reply);
  if (read.range.found.empty()) {
    co_return absl::UnknownError("election: no leader");
  }
  SendLeader(call, read.range.found.front(), read.revision);
  co_return absl::OkStatus();
}

// Sends the values that the watched leader proclaims, until its key is deleted or the watch is canceled.
Task<> FollowLeader(MultiStepCall& call) {
  while (true) {
    const WatchEvents* const batch = co_await call.NextEvents();
    if (batch == nullptr) {
      co_return {};
    }
    for (const std::shared_ptr<const WatchEvent>& event : batch->events) {
      if (event->is_delete) {
        co_return {};
      }
      SendLeader(call, event->key_value, batch->revision);
    }
  }
}

// Sends the leader's key and value whenever they change.
Task<absl::Status> ServeObserve(MultiStepCall& call, v3electionpb::LeaderRequest request) {
  const Read oldest{.keys = {}, .range = OldestOf(request.name())};
  call.MarkResumable();
  while (true) {
    ReadResult read = co_await call.SubmitRead(oldest);
    const Revision from = read.revision.Next();
    if (read.range.found.empty()) {
      co_await call.OutliveToken();
      call.Watch({.keys = QueueKeys(request.name()), .start = from, .without_deletes = true});
      co_await call.NextEvents();
    } else {
      kv::KeyValue& leader = read.range.found.front();
      SendLeader(call, leader, read.revision);
      leader.value = {};  // may be large
      co_await call.OutliveToken();
      call.Watch({.keys = {leader.key}, .start = from});
      co_await FollowLeader(call);
    }
    call.StopWatching();
  }
}

}  // namespace

RpcTable ConcurrencyRpcs(MultiStepCalls* calls) {
  const auto run = [calls](auto handle) {
    return MultiStep(calls, handle, MultiStepCall::Codes::kUnknown);
  };
  return {
      {methods::kLock, run(&ServeLock)},         {methods::kUnlock, run(&ServeUnlock)},
      {methods::kCampaign, run(&ServeCampaign)}, {methods::kProclaim, run(&ServeProclaim)},
      {methods::kLeader, run(&ServeLeader)},     {methods::kObserve, run(&ServeObserve)},
      {methods::kResign, run(&ServeResign)},
  };
}

}  // namespace lockstep::server::etcd
