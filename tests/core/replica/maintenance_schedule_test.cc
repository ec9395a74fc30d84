#include "core/replica/maintenance_schedule.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace lockstep {
namespace {

class MaintenanceScheduleTest : public testing::Test {
 protected:
  static constexpr MaintenanceResult kNothingLeft{.ends_pass = true};

  static Instant At(std::int64_t seconds) { return Instant() + Seconds(seconds); }

  // Does the next step when it is due, and returns it.
  Maintenance Step(const MaintenanceResult& result, Duration takes = {}) {
    const Instant now = schedule_.deadline();
    EXPECT_FALSE(schedule_.BeginStep(now + Duration{-1}).has_value());
    const Maintenance step = schedule_.BeginStep(now).value();
    EXPECT_EQ(schedule_.deadline(), Instant::Never());
    schedule_.EndStep(result, now + takes);
    return step;
  }

  MaintenanceSchedule schedule_{{.scrub_interval = Seconds(100)}, /*scrub_origin=*/7, At(0)};
};

TEST_F(MaintenanceScheduleTest, PausesBetweenPassesButNotWithinOne) {
  EXPECT_EQ(schedule_.deadline(), At(1));
  EXPECT_EQ(Step({}).scrub_origin, 7U);
  EXPECT_EQ(schedule_.deadline(), At(2));
  EXPECT_EQ(Step(kNothingLeft).scrub_bytes, 1U << 20);
  EXPECT_EQ(schedule_.deadline(), At(101));
  EXPECT_EQ(Step(kNothingLeft).scrub_bytes, 1U << 20);
  EXPECT_EQ(schedule_.deadline(), At(201));
}

TEST_F(MaintenanceScheduleTest, ScrubsLessWhileAMemberCatchesUp) {
  EXPECT_EQ(schedule_.BeginStep(At(1), /*is_catching_up=*/true).value().scrub_bytes, 128U << 10);
  schedule_.EndStep({}, At(1));
  EXPECT_EQ(Step({}).scrub_bytes, 1U << 20);
}

TEST_F(MaintenanceScheduleTest, ScrubsLessBesideWritesOnASlowDisk) {
  const auto step_after_write = [this](Duration takes) {
    schedule_.StateWritten(schedule_.deadline() + Duration{-1});
    return Step({}, takes).scrub_bytes;
  };
  EXPECT_EQ(step_after_write(Milliseconds(800)), 1U << 20);
  EXPECT_EQ(step_after_write(Seconds(10)), 256U << 10);
  EXPECT_EQ(step_after_write(Milliseconds(1)), 128U << 10);
  EXPECT_EQ(step_after_write(Seconds(10)), 1U << 20);
  EXPECT_EQ(Step({}).scrub_bytes, 1U << 20) << "an idle member keeps its rate";
}

TEST_F(MaintenanceScheduleTest, CopiesAsMuchAsTheDiskHasShownToDoQuickly) {
  constexpr MaintenanceResult kFull{.has_space_to_free = true, .has_copied_much = true};
  for (int step = 0; step < 3; ++step) EXPECT_EQ(Step({}).copied_bytes_max, 1U << 20);
  for (const std::uint64_t mib : {1U, 2U, 4U, 8U, 16U, 16U}) {
    EXPECT_EQ(Step(kFull).copied_bytes_max, mib << 20);
  }
  EXPECT_EQ(Step(kFull, Seconds(1)).copied_bytes_max, 16U << 20);
  EXPECT_EQ(Step({}).copied_bytes_max, 8U << 20);
  for (const std::uint64_t kib : {1024U, 512U, 256U, 256U}) {
    EXPECT_EQ(Step(kFull, Seconds(1)).copied_bytes_max, kib << 10);
  }
}

TEST_F(MaintenanceScheduleTest, ZeroIntervalScrubsContinuously) {
  schedule_ = MaintenanceSchedule({.scrub_interval = {}}, 0, At(0));
  Step(kNothingLeft);
  EXPECT_EQ(schedule_.deadline(), At(2));
  EXPECT_GT(Step(kNothingLeft).scrub_bytes, 0U);
}

TEST_F(MaintenanceScheduleTest, StopsWithoutAScrub) {
  schedule_ = MaintenanceSchedule({.scrub_bytes_per_second = 0}, 0, At(0));
  EXPECT_EQ(Step({}).scrub_bytes, 0U);
  EXPECT_EQ(schedule_.deadline(), Instant::Never());
}

TEST_F(MaintenanceScheduleTest, FreesSpaceAfterAWriteUntilNoneIsLeft) {
  Step(kNothingLeft);
  schedule_.StateWritten(At(10));
  schedule_.StateWritten(At(10) + Milliseconds(500));
  EXPECT_EQ(schedule_.deadline(), At(11)) << "further writes do not postpone the step";
  EXPECT_EQ(Step({.has_space_to_free = true}).scrub_bytes, 0U);
  ASSERT_TRUE(schedule_.BeginStep(At(12)).has_value());
  schedule_.StateWritten(At(12));
  schedule_.EndStep({}, At(12));
  EXPECT_EQ(schedule_.deadline(), At(13)) << "the step in flight has not seen that write";
  Step({});
  EXPECT_EQ(schedule_.deadline(), At(101));
}

TEST_F(MaintenanceScheduleTest, ReconsidersOnlyWhenTheFreeSpaceChangesMuch) {
  schedule_.DiskMeasured(8000, false, At(0));
  Step(kNothingLeft);
  schedule_.DiskMeasured(7100, false, At(10));
  EXPECT_EQ(schedule_.deadline(), At(101));
  schedule_.DiskMeasured(6900, false, At(20));
  EXPECT_EQ(schedule_.deadline(), At(21));
  Step({});
  schedule_.DiskMeasured(6899, true, At(30));
  EXPECT_EQ(schedule_.deadline(), At(31));
  EXPECT_TRUE(Step({}).is_disk_short);
}

}  // namespace
}  // namespace lockstep
