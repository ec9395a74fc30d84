#include "server/node/standby/follower.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/standby/codec.h"
#include "server/node/standby/fence.h"
#include "server/node/standby/predecessors.h"
#include "server/node/standby/replicator.h"
#include "server/node/standby/seed.h"

namespace lockstep::server::standby {
namespace {

// A poll waits this long for the source's revision, so that it can measure the lag at once.
constexpr Duration kLagWait = Milliseconds(200);
constexpr Duration kUndoTimeout = Seconds(10);
// The pauses between downloads of a snapshot that keep failing grow up to this, since each one burdens the source.
constexpr Duration kDownloadPauseMax = Seconds(300);
constexpr std::size_t kLeasesPerEntry = 4096;

// The auth revision of etcd 3.4 is unknown, but then it has no users. A standby that copied the users before its upgrade
// has the same auth revision, but not their limits.
bool HaveSameUsers(const RemoteState& theirs, const LocalState& ours) {
  return (theirs.auth == ours.auth && (ours.has_limits || !theirs.has_limits)) ||
         (theirs.auth.revision == 0 && !ours.auth.is_enabled);
}

// Returns the changes that turn `ours` into `theirs`.
std::vector<kv::GrantLease> LeaseChanges(const LeaseList& ours, const LeaseList& theirs) {
  std::vector<kv::GrantLease> changes;
  for (const auto& [lease, time_to_live] : theirs.ttls) {
    const std::uint64_t owner = theirs.OwnerOf(lease);
    if (const auto own = ours.ttls.find(lease);
        own == ours.ttls.end() || own->second != time_to_live || ours.OwnerOf(lease) != owner) {
      changes.push_back({lease, time_to_live, owner});
    }
  }
  for (const auto& [lease, time_to_live] : ours.ttls) {
    if (!theirs.ttls.contains(lease)) {
      changes.push_back({lease, Duration()});
    }
  }
  return changes;
}

// A lease that still has keys here stays.
absl::Status SetLeases(const Local& local, const LeaseList& theirs) {
  LOCKSTEP_ASSIGN_OR_RETURN(const LeaseList ours, local.Leases());
  std::vector<kv::GrantLease> changes = LeaseChanges(ours, theirs);
  while (!changes.empty()) {
    const auto first =
        changes.end() - std::min<std::ptrdiff_t>(std::ssize(changes), kLeasesPerEntry);
    LOCKSTEP_RETURN_IF_ERROR(local.Execute({.action = kv::StandbyCommand::Action::kSetLeases,
                                            .data = kv::EncodeLeases({first, changes.end()})}));
    changes.erase(first, changes.end());
  }
  return absl::OkStatus();
}

absl::Status CheckNoOtherFence(const RemoteState& source, std::uint64_t own) {
  if (source.is_standby) {
    return absl::FailedPreconditionError("the source is a standby itself");
  }
  return std::ranges::all_of(source.fences,
                             [own](std::uint64_t fence) { return HaveSameOwner(fence, own); })
             ? absl::OkStatus()
             : absl::FailedPreconditionError(
                   "the source has a CORRUPT alarm or a fence that is not this cluster's: another "
                   "standby may have taken over");
}

absl::Status CheckMayBeFenced(const Member& source, const Link& link) {
  if (!source.can_be_fenced()) {
    return absl::FailedPreconditionError(
        "the source runs a release of Lockstep that cannot be fenced: upgrade it to 0.5 or later");
  }
  return source.is_native() ? absl::OkStatus() : CheckEtcdMayBeFenced(source, link.urls());
}

// Patroni takes a lower term under the same cluster ID for a stale member, and the terms of two clusters are unrelated.
absl::Status EnsureOtherClusterId(const Local& local, LocalState* state) {
  if (state->link.reports_origin() ||
      state->link.cluster_id() != local.node().settings->cluster_id().value ||
      state->cluster_version <= raft::kOldestServedVersion) {
    return absl::OkStatus();
  }
  Link link = state->link;
  link.set_reports_origin(true);
  return local.SetState(state, state->mode(), link);
}

// Stores what a promotion and the guard must know once the source no longer responds. Fails if another cluster may have
// taken over: a fenced source makes no revisions, so the lag would not show that.
absl::Status RecordSource(const Member& source, const RemoteState& theirs, LocalState* state) {
  const absl::Status active = CheckNoOtherFence(theirs, state->fence());
  Link link = state->link;
  link.set_source_was_inactive(!active.ok());
  if (active.ok()) {
    LOCKSTEP_ASSIGN_OR_RETURN(const pb::MemberListResponse list, source.EtcdMembers());
    std::set<std::string> urls;
    for (const pb::Member& member : list.members()) {
      for (const std::string& url : member.clienturls()) {
        if (urls.size() < kUrlsMax && IsUsableFromHere(url, link)) {
          urls.insert(url);
        }
      }
    }
    link.mutable_member_urls()->Assign(urls.begin(), urls.end());
  }
  if (link.SerializeAsString() != state->link.SerializeAsString()) {
    LOCKSTEP_RETURN_IF_ERROR(source.local().SetState(state, state->mode(), link));
  }
  return active;
}

absl::Status FinishUndo(const Member& source, LocalState* state) {
  // Also if the fence is not there, since its request may still arrive. A Lockstep source will then ignore it.
  LOCKSTEP_RETURN_IF_ERROR(source.SetFence(state->fence(), false));
  Link link = state->link;
  link.set_switchover(Link::NONE);
  LOCKSTEP_RETURN_IF_ERROR(source.local().SetState(state, state->mode(), link));
  source.local().node().log->Write(LogLevel::kWarning, "switchover-undone");
  return absl::OkStatus();
}

}  // namespace

Follower::Follower(const Local& local, const Link& link)
    : Worker(local, link),
      local_(local.Or([this] { return is_stopping_.load(); })),
      replicator_(local.node().environment->Spawn(
          "standby-copy", [this, link] { ReplicateUntilStopped(Remote(link)); })) {}

void Follower::ReplicateUntilStopped(Remote remote) {
  const Local local = local_.Or([this] { return has_stale_users_.load(); });
  for (Duration pause = kRetryPause, download_pause = kRetryPause; local_.CheckCanceled().ok();
       local_.Sleep(pause).IgnoreError()) {
    const Instant began = local.node().Now();
    ReplicationStage stage = ReplicationStage::kConnecting;
    const absl::StatusOr<Member> source = remote.Connect(local);
    const absl::Status status = source.ok() ? Replicate(*source, &stage) : source.status();
    if (local.is_canceled()()) {
      pause = kRetryPause;
      continue;
    }
    if (!NeedsNewWatch(status)) {
      progress_.Update(
          [&](auto& progress) { progress.copy_error = std::string(status.message()); });
      remote.Abandon();
      Report(local, status);
    }
    const Duration elapsed = local.node().Now() - began;
    if (stage == ReplicationStage::kSeeding) {
      pause = download_pause =
          std::min(std::max(download_pause * 2, elapsed / 2), kDownloadPauseMax);
    } else if (stage == ReplicationStage::kStreaming && elapsed > kPollInterval) {
      pause = download_pause = kRetryPause / 4;
    } else {
      pause = std::min(pause * 2, kPollInterval * 2);
    }
  }
}

absl::StatusOr<Instant> Follower::Poll(const Local& local) {
  const Instant began = local.node().Now();
  const absl::StatusOr<Member> source = remote_.Connect(local);
  absl::StatusOr<Instant> next = source.ok() ? Poll(*source, began) : source.status();
  // etcd checks the permissions of a watch only when it begins.
  has_stale_users_ = has_stale_users_ || absl::IsPermissionDenied(next.status());
  return next;
}

absl::StatusOr<Instant> Follower::Poll(const Member& source, Instant began) {
  const Local& local = source.local();
  progress_.Update([&](auto& progress) { progress.other_revision = source.revision(); });
  local.Within(kLagWait).AwaitRevision(source.revision()).IgnoreError();
  LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.State());
  if (!state.is_standby()) {
    return Instant::Never();
  }
  if (state.link.switchover() == Link::UNDOING) {
    LOCKSTEP_RETURN_IF_ERROR(FinishUndo(source, &state));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const RemoteState theirs, LiftOwnFences(source, state));
  if (state.mode() == kv::ClusterMode::kSeeding) {
    has_stale_users_ = false;  // the snapshot has them
    return began + kRetryPause;
  }
  LOCKSTEP_RETURN_IF_ERROR(RecordSource(source, theirs, &state));
  LOCKSTEP_RETURN_IF_ERROR(EnsureOtherClusterId(local, &state));
  LOCKSTEP_RETURN_IF_ERROR(CopyUsersIfChanged(source, theirs, state));
  if (local.node().Now() >= next_lease_poll_) {
    const Instant start = local.node().Now();
    LOCKSTEP_ASSIGN_OR_RETURN(known_leases_, source.Leases(known_leases_.ttls));
    LOCKSTEP_RETURN_IF_ERROR(SetLeases(local, known_leases_));
    // Very many leases must not keep the two clusters busy.
    next_lease_poll_ = start + std::min((local.node().Now() - start) * 5, Seconds(30));
  }
  MeasureLag(began, source.revision(), state.revision);
  if (state.compacted <= source.revision()) {
    LOCKSTEP_ASSIGN_OR_RETURN(const Revision compacted, source.CompactedRevision(state.compacted));
    if (compacted > state.compacted && compacted <= state.revision) {
      LOCKSTEP_RETURN_IF_ERROR(local.Compact(compacted));
    }
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bool hurries, ContinueComparison(source));
  return hurries ? began : began + kPollInterval;
}

