// The work that a node does, and omits, while its cluster is idle.

#include <gtest/gtest.h>

#include <cstdint>
#include <vector>

#include "server/node/runtime/polling_task.h"
#include "sim/base/process.h"
#include "sim/plan/plan.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

TEST(IdleNodeTest, ReadsOnlyOnceInAScrubInterval) {
  Plan plan;
  plan.clocks.resize(3);
  plan.settings.fault_phase_us = 200'000'000;
  plan.settings.maintenance_interval_us = 100'000;
  plan.settings.scrub_interval_us = 60'000'000;
  Trace trace;
  World world(plan, trace);
  world.Start();
  const auto bytes_read_until = [&world](std::int64_t seconds) {
    const Disk& disk = world.cluster().node(NodeId{1}).disk();
    const std::uint64_t before = disk.counters().bytes_read;
    world.RunUntil(SimTime{} + Seconds(seconds));
    return disk.counters().bytes_read - before;
  };
  EXPECT_GT(bytes_read_until(10), 0U);
  EXPECT_EQ(bytes_read_until(55), 0U);
  EXPECT_GT(bytes_read_until(65), 0U);
  EXPECT_EQ(bytes_read_until(115), 0U);
}

class PollingTaskTest : public testing::Test {
 protected:
  // Polls at most every 10 s. `due` gives the results of the first calls, in seconds.
  void Start(std::vector<std::int64_t> due = {}) {
    process_.Start([this, due] {
      const server::PollingTask task(process_, "test", Seconds(10), {&signal_}, [&] {
        const std::size_t call = polls_.size();
        polls_.push_back(process_.Now().ns / Seconds(1).ns);
        return call < due.size() ? Instant() + Seconds(due[call]) : Instant::Never();
      });
      process_.Sleep(Seconds(1000));
    });
  }
  void NotifyAt(std::int64_t seconds) {
    process_.Post(Seconds(seconds), [this] { signal_.Notify(); });
  }
  // Returns the times of all calls, in seconds.
  std::vector<std::int64_t> Run() {
    while (!scheduler_.empty()) {
      scheduler_.RunCallback(scheduler_.Pop());
    }
    EXPECT_EQ(process_.task_count(), 0U);
    return polls_;
  }

 private:
  std::vector<std::int64_t> polls_;
  Scheduler scheduler_;
  Clock clock_{Seconds(0), 0};
  Process process_{scheduler_, &clock_, Random(1)};
  server::ChangeSignal signal_{process_};
};

TEST_F(PollingTaskTest, PollsWhenDueButKeepsThePause) {
  Start({0, 100});
  EXPECT_EQ(Run(), (std::vector<std::int64_t>{0, 10, 100}));
}

TEST_F(PollingTaskTest, PollsAtOnceAfterASignalAndOnceMore) {
  Start();
  NotifyAt(500);
  EXPECT_EQ(Run(), (std::vector<std::int64_t>{0, 500, 510}));
}

TEST_F(PollingTaskTest, CombinesTheSignalsOfOnePause) {
  Start();
  for (const std::int64_t seconds : {2, 3, 4, 12, 13}) {
    NotifyAt(seconds);
  }
  EXPECT_EQ(Run(), (std::vector<std::int64_t>{0, 10, 20, 30}));
}

}  // namespace
}  // namespace lockstep::sim
