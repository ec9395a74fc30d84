// Replicas whose index reaches its share of the memory limit.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/admission/ledger.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

class FullIndexTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kLimit = 1 << 20;
  static constexpr std::uint64_t kShare = kLimit / 16 * 9;

  RequestId SubmitKeys(int count) {
    kv::Transaction puts;
    while (std::ssize(puts.then) < count) {
      puts.then.emplace_back(kv::Put{"k" + std::to_string(keys_++), "v"});
    }
    return cluster_.Submit(leader_, kv::Transact{.transaction = std::move(puts)}, Seconds(30));
  }
  void FillTo(std::uint64_t bytes) {
    while (cluster_.StatusOf(leader_).index_bytes < bytes) {
      const RequestId id = SubmitKeys(100);
      cluster_.Run(Milliseconds(200));
      ASSERT_NE(cluster_.FindReply<kv::CommandResult>(id), nullptr);
    }
  }
  // Leaves the follower in the middle of an installation.
  void BeginInstallation() {
    cluster_.Put(leader_, "a", "old");
    cluster_.Run(Seconds(1));
    cluster_.Isolate(follower_);
    cluster_.Run(Seconds(3));
    for (int i = 0; i < 20; ++i) {
      cluster_.Put(leader_, "a", "new");
    }
    cluster_.StallInstallation();
    cluster_.Heal();
    cluster_.Run(Seconds(3));
    ASSERT_TRUE(cluster_.stalled_chunk().has_value());
  }
  RequestId ReadLocally() {
    return cluster_.Submit(
        follower_, Read{.keys = {"a"}, .consistency = Consistency::kSerializable}, Seconds(30));
  }
  std::string ValueOf(RequestId read) {
    return std::get<ReadResult>(cluster_.replies().at(read)).keys.at(0).value().value;
  }
  void Watch(const std::string& key) {
    cluster_.replica(follower_).Watch({1}, CreateWatch{.keys = {key, ""}}, cluster_.now());
  }
  MemoryHold Lend(std::uint64_t node, MemoryAccount account = MemoryAccount::kLargeResponses) {
    MemoryHold hold(cluster_.replica(node).memory().meter(account), kLimit);
    cluster_.Run(Milliseconds(10));
    return hold;
  }
  const kv::Machine& follower() { return cluster_.replica(follower_).machine(); }

  Replicas cluster_{3, [](ReplicaConfig& config) {
                      config.memory_bytes_max = kLimit;
                      config.index_bytes_max = kShare;
                      config.limits.request_bytes_max = config.limits.value_bytes_max = 16 << 10;
                      config.limits.transaction_operations_max = 2000;
                      config.watch_limits.watches_max = 100;
                      config.checkpoint_entries = 7;
                      config.raft.entries_retained = 1;
                    }};
  const std::uint64_t leader_ = cluster_.Leader();
  const std::uint64_t follower_ = leader_ == 1 ? 2 : 1;
  int keys_ = 0;
};

TEST_F(FullIndexTest, ABurstOfWritesFillsTheIndexAndNoMore) {
  cluster_.SetFreeBytes(leader_, 1 << 30);
  RequestId last;
  for (int i = 0; i < 60; ++i) {
    last = SubmitKeys(100);
  }
  cluster_.Run(Seconds(5));
  EXPECT_EQ(cluster_.RefusalOf(last), Reason::kNoSpace);
  EXPECT_TRUE(cluster_.StatusOf(leader_).short_of_space);
  EXPECT_LE(cluster_.StatusOf(follower_).index_bytes, kShare + kLimit / 32);
}

TEST_F(FullIndexTest, WritesWaitForHistoryToBeErased) {
  cluster_.SetFreeBytes(leader_, 1 << 30);
  for (int round = 0; round < 4; ++round) {
    std::vector<RequestId> writes(15);
    std::ranges::generate(writes, [this] { return SubmitKeys(100); });
    cluster_.Run(Seconds(1));
    for (const RequestId id : writes) {
      ASSERT_NE(cluster_.FindReply<kv::CommandResult>(id), nullptr) << "round " << round;
    }
    cluster_.Call(leader_,
                  kv::Transact{.transaction = {{}, {kv::DeleteRange{{"k", "l"}, true}}, {}}});
  }
  EXPECT_LE(cluster_.StatusOf(follower_).index_bytes, kShare);
}

TEST_F(FullIndexTest, ALeaseIsRevokedWhileWritesWaitForHistory) {
  FillTo(kShare * 3 / 4);
  cluster_.Call(leader_,
                kv::Transact{.transaction = {{}, {kv::DeleteRange{{"k", "l"}, true}}, {}}});
  cluster_.Put(leader_, "a", "v");
  cluster_.Isolate(leader_);  // so nothing is erased
  SubmitKeys(2000);
  const auto last = [this] { return cluster_.replica(leader_).node().log().last_index(); };
  const Index before = last();
  SubmitKeys(1);
  EXPECT_EQ(last(), before);
  cluster_.Submit(leader_, kv::RevokeLease{{1}});
  EXPECT_EQ(last(), before.Next());
}

