#include "server/node/standby/operations.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "core/kv/machine/recovered_state.h"
#include "core/kv/standby/codec.h"
#include "server/node/datadir/recover.h"
#include "server/node/standby/isolation.h"
#include "server/node/standby/predecessors.h"
#include "server/node/standby/protection_checks.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {
namespace {

using Mode = kv::ClusterMode;

// How long a command waits for a cluster that may be stopped or lost.
constexpr Duration kProbeTimeout = Seconds(4);

absl::Status Refuse(const std::string& text) { return absl::FailedPreconditionError(text); }

// Far beyond any log index, and unlikely to be near the source's own offset.
std::uint64_t DrawNumberOffset(const Local& local) {
  constexpr std::uint64_t kLeast = std::uint64_t{1} << 50;
  return kLeast + local.node().environment->RandomNumber() % (7 * kLeast);
}

absl::Status CheckMayFollow(const LocalState& state) {
  if (IsReplaying(state.mode(), state.link)) {
    return Refuse(
        "this cluster replays to etcd: finish that with 'lockstepctl standby switchover'");
  }
  if (const std::string divergence = DivergenceOf(state.link, state.revision);
      state.mode() == Mode::kFenced && !divergence.empty()) {
    return Refuse(
        absl::StrCat(divergence,
                     ". A standby would lose them: keep them with 'lockstepctl snapshot save "
                     "--allow-stale', and start the members on empty data directories"));
  }
  if (state.mode() == Mode::kActive && state.revision > Revision{1}) {
    return Refuse(
        absl::StrCat("this cluster is at revision ", state.revision.value,
                     ", but only an empty or fenced one can become a standby: start its members on "
                     "empty data directories"));
  }
  return absl::OkStatus();
}

absl::Status CheckSource(const Member& source, const Link& link, const LocalState& state) {
  LOCKSTEP_ASSIGN_OR_RETURN(const RemoteState theirs, source.State());
  if (state.is_standby()) {
    const bool is_same = link.origin() == state.link.origin() &&
                         (link.origin() != 0 || link.cluster_id() == state.link.cluster_id());
    return is_same ? absl::OkStatus()
                   : Refuse(absl::StrCat(
                         "this cluster follows another source, at ",
                         absl::StrJoin(state.link.urls(), ","),
                         ": to change that, start its members on empty data directories"));
  }
  if (state.mode() == Mode::kActive && state.auth.is_enabled && !theirs.auth.is_enabled) {
    return Refuse(
        "this cluster would lose its authentication, since the source has none: enable it there, "
        "or disable it here");
  }
  if (theirs.is_standby || !theirs.fences.empty()) {
    return Refuse(
        "the source accepts no writes: it is a standby, is fenced, or has a CORRUPT alarm");
  }
  // After a promotion, this cluster may still have the fence of an unfinished switchover, which names no revision.
  for (const Predecessor& predecessor : theirs.predecessors) {
    if (predecessor.origin() == state.origin) {
      LocalState informed = state;
      informed.link.set_copied_revision(predecessor.copied_revision());
      return CheckMayFollow(informed);
    }
  }
  return absl::OkStatus();
}

// etcd need not run yet.
absl::Status CheckTarget(const Local& local, const LocalState& state, const Link& link) {
  Remote remote(link);
  const absl::StatusOr<Member> etcd = remote.Connect(local.Within(kProbeTimeout));
  if (remote.link().origin() != 0) {
    return Refuse(
        "the target is a Lockstep cluster: run 'lockstepctl standby follow' there instead");
  }
  if (!etcd.ok()) {
    return absl::IsUnavailable(etcd.status()) || absl::IsCancelled(etcd.status()) ? absl::OkStatus()
                                                                                  : etcd.status();
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const Link next,
                            WithReplayTarget(etcd->With(local), remote.link(), state.fence()));
  LOCKSTEP_RETURN_IF_ERROR(CheckIsolated(local, ReplayTargetOf(next)));
  return CheckReplayProtection(etcd->With(local), next);
}

// As after a recovery, a token of the source may have lost its permissions in a change that the standby lacks.
absl::Status RevokeJwts(const Local& local) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<kv::Row> rows,
                            local.Inspect([](const kv::Machine& machine) {
                              std::vector<kv::Row> all;
                              machine.auth().rows().AddTo(all);
                              return all;
                            }));
  kv::AuthRows auth;
  for (const kv::Row& row : rows) {
    kv::ReadAuthRow(row, auth);
  }
  if (auth.users.empty()) {
    return absl::OkStatus();
  }
  kv::RevokeJwts(auth);
  return local.Execute(
      {.action = kv::StandbyCommand::Action::kSetAuth, .data = kv::EncodeUsersAndRoles(auth)});
}