absl::Status Follower::CopyUsersIfChanged(const Member& source, const RemoteState& theirs,
                                          const LocalState& ours) {
  if (is_copying_users_) {
    return users_error_;
  }
  const Instant now = local_.node().Now();
  if (std::exchange(users_task_, nullptr) != nullptr) {
    users_error_ = users_result_;
    users_pause_ = users_error_.ok() ? Duration()
                                     : std::clamp(users_pause_ * 2, kRetryPause, kDownloadPauseMax);
    next_users_copy_ = now + users_pause_;
  } else if (HaveSameUsers(theirs,
                           ours)) {  // not before, since `ours` may precede the end of the copy
    users_error_ = absl::OkStatus();
  } else if (now >= next_users_copy_) {
    is_copying_users_ = true;
    users_task_ =
        local_.node().environment->Spawn("standby-users", [this, from = source.With(local_)] {
          users_result_ = CopyUsers(from);
          is_copying_users_ = false;
        });
    return users_error_;
  }
  has_stale_users_ = !users_error_.ok();
  return users_error_;
}

// Does all that is possible before the fence.
absl::Status Follower::Prepare(Member& source, const LocalState& state) {
  const Local& local = source.local();
  LOCKSTEP_ASSIGN_OR_RETURN(const RemoteState theirs, LiftOwnFences(source, state));
  LOCKSTEP_RETURN_IF_ERROR(CheckNoOtherFence(theirs, state.fence()));
  if (is_copying_users_ || !HaveSameUsers(theirs, state)) {
    return NotReady("the standby is still copying the source's users and roles");
  }
  if (state.link.switchover() == Link::BEGUN) {
    return absl::OkStatus();  // the source may be fenced already
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckCompared());
  LOCKSTEP_RETURN_IF_ERROR(CheckMayBeFenced(source, state.link));
  LOCKSTEP_ASSIGN_OR_RETURN(known_leases_, source.Leases(known_leases_.ttls));
  LOCKSTEP_RETURN_IF_ERROR(SetLeases(local, known_leases_));
  LOCKSTEP_RETURN_IF_ERROR(source.Refresh());
  if (!local.Within(kLagWait * 2).AwaitRevision(source.revision()).ok()) {
    return NotReady(absl::StrCat("the standby is at revision ",
                                 local.node().dispatcher->revision().value,
                                 ", behind the source's revision ", source.revision().value));
  }
  return absl::OkStatus();
}

