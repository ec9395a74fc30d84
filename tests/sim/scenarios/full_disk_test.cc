#include <gtest/gtest.h>

#include <map>

#include "core/kv/command/requests.h"
#include "core/kv/machine/machine.h"
#include "core/random.h"
#include "tests/sim/scenarios/cluster.h"

namespace lockstep {
namespace {

constexpr std::int64_t kReserveKib = 2048;

// Small files, so that little fills a disk. Write-ahead logs grow to half a MiB each.
void SmallDisks(sim::Settings& settings) {
  settings.page_bytes = 512;
  settings.disk_reserve_bytes = kReserveKib << 10;
  settings.checkpoint_bytes = 256 << 10;
}

void LimitDisk(Cluster& cluster, NodeId node, std::int64_t kib) {
  cluster.world().cluster().BeginFault({.kind = sim::FaultKind::kDiskShort,
                                        .node = node.value,
                                        .lasts = Seconds(3600),
                                        .amount = kib});
}

// Whoever has room again is given leadership meanwhile.
void Delete(Cluster& cluster, const std::string& key) {
  for (int attempt = 0; attempt < 10; ++attempt) {
    const RequestId request =
        cluster.Propose(cluster.ElectLeader(), {.transaction = kv::DeleteTransaction(key)});
    if (cluster.ResultOf(request) != nullptr) {
      return;
    }
    ASSERT_NE(cluster.RefusalOf(request), Reason::kNoSpace);
    cluster.RunFor(cluster.election_timeout());
  }
  FAIL() << key << " cannot be deleted";
}

// Clients fill all disks until they are told that there is no space. Nothing that was acknowledged
// is lost, it can be read and deleted, and then there is space again. No node stops.
TEST(FullDiskTest, AClusterIsFilledAndEmptiedAgain) {
  Cluster cluster({.nodes = 3, .seed = 1, .adjust = SmallDisks});
  cluster.RunUntilQuiet();
  for (const NodeId node : cluster.nodes()) {
    LimitDisk(cluster, node, 4 * kReserveKib);
  }
  std::string value(20'000, 'v');
  Random random(1);
  for (char& byte : value) {
    byte = static_cast<char>(random.Next());
  }
  std::size_t stored_before = 0;
  for (int round = 0; round < 3; ++round) {
    std::size_t stored = 0;
    while (true) {
      ASSERT_LT(stored, 1000U) << "the disks never fill";
      const RequestId put =
          cluster.ProposePut(cluster.ElectLeader(), "k" + std::to_string(stored), value);
      if (const auto refusal = cluster.RefusalOf(put)) {
        if (*refusal == Reason::kNoSpace) {
          break;
        }
        cluster.RunFor(cluster.election_timeout());  // leadership is handed over
        continue;
      }
      ++stored;
    }
    EXPECT_GT(stored, round == 0 ? 100U : stored_before * 3 / 4) << "in round " << round;
    stored_before = stored;
    for (std::size_t i = 0; i < stored; ++i) {
      const std::string key = "k" + std::to_string(i);
      const ReadResult* read = cluster.ReadOf(cluster.StartRead(cluster.ElectLeader(), key));
      ASSERT_NE(read, nullptr);
      ASSERT_TRUE(read->keys.front().has_value()) << key;
      Delete(cluster, key);
    }
    cluster.RunFor(Seconds(2));
  }
  EXPECT_EQ(cluster.Reached(sim::Probe::kNodeStoppedByFullDisk), 0U);
}

// The data takes nearly nothing. If the log took the rest, there would be nothing to delete.
TEST(FullDiskTest, TheLogOfCompressibleValuesDoesNotFillTheDisk) {
  Cluster cluster({.nodes = 3, .seed = 1, .adjust = SmallDisks});
  cluster.RunUntilQuiet();
  for (const NodeId node : cluster.nodes()) {
    LimitDisk(cluster, node, 4 * kReserveKib);
  }
  for (int i = 0; i < 600; ++i) {
    const RequestId put = cluster.ProposePut(cluster.ElectLeader(), "k", std::string(20'000, 'v'));
    ASSERT_NE(cluster.ResultOf(put), nullptr) << "put " << i;
  }
}

// As long as a majority has room, a leader without any makes way, and nobody is refused for long.
TEST(FullDiskTest, ALeaderWithoutSpaceMakesWay) {
  Cluster cluster({.nodes = 3, .seed = 2, .adjust = SmallDisks});
  const NodeId full = cluster.ElectLeader();
  cluster.RunUntilQuiet();
  cluster.RunFor(cluster.election_timeout() * 3);
  LimitDisk(cluster, full, kReserveKib / 2);
  cluster.RunFor(cluster.election_timeout());
  EXPECT_FALSE(cluster.Leads(full));
  cluster.Put("k", "v");
  EXPECT_EQ(cluster.Reached(sim::Probe::kRefusedForSpace), 0U);
}

}  // namespace
}  // namespace lockstep