// Returns a URL of `other` at which anything but this cluster listens, or "".
std::string RespondingUrl(const Local& local, const Predecessor& other) {
  for (const std::string& url : ListeningUrls(local, AllUrlsOf(other), kProbeTimeout)) {
    if (!IsOwnCluster(Remote(LinkTo(url)).Connect(local.Within(kProbeTimeout)).status())) {
      return url;
    }
  }
  return {};
}

absl::Status CheckSourceIsLost(const Local& local, const Link& link) {
  const std::string url = RespondingUrl(local, PredecessorOf(link, 0));
  return url.empty()
             ? absl::OkStatus()
             : Refuse(absl::StrCat(
                   "the source responds at ", QuoteKey(url),
                   ", and may accept writes that this cluster would lack: use 'lockstepctl standby "
                   "switchover', or stop the source first. --force promotes anyway"));
}

// The fence is new, so that it overrides whatever the predecessors have done since the last one.
Link LinkAfterPromotion(const LocalState& state) {
  LocalState next = state;
  next.link = NewLink(state.link, {});
  next.link.set_attempts(std::min(state.link.attempts() + 1, kAttemptsMax));
  if (state.is_standby()) {
    Remember(PredecessorOf(state.link, next.fence()), &next.link);
  }
  for (Predecessor& predecessor : *next.link.mutable_predecessors()) {
    AddFence(next.fence(), &predecessor);
    predecessor.set_copied_revision(state.revision.value);
    predecessor.clear_revision();
  }
  return next.link;
}

absl::StatusOr<LocalState> LinearizableState(const Local& local) {
  LOCKSTEP_RETURN_IF_ERROR(local.Read({.keys = {}, .auth = kv::AuthQuery()}).status());
  return local.State();
}

v1::SourceState SourceStateOf(const LocalState& state) {
  v1::SourceState source;
  source.set_origin(state.origin);
  source.set_revision(state.revision.value);
  source.set_is_standby(state.is_standby());
  if (state.mode() == Mode::kFenced) {
    source.add_fences(state.link.last_fence());
  }
  source.set_auth_enabled(state.auth.is_enabled);
  source.set_auth_revision(state.auth.revision);
  source.set_has_limits(state.has_limits);
  *source.mutable_predecessors() = state.link.predecessors();
  return source;
}

}  // namespace

absl::Status Follow(const Local& local, LocalState state, const v1::LinkRequest& request) {
  LOCKSTEP_RETURN_IF_ERROR(CheckMayFollow(state));
  Remote remote(NewLink(state.link, request.urls()));
  LOCKSTEP_ASSIGN_OR_RETURN(const Member source, remote.Connect(local));
  Link link = remote.link();
  LOCKSTEP_RETURN_IF_ERROR(CheckSource(source, link, state));
  LOCKSTEP_RETURN_IF_ERROR(CheckStandbyProtection(source, &link));
  if (state.is_standby()) {
    link.set_switchover(state.link.switchover());
    link.set_seed_compacted(state.link.seed_compacted());
    link.set_source_was_inactive(state.link.source_was_inactive());
    *link.mutable_member_urls() = state.link.member_urls();
    return local.SetState(&state, state.mode(), link);
  }
  link.set_fence_owner(state.origin);
  const bool is_empty = state.revision == Revision{1};
  LOCKSTEP_RETURN_IF_ERROR(local.SetState(
      &state, is_empty ? Mode::kSeeding : Mode::kFollowing, link,
      {.at_revision = state.revision,
       .number_offset = state.mode() == Mode::kActive ? DrawNumberOffset(local) : 0}));
  local.node().log->Write(LogLevel::kWarning, "standby-following",
                          {{"source", absl::StrJoin(link.urls(), ",")}});
  return absl::OkStatus();
}

absl::Status Replay(const Local& local, LocalState state, const v1::LinkRequest& request) {
  if (state.mode() != Mode::kActive) {
    return Refuse("only a cluster that accepts writes can begin or stop a replay");
  }
  const Link link = NewLink(state.link, request.urls());
  LOCKSTEP_RETURN_IF_ERROR(link.urls().empty() ? absl::OkStatus()
                                               : CheckTarget(local, state, link));
  return local.SetState(&state, Mode::kActive, link);
}

