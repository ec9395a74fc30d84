// Faults that an external program feels in its calls (sim/program/program.h). A real etcd cluster can cause each.

#include "sim/program/program.h"

#include <utility>

#include "sim/faults/faults.h"
#include "sim/faults/nemesis.h"
#include "sim/machine/link_faults.h"
#include "sim/machine/node_services.h"

namespace lockstep::sim {
namespace {

// Has no effect without a leader.
void SubmitToLeader(const ActiveFault& active, server::RequestBody body) {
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

void CompactAndRelease(ActiveFault& active) {
  SubmitToLeader(active, kv::Compact{active.targets.judge.reference().revision()});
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
       .help = "The request takes effect, but fails with `etcdserver: request timed out`.",
       .needs_request = true,
       .begin = [](ActiveFault& active) { active.targets.program.LoseResponse(); }},
      {.kind = FaultKind::kLoseRequest,
       .name = "lose-request",
       .help = "The request fails with the same error, and has no effect.",
       .needs_request = true,
       .begin = [](ActiveFault& active) { active.targets.program.LoseRequest(); }},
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
               "watch can resume.",
       .lasts = true,
       .begin = BreakWatches,
       .end = CompactAndRelease},
      {.kind = FaultKind::kCompact,
       .name = "compact",
       .help = "The request waits until the fault ends, when the history is compacted.",
       .lasts = true,
       .begin = HoldRequest,
       .end = CompactAndRelease},
      {.kind = FaultKind::kExpireLease,
       .name = "expire-lease",
       .help = "The lease with the oldest key ends, preferably one of the request's client. The "
               "request waits until "
               "the fault ends, as if that client had been suspended.",
       .lasts = true,
       .begin =
           [](ActiveFault& active) {
             if (const LeaseId lease = active.targets.program.ChooseLease(); lease != LeaseId()) {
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
  };
  return rows;
}

}  // namespace lockstep::sim
