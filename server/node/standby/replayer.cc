#include "server/node/standby/replayer.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/rpc/method_table.h"
#include "server/node/standby/etcd_leases.h"
#include "server/node/standby/etcd_users.h"
#include "server/node/standby/fence.h"
#include "server/node/standby/isolation.h"
#include "server/node/standby/protection_checks.h"

namespace lockstep::server::standby {
namespace {

// An operator's request waits at most about this long for the replay.
constexpr Duration kReplaySlice = Milliseconds(250);
constexpr Duration kIdlePauseMin = Milliseconds(2);
constexpr Duration kIdlePauseMax = Milliseconds(100);
constexpr Duration kRenewalInterval = Milliseconds(250);
constexpr Duration kHandOverUndoTimeout = Seconds(10);
// etcd logs a warning for each check of a port that requires certificates.
constexpr Duration kProtectionCheckInterval = Seconds(10);
// The default of etcd's --max-txn-ops.
constexpr std::size_t kEtcdOperationsMax = 128;

constexpr char kRestoreEtcd[] = ": restore etcd from a new snapshot of this cluster";

void RequireNumber(const std::string& key, pb::Compare::CompareTarget target,
                   pb::Compare::CompareResult result, std::uint64_t number,
                   pb::TxnRequest* request) {
  pb::Compare& compare = *request->add_compare();
  compare.set_key(key);
  compare.set_target(target);
  compare.set_result(result);
  if (target == pb::Compare::VERSION) {
    compare.set_version(Signed(number));
  } else {
    compare.set_mod_revision(Signed(number));
  }
}

}  // namespace

Replayer::Replayer(const Local& local, const Link& link)
    : Worker(local, link), local_(local.Or([this] { return is_stopping_.load(); })) {}

absl::Status Replayer::CheckHistory(const Member& etcd, const LocalState& state) const {
  if (etcd.revision() > state.revision) {
    return Diverged(absl::StrCat("etcd is at revision ", etcd.revision().value,
                                 ", beyond this cluster's revision ", state.revision.value,
                                 kRestoreEtcd));
  }
  if (etcd.revision() < state.compacted) {
    return Diverged(absl::StrCat("etcd is at revision ", etcd.revision().value,
                                 ", but this cluster has compacted its history up to ",
                                 state.compacted.value, kRestoreEtcd));
  }
  const absl::Status status = CompareLastChange(etcd, etcd.revision());
  return IsDiverged(status) ? Diverged(absl::StrCat(status.message(), kRestoreEtcd)) : status;
}

absl::StatusOr<Member> Replayer::Connect(const Local& local) {
  if (etcd_) {
    return etcd_->With(local);
  }
  LOCKSTEP_ASSIGN_OR_RETURN(Member etcd, remote_.Connect(local));
  if (remote_.link().origin() != 0) {
    return Diverged(
        "the target is a Lockstep cluster: run 'lockstepctl standby follow' there instead");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.SettledState());
  if (!IsReplaying(state.mode(), state.link)) {
    return absl::CancelledError("the replay has ended");
  }
  // First, so that an unrelated etcd never becomes a predecessor.
  LOCKSTEP_RETURN_IF_ERROR(CheckHistory(etcd, state));
  Link link = state.link;
  link.set_cluster_id(remote_.link().cluster_id());
  LOCKSTEP_ASSIGN_OR_RETURN(link, WithReplayTarget(etcd, link, state.fence()));
  if (link.SerializeAsString() != state.standby.link) {
    LOCKSTEP_RETURN_IF_ERROR(local.SetState(&state, state.mode(), link));
  }
  if (renewer_ == nullptr) {
    renewer_ = local.node().environment->Spawn(
        "standby-renew", [this, link = state.link] { RenewUntilStopped(Remote(link)); });
  }
  // A lease that has expired behind the fence would end as soon as that is lifted.
  LOCKSTEP_RETURN_IF_ERROR(EtcdLeaseRenewer().RenewDue(etcd));
  LOCKSTEP_RETURN_IF_ERROR(CheckIsolated(local, ReplayTargetOf(link)));
  LOCKSTEP_RETURN_IF_ERROR(CheckReplayProtection(etcd, link));
  next_protection_check_ = local.node().Now() + kProtectionCheckInterval;
  LOCKSTEP_ASSIGN_OR_RETURN(const RemoteState theirs, etcd.State());
  for (const std::uint64_t fence : theirs.fences) {
    if (!IsOfLineage(ReplayTargetOf(link), fence)) {
      return absl::FailedPreconditionError(
          "etcd has a CORRUPT alarm that is not this cluster's fence");
    }
    LOCKSTEP_RETURN_IF_ERROR(etcd.SetFence(fence, false));
  }
  their_auth_ = theirs.auth;
  compared_auth_.reset();
  LOCKSTEP_ASSIGN_OR_RETURN(LeaseList leases, etcd.Leases({}));
  leases_ = std::move(leases.ttls);
  if (replayed_ != Revision() && replayed_ != etcd.revision()) {
    ForgetComparison();  // the new revisions may be a client's
  }
  replayed_ = etcd.revision();
  etcd_ = etcd;
  return etcd;
}

// Keys that are protected here must not reach an etcd whose users differ.
absl::Status Replayer::CheckUsers(const Member& etcd) {
  LOCKSTEP_ASSIGN_OR_RETURN(const LocalState state, etcd.local().State());
  if (const std::pair both(their_auth_, state.auth); compared_auth_ != both) {
    LOCKSTEP_RETURN_IF_ERROR(CheckEtcdUsers(etcd, their_auth_, state.auth));
    compared_auth_ = both;
  }
  return absl::OkStatus();
}

void Replayer::RenewUntilStopped(Remote remote) {
  EtcdLeaseRenewer renewer;
  do {
    const absl::StatusOr<Member> etcd = remote.Connect(local_);
    if (!etcd.ok() || !renewer.RenewDue(*etcd).ok()) {
      remote.Abandon();
    }
  } while (local_.Sleep(kRenewalInterval).ok());
}

absl::StatusOr<Instant> Replayer::Poll(const Local& local) {
  const auto poll = [&]() -> absl::StatusOr<Instant> {
    // A request to etcd is never interrupted, since its outcome would be unknown.
    LOCKSTEP_ASSIGN_OR_RETURN(Member etcd, Connect(local));
    etcd = etcd.With(local_);
    const Instant began = local.node().Now();
    const Revision before = replayed_;
    const Revision revision = local.node().dispatcher->revision();
    LOCKSTEP_RETURN_IF_ERROR(ReplayUpTo(etcd, revision, began + kReplaySlice));
    idle_pause_ = replayed_ > before ? kIdlePauseMin
                                     : std::clamp(idle_pause_ * 2, kIdlePauseMin, kIdlePauseMax);
    if (began >= next_upkeep_) {
      LOCKSTEP_RETURN_IF_ERROR(etcd.Refresh());
      if (etcd.revision() != replayed_) {
        return absl::UnavailableError("etcd has made a revision of its own");
      }
      LOCKSTEP_ASSIGN_OR_RETURN(const RemoteState theirs, etcd.State());
      if (!theirs.fences.empty()) {
        return absl::UnavailableError("etcd is fenced");
      }
      their_auth_ = theirs.auth;
      // A member other than the connected one may have been restarted with less.
      if (began >= next_protection_check_) {
        LOCKSTEP_RETURN_IF_ERROR(CheckReplayProtection(etcd, remote_.link()));
        next_protection_check_ = began + kProtectionCheckInterval;
      }
      LOCKSTEP_RETURN_IF_ERROR(CopyLeases(etcd));
      LOCKSTEP_RETURN_IF_ERROR(CopyCompaction(etcd));
      MeasureLag(began, revision, replayed_);
      LOCKSTEP_ASSIGN_OR_RETURN(const bool hurries, ContinueComparison(etcd));
      next_upkeep_ = hurries ? began : began + kPollInterval;
    }
    return replayed_ < revision || next_upkeep_ <= began ? began : began + idle_pause_;
  };
  const absl::StatusOr<Instant> next = poll();
  if (!next.ok()) {
    etcd_.reset();
  }
  return next;
}

absl::Status Replayer::ReplayUpTo(const Member& etcd, Revision revision, Instant deadline) {
  LOCKSTEP_RETURN_IF_ERROR(CheckUsers(etcd));  // as of `revision` or later
  HistoryReader history(etcd.local(), replayed_.Next(), revision);
  while (replayed_ < revision && etcd.local().node().Now() < deadline) {
    const Revision next = replayed_.Next();
    LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<KeyChange> changes, history.Next());
    if (changes.empty()) {
      return Diverged(absl::StrCat("this cluster has compacted or skipped revision ", next.value,
                                   ", which etcd lacks", kRestoreEtcd));
    }
    const absl::StatusOr<Revision> reached = Replay(etcd, changes);
    if (absl::IsInvalidArgument(reached.status()) && !IsCorruptAlarm(reached.status())) {
      return absl::FailedPreconditionError(
          absl::StrCat("etcd cannot take revision ", next.value, " (changes: ", changes.size(),
                       "; ", reached.status().message(),
                       "): raise its --max-txn-ops or --max-request-bytes, or restore it "
                       "from a new snapshot of this cluster"));
    }
    LOCKSTEP_RETURN_IF_ERROR(reached.status());
    if (*reached != next) {
      return Diverged(absl::StrCat(
          "etcd has made revision ", reached->value, " instead of ", next.value,
          ", since a client has written to it or a lease has expired there", kRestoreEtcd));
    }
    replayed_ = next;
  }
  progress_.Update([this](auto& progress) { progress.other_revision = replayed_; });
  return absl::OkStatus();
}

