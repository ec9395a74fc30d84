// What a replica's clients wait for, and for how much of each other's work.

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

// A step takes 10 ms here, and visits 8 keys.
class AdmissionTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kKeyCount = 200;
  static constexpr LeaseId kHeldLease{7};
  static constexpr LeaseId kLeaseOfKeys{8};

  AdmissionTest() {
    cluster_.Run(Seconds(2));
    cluster_.Call(leader_, kv::GrantLease{kHeldLease, Seconds(3600)});
    cluster_.Call(leader_, kv::GrantLease{kLeaseOfKeys, Seconds(3600)});
    for (std::uint64_t i = 0; i < kKeyCount; ++i) {
      const kv::Put put{"key" + std::to_string(1000 + i), "v", true, kLeaseOfKeys};
      cluster_.Call(leader_, kv::Transact{.transaction = {{}, {put}, {}}});
    }
    cluster_.Run(Seconds(1));
  }

  static kv::Transact SmallPut() {
    return {.transaction = {{}, {kv::Put{.key = "a", .without_previous = true}}, {}}};
  }
  // Compares all keys.
  static kv::Transact HeavyPut() {
    kv::Transact put = SmallPut();
    put.transaction.conditions.push_back({.key = "key",
                                          .target = kv::Target::kVersion,
                                          .comparison = kv::Comparison::kGreater,
                                          .end = "kez"});
    return put;
  }
  static kv::Transact DeleteAll() {
    return {.transaction = {
                {}, {kv::DeleteRange{.keys = {"key", "kez"}, .without_previous = true}}, {}}};
  }

  RequestId Send(std::uint64_t node, std::uint64_t client, RequestBody body,
                 Duration timeout = Seconds(600)) {
    return cluster_.Submit(node, std::move(body), timeout, /*forwards=*/true,
                           /*waits_for_leader=*/true, {}, client);
  }
  std::vector<RequestId> SendMany(int count, std::uint64_t node, std::uint64_t client,
                                  const RequestBody& body) {
    std::vector<RequestId> ids;
    ids.reserve(static_cast<std::size_t>(count));
    for (int i = 0; i < count; ++i) {
      ids.push_back(Send(node, client, body));
    }
    return ids;
  }
  void Await(RequestId id) {
    for (int steps = 0; !cluster_.HasReply(id) && steps < 20'000; ++steps) {
      cluster_.Run(Milliseconds(10));
    }
    ASSERT_TRUE(cluster_.HasReply(id));
  }
  void DeliverAll() {
    while (cluster_.DeliverNext()) {
    }
  }
  std::ptrdiff_t Completed(const std::vector<RequestId>& ids) const {
    return std::ranges::count_if(ids, [this](RequestId id) { return cluster_.HasReply(id); });
  }
  bool IsRenewed(RequestId id) const {
    return std::get_if<kv::LeaseRenewed>(cluster_.FindReply<kv::CommandResult>(id)) != nullptr;
  }
  WaitReason WaitOf(std::uint64_t node, RequestId request) {
    WaitReason found = WaitReason::kNone;
    cluster_.replica(node).VisitWaiting(
        [&](RequestId id, WaitReason reason) { found = id == request ? reason : found; });
    return found;
  }
  Replica& leader() { return cluster_.replica(leader_); }

  Replicas cluster_{3, [](ReplicaConfig& config) { config.slice_units = 8; }};
  const std::uint64_t leader_ = cluster_.Leader();
  const std::uint64_t follower_ = leader_ == 1 ? 2 : 1;
};

TEST_F(AdmissionTest, AClientWaitsForFewOfAnothersHeavyWrites) {
  for (const std::uint64_t node : {leader_, follower_}) {
    cluster_.replica(node).SetCapacity({.work_max = 2 * kKeyCount});
    const std::vector<RequestId> heavy = SendMany(20, node, 1, HeavyPut());
    EXPECT_EQ(WaitOf(node, heavy.back()), WaitReason::kWork);
    DeliverAll();
    for (const RequestBody& body : {RequestBody(SmallPut()), RequestBody(Read{.keys = {"a"}})}) {
      const std::ptrdiff_t before = Completed(heavy);
      Await(Send(leader_, 2, body));
      EXPECT_LE(Completed(heavy) - before, 3);
    }
    Await(heavy.back());
    EXPECT_EQ(Completed(heavy), 20);
  }
}

