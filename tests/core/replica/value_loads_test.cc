// Replicas that cache no values: only the requests that need a value wait for its load.

#include "core/replica/value_loads.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "core/kv/mvcc/needed_values.h"
#include "core/replica/requests.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

void CacheNothing(ReplicaConfig& config) {
  config.cache_bytes = 0;
  config.checkpoint_entries = 1;
  config.large_read_bytes = 100;
  config.large_reads_bytes_max = 1000;
}

class ValueLoadsTest : public testing::Test {
 protected:
  ValueLoadsTest() {
    cluster_.Put(leader_, "small", "old");
    cluster_.Put(leader_, "large", std::string(600, 'v'));
    cluster_.Run(Seconds(1));
  }

  RequestId Get(const char* key, std::uint64_t client = 0) {
    const RequestId id =
        cluster_.Submit(leader_, Read{.keys = {key}}, Seconds(5), false, false, {}, client);
    cluster_.Run(Milliseconds(20));
    return id;
  }
  std::string ValueOf(RequestId id) {
    return std::get<ReadResult>(cluster_.replies().at(id)).keys.at(0).value().value;
  }
  RequestId Overwrite(const char* value, bool wants_previous) {
    const RequestId id = cluster_.Submit(
        leader_, kv::Transact{.transaction = {{}, {kv::Put{"small", value, !wants_previous}}, {}}},
        Seconds(30));
    cluster_.Run(Milliseconds(20));
    return id;
  }
  Replica& leader() { return cluster_.replica(leader_); }

  Replicas cluster_{3, CacheNothing};
  const std::uint64_t leader_ = cluster_.Leader();
};

TEST_F(ValueLoadsTest, AReadWaitsForItsValueWhileWritesAndCompactionContinue) {
  cluster_.StallLoads();
  const RequestId read = Get("small");
  EXPECT_FALSE(cluster_.HasReply(read));
  EXPECT_TRUE(cluster_.HasReply(Overwrite("new", false)));
  cluster_.Call(leader_, kv::Compact{leader().machine().revision()});
  cluster_.Run(Seconds(1));
  cluster_.FinishLoads(leader_);
  EXPECT_EQ(ValueOf(read), "new");
  EXPECT_FALSE(cluster_.has_lost_value());
  EXPECT_EQ(leader().GetSizes().value_sets, 0U);
}

TEST_F(ValueLoadsTest, AWriteIsStuckOnlyIfItsLoadStalls) {
  cluster_.StallLoads();
  const RequestId write = Overwrite("new", true);
  ASSERT_FALSE(cluster_.HasReply(write));
  EXPECT_FALSE(leader().MayBeStuck(write));
  cluster_.Run(leader().node().config().election_timeout * 2);
  EXPECT_TRUE(leader().MayBeStuck(write));
}

TEST(ReadMemoryTest, AListThatCannotFitIsRefusedAndAGetIsNot) {
  Replicas single(1, [](ReplicaConfig& config) {
    CacheNothing(config);
    config.exclusive_read_bytes = 100'000;
    config.read_and_index_bytes_max = 2'000'000;
  });
  const std::uint64_t leader = single.Leader();
  single.Put(leader, "a", std::string(1'000'000, 'v'));
  single.Run(Seconds(1));
  const auto is_refused = [&](kv::KeyRange keys, bool is_buffered) {
    const auto reply = single.Call(
        leader,
        Read{.keys = {}, .range = kv::Range{.keys = std::move(keys)}, .is_buffered = is_buffered});
    return !std::holds_alternative<ReadResult>(reply) &&
           std::get<Refusal>(reply).reason == Reason::kResponseTooLarge;
  };
  EXPECT_FALSE(is_refused({"a", "b"}, false));
  EXPECT_TRUE(is_refused({"a", "b"}, true));
  EXPECT_FALSE(is_refused({"a", ""}, true));
  EXPECT_EQ(single.replica(leader).GetSizes().large_reads, 0U);
}