absl::StatusOr<Revision> Replayer::Replay(const Member& etcd,
                                          const std::vector<KeyChange>& changes) {
  if (changes.size() > kEtcdOperationsMax) {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::optional<Revision> reached,
                              ReplayAsRevocation(etcd, changes));
    if (reached) {
      return *reached;
    }
  }
  const Revision revision = replayed_.Next();
  // An earlier attempt may still be in flight, and only one of them must take effect.
  pb::TxnRequest request;
  const KeyChange& first = changes.front();
  RequireNumber(first.key, pb::Compare::MOD, pb::Compare::LESS, revision.value, &request);
  RequireNumber(first.key, pb::Compare::VERSION,
                first.version == 0 ? pb::Compare::GREATER : pb::Compare::EQUAL,
                first.version == 0 ? 0 : first.version - 1, &request);
  for (std::size_t i = 0; i < changes.size();) {
    const KeyChange& change = changes[i];
    if (change.version == 0) {
      LOCKSTEP_ASSIGN_OR_RETURN(i, AddDeletes(etcd, changes, i, &request));
      continue;
    }
    if (!change.value) {
      return Diverged(absl::StrCat("etcd cannot take revision ", revision.value,
                                   ", which changes key ", QuoteKey(change.key), " twice",
                                   kRestoreEtcd));
    }
    if (change.lease != LeaseId()) {
      LOCKSTEP_RETURN_IF_ERROR(SetEtcdLease(etcd, change.lease, change.time_to_live, &leases_));
    }
    pb::PutRequest& put = *request.add_success()->mutable_request_put();
    put.set_key(change.key);
    put.set_value(*change.value);
    put.set_lease(Signed(change.lease.value));
    ++i;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const auto response,
                            etcd.Call<pb::TxnResponse>(methods::kTxn.path, request));
  if (!response.succeeded() && RevisionOf(response.header().revision()) == replayed_) {
    return Diverged(absl::StrCat("key ", QuoteKey(first.key), " differs at revision ",
                                 replayed_.value, kRestoreEtcd));
  }
  if (!response.succeeded()) {
    return absl::UnavailableError("etcd's revision has changed meanwhile");
  }
  return RevisionOf(response.header().revision());
}