absl::Status Follower::CheckSwitchover(const Local& local) {
  LOCKSTEP_ASSIGN_OR_RETURN(const Member source, remote_.Connect(local));
  return CheckMayBeFenced(source, remote_.link());
}

absl::Status Follower::Switchover(const Local& local, Duration fence_timeout) {
  LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.SettledState());
  if (state.mode() != kv::ClusterMode::kFollowing) {
    return absl::FailedPreconditionError("the standby is still loading the source's snapshot");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(Member source, remote_.Connect(local));
  LOCKSTEP_RETURN_IF_ERROR(Prepare(source, state));
  if (state.link.switchover() != Link::BEGUN) {
    if (state.link.attempts() == kAttemptsMax) {
      return absl::FailedPreconditionError("this cluster has begun too many switchovers");
    }
    Link link = state.link;
    link.set_switchover(Link::BEGUN);
    link.set_attempts(link.attempts() + 1);
    LOCKSTEP_RETURN_IF_ERROR(local.SetState(&state, state.mode(), link));
  }
  const Instant began = local.node().Now();
  local.node().log->Write(LogLevel::kWarning, "switchover-begun", {{"other", source.address()}});
  const absl::Status status = FenceAndTakeOver(source.With(local.Within(fence_timeout)), state);
  if (status.ok()) {
    local.node().log->Write(LogLevel::kWarning, "switchover-finished",
                            {{"revision", local.node().dispatcher->revision()},
                             {"fenced_ms", local.node().Now() - began}});
    return status;
  }
  const std::string cause = local.node().Now() >= began + fence_timeout
                                ? "it has exceeded --fence-timeout"
                                : std::string(status.message());
  if (!UndoTakeOver(local.Within(kUndoTimeout)).ok()) {
    return absl::UnknownError(absl::StrCat("the switchover was interrupted: ", cause));
  }
  if (IsDiverged(status)) {
    Report(local, status);
  }
  return absl::FailedPreconditionError(
      absl::StrCat("the switchover was undone, and the source accepts writes: ", cause));
}

