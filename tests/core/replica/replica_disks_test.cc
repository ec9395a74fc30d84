// Replicas whose disks are short of space, or hold wrong data.

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <variant>

#include "core/kv/command/requests.h"
#include "core/kv/format/digest.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "tests/core/kv/parsed_image.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

class ShortOfSpaceTest : public ::testing::Test {
 protected:
  static constexpr std::uint64_t kReserve = 1000;

  static void WithReserve(ReplicaConfig& config) { config.disk_reserve_bytes = kReserve; }
  static kv::Transact Delete(const std::string& key) {
    return {.transaction = kv::DeleteTransaction(key)};
  }
};

TEST_F(ShortOfSpaceTest, OnlyRequestsThatAddDataAreRefused) {
  Replicas replicas(1, WithReserve);
  replicas.Leader();
  replicas.Put(1, "k", "v");
  replicas.SetFreeBytes(1, kReserve - 1);
  EXPECT_TRUE(replicas.StatusOf(1).short_of_space);
  for (const kv::Transaction& adds :
       {kv::PutTransaction("k", ""), kv::PutIfAbsentTransaction("k", "v"),
        kv::Transaction{.conditions = {}, .then = {}, .otherwise = {kv::Put{"k", "v"}}}}) {
    EXPECT_EQ(replicas.CallForRefusal(1, kv::Transact{.transaction = adds}).reason,
              Reason::kNoSpace);
  }
  EXPECT_TRUE(std::holds_alternative<ReadResult>(replicas.Call(1, Read{{"k"}})));
  for (const decltype(Request::body)& body : {decltype(Request::body)(kv::OpenSession{Seconds(1)}),
                                              decltype(Request::body)(Delete("k"))}) {
    EXPECT_TRUE(std::holds_alternative<kv::CommandResult>(replicas.Call(1, body)));
  }
  EXPECT_EQ(replicas.replica(1).machine().key_count(), 0U);

  replicas.SetFreeBytes(1, kReserve);  // not enough yet, because of the hysteresis
  EXPECT_EQ(replicas.CallForRefusal(1, PutCommand("k", "v")).reason, Reason::kNoSpace);
  replicas.SetFreeBytes(1, kReserve * 17 / 16);
  replicas.Put(1, "k", "v");
}

TEST_F(ShortOfSpaceTest, DeletesAreCheckpointedImmediately) {
  Replicas replicas(1, WithReserve);
  replicas.Leader();
  replicas.Put(1, "k", "v");
  EXPECT_TRUE(kv::ParseImage(replicas.files(1).image).keys.empty()) << "no checkpoint was due";
  EXPECT_FALSE(replicas.files(1).log.entries.empty());
  replicas.SetFreeBytes(1, 0);
  EXPECT_EQ(kv::ParseImage(replicas.files(1).image).keys.size(), 1U);
  EXPECT_TRUE(replicas.files(1).log.entries.empty());
  replicas.Call(1, Delete("k"));
  EXPECT_EQ(kv::Machine::FromImage(replicas.files(1).image).value().key_count(), 0U);
  EXPECT_TRUE(replicas.files(1).log.entries.empty());
}

TEST_F(ShortOfSpaceTest, FreeSpaceInAFileCountsOnlyForThatFile) {
  DiskReserve reserve(1000);
  reserve.Measured({.free_bytes = 600, .log_file_bytes = 0, .state_free_bytes = 400}, 0, 0);
  EXPECT_FALSE(reserve.is_short());
  EXPECT_TRUE(reserve.log_is_short());
  reserve.Measured({.free_bytes = 400, .log_file_bytes = 0, .state_free_bytes = 9000}, 0, 0);
  EXPECT_TRUE(reserve.is_short()) << "the log cannot grow";
  reserve.Measured({.free_bytes = 400, .log_file_bytes = 9000, .state_free_bytes = 9000}, 1, 4500);
  EXPECT_TRUE(reserve.is_short()) << "the log is full";
  reserve.Measured({.free_bytes = 400, .log_file_bytes = 9000, .state_free_bytes = 9000}, 1, 500);
  EXPECT_FALSE(reserve.is_short());
  EXPECT_FALSE(reserve.log_is_short());
  DiskReserve none(0);
  none.Measured({}, 10, 1000);
  EXPECT_FALSE(none.is_short() || none.log_is_short());
}

TEST_F(ShortOfSpaceTest, ALogOnItsOwnDiskIsMeasuredSeparately) {
  DiskReserve reserve(1000);
  reserve.Measured({.free_bytes = 9000, .log_free_bytes = 400}, 0, 0);
  EXPECT_TRUE(reserve.is_short() && reserve.log_is_short());
  reserve.Measured({.free_bytes = 9000, .log_free_bytes = 2000}, 0, 0);
  EXPECT_FALSE(reserve.is_short() || reserve.log_is_short());
  EXPECT_EQ(reserve.left(), 9000U - 1062U) << "the log's disk does not limit the data";
}

