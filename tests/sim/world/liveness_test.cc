// Liveness: a cluster that could come right and does not is a failure, one that cannot is none; the
// post-mortem tells which and why.

#include "sim/world/liveness.h"

#include <gtest/gtest.h>

#include <functional>
#include <string>

#include "sim/base/process.h"
#include "sim/base/violation.h"
#include "sim/faults/faults.h"
#include "sim/plan/plan.h"
#include "sim/trace/trace.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

Plan ThreeNodes() {
  Plan plan;
  plan.clocks.resize(3);
  return plan;
}

class LivenessTest : public testing::Test {
 protected:
  LivenessTest() : plan_(ThreeNodes()), world_(plan_, trace_) {
    world_.Start();
    world_.RunUntil(SimTime{} + Seconds(5));
  }

  bool Contains(const std::string& text) {
    return PostMortem(world_.cluster()).find(text) != std::string::npos;
  }

  // Lets the bound pass, counted from now, and says what is found.
  std::string FoundAfterTheBound() {
    const SimTime since = world_.now();
    world_.RunUntil(since + world_.cluster().SettlingBound());
    EXPECT_NO_THROW(CheckLiveness(world_.cluster(), since));  // not a moment too early
    world_.RunUntil(since + world_.cluster().SettlingBound() + Seconds(1));
    try {
      CheckLiveness(world_.cluster(), since);
    } catch (const Violation& violation) {
      EXPECT_NE(std::string(violation.what()).find(PostMortem(world_.cluster())),
                std::string::npos);
      verdict_ = violation.what();
      return violation.property();
    }
    return "";
  }

  const Plan plan_;
  Trace trace_;
  World world_;
  std::string verdict_;  // of the last violation found
};

TEST_F(LivenessTest, ACheckedClusterThatIsWellSaysSo) {
  EXPECT_TRUE(world_.cluster().Settled());
  EXPECT_TRUE(Contains("3 of 3 nodes can work, a majority"));
  EXPECT_TRUE(Contains(" leads"));
  EXPECT_FALSE(Contains("cut links"));
}

TEST_F(LivenessTest, FindsAClusterThatCouldElectALeaderAndHasNone) {
  for (const std::uint64_t node : {1, 2, 3}) {
    world_.cluster().BeginFault(
        {.kind = FaultKind::kIsolate, .node = node, .lasts = Seconds(3600)});
  }
  EXPECT_EQ(FoundAfterTheBound(), "catch-up");
  EXPECT_TRUE(Contains("cut links: n1->n2 n1->n3 n2->n1"));
  EXPECT_TRUE(Contains("there is no leader"));
  EXPECT_TRUE(verdict_.starts_with("there is no leader after ")) << verdict_;
}

TEST_F(LivenessTest, FindsANodeThatStaysBehind) {
  const NodeId leader = world_.cluster().Leader();
  const NodeId slow{leader == NodeId{1} ? 2U : 1U};
  world_.cluster().BeginFault(
      {.kind = FaultKind::kPause, .node = slow.value, .lasts = Seconds(3600)});
  EXPECT_EQ(FoundAfterTheBound(), "catch-up");
  EXPECT_TRUE(Contains("paused"));
  EXPECT_TRUE(Contains("leads, but makes no progress"));
}

TEST_F(LivenessTest, AClusterWithoutAMajorityHasToStandStill) {
  for (const std::uint64_t node : {1, 2}) {
    world_.cluster().BeginFault(
        {.at = world_.now(), .kind = FaultKind::kWipe, .node = node, .lasts = Milliseconds(10)});
  }
  EXPECT_EQ(FoundAfterTheBound(), "");
  EXPECT_FALSE(world_.cluster().MajorityIsLeft());
  EXPECT_TRUE(Contains("1 of 3 nodes can work, no majority: the cluster cannot make progress"));
  EXPECT_TRUE(Contains("permanently down, stopped: "));
}

// Three nodes, and puts through any member in the liveness phase.
class LivenessPhaseTest : public testing::Test {
 protected:
  LivenessPhaseTest() {
    plan_.settings.fault_phase_us = 4'000'000;
    plan_.settings.forward_permille = 1000;
    plan_.operations.push_back(
        {.at = SimTime{} + Seconds(3), .action = ClientAction::kPut, .keys = {0}});
    for (std::int64_t i = 0; i < 20; ++i) {
      plan_.operations.push_back({.at = LivenessLoadBegins(plan_.settings) + Milliseconds(100 * i),
                                  .action = ClientAction::kPut,
                                  .keys = {0}});
    }
  }

  // Returns the broken property. `harm` is done unknown to the plan, one second into the liveness phase's load.
  std::string Run(const std::function<void(World&)>& harm = nullptr) {
    Trace trace;
    World world(plan_, trace);
    world.Start();
    if (harm != nullptr) {
      world.cluster().node({1}).machine().process().Post(
          LivenessLoadBegins(plan_.settings) - SimTime{} + Seconds(1), [&] { harm(world); });
    }
    try {
      world.Run();
    } catch (const Violation& violation) {
      return violation.property();
    }
    probes_ = world.cluster().probes();
    return "";
  }

  Plan plan_ = ThreeNodes();
  ProbeCounts probes_;
};

