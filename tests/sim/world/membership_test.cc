// Tests bootstrap, join and repair with a power cut at every third disk operation, and machines that change their
// node ID or their address.

#include "core/raft/membership.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>

#include "sim/plan/format/text.h"
#include "sim/plan/plan.h"
#include "sim/trace/trace.h"
#include "sim/world/world.h"
#include "tests/sim/helpers.h"

namespace lockstep::sim {
namespace {

// The cluster is running by this time, even after wrong DNS responses.
constexpr std::int64_t kRunningMs = 8'000;

// Three members and one spare, without clients.
Plan PlanWithSpare(std::int64_t bootstrap) {
  Plan plan;
  plan.seed = 5;
  plan.settings.nodes = 4;
  plan.settings.spares = 1;
  plan.settings.bootstrap = bootstrap;
  plan.settings.node_tasks = 1;
  plan.settings.fault_phase_us = (kRunningMs + 1'500) * 1'000;
  plan.clocks.resize(4);
  return plan;
}

void AddFault(Plan& plan, std::int64_t at_ms, FaultKind kind, std::uint64_t node,
              std::int64_t amount = 0) {
  InsertFault(plan, {.at = SimTime{} + Milliseconds(at_ms),
                     .kind = kind,
                     .node = node,
                     .lasts = Milliseconds(100),
                     .amount = amount});
}

struct FinalState {
  std::string members;
  ProbeCounts probes;
};

FinalState RunToEnd(const Plan& plan) {
  EXPECT_EQ(Validate(plan), "");
  Trace trace;
  World world(plan, trace);
  world.Start();
  world.Run();
  return {raft::ToText(world.cluster().judge().committed_membership()), world.cluster().probes()};
}

// Runs the plan repeatedly, cutting the power of `node` at every third disk operation of its next start after `at_ms`.
void ExpectMembersAfterPowerCuts(const Plan& plan, std::int64_t at_ms, std::uint64_t node,
                                 const std::string& members) {
  std::uint64_t cuts = 0;
  for (std::int64_t change = 1; change <= 60; change += 3) {
    Plan cut = plan;
    AddFault(cut, at_ms, FaultKind::kCrashInStart, node, change);
    const FinalState outcome = RunToEnd(cut);
    EXPECT_EQ(outcome.members, members) << "change " << change;
    cuts += outcome.probes.Of(Probe::kNodeCrashedInStart);
  }
  EXPECT_GE(cuts, 10U);
}

class MembershipTest : public testing::TestWithParam<std::int64_t> {};

TEST_P(MembershipTest, ABootstrapSurvivesPowerCuts) {
  ExpectMembersAfterPowerCuts(PlanWithSpare(GetParam()), 0, 1, "voters 1 2 3");
}

TEST_P(MembershipTest, AReplacementSurvivesPowerCuts) {
  Plan plan = PlanWithSpare(GetParam());
  AddFault(plan, kRunningMs, FaultKind::kReplace, 2);
  // With etcd's API the new member may be a learner.
  const std::string members = RunToEnd(plan).members;
  EXPECT_TRUE(members == "voters 1 3 4" || members == "voters 1 3, learner 4") << members;
  ExpectMembersAfterPowerCuts(plan, 0, 4, members);
}

TEST_P(MembershipTest, ARepairSurvivesPowerCuts) {
  Plan plan = PlanWithSpare(GetParam());
  plan.settings.repair = 1;
  for (std::int64_t place = 50'000; place < 1'000'000; place += 10'000) {
    AddFault(plan, kRunningMs, FaultKind::kBitRot, 3, place);
  }
  AddFault(plan, kRunningMs + 10, FaultKind::kCrash, 3);
  EXPECT_EQ(RunToEnd(plan).probes.Of(Probe::kNodeRepaired), 1U);
  ExpectMembersAfterPowerCuts(plan, kRunningMs + 50, 3, "voters 1 2 4");
}

TEST_P(MembershipTest, AMemberThatMovesIsListedAtItsNewAddress) {
  Plan plan = PlanWithSpare(GetParam());
  AddFault(plan, kRunningMs, FaultKind::kMove, 2);
  Trace trace;
  World world(plan, trace);
  world.Start();
  world.Run();
  EXPECT_EQ(world.cluster().judge().committed_membership().Find(NodeId{2})->peer_address,
            "10.0.0.2:7102");
}

TEST_P(MembershipTest, ARepairedNodeStaysOnItsMachineAndNeedsNoSpare) {
  Plan plan = PlanWithSpare(GetParam());
  plan.settings.nodes = 3;
  plan.settings.spares = 0;
  plan.settings.repair = 1;
  plan.settings.fault_phase_us += 4'000'000;
  plan.clocks.resize(3);
  AddFault(plan, kRunningMs, FaultKind::kTruncatedFile, 2, 1);
  AddFault(plan, kRunningMs + 4'000, FaultKind::kTruncatedFile, 2, 1);
  Trace trace;
  World world(plan, trace);
  world.Start();
  world.Run();
  EXPECT_EQ(raft::ToText(world.cluster().judge().committed_membership()), "voters 1 3 5");
  EXPECT_EQ(world.cluster().node(NodeId{2}).id(), NodeId{5});
}

TEST_P(MembershipTest, SeveralMachinesMove) {
  Plan plan = PlanWithSpare(GetParam());
  plan.settings.fault_phase_us += 6'000'000;
  AddFault(plan, kRunningMs, FaultKind::kMove, 1);
  AddFault(plan, kRunningMs + 6'000, FaultKind::kMove, 2);
  EXPECT_EQ(RunToEnd(plan).probes.Of(Probe::kPeerPortChanged), 2U);
}

TEST(NodeIdTest, AMachineOvertakesOneThatIsCutOffAndWipedWhileItJoins) {
  Plan plan = PlanWithSpare(kBootstrapStatic);
  plan.settings.nodes = 5;
  plan.settings.spares = 2;
  plan.clocks.resize(5);
  InsertFault(plan, {.kind = FaultKind::kIsolate, .node = 4, .lasts = Seconds(9)});
  AddFault(plan, 3'000, FaultKind::kJoin, 1);
  AddFault(plan, 3'001, FaultKind::kJoin, 1);
  AddFault(plan, 3'500, FaultKind::kWipe, 4);
  Trace trace;
  World world(plan, trace);
  world.Start();
  world.Run();
  EXPECT_EQ(world.cluster().node(NodeId{5}).id(), NodeId{4});
  EXPECT_EQ(world.cluster().node(NodeId{4}).id(), NodeId{5});
  EXPECT_EQ(world.cluster().node(NodeId{4}).directory_count(), 2U);
}

TEST(PeerLinksTest, NodesThatAllMoveTogetherCannotFindEachOther) {
  const Plan plan = PlanWithSpare(kBootstrapStatic);
  for (const std::uint64_t moved : {2, 3}) {
    Trace trace;
    World world(plan, trace);
    world.Start();
    world.RunUntil(SimTime{} + Seconds(3));
    for (std::uint64_t machine = 1; machine <= moved; ++machine) {
      world.cluster().node({machine}).MovePeerPort();
    }
    world.RunUntil(SimTime{} + Seconds(9));
    EXPECT_EQ(world.cluster().Leader() == NodeId(), moved == 3);
  }
}

INSTANTIATE_TEST_SUITE_P(Bootstraps, MembershipTest,
                         testing::Values(kBootstrapStatic, kBootstrapByList, kBootstrapByDns,
                                         kBootstrapAsEtcd));

}  // namespace
}  // namespace lockstep::sim