TEST_F(AdmissionTest, ClientsTakeTurnsByWork) {
  leader().SetCapacity({.pending_requests_max = 1});
  const std::vector<RequestId> heavy = SendMany(10, leader_, 1, HeavyPut());
  const std::vector<RequestId> small = SendMany(60, leader_, 2, SmallPut());
  Await(small.back());
  EXPECT_GE(Completed(heavy), 2);
  EXPECT_LE(Completed(heavy), 4);
}

TEST_F(AdmissionTest, ClassesTakeTurns) {
  leader().SetCapacity({.pending_requests_max = 1});
  const std::vector<RequestId> reads = SendMany(50, leader_, 1, Read{.keys = {"a"}});
  const RequestId put = Send(leader_, 2, SmallPut());
  while (!cluster_.HasReply(put) && cluster_.DeliverNext()) {
  }
  EXPECT_TRUE(cluster_.HasReply(put));
  EXPECT_LE(Completed(reads), 3);
}

TEST_F(AdmissionTest, SmallWritesDoNotStarveALargeOne) {
  leader().SetCapacity({.log_bytes_max = 30'000});
  Send(leader_, 1, SmallPut());
  const RequestId large = Send(leader_, 2, PutCommand("b", std::string(20'000, 'v')));
  const RequestId small = Send(leader_, 3, SmallPut());
  const RequestId read =
      Send(leader_, 3, Read{.keys = {"a"}, .consistency = Consistency::kSerializable});
  EXPECT_EQ(WaitOf(leader_, large), WaitReason::kLogShare);
  EXPECT_EQ(WaitOf(leader_, small), WaitReason::kLogShare);
  EXPECT_TRUE(cluster_.HasReply(read));
  Await(small);
  EXPECT_TRUE(cluster_.HasReply(large));
}

TEST_F(AdmissionTest, OnlyExpiredRequestsLeaveTheQueue) {
  leader().SetCapacity({.pending_requests_max = 1});
  const RequestId first = Send(leader_, 1, DeleteAll());
  const RequestId patient = Send(leader_, 1, SmallPut());
  const RequestId expired = Send(leader_, 1, SmallPut(), Milliseconds(50));
  const RequestId transfer = Send(leader_, 2, TransferLeadership{{follower_}});
  EXPECT_EQ(leader().admission_deadline(), cluster_.now() + Milliseconds(50));
  cluster_.Run(Milliseconds(50));
  ASSERT_FALSE(cluster_.HasReply(first));
  EXPECT_EQ(cluster_.RefusalOf(expired), Reason::kQueueFull);
  EXPECT_EQ(WaitOf(leader_, transfer), WaitReason::kPendingRequests);
  Await(patient);
  EXPECT_NE(cluster_.FindReply<kv::CommandResult>(patient), nullptr);
}

TEST_F(AdmissionTest, OnlyRequestsThatNeedALeaderWaitForTheMemberList) {
  leader().SetListed(false);
  const RequestId put = Send(leader_, 1, SmallPut());
  const RequestId read = Send(leader_, 1, Read{.keys = {"a"}}, Milliseconds(50));
  EXPECT_TRUE(cluster_.HasReply(
      Send(leader_, 1, Read{.keys = {"a"}, .consistency = Consistency::kSerializable})));
  cluster_.Run(Milliseconds(100));
  EXPECT_EQ(WaitOf(leader_, put), WaitReason::kMemberList);
  EXPECT_EQ(cluster_.RefusalOf(read), Reason::kNoLeader);
  leader().SetListed(true);
  Await(put);
  EXPECT_NE(cluster_.FindReply<kv::CommandResult>(put), nullptr);
}

TEST_F(AdmissionTest, AKeepAliveDoesNotWaitForALongDelete) {
  const RequestId removal = Send(leader_, 1, DeleteAll());
  DeliverAll();
  ASSERT_TRUE(leader().machine().is_applying());
  for (const std::uint64_t node : {leader_, follower_}) {
    for (const LeaseId lease : {kHeldLease, kLeaseOfKeys}) {
      const RequestId renewal = Send(node, 1, kv::RenewLease{lease});
      DeliverAll();
      EXPECT_TRUE(IsRenewed(renewal));
    }
  }
  EXPECT_FALSE(cluster_.HasReply(removal));
}

TEST_F(AdmissionTest, AKeepAliveWaitsForEntriesThatCanAffectItsLease) {
  constexpr LeaseId kNewLease{9};
  Send(leader_, 1, DeleteAll());
  Send(leader_, 2, kv::RevokeLease{kHeldLease});
  Send(leader_, 2, kv::GrantLease{kNewLease, Seconds(60)});
  DeliverAll();
  const RequestId revoked = Send(leader_, 3, kv::RenewLease{kHeldLease});
  const RequestId granted = Send(leader_, 3, kv::RenewLease{kNewLease});
  const RequestId other = Send(leader_, 3, kv::RenewLease{kLeaseOfKeys});
  DeliverAll();
  EXPECT_TRUE(IsRenewed(other));
  EXPECT_EQ(Completed({revoked, granted}), 0);
  Await(granted);
  EXPECT_TRUE(IsRenewed(granted));
  ASSERT_NE(cluster_.FindReply<kv::CommandResult>(revoked), nullptr);
  EXPECT_EQ(*cluster_.FindReply<kv::CommandResult>(revoked),
            kv::CommandResult(Reason::kLeaseNotFound));
}

TEST_F(AdmissionTest, AKeepAliveWaitsForItsGrantButNotForLaterEntries) {
  constexpr LeaseId kNewLease{9};
  Send(leader_, 1, HeavyPut());
  Send(leader_, 2, kv::GrantLease{kNewLease, Seconds(60)});
  const RequestId removal = Send(leader_, 1, DeleteAll());
  DeliverAll();
  const RequestId renewal = Send(leader_, 3, kv::RenewLease{kNewLease});
  Await(renewal);
  EXPECT_TRUE(IsRenewed(renewal));
  EXPECT_FALSE(cluster_.HasReply(removal));
}

TEST_F(AdmissionTest, AKeepAliveWaitsForAChangeOfUsers) {
  Send(leader_, 1, DeleteAll());
  const RequestId change =
      Send(leader_, 2, kv::AuthChange{.action = kv::AuthChange::Action::kAddRole, .role = "role"});
  DeliverAll();
  const RequestId renewal = Send(leader_, 3, kv::RenewLease{kHeldLease});
  Await(renewal);
  EXPECT_TRUE(cluster_.HasReply(change));
  EXPECT_TRUE(IsRenewed(renewal));
}

TEST(WriteGateTest, RolesCountTowardsTheIndex) {
  Replicas cluster(1, [](ReplicaConfig& config) {
    config.memory_bytes_max = 1 << 20;
    config.index_bytes_max = 64 << 10;
  });
  const std::uint64_t leader = cluster.Leader();
  const auto is_refused = [&](kv::AuthChange::Action action, int role) {
    return std::holds_alternative<Refusal>(
        cluster.Call(leader, kv::AuthChange{.action = action, .role = std::to_string(role)}));
  };
  int roles = 0;
  while (roles < 10'000 && !is_refused(kv::AuthChange::Action::kAddRole, roles)) {
    ++roles;
  }
  EXPECT_GT(roles, 10);
  EXPECT_LT(roles, 10'000);
  EXPECT_LE(cluster.StatusOf(leader).index_bytes, 64U << 10);
  EXPECT_FALSE(is_refused(kv::AuthChange::Action::kDeleteRole, 0));
}

// Any entry preempts such a read, which then blocks entries until it ends.
TEST_F(AdmissionTest, AWriteWaitsForOneReadOfUnversionedDataAtMost) {
  const std::vector<RequestId> reads =
      SendMany(8, leader_, 1,
               Read{.keys = {}, .consistency = Consistency::kSerializable, .lease = kLeaseOfKeys});
  for (int i = 0; i < 4; ++i) {
    const std::ptrdiff_t before = Completed(reads);
    Await(Send(leader_, 2, SmallPut()));
    EXPECT_LE(Completed(reads) - before, 1);
  }
  for (const RequestId read : reads) {
    Await(read);
    EXPECT_NE(cluster_.FindReply<ReadResult>(read), nullptr);
  }
}

}  // namespace
}  // namespace lockstep