// Returns nullopt unless the changes delete exactly the keys of one lease.
absl::StatusOr<std::optional<Revision>> Replayer::ReplayAsRevocation(
    const Member& etcd, const std::vector<KeyChange>& changes) {
  LOCKSTEP_ASSIGN_OR_RETURN(const pb::RangeResponse first,
                            etcd.Range({changes.front().key}, replayed_, 1));
  const LeaseId lease = {first.kvs().empty() ? 0
                                             : static_cast<std::uint64_t>(first.kvs(0).lease())};
  if (lease == LeaseId()) {
    return std::optional<Revision>();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> keys, KeysOfEtcdLease(etcd, lease));
  const auto deletes = [](const KeyChange& change, const std::string& key) {
    return change.version == 0 && change.key == key;
  };
  if (!std::ranges::equal(changes, keys, deletes)) {
    return std::optional<Revision>();
  }
  leases_.erase(lease);
  LOCKSTEP_ASSIGN_OR_RETURN(const std::optional<Revision> reached, RevokeEtcdLease(etcd, lease));
  return reached;
}

// Adds the delete at `first`. In a large revision, the same operation covers the deletes of the next keys in etcd.
// Returns the position after them.
absl::StatusOr<std::size_t> Replayer::AddDeletes(const Member& etcd,
                                                 const std::vector<KeyChange>& changes,
                                                 std::size_t first, pb::TxnRequest* request) const {
  std::size_t end = first + 1;
  // Beyond twice the limit, no search is worthwhile: only an etcd with a higher one will take the revision.
  if (changes.size() > kEtcdOperationsMax &&
      std::cmp_less(request->success_size(), 2 * kEtcdOperationsMax)) {
    // etcd refuses a put inside a deleted range.
    const std::string* next_put = nullptr;
    for (const KeyChange& change : changes) {
      if (change.version != 0 && change.key > changes[first].key &&
          (next_put == nullptr || change.key < *next_put)) {
        next_put = &change.key;
      }
    }
    std::size_t last = first;
    while (last + 1 < changes.size() && changes[last + 1].version == 0 &&
           changes[last + 1].key > changes[last].key &&
           (next_put == nullptr || changes[last + 1].key < *next_put)) {
      ++last;
    }
    // A binary search for the longest range that has no other key. It tries the whole run first.
    for (std::size_t tried = last; end <= last; tried = (end + last) / 2) {
      LOCKSTEP_ASSIGN_OR_RETURN(
          const pb::RangeResponse range,
          etcd.Range({changes[first].key, changes[tried].key + '\0'}, replayed_, 0));
      if (std::cmp_equal(range.count(), tried - first + 1)) {
        end = tried + 1;
      } else {
        last = tried - 1;
      }
    }
  }
  pb::DeleteRangeRequest& removal = *request->add_success()->mutable_request_delete_range();
  removal.set_key(changes[first].key);
  if (end > first + 1) {
    removal.set_range_end(changes[end - 1].key + '\0');
  }
  return end;
}

