// Tests that the checkers follow the nodes of a drill.

#include "sim/drills/deployment.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "sim/disk/vfs.h"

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
    old.CheckReplication("drill-setup");
    survivor = old.Node(1).disk().Clone();
  }
  Deployment cluster(DeploymentSettings(1, 1), Random(2));
  server::Settings flags = cluster.EtcdFlags(1, 2);
  flags.etcd->forces_new_cluster = true;
  cluster.RunFor(Seconds(100));  // beyond the old cluster's time
  cluster.StartOn(*survivor, flags);
  EXPECT_EQ(LoseAcknowledgedWrite(cluster), "durability");
}

}  // namespace
}  // namespace lockstep::sim
