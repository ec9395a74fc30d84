// Tests that the checkers follow the nodes of a drill.

#include "sim/drills/deployment.h"

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <string>

#include "sim/disk/vfs.h"
#include "tests/sim/helpers.h"

namespace lockstep::sim {
namespace {

// Secretly takes an acknowledged write from the disk of the only member. Returns the property that is then violated.
std::string LoseAcknowledgedWrite(Deployment& cluster) {
  SimNode& node = cluster.Node(0);
  cluster.AwaitLeadership("drill-setup", node);
  const std::unique_ptr<Disk> earlier = node.disk().Clone();
  EXPECT_NE(cluster.PutAsMember(node, "k", "v"), Revision());
  node.Kill();
  node.disk().CopyFilesOf(*earlier);
  cluster.Start(node, node.flags());
  try {
    cluster.RunFor(Seconds(1));
  } catch (const Violation& violation) {
    return violation.property();
  }
  return "";
}

TEST(DeploymentTest, FindsALostWriteOfANewCluster) {
  SeedSqlite(1);
  Deployment cluster(DeploymentSettings(1, 1), Random(1));
  cluster.Start(cluster.Node(0), cluster.EtcdFlags(0, 1));
  EXPECT_EQ(LoseAcknowledgedWrite(cluster), "durability");
}

TEST(DeploymentTest, FindsALostWriteOfARecoveredCluster) {
  SeedSqlite(1);
  std::unique_ptr<Disk> survivor;
  {
    Deployment old(DeploymentSettings(2, 2), Random(1));
    old.Start(old.Node(0), old.EtcdFlags(0, 2));
    old.Start(old.Node(1), old.EtcdFlags(1, 2));
    old.CheckReplication("drill-setup", Plan());
    survivor = old.Node(1).disk().Clone();
  }
  Deployment cluster(DeploymentSettings(1, 1), Random(2));
  server::Settings flags = cluster.EtcdFlags(1, 2);
  flags.etcd->forces_new_cluster = true;
  cluster.RunFor(Seconds(100));  // beyond the old cluster's time
  cluster.StartOn(*survivor, flags);
  EXPECT_EQ(LoseAcknowledgedWrite(cluster), "durability");
}

std::string PropertyBrokenBy(const std::function<void()>& act) {
  return ViolationOf(act).property();
}

// Returns the only member, once it leads.
SimNode& StartAlone(Deployment& cluster) {
  SeedSqlite(1);
  cluster.Start(cluster.Node(0), cluster.EtcdFlags(0, 1));
  cluster.AwaitLeadership("drill-setup", cluster.Node(0));
  return cluster.Node(0);
}

TEST(DeploymentTest, FindsAReadThatMissesARecoveredKey) {
  SeedSqlite(1);
  Deployment old(DeploymentSettings(2, 2), Random(1));
  old.Start(old.Node(0), old.EtcdFlags(0, 2));
  old.Start(old.Node(1), old.EtcdFlags(1, 2));
  old.CheckReplication("drill-setup", Plan());
  Deployment cluster(DeploymentSettings(1, 1), Random(2));
  server::Settings flags = cluster.EtcdFlags(1, 2);
  flags.etcd->forces_new_cluster = true;
  cluster.RunFor(Seconds(100));
  SimNode& node = cluster.StartOn(old.Node(1).disk(), flags);
  cluster.AwaitLeadership("drill-setup", node);

  const Read read{.range = kv::Range{.keys = {"a", "z"}}};
  ReadResult result = std::get<ReadResult>(cluster.Execute(node, read));
  ASSERT_FALSE(result.range.found.empty());
  result.range.found.pop_back();
  const NodeListeners& listeners = node.machine().listeners;
  listeners.Notify(&NodeListener::RequestArrives, Request{.id = {999}, .body = read});
  EXPECT_EQ(PropertyBrokenBy([&] {
              listeners.Notify(&NodeListener::Responds, Reply{.id = {999}, .result = result});
            }),
            "read-result");
}

TEST(DeploymentTest, OthersStayInTheModelWhenAMachineLeavesIt) {
  Deployment cluster(DeploymentSettings(1, 2), Random(1));
  StartAlone(cluster);
  cluster.LeaveModel(cluster.Node(1));
  EXPECT_EQ(LoseAcknowledgedWrite(cluster), "durability");
}

TEST(DeploymentTest, AMachineThatJoinsReturnsToTheModel) {
  SeedSqlite(1);
  Deployment cluster(DeploymentSettings(1, 2), Random(1));
  cluster.Start(cluster.Node(0), cluster.ChartFlags(0, 1));
  cluster.LeaveModel(cluster.Node(1));
  cluster.CheckReplication("drill-setup", Plan());
  EXPECT_FALSE(cluster.Node(1).has_foreign_identity());
}

TEST(DeploymentTest, ThePlansIsolationOfTheLeaderCausesAnElection) {
  SeedSqlite(1);
  Deployment cluster(DeploymentSettings(3, 3), Random(1));
  for (std::size_t i = 0; i < 3; ++i) {
    cluster.Start(cluster.Node(i), cluster.EtcdFlags(i, 3));
  }
  Plan plan;
  cluster.CheckReplication("drill-setup", plan);
  const Term term = RaftOf(cluster.Node(0)).current_term();
  plan.faults = {{.kind = FaultKind::kIsolate, .node = kCurrentLeader, .lasts = kForever}};
  cluster.CheckReplication("drill-setup", plan);
  EXPECT_GT(RaftOf(cluster.Node(0)).current_term(), term);
}

TEST(DeploymentTest, AStartThatWaitsForPeersOpensNoFiles) {
  SeedSqlite(1);
  Deployment cluster(DeploymentSettings(3, 3), Random(1));
  EXPECT_FALSE(cluster.StartUntilOpen(cluster.Node(0), cluster.ChartFlags(0, 3)).reached_databases);
  EXPECT_FALSE(cluster.Node(0).has_process());
}

TEST(DeploymentTest, FindsALackOfSpaceWithoutALimit) {
  SeedSqlite(1);
  Deployment cluster(DeploymentSettings(1, 1), Random(1));
  server::Settings flags = cluster.EtcdFlags(0, 1);
  flags.core.data_bytes_max = 1;  // the checkers know no such quota
  cluster.Start(cluster.Node(0), flags);
  EXPECT_EQ(PropertyBrokenBy([&] {
              cluster.AwaitLeadership("drill-setup", cluster.Node(0));
              cluster.Put(cluster.Node(0), "v");
              cluster.Node(0).PollDiskSpace();
              cluster.RunFor(Seconds(1));
            }),
            "disk-space");
}

TEST(DeploymentTest, FindsRepeatedRequestsThatNoCallHasCaused) {
  Deployment cluster(DeploymentSettings(1, 1), Random(1));
  SimNode& node = StartAlone(cluster);
  cluster.Put(node, "v");
  EXPECT_EQ(PropertyBrokenBy([&] {
              for (std::uint64_t id = 1000; id < 1200; ++id) {
                node.machine().listeners.Notify(&NodeListener::RequestArrives,
                                                Request{.id = {id}, .body = Read{.keys = {"k"}}});
              }
            }),
            "idleness");
}

}  // namespace
}  // namespace lockstep::sim
