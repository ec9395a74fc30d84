#include <gtest/gtest.h>

#include "core/raft/membership.h"
#include "core/replica.h"
#include "tests/sim/scenarios/cluster.h"

namespace lockstep {
namespace {

constexpr NodeId kNewId{4};

// Three members that repair themselves.
ClusterOptions WithRepair(std::uint64_t seed, std::int64_t checkpoint_entries) {
  return {.nodes = 3, .seed = seed, .adjust = [=](sim::Settings& settings) {
            settings.repair = 1;
            settings.checkpoint_entries = checkpoint_entries;
          }};
}

// What its state.db holds is altered on the way to its memory.
void AlterMemory(Cluster& cluster, NodeId node) {
  cluster.RunUntilQuiet();
  cluster.world().cluster().BeginFault({.kind = sim::FaultKind::kCheckpoint, .node = node.value});
  cluster.RunFor(Milliseconds(100));
  cluster.world().cluster().BeginFault(
      {.kind = sim::FaultKind::kAlterMemory, .node = node.value, .lasts = Milliseconds(10)});
  cluster.RunFor(Milliseconds(100));
  ASSERT_TRUE(cluster.world().cluster().node(node).has_altered_data());
}

// Until one index at which replicas compare has been passed, and all have told of it.
void WriteUntilCompared(Cluster& cluster) {
  const auto interval = sim::ReplicaConfigOf(cluster.world().plan().settings, {1}).digest_interval;
  const NodeId leader = cluster.ElectLeader();
  for (std::uint64_t i = 0; i < interval; ++i) {
    cluster.ProposePut(leader, "k", std::to_string(i));  // it may stop before it answers
  }
  cluster.RunFor(cluster.election_timeout());
}

void ExpectReplaced(Cluster& cluster, NodeId old) {
  cluster.RunUntil(
      [&] {
        const raft::Membership& members = cluster.world().cluster().judge().committed_membership();
        const raft::Member* repaired = members.Find(kNewId);
        return members.Find(old) == nullptr && repaired != nullptr && repaired->voter;
      },
      "another in its place");
  cluster.RunUntilQuiet();
  EXPECT_EQ(cluster.Reached(sim::Probe::kNodeRepaired), 1U);
  EXPECT_EQ(cluster.ValueAt(old, "kept"), "1");
}

void ExpectFoundAndReplaced(Cluster& cluster, NodeId altered) {
  WriteUntilCompared(cluster);
  EXPECT_EQ(cluster.Reached(sim::Probe::kDivergenceFound), 1U);
  const sim::SimNode& node = cluster.world().cluster().node(altered);
  EXPECT_TRUE(!node.running() || node.id() == kNewId);
  ExpectReplaced(cluster, altered);
}

TEST(DivergenceTest, AFollowerWithOtherDataIsFoundAndMadeAnew) {
  Cluster cluster(WithRepair(1, 1000));
  cluster.Put("kept", "1");
  const NodeId follower = cluster.OtherThan({cluster.ElectLeader()});
  AlterMemory(cluster, follower);
  ExpectFoundAndReplaced(cluster, follower);
}

// What a majority tells is the truth, whoever leads.
TEST(DivergenceTest, ALeaderWithOtherDataIsFoundAndMadeAnew) {
  Cluster cluster(WithRepair(2, 1000));
  cluster.Put("kept", "1");
  const NodeId altered = cluster.OtherThan({cluster.ElectLeader()});
  AlterMemory(cluster, altered);
  cluster.Submit(cluster.ElectLeader(), TransferLeadership{altered}, Seconds(1));
  cluster.RunUntil([&] { return cluster.Leads(altered); }, "the altered node to lead");
  ExpectFoundAndReplaced(cluster, altered);
}

// The rows on its disk are right, but their sum is that of what was in the memory.
TEST(DivergenceTest, ANodeThatHasStoredOtherDataRefusesItsFiles) {
  Cluster cluster(WithRepair(3, 1));
  cluster.Put("kept", "1");
  const NodeId follower = cluster.OtherThan({cluster.ElectLeader()});
  AlterMemory(cluster, follower);
  cluster.Put("k", "1");
  cluster.Put("l", "1");  // carries the commit index before the next heartbeat
  cluster.RunUntil([&] { return cluster.ValueAt(follower, "k") == "1"; }, "the put to be applied");
  // Otherwise it would compare its digest once it is idle.
  cluster.world().cluster().BeginFault(
      {.kind = sim::FaultKind::kIsolate, .node = follower.value, .lasts = Milliseconds(200)});
  cluster.RunFor(Milliseconds(100));  // the checkpoint is stored
  cluster.world().cluster().BeginFault(
      {.kind = sim::FaultKind::kCrash, .node = follower.value, .lasts = Milliseconds(10)});
  cluster.RunUntil([&] { return cluster.world().cluster().node(follower).given_up(); },
                   "the refusal");
  EXPECT_EQ(cluster.Reached(sim::Probe::kDivergenceFound), 0U);
  ExpectReplaced(cluster, follower);
}

}  // namespace
}  // namespace lockstep
