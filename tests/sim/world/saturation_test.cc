// Makes a healthy node waste memory or time, and expects the saturated phase to report it.

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <utility>

#include "sim/base/heap.h"
#include "sim/plan/format/text.h"
#include "sim/plan/generate/draw.h"
#include "sim/plan/plan.h"
#include "sim/world/world.h"
#include "tests/sim/helpers.h"

namespace lockstep::sim {
namespace {

class SaturationTest : public testing::Test, public NodeListener {
 protected:
  // Runs the first seed that has `setting`, and calls `bug` for each request at the first node.
  std::string PropertyBrokenBy(std::int64_t Settings::*setting, std::function<void(World&)> bug) {
    Plan plan;
    for (std::uint64_t seed = 1; plan.settings.*setting == 0; ++seed) {
      plan = DrawPlan(seed);
    }
    plan.settings.repeats_faults = 0;  // a fault could restart that node
    Trace trace;
    World world(plan, trace);
    on_request_ = [&] { bug(world); };
    world.cluster().node(kA).AddListener(this);
    const Violation violation = ViolationOf([&] {
      world.Start();
      world.Run();
    });
    verdict_ = violation.what();
    return violation.property();
  }

  static std::string Allocate(World& world, std::size_t bytes) {
    const HeapScope scope(world.cluster().node(kA).machine().heap());
    std::string block(bytes, 'x');
    return block;
  }

  std::deque<std::string> blocks_;
  std::string verdict_;

 private:
  void RequestArrives(const SimNode&, const Request&) override { on_request_(); }

  std::function<void()> on_request_;
};

TEST_F(SaturationTest, ALeakOfAFewBytesIsFound) {
  if (!Heap::IsMeasurable()) {
    GTEST_SKIP() << "the allocator has no hooks";
  }
  EXPECT_EQ(PropertyBrokenBy(&Settings::visitors,
                             [this](World& world) { blocks_.push_back(Allocate(world, 20)); }),
            "steady-usage");
  EXPECT_NE(verdict_.find("Allocate"), std::string::npos) << verdict_;
}

TEST_F(SaturationTest, BlocksThatStopAccumulatingAreNoLeak) {
  if (!Heap::IsMeasurable()) {
    GTEST_SKIP() << "the allocator has no hooks";
  }
  const auto fill_cache = [this](World& world) {
    const std::size_t rounds = world.cluster().node(kA).machine().heap()->generation();
    if (std::cmp_less(rounds, world.plan().settings.saturated_rounds)) {
      blocks_.push_back(Allocate(world, 20));
    }
  };
  EXPECT_EQ(PropertyBrokenBy(&Settings::visitors, fill_cache), "");
}

TEST_F(SaturationTest, ABoundedCacheIsNoLeak) {
  EXPECT_EQ(PropertyBrokenBy(&Settings::visitors,
                             [this](World& world) {
                               blocks_.push_front(Allocate(world, 1000));
                               blocks_.resize(10);
                             }),
            "");
}

TEST_F(SaturationTest, APeakWithinOneStepIsFound) {
  if (!Heap::IsMeasurable()) {
    GTEST_SKIP() << "the allocator has no hooks";
  }
  EXPECT_EQ(PropertyBrokenBy(&Settings::memory_bytes,
                             [this](World& world) {
                               blocks_.push_back(Allocate(world, 16 << 20));
                               blocks_.clear();
                             }),
            "machine-limits");
}

TEST_F(SaturationTest, ReplicationAtAFifthOfTheLinksSpeedIsFound) {
  const auto slow_down = [](World& world) {
    const auto speed = static_cast<std::uint64_t>(world.plan().settings.link_bytes_per_second);
    for (const NodeId from : {kA, kB, kC}) {
      for (const NodeId to : {kA, kB, kC}) {
        world.cluster().network().Narrow(from, to, speed / 5);
      }
    }
  };
  EXPECT_EQ(PropertyBrokenBy(&Settings::visitors, slow_down), "throughput");
}

TEST(SaturatedPlanTest, SettingsThatWouldBeIgnoredAreRefused) {
  Plan plan;
  plan.clocks.resize(static_cast<std::size_t>(plan.settings.nodes));
  plan.settings.writers = 2;
  EXPECT_EQ(Validate(plan), "writers needs saturated_rounds");
  plan.settings.saturated_rounds = plan.settings.contests = 1;
  EXPECT_EQ(Validate(plan), "contests and filling_key_bytes need memory_bytes");
  plan.settings.memory_bytes = 1000;
  EXPECT_EQ(Validate(plan), "memory_bytes must be 0, or at least 8388608");
  plan.settings.memory_bytes = 8 << 20;
  EXPECT_EQ(Validate(plan), "");
  plan.settings.saturated_value_bytes = 1 << 20;
  EXPECT_EQ(Validate(plan), "saturated_value_bytes must be at most 1/400 of memory_bytes");
  plan.settings.fills_disk = 1;
  plan.settings.disk_bytes = plan.settings.disk_reserve_bytes;
  EXPECT_EQ(Validate(plan),
            "fills_disk needs disk_bytes of at least four times disk_reserve_bytes");
}

TEST(SaturatedPlanTest, TheClientPortWithstandsCrowds) {
  Plan plan;
  plan.clocks.resize(static_cast<std::size_t>(plan.settings.nodes));
  plan.settings.fault_phase_us = 1'000'000;
  plan.settings.saturated_rounds = plan.settings.crowds_port = 1;
  EXPECT_EQ(Validate(plan), "crowds_port needs memory_bytes");
  plan.settings.memory_bytes = 8 << 20;
  Trace trace;
  World world(plan, trace);
  EXPECT_EQ(Broken([&] {
              world.Start();
              world.Run();
            }),
            "");
  EXPECT_GT(world.cluster().calls().frames(), 800U);
}

TEST_F(SaturationTest, ANodeRecoversFromAFullIndex) {
  EXPECT_EQ(PropertyBrokenBy(&Settings::filling_key_bytes, [](World&) {}), "");
}

TEST_F(SaturationTest, ANodeRecoversFromAFullDisk) {
  EXPECT_EQ(PropertyBrokenBy(&Settings::fills_disk, [](World&) {}), "");
}

}  // namespace
}  // namespace lockstep::sim
