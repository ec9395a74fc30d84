#include "core/replica/maintenance_schedule.h"

#include <algorithm>

namespace lockstep {

MaintenanceSchedule::MaintenanceSchedule(const ReplicaConfig& config, std::uint64_t scrub_origin,
                                         Instant now)
    : step_interval_(config.maintenance_interval),
      pass_interval_(config.scrub_interval),
      step_bytes_((config.scrub_bytes_per_second *
                       static_cast<std::uint64_t>(step_interval_.ns / Milliseconds(1).ns) +
                   999) /
                  1000),
      scrub_origin_(scrub_origin),
      next_pass_(step_bytes_ == 0 ? Instant::Never() : now),
      earliest_step_(now + step_interval_) {}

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
  const std::uint64_t bytes = is_catching_up ? (step_bytes_ + 7) / 8 : step_bytes_;
  return Maintenance{.scrub_bytes = is_in_pass_ ? bytes : 0,
                     .is_disk_short = is_disk_short_,
                     .scrub_origin = scrub_origin_};
}

void MaintenanceSchedule::EndStep(const MaintenanceResult& result, Instant now) {
  is_in_flight_ = false;
  has_space_to_free_ = has_space_to_free_ || result.has_space_to_free;
  is_in_pass_ = is_in_pass_ && !result.ends_pass;
  earliest_step_ = now + step_interval_;
}

Instant MaintenanceSchedule::deadline() const {
  if (is_in_flight_ || step_interval_ == Duration()) {
    return Instant::Never();
  }
  return has_space_to_free_ || is_in_pass_ ? earliest_step_ : std::max(earliest_step_, next_pass_);
}

}  // namespace lockstep