absl::Status Replayer::CopyLeases(const Member& etcd) {
  LOCKSTEP_ASSIGN_OR_RETURN(LeaseList list, etcd.local().Leases());
  LeaseTtls& ours = list.ttls;
  for (const auto& [lease, time_to_live] : leases_) {
    ours.emplace(lease, Duration());
  }
  for (const auto& [lease, time_to_live] : ours) {
    LOCKSTEP_RETURN_IF_ERROR(SetEtcdLease(etcd, lease, time_to_live, &leases_));
  }
  return absl::OkStatus();
}

// Without it, etcd would exhaust its quota.
absl::Status Replayer::CopyCompaction(const Member& etcd) {
  LOCKSTEP_ASSIGN_OR_RETURN(const LocalState state, etcd.local().State());
  if (state.compacted <= compacted_ || state.compacted > replayed_) {
    return absl::OkStatus();
  }
  pb::CompactionRequest request;
  request.set_revision(Signed(state.compacted.value));
  const absl::Status status =
      etcd.Call<pb::CompactionResponse>(methods::kCompact.path, request).status();
  LOCKSTEP_RETURN_IF_ERROR(IsCompacted(status) ? absl::OkStatus() : status);
  compacted_ = state.compacted;
  return absl::OkStatus();
}

// Does all that is possible before the fence, and so finds a revision that etcd cannot take.
absl::Status Replayer::Prepare(const Local& local) {
  LOCKSTEP_ASSIGN_OR_RETURN(const Member etcd, Connect(local));
  LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.SettledState());
  LOCKSTEP_ASSIGN_OR_RETURN(their_auth_, etcd.AuthState());
  if (state.mode() == kv::ClusterMode::kFenced) {
    return absl::OkStatus();
  }
  LOCKSTEP_RETURN_IF_ERROR(CopyLeases(etcd));
  for (const Duration limit : {kReplaySlice * 4, kReplaySlice}) {
    const Revision revision = local.node().dispatcher->revision();
    LOCKSTEP_RETURN_IF_ERROR(ReplayUpTo(etcd, revision, local.node().Now() + limit));
    if (replayed_ < revision) {
      return NotReady(absl::StrCat("etcd is at revision ", replayed_.value,
                                   ", behind this cluster's revision ", revision.value));
    }
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckCompared());
  Link link = state.link;
  link.set_switchover(Link::BEGUN);
  link.set_last_fence(state.fence());  // no standby can lift it
  const absl::Status fenced = local.SetState(&state, kv::ClusterMode::kFenced, link);
  return fenced.ok() ? fenced
                     : absl::UnknownError(
                           absl::StrCat("the switchover was interrupted: ", fenced.message()));
}

