// The checkers must follow the nodes of deployed and recovered clusters too.

#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "sim/drills/offline_drill.h"
#include "tests/sim/helpers.h"
#include "tests/sim/world/deployed_cluster.h"

namespace lockstep::sim {
namespace {

std::string PropertyBrokenBy(const std::function<void()>& act) {
  return ViolationOf(act).property();
}

// Returns the only member, once it serves.
SimNode& StartAlone(DeployedCluster& cluster) {
  cluster.Start(cluster.Node(0), cluster.EtcdFlags(0, 1));
  cluster.AwaitService(cluster.Node(0));
  return cluster.Node(0);
}

// Starts `cluster` with --force-new-cluster, on the files of a member of an earlier one that has a key.
SimNode& StartRecovered(DeployedCluster& cluster, const Disk& survivor) {
  server::Settings flags = cluster.EtcdFlags(1, 2);
  flags.etcd->forces_new_cluster = true;
  SimNode& node = cluster.Node(0);
  cluster.cluster().judge().BeginRestored();
  node.LoadRowsInFirstStart();
  node.disk().CopyFilesOf(survivor);
  cluster.Start(node, flags);
  cluster.AwaitService(node);
  return node;
}

std::unique_ptr<Disk> FilesOfSurvivor() {
  DeployedCluster old(DeployedSettings(2, 2));
  old.Start(old.Node(0), old.EtcdFlags(0, 2));
  old.Start(old.Node(1), old.EtcdFlags(1, 2));
  old.AwaitService(old.Node(1));
  old.InTask([&] { EXPECT_TRUE(old.Put(old.Node(1), "v")); });
  return old.Node(1).disk().Clone();
}

// Secretly takes an acknowledged write from the disk of the only member. Returns the property that is then violated.
std::string LoseAcknowledgedWrite(DeployedCluster& cluster) {
  SimNode& node = cluster.Node(0);
  const std::unique_ptr<Disk> earlier = node.disk().Clone();
  cluster.InTask([&] { EXPECT_TRUE(cluster.Put(node, "v")); });
  node.Kill();
  node.disk().CopyFilesOf(*earlier);
  cluster.Start(node, node.flags());
  return PropertyBrokenBy([&] { cluster.Idle(Seconds(1)); });
}

TEST(AdministratorTest, FindsALostWriteOfANewCluster) {
  DeployedCluster cluster(DeployedSettings(1, 1));
  StartAlone(cluster);
  EXPECT_EQ(LoseAcknowledgedWrite(cluster), "durability");
}

TEST(AdministratorTest, FindsALostWriteOfARecoveredCluster) {
  const std::unique_ptr<Disk> survivor = FilesOfSurvivor();
  DeployedCluster cluster(DeployedSettings(1, 1));
  StartRecovered(cluster, *survivor);
  EXPECT_EQ(LoseAcknowledgedWrite(cluster), "durability");
}

TEST(AdministratorTest, FindsAReadThatMissesARecoveredKey) {
  const std::unique_ptr<Disk> survivor = FilesOfSurvivor();
  DeployedCluster cluster(DeployedSettings(1, 1));
  SimNode& node = StartRecovered(cluster, *survivor);

  const Read read{.range = kv::Range{.keys = {"a", "z"}}};
  ReadResult result;
  cluster.InTask([&] { result = std::get<ReadResult>(cluster.Execute(node, read)); });
  ASSERT_FALSE(result.range.found.empty());
  result.range.found.pop_back();
  const NodeListeners& listeners = node.machine().listeners;
  listeners.Notify(&NodeListener::RequestArrives, Request{.id = {999}, .body = read});
  EXPECT_EQ(PropertyBrokenBy([&] {
              listeners.Notify(&NodeListener::Responds, Reply{.id = {999}, .result = result});
            }),
            "read-result");
}

TEST(AdministratorTest, OthersStayInTheModelWhenAMachineLeavesIt) {
  DeployedCluster cluster(DeployedSettings(1, 2));
  StartAlone(cluster);
  cluster.LeaveModel(cluster.Node(1));
  EXPECT_EQ(LoseAcknowledgedWrite(cluster), "durability");
}

TEST(AdministratorTest, AMachineThatJoinsReturnsToTheModel) {
  DeployedCluster cluster(DeployedSettings(1, 2));
  cluster.Start(cluster.Node(0), cluster.ChartFlags(0, 1));
  cluster.LeaveModel(cluster.Node(1));
  server::Settings flags = cluster.CommonFlags(1);
  flags.join = {cluster.Node(0).addresses().peer};
  cluster.Start(cluster.Node(1), flags);
  cluster.AwaitService(cluster.Node(1));
  EXPECT_FALSE(cluster.Node(1).has_foreign_identity());
}

TEST(AdministratorTest, AStartThatWaitsForPeersOpensNoFiles) {
  const server::Settings flags = DeployedCluster(DeployedSettings(3, 3)).ChartFlags(0, 3);
  OfflineDrill machine(Disk(), Random(1), FailureOf("drill-setup"));
  EXPECT_FALSE(machine.Start(flags).has_value());
  EXPECT_FALSE(machine.reached_databases());
}

TEST(AdministratorTest, FindsALackOfSpaceWithoutALimit) {
  DeployedCluster cluster(DeployedSettings(1, 1));
  server::Settings flags = cluster.EtcdFlags(0, 1);
  flags.core.data_bytes_max = 1;  // the checkers know no such quota
  cluster.Start(cluster.Node(0), flags);
  EXPECT_EQ(PropertyBrokenBy([&] {
              cluster.AwaitService(cluster.Node(0));
              cluster.InTask([&] { cluster.Put(cluster.Node(0), "v"); });
              cluster.Node(0).PollDiskSpace();
              cluster.Idle(Seconds(1));
            }),
            "disk-space");
}

TEST(AdministratorTest, FindsRepeatedRequestsThatNoCallHasCaused) {
  DeployedCluster cluster(DeployedSettings(1, 1));
  SimNode& node = StartAlone(cluster);
  cluster.InTask([&] { cluster.Put(node, "v"); });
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
