#include "core/admission/reservations.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>

namespace lockstep {
namespace {

class ReservationsTest : public testing::Test {
 protected:
  bool Admit(std::uint64_t id, const Reservations::Lane& lane, std::uint64_t bytes) {
    return budget_.Admit({id}, lane, bytes);
  }

  std::optional<RequestId> Next() {
    return budget_.Next([](RequestId) { return true; });
  }

  MemoryLedger unlimited_;
  MemoryLedger ledger_{6400, 0};  // lists may have 3400 bytes
  Reservations budget_{&unlimited_, 1000, 10};
};

TEST_F(ReservationsTest, OneGetAtATimePassesTheListsOfItsClient) {
  const Reservations::Lane lists{.client = 1};
  const Reservations::Lane gets{.client = 1, .is_get = true};
  EXPECT_TRUE(Admit(1, lists, 600));
  EXPECT_FALSE(Admit(2, lists, 600));
  EXPECT_TRUE(Admit(3, gets, 400));
  EXPECT_FALSE(Admit(4, gets, 20));
  budget_.Release({3});
  EXPECT_EQ(Next(), RequestId{4});
  EXPECT_EQ(Next(), std::nullopt);
}

TEST_F(ReservationsTest, AWriteTakesTurnsWithTheListsOfItsClient) {
  ASSERT_TRUE(Admit(1, {.client = 1}, 600));
  ASSERT_FALSE(Admit(2, {.client = 1}, 600));
  ASSERT_FALSE(Admit(3, {.client = 1}, 600));
  ASSERT_FALSE(Admit(4, {.client = 1, .is_write = true}, 600));
  EXPECT_TRUE(budget_.has_starved_lane());
  budget_.Release({1});
  EXPECT_EQ(Next(), RequestId{2});
  budget_.Release({2});
  EXPECT_EQ(Next(), RequestId{4});
  EXPECT_EQ(Next(), std::nullopt);
}

TEST_F(ReservationsTest, AGetPassesTheListsOfAnyNumberOfClients) {
  for (std::uint64_t client = 1; client <= 20; ++client) {
    Admit(client, {.client = client}, 250);
  }
  EXPECT_TRUE(Admit(21, {.client = 21, .is_get = true}, 20));
}

TEST_F(ReservationsTest, ALaneStarvesOnlyBehindOthers) {
  ASSERT_TRUE(Admit(1, {.client = 1}, 600));
  ASSERT_FALSE(Admit(2, {.client = 1}, 600));
  ASSERT_TRUE(Admit(3, {.client = 2}, 600));
  EXPECT_FALSE(budget_.has_starved_lane());
  ASSERT_FALSE(Admit(4, {.client = 3}, 600));
  EXPECT_TRUE(budget_.has_starved_lane());
}

TEST_F(ReservationsTest, OneClientCannotTakeAllOfTheSmallestBudget) {
  budget_ = Reservations(&unlimited_, 2, 1);
  ASSERT_TRUE(Admit(1, {.client = 1}, 100));
  EXPECT_TRUE(Admit(2, {.client = 2}, 100));
}

TEST_F(ReservationsTest, ExclusiveListsRunOneAtATimeAndDelayNoOtherRead) {
  budget_ = Reservations(&unlimited_, 1000, 10, /*exclusive_bytes=*/2000);
  EXPECT_TRUE(Admit(1, {.client = 1}, 2001));
  EXPECT_FALSE(Admit(2, {.client = 2}, 2001));
  EXPECT_TRUE(budget_.has_starved_lane());
  EXPECT_TRUE(Admit(3, {.client = 3}, 2000));
  EXPECT_FALSE(Admit(3, {.client = 3}, 2001));
  EXPECT_TRUE(Admit(4, {.client = 4, .is_get = true}, 2001));
  budget_.Release({4});
  EXPECT_EQ(Next(), std::nullopt);
  budget_.Release({1});
  EXPECT_EQ(Next(), RequestId{2});
  EXPECT_EQ(Next(), std::nullopt);
  budget_.Resize({2}, 100);
  EXPECT_EQ(Next(), RequestId{3});
}

TEST_F(ReservationsTest, AListNeedsANewAdmissionForItsValues) {
  for (std::uint64_t id = 1; id <= 8; ++id) {
    ASSERT_TRUE(Admit(id, {.client = id}, 20));  // for the list's keys
  }
  for (std::uint64_t id = 1; id <= 8; ++id) {
    EXPECT_EQ(Admit(id, {.client = id}, 4000), id <= 2) << id;
  }
  budget_.Release({1});
  ASSERT_EQ(Next(), RequestId{3});
  // The list restarts, and keeps its share although it has grown a little.
  EXPECT_TRUE(Admit(3, {.client = 3}, 20));
  EXPECT_EQ(Next(), std::nullopt);
  EXPECT_TRUE(Admit(3, {.client = 3}, 4100));
}

TEST_F(ReservationsTest, AListFillsItsClientsShareWhateverElseTheClientHeld) {
  for (std::uint64_t id = 1; id <= 3; ++id) {
    ASSERT_TRUE(Admit(id, {.client = 1}, 20));
  }
  for (std::uint64_t id = 1; id <= 3; ++id) {
    EXPECT_EQ(Admit(id, {.client = 1}, 4000), id == 1) << id;
  }
  EXPECT_TRUE(Admit(4, {.client = 2}, 4000));
}

TEST_F(ReservationsTest, ACompleteReadKeepsOnlyItsResponse) {
  EXPECT_TRUE(Admit(1, {.client = 1}, 600));
  EXPECT_FALSE(Admit(2, {.client = 1}, 600));
  budget_.Resize({1}, 20);
  EXPECT_EQ(Next(), RequestId{2});
}

TEST_F(ReservationsTest, ListsBorrowWhatTheDataLeavesButNoMinimum) {
  budget_ = Reservations(&ledger_, 100'000, 10);
  const MemoryHold data(ledger_.meter(MemoryAccount::kData), 1000);
  EXPECT_EQ(budget_.Attainable({}), 2700U);
  EXPECT_TRUE(Admit(1, {.client = 1}, 2700));
  EXPECT_FALSE(Admit(2, {.client = 2}, 10));
  EXPECT_TRUE(Admit(3, {.client = 3, .is_get = true}, 100));
  EXPECT_EQ(ledger_.Available(MemoryAccount::kRaft), 1200U);
  EXPECT_FALSE(ledger_.is_short());
  const MemoryHold more_data(ledger_.meter(MemoryAccount::kData), 1);
  EXPECT_TRUE(ledger_.is_short());
}

TEST_F(ReservationsTest, SmallListsDoNotStarveALargeOne) {
  budget_ = Reservations(&ledger_, 100'000, 10);
  ASSERT_TRUE(Admit(1, {.client = 1}, 1000));
  ASSERT_FALSE(Admit(2, {.client = 3}, 3000));
  EXPECT_EQ(Next(), std::nullopt);
  EXPECT_TRUE(ledger_.is_short());
  EXPECT_FALSE(Admit(3, {.client = 2}, 1000));
  budget_.Release({1});
  EXPECT_EQ(Next(), RequestId{2});
  budget_.Release({2});
  EXPECT_EQ(Next(), RequestId{3});
  EXPECT_FALSE(ledger_.is_short());
}

TEST_F(ReservationsTest, AListStopsWaitingOnceTheDataLeavesTooLittle) {
  budget_ = Reservations(&ledger_, 100'000, 10);
  ASSERT_TRUE(Admit(1, {.client = 1}, 1000));
  ASSERT_FALSE(Admit(2, {.client = 2}, 3000));
  const MemoryHold data(ledger_.meter(MemoryAccount::kData), 1000);
  EXPECT_EQ(Next(), RequestId{2});
  EXPECT_FALSE(budget_.Holds({2}));
}

}  // namespace
}  // namespace lockstep
