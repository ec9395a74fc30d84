#include "server/node/port/connection_policy.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace lockstep::server::rpc {
namespace {

class ConnectionPolicyTest : public testing::Test {
 protected:
  using Id = ConnectionPolicy::Id;
  using Ids = std::vector<Id>;

  ConnectionPolicyTest() {
    limits_.upload_budget_bytes = 400;
    limits_.message_bytes_max = 1000;
  }

  // Opens the connections 1 to 9.
  void Start() {
    policy_.emplace(limits_, &ledger_, &usage_);
    for (Id id = 1; id <= 9; ++id) {
      ASSERT_FALSE(policy_->Open(id, id == 1 ? "user" : "flood").is_reserved);
    }
  }

  // Six connections wait, each for a quarter of the budget.
  void Overload() {
    Start();
    usage_.receiving_bytes = 401;
    for (Id id = 1; id <= 6; ++id) {
      ASSERT_EQ(policy_->ReadableBytes(id, 100), 0U);
    }
  }

  void SetUploadsInService(std::size_t bytes) {
    usage_.serving_bytes = usage_.serving_upload_bytes = bytes;
  }

  MemoryLedger ledger_{64 << 20, 0};
  PortLimits limits_;
  PortUsage usage_;
  std::optional<ConnectionPolicy> policy_;
};

TEST_F(ConnectionPolicyTest, NoConnectionWaitsWithinTheBudget) {
  Start();
  usage_.receiving_bytes = 400;
  EXPECT_EQ(policy_->ReadableBytes(1, 1000), ConnectionPolicy::kReadBytesMax);
  EXPECT_FALSE(policy_->has_paused());
}

TEST_F(ConnectionPolicyTest, OnlySmallRequestsOvertakePausedUploads) {
  Overload();
  usage_.receiving_bytes = 0;
  EXPECT_GT(policy_->ReadableBytes(7, 0), 0U);
  EXPECT_EQ(policy_->ReadableBytes(8, 100), 0U);
}

TEST_F(ConnectionPolicyTest, TurnsShareTheBudgetWithUploadsInService) {
  Overload();
  SetUploadsInService(400);
  EXPECT_EQ(policy_->StartTurns({}), Ids());
  SetUploadsInService(200);
  EXPECT_EQ(policy_->StartTurns({}), Ids({1, 2}));
  EXPECT_EQ(policy_->ReadableBytes(1, 100), ConnectionPolicy::kReadBytesMax);
  policy_->OnRead(1, 60, /*has_upload=*/true);
  EXPECT_EQ(policy_->StartTurns({}), Ids());
  policy_->OnRead(1, 40, /*has_upload=*/true);
  policy_->OnRead(2, 1, /*has_upload=*/false);
  EXPECT_EQ(policy_->StartTurns({}), Ids({3, 4}));
}

TEST_F(ConnectionPolicyTest, SlowAndClosedConnectionsLoseTheirTurns) {
  Overload();
  policy_->Close(2);
  EXPECT_EQ(policy_->StartTurns({}), Ids({1, 3, 4, 5}));
  EXPECT_EQ(policy_->StartTurns(Instant() + Milliseconds(250)), Ids({6}));
  EXPECT_EQ(policy_->ReadableBytes(1, 100), 0U);
}

TEST_F(ConnectionPolicyTest, ProgressRenewsATurnOnlyWhileIncompleteUploadsAddUp) {
  limits_.upload_budget_bytes = limits_.message_bytes_max = 1 << 20;
  Start();
  usage_.receiving_bytes = 2 << 20;
  for (Id id = 1; id <= 3; ++id) {
    ASSERT_EQ(policy_->ReadableBytes(id, 1 << 20), 0U);
  }
  Instant now;
  const auto read_in_one_period = [&](Id id, std::size_t bytes) {
    policy_->OnRead(id, bytes, /*has_upload=*/true);
    now = now + Milliseconds(250);
    return policy_->StartTurns(now);
  };
  ASSERT_EQ(policy_->StartTurns(now), Ids({1}));
  EXPECT_EQ(read_in_one_period(1, 64 << 10), Ids({2}));
  usage_.receiving_bytes = 3 << 20;
  EXPECT_EQ(read_in_one_period(2, 64 << 10), Ids());
  EXPECT_EQ(read_in_one_period(2, 64 << 10), Ids());
  EXPECT_EQ(read_in_one_period(2, 1 << 10), Ids({3}));
}

TEST_F(ConnectionPolicyTest, UploadsTakeTurnsByTheirBytes) {
  limits_.upload_budget_bytes = 1;
  Start();
  usage_.receiving_bytes = 2;
  const std::map<Id, std::size_t> sizes = {{2, 1000}, {3, 1000}, {4, 100}};
  std::map<Id, int> turns;
  for (int i = 0; i < 120; ++i) {
    for (const auto& [id, bytes] : sizes) {
      ASSERT_EQ(policy_->ReadableBytes(id, bytes), 0U);
    }
    for (const Id id : policy_->StartTurns({})) {
      ++turns[id];
      policy_->OnRead(id, sizes.at(id), /*has_upload=*/false);
    }
  }
  EXPECT_GE(turns[2], 10);
  EXPECT_GT(turns[4], 4 * turns[2]);
}

TEST_F(ConnectionPolicyTest, NewConnectionsDoNotStarveALastingOne) {
  limits_.upload_budget_bytes = 1;
  Start();
  usage_.receiving_bytes = 2;
  int turns = 0;
  for (Id id = 10; id < 50; ++id) {
    policy_->Open(id, "user");
    policy_->ReadableBytes(id, 100);
    policy_->ReadableBytes(1, 100);
    const Id next = policy_->StartTurns({}).at(0);
    policy_->OnRead(next, 100, /*has_upload=*/false);
    turns += next == 1 ? 1 : 0;
  }
  EXPECT_GE(turns, 5);
}

TEST_F(ConnectionPolicyTest, AnUploadGetsATurnWhileResponsesHoldAllMemory) {
  limits_.upload_budget_bytes = ledger_.budget().uploads;
  Start();
  const MemoryHold responses(ledger_.meter(MemoryAccount::kLargeResponses), 60 << 20);
  usage_.receiving_bytes = 2 << 20;
  usage_.serving_bytes = 100;  // gets that wait for that memory
  policy_->UpdateLimits(&limits_);
  ASSERT_EQ(policy_->ReadableBytes(1, 1000), 0U);
  EXPECT_EQ(policy_->StartTurns({}), Ids({1}));
}

TEST_F(ConnectionPolicyTest, ClosesLargeThenOldestAnonymousConnectionsOfTheHeaviestHost) {
  constexpr std::size_t kSmall = 100 << 10;
  limits_.anonymous_bytes_max = 9 * kSmall;
  Start();
  for (Id id = 1; id <= 9; ++id) {
    EXPECT_EQ(policy_->SetAnonymousBytes(id, kSmall), Ids());
  }
  EXPECT_EQ(policy_->SetAnonymousBytes(7, 3 * kSmall), Ids({7, 2}));
  EXPECT_EQ(policy_->SetAnonymousBytes(3, 2 * kSmall), Ids());
}

TEST_F(ConnectionPolicyTest, OnlyMonitorsKeepTheirPlacesInTheReserve) {
  Start();
  const MemoryHold others(ledger_.meter(MemoryAccount::kConnections), 64 << 20);
  EXPECT_TRUE(policy_->Open(10, "flood").is_reserved);
  EXPECT_EQ(policy_->Identify(10, /*is_monitor=*/true), std::nullopt);
  policy_->Open(11, "flood");
  EXPECT_EQ(policy_->Identify(11, /*is_monitor=*/false), 11U);
  for (Id id = 100; id < 200; ++id) {
    EXPECT_EQ(policy_->Open(id, "flood").displaced,
              id < 116 ? std::nullopt : std::optional(id - 16));
  }
}

TEST_F(ConnectionPolicyTest, SheddingSparesAMonitor) {
  Start();
  for (Id id = 1; id <= 8; ++id) {
    policy_->Identify(id, /*is_monitor=*/id == 8);
  }
  const MemoryHold others(ledger_.meter(MemoryAccount::kConnections), 64 << 20);
  ASSERT_TRUE(policy_->BeginShedding({}, Seconds(1)));
  EXPECT_EQ(policy_->NextToShed(), 7U);
  EXPECT_EQ(policy_->Identify(9, /*is_monitor=*/true), std::nullopt);
}

}  // namespace
}  // namespace lockstep::server::rpc
