// Keep-alives that a quorum confirms in memory (docs/internals/leases.md).

#include <gtest/gtest.h>

#include <cstdint>
#include <utility>
#include <variant>

#include "core/kv/bounds.h"
#include "core/raft/node.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

class KeepAliveTest : public ThreeReplicasTest {
 protected:
  static constexpr LeaseId kLease{7};

  void Grant(std::int64_t seconds, LeaseId lease = kLease) {
    replicas_.Call(leader_, kv::GrantLease{lease, Seconds(seconds)});
  }
  RequestId Send(std::uint64_t node, decltype(Request::body) body) {
    return replicas_.Forward(node, std::move(body), Seconds(7));
  }
  bool IsRenewed(RequestId id) {
    return std::get_if<kv::LeaseRenewed>(replicas_.FindReply<kv::CommandResult>(id)) != nullptr;
  }
  bool Renew(std::uint64_t node, LeaseId lease = kLease) {
    const RequestId id = Send(node, kv::RenewLease{lease});
    while (replicas_.DeliverNext()) {
    }
    return IsRenewed(id);
  }
  bool Exists(std::uint64_t node) {
    return replicas_.replica(node).machine().FindLease(kLease).has_value();
  }
  Duration TimeUntilExpiry(std::uint64_t node) {
    const Instant start = replicas_.now();
    while (Exists(node) && replicas_.now() < start + Seconds(4000)) {
      replicas_.Run(Milliseconds(100));
    }
    return replicas_.now() - start;
  }
  void RestartAll() {
    for (std::uint64_t node = 1; node <= 3; ++node) {
      replicas_.Restart(node);
    }
  }
  std::uint64_t Entries() { return replicas_.StatusOf(leader_).last_index.value; }

  const std::uint64_t third_ = 6 - leader_ - follower_;
};

TEST_F(KeepAliveTest, RenewalsCostOneEntryInHalfAWindow) {
  for (std::uint64_t lease = 1; lease <= 30; ++lease) {
    Grant(10, {lease});
  }
  const std::uint64_t before = Entries();
  for (int round = 0; round < 200; ++round) {
    for (std::uint64_t lease = 1; lease <= 30; ++lease) {
      ASSERT_TRUE(Renew(1 + lease % 3, {lease}));
    }
    replicas_.Run(Seconds(3));
  }
  EXPECT_LE(Entries() - before, 4U);
  EXPECT_LE(TimeUntilExpiry(leader_), Milliseconds(7200));
}

TEST_F(KeepAliveTest, OnlyAQuorumGetsEachRenewalAtOnce) {
  Grant(10);
  replicas_.Run(Seconds(1));
  int chunks = 0;
  replicas_.Drop([&chunks](const raft::Message& message) {
    chunks += std::holds_alternative<raft::Renewals>(message.body) ? 1 : 0;
    return false;
  });
  for (int round = 0; round < 100; ++round) {
    ASSERT_TRUE(Renew(leader_));
  }
  EXPECT_EQ(chunks, 101);
  for (const std::uint64_t lost : {follower_, third_}) {
    replicas_.Isolate(lost);
    const RequestId renewal = Send(leader_, kv::RenewLease{kLease});
    replicas_.Run(Milliseconds(lost == follower_ ? 20 : 220));  // the other must first get a retry
    EXPECT_TRUE(IsRenewed(renewal));
  }
}

TEST_F(KeepAliveTest, AnIdleLeaderWritesOnceInAWindow) {
  Grant(3600);
  const std::uint64_t before = Entries();
  replicas_.Run(kv::kRenewalWindow * 2 + Seconds(1));
  EXPECT_EQ(Entries() - before, 2U);
}