absl::Status Replayer::HandOver(const Local& local) {
  LOCKSTEP_ASSIGN_OR_RETURN(Member etcd, Connect(local));
  LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.State());
  LOCKSTEP_RETURN_IF_ERROR(ReplayUpTo(etcd, state.revision, Instant::Never()));
  LOCKSTEP_RETURN_IF_ERROR(CopyLeases(etcd));
  LOCKSTEP_ASSIGN_OR_RETURN(const LeaseList ours, local.Leases());
  for (const auto& [lease, time_to_live] : ours.ttls) {
    if (leases_[lease] < time_to_live) {
      return Diverged(absl::StrCat("the lease ", absl::Hex(lease.value),
                                   " has a shorter TTL in etcd", kRestoreEtcd));
    }
  }
  LOCKSTEP_RETURN_IF_ERROR(EtcdLeaseRenewer().RenewDue(etcd));
  LOCKSTEP_RETURN_IF_ERROR(etcd.Refresh());
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<LeaseId> ids, etcd.LeaseIds());
  if (etcd.revision() != state.revision || ids.size() != leases_.size()) {
    return absl::UnavailableError("etcd has changed on its own");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bool is_fenced, EtcdRefusesWrites(etcd));
  if (is_fenced) {
    return absl::UnavailableError("etcd is fenced");
  }
  Link link = state.link;
  link.clear_urls();
  link.set_switchover(Link::FINISHED);
  link.set_switched_at(state.revision.value);
  return local.SetState(&state, kv::ClusterMode::kFenced, link);
}

absl::Status Replayer::CheckSwitchover(const Local& local) {
  etcd_.reset();
  LOCKSTEP_ASSIGN_OR_RETURN(const Member etcd, Connect(local));
  return CheckUsers(etcd);
}

absl::Status Replayer::Switchover(const Local& local, Duration fence_timeout) {
  absl::Status status = Prepare(local);
  const Instant began = local.node().Now();
  if (status.ok()) {
    local.node().log->Write(LogLevel::kWarning, "switchover-begun",
                            {{"other", remote_.link().urls(0)}});
    status = HandOver(local.Within(fence_timeout));
  }
  if (status.ok()) {
    local.node().log->Write(LogLevel::kWarning, "switchover-finished",
                            {{"revision", replayed_}, {"fenced_ms", local.node().Now() - began}});
    return status;
  }
  if (IsNotReady(status)) {
    return status;
  }
  etcd_.reset();
  const std::string cause = local.node().Now() >= began + fence_timeout
                                ? "it has exceeded --fence-timeout"
                                : std::string(status.message());
  if (!UndoHandOver(local.Within(kHandOverUndoTimeout)).ok()) {
    return absl::UnknownError(absl::StrCat("the switchover was interrupted: ", cause));
  }
  if (IsDiverged(status)) {
    Report(local, status);
  }
  return absl::FailedPreconditionError(
      absl::StrCat("no switchover; this cluster accepts writes: ", cause));
}

absl::Status UndoHandOver(const Local& local) {
  LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.SettledState());
  if (!IsReplaying(state.mode(), state.link)) {
    return absl::FailedPreconditionError("the switchover has finished, and cannot be undone");
  }
  if (state.mode() == kv::ClusterMode::kActive) {
    return absl::OkStatus();
  }
  Link link = state.link;
  link.set_switchover(Link::NONE);
  LOCKSTEP_RETURN_IF_ERROR(local.SetState(&state, kv::ClusterMode::kActive, link));
  local.node().log->Write(LogLevel::kWarning, "switchover-undone");
  return absl::OkStatus();
}

}  // namespace lockstep::server::standby