TEST(CheckpointBytesTest, CountsValuesThatPutsKeep) {
  Replicas replicas(1, [](ReplicaConfig& config) { config.checkpoint_bytes = 100'000; });
  replicas.Put(replicas.Leader(), "k", std::string(10'000, 'v'));
  kv::Transaction touch;
  touch.then.emplace_back(kv::Put{.key = "k", .value = "", .keeps_value = true});
  for (int i = 0; i < 100; ++i) {
    replicas.Call(1, kv::Transact{.transaction = touch});
    const Status status = replicas.StatusOf(1);
    ASSERT_LE(status.summary.applied_index.value - status.checkpoint_index.value, 15u);
  }
}

TEST_F(ShortOfSpaceTest, TheQuotaIsIndependentOfTheDisk) {
  DiskReserve reserve(0, 1600);
  reserve.Measured({}, 0, 0, 1000);
  EXPECT_FALSE(reserve.is_short());
  EXPECT_EQ(reserve.left(), 600U);
  reserve.Measured({}, 0, 0, 1600);
  EXPECT_TRUE(reserve.is_short());
  EXPECT_FALSE(reserve.disk_is_short());
  EXPECT_EQ(reserve.left(), 0U);
  reserve.Measured({}, 0, 0, 1500);
  EXPECT_TRUE(reserve.is_short()) << "within the hysteresis";
  reserve.Measured({}, 0, 0, 1499);
  EXPECT_FALSE(reserve.is_short());
}

TEST_F(ShortOfSpaceTest, AFullQuotaRefusesPutsUntilKeysAreDeleted) {
  constexpr std::uint64_t kQuota = 2 << 20;
  Replicas replicas(1, [](ReplicaConfig& config) { config.data_bytes_max = kQuota; });
  replicas.Leader();
  int keys = 0;
  const auto put = [&] {
    replicas.SetFreeBytes(1, 1 << 30);
    return replicas.Call(1, PutCommand("k" + std::to_string(keys), std::string(100'000, 'v')));
  };
  while (std::holds_alternative<kv::CommandResult>(put())) {
    ASSERT_LT(++keys, 25);
  }
  EXPECT_GT(keys, 10);
  EXPECT_EQ(std::get<Refusal>(put()).reason, Reason::kNoSpace);
  for (int key = 0; key < keys; key += 2) {
    replicas.Call(1, Delete("k" + std::to_string(key)));
  }
  EXPECT_TRUE(std::holds_alternative<kv::CommandResult>(put()));
}

// Otherwise a node would notice the shortage only when its disk is full.
TEST_F(ShortOfSpaceTest, APendingCheckpointCountsAsUsedSpace) {
  Replicas replicas(1, [](ReplicaConfig& config) {
    WithReserve(config);
    config.checkpoint_entries = 1;
  });
  replicas.Leader();
  replicas.StallCheckpoints(1);
  replicas.Put(1, "k", std::string(2 * kReserve, 'v'));
  replicas.SetFreeBytes(1, 2 * kReserve);
  EXPECT_TRUE(replicas.StatusOf(1).short_of_space);
  replicas.SetFreeBytes(1, 4 * kReserve);
  EXPECT_FALSE(replicas.StatusOf(1).short_of_space);
}

TEST_F(ShortOfSpaceTest, ALeaderWithoutAReserveRespectsThoseOfFollowers) {
  Replicas replicas(3, WithReserve);
  replicas.Leader();
  replicas.RestartWith(1, [](ReplicaConfig& config) { config.disk_reserve_bytes = 0; });
  if (const std::uint64_t leader = replicas.Leader(); leader != 1) {
    replicas.Call(leader, TransferLeadership{NodeId{1}});
  }
  ASSERT_EQ(replicas.Leader(), 1u);
  replicas.Put(1, "k", "v");
  replicas.SetFreeBytes(2, 0);
  replicas.SetFreeBytes(3, 0);
  replicas.Run(Seconds(1));
  EXPECT_EQ(replicas.CallForRefusal(1, PutCommand("k", "w")).reason, Reason::kNoSpace);
}

TEST_F(ShortOfSpaceTest, LeadershipMovesAndPutsNeedAQuorumWithSpace) {
  Replicas replicas(3, WithReserve);
  const std::uint64_t first = replicas.Leader();
  replicas.Put(first, "k", "v");
  replicas.SetFreeBytes(first, 0);
  const std::uint64_t second = replicas.Leader();
  EXPECT_NE(second, first);
  replicas.Put(second, "k", "w");

  const std::uint64_t third = 6 - first - second;
  replicas.SetFreeBytes(third, 0);
  replicas.Run(Seconds(1));
  EXPECT_EQ(replicas.CallForRefusal(second, PutCommand("k", "x")).reason, Reason::kNoSpace);
  EXPECT_TRUE(std::holds_alternative<kv::CommandResult>(replicas.Call(second, Delete("k"))));

  replicas.SetFreeBytes(first, 10 * kReserve);
  replicas.Run(Seconds(1));
  replicas.Put(second, "k", "y");
}

TEST_F(ShortOfSpaceTest, ALeaderThatReachesTheQuotaStays) {
  Replicas replicas(3, [](ReplicaConfig& config) { config.data_bytes_max = 1000; });
  const std::uint64_t leader = replicas.Leader();
  replicas.Run(Seconds(5));
  const Term term = replicas.replica(leader).node().current_term();
  replicas.Put(leader, "k", std::string(2000, 'v'));
  replicas.SetFreeBytes(leader, 1 << 30);  // the leader measures before the followers do
  replicas.Run(Seconds(5));
  EXPECT_EQ(replicas.replica(leader).node().current_term(), term);
  EXPECT_EQ(replicas.CallForRefusal(leader, PutCommand("l", "v")).reason, Reason::kNoSpace);
}

// Changes one value and recomputes the digest, so that no local check detects it.
void AlterOneValue(kv::Image& stored) {
  kv::ParsedImage image = kv::ParseImage(stored);
  CORE_ASSERT(!image.keys.empty());
  Bytes& value = image.keys.back().key_value.value;
  value = std::string(value) + "x";  // the newest, which no entry replaces soon
  stored = kv::BuildImageWithDigest(image);
}

class DivergenceTest : public ::testing::TestWithParam<bool> {
 protected:
  static constexpr std::uint64_t kInterval = 10;

  DivergenceTest()
      : replicas_(3, [](ReplicaConfig& config) {
          config.digest_interval = kInterval;
          config.checkpoint_entries = 5;
        }) {}

  Replicas replicas_;
};

TEST_P(DivergenceTest, OnlyTheAlteredReplicaDiverges) {
  const bool is_leader = GetParam();
  const std::uint64_t leader = replicas_.Leader();
  for (int i = 0; i < 25; ++i) {
    replicas_.Put(leader, "key" + std::to_string(i % 7), std::to_string(i));
  }
  EXPECT_TRUE(replicas_.diverged().empty());
  const std::uint64_t altered = leader % 3 + 1;
  AlterOneValue(replicas_.files(altered).image);
  replicas_.Restart(altered);
  replicas_.Put(leader, "more", "value");  // the follower learns of the leader
  const Index before = replicas_.replica(leader).machine().applied_index();
  if (is_leader) {
    replicas_.Call(leader, TransferLeadership{NodeId{altered}});
    ASSERT_EQ(replicas_.replica(altered).node().role(), Role::kLeader);
    replicas_.Run(Milliseconds(300));
  }
  for (std::uint64_t i = 0; i < 2 * kInterval && replicas_.diverged().empty(); ++i) {
    replicas_.Submit(leader, PutCommand("more", "value"));
    replicas_.Run(Milliseconds(10));  // never idle
  }
  ASSERT_EQ(replicas_.diverged().size(), 1u);
  EXPECT_EQ(replicas_.diverged().begin()->first, altered);
  // The first entry of a term is compared too.
  const std::uint64_t found =
      is_leader ? before.value + 1 : (before.value / kInterval + 1) * kInterval;
  EXPECT_NE(replicas_.diverged().begin()->second.find("index " + std::to_string(found) + ":"),
            std::string::npos)
      << replicas_.diverged().begin()->second << ", altered at " << before.value;
  // The others keep serving, and the diverged replica never replies again.
  replicas_.Isolate(altered);
  const std::uint64_t next = replicas_.Leader();
  EXPECT_NE(next, altered);
  replicas_.Put(next, "after", "that");
  replicas_.Submit(altered, Read{{"after"}});
  replicas_.Run(Seconds(3));
}

INSTANTIATE_TEST_SUITE_P(AsA, DivergenceTest, ::testing::Bool(),
                         [](const auto& each) { return each.param ? "Leader" : "Follower"; });

TEST(LostEntriesTest, AFollowerThatLostAcknowledgedEntriesStops) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  replicas.Put(leader, "a", "1");
  replicas.Put(leader, "a", "2");
  const std::uint64_t follower = leader % 3 + 1;
  replicas.Run(Seconds(1));
  replicas.files(follower).log.entries.pop_back();
  replicas.Restart(follower);
  replicas.Run(Seconds(1));
  ASSERT_EQ(replicas.diverged().size(), 1u);
  EXPECT_EQ(replicas.diverged().begin()->first, follower);
  replicas.Put(leader, "a", "3");
}

TEST(DivergenceOfTwoTest, NeitherStopsWithoutAMajority) {
  Replicas replicas(2, [](ReplicaConfig& config) {
    config.digest_interval = 1000;  // the restart replays no entry whose digest both have agreed on
    config.checkpoint_entries = 5;
  });
  std::uint64_t leader = replicas.Leader();
  for (int i = 0; i < 20; ++i) {
    replicas.Put(leader, "key", std::to_string(i));
  }
  AlterOneValue(replicas.files(leader % 2 + 1).image);
  replicas.Restart(leader % 2 + 1);
  leader = replicas.Leader();
  EXPECT_EQ(replicas.CallForRefusal(leader, PutCommand("key2", "")).reason,
            Reason::kDataInconsistent);
  EXPECT_TRUE(replicas.diverged().empty());
}

}  // namespace
}  // namespace lockstep