absl::Status Promote(const Local& local, LocalState state,
                     const v1::PromoteStandbyRequest& request) {
  if (state.mode() == Mode::kActive) {
    return absl::OkStatus();
  }
  if (state.mode() == Mode::kSeeding) {
    return Refuse(
        "the standby has loaded only part of a snapshot, and cannot be promoted: restore a backup");
  }
  if (!request.force() && state.mode() == Mode::kFenced) {
    return Refuse(
        "this cluster is fenced, and another one may have taken over its writes. If that is lost "
        "or stopped for certain, add --force");
  }
  if (!request.force() && state.link.source_was_inactive()) {
    return Refuse(absl::StrCat(kSourceWasInactive,
                               ". If no cluster with this data accepts writes, add --force"));
  }
  if (!request.force()) {
    LOCKSTEP_RETURN_IF_ERROR(CheckSourceIsLost(local, state.link));
  }
  if (state.mode() == Mode::kFollowing) {
    LOCKSTEP_RETURN_IF_ERROR(RevokeJwts(local));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(state, local.SettledState());
  const Revision last = state.revision;
  // Clients may have seen later revisions of the other cluster.
  const Revision next = kv::RevisionAfterSkip(last, SkipSourceOf(*local.node().environment));
  LOCKSTEP_RETURN_IF_ERROR(local.SetState(&state, Mode::kActive, LinkAfterPromotion(state),
                                          {.at_revision = last, .compact_to = next}));
  local.node().log->Write(LogLevel::kWarning, "standby-promoted",
                          {{"last_revision", last}, {"revision", state.revision}});
  return absl::OkStatus();
}

absl::Status Retire(const Local& local, LocalState state, const v1::RetireRequest& request) {
  if (state.mode() != Mode::kActive) {
    return Refuse("only a cluster that accepts writes can retire its predecessors");
  }
  Link link = state.link;
  std::vector<std::string> retired;
  for (const Predecessor& predecessor : state.link.predecessors()) {
    if (IsReplaying(state.mode(), link) && AreSameCluster(predecessor, PredecessorOf(link, 0))) {
      continue;
    }
    if (const std::string url = request.force() ? "" : RespondingUrl(local, predecessor);
        !url.empty()) {
      return Refuse(absl::StrCat("the predecessor responds at ", QuoteKey(url),
                                 ": stop it for good first. --force retires it anyway"));
    }
    Forget(predecessor, &link);
    retired.push_back(predecessor.urls(0));
  }
  if (retired.empty()) {
    return link.predecessors().empty()
               ? absl::OkStatus()
               : Refuse(
                     "this cluster replays to its predecessor: run 'lockstepctl standby replay "
                     "--stop' first");
  }
  LOCKSTEP_RETURN_IF_ERROR(local.SetState(&state, Mode::kActive, link));
  local.node().log->Write(LogLevel::kWarning, "predecessor-retired",
                          {{"other", absl::StrJoin(retired, ",")}});
  return absl::OkStatus();
}

absl::StatusOr<v1::SourceState> Describe(const Local& local,
                                         const v1::DescribeSourceRequest& request) {
  LOCKSTEP_ASSIGN_OR_RETURN(const LocalState state, LinearizableState(local));
  v1::SourceState source = SourceStateOf(state);
  if (state.mode() == Mode::kActive) {
    local.progress().AddStandby(request.standby_name(), local.node().Now());
  }
  if (request.with_leases()) {
    LOCKSTEP_ASSIGN_OR_RETURN(const LeaseList leases, local.Leases());
    for (const auto& [lease, time_to_live] : leases.ttls) {
      v1::SourceState::Lease& added = *source.add_leases();
      added.set_id(Signed(lease.value));
      added.set_time_to_live_ns(time_to_live.ns);
      added.set_owner(leases.OwnerOf(lease));
    }
  }
  return source;
}

absl::StatusOr<v1::SourceState> Fence(const Local& local, const v1::FenceRequest& request) {
  LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, LinearizableState(local));
  const std::uint64_t fence = request.fence();
  const std::uint64_t last = state.link.last_fence();
  const bool is_owner = HaveSameOwner(fence, last);
  const bool is_fenced = state.mode() == Mode::kFenced;
  // A request may arrive after its own undo, or after a later one.
  const bool is_late = is_owner && (is_fenced ? fence < last : fence <= last);
  const bool is_free = state.link.urls().empty() && (!is_fenced || is_owner);
  if (is_late || !is_free || state.cluster_version < raft::kOldestServedVersion) {
    if (request.lift()) {
      return SourceStateOf(state);
    }
    return Refuse(is_late    ? kFenceWasLifted
                  : !is_free ? "the cluster is a standby, replays to etcd, or has another fence"
                             : "the cluster awaits its first leader");
  }
  Link link = NewLink(state.link, {});
  link.set_last_fence(fence);
  link.set_copied_revision(request.copied_revision());
  LOCKSTEP_RETURN_IF_ERROR(
      local.SetState(&state, request.lift() ? Mode::kActive : Mode::kFenced, link));
  local.node().log->Write(LogLevel::kWarning, request.lift() ? "fence-lifted" : "fenced");
  return SourceStateOf(state);
}

}  // namespace lockstep::server::standby
