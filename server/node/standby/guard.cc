#include "server/node/standby/guard.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/node/standby/fence.h"
#include "server/node/standby/isolation.h"

namespace lockstep::server::standby {
namespace {

// Bounds how long a predecessor accepts writes after an operator has lifted its fence.
constexpr Duration kGuardInterval = Milliseconds(200);
// Each reconnection may be a login, which is expensive for the other cluster.
constexpr Duration kRefusedPause = Seconds(2);
// A fence outlasts an election or a restart of the predecessor, so these are not reported.
constexpr Duration kUnreachableAllowance = Seconds(10);

}  // namespace

Guard::Guard(const Local& local, const LocalState& state, Predecessor predecessor)
    : local_(local.Or([this] { return is_stopping_.load(); })),
      state_(state),
      predecessor_(std::move(predecessor)),
      is_replay_target_(IsReplayTarget(predecessor_, state.mode(), state.link)),
      task_(local.node().environment->Spawn("standby-guard", [this] { Run(); })) {}

Guard::~Guard() {
  is_stopping_ = true;
  task_.reset();
  local_.progress().Update(
      [this](auto& progress) { progress.predecessors.erase(predecessor_.urls(0)); });
}

void Guard::Run() {
  const ServiceContext& node = local_.node();
  Instant confirmed = node.Now();
  for (Duration pause; local_.Sleep(pause).ok();) {
    const absl::StatusOr<bool> has_more = Poll();
    if (local_.is_canceled()()) {
      return;
    }
    const absl::Status& status = has_more.status();
    const bool is_certain = absl::IsFailedPrecondition(status) || absl::IsPermissionDenied(status);
    confirmed = status.ok() ? node.Now() : confirmed;
    pause = has_more.value_or(false)                 ? Duration()
            : !status.ok() && is_certain && !member_ ? kRefusedPause
                                                     : kGuardInterval;
    if (!status.ok() && !absl::IsFailedPrecondition(status)) {
      member_.reset();
      ++next_url_;
    }
    const bool was_fenced = predecessor_.revision() != 0;
    if (!status.ok() && !is_certain && was_fenced &&
        node.Now() < confirmed + kUnreachableAllowance) {
      continue;
    }
    const std::string problem(status.message());
    local_.progress().Update(
        [&](auto& progress) { progress.predecessors[predecessor_.urls(0)] = problem; });
    if (!status.ok()) {
      node.log->WriteLimited(LogLevel::kError, "predecessor-unfenced", Seconds(60),
                             "predecessor-unfenced",
                             {{"other", predecessor_.urls(0)}, {"error", problem}});
    }
  }
}

absl::StatusOr<bool> Guard::Poll() {
  if (is_replay_target_ && CheckIsolated(local_, predecessor_).ok()) {
    return false;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const Member other, Connect());
  if (other.is_native()) {
    LOCKSTEP_RETURN_IF_ERROR(KeepLockstepFenced(other));
    LOCKSTEP_RETURN_IF_ERROR(CheckRevision(other));
    return false;
  }
  const absl::Status fenced = KeepEtcdFenced(other);
  if (is_replay_target_ || (!fenced.ok() && !absl::IsFailedPrecondition(fenced))) {
    LOCKSTEP_RETURN_IF_ERROR(fenced);
    return false;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_more,
                            held_leases_.RenewDue(other, local_.node().Now() + kGuardInterval));
  LOCKSTEP_RETURN_IF_ERROR(fenced);
  LOCKSTEP_RETURN_IF_ERROR(CheckRevision(other));
  return has_more;
}

absl::StatusOr<Member> Guard::Connect() {
  if (member_) {
    LOCKSTEP_RETURN_IF_ERROR(member_->Refresh());
    return *member_;
  }
  const Urls urls = AllUrlsOf(predecessor_);
  absl::Status error;
  for (int tried = 0; tried < urls.size() && !local_.is_canceled()(); ++tried, ++next_url_) {
    Remote remote(LinkTo(urls.at(next_url_ %= urls.size())));
    const absl::StatusOr<Member> other = remote.Connect(local_);
    const absl::Status status = other.ok() ? Recognize(*other, remote.link()) : other.status();
    if (status.ok()) {
      fenced_index_.reset();
      return member_.emplace(*other);
    }
    // This cluster may have taken over an address.
    if (!IsOwnCluster(status) && (error.ok() || other.ok())) {
      error = status;
    }
  }
  LOCKSTEP_RETURN_IF_ERROR(local_.CheckCanceled());
  return error.ok() ? Retire() : error;
}

absl::Status Guard::Recognize(const Member& other, const Link& found) {
  if (AreSameCluster(predecessor_, PredecessorOf(found, 0))) {
    return absl::OkStatus();
  }
  // A recovery changes the origin, but keeps the fence.
  LOCKSTEP_ASSIGN_OR_RETURN(const RemoteState theirs, other.State());
  if (theirs.is_standby || (!theirs.fences.empty() && CheckFences(theirs.fences).ok())) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      absl::StrCat("another cluster responds at ", other.address(),
                   ", as after a restore or on an emptied data directory. It is left unfenced, "
                   "since it may be unrelated"));
}

absl::Status Guard::CheckFences(const std::vector<std::uint64_t>& fences) const {
  return absl::c_all_of(fences,
                        [this](std::uint64_t fence) { return IsOfLineage(predecessor_, fence); })
             ? absl::OkStatus()
             : absl::FailedPreconditionError(
                   "it has a CORRUPT alarm or a fence that is not this cluster's: another standby "
                   "may have taken over too");
}