TEST_F(ValueLoadsTest, AnEntryWaitsForItsValueAndTheLeaderStays) {
  const Term term = leader().node().current_term();
  cluster_.StallLoads();
  const RequestId put = Overwrite("new", true);
  cluster_.Run(Seconds(10));
  EXPECT_TRUE(leader().is_applying());
  EXPECT_FALSE(cluster_.HasReply(put));
  cluster_.FinishLoads(leader_);
  const auto& result =
      std::get<kv::TransactionResult>(std::get<kv::CommandResult>(cluster_.replies().at(put)));
  EXPECT_EQ(std::get<kv::PutResult>(result.results.at(0)).previous.value().value, "old");
  EXPECT_EQ(leader().node().current_term(), term);
}

TEST_F(ValueLoadsTest, ARetryAfterItsSessionsCloseDoesNotJoinTheUnappliedEntry) {
  const auto opened = cluster_.Call(leader_, kv::OpenSession{Seconds(60)});
  const SessionId session =
      std::get<kv::SessionOpened>(std::get<kv::CommandResult>(opened)).session;
  const kv::Transact put{
      .session = session, .sequence = 1, .transaction = {{}, {kv::Put{"other", "v"}}, {}}};
  cluster_.StallLoads();
  Overwrite("new", true);
  cluster_.Submit(leader_, put);
  cluster_.Submit(leader_, kv::CloseSession{session});
  cluster_.Run(Milliseconds(100));
  const RequestId retry = cluster_.Submit(leader_, put);
  cluster_.FinishLoads(leader_);
  cluster_.Run(Milliseconds(100));
  EXPECT_EQ(std::get<Reason>(std::get<kv::CommandResult>(cluster_.replies().at(retry))),
            Reason::kUnknownSession);
}

TEST(ProposedCommandsTest, ARetryJoinsNoEntryOfAnEarlierTerm) {
  const kv::TransactView command{.session = {1}, .sequence = 1};
  raft::Log log({}, {});
  log.Append({.index = {1}, .term = {1}});
  ProposedCommands proposed;
  proposed.Add(command, {}, log.last());
  EXPECT_TRUE(proposed.Find(command, {}, log, {}).has_value());
  log.Append({.index = {2}, .term = {3}});
  EXPECT_FALSE(proposed.Find(command, {}, log, {}).has_value());
}

TEST_F(ValueLoadsTest, CompactionWaitsForAWatchThatLoadsAPreviousValue) {
  leader().Watch({1}, CreateWatch{.keys = {"small"}, .start = {}, .with_previous = true},
                 cluster_.now());
  cluster_.StallLoads();
  Overwrite("new", false);
  Overwrite("newer", false);
  const RequestId compact = cluster_.Submit(leader_, kv::Compact{leader().machine().revision()});
  cluster_.Run(Milliseconds(100));
  EXPECT_FALSE(cluster_.HasReply(compact));
  cluster_.FinishLoads(leader_);
  cluster_.Run(Milliseconds(100));
  EXPECT_TRUE(cluster_.HasReply(compact));
  std::vector<std::string> previous;
  for (const WatchResponse& response : cluster_.watch_responses()) {
    ASSERT_FALSE(std::holds_alternative<WatchCanceled>(response.said));
    if (const auto* events = std::get_if<WatchEvents>(&response.said)) {
      for (const auto& event : events->events) previous.push_back(event->previous.value().value);
    }
  }
  EXPECT_EQ(previous, (std::vector<std::string>{"old", "new"}));
}

