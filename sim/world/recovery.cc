// The methods of Cluster that run after the faults: the cluster catches up, serves the liveness phase, and comes to rest.

#include <algorithm>
#include <array>
#include <cstdint>
#include <iterator>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "sim/base/violation.h"
#include "sim/check/model/majorities.h"
#include "sim/faults/faults.h"
#include "sim/machine/node_services.h"
#include "sim/world/cluster.h"
#include "sim/world/liveness.h"

namespace lockstep::sim {
namespace {

// Whether a bootstrap, a join or a move may be in progress when the faults end. Each may need any machine.
bool MayNeedAllMachines(const Plan& plan) {
  using enum FaultKind;
  return plan.settings.bootstrap != kBootstrapStatic || HasFault(plan, kRunStandalone) ||
         HasFault(plan, kMove) ||
         (plan.settings.spares != 0 && (HasFault(plan, kJoin) || HasFault(plan, kReplace)));
}

// A repair may need any machine too, and begins whenever the corruption is found.
bool MayRepair(const Plan& plan) { return plan.settings.repair != 0 && MayLoseFiles(plan); }

// Whether the leader's log is too large to be kept for a follower that lags.
bool IsLogTooLargeToKeep(const raft::Node& leader) {
  constexpr std::uint64_t kEntryBytesMax = 256;  // without its payload
  const raft::Log& log = leader.log();
  return log.bytes() + kEntryBytesMax * (log.last_index().value - log.base().index.value) >
         leader.config().snapshot_log_bytes_max;
}

}  // namespace

void Cluster::SuspendLastingFaultsIfNeeded() {
  if (nemesis_.lasting().unhealthy.empty() || !(MayNeedAllMachines(plan_) || MayRepair(plan_))) {
    return;
  }
  EndLastingFaults();
  CatchUp();
  if (!MayRepair(plan_) && MajorityIsLeft()) {
    nemesis_.RepeatLastingFaults();
    Retarget(HealthyNodes(/*only_members=*/false));
    RunUntil(now() + Microseconds(4 * plan_.settings.election_timeout_us));  // they take effect
  }
}

SimTime Cluster::EndOfDelayedWork() const {
  SimTime since = std::max(now(), network_.last_arrival());
  for (const auto& each : nodes_) {
    if (!nemesis_.lasting().failed.contains(each->number())) {
      since = std::max(since, each->machine().latency.busy_until());
    }
  }
  // A forwarded write that was silently lost keeps its share, perhaps the only one, until it times out.
  const Duration timeout =
      Microseconds(plan_.settings.disk_stall_timeout_us + 3 * plan_.settings.election_timeout_us);
  const Duration by_slow_clock = timeout * 5 / 4;
  if (causes_.TouchedAny(Cause::kLostWrite, now() - by_slow_clock) &&
      causes_.TouchedAny(Cause::kOverload, now() - by_slow_clock)) {
    since =
        std::max(since, SimTime{} + Microseconds(plan_.settings.fault_phase_us) + by_slow_clock);
  }
  return since;
}

void Cluster::CatchUp() {
  const SimTime since = EndOfDelayedWork();
  // Only a write reveals to a leader that its own disk, or a disk in its quorum, is stalled.
  static const PlannedOperation kWrite{.action = ClientAction::kDelete, .keys = {0}};
  constexpr std::size_t kWritesMax = 4;
  std::size_t writes_left =
      HasFault(plan_, FaultKind::kDiskStall) && !nemesis_.lasting().empty() ? kWritesMax : 0;
  bool must_write = writes_left > 0;
  // The main clients do not expect alarms, so scripts write instead. Different times give them different seeds.
  static const auto kAlarms = [] {
    std::array<PlannedOperation, kWritesMax> alarms;
    for (std::size_t i = 0; i < alarms.size(); ++i) {
      alarms[i] = {.at = SimTime{} + Microseconds(static_cast<std::int64_t>(i)),
                   .action = ClientAction::kAlarm,
                   .keys = {0}};
    }
    return alarms;
  }();
  const bool has_alarms = HasAction(plan_, ClientAction::kAlarm);
  while (MajorityIsLeft()) {
    if (!nemesis_.lasting().empty() && !MayKeepLastingFaults()) {
      EndLastingFaults();
      // The logs may be equal already, but the leader has not heard from the others yet.
      RunUntil(now() + Microseconds(plan_.settings.election_timeout_us));
      return CatchUp();
    }
    if (now() >= since && !must_write && Settled()) {
      return;
    }
    if (writes_left > 0 && (has_alarms ? users_.idle() : clients_.idle()) &&
        (must_write || nemesis_.lasting().failed.contains(Leader()))) {
      must_write = false;
      --writes_left;
      has_alarms ? users_.Begin(kAlarms[writes_left]) : clients_.Begin(kWrite);
    }
    operators_.ClearPriority();  // a priority could cause a leadership transfer
    RunUntil(now() + Microseconds(plan_.settings.election_timeout_us / 8 + 1));
    if (operations_begun_ == next_operation_ && users_.idle()) {
      // The time limit restarts for each operation, because clients may have many queued.
      CheckLiveness(*this, std::max({since, clients_.waiting_since(), users_.idle_since()}));
    }
  }
}

// Ending lasting faults early excuses nothing: all nodes must then catch up and serve the liveness phase.
bool Cluster::MayKeepLastingFaults() const {
  const LastingFaults& lasting = nemesis_.lasting();
  const NodeId leader = Leader();
  if (lasting.slowest_disk != Duration()) {
    // With slow disks a leader must be elected and commit, but clients would time out.
    const raft::Node* const raft = leader == NodeId() ? nullptr : &node(leader).replica().node();
    return lasting.unhealthy.empty() &&
           (raft == nullptr || raft->log().TermAt(raft->commit_index()) != raft->current_term());
  }
  return MajorityIsLeftWithout(lasting.outside) && !HealthyNodes(/*only_members=*/true).empty();
}

void Cluster::EndLastingFaults() {
  nemesis_.EndLastingFaults();
  Retarget(HealthyNodes(/*only_members=*/false));
}

std::vector<NodeId> Cluster::HealthyNodes(bool only_members) const {
  std::vector<NodeId> healthy;
  for (const auto& each : nodes_) {
    const bool is_member = IsMember(*each) && each->is_in_service() &&
                           !each->has_foreign_identity() && !IsStranded(*each);
    if ((is_member || !only_members) && !nemesis_.lasting().unhealthy.contains(each->number())) {
      healthy.push_back(each->number());
    }
  }
  return healthy;
}

void Cluster::Retarget(std::vector<NodeId> targets) {
  if (!targets.empty()) {
    liveness_.SetTargets(std::move(targets));
    clients_.Retarget();
  }
}

void Cluster::CheckProgress() {
  if (plan_.settings.node_tasks != 0) {
    // The health monitor clears a stall at its next run, twice in an election timeout.
    RunUntil(now() + Microseconds(plan_.settings.election_timeout_us / 2));
    CatchUp();
    if (!MajorityIsLeft()) {
      return;
    }
  }
  Retarget(HealthyNodes(/*only_members=*/true));
  liveness_.Begin(now());
  probes_.Count(Probe::kLivenessPhaseBegan);
  if (!nemesis_.lasting().empty()) {
    probes_.Count(Probe::kLivenessPhaseWithLastingFaults);
  }
  operation_delay_ = std::max(now() - plan_.operations[next_operation_].at, Duration());
  ScheduleNextOperation();

  const NodeId leader = Leader();
  const Term term = node(leader).replica().node().current_term();
  std::vector<std::uint32_t> restarts;
  std::ranges::transform(nodes_, std::back_inserter(restarts), &SimNode::restart_count);
  const auto has_stopped = [&](const auto& each) {
    return each->restart_count() != restarts[each->number().value - 1];
  };
  const ModelStore& store = judge_.reference().store();
  const Duration timeout = Microseconds(plan_.settings.election_timeout_us);
  SimTime watches_due = now() + timeout;
  Revision committed = store.revision();
  const bool may_any_stop = MayAnyStop();
  bool had_large_log = IsLogTooLargeToKeep(node(leader).replica().node());
  while (operations_begun_ < plan_.operations.size() || !clients_.idle() || !users_.idle()) {
    Step();
    if (const auto stopped = std::ranges::find_if(nodes_, has_stopped);
        stopped != nodes_.end() || !operators_.idle()) {
      if (stopped != nodes_.end() ? MayStop(**stopped) : may_any_stop) {
        break;  // the phase begins again afterwards
      }
      throw Violation("stable-leader",
                      "a node stopped in the liveness phase:\n" + PostMortem(*this));
    }
    const raft::Node& raft = node(leader).replica().node();
    if (raft.role() != Role::kLeader || raft.current_term() != term) {
      throw Violation("stable-leader",
                      absl::StrCat("node ", raft.config().id.value, " stopped leading term ",
                                   term.value, " in the liveness phase:\n", PostMortem(*this)),
                      {{.kind = Evidence::Kind::kLed, .node = raft.config().id, .term = term}});
    }
    // Such a follower needs a snapshot, and loses the results of its writes.
    const auto is_left_behind = [&](NodeId target) {
      const raft::Progress* const progress = raft.progress(node(target).id());
      return progress != nullptr && progress->match_index() < raft.log().base().index;
    };
    had_large_log = had_large_log || IsLogTooLargeToKeep(raft);
    if (had_large_log && std::ranges::any_of(liveness_.targets(), is_left_behind)) {
      liveness_.ExcuseUntil(now() + timeout * 2);
    }
    if (now() < watches_due) {
      continue;
    }
    if (!liveness_.Covers(now())) {
      CheckLiveness(*this, clients_.idle() ? now() : clients_.waiting_since());
    } else if (const std::string late = users_.DescribeLateWatch(committed); !late.empty()) {
      throw Violation("progress", "for an election timeout of the liveness phase, " + late);
    }
    watches_due = now() + timeout;
    committed = store.revision();
  }
  liveness_.End();
  Retarget(HealthyNodes(/*only_members=*/false));
}

bool Cluster::Settled() const {
  if (!clients_.idle() || !users_.idle() || !operators_.idle() ||
      operations_begun_ < next_operation_) {
    return false;
  }
  const NodeId leader = Leader();
  if (leader == NodeId() || nemesis_.lasting().failed.contains(leader)) {
    return false;
  }
  const raft::Node& leading = node(leader).replica().node();
  const ModelStore& store = judge_.reference().store();
  const auto has_settled = [&](const auto& each) {
    return nemesis_.lasting().unhealthy.contains(each->number()) || HasSettled(*each, leading);
  };
  const auto& members = leading.membership().membership.members;
  return std::ranges::all_of(nodes_, has_settled) && !leading.is_transferring() &&
         std::ranges::all_of(members, [](const auto& each) { return each.second.priority == 0; }) &&
         HasLatestVersionIfPossible() && users_.DescribeLateWatch(store.revision()).empty();
}

bool Cluster::HasSettled(const SimNode& node, const raft::Node& leader) const {
  const raft::Membership& members = leader.committed_membership().membership;
  const raft::Member* member = members.Find(node.id());
  if (node.has_foreign_identity()) {
    // The node learns of its removal from the peers it knows, which may all have been replaced.
    return node.given_up() || member == nullptr || IsStranded(node);
  }
  if (member == nullptr) {
    return !node.running() || MayMissRemoval(node);
  }
  if (!node.running()) {
    return !node.is_in_service() || IsStranded(node);
  }
  const raft::Node& raft = node.replica().node();
  const Index applied = node.replica().machine().applied_index();
  const Index checkpoint = node.replica().GetStatus(Instant{}).checkpoint_index;
  return !member->promote && !member->outgoing && raft.current_term() == leader.current_term() &&
         raft.leader() == leader.config().id && applied == leader.log().last_index() &&
         applied.value - checkpoint.value < node.config().checkpoint_entries;
}

bool Cluster::IsMember(const SimNode& node) const {
  return judge_.committed_membership().Find(node.id()) != nullptr;
}

// Whether the node was removed, or may still find corruption that the plan has injected.
bool Cluster::MayStop(const SimNode& node) const {
  return !IsMember(node) || node.has_foreign_identity() || judge_.HasSeenAlteredData() ||
         nemesis_.HasCorrupted(node.number());
}

bool Cluster::MayAnyStop() const {
  return std::ranges::any_of(nodes_, [this](const auto& each) {
    return (each->has_process() || IsMember(*each)) && MayStop(*each);
  });
}

// A removed node learns of its removal only from a member that it can find, and can tell from a node of another cluster.
bool Cluster::MayMissRemoval(const SimNode& node) const {
  const raft::Membership known = judge_.StoredConfiguration(node.id()).membership;
  return known.origin != judge_.committed_membership().origin ||
         std::ranges::none_of(known.members, [this](const auto& member) {
           const SimNode* const peer = FindNode(nodes_, member.first);
           return peer != nullptr && IsMember(*peer) && peer->is_in_service() &&
                  !peer->has_foreign_identity() &&
                  member.second.peer_address == peer->addresses().peer.ToString();
         });
}

// A bootstrap needs all initial members, or one that knows its outcome.
bool Cluster::IsStranded(const SimNode& node) const {
  if (node.has_started() || !node.flags().bootstraps() || node.flags().auto_join) {
    return false;
  }
  const auto initial_members = std::span(nodes_).first(InitialMemberCount(plan_.settings));
  const auto is_lost = [](const auto& each) {
    return each->given_up() || each->has_foreign_identity();
  };
  return std::ranges::any_of(initial_members, is_lost) &&
         std::ranges::none_of(initial_members, [&](const auto& each) {
           return each->has_started() && !is_lost(each);
         });
}

bool Cluster::HasLatestVersionIfPossible() const {
  const raft::Membership& members = judge_.committed_membership();
  if (members.rules == raft::kRulesKnown || plan_.settings.upgrade == 0) {
    return members.rules == raft::kRulesKnown;
  }
  return !nemesis_.lasting().empty() ||
         std::ranges::any_of(members.members, [this](const auto& member) {
           const SimNode* const each = FindNode(nodes_, member.first);
           return each == nullptr || !each->running() || each->has_foreign_identity() ||
                  each->RunsPreviousRelease();
         });
}

bool Cluster::MajorityIsLeftWithout(const std::set<NodeId>& excluded) const {
  const auto is_lost = [&](const SimNode& each) {
    return excluded.contains(each.number()) || each.given_up() || each.has_foreign_identity() ||
           each.has_altered_data() || IsStranded(each);
  };
  if (std::ranges::none_of(nodes_, [&](const auto& each) {
        return is_lost(*each) || each->directory_count() > 1;
      })) {
    return true;
  }
  const auto is_left = [&](NodeId id) {
    const SimNode* const member = FindNode(nodes_, id);
    return member != nullptr && !is_lost(*member);
  };
  return LacksMajority(judge_.committed_membership(), is_left).empty() &&
         std::ranges::all_of(nodes_, [&](const auto& each) {
           if (!each->running() || each->has_foreign_identity()) {
             return true;
           }
           // A member with an outdated configuration must catch up. One with an uncommitted one may be stuck.
           const auto [index, members] = judge_.StoredConfiguration(each->id());
           return (index <= judge_.canonical().last_index() && IsMember(*each)) ||
                  members.members.empty() || LacksMajority(members, is_left).empty();
         });
}

Duration Cluster::SettlingBound() const {
  const Settings& settings = plan_.settings;
  const Duration round_trip = Network::kPerfectDelayMax * 2 + Latency::kPerfectDiskTimeMax;
  // A follower may need a round trip for each entry. Where the chunks of a snapshot are small, each row may be one.
  const auto entries = static_cast<std::int64_t>(judge_.canonical().last_index().value);
  const auto rows = static_cast<std::int64_t>(judge_.reference().store().changes().size());
  // All followers share the rate of snapshots.
  const std::int64_t snapshots_us = (settings.nodes - 1) * rows * (settings.value_bytes + 200) *
                                    1000 / (1 + settings.snapshot_bytes_per_second / 1000);
  // Each machine that still joins does so in several rounds.
  const std::int64_t joins = std::max(settings.spares, settings.repair);
  const std::int64_t elections = 40 + 20 * joins;
  // Bootstrap and join have timeouts of their own: a call of 2 s may be in flight, and DNS is cached as long.
  const std::int64_t joins_us =
      5'000'000 * (joins + (settings.bootstrap == kBootstrapStatic ? 0 : 1));
  return Microseconds(joins_us + snapshots_us + elections * settings.election_timeout_us +
                      8 * settings.attempt_timeout_us + 4 * settings.snapshot_timeout_us) +
         round_trip * (entries + 2 * rows) + nemesis_.lasting().slowest_disk * 40;
}

// ---- At rest: the last phase of a run, in which no client sends a request

void Cluster::CheckAtRest() {
  const std::size_t terms = judge_.terms_led();
  const std::size_t configurations = judge_.configurations().size();
  const bool may_change = MayAnyStop();
  users_.EndWatches();
  RunUntil(now() + RestTime(plan_.settings) + Microseconds(plan_.settings.election_timeout_us));
  CheckServicesAtRest();
  CheckRetention();
  CheckQuietAtRest();
  if (!may_change && (Leader() == NodeId() || judge_.terms_led() != terms ||
                      judge_.configurations().size() != configurations)) {
    throw Violation("stable-leader",
                    "the leader or the configuration changed at rest:\n" + PostMortem(*this));
  }
}

// All users have finished, and their connections have had time to close.
void Cluster::CheckServicesAtRest() {
  const SimTime limit = now() + SettlingBound();
  for (const std::unique_ptr<SimNode>& node : nodes_) {
    while (node->running() && !node->services().HeldResources().empty()) {
      if (now() > limit) {
        throw Violation("resource-bounds", "the services of node " +
                                               std::to_string(node->id().value) + " still hold " +
                                               node->services().HeldResources());
      }
      RunUntil(now() + Microseconds(plan_.settings.election_timeout_us));
    }
  }
}

void Cluster::CheckRetention() {
  const Settings& settings = plan_.settings;
  const Duration timeout = Microseconds(settings.election_timeout_us);
  const Duration age = Microseconds(settings.history_age_us);
  // If the age exceeds the whole run, no revision has expired.
  const bool expires = age != Duration() && age <= now() - SimTime();
  const Revision newest = judge_.reference().store().revision();
  const SimTime began = now();
  SimTime swept = began;  // when a compaction was last in progress
  const auto excess = [&]() -> std::string {
    const NodeId leader = Leader();
    if (leader == NodeId()) {
      return "";
    }
    const kv::Machine& machine = node(leader).replica().machine();
    const kv::History& history = machine.store().history();
    const std::uint64_t bytes_max = node(leader).config().history_bytes;
    if (history.is_sweeping()) {
      swept = now();
      return "an unfinished compaction";
    }
    if (!history.keeps_history() || history.compacted() >= newest ||
        machine.auth().HasAlarm(kv::Alarm::Type::kCorrupt)) {
      return "";
    }
    const std::uint64_t kept = newest.value - history.compacted().value;
    if (settings.history_revisions_max != 0 &&
        std::cmp_greater(kept, settings.history_revisions_max)) {
      return absl::StrCat(kept, " revisions, and the limit is ", settings.history_revisions_max);
    }
    return expires ? absl::StrCat("revisions older than ", settings.history_age_us / 1000, " ms")
           : bytes_max != 0 && history.past_bytes() > bytes_max
               ? absl::StrCat(history.past_bytes(), " bytes, and the limit is ", bytes_max)
               : "";
  };
  // A proposal that was lost is repeated after a second. A compaction may need an entry for each change.
  const Duration bound = Seconds(2) + std::max(timeout * 10, expires ? age * 2 : Duration());
  const SimTime limit =
      began + bound + Milliseconds(25) * std::ssize(judge_.reference().store().changes());
  for (std::string found = excess(); !found.empty() && MajorityIsLeft(); found = excess()) {
    if (now() > std::min(limit, swept + bound)) {
      throw Violation("retention", "at rest, the history has " + found);
    }
    RunUntil(now() + timeout);
  }
}

void Cluster::CheckQuietAtRest() {
  const Duration span = Microseconds(2 * plan_.settings.election_timeout_us);
  const std::uint64_t messages = network_.sent();
  const Index committed = judge_.canonical().last_index();
  const Reference& reference = judge_.reference();
  const Revision revision = reference.revision();
  const std::size_t expiries = reference.expiries().size();
  RunUntil(now() + span);
  // Each heartbeat, health check and entry is a few round trips with each node.
  const auto heartbeats = static_cast<std::uint64_t>(
      2 + span.ns * 8 / 7 / Microseconds(plan_.settings.heartbeat_interval_us).ns);
  const std::uint64_t health_checks = plan_.settings.node_tasks != 0 ? 10 * nodes_.size() : 0;
  const std::uint64_t entries = judge_.canonical().last_index().value - committed.value;
  const std::uint64_t allowed = 2 * nodes_.size() * (heartbeats + health_checks + 3 * entries);
  if (network_.sent() - messages > allowed) {
    throw Violation("idleness",
                    absl::StrCat("at rest, the nodes sent ", network_.sent() - messages,
                                 " messages in two election timeouts, but need at most ", allowed));
  }
  if (reference.revision() != revision && reference.expiries().size() == expiries) {
    throw Violation("idleness", "at rest, a key changed although no lease expired",
                    {RevisionEvidence(reference.revision())});
  }
}

// Without this check, nodes that wrongly consider their files corrupt could excuse the loss of the quorum.
void Cluster::CheckFilesAreKept() const {
  const auto has_given_up = [](const auto& node) {
    return node->is_repairing() || node->has_lost_files();
  };
  if (!MayLoseFiles(plan_) &&
      (probes_.Of(Probe::kNodeRepaired) != 0 || std::ranges::any_of(nodes_, has_given_up))) {
    throw Violation("storage-errors",
                    "a node has given up its intact files:\n" + PostMortem(*this));
  }
}

}  // namespace lockstep::sim
