#include "sim/shell/starvation_meter.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <system_error>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"

namespace lockstep::sim {
namespace {

constexpr Duration kSampleInterval = Milliseconds(500);
// A stall of this length defeats the shortest timeouts that are common in tests.
constexpr Duration kLatenessMax = Milliseconds(500);
// Waits count once they total a second and a third of the run, or five seconds.
constexpr Duration kDelayMin = Seconds(1);
constexpr Duration kDelayMax = Seconds(5);

// See proc(5). Skips threads that exit meanwhile, and files that the kernel lacks.
void ReadWaits(const std::string& process, std::map<pid_t, Duration>* waits) {
  std::error_code error;
  for (std::filesystem::directory_iterator task("/proc/" + process + "/task", error), end;
       !error && task != end; task.increment(error)) {
    pid_t thread = 0;
    std::int64_t running_ns = 0;
    if (Duration wait; absl::SimpleAtoi(task->path().filename().string(), &thread) &&
                       std::ifstream(task->path() / "schedstat") >> running_ns >> wait.ns) {
      (*waits)[thread] = wait;
    }
    std::ifstream children(task->path() / "children");
    for (std::string child; children >> child;) {
      ReadWaits(child, waits);
    }
  }
}

}  // namespace

void StarvationMeter::RecordWakeUp(Duration lateness) {
  lateness_max_ = std::max(lateness_max_, lateness);
  if (watch_.Elapsed() >= next_sample_) {
    // The first sample includes the earlier runs of this process.
    const bool is_first = next_sample_ == Duration();
    const Duration longest = SampleWaits();
    delay_ = is_first ? Duration() : delay_ + longest;
    next_sample_ = watch_.Elapsed() + kSampleInterval;
  }
}

Duration StarvationMeter::SampleWaits() {
  std::map<pid_t, Duration> before = std::exchange(waits_, {});
  ReadWaits("self", &waits_);
  Duration longest;
  for (const auto& [thread, wait] : waits_) {
    longest = std::max(longest, wait - before[thread]);
  }
  return longest;
}

std::string StarvationMeter::Warning() const {
  if (delay_ < std::clamp(watch_.Elapsed() / 3, kDelayMin, kDelayMax) &&
      lateness_max_ < kLatenessMax) {
    return "";
  }
  return absl::StrFormat(
      "the host starved this run, which may have caused its failure: in %.1f s, threads waited "
      "%.1f s for a processor, and the simulator woke up to %.1f s late",
      InSeconds(watch_.Elapsed()), InSeconds(delay_), InSeconds(lateness_max_));
}

}  // namespace lockstep::sim