absl::Status Follower::FenceAndTakeOver(Member source, LocalState state) {
  const Local local = source.local();
  LOCKSTEP_RETURN_IF_ERROR(RaiseFence(source, state.fence()));
  LOCKSTEP_RETURN_IF_ERROR(source.Refresh());
  progress_.Update([&](auto& progress) { progress.other_revision = source.revision(); });
  LOCKSTEP_ASSIGN_OR_RETURN(const RemoteState theirs, source.State());
  // etcd accepts any number of fences, so two standbys may have raised theirs.
  LOCKSTEP_RETURN_IF_ERROR(CheckNoOtherFence(theirs, state.fence()));
  if (std::ranges::find(theirs.fences, state.fence()) == theirs.fences.end()) {
    return absl::FailedPreconditionError("the fence at the source was lifted");
  }
  // The last revisions would wait for the users, which only a poll copies.
  if (!HaveSameUsers(theirs, state)) {
    return absl::FailedPreconditionError(
        "the source's users or roles have just changed: try again");
  }
  // An ID may have been granted again with another TTL, so none is taken as known.
  LOCKSTEP_ASSIGN_OR_RETURN(known_leases_, source.Leases({}));
  LOCKSTEP_RETURN_IF_ERROR(local.AwaitRevision(source.revision()));
  LOCKSTEP_RETURN_IF_ERROR(CompareLastChange(source, source.revision()));
  LOCKSTEP_RETURN_IF_ERROR(SetLeases(local, known_leases_));
  LOCKSTEP_ASSIGN_OR_RETURN(const LeaseList ours, local.Leases());
  if (const std::vector<kv::GrantLease> left = LeaseChanges(ours, known_leases_); !left.empty()) {
    return absl::FailedPreconditionError(
        absl::StrCat("the source has keys with the lease ", absl::Hex(left.front().lease.value),
                     ", but not that lease: put or delete those keys there"));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(state, local.State());
  if (!HaveSameUsers(theirs, state)) {
    return absl::FailedPreconditionError(
        "the source's users or roles have just changed: try again");
  }
  if (state.mode() != kv::ClusterMode::kFollowing || !state.link.divergence().empty()) {
    return absl::FailedPreconditionError("the standby has stopped following");
  }
  Link link = state.link;
  for (Predecessor inherited : theirs.predecessors) {
    if (inherited.origin() != state.origin && !inherited.urls().empty() &&
        !inherited.fences().empty()) {
      Remember(std::move(inherited), &link);
    }
  }
  Predecessor predecessor = PredecessorOf(link, state.fence());
  predecessor.set_revision(source.revision().value);
  Remember(std::move(predecessor), &link);
  link.clear_urls();
  link.clear_member_urls();
  link.set_switchover(Link::FINISHED);
  link.set_switched_at(source.revision().value);
  return local.SetState(&state, kv::ClusterMode::kActive, link, {.at_revision = source.revision()});
}

absl::Status UndoTakeOver(const Local& local) {
  LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.SettledState());
  if (!state.is_standby()) {
    return absl::FailedPreconditionError("the switchover has finished, and cannot be undone");
  }
  if (state.link.switchover() == Link::BEGUN) {
    Link link = state.link;
    link.set_switchover(Link::UNDOING);
    LOCKSTEP_RETURN_IF_ERROR(local.SetState(&state, state.mode(), link));
  }
  if (state.link.switchover() != Link::UNDOING) {
    return absl::OkStatus();
  }
  const absl::StatusOr<Member> source = Remote(state.link).Connect(local);
  const absl::Status status = source.ok() ? FinishUndo(*source, &state) : source.status();
  return status.ok() ? status
                     : absl::UnknownError(absl::StrCat("the source may still be fenced, and the "
                                                       "standby keeps trying to lift the fence: ",
                                                       status.message()));
}

}  // namespace lockstep::server::standby