TEST_F(KeepAliveTest, ADeposedLeaderRenewsNothing) {
  Grant(10);
  replicas_.Isolate(leader_);
  const RequestId renewal = Send(leader_, kv::RenewLease{kLease});
  const RequestId missing = Send(leader_, kv::RenewLease{LeaseId{8}});
  replicas_.Run(Seconds(8));
  EXPECT_EQ(replicas_.RefusalOf(renewal), Reason::kTimedOut);
  EXPECT_EQ(replicas_.RefusalOf(missing), Reason::kTimedOut);
}

TEST_F(KeepAliveTest, AReadOfALeaseEndsWhenItsLeaderStepsDown) {
  Grant(10);
  replicas_.Drop([](const raft::Message& message) {
    return std::holds_alternative<raft::Renewals>(message.body);
  });
  const RequestId read = replicas_.Submit(leader_, Read{.keys = {}, .lease = kLease}, Seconds(7));
  replicas_.Submit(leader_, TransferLeadership{{follower_}});
  replicas_.Run(Milliseconds(100));
  EXPECT_EQ(replicas_.RefusalOf(read), Reason::kNotLeader);
}

TEST_F(KeepAliveTest, AReadOfALeaseSurvivesALostResponse) {
  Grant(10);
  bool is_lost = false;
  replicas_.Drop([&is_lost](const raft::Message& message) {
    return std::holds_alternative<raft::ForwardReply>(message.body) &&
           !std::exchange(is_lost, true);
  });
  const RequestId read = Send(follower_, Read{.keys = {}, .lease = kLease});
  replicas_.Run(Seconds(1));
  EXPECT_NE(replicas_.FindReply<ReadResult>(read), nullptr);
}

TEST_F(KeepAliveTest, AKeepAliveSurvivesALostRequestAndALostResponse) {
  Grant(10);
  bool is_request_lost = false;
  bool is_response_lost = false;
  replicas_.Drop([&](const raft::Message& message) {
    return (std::holds_alternative<raft::Forward>(message.body) &&
            !std::exchange(is_request_lost, true)) ||
           (std::holds_alternative<raft::ForwardReply>(message.body) &&
            !std::exchange(is_response_lost, true));
  });
  const RequestId renewal = Send(follower_, kv::RenewLease{kLease});
  replicas_.Run(Seconds(2));
  EXPECT_TRUE(is_response_lost);
  EXPECT_TRUE(IsRenewed(renewal));
}

TEST_F(KeepAliveTest, AnElectionNeitherResetsNorShortensATtl) {
  Grant(20);
  replicas_.Run(Seconds(10));
  replicas_.Isolate(follower_);
  ASSERT_TRUE(Renew(leader_));  // only third_ has it
  replicas_.Heal();
  replicas_.network().clear();
  replicas_.Submit(leader_, TransferLeadership{{follower_}});
  replicas_.Run(Milliseconds(10));
  replicas_.Isolate(leader_);
  replicas_.Run(Seconds(10));
  replicas_.Heal();
  replicas_.Isolate(follower_);
  const Duration left = TimeUntilExpiry(third_);
  EXPECT_GE(left, Milliseconds(9900));
  EXPECT_LE(left, Seconds(15));  // there was no leader for some of that time
}

TEST_F(KeepAliveTest, ARollingRestartResetsNoTtl) {
  Grant(60);
  replicas_.Run(Seconds(20));
  ASSERT_TRUE(Renew(follower_));
  replicas_.Run(Seconds(20));
  for (const std::uint64_t node : {follower_, third_, leader_}) {
    replicas_.Restart(node);
    replicas_.Run(Seconds(5));
  }
  const Duration left = TimeUntilExpiry(follower_);
  EXPECT_GE(left, Seconds(25));
  EXPECT_LE(left, Seconds(30));
}

TEST_F(KeepAliveTest, ALeaseOutlivesAPowerFailureByOneTtl) {
  Grant(10);
  for (int round = 0; round < 10; ++round) {
    replicas_.Run(Seconds(3));
    ASSERT_TRUE(Renew(leader_));
  }
  RestartAll();
  replicas_.Run(Seconds(4));
  const Duration left = TimeUntilExpiry(leader_);
  EXPECT_GE(left, Seconds(6));
  EXPECT_LE(left, Seconds(10));
}

