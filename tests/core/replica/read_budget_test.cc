#include "core/replica/read_budget.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>

namespace lockstep {
namespace {

class ReadBudgetTest : public testing::Test {
 protected:
  bool Admit(std::uint64_t id, const ReadBudget::Lane& lane, std::uint64_t bytes) {
    if (!requests_.IsPending({id})) {
      requests_.Accept({id}, Instant::Never(), AwaitsRead{});
    }
    return budget_.Admit({id}, lane, bytes);
  }

  ReadBudget budget_{1000, 10};
  Requests requests_;
};

TEST_F(ReadBudgetTest, OneGetAtATimePassesTheListsOfItsClient) {
  const ReadBudget::Lane lists{.client = 1};
  const ReadBudget::Lane gets{.client = 1, .is_get = true};
  EXPECT_TRUE(Admit(1, lists, 600));
  EXPECT_FALSE(Admit(2, lists, 600));
  EXPECT_TRUE(Admit(3, gets, 400));
  EXPECT_FALSE(Admit(4, gets, 20));
  budget_.Release({3});
  EXPECT_EQ(budget_.Next(requests_), RequestId{4});
  EXPECT_EQ(budget_.Next(requests_), std::nullopt);
}

TEST_F(ReadBudgetTest, AGetPassesTheListsOfAnyNumberOfClients) {
  for (std::uint64_t client = 1; client <= 20; ++client) {
    Admit(client, {.client = client}, 250);
  }
  EXPECT_TRUE(Admit(21, {.client = 21, .is_get = true}, 20));
}

TEST_F(ReadBudgetTest, ALaneStarvesOnlyBehindOthers) {
  ASSERT_TRUE(Admit(1, {.client = 1}, 600));
  ASSERT_FALSE(Admit(2, {.client = 1}, 600));
  ASSERT_TRUE(Admit(3, {.client = 2}, 600));
  EXPECT_FALSE(budget_.has_starved_lane());
  ASSERT_FALSE(Admit(4, {.client = 3}, 600));
  EXPECT_TRUE(budget_.has_starved_lane());
}

TEST_F(ReadBudgetTest, OneClientCannotTakeAllOfTheSmallestBudget) {
  budget_ = ReadBudget(2, 1);
  ASSERT_TRUE(Admit(1, {.client = 1}, 100));
  EXPECT_TRUE(Admit(2, {.client = 2}, 100));
}

TEST_F(ReadBudgetTest, ExclusiveListsRunOneAtATimeAndDelayNoOtherRead) {
  budget_ = ReadBudget(1000, 10, /*exclusive_bytes=*/2000);
  EXPECT_TRUE(Admit(1, {.client = 1}, 2001));
  EXPECT_FALSE(Admit(2, {.client = 2}, 2001));
  EXPECT_TRUE(budget_.has_starved_lane());
  EXPECT_TRUE(Admit(3, {.client = 3}, 2000));
  EXPECT_FALSE(Admit(3, {.client = 3}, 2001));
  EXPECT_TRUE(Admit(4, {.client = 4, .is_get = true}, 2001));
  budget_.Release({4});
  EXPECT_EQ(budget_.Next(requests_), std::nullopt);
  budget_.Release({1});
  EXPECT_EQ(budget_.Next(requests_), RequestId{2});
  EXPECT_EQ(budget_.Next(requests_), std::nullopt);
  budget_.Shrink({2}, 100);
  EXPECT_EQ(budget_.Next(requests_), RequestId{3});
}

TEST_F(ReadBudgetTest, AListNeedsANewAdmissionForItsValues) {
  for (std::uint64_t id = 1; id <= 8; ++id) {
    ASSERT_TRUE(Admit(id, {.client = id}, 20));  // for the list's keys
  }
  for (std::uint64_t id = 1; id <= 8; ++id) {
    EXPECT_EQ(Admit(id, {.client = id}, 4000), id <= 2) << id;
  }
  budget_.Release({1});
  ASSERT_EQ(budget_.Next(requests_), RequestId{3});
  // The list restarts, and keeps its share although it has grown a little.
  EXPECT_TRUE(Admit(3, {.client = 3}, 20));
  EXPECT_EQ(budget_.Next(requests_), std::nullopt);
  EXPECT_TRUE(Admit(3, {.client = 3}, 4100));
}

TEST_F(ReadBudgetTest, AListFillsItsClientsShareWhateverElseTheClientHeld) {
  for (std::uint64_t id = 1; id <= 3; ++id) {
    ASSERT_TRUE(Admit(id, {.client = 1}, 20));
  }
  for (std::uint64_t id = 1; id <= 3; ++id) {
    EXPECT_EQ(Admit(id, {.client = 1}, 4000), id == 1) << id;
  }
  EXPECT_TRUE(Admit(4, {.client = 2}, 4000));
}

TEST_F(ReadBudgetTest, ACompleteReadKeepsOnlyItsResponse) {
  EXPECT_TRUE(Admit(1, {.client = 1}, 600));
  EXPECT_FALSE(Admit(2, {.client = 1}, 600));
  budget_.Shrink({1}, 20);
  EXPECT_EQ(budget_.Next(requests_), RequestId{2});
}

}  // namespace
}  // namespace lockstep