absl::Status Guard::KeepLockstepFenced(const Member& other) {
  LOCKSTEP_ASSIGN_OR_RETURN(const RemoteState theirs, other.State());
  if (theirs.is_standby) {
    return Retire();  // it becomes active only by fencing its source
  }
  LOCKSTEP_RETURN_IF_ERROR(CheckFences(theirs.fences));
  // The fence of an unfinished switchover is replaced, so that the predecessor learns of the promotion.
  const std::uint64_t own = *predecessor_.fences().rbegin();
  if (absl::c_any_of(theirs.fences, [own](std::uint64_t fence) {
        return !HaveSameOwner(fence, own) || fence >= own;
      })) {
    return absl::OkStatus();
  }
  const absl::Status status = Fence(other);
  // Only `standby promote --force` lifts this fence. The operator has thus chosen that cluster, after this one.
  return absl::StrContains(status.message(), kFenceWasLifted) ? Yield() : status;
}

absl::Status Guard::KeepEtcdFenced(const Member& etcd) {
  // Unlike the other requests, this one adds nothing to etcd's log.
  LOCKSTEP_ASSIGN_OR_RETURN(const pb::StatusResponse status, etcd.EtcdStatus());
  if (fenced_index_ == status.raftindex()) {
    return absl::OkStatus();
  }
  fenced_index_.reset();
  LOCKSTEP_ASSIGN_OR_RETURN(const bool refuses, EtcdRefusesWrites(etcd));
  if (!refuses) {
    LOCKSTEP_RETURN_IF_ERROR(CheckAlarmKeepsPermissions(etcd, AllUrlsOf(predecessor_)));
    LOCKSTEP_RETURN_IF_ERROR(Fence(etcd));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::uint64_t> fences, etcd.Alarms(pb::CORRUPT));
  LOCKSTEP_RETURN_IF_ERROR(CheckFences(fences));
  return refuses && predecessor_.origin() == 0 ? NoteFencedIndex(etcd, status.raftindex())
                                               : absl::OkStatus();
}

// Only a log that ends with a refused write proves the fence. Any other entry may have lifted it.
absl::Status Guard::NoteFencedIndex(const Member& etcd, std::uint64_t before_checks) {
  constexpr std::uint64_t kEntriesOfChecks = 2;  // the write and the list of alarms
  LOCKSTEP_ASSIGN_OR_RETURN(const pb::StatusResponse before, etcd.EtcdStatus());
  if (before.raftindex() > before_checks + kEntriesOfChecks) {
    return absl::OkStatus();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bool refuses, EtcdRefusesWrites(etcd));
  LOCKSTEP_ASSIGN_OR_RETURN(const pb::StatusResponse after, etcd.EtcdStatus());
  if (refuses && after.raftindex() == before.raftindex() + 1) {
    fenced_index_ = after.raftindex();
  }
  return absl::OkStatus();
}

absl::Status Guard::Fence(const Member& other) {
  // The other cluster may be active because it has just taken over from this one.
  LOCKSTEP_ASSIGN_OR_RETURN(const LocalState now, local_.SettledState());
  if (now.standby.version != state_.standby.version) {
    return absl::CancelledError("the standby state has changed");
  }
  LOCKSTEP_RETURN_IF_ERROR(
      RaiseFence(other, *predecessor_.fences().rbegin(), CopiedRevision(predecessor_)));
  local_.node().log->Write(LogLevel::kWarning, "predecessor-fenced", {{"other", other.address()}});
  return absl::OkStatus();
}

absl::Status Guard::CheckRevision(const Member& other) {
  if (predecessor_.revision() == 0) {
    Member fenced = other;
    LOCKSTEP_RETURN_IF_ERROR(fenced.Refresh());
    Predecessor next = predecessor_;
    next.set_revision(fenced.revision().value);
    Link link = state_.link;
    Remember(std::move(next), &link);
    return Store(state_.mode(), link);
  }
  const Revision copied = CopiedRevision(predecessor_);
  return other.revision() <= copied
             ? absl::OkStatus()
             : absl::FailedPreconditionError(absl::StrCat(
                   "it is fenced now, but has made the revisions ", copied.Next().value, " to ",
                   other.revision().value, ", which this cluster lacks"));
}

absl::Status Guard::Retire() {
  Link link = state_.link;
  Forget(predecessor_, &link);
  LOCKSTEP_RETURN_IF_ERROR(Store(state_.mode(), link));
  local_.node().log->Write(LogLevel::kWarning, "predecessor-retired",
                           {{"other", predecessor_.urls(0)}});
  return absl::CancelledError("it is retired");
}

absl::Status Guard::Yield() {
  Link link = NewLink(state_.link, {});
  link.set_last_fence(state_.fence());  // no standby can lift it
  link.set_copied_revision(CopiedRevision(predecessor_).value);
  LOCKSTEP_RETURN_IF_ERROR(Store(kv::ClusterMode::kFenced, link));
  local_.node().log->Write(LogLevel::kError, "predecessor-promoted",
                           {{"other", predecessor_.urls(0)}});
  return absl::OkStatus();
}

absl::Status Guard::Store(kv::ClusterMode mode, const Link& link) {
  LocalState state = state_;
  LOCKSTEP_RETURN_IF_ERROR(local_.SetState(&state, mode, link));
  is_stopping_ = true;
  return absl::OkStatus();
}

}  // namespace lockstep::server::standby
