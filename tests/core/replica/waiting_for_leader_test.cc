// Requests that wait out an election or a leadership transfer, and the leader's commit notifications.

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "core/raft/node.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

class WaitingForLeaderTest : public ThreeReplicasTest {
 protected:
  RequestId Send(std::uint64_t node, decltype(Request::body) body) {
    return replicas_.Forward(node, std::move(body), Seconds(7));
  }

  bool IsServed(RequestId id) { return replicas_.HasReply(id) && !replicas_.RefusalOf(id); }
};

// Each member gets a put and a read after each message of the transfer.
TEST_F(WaitingForLeaderTest, ATransferLosesAndRepeatsNothing) {
  replicas_.Submit(leader_, TransferLeadership{{follower_}});
  std::vector<RequestId> requests;
  for (int step = 0; step < 60; ++step) {
    for (std::uint64_t node = 1; node <= 3; ++node) {
      requests.push_back(Send(node, PutCommand("k", "v")));
      requests.push_back(Send(node, Read{{"k"}}));
    }
    for (int message = 0; message <= step / 4; ++message) {
      replicas_.DeliverNext();
    }
  }
  EXPECT_EQ(replicas_.Leader(), follower_);
  for (const RequestId id : requests) {
    EXPECT_TRUE(IsServed(id)) << id.value;
  }
  EXPECT_EQ(replicas_.replica(follower_).machine().Find("k").value_or(kv::KeyValue()).version,
            requests.size() / 2);
}

TEST_F(WaitingForLeaderTest, OnlyReadsAndRenewalsSurviveTheLossOfTheLeader) {
  replicas_.Call(leader_, kv::GrantLease{LeaseId{7}, Seconds(60)});
  replicas_.Isolate(leader_);
  const RequestId renewal = Send(follower_, kv::RenewLease{LeaseId{7}});
  const RequestId read = Send(follower_, Read{{"k"}});
  const RequestId put = Send(follower_, PutCommand("k", "v"));
  replicas_.Run(Seconds(5));
  EXPECT_TRUE(IsServed(renewal));
  EXPECT_TRUE(IsServed(read));
  EXPECT_EQ(replicas_.RefusalOf(put), Reason::kTimedOut);
}

TEST_F(WaitingForLeaderTest, AReadWaitsNoLongerThanItsDeadline) {
  replicas_.Isolate(follower_);
  const RequestId read = Send(follower_, Read{{"k"}});
  replicas_.Run(Seconds(6));
  EXPECT_FALSE(replicas_.HasReply(read));
  replicas_.Run(Seconds(2));
  EXPECT_EQ(replicas_.RefusalOf(read), Reason::kTimedOut);
  EXPECT_EQ(replicas_.replica(follower_).GetSizes().confirmed_reads, 0U);
}

TEST_F(WaitingForLeaderTest, AnIdleLeaderAnnouncesACommitBeforeItsNextHeartbeat) {
  for (std::uint64_t version = 1; version <= 5; ++version) {
    replicas_.Put(leader_, "k", "v");
    replicas_.Run(Milliseconds(10));
    EXPECT_EQ(replicas_.replica(follower_).machine().Find("k").value_or(kv::KeyValue()).version,
              version);
  }
}

TEST(CommitNoticeTest, IsDelayedOnlyWhileCommitsAreFrequent) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  const kv::Machine& follower = replicas.replica(leader % 3 + 1).machine();
  replicas.Put(leader, "rare", "v");
  EXPECT_TRUE(follower.Find("rare").has_value());
  replicas.Put(leader, "frequent", "v");
  EXPECT_FALSE(follower.Find("frequent").has_value());
  replicas.Run(Milliseconds(10));
  EXPECT_TRUE(follower.Find("frequent").has_value());
}

TEST(CommitNoticeTest, GetsNoResponse) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  replicas.Run(Milliseconds(50));
  replicas.Submit(leader, kv::Transact{.transaction = kv::PutTransaction("k", "v")});
  int responses = 0;
  while (!replicas.network().empty()) {
    responses +=
        std::holds_alternative<raft::AppendEntriesReply>(replicas.network().front().body) ? 1 : 0;
    replicas.DeliverNext();
  }
  EXPECT_TRUE(replicas.replica(leader % 3 + 1).machine().Find("k").has_value());
  EXPECT_EQ(responses, 2) << "each follower acknowledges only the entry";
}

TEST(OnlyVoterTest, LeadsImmediately) {
  Replicas replicas(1);
  replicas.Run(Milliseconds(10));
  EXPECT_EQ(replicas.replica(1).node().role(), Role::kLeader);
}

}  // namespace
}  // namespace lockstep