TEST_F(FullIndexTest, ALeaseIsRevokedWhileWritesWaitForTheLastOfTheIndex) {
  FillTo(kShare - kShare / 8);
  cluster_.Isolate(leader_);  // so nothing is applied
  const auto last = [this] { return cluster_.replica(leader_).node().log().last_index(); };
  const Index before = last();
  SubmitKeys(100);
  SubmitKeys(300);
  cluster_.Submit(leader_, kv::GrantLease{.time_to_live = Seconds(10)});
  EXPECT_EQ(last().value, before.value + 1);
  cluster_.Submit(leader_, kv::RevokeLease{{1}});
  EXPECT_EQ(last().value, before.value + 2);
}

TEST(UnappliedPutsTest, ABurstWaitsOutsideTheLogAndLetsOtherCommandsPass) {
  Replicas cluster(3, [](ReplicaConfig& config) {
    config.memory_bytes_max = 1 << 20;  // admits about 450 puts
    config.limits.transaction_operations_max = 200;
  });
  const std::uint64_t leader = cluster.Leader();
  cluster.Put(leader, "a", "v");
  const auto last = [&] { return cluster.replica(leader).node().log().last_index().value; };
  const std::uint64_t before = last();
  kv::Transaction puts;
  while (puts.then.size() < 200) {
    puts.then.emplace_back(kv::Put{"k" + std::to_string(puts.then.size()), "v"});
  }
  cluster.Isolate(leader);  // so nothing is applied
  std::vector<RequestId> writes(10);
  std::ranges::generate(writes, [&] {
    return cluster.Submit(leader, kv::Transact{.transaction = puts}, Seconds(30));
  });
  EXPECT_EQ(last(), before + 3);
  cluster.Submit(leader, kv::RevokeLease{{1}});
  EXPECT_EQ(last(), before + 4);
  cluster.Heal();
  cluster.Run(Seconds(10));
  for (const RequestId id : writes) {
    EXPECT_NE(cluster.FindReply<kv::CommandResult>(id), nullptr);
  }
}

TEST_F(FullIndexTest, OneTransactionCannotExceedTheLimit) {
  FillTo(kShare * 3 / 4);
  EXPECT_EQ(cluster_.RefusalOf(SubmitKeys(2000)), Reason::kNoSpace);
  EXPECT_TRUE(cluster_.Put(leader_, "a", "v").succeeded);
}

TEST_F(FullIndexTest, DeletingAllKeysTakesOnlyTheReserve) {
  FillTo(kShare * 3 / 4);
  const MemoryLedger& ledger = cluster_.replica(follower_).memory();
  const auto used = [&] {
    return ledger.used(MemoryAccount::kData) + ledger.used(MemoryAccount::kRaft);
  };
  const std::uint64_t before = used();
  cluster_.StallCheckpoints(follower_);
  cluster_.Call(leader_,
                kv::Transact{.transaction = {{}, {kv::DeleteRange{{"k", "l"}, true}}, {}}});
  cluster_.Run(Seconds(1));
  EXPECT_EQ(follower().key_count(), 0U);
  EXPECT_LT(used(), before + kLimit / 8);  // the last batch is not packed
}

TEST_F(FullIndexTest, ApplyingWaitsUntilLentMemoryIsReturned) {
  MemoryHold unread = Lend(follower_);
  cluster_.Put(leader_, "a", "v");
  cluster_.Run(Seconds(2));
  EXPECT_EQ(follower().key_count(), 0U);
  unread.Resize(0);
  cluster_.Run(Milliseconds(30));
  EXPECT_EQ(follower().key_count(), 1U);
}

TEST_F(FullIndexTest, MemoryThatIsNotReturnedStopsNoMember) {
  const MemoryHold connections = Lend(leader_, MemoryAccount::kConnections);
  const MemoryHold unread = Lend(follower_);
  EXPECT_TRUE(cluster_.Put(leader_, "a", "v").succeeded);
  cluster_.Run(Seconds(4));
  EXPECT_EQ(follower().key_count(), 1U);
}

