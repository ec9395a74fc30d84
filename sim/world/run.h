// One run of one plan, with its verdict and its figures.

#ifndef LOCKSTEP_SIM_WORLD_RUN_H_
#define LOCKSTEP_SIM_WORLD_RUN_H_

#include <array>
#include <cstdint>
#include <cstdio>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"
#include "sim/base/probes.h"
#include "sim/history/history.h"
#include "sim/plan/plan.h"
#include "sim/trace/trace.h"
#include "sim/workload/client.h"
#include "sim/workload/scripts/application_run.h"
#include "sim/world/fault_notices.h"

namespace lockstep::sim {

// The property that a failed assertion of core or storage breaks.
inline constexpr char kAssertion[] = "assertion";

// The one that two unequal runs of the same plan break.
inline constexpr char kDeterminism[] = "determinism";

struct Failure {
  std::string property;  // what is broken, the same word for every failure of its kind
  std::string text;
};

// How many of each kind, by FaultKind or ClientAction as a number. Plain values: they can be sent
// from one process to another.
using FaultCounts = std::array<std::uint64_t, 144>;
using ActionCounts = std::array<std::uint64_t, 64>;

struct RunResult {
  std::optional<Failure> failure;
  // What broke after a disk had forgotten what its syncs had promised: no failure of ours, and the
  // run ended with it (docs/fault-model.md).
  std::optional<Failure> excused;
  Fingerprint fingerprint;
  Duration simulated;
  Duration work;         // of the processor, for people: nothing depends on it
  bool cut_off = false;  // ended by RunOptions::events_max, before any verdict
  std::uint64_t events = 0;
  std::uint64_t messages = 0;
  std::uint64_t committed = 0;  // entries
  std::uint64_t terms_led = 0;  // terms that had a leader
  ClientCounts operations;
  ProbeCounts probes;
  FaultCounts faults{};
  ActionCounts actions{};
  ApplicationCounts application = {};
  std::vector<ClientOutage> outages = {};  // of the application's clients

  // ---- Of an external program

  FaultNotices notices = {};
  // A warning if the program has failed while the host delayed it. Only sim/shell sets this, so a replay lacks it.
  std::string starvation = {};
};

class World;

struct RunOptions {
  std::FILE* trace = nullptr;           // lines for people go here
  std::FILE* trace_json = nullptr;      // lines for programs go here (docs/simulator/reports.md)
  std::FILE* page = nullptr;            // the story of the run as an HTML page goes here
  history::History* history = nullptr;  // filled in, also if the run fails
  std::optional<std::uint64_t> events_max;      // the run is cut off after so many
  story::Listener* listener = nullptr;          // gets every event
  Provenance provenance = {};                   // for the first event, and for the page
  std::function<void(World&)> drive = nullptr;  // if set, takes the place of World::Run()
};

// Runs a valid plan from its beginning in this process, whatever ran before.
RunResult RunPlan(const Plan& plan, const RunOptions& options = {});

// Runs it twice. A difference is a failure that names the first event which differs, unless both runs break the same
// property. The outputs of `options` are those of the first run.
RunResult RunPlanTwice(const Plan& plan, const RunOptions& options = {});
// The same, but a plan that passes is run only once.
RunResult RunPlanAndConfirm(const Plan& plan, const RunOptions& options = {});

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_RUN_H_
