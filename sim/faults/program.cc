// Faults that an external program feels in its calls (sim/program/program.h). A real etcd cluster can cause each.

#include "sim/program/program.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/machine/link_faults.h"
#include "sim/machine/node_services.h"

namespace lockstep::sim {
namespace {

// Has no effect without a leader.
void SubmitToLeader(const ActiveFault& active, RequestBody body) {
  if (const NodeId id = LeaderOf(active.targets.nodes); id != NodeId()) {
    const server::ServiceContext& leader = active.targets.nodes[id.value - 1]->services().context();
    leader.dispatcher->SubmitAsMember(std::move(body), leader.Now() + Seconds(1));
  }
}

void HoldRequest(ActiveFault& active) { active.targets.program.HoldRequest(active.number); }
void BreakWatches(ActiveFault& active) { active.targets.program.BreakWatches(active.number); }

void ReleaseRequests(ActiveFault& active) {
  active.targets.scheduler.Call(active.now() + kFaultEffectTime / 2,
                                [&active] { active.targets.program.Release(active.number); });
}

// Returns the fault at whose end the program learns of a lost message, unless it learns at once.
std::optional<std::size_t> DelayOfError(const ActiveFault& active) {
  return active.fault.lasts == Duration() ? std::nullopt : std::optional(active.number);
}

void BeginInShell(ActiveFault& active) {
  active.targets.program.PassToShell(active.fault, active.number, /*begins=*/true);
}
void EndInShell(ActiveFault& active) {
  active.targets.program.PassToShell(active.fault, active.number, /*begins=*/false);
}

// The request has already passed its socket.
void BeginSilence(ActiveFault& active) {
  BeginInShell(active);
  HoldRequest(active);
}
void EndSilence(ActiveFault& active) {
  active.targets.program.Release(active.number);
  EndInShell(active);
}

void LoseConnections(ActiveFault& active) {
  BeginInShell(active);
  active.targets.program.EndCalls();
}

void EndAfterExpiry(ActiveFault& active, LeaseId lease) {
  if (!active.targets.judge.reference().store().leases().contains(lease)) {
    active.nemesis.End(active.number);
  } else if (!active.ended) {
    active.targets.scheduler.Call(active.now() + Milliseconds(100),
                                  [&active, lease] { EndAfterExpiry(active, lease); });
  }
}

constexpr FaultRow::Amount kLeaseRank = {.name = "rank", .max = kMany, .is_optional = true};

LeaseId LeaseOf(const ActiveFault& active) {
  const Program& program = active.targets.program;
  return active.Count() == 0 ? program.LeaseOfRequest() : program.LeaseOfRank(active.Count());
}

void WithholdKeepAlives(ActiveFault& active) {
  const LeaseId lease = LeaseOf(active);
  active.targets.program.WithholdKeepAlives(active.number, lease);
  if (active.Count() == 0) {
    HoldRequest(active);
  }
  EndAfterExpiry(active, lease);
}

// The shell returns the cluster to an earlier moment, at which this fault begins again (ProgramInput::Kind::kRestore).
void RestoreBackup(ActiveFault& active) {
  BeginInShell(active);
  for (const std::unique_ptr<SimNode>& node : active.targets.nodes) {
    active.nemesis.CrashIfRunning(*node, active.fault.lasts);
  }
}

// Two members without data at once could lose acknowledged writes.
void ReplaceWithNewMember(ActiveFault& active) {
  const auto is_whole = [](const std::unique_ptr<SimNode>& node) {
    return node->running() && !node->crash_is_due();
  };
  if (std::ranges::all_of(active.targets.nodes, is_whole) && !active.node().paused()) {
    active.SetDowntime(active.fault.lasts);
    active.node().DiscardData("an operator replaces this member");
  }
}

constexpr FaultRow::Amount kAddedRevisions = {
    .name = "revisions", .max = 1000, .is_optional = true};

void CompactAndRelease(ActiveFault& active) {
  const Revision revision{active.targets.judge.reference().revision().value + active.Count()};
  SubmitToLeader(active, kv::Compact{.revision = revision, .advances = active.Count() != 0});
  ReleaseRequests(active);
}

kv::SetAlarm NoSpaceAlarm(bool is_active) { return {{.member = NodeId{1}}, is_active}; }

// Other faults may delay both the alarm and its end, so this retries until the end is committed.
void DisarmNoSpace(ActiveFault& active, Index since) {
  const std::vector<Index>* const entries =
      active.targets.judge.reference().EntriesWith(NoSpaceAlarm(false));
  if (entries == nullptr || entries->back() <= since) {
    SubmitToLeader(active, NoSpaceAlarm(false));
    active.targets.scheduler.Call(active.now() + Milliseconds(100),
                                  [&active, since] { DisarmNoSpace(active, since); });
  }
}

// Clients that balance their calls use the next member next.
void DelayNextFollower(ActiveFault& active) {
  const std::size_t count = active.targets.nodes.size();
  const NodeId leader = LeaderOf(active.targets.nodes);
  NodeId follower{active.targets.program.member_of_request().value % count + 1};
  follower = follower == leader ? NodeId{follower.value % count + 1} : follower;
  if (follower != leader) {
    active.id = follower;
    SetLinkFault(active.targets.network, {.kind = FaultKind::kClog}, active.id, /*begins=*/true);
  }
}

}  // namespace

const std::vector<FaultRow>& ProgramFaultRows() {
  static const std::vector<FaultRow> rows = {
      {.kind = FaultKind::kLoseResponse,
       .name = "lose-response",
       .help =
           "The request takes effect, but fails with `etcdserver: request timed out`, at once "
           "or when the fault ends. A watch stream breaks instead. A stream first delivers `skip` "
           "responses, so with `skip=1` a watch is created, and loses its first events.",
       .lasts = true,
       .may_omit_duration = true,
       .amount = {.name = "skip", .max = kMany, .is_optional = true},
       .needs_request = true,
       .begin =
           [](ActiveFault& active) {
             active.targets.program.LoseResponse(DelayOfError(active), active.Count(),
                                                 active.number);
           },
       .end = ReleaseRequests},
      {.kind = FaultKind::kLoseRequest,
       .name = "lose-request",
       .help = "The request fails with the same error, and has no effect.",
       .lasts = true,
       .may_omit_duration = true,
       .needs_request = true,
       .begin =
           [](ActiveFault& active) { active.targets.program.LoseRequest(DelayOfError(active)); },
       .end = ReleaseRequests},
      {.kind = FaultKind::kDelayRequest,
       .name = "delay-request",
       .help = "The request arrives late, even if its client has given up by then.",
       .lasts = true,
       .needs_request = true,
       .begin = HoldRequest,
       .end = ReleaseRequests},
      {.kind = FaultKind::kBreakWatch,
       .name = "break-watch",
       .help = "All watch streams fail as unavailable. New ones wait until the fault ends.",
       .lasts = true,
       .begin = BreakWatches,
       .end = ReleaseRequests},
      {.kind = FaultKind::kCompactWatch,
       .name = "compact-watch",
       .help = "Likewise, and the history is compacted at the end. After two writes meanwhile, no "
               "watch can resume. The revision first advances by `revisions`, as if other programs "
               "had written.",
       .lasts = true,
       .amount = kAddedRevisions,
       .begin = BreakWatches,
       .end = CompactAndRelease},
      {.kind = FaultKind::kCompact,
       .name = "compact",
       .help =
           "The request waits until the fault ends, when the history is compacted in the same way.",
       .lasts = true,
       .amount = kAddedRevisions,
       .begin = HoldRequest,
       .end = CompactAndRelease},
      {.kind = FaultKind::kExpireLease,
       .name = "expire-lease",
       .help =
           "The lease with the oldest key is revoked, preferably one of the request's client. The "
           "request waits until the fault ends, as if that client had been suspended.",
       .lasts = true,
       .begin =
           [](ActiveFault& active) {
             if (const LeaseId lease = active.targets.program.OldestLease(); lease != LeaseId()) {
               SubmitToLeader(active, kv::RevokeLease{lease});
               HoldRequest(active);
             }
           },
       .end = ReleaseRequests},
      {.kind = FaultKind::kStaleRead,
       .name = "stale-read",
       .help = "The next follower after the request's member falls behind: its serializable reads "
               "and watches are "
               "stale, and its other requests wait.",
       .lasts = true,
       .begin = DelayNextFollower,
       .end =
           [](ActiveFault& active) {
             if (active.id != NodeId()) {
               SetLinkFault(active.targets.network, {.kind = FaultKind::kClog}, active.id,
                            /*begins=*/false);
             }
           }},
      {.kind = FaultKind::kExpireToken,
       .name = "expire-token",
       .help =
           "New calls fail with `etcdserver: invalid auth token` if their token was used before.",
       .begin = [](ActiveFault& active) { active.targets.program.ExpireTokens(); }},
      {.kind = FaultKind::kNoSpace,
       .name = "no-space",
       .help = "The alarm NOSPACE is raised: puts and grants fail with `etcdserver: mvcc: database "
               "space exceeded`.",
       .lasts = true,
       .begin =
           [](ActiveFault& active) {
             SubmitToLeader(active, NoSpaceAlarm(true));
             HoldRequest(active);
             ReleaseRequests(active);
           },
       .end =
           [](ActiveFault& active) {
             DisarmNoSpace(active, active.targets.judge.reference().last_index());
           }},
      {.kind = FaultKind::kWithholdKeepAlives,
       .name = "withhold-keep-alives",
       .help = "The request and the keep-alives of a lease wait until that lease has expired, or "
               "the fault ends. It is the lease that the request names, or else the one that "
               "`expire-lease` takes. A `rank` picks it by the age of its oldest key instead: 1 is "
               "the holder of a lock, and 2 its first waiter. Then only keep-alives wait.",
       .lasts = true,
       .amount = kLeaseRank,
       .needs_request = true,
       .begin = WithholdKeepAlives,
       .end = ReleaseRequests},
      {.kind = FaultKind::kSilenceConnection,
       .name = "silence-connection",
       .help = "The request's connection carries no bytes, not even pings. They all arrive when "
               "the fault ends.",
       .lasts = true,
       .needs_request = true,
       .begin = BeginSilence,
       .end = EndSilence},
      {.kind = FaultKind::kCutOff,
       .name = "cut-off",
       .help = "Likewise for all connections, including new ones.",
       .lasts = true,
       .begin = BeginSilence,
       .end = EndSilence},
      {.kind = FaultKind::kHalfOpen,
       .name = "half-open",
       .help = "The members forget all open connections. The program gets no byte and no error on "
               "them, until they are reset when the fault ends. New connections work.",
       .lasts = true,
       .begin = LoseConnections,
       .end = EndInShell},
      {.kind = FaultKind::kResetConnections,
       .name = "reset-connections",
       .help = "All open connections get a TCP reset.",
       .begin = LoseConnections},
      {.kind = FaultKind::kPauseClient,
       .name = "pause-client",
       .help = "The process that has sent the request gets SIGSTOP, and later SIGCONT. It must be "
               "the command or one of its descendants.",
       .lasts = true,
       .needs_request = true,
       .begin = BeginInShell,
       .end = EndInShell},
      {.kind = FaultKind::kRevokeLease,
       .name = "revoke-lease",
       .help = "An operator revokes the lease that `withhold-keep-alives` would take.",
       .amount = kLeaseRank,
       .begin =
           [](ActiveFault& active) {
             if (const LeaseId lease = LeaseOf(active); lease != LeaseId()) {
               SubmitToLeader(active, kv::RevokeLease{lease});
             }
           }},
      {.kind = FaultKind::kRestoreBackup,
       .name = "restore-backup",
       .help = "All members stop, and restart with the data of at least `revisions` revisions ago, "
               "or of the last restore. A recording omits the calls in between.",
       .lasts = true,
       .amount = {"revisions", 1, kMany},
       .begin = RestoreBackup},
      {.kind = FaultKind::kNewMember,
       .name = "new-member",
       .help = "The member stops, and an empty one with a new ID replaces it on the same port. It "
               "has no effect while a member is down.",
       .node = true,
       .lasts = true,
       .corrupts_files = true,
       .begin = ReplaceWithNewMember},
      {.kind = FaultKind::kKillClient,
       .name = "kill-client",
       .help = "The process that has sent the request gets SIGKILL. When the fault ends, it starts "
               "again with the same arguments, environment, directory and output.",
       .lasts = true,
       .needs_request = true,
       .begin = BeginInShell,
       .end = EndInShell},
  };
  return rows;
}

}  // namespace lockstep::sim
