#include "core/admission/fair_queue.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace lockstep {
namespace {

// An item is its own cost.
using CostQueue = FairQueue<char, std::uint64_t>;

// Returns the lanes of the next `count` items. Lane `blocked` cannot use its turns.
std::string Turns(CostQueue& queue, int count, char blocked = 0) {
  std::string lanes;
  for (int i = 0; i < count; ++i) {
    queue.TakeFirst([&](char lane, std::uint64_t cost) -> std::optional<std::uint64_t> {
      if (lane == blocked) {
        return std::nullopt;
      }
      lanes += lane;
      return cost;
    });
  }
  return lanes;
}

void Fill(CostQueue& queue, char lane, int count, std::uint64_t cost) {
  for (int i = 0; i < count; ++i) {
    queue.PushBack(lane, cost);
  }
}

TEST(FairQueueTest, LanesTakeTurnsByCost) {
  CostQueue queue;
  Fill(queue, 'a', 10, 300);
  Fill(queue, 'b', 100, 100);
  const std::string turns = Turns(queue, 20);
  EXPECT_NEAR(static_cast<double>(std::ranges::count(turns, 'a')), 5, 1) << turns;
}

TEST(FairQueueTest, ALaneThatCannotProceedKeepsItsTurnButSavesNone) {
  CostQueue queue;
  Fill(queue, 'a', 100, 10);
  Fill(queue, 'b', 100, 10);
  EXPECT_EQ(Turns(queue, 20, 'a'), std::string(20, 'b'));
  const std::string turns = Turns(queue, 10);
  EXPECT_EQ(turns.front(), 'a');
  EXPECT_GE(std::ranges::count(turns, 'b'), 4) << turns;
}

TEST(FairQueueTest, EverNewLanesDoNotStarveAnOldOne) {
  CostQueue queue;
  Fill(queue, '0', 2, 100);
  std::string turns = Turns(queue, 1);
  for (char lane = 'a'; lane <= 'z'; ++lane) {
    queue.PushBack(lane, 100);
    turns += Turns(queue, 1);
  }
  EXPECT_LE(turns.rfind('0'), 5U) << turns;
  EXPECT_EQ(std::ranges::count(turns, '0'), 2);
}

TEST(FairQueueTest, ANewLaneIsBehindOneItemOfEachOtherAtMost) {
  CostQueue queue;
  Fill(queue, 'a', 1000, 1);
  Fill(queue, 'b', 10, 100'000);
  Turns(queue, 5);
  queue.PushBack('c', 1);
  EXPECT_NE(Turns(queue, 3).find('c'), std::string::npos);
}

TEST(FairQueueTest, AnItemThatIsPutBackComesFirst) {
  CostQueue queue;
  Fill(queue, 'a', 2, 1000);
  Fill(queue, 'b', 10, 1);
  EXPECT_EQ(Turns(queue, 2), "ab");
  queue.PutBack('a', 999, [](std::uint64_t) { return false; });
  EXPECT_EQ(queue.TakeFirst([](char, std::uint64_t cost) { return std::optional(cost); }), 999U);
}

RC_GTEST_PROP(FairQueueTest, EachItemLeavesOnceAndInItsLanesOrder,
              (const std::vector<std::pair<std::uint8_t, std::uint8_t>>& steps)) {
  FairQueue<int, int> queue;
  std::map<int, std::vector<int>> model;
  int next = 0;
  for (const auto& [choice, cost] : steps) {
    const int lane = choice % 3;
    if (choice % 8 < 4) {
      queue.PushBack(lane, ++next);
      model[lane].push_back(next);
    } else if (choice % 8 == 4 && queue.Contains(lane)) {
      RC_ASSERT(queue.TakeFirstOf(lane) == model[lane].front());
      model[lane].erase(model[lane].begin());
    } else if (choice % 8 == 5) {
      const auto matches = [lane](int item) { return item % 3 == lane; };
      std::size_t expected = 0;
      for (auto& [key, items] : model) {
        expected += std::erase_if(items, matches);
      }
      RC_ASSERT(queue.TakeIf(matches).size() == expected);
    } else {
      int taken_lane = 0;
      const std::uint64_t charge = cost;
      const std::optional<int> item = queue.TakeFirst([&](int key, int) {
        taken_lane = key;
        return std::optional(charge);
      });
      RC_ASSERT(item.has_value() || queue.empty());
      if (item) {
        RC_ASSERT(*item == model[taken_lane].front());
        model[taken_lane].erase(model[taken_lane].begin());
      }
    }
    RC_ASSERT(queue.size() == model[0].size() + model[1].size() + model[2].size());
  }
}

}  // namespace
}  // namespace lockstep
