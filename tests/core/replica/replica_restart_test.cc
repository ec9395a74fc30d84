// Reads, commands and status of replicas across bootstraps, restarts and elections.

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/kv/codec.h"
#include "core/kv/types.h"
#include "core/raft/event.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/replica.h"
#include "core/replica/retention.h"
#include "core/request.h"
#include "core/request_limits.h"
#include "core/types.h"
#include "core/watch.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

Read LocalRead() { return {.keys = {"k"}, .consistency = Consistency::kSerializable}; }

// The leader has applied a put, is cut off, and has appended two more that are never committed.
class ReplayTest : public testing::Test {
 protected:
  ReplayTest() {
    replicas_.Isolate(node_);
    replicas_.Submit(node_, PutCommand("k", "lost"));
    replicas_.Submit(node_, PutCommand("k", "lost"));
  }

  Revision ServedRevision() {
    return std::get<ReadResult>(replicas_.Call(node_, LocalRead())).revision;
  }

  Replicas replicas_{3};
  std::uint64_t node_ = replicas_.Leader();
  Revision revision_ = replicas_.Put(node_, "k", "v").revision;
};

TEST_F(ReplayTest, ACrashedMemberServesNothingUntilALeaderHasSettledItsLog) {
  replicas_.Restart(node_);
  replicas_.Leader();
  EXPECT_EQ(replicas_.CallForRefusal(node_, LocalRead()).reason, Reason::kStateUnconfirmed);
  EXPECT_TRUE(replicas_.StatusOf(node_).is_replaying);
  replicas_.Heal();
  replicas_.Run(Seconds(3));
  replicas_.Isolate(node_);
  EXPECT_EQ(ServedRevision(), revision_) << "though its log is shorter than at its start";
}

TEST_F(ReplayTest, AWatchWaitsForTheReplay) {
  replicas_.Restart(node_);
  replicas_.replica(node_).Watch({1}, CreateWatch{.keys = {"k"}, .start = {}}, replicas_.now());
  replicas_.replica(node_).Watch({2}, CreateWatch{.keys = {"k"}, .start = {}}, replicas_.now());
  replicas_.replica(node_).EndWatch({2});
  replicas_.Leader();
  EXPECT_TRUE(replicas_.watch_responses().empty());
  replicas_.Heal();
  replicas_.Run(Seconds(3));
  ASSERT_EQ(replicas_.watch_responses().size(), 1U);
  EXPECT_EQ(std::get<WatchCreated>(replicas_.watch_responses().front().said).revision, revision_);
}

TEST_F(ReplayTest, ACleanlyStoppedMemberServesItsAppliedState) {
  const kv::Summary applied = replicas_.StatusOf(node_).summary;
  replicas_.files(node_).applied_at_stop =
      raft::LogPosition{applied.applied_index, applied.applied_term};
  replicas_.Restart(node_);
  EXPECT_EQ(ServedRevision(), revision_);
}

TEST_F(ReplayTest, AMemberThatIsBeingRebuiltServesNoEmptyState) {
  replicas_.files(node_) = {};
  replicas_.Restart(node_);
  EXPECT_EQ(replicas_.CallForRefusal(node_, LocalRead()).reason, Reason::kStateUnconfirmed);
}

// Members 1 and 2 of three have just elected their first leader.
class BootstrapTest : public testing::Test {
 protected:
  BootstrapTest() {
    replicas_.Isolate(3);
    for (int i = 0; i < 1000 && leader_ == 0; ++i) {
      replicas_.Run(Milliseconds(10));
      leader_ = replicas_.StatusOf(1).leader.value;
    }
  }

  void ExpectLeasesAt(std::uint64_t first, std::uint64_t second) {
    for (const std::uint64_t id : {first, second}) {
      replicas_.Submit(id, kv::GrantLease{LeaseId{id}, Seconds(60)}, Seconds(10), true);
    }
    replicas_.Run(Seconds(10));
    EXPECT_EQ(replicas_.replica(first).machine().ListLeases().size(), 2U);
    EXPECT_EQ(replicas_.replica(first).machine().rules(), raft::kRulesKnown);
  }

  Replicas replicas_{3};
  std::uint64_t leader_ = 0;
};

TEST_F(BootstrapTest, TheFirstCommandsWaitForTheClusterVersion) { ExpectLeasesAt(1, 2); }

TEST_F(BootstrapTest, TheFirstLeaderMayRestart) {
  replicas_.Restart(leader_);
  ExpectLeasesAt(1, 2);
}

TEST_F(BootstrapTest, TheFirstLeaderMayFailPermanently) {
  replicas_.Isolate(leader_);
  ExpectLeasesAt(3 - leader_, 3);
}

TEST_F(BootstrapTest, CommandsWaitUntilTheClusterVersionIsReplayed) {
  replicas_.Run(Seconds(3));
  replicas_.Restart(1);
  replicas_.Restart(2);
  ExpectLeasesAt(1, 2);
}

