#include "sim/hunt/seed_picker.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <set>

#include "sim/plan/generate/draw.h"

namespace lockstep::sim {
namespace {

using PlanPredicate = std::function<bool(const Plan&)>;

constexpr std::uint64_t kFirstPickedSeed = 1000;
constexpr int kPickedSeeds = 600;

// Returns how many picked plans are `counted`. All reach line 0, and some line 1. A run takes 1 s if it is expensive,
// and otherwise 0.1 s.
int CountPickedPlans(const PlanPredicate& counted, const PlanPredicate& reaches,
                     const PlanPredicate& is_expensive) {
  SeedPicker picker(
      kFirstPickedSeed, [](std::uint64_t seed) { return DrawPlan(seed); }, 2);
  std::set<std::uint64_t> seeds;
  int count = 0;
  for (int i = 0; i < kPickedSeeds; ++i) {
    const std::uint64_t seed = picker.Pick();
    EXPECT_TRUE(seed >= kFirstPickedSeed && seeds.insert(seed).second) << seed;
    const Plan plan = DrawPlan(seed);
    picker.Learn(seed, Milliseconds(is_expensive(plan) ? 1000 : 100), {true, reaches(plan)});
    count += counted(plan) ? 1 : 0;
  }
  EXPECT_EQ(picker.reach_counts()[0], seeds.size());
  return count;
}

int CountPlansInOrder(const PlanPredicate& counted) {
  int count = 0;
  for (int i = 0; i < kPickedSeeds; ++i) {
    count += counted(DrawPlan(kFirstPickedSeed + i)) ? 1 : 0;
  }
  return count;
}

bool IsNoPlan(const Plan&) { return false; }

TEST(SeedPickerTest, PicksInOrderWhileNoLineIsReached) {
  SeedPicker picker(
      kFirstPickedSeed, [](std::uint64_t seed) { return DrawPlan(seed); }, 1);
  for (std::uint64_t seed = kFirstPickedSeed; seed < kFirstPickedSeed + 100; ++seed) {
    ASSERT_EQ(picker.Pick(), seed);
    picker.Learn(seed, Milliseconds(seed % 2 == 0 ? 100 : 1000), {false});
  }
}

TEST(SeedPickerTest, PrefersPlansThatReachARareLine) {
  const auto upgrades = [](const Plan& plan) { return plan.settings.upgrade != 0; };
  EXPECT_GT(CountPickedPlans(upgrades, upgrades, IsNoPlan), 2 * CountPlansInOrder(upgrades));
}

TEST(SeedPickerTest, PrefersCheapPlansButStillRunsExpensiveOnes) {
  const auto is_sparse = [](const Plan& plan) { return plan.settings.client_queue_max == kMany; };
  const int expensive = CountPickedPlans(is_sparse, IsNoPlan, is_sparse);
  const int in_order = CountPlansInOrder(is_sparse);
  EXPECT_LT(expensive, in_order / 3);
  // A quarter of the time goes to plans in order. The bound allows for chance.
  const auto share_of_time = [](int count) { return 10.0 * count / (kPickedSeeds + 9 * count); };
  EXPECT_GT(share_of_time(expensive), share_of_time(in_order) / 4 * 0.7);
}

}  // namespace
}  // namespace lockstep::sim