TEST_F(ValueLoadsTest, WritesDoNotOutrunAWatchThatLoads) {
  Replicas single(1, [](ReplicaConfig& config) {
    CacheNothing(config);
    config.watch_limits.versions_at_once = 16;
  });
  single.Leader();
  single.Put(1, "k", "old");
  single.replica(1).Watch({1}, CreateWatch{.keys = {"k"}, .start = {}, .with_previous = true},
                          single.now());
  single.StallLoads();
  const Revision before = single.replica(1).machine().revision();
  for (int i = 0; i < 20; ++i) {
    single.Submit(1, kv::Transact{.transaction = {{}, {kv::Put{"k", "new", true}}, {}}});
  }
  EXPECT_EQ(single.replica(1).machine().revision().value, before.value + 6);
  single.FinishLoads(1);
  single.Run(Milliseconds(200));
  EXPECT_EQ(single.replica(1).machine().revision().value, before.value + 20);
}

TEST_F(ValueLoadsTest, AValueThatTheDiskLacksStopsTheNode) {
  std::erase_if(cluster_.files(leader_).image.rows,
                [](const kv::Row& row) { return row.id < kv::kKeyRowsEnd; });
  EXPECT_FALSE(cluster_.HasReply(Get("small")));
  EXPECT_TRUE(cluster_.has_lost_value());
}

TEST_F(ValueLoadsTest, AValueThatASnapshotHasReplacedIsNotLost) {
  const kv::Machine& machine = leader().machine();
  ValueLoads loads;
  ValueLoads::Work work(&loads, machine.store().history(), {}, {});
  kv::TransactionResult result;
  const kv::Transaction get{{}, {kv::Get{"small"}}, {}};
  const kv::TransactionView view(get);
  const auto task = machine.store().Read(view, work, &result);
  work.RequestValues();
  const auto miss = [&] { loads.Loaded({loads.TakeWanted().at(0), {Bytes()}}); };
  loads.SetInstalling(true);
  miss();
  miss();
  EXPECT_FALSE(loads.has_lost_value());
  loads.SetInstalling(false);
  miss();
  EXPECT_TRUE(loads.has_lost_value());
}

TEST_F(ValueLoadsTest, TheValuesOfLaterEntriesAreLoadedTogether) {
  Replicas single(1, [](ReplicaConfig& config) {
    CacheNothing(config);
    config.cache_bytes = 1000;
  });
  single.Leader();
  for (const char* key : {"a", "b", "c", "d"}) single.Put(1, key, "old");
  single.Put(1, "evicts", std::string(2000, 'v'));
  single.StallLoads();
  RequestId last;
  for (const char* key : {"a", "b", "c", "d"}) last = single.Submit(1, PutCommand(key, "new"));
  const std::uint64_t loads = single.loads();
  single.FinishLoads(1);
  single.Run(Milliseconds(50));
  EXPECT_TRUE(single.HasReply(last));
  EXPECT_EQ(single.loads() - loads, 2U) << "one for the first entry, one for the other three";
}

TEST_F(ValueLoadsTest, LargeReadsWaitAndNoClientTakesMoreThanItsShare) {
  const RequestId first = Get("large", 7);
  const RequestId second = Get("large", 7);
  EXPECT_TRUE(cluster_.HasReply(first));
  EXPECT_FALSE(cluster_.HasReply(second));
  EXPECT_TRUE(cluster_.HasReply(Get("small", 7)));
  // Gets may use three times the budget, and each client counts with half of it.
  for (std::uint64_t client = 8; client <= 12; ++client) {
    EXPECT_TRUE(cluster_.HasReply(Get("large", client)));
  }
  const RequestId third = Get("large", 13);
  EXPECT_FALSE(cluster_.HasReply(third)) << "the budget is used up";
  EXPECT_TRUE(leader().awaits_taken_responses());

  leader().ResponseTaken(first);
  cluster_.Run(Milliseconds(20));
  ASSERT_NE(cluster_.HasReply(second), cluster_.HasReply(third));
  leader().ResponseTaken(cluster_.HasReply(second) ? second : third);
  cluster_.Run(Milliseconds(20));
  EXPECT_EQ(ValueOf(second), ValueOf(third));
}