TEST_F(FullIndexTest, ALeaderThatCannotApplyBoundsItsLog) {
  MemoryHold unread = Lend(leader_);
  RequestId last;
  for (int i = 0; i < 100; ++i) {
    last = cluster_.Forward(follower_, PutCommand("a", std::string(10'000, 'v')), Seconds(30));
    cluster_.Run(Milliseconds(10));
  }
  EXPECT_LT(cluster_.StatusOf(leader_).log_bytes, kLimit / 4);
  unread.Resize(0);
  cluster_.Run(Seconds(3));
  EXPECT_NE(cluster_.FindReply<kv::CommandResult>(last), nullptr);
}

TEST_F(FullIndexTest, AFollowerWithAFullLogCollectsFewRowsForItsCheckpoints) {
  cluster_.RestartWith(follower_, [](ReplicaConfig& config) { config.slice_units = 16; });
  cluster_.Run(Seconds(1));
  MemoryHold unread = Lend(follower_);  // the log grows, and nothing is applied
  for (int i = 0; i < 100; ++i) {
    SubmitKeys(10);
    cluster_.Run(Milliseconds(10));
  }
  for (int i = 0; i < 20; ++i) {
    cluster_.Put(leader_, "a", std::string(10'000, 'v'));
  }
  const MemoryLedger& ledger = cluster_.replica(follower_).memory();
  const std::uint64_t full = ledger.used(MemoryAccount::kRaft);
  ASSERT_GT(full, ledger.Minimum(MemoryAccount::kRaft));

  cluster_.StallCheckpoints(follower_);
  unread.Resize(0);
  cluster_.Run(Seconds(1));
  EXPECT_GT(follower().key_count(), 0U);
  EXPECT_LT(ledger.used(MemoryAccount::kRaft), full + kLimit / 24);

  cluster_.FinishCheckpoints(follower_);
  cluster_.Run(Seconds(3));
  EXPECT_EQ(follower().key_count(), 1001U);
}

TEST_F(FullIndexTest, ASmallIndexServesReadsDuringAnInstallation) {
  BeginInstallation();
  EXPECT_EQ(ValueOf(ReadLocally()), "old");
}

TEST_F(FullIndexTest, AReadThatArrivesDuringTheReplayNeedsNoLeaderAfterIt) {
  cluster_.StallCheckpoints(follower_);
  cluster_.Put(leader_, "a", "old");
  cluster_.Run(Seconds(1));
  cluster_.Restart(follower_);
  MemoryHold unread = Lend(follower_);  // delays the replay
  cluster_.Run(Seconds(1));
  ASSERT_TRUE(cluster_.StatusOf(follower_).is_replaying);
  cluster_.Isolate(follower_);
  const RequestId read = ReadLocally();
  unread.Resize(0);
  cluster_.Run(Milliseconds(100));
  ASSERT_TRUE(cluster_.HasReply(read));
  EXPECT_EQ(ValueOf(read), "old");
}

TEST_F(FullIndexTest, ALargeIndexIsUnloadedAndReadsAndWatchesWait) {
  FillTo(kShare * 3 / 4);
  Watch("a");
  BeginInstallation();
  EXPECT_EQ(follower().store().history().bytes(), 0U);
  EXPECT_GE(cluster_.replica(follower_).memory().used(MemoryAccount::kData), kShare);
  const RequestId read = ReadLocally();
  EXPECT_FALSE(cluster_.HasReply(read));
  cluster_.FinishInstallation(follower_, /*rejects=*/false);
  cluster_.Run(Seconds(2));
  EXPECT_EQ(ValueOf(read), "new");
  std::size_t events = 0;
  for (const WatchResponse& response : cluster_.watch_responses()) {
    const auto* sent = std::get_if<WatchEvents>(&response.said);
    events += sent == nullptr ? 0 : sent->events.size();
  }
  EXPECT_EQ(events, 21U);
  EXPECT_LT(cluster_.replica(follower_).memory().used(MemoryAccount::kData), kShare);
}

TEST_F(FullIndexTest, ARejectedSnapshotLeavesAllAppliedEntries) {
  FillTo(kShare * 3 / 4);
  BeginInstallation();
  const kv::Summary before = follower().summary();
  const RequestId read = ReadLocally();
  cluster_.FinishInstallation(follower_, /*rejects=*/true);
  EXPECT_EQ(follower().summary(), before);
  EXPECT_EQ(ValueOf(read), "old");
  cluster_.Run(Seconds(20));
  EXPECT_EQ(follower().summary(), cluster_.replica(leader_).machine().summary());
}

TEST_F(FullIndexTest, AWatchOfALongKeyCountsAsSeveral) {
  for (int i = 0; i < 20; ++i) {
    Watch(std::string(4000, 'k'));
  }
  cluster_.Run(Milliseconds(10));
  EXPECT_TRUE(std::holds_alternative<WatchCreated>(cluster_.watch_responses().front().said));
  EXPECT_TRUE(std::holds_alternative<WatchRefused>(cluster_.watch_responses().back().said));
  EXPECT_GT(cluster_.StatusOf(follower_).index_bytes, 90'000U)
      << "they share the limit of the index";
  cluster_.replica(follower_).EndWatch({1});
  cluster_.Run(Milliseconds(10));
  EXPECT_EQ(cluster_.replica(follower_).memory().used(MemoryAccount::kData), 0U);
}

}  // namespace
}  // namespace lockstep
