// Requests on many keys run in slices, one per step, and no client sees a partial result.

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

constexpr std::uint64_t kKeys = 200;
constexpr std::uint64_t kSlice = 8;
const kv::KeyRange kAll = {"key", "kez"};
const kv::Range kAllByValue = {
    .keys = kAll, .order = kv::SortOrder::kAscending, .target = kv::SortTarget::kValue};

class SlicesTest : public testing::Test {
 protected:
  SlicesTest() {
    cluster_.Call(leader_, kv::GrantLease{{1}, Seconds(3600)});
    for (std::uint64_t i = 0; i < kKeys; ++i) {
      const kv::Put put{"key" + std::to_string(1000 + i), std::to_string(2000 - i), true, {1}};
      cluster_.Call(leader_, kv::Transact{.transaction = {{}, {put}, {}}});
    }
    cluster_.Run(Seconds(1));
    filled_ = leader().machine().revision();
  }

  RequestId Start(decltype(Request::body) body) {
    return cluster_.Submit(leader_, std::move(body), Seconds(600));
  }
  RequestId StartRead(kv::Range range) {
    return Start(Read{.keys = {}, .consistency = Consistency::kSerializable, .range = range});
  }
  // Each step takes 10 ms here. Returns how many there were.
  int Await(RequestId id) {
    int steps = 0;
    for (; !cluster_.HasReply(id) && steps < 10'000; ++steps) cluster_.Run(Milliseconds(10));
    return steps;
  }
  const ReadResult& ResultOf(RequestId id) {
    Await(id);
    return std::get<ReadResult>(cluster_.replies().at(id));
  }
  void RunUntilMidEntry() {
    for (int i = 0; i < 100 && !leader().machine().is_applying(); ++i) {
      cluster_.Run(Milliseconds(10));
    }
    ASSERT_TRUE(leader().machine().is_applying());
  }
  void CompactAll() {
    Await(Start(PutCommand("other", "v")));
    Await(Start(kv::Compact{leader().machine().revision()}));
  }
  Replica& leader() { return cluster_.replica(leader_); }

  Replicas cluster_{3, [](ReplicaConfig& config) {
                      config.slice_units = kSlice;
                      config.checkpoint_entries = 4;
                      config.audits = true;
                    }};
  const std::uint64_t leader_ = cluster_.Leader();
  Revision filled_;
};

TEST_F(SlicesTest, EveryKindOfLargeRequestTakesManyStepsAndTheLeaderStays) {
  const Term term = leader().node().current_term();
  const kv::Condition all_exist{
      .key = kAll.key, .target = kv::Target::kVersion, .value = {}, .number = 1, .end = kAll.end};
  const kv::Range sorted{.keys = kAll,
                         .limit = 1,
                         .order = kv::SortOrder::kAscending,
                         .target = kv::SortTarget::kValue};
  const std::vector<decltype(Request::body)> requests = {
      Read{.keys = {}, .range = kv::Range{.keys = kAll}},
      Read{.keys = {}, .range = sorted},
      Read{.keys = {}, .transaction = kv::Transaction{{all_exist}, {}, {}}},
      Read{.keys = {}, .lease = LeaseId{1}},
      kv::Transact{.transaction = {{all_exist}, {kv::Put{"other", "v"}}, {}}},
      kv::RevokeLease{{1}}};
  for (std::size_t i = 0; i < requests.size(); ++i) {
    const RequestId id = Start(requests[i]);
    EXPECT_GT(Await(id), 4) << i;
    EXPECT_FALSE(std::holds_alternative<Refusal>(cluster_.replies().at(id))) << i;
  }
  EXPECT_EQ(leader().machine().key_count(), 1U);
  EXPECT_EQ(leader().node().current_term(), term);
  EXPECT_LE(cluster_.max_work().applied, kSlice);
  EXPECT_LE(cluster_.max_work().read, 2 * kSlice);
}

TEST_F(SlicesTest, ADeleteIsAtomicToReadsStatusAndWatches) {
  leader().Watch({1}, CreateWatch{.keys = kAll, .start = {}}, cluster_.now());
  const kv::Summary before = leader().machine().summary();
  const RequestId removal = Start(kv::Transact{.transaction = {{}, {kv::DeleteRange{kAll}}, {}}});
  while (leader().machine().store().size() > kKeys / 2) cluster_.Run(Milliseconds(10));
  ASSERT_FALSE(cluster_.HasReply(removal));

  const Status status = leader().GetStatus(cluster_.now());
  EXPECT_EQ(status.summary, before);
  EXPECT_EQ(status.keys, kKeys);
  const RequestId first = StartRead({.keys = {"key1000"}});
  ASSERT_TRUE(cluster_.HasReply(first));
  EXPECT_EQ(ResultOf(first).range.count, 1U);
  const RequestId all = StartRead({.keys = kAll});
  const RequestId lease =
      Start(Read{.keys = {}, .consistency = Consistency::kSerializable, .lease = LeaseId{1}});
  EXPECT_EQ(ResultOf(all).revision, filled_);
  EXPECT_EQ(ResultOf(all).range.found.size(), kKeys);
  EXPECT_EQ(ResultOf(all).range.count, kKeys);
  EXPECT_EQ(ResultOf(lease).leases.at(0).keys.size(), 0U);

  cluster_.Run(Seconds(5));
  ASSERT_EQ(cluster_.watch_responses().size(), 2U);
  EXPECT_EQ(std::get<WatchEvents>(cluster_.watch_responses()[1].said).events.size(), kKeys);
  EXPECT_LE(cluster_.max_work().watched, kSlice);
}

TEST_F(SlicesTest, ARestartInTheMiddleOfAnEntryAppliesAllOfIt) {
  leader().RequestCheckpoint(cluster_.now());
  cluster_.Run(Milliseconds(20));
  Start(kv::RevokeLease{{1}});
  RunUntilMidEntry();
  leader().RequestCheckpoint(cluster_.now());
  EXPECT_TRUE(leader().defers_checkpoint());
  cluster_.Run(Milliseconds(20));
  cluster_.Restart(leader_);
  EXPECT_EQ(leader().machine().key_count(), kKeys);
  cluster_.Run(Seconds(10));
  EXPECT_EQ(leader().machine().key_count(), 0U);
  EXPECT_EQ(leader().machine().revision(), filled_.Next());
  EXPECT_TRUE(cluster_.diverged().empty());
}

TEST_F(SlicesTest, AForwardReplyThatArrivesMidEntryGivesAnUnknownOutcome) {
  const std::uint64_t follower = leader_ % 3 + 1;
  const RequestId id = cluster_.Submit(
      follower, kv::Transact{.transaction = {{}, {kv::DeleteRange{kAll}}, {}}}, Seconds(600), true);
  std::vector<raft::Message> late;
  while (!cluster_.network().empty()) {
    if (std::holds_alternative<raft::ForwardReply>(cluster_.network().front().body)) {
      late.push_back(cluster_.network().front());
      cluster_.network().pop_front();
    }
    cluster_.DeliverNext();
  }
  ASSERT_EQ(late.size(), 1U);
  cluster_.Run(Milliseconds(150));
  ASSERT_TRUE(cluster_.replica(follower).machine().is_applying());
  cluster_.network().push_back(late.front());
  Await(id);
  EXPECT_EQ(cluster_.RefusalOf(id), Reason::kTimedOut);
}

TEST_F(SlicesTest, WritesAndShortReadsPassALongRead) {
  const RequestId list = StartRead(kAllByValue);
  Await(Start(PutCommand("key1199", "9")));
  EXPECT_EQ(ResultOf(StartRead({.keys = {"key1199"}})).range.found.at(0).value, "9");
  ASSERT_FALSE(cluster_.HasReply(list));
  EXPECT_EQ(ResultOf(list).revision, filled_);
  EXPECT_EQ(ResultOf(list).range.found.at(0).key, "key1199");
  EXPECT_EQ(ResultOf(list).range.found.at(0).value, "1801");
}

TEST_F(SlicesTest, AComparisonOfARangeSeesOneRevision) {
  const kv::Condition unchanged{
      .key = kAll.key, .target = kv::Target::kVersion, .value = {}, .number = 1, .end = kAll.end};
  const RequestId read = Start(Read{.keys = {},
                                    .consistency = Consistency::kSerializable,
                                    .transaction = kv::Transaction{{unchanged}, {}, {}}});
  const RequestId put = Start(PutCommand("key1199", "again"));
  while (!cluster_.HasReply(put) && cluster_.DeliverNext()) {
  }
  ASSERT_TRUE(cluster_.HasReply(put));
  ASSERT_FALSE(cluster_.HasReply(read));
  EXPECT_TRUE(ResultOf(read).transaction.succeeded);
}

TEST_F(SlicesTest, ClientsTakeTurnsWithLongReads) {
  const auto list = [this](std::uint64_t client, std::uint64_t limit) {
    return cluster_.Submit(leader_,
                           Read{.keys = {}, .range = kv::Range{.keys = kAll, .limit = limit}},
                           Seconds(600), false, false, {}, client);
  };
  const RequestId first = list(1, 0);
  for (int i = 0; i < 20; ++i) list(1, 0);
  Await(list(2, kKeys / 4));
  EXPECT_FALSE(cluster_.HasReply(first));
}

TEST_F(SlicesTest, AReadThatHasStartedMayOutlastItsFirstDeadline) {
  const auto list = [this](std::uint64_t id, Duration running) {
    cluster_.Offer(leader_,
                   {.id = {id},
                    .deadline = cluster_.now() + Milliseconds(50),
                    .body = Read{.keys = {}, .range = kv::Range{.keys = kAll}},
                    .running_deadline = cluster_.now() + running},
                   cluster_.now());
    Await({id});
    return std::holds_alternative<ReadResult>(cluster_.replies().at({id}));
  };
  EXPECT_FALSE(list(9001, Milliseconds(100)));
  EXPECT_TRUE(list(9002, Seconds(10)));
}

TEST_F(SlicesTest, ACanceledReadStopsItsWork) {
  const RequestId list = StartRead({.keys = kAll});
  EXPECT_FALSE(leader().MayBeStuck(list));
  leader().Cancel(list, cluster_.now());
  EXPECT_EQ(Await(list), 1);
  EXPECT_EQ(cluster_.RefusalOf(list), Reason::kTimedOut);
  EXPECT_EQ(leader().GetSizes().confirmed_reads, 0U);
}

TEST_F(SlicesTest, AWriteBehindALargeDeleteIsNotStuck) {
  Start(kv::Transact{.transaction = {{}, {kv::DeleteRange{kAll}}, {}}});
  RunUntilMidEntry();
  const RequestId behind = Start(PutCommand("other", "v"));
  EXPECT_FALSE(leader().MayBeStuck(behind));
  Await(behind);
  cluster_.Isolate(leader_);
  const RequestId uncommitted = Start(PutCommand("other", "v"));
  EXPECT_TRUE(leader().MayBeStuck(uncommitted));
  leader().Cancel(uncommitted, cluster_.now());
  EXPECT_EQ(Await(uncommitted), 1);
}

TEST_F(SlicesTest, CompactionOvertakesAReadOnlyOnce) {
  const RequestId list = StartRead(kAllByValue);
  CompactAll();
  ASSERT_FALSE(cluster_.HasReply(list));
  const Revision restarted = leader().machine().revision();
  CompactAll();
  ASSERT_TRUE(cluster_.HasReply(list));
  EXPECT_EQ(ResultOf(list).revision, restarted);
  EXPECT_EQ(ResultOf(list).range.found.size(), kKeys);
}

TEST_F(SlicesTest, AReadOfARevisionThatIsCompactedMeanwhileFails) {
  const RequestId list = StartRead({.keys = kAll,
                                    .revision = filled_,
                                    .order = kv::SortOrder::kAscending,
                                    .target = kv::SortTarget::kValue});
  CompactAll();
  Await(list);
  EXPECT_EQ(std::get<kv::CommandResult>(cluster_.replies().at(list)),
            kv::CommandResult(Reason::kCompacted));
}

TEST_F(SlicesTest, ACheckpointBeginsBetweenEntriesThatAllPause) {
  const kv::Range count{.keys = kAll, .limit = 1, .order = kv::SortOrder::kDescending};
  for (int i = 0; i < 12; ++i) Start(kv::Transact{.transaction = {{}, {count}, {}}});
  RunUntilMidEntry();
  while (leader().is_applying()) {
    const Status status = leader().GetStatus(cluster_.now());
    ASSERT_LE(status.summary.applied_index.value, status.checkpoint_index.value + 4);
    cluster_.Run(Milliseconds(10));
  }
}

TEST_F(SlicesTest, ProgressIsReportedAfterTheFanOutToManyWatches) {
  for (std::uint64_t i = 0; i < kKeys; ++i) {
    leader().Watch({1}, CreateWatch{.keys = {"other"}, .start = {}}, cluster_.now());
  }
  Await(Start(PutCommand("other", "v")));
  leader().Watch({1}, RequestWatchProgress{}, cluster_.now());
  leader().Watch({1}, CancelWatch{kKeys - 1}, cluster_.now());
  cluster_.Run(Seconds(5));
  // Each watch gets its creation response, and either an event or its cancellation.
  ASSERT_EQ(cluster_.watch_responses().size(), 2 * kKeys + 1);
  EXPECT_EQ(std::get<WatchProgress>(cluster_.watch_responses().back().said).revision,
            filled_.Next());
  EXPECT_LE(cluster_.max_work().watched, kSlice);
}

}  // namespace
}  // namespace lockstep