TEST_F(KeepAliveTest, RepeatedPowerFailuresDoNotKeepALeaseForever) {
  Grant(60);
  int restarts = 0;
  for (; restarts < 100 && Exists(leader_); ++restarts) {
    RestartAll();
    replicas_.Run(Seconds(40));
  }
  EXPECT_LE(restarts, 2 * (60 + 300) / 38);
}

TEST_F(KeepAliveTest, ARenewalAfterTheWindowIsWrittenFirst) {
  Grant(1000);
  replicas_.Run(Seconds(900));
  ASSERT_TRUE(Renew(follower_));
  RestartAll();
  replicas_.Run(Seconds(4));
  EXPECT_GE(TimeUntilExpiry(leader_), Seconds(996));
}

TEST_F(KeepAliveTest, AFollowerThatMissedARenewalReportsTheRemainingTime) {
  Grant(20);
  replicas_.Run(Seconds(15));
  replicas_.Drop([this](const raft::Message& message) {
    return message.to.value == follower_ && std::holds_alternative<raft::Renewals>(message.body);
  });
  ASSERT_TRUE(Renew(leader_));
  const RequestId read = Send(follower_, Read{.keys = {}, .lease = kLease});
  replicas_.Run(Milliseconds(10));
  const auto* const result = replicas_.FindReply<ReadResult>(read);
  ASSERT_NE(result, nullptr);
  EXPECT_GE(result->leases.at(0).ends.value - result->now.value, 19'000'000'000U);
}

TEST_F(KeepAliveTest, AFollowerThatCatchesUpReportsTheRemainingTime) {
  Grant(60);
  replicas_.Run(Seconds(1));
  const auto has_entries = [this](const raft::Message& message) {
    const auto* const append = std::get_if<raft::AppendEntries>(&message.body);
    return message.to.value == follower_ && append != nullptr && !append->entries.empty();
  };
  // The follower misses the entries of a new term, and so cannot use that term's clock.
  replicas_.Drop(has_entries);
  Send(leader_, TransferLeadership{{third_}});
  replicas_.Run(Seconds(29));
  ASSERT_EQ(replicas_.Leader(), third_);
  const RequestId read = Send(follower_, Read{.keys = {}, .lease = kLease});
  replicas_.Run(Milliseconds(10));
  replicas_.Drop([](const raft::Message&) { return false; });
  replicas_.Run(Seconds(3));
  const auto* const result = replicas_.FindReply<ReadResult>(read);
  ASSERT_NE(result, nullptr);
  EXPECT_LE(result->leases.at(0).ends.value - result->now.value, 31'000'000'000U);
}

TEST_F(KeepAliveTest, ARenewalDuringAnExpiryDoesNotSucceed) {
  Grant(2);
  replicas_.Run(Milliseconds(1900));
  replicas_.PauseLogs();
  replicas_.Run(Milliseconds(300));
  const RequestId renewal = Send(follower_, kv::RenewLease{kLease});
  replicas_.Run(Milliseconds(300));
  replicas_.ResumeLogs();
  replicas_.Run(Milliseconds(300));
  ASSERT_NE(replicas_.FindReply<kv::CommandResult>(renewal), nullptr);
  EXPECT_FALSE(IsRenewed(renewal));
}

TEST_F(KeepAliveTest, KeepAlivesAndReadsGoOnWhileAllDisksPause) {
  Grant(10);
  replicas_.Run(Seconds(1));
  replicas_.PauseLogs();
  Send(leader_, PutCommand("k", "v"));
  for (std::uint64_t round = 0; round < 20; ++round) {
    replicas_.Run(Seconds(3));
    const RequestId read = Send(1 + round % 3, Read{{"k"}});
    ASSERT_TRUE(Renew(1 + round % 3));
    ASSERT_NE(replicas_.FindReply<ReadResult>(read), nullptr);
  }
  replicas_.ResumeLogs();
  replicas_.Run(Seconds(1));
  EXPECT_TRUE(Exists(follower_));
  EXPECT_EQ(replicas_.StatusOf(leader_).role, Role::kLeader);
}

TEST_F(KeepAliveTest, AnOldTableDoesNotMakeALeaderDropTheRenewalsThatItCollects) {
  Grant(10, {1});
  ASSERT_TRUE(Renew(leader_, {1}));
  replicas_.Call(leader_, kv::RevokeLease{{1}});
  replicas_.Run(kv::kRenewalWindow / 2 +
                Seconds(5));  // all renewals count as logged, without an entry
  replicas_.Isolate(follower_);
  replicas_.Restart(leader_);
  replicas_.Restart(third_);
  const std::uint64_t second = replicas_.Leader();
  replicas_.Call(second, kv::GrantLease{kLease, Seconds(10)});
  for (int round = 0; round < 10; ++round) {
    replicas_.Run(Seconds(3));
    ASSERT_TRUE(Renew(second));
  }
  replicas_.Heal();
  const Term term = replicas_.StatusOf(second).term;
  replicas_.Drop([&](const raft::Message& message) {
    return message.to.value == follower_ && message.term == term &&
           std::holds_alternative<raft::Renewals>(message.body);
  });
  replicas_.Run(Seconds(1));
  replicas_.Submit(second, TransferLeadership{{follower_}});
  replicas_.Run(Seconds(5));
  ASSERT_EQ(replicas_.StatusOf(follower_).role, Role::kLeader);
  EXPECT_TRUE(Exists(follower_));
}

TEST_F(KeepAliveTest, APauseSoonAfterAPowerFailureEndsNoLease) {
  Grant(10);
  for (int second = 3; second <= 310; second += 3) {
    replicas_.Run(Seconds(3));
    replicas_.Forward(leader_, PutCommand("k", "v"), Seconds(1));
    const RequestId renewal = Send(leader_, kv::RenewLease{kLease});
    replicas_.Run(Milliseconds(10));
    ASSERT_TRUE(IsRenewed(renewal) || second < 160) << second;
    if (second == 147) {
      RestartAll();
    } else if (second == 270) {
      replicas_.PauseLogs();
    }
  }
}

TEST(TwoVotersTest, TheRestartOfOneResetsNoTtl) {
  Replicas replicas(2);
  const std::uint64_t leader = replicas.Leader();
  replicas.Call(leader, kv::GrantLease{{7}, Seconds(60)});
  replicas.Run(Seconds(40));
  replicas.Restart(leader);
  replicas.Run(Seconds(26));
  EXPECT_FALSE(replicas.replica(leader).machine().FindLease({7}).has_value());
}

TEST_F(KeepAliveTest, ManyRenewalsReachTheNextLeaderAndLeaveMemory) {
  constexpr std::uint64_t kLeases = 6000;  // several messages and entries
  for (std::uint64_t lease = 1; lease <= kLeases; ++lease) {
    Grant(60, {lease});
  }
  replicas_.Run(Seconds(50));
  for (std::uint64_t lease = 1; lease <= kLeases; ++lease) {
    ASSERT_TRUE(Renew(leader_, {lease}));
  }
  replicas_.Restart(third_);
  replicas_.Run(Seconds(1));
  replicas_.Isolate(leader_);
  replicas_.Run(Seconds(55));
  EXPECT_EQ(replicas_.replica(third_).machine().store().leases().size(), kLeases);
  EXPECT_EQ(replicas_.replica(third_).GetSizes().lease_renewals, 0U);
  replicas_.Run(Seconds(8));
  EXPECT_EQ(replicas_.replica(third_).machine().store().leases().size(), 0U);
}

}  // namespace
}  // namespace lockstep
