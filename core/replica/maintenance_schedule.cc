#include "core/replica/maintenance_schedule.h"

#include <algorithm>
#include <utility>

namespace lockstep {
namespace {

// Steps are sized to take about this long.
constexpr Duration kMaintenanceStepTime = Milliseconds(200);
// The limit of copied bytes until the disk has shown its speed, and on the slowest disk.
constexpr std::uint64_t kFirstCopiedBytesMax = 1 << 20;
constexpr std::uint64_t kLeastCopiedBytesMax = 256 << 10;

std::uint64_t ShortestScrub(std::uint64_t step_bytes) { return (step_bytes + 7) / 8; }

}  // namespace

MaintenanceSchedule::MaintenanceSchedule(const ReplicaConfig& config, std::uint64_t scrub_origin,
                                         Instant now)
    : step_interval_(config.maintenance_interval),
      pass_interval_(config.scrub_interval),
      step_bytes_((config.scrub_bytes_per_second *
                       static_cast<std::uint64_t>(step_interval_.ns / Milliseconds(1).ns) +
                   999) /
                  1000),
      scrub_origin_(scrub_origin),
      busy_scrub_bytes_(step_bytes_),
      copied_bytes_max_(kFirstCopiedBytesMax),
      next_pass_(step_bytes_ == 0 ? Instant::Never() : now),
      earliest_step_(now + step_interval_) {}

void MaintenanceSchedule::StateWritten(Instant now) {
  is_written_ = true;
  RequireStep(now);
}

// On a shared disk the free space changes all the time, so only a change by an eighth counts.
void MaintenanceSchedule::DiskMeasured(std::uint64_t free_bytes, bool is_disk_short, Instant now) {
  const std::uint64_t change =
      std::max(free_bytes, free_bytes_) - std::min(free_bytes, free_bytes_);
  if (is_disk_short != is_disk_short_ || change > free_bytes_ / 8) {
    free_bytes_ = free_bytes;
    is_disk_short_ = is_disk_short;
    RequireStep(now);
  }
}

// Storage takes a step without a write before it for a sign of idleness, so the first one waits too.
void MaintenanceSchedule::RequireStep(Instant now) {
  if (deadline() > now + step_interval_) {
    earliest_step_ = now + step_interval_;
  }
  has_space_to_free_ = true;
}

std::optional<Maintenance> MaintenanceSchedule::BeginStep(Instant now, bool is_catching_up) {
  if (now < deadline()) {
    return std::nullopt;
  }
  is_in_flight_ = true;
  has_space_to_free_ = false;
  if (!is_in_pass_ && now >= next_pass_) {
    is_in_pass_ = true;
    next_pass_ = now + pass_interval_;
  }
  const std::uint64_t usual = std::exchange(is_written_, false) ? busy_scrub_bytes_ : step_bytes_;
  const std::uint64_t bytes = is_catching_up ? ShortestScrub(step_bytes_) : usual;
  scrubbed_bytes_ = is_in_pass_ ? bytes : 0;
  step_began_ = now;
  return Maintenance{.scrub_bytes = scrubbed_bytes_,
                     .is_disk_short = is_disk_short_,
                     .scrub_origin = scrub_origin_,
                     .copied_bytes_max = copied_bytes_max_};
}

void MaintenanceSchedule::EndStep(const MaintenanceResult& result, Instant now) {
  is_in_flight_ = false;
  has_space_to_free_ = has_space_to_free_ || result.has_space_to_free;
  is_in_pass_ = is_in_pass_ && !result.ends_pass;
  earliest_step_ = now + step_interval_;
  ResizeSteps(result, now - step_began_);
}

// A step that had little to do is quick on any disk, so it raises no limit.
void MaintenanceSchedule::ResizeSteps(const MaintenanceResult& result, Duration took) {
  const bool is_slow = took > kMaintenanceStepTime;
  if (is_slow) {
    copied_bytes_max_ = std::max(copied_bytes_max_ / 2, kLeastCopiedBytesMax);
  } else if (result.has_copied_much) {
    copied_bytes_max_ = std::min(copied_bytes_max_ * 2, kMaintenanceCopiedBytesMax);
  } else {
    copied_bytes_max_ = std::min(copied_bytes_max_, kFirstCopiedBytesMax);
  }

  if (scrubbed_bytes_ > 0 && (is_slow || !result.ends_pass)) {
    const auto milliseconds = [](Duration time) {
      return static_cast<std::uint64_t>(std::max<std::int64_t>(time.ns / Milliseconds(1).ns, 1));
    };
    busy_scrub_bytes_ =
        std::clamp(scrubbed_bytes_ * milliseconds(kMaintenanceStepTime) / milliseconds(took),
                   ShortestScrub(step_bytes_), step_bytes_);
  }
}

Instant MaintenanceSchedule::deadline() const {
  if (is_in_flight_ || step_interval_ == Duration()) {
    return Instant::Never();
  }
  return has_space_to_free_ || is_in_pass_ ? earliest_step_ : std::max(earliest_step_, next_pass_);
}

}  // namespace lockstep
