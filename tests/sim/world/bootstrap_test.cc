// Tests clusters whose machines have run standalone before, or start with the previous release.

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <string>

#include "core/raft/membership.h"
#include "sim/machine/previous_release.h"
#include "sim/plan/plan.h"
#include "sim/trace/trace.h"
#include "sim/world/world.h"
#include "tests/sim/helpers.h"

namespace lockstep::sim {
namespace {

// Three nodes under load for six seconds.
Plan PlanUnderLoad() {
  Plan plan;
  plan.seed = 3;
  plan.settings.fault_phase_us = 6'000'000;
  plan.clocks.resize(3);
  for (std::int64_t i = 0; i < 100; ++i) {
    plan.operations.push_back({.at = SimTime{} + Milliseconds(60 * i),
                               .client = static_cast<std::uint64_t>(i % 3),
                               .action = i % 3 == 0 ? ClientAction::kGet : ClientAction::kPut,
                               .keys = {static_cast<std::uint64_t>(i % 5)}});
  }
  return plan;
}

TEST(BootstrapTest, StandaloneNodeJoinsOnlyAfterItsDiskIsWiped) {
  for (const std::int64_t writes : {0, 5}) {
    Plan plan = PlanUnderLoad();
    plan.faults.push_back({.kind = FaultKind::kRunStandalone,
                           .node = 2,
                           .lasts = Milliseconds(3'000),
                           .amount = writes});
    Trace trace;
    World world(plan, trace);
    world.Start();
    world.RunUntil(SimTime{} + Milliseconds(2'900));
    EXPECT_TRUE(world.cluster().node(NodeId{2}).ran_standalone());
    EXPECT_EQ(world.cluster().node(NodeId{2}).replica().node().leader(), NodeId{2})
        << "it serves its data";
    EXPECT_GT(world.cluster().probes().Of(Probe::kForeignNodeDetected), 0U);
    world.Run(std::nullopt);
    EXPECT_FALSE(world.cluster().node(NodeId{2}).has_foreign_identity());
    EXPECT_EQ(world.cluster().node(NodeId{2}).replica().machine().applied_index(),
              world.cluster().judge().canonical().last_index());
  }
}

TEST(BootstrapTest, StandaloneNodesAreSeparateClusters) {
  Plan plan = PlanUnderLoad();
  for (const std::uint64_t node : {1, 2, 3}) {
    plan.faults.push_back({.kind = FaultKind::kRunStandalone,
                           .node = node,
                           .lasts = Milliseconds(2'000),
                           .amount = 3});
  }
  Trace trace;
  World world(plan, trace);
  world.Start();
  world.RunUntil(SimTime{} + Milliseconds(1'900));
  EXPECT_EQ(world.cluster().judge().canonical().last_index(), Index());
  world.Run(std::nullopt);
  EXPECT_GT(world.cluster().judge().canonical().last_index(), Index{60});
}

// Returns the cluster version after nodes 1 to `upgraded` have restarted with this release.
std::uint32_t VersionAfterUpgradeOf(std::uint64_t upgraded) {
  Plan plan = PlanUnderLoad();
  plan.settings.upgrade = 1;
  for (std::uint64_t node = 1; node <= upgraded; ++node) {
    plan.faults.push_back({.at = SimTime{} + Milliseconds(1'500 * static_cast<int>(node)),
                           .kind = FaultKind::kCrash,
                           .node = node,
                           .lasts = Milliseconds(100)});
  }
  Trace trace;
  World world(plan, trace);
  world.Start();
  world.Run(std::nullopt);
  EXPECT_EQ(world.cluster().probes().Of(Probe::kUpgraded), upgraded);
  const raft::Membership& members = world.cluster().judge().committed_membership();
  return members.rules;
}

TEST(BootstrapTest, ClusterVersionRisesOnceAllNodesAreUpgraded) {
  EXPECT_EQ(VersionAfterUpgradeOf(0), raft::kOldestServedVersion);
  EXPECT_EQ(VersionAfterUpgradeOf(2), raft::kOldestServedVersion);
  EXPECT_EQ(VersionAfterUpgradeOf(3), raft::kRulesKnown);
}

// Returns the property that is violated if a member of the previous release receives `body`, or "".
std::string BrokenBy(raft::Body body) {
  return Broken([&] {
    CheckPreviousReleaseReads(
        {.cluster = kCluster, .from = {1}, .to = {2}, .term = {1}, .body = std::move(body)});
  });
}

raft::Body AppendOf(raft::EntryKind kind, const std::string& payload) {
  raft::AppendEntries append;
  append.entries.push_back(
      {.index = {1}, .term = {1}, .time = {}, .kind = kind, .payload = Bytes(payload)});
  return append;
}

TEST(BootstrapTest, DetectsMessagesThatThePreviousReleaseCannotRead) {
  constexpr char kProperty[] = "compatibility";
  raft::Membership members = raft::MembershipOf({{1}, {2}});
  const auto membership = [&] {
    return BrokenBy(AppendOf(raft::EntryKind::kMembership, raft::EncodeMembership(members)));
  };
  members.rules = raft::kOldestServedVersion;
  EXPECT_EQ(membership(), "");
  members.rules = raft::kRulesKnown;
  EXPECT_EQ(membership(), kProperty);
}

}  // namespace
}  // namespace lockstep::sim
