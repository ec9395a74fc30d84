// Plans with finite machines and a saturated phase. They have lockstepd's settings, on machines that are about a
// hundredth of a real one's size, so that a few megabytes reach the limits.

#include <array>
#include <cstdint>

#include "sim/base/pick.h"
#include "sim/plan/generate/draft.h"

namespace lockstep::sim::generate {
namespace {

// Makes the link, the disk or the CPU the bottleneck, at about this rate of values.
void DrawSpeeds(Random& random, std::int64_t bytes_per_second, Settings& settings) {
  const std::uint64_t bottleneck = random.Below(3);
  const auto speed = [&](std::uint64_t part) {
    return bytes_per_second * (part == bottleneck ? 1 : 8);
  };
  settings.link_bytes_per_second = speed(0);
  settings.disk_bytes_per_second = 3 * speed(1);
  const std::int64_t bytes = settings.saturated_value_bytes;
  settings.work_unit_ns = Seconds(bytes).ns / speed(2) / (8 + bytes / 512);
}

// Many light rounds, to find leaks.
void DrawRepetition(Random& random, Settings& settings) {
  settings.saturated_rounds = 8;
  settings.saturated_round_us = 200'000;
  settings.saturated_keys = 16;
  settings.saturated_value_bytes = Pick(random, {500, 3000});
  settings.entries_retained = 20;
  settings.checkpoint_entries = 40;
  settings.value_file_bytes_min = Pick(random, {4096, 1 << 20});
  settings.cache_bytes = Pick(random, {0, 1 << 20});
  settings.link_bytes_per_second = 300 * settings.saturated_value_bytes;
  settings.writers = 1;
  settings.visitors = 2;
  settings.listers = random.Between(0, 1);
  settings.paused_watchers = settings.paused_listers = settings.paused_writers =
      random.Between(0, 2);
  settings.auth = random.Between(0, 1);
  settings.jwt = settings.auth * random.Between(0, 1);
  settings.repeats_faults = Pick(random, {0, 1, 1});
  settings.spills_log = Pick(random, {1, 1, 2});
  if (settings.repeats_faults != 0) {
    settings.visitors = 1;
    settings.entries_retained = 5;
    settings.checkpoint_entries = 20;
    settings.disk_stall_timeout_us = 1'000'000;
  }
}

void DrawOverload(Random& random, Settings& settings) {
  settings.saturated_round_us = 3'000'000;
  settings.writers = Pick(random, {4, 6});
  settings.listers = Pick(random, {0, 3});
  settings.paused_watchers = Pick(random, {0, 60});
  settings.paused_listers = Pick(random, {0, 30});
  settings.paused_writers = Pick(random, {0, 30});
  settings.bulk_keys = Pick(random, {0, 0, 200});
  DrawSpeeds(random, 1 << 20, settings);
  settings.contests = random.Between(1, 2);
  if (settings.contests == 2) {
    settings.pending_requests_max = 600;  // the paused clients send more
  }
}

void DrawAbsence(Random& random, Settings& settings) {
  settings.saturated_round_us = 100'000;
  settings.saturated_keys *= 4;
  settings.absence_us = 4'000'000;
  settings.spills_log = random.Between(1, 2);
  DrawSpeeds(random, 1 << 20, settings);
  settings.filling_key_bytes = Pick(random, {0, 500, 900});
  settings.snapshot_bytes_per_second = Pick(random, {400'000, 400'000, 32 << 20});
  settings.value_file_bytes_min = 4096;
  if (settings.filling_key_bytes == 0) {
    settings.fills_disk = 1;
    settings.disk_bytes = 24 << 20;
  }
}

// A restart would hide the leaks of its node, so most faults leave the process running.
void DrawRepeatedFaults(Random& random, Draft& plan) {
  using enum FaultKind;
  constexpr std::array kKinds = {kIsolate, kPause, kClog, kDiskStall, kStateStall, kCrash};
  plan.Add(kIsolate, 1'400'000, kCurrentLeader, 2'000'000);  // it loses entries and requests
  if (random.Chance(1, 2)) {
    return;
  }
  const FaultKind kind = kKinds.at(random.Below(kKinds.size()));
  const std::uint64_t node = random.Chance(1, 2) ? kCurrentLeader : 1 + random.Below(plan.nodes());
  plan.Add(kind, 1'500'000, node, 2'000'000);
}

}  // namespace

void DrawSaturated(Random random, Draft& plan) {
  Settings& settings = plan.settings = {};
  settings.fault_phase_us = 4'000'000;
  settings.in_order = settings.reports_losses = settings.node_tasks = settings.starts_from_index =
      1;
  settings.maintenance_interval_us = 1'000'000;
  settings.compressed_bytes_min = 1024;
  settings.append_bytes_max = settings.snapshot_part_bytes = settings.load_bytes = 64 << 10;
  settings.value_file_bytes_min = 32 << 10;
  settings.spills_log = 2;
  settings.slice_units = 64;
  settings.memory_bytes = 8 << 20;
  settings.disk_bytes = 96 << 20;
  settings.disk_reserve_bytes = 2 << 20;
  settings.open_files = 64;
  settings.saturated_rounds = settings.crowds_port = 1;
  settings.saturated_value_bytes = Pick(random, {8000, 16'000});
  settings.saturated_keys = 640'000 / settings.saturated_value_bytes;
  const std::uint64_t kind = random.Below(5);
  (kind < 2 ? DrawRepetition : kind < 4 ? DrawOverload : DrawAbsence)(random, settings);

  if (settings.repeats_faults != 0) {
    DrawRepeatedFaults(random, plan);
  } else {
    // The nodes enter the phase after restarts and changes of the leader.
    for (const FaultKind fault : {FaultKind::kCrash, FaultKind::kIsolate}) {
      const std::int64_t at_us = random.Between(1'000'000, 3'000'000);
      plan.Add(fault, at_us, 1 + random.Below(plan.nodes()), 1'000'000);
    }
  }
  for (int i = 0; i < 10; ++i) {
    plan.Add(ClientAction::kPut, random.Between(1, settings.fault_phase_us), random);
  }
  plan.Add(ClientAction::kGet, LivenessLoadBegins(settings).ns / 1000, random);
}

}  // namespace lockstep::sim::generate