TEST_F(BootstrapTest, ACommandThatExpiresWhileItWaitsIsNotExecuted) {
  const RequestId put = replicas_.Submit(leader_, PutCommand("k", "v"), Milliseconds(100));
  replicas_.Run(Seconds(3));
  EXPECT_TRUE(std::holds_alternative<Refusal>(replicas_.replies().at(put)));
  EXPECT_EQ(replicas_.StatusOf(leader_).keys, 0U);
}

TEST(ClusterTimeTest, AnElectionExtendsLeasesAndSessionsByAtMostASecond) {
  for (const bool is_lease : {true, false}) {
    Replicas replicas(3);
    const std::uint64_t leader = replicas.Leader();
    if (is_lease) {
      replicas.Call(leader, kv::GrantLease{LeaseId{7}, Seconds(10)});
    } else {
      replicas.Call(leader, kv::OpenSession{Seconds(10)});
    }
    const auto alive = [&] {
      return replicas.replica(leader).machine().ListLeases().size() +
             replicas.StatusOf(leader).sessions;
    };
    replicas.Run(Milliseconds(7'900));
    ASSERT_TRUE(
        std::holds_alternative<LeadershipTransferred>(replicas.Call(leader, TransferLeadership{})));
    replicas.Run(Seconds(2));
    EXPECT_EQ(alive(), 1U);
    replicas.Run(Milliseconds(1'200));
    EXPECT_EQ(alive(), 0U);
  }
}

TEST(ClusterTimeTest, ALeaseSurvivesAnOutage) {
  Replicas replicas(2);
  replicas.Call(replicas.Leader(), kv::GrantLease{LeaseId{7}, Seconds(10)});
  replicas.Isolate(1);
  replicas.Run(Seconds(60));
  replicas.Heal();
  EXPECT_EQ(replicas.replica(replicas.Leader()).machine().ListLeases().size(), 1U);
}

TEST(ClusterTimeTest, HistoryThatExpiresWithoutALeaderStaysDue) {
  Replicas replicas(1);
  const Revision revision = replicas.Put(replicas.Leader(), "k", "v").revision;
  Retention retention({.history_age = Seconds(1000)});
  const auto due = [&](std::int64_t second) {
    return retention.DueCompaction(replicas.replica(1).machine(), 1U << 30U,
                                   Instant{} + Seconds(second));
  };
  EXPECT_EQ(due(0), std::nullopt);
  EXPECT_EQ(due(1000), revision);
  EXPECT_EQ(due(1001), revision);
}

TEST(ClusterTimeTest, NoCompactionIsDueWhileAnAlarmWouldRefuseIt) {
  Replicas replicas(1);
  const Revision revision = replicas.Put(replicas.Leader(), "k", "v").revision;
  Retention retention({.history_age = Seconds(1000)});
  const auto due = [&](std::int64_t second, bool has_alarm) {
    replicas.Call(
        1, kv::SetAlarm{.alarm = {.type = kv::Alarm::Type::kCorrupt}, .is_active = has_alarm});
    return retention.DueCompaction(replicas.replica(1).machine(), 1U << 30U,
                                   Instant{} + Seconds(second));
  };
  EXPECT_EQ(due(0, true), std::nullopt);
  EXPECT_EQ(due(1000, true), std::nullopt);
  EXPECT_EQ(due(1001, false), revision);
}

TEST(ClusterTimeTest, CompactedHistoryIsErasedSoonerWhileWritesAreRefused) {
  const auto time_to_erase = [](bool lacks_space) {
    Replicas replicas(1, [](ReplicaConfig& config) {
      config.disk_reserve_bytes = 1000;
      config.slice_units = 1 << 20;  // Run() would resume a paused entry only after 10 ms
    });
    const std::uint64_t leader = replicas.Leader();
    kv::Transact puts;
    for (int key = 0; key < 100; ++key) {
      puts.transaction.then.emplace_back(
          kv::Put{.key = std::to_string(key), .without_previous = true});
    }
    for (int round = 0; round < 200; ++round) {
      replicas.Call(leader, puts);
    }
    const kv::Machine& machine = replicas.replica(leader).machine();
    replicas.Call(leader, kv::Compact{machine.revision()});
    if (lacks_space) {
      replicas.SetFreeBytes(leader, 0);
    }
    const Instant began = replicas.now();
    while (machine.store().history().is_sweeping()) {
      replicas.Run(Milliseconds(10));
    }
    return replicas.now() - began;
  };
  EXPECT_LT(time_to_erase(true).ns, time_to_erase(false).ns * 2 / 3);
}

TEST(ClusterTimeTest, HistoryIsCompactedToItsNumberOfRevisionsOncePerInterval) {
  Replicas replicas(1);
  const Revision oldest = replicas.Put(replicas.Leader(), "k", "1").revision;
  replicas.Put(replicas.Leader(), "k", "2");
  replicas.Put(replicas.Leader(), "k", "3");
  Retention retention({.history_revisions = 2});
  const auto due = [&](std::int64_t second) {
    return retention.DueCompaction(replicas.replica(1).machine(), 1U << 30U,
                                   Instant{} + Seconds(second));
  };
  EXPECT_EQ(due(0), std::nullopt);
  EXPECT_EQ(due(59), std::nullopt);
  EXPECT_EQ(due(60), oldest);
  EXPECT_FALSE(retention.IsEarly(oldest));
}

// Restarts a member from the checkpoint of another cluster, which has executed these puts.
void Restore(Replicas& replicas, std::uint64_t id, const std::vector<std::string>& values) {
  Replicas source(3);
  const std::uint64_t leader = source.Leader();
  for (const std::string& value : values) {
    source.Put(leader, "k", value);
  }
  source.replica(leader).RequestCheckpoint(source.now());
  source.Run(Milliseconds(10));
  replicas.files(id).image = source.files(leader).image;
  replicas.Restart(id);
}

TEST(InconsistencyTest, AllMembersReportDigestsWithoutAMajority) {
  Replicas replicas(3);
  for (std::uint64_t id = 1; id <= 3; ++id) {
    Restore(replicas, id, {std::to_string(id)});
  }
  replicas.Leader();
  for (std::uint64_t id = 1; id <= 3; ++id) {
    EXPECT_NE(replicas.StatusOf(id).inconsistency, "");
  }
  EXPECT_TRUE(replicas.diverged().empty());
}

TEST(InconsistencyTest, MembersRefuseReadsAndWritesUntilTheOtherDataIsRemoved) {
  Replicas replicas(3);
  for (std::uint64_t id = 1; id <= 3; ++id) {
    Restore(replicas, id, {std::to_string(id)});
  }
  const std::uint64_t leader = replicas.Leader();
  const auto is_refused = [&replicas](std::uint64_t id, auto body) {
    const auto result = replicas.Call(id, std::move(body));
    const auto* const refusal = std::get_if<Refusal>(&result);
    return refusal != nullptr && refusal->text == kDataInconsistent;
  };
  for (std::uint64_t id = 1; id <= 3; ++id) {
    EXPECT_TRUE(is_refused(id, Read{.keys = {"k"}}));
    EXPECT_TRUE(is_refused(id, LocalRead()));
    EXPECT_TRUE(is_refused(id, PutCommand("k", "v")));
    EXPECT_FALSE(
        is_refused(id, Read{.keys = {}, .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireRoot}}));
  }
  for (std::uint64_t id = 1; id <= 3; ++id) {
    if (id != leader) {
      replicas.Call(leader,
                    raft::MembershipChange{.add = {}, .standings = {{.id = {id}}}, .updates = {}});
      replicas.Run(Seconds(1));
    }
  }
  EXPECT_TRUE(std::holds_alternative<ReadResult>(replicas.Call(leader, Read{.keys = {"k"}})));
}

TEST(InconsistencyTest, AnIdleClusterDetectsDivergenceWithinASecond) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  const std::uint64_t follower = leader == 1 ? 2 : 1;
  replicas.Submit(leader, PutCommand("k", "v"));
  for (raft::Message& message : replicas.network()) {
    if (message.to == NodeId{follower}) {
      std::get<raft::AppendEntries>(message.body).entries.at(0).payload =
          kv::EncodeCommand(PutCommand("k", "other"));
    }
  }
  replicas.Run(Seconds(1));
  EXPECT_EQ(replicas.diverged().size(), 1U);
  EXPECT_TRUE(replicas.diverged().contains(follower));
}

TEST(InconsistencyTest, AMajorityResolvesADigestMismatch) {
  Replicas replicas(3);
  for (std::uint64_t id = 1; id <= 3; ++id) {
    Restore(replicas, id, {id == 2 ? "other" : "same"});
  }
  replicas.Isolate(3);
  replicas.Leader();
  EXPECT_NE(replicas.StatusOf(1).inconsistency, "");
  replicas.Heal();
  replicas.Run(Seconds(10));
  EXPECT_TRUE(replicas.diverged().contains(2));
  EXPECT_EQ(replicas.StatusOf(1).inconsistency, "");
  EXPECT_EQ(replicas.StatusOf(3).inconsistency, "");
}

TEST(InconsistencyTest, AFollowerThatHasCommittedMoreThanItsLeaderHoldsStopsServing) {
  Replicas replicas(3);
  for (std::uint64_t id = 1; id <= 3; ++id) {
    Restore(replicas, id, std::vector<std::string>(id == 3 ? 20 : 1, "v"));
  }
  replicas.Isolate(3);
  const std::uint64_t leader = replicas.Leader();
  replicas.Heal();
  replicas.Run(Milliseconds(200));
  EXPECT_TRUE(std::holds_alternative<Refusal>(replicas.Call(3, Read{.keys = {"k"}})));
  EXPECT_TRUE(std::holds_alternative<Refusal>(replicas.Call(3, LocalRead())));
  EXPECT_NE(replicas.StatusOf(3).inconsistency, "");
  EXPECT_EQ(replicas.StatusOf(leader).role, raft::Role::kLeader);
  EXPECT_TRUE(replicas.diverged().empty()) << "its data may be the only copy";
}

}  // namespace
}  // namespace lockstep
