// Decides when state.db gets a step of maintenance, which scrubs it and frees its space.
//
// Steps are maintenance_interval apart, and happen only while there is work: during a scrub pass, and after a change
// that may let storage free space, until storage reports that nothing is left.
//
// Checkpoints queue behind a step, so its size follows the time that earlier steps took.

#ifndef LOCKSTEP_CORE_REPLICA_MAINTENANCE_SCHEDULE_H_
#define LOCKSTEP_CORE_REPLICA_MAINTENANCE_SCHEDULE_H_

#include <cstdint>
#include <optional>

#include "core/replica.h"
#include "core/stored_state.h"
#include "core/types.h"

namespace lockstep {

class MaintenanceSchedule {
 public:
  // The first pass begins with the first step. `scrub_origin` is Maintenance::scrub_origin.
  MaintenanceSchedule(const ReplicaConfig& config, std::uint64_t scrub_origin, Instant now);

  // Records that a write to state.db was requested.
  void StateWritten(Instant now);
  // Records a measurement of the disk. How much work is worth its cost depends on the free space.
  void DiskMeasured(std::uint64_t free_bytes, bool is_disk_short, Instant now);

  // Returns a step if one is due. No other is until EndStep(). Checkpoints and reads of the spilled log queue behind a
  // step, so it is short while a member that needs them `is_catching_up`.
  std::optional<Maintenance> BeginStep(Instant now, bool is_catching_up = false);
  void EndStep(const MaintenanceResult& result, Instant now);

  // Returns when BeginStep() must be called, which may be never.
  Instant deadline() const;

 private:
  void RequireStep(Instant now);
  void ResizeSteps(const MaintenanceResult& result, Duration took);

  Duration step_interval_;
  Duration pass_interval_;
  std::uint64_t step_bytes_;
  std::uint64_t scrub_origin_;

  std::uint64_t busy_scrub_bytes_;  // replaces step_bytes_ after a write
  std::uint64_t copied_bytes_max_;
  bool is_written_ = false;  // since the last step began

  bool is_in_flight_ = false;
  Instant step_began_;
  std::uint64_t scrubbed_bytes_ = 0;  // that the last step was asked to verify
  bool has_space_to_free_ = true;     // as far as is known
  bool is_in_pass_ = false;
  Instant next_pass_;
  Instant earliest_step_;
  // The last measurement that differed enough to require a step.
  std::uint64_t free_bytes_ = 0;
  bool is_disk_short_ = false;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_MAINTENANCE_SCHEDULE_H_