TEST_F(LivenessPhaseTest, AQuorumServesBesideEachKindOfLastingFault) {
  using enum FaultKind;
  for (const FaultKind kind : {kCrash, kPause, kIsolate, kOneWay, kCutLink, kDiskStall}) {
    for (std::uint64_t node = 1; node <= 3; ++node) {
      plan_.faults = {{.at = SimTime{} + Milliseconds(2500),
                       .kind = kind,
                       .node = node,
                       .peer = node % 3 + 1,
                       .group = std::uint64_t{1} << (node - 1),
                       .lasts = kForever}};
      ASSERT_EQ(Run(), "") << Describe(plan_.faults.front());
      EXPECT_EQ(probes_.Of(Probe::kLivenessPhaseWithLastingFaults), 1U)
          << Describe(plan_.faults.front());
    }
  }
}

TEST_F(LivenessPhaseTest, LastingFaultsOfAMajorityEndBeforeThePhase) {
  for (const std::uint64_t node : {1, 2}) {
    plan_.faults.push_back(
        {.at = SimTime{} + Seconds(3), .kind = FaultKind::kCrash, .node = node, .lasts = kForever});
  }
  ASSERT_EQ(Run(), "");
  EXPECT_EQ(probes_.Of(Probe::kLivenessPhaseBegan), 1U);
  EXPECT_EQ(probes_.Of(Probe::kLivenessPhaseWithLastingFaults), 0U);
}

TEST_F(LivenessPhaseTest, LastingFaultsReturnAfterAJoin) {
  plan_.settings.nodes = 4;
  plan_.settings.spares = 1;
  plan_.clocks.resize(4);
  plan_.faults = {
      {.at = SimTime{} + Seconds(3), .kind = FaultKind::kCrash, .node = 3, .lasts = kForever},
      {.at = SimTime{} + Milliseconds(3990), .kind = FaultKind::kJoin}};
  ASSERT_EQ(Run(), "");
  EXPECT_EQ(probes_.Of(Probe::kLivenessPhaseWithLastingFaults), 1U);
}

TEST_F(LivenessPhaseTest, AnIdleLeaderWithAStalledDiskIsReplacedBeforeThePhase) {
  plan_.faults = {{.at = SimTime{} + Milliseconds(3900),
                   .kind = FaultKind::kDiskStall,
                   .node = kCurrentLeader,
                   .lasts = kForever}};
  ASSERT_EQ(Run(), "");
  EXPECT_EQ(probes_.Of(Probe::kLivenessPhaseWithLastingFaults), 1U);
}

TEST_F(LivenessPhaseTest, AnIdleLeaderThatNeedsAStalledFollowerIsReplacedBeforeThePhase) {
  plan_.settings.nodes = 5;
  plan_.clocks.resize(5);
  const SimTime at = SimTime{} + Milliseconds(3900);
  plan_.faults = {{.at = SimTime{} + Seconds(2), .kind = FaultKind::kTransfer, .node = 5},
                  {.at = at, .kind = FaultKind::kCutLink, .node = 5, .peer = 1, .lasts = kForever},
                  {.at = at, .kind = FaultKind::kCutLink, .node = 5, .peer = 2, .lasts = kForever},
                  {.at = at, .kind = FaultKind::kDiskStall, .node = 4, .lasts = kForever}};
  ASSERT_EQ(Run(), "");
  EXPECT_EQ(probes_.Of(Probe::kLivenessPhaseWithLastingFaults), 1U);
}

TEST_F(LivenessPhaseTest, APriorityDoesNotMoveLeadershipInThePhase) {
  for (std::uint64_t node = 1; node <= 3; ++node) {
    plan_.faults = {
        {.at = SimTime{} + Milliseconds(3900), .kind = FaultKind::kPrefer, .node = node}};
    ASSERT_EQ(Run(), "") << node;
    EXPECT_EQ(probes_.Of(Probe::kLivenessPhaseBegan), 1U) << node;
  }
}

TEST_F(LivenessPhaseTest, AClientThatReadsNothingDelaysNoOtherClient) {
  plan_.settings.large_read_bytes = 1;
  plan_.settings.large_reads_bytes_max = 400;
  for (std::size_t i = 1; i < plan_.operations.size(); i += 2) {
    plan_.operations[i].action = ClientAction::kGet;
  }
  plan_.operations.insert(plan_.operations.begin(),
                          {.client = 1, .action = ClientAction::kStalledClient, .keys = {0}});
  ASSERT_EQ(Run(), "");
  EXPECT_GT(probes_.Of(Probe::kResponseNotRead), 20U);
}

TEST_F(LivenessPhaseTest, FindsAWatchThatFallsBehind) {
  for (std::int64_t i = 0; i < 8; ++i) {  // each draws its keys from its time
    plan_.operations.insert(plan_.operations.begin(), {.at = SimTime{} + Milliseconds(2000 - i),
                                                       .client = 1,
                                                       .action = ClientAction::kWatch,
                                                       .keys = {0}});
  }
  plan_.operations.push_back({.at = plan_.operations.back().at + Seconds(2), .keys = {0}});
  ASSERT_EQ(Run(), "");
  EXPECT_EQ(Run([](World& world) { world.cluster().network().CutClient(1); }), "progress");
}

TEST_F(LivenessPhaseTest, FindsOneSlowFollower) {
  EXPECT_EQ(Run([](World& world) {
              world.cluster()
                  .node({world.cluster().Leader().value % 3 + 1})
                  .machine()
                  .latency.SlowDown(Milliseconds(150));
            }),
            "progress");
}

}  // namespace
}  // namespace lockstep::sim