TEST_F(ValueLoadsTest, StalledClientsDoNotHoldUpAModestRead) {
  cluster_.Put(leader_, "modest", std::string(200, 'v'));
  ASSERT_TRUE(cluster_.HasReply(Get("large", 7)));
  ASSERT_TRUE(cluster_.HasReply(Get("large", 8)));
  EXPECT_TRUE(cluster_.HasReply(Get("modest", 9)));
  EXPECT_FALSE(cluster_.HasReply(Get("modest", 9))) << "one at a time";
}

TEST_F(ValueLoadsTest, ASortByValueIsMeasuredInBothBranchesWithoutLoading) {
  const kv::Store& store = leader().machine().store();
  kv::Range range{.keys = {"a", "z"}, .target = kv::SortTarget::kValue};
  EXPECT_TRUE(kv::SortsTooManyValues(store, kv::Transaction{{}, {}, {range}}, 602));
  EXPECT_FALSE(kv::SortsTooManyValues(store, kv::Transaction{{}, {}, {range}}, 603));
  range.target = kv::SortTarget::kModRevision;
  EXPECT_FALSE(kv::SortsTooManyValues(store, kv::Transaction{{}, {}, {range}}, 602));
}

TEST_F(ValueLoadsTest, WritesWaitBehindASlowCheckpoint) {
  Replicas single(1, [](ReplicaConfig& config) {
    CacheNothing(config);
    config.backlog_bytes_max = 500;
  });
  single.Leader();
  single.StallCheckpoints(1);
  single.Put(1, "a", "starts a checkpoint");
  single.Put(1, "b", std::string(600, 'v'));
  EXPECT_EQ(single.CallForRefusal(1, PutCommand("c", "v")).text,
            "the request has waited too long; reason: checkpoint");
  EXPECT_TRUE(std::holds_alternative<ReadResult>(single.Call(1, Read{.keys = {"b"}})));
}

TEST(IndexLimitTest, HistoryIsCompactedBeforePutsAreRefused) {
  Replicas single(1, [](ReplicaConfig& config) {
    config.index_bytes_max = 8000;
    config.segment_bytes = 1000;
  });
  single.Leader();
  const auto put = [&](const std::string& key) {
    single.SetFreeBytes(1, std::uint64_t{1} << 40);
    return !std::holds_alternative<Refusal>(single.Call(1, PutCommand(key, "v")));
  };
  for (int i = 0; i < 300; ++i) ASSERT_TRUE(put("same")) << i;
  EXPECT_GT(single.replica(1).machine().store().history().compacted(), Revision{100});
  int keys = 0;
  while (keys < 300 && put(std::to_string(keys))) ++keys;
  EXPECT_GT(keys, 15);
  EXPECT_LT(keys, 60);

  // The tombstones of this delete can be compacted only after another revision.
  single.Call(1, kv::Transact{.transaction = {{}, {kv::DeleteRange{{"0", "z"}, true}}, {}}});
  for (int i = 0; i < 3; ++i) {
    single.SetFreeBytes(1, std::uint64_t{1} << 40);
    single.Run(Seconds(1));
  }
  EXPECT_TRUE(put("again"));
}

TEST(ReadMemoryTest, ANearlyFullIndexKeepsHistoryForPaginatedReads) {
  Replicas single(1, [](ReplicaConfig& config) {
    config.index_bytes_max = 80'000;
    config.segment_bytes = 1000;
  });
  single.Leader();
  const kv::History& history = single.replica(1).machine().store().history();
  for (int key = 0; history.reserved_bytes() < 71'000; ++key) {
    single.Put(1, std::to_string(key), "v");
  }
  for (int i = 0; i < 200; ++i) {
    single.Put(1, "0", "v");
    ASSERT_LT(history.reserved_bytes(), 80'000U);
  }
  single.Run(Seconds(5));
  EXPECT_GT(single.replica(1).machine().revision().value, history.compacted().value + 10);
}

}  // namespace
}  // namespace lockstep
