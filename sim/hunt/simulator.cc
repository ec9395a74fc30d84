// Implements the test functions of sim/simulator.h.

#include "sim/simulator.h"

#include <google/protobuf/stubs/logging.h>

#include <cstddef>
#include <cstdio>
#include <stdexcept>
#include <utility>

#include "absl/strings/str_join.h"
#include "sim/hunt/application_report.h"
#include "sim/hunt/run_report.h"
#include "sim/hunt/shrink.h"
#include "sim/hunt/shrink_report.h"
#include "sim/hunt/subject.h"
#include "sim/plan/format/edit.h"
#include "sim/plan/format/text.h"
#include "sim/plan/generate/draw.h"

namespace lockstep::sim {
namespace {

const Application* Validated(const Application& application) {
  if (const std::string problem = Validate(application); !problem.empty()) {
    throw std::invalid_argument(problem);
  }
  return &application;
}

Plan ParsePlanOrThrow(const Application& application, const std::string& text) {
  std::string error;
  std::optional<Plan> plan = ReadPlan(text, &error, Validated(application));
  if (!plan.has_value()) {
    throw std::invalid_argument("this is no plan: " + error);
  }
  return *std::move(plan);
}

RunResult RunSilently(const RunFunction& run, const Plan& plan) {
  const google::protobuf::LogSilencer silencer;  // corrupt messages are part of the simulation
  return RunGuarded(run, plan, {});
}

constexpr char kReplayInTest[] = "SurvivesPlan(application, \"a file with this text\")";

std::optional<std::string> Replay(const Plan& plan, const RunFunction& run) {
  const std::optional<Failure> failure = RunSilently(run, plan).failure;
  return failure.has_value() ? std::optional(DescribeFailedPlan(plan, *failure, "", kReplayInTest))
                             : std::nullopt;
}

void WriteHtmlReport(const Plan& plan, const RunFunction& run, const std::string& path) {
  std::FILE* const file = std::fopen(path.c_str(), "wb");
  if (file == nullptr) {
    throw std::invalid_argument("cannot write " + path);
  }
  const google::protobuf::LogSilencer silencer;
  RunGuarded(run, plan, {.page = file, .provenance = ProvenanceOf(plan, kReplayInTest)});
  const bool has_failed = std::ferror(file) != 0;
  if (std::fclose(file) != 0 || has_failed) {
    throw std::invalid_argument("cannot write " + path);
  }
}

}  // namespace

std::optional<std::string> FindFailure(const Application& application,
                                       const ChaosOptions& options) {
  if (options.seeds == 0) {
    throw std::invalid_argument("ChaosOptions::seeds is 0");
  }
  if (options.require_probes && application.probes.empty()) {
    throw std::invalid_argument("ChaosOptions::require_probes: the application declares no probe");
  }
  ApplicationCounts counts;
  for (std::uint64_t i = 0; i < options.seeds; ++i) {
    const Plan plan = DrawPlan(options.first_seed + i, Budget::kWithin, Validated(application));
    const RunResult result = RunSilently(RunOfApplicationSeed(i), plan);
    counts.Add(result.application);
    const std::optional<Failure>& failure = result.failure;
    if (!failure.has_value()) {
      continue;
    }
    const RunFunction run = RunThatRepeats(*failure, RunPlan);
    std::optional<ShrinkResult> shrunk;
    if (options.shrink_time > Duration()) {
      const google::protobuf::LogSilencer silencer;
      shrunk = Shrink(plan, {.time = options.shrink_time, .run = run});
    }
    if (!options.page.empty()) {
      WriteHtmlReport(shrunk.has_value() ? shrunk->plan : plan, run, options.page);
    }
    return shrunk.has_value() ? DescribeShrunkPlan(*shrunk, NameOf(*plan.origin), kReplayInTest)
                              : DescribeFailedPlan(plan, *failure, "", kReplayInTest);
  }
  if (counts.revisions == 0) {
    std::fprintf(stderr, "%s: warning: %s\n", application.name.c_str(), kNothingChanged);
  }
  if (const auto unreached = UnreachedProbes(application, counts);
      options.require_probes && !unreached.empty()) {
    return "never reached: " + absl::StrJoin(unreached, ", ");
  }
  return std::nullopt;
}

std::optional<std::string> ReplayPlan(const Application& application, const std::string& plan) {
  return Replay(ParsePlanOrThrow(application, plan), RunPlanAndConfirm);
}

std::optional<std::string> ReplayPlanFile(const Application& application, const std::string& path) {
  std::string error;
  const std::optional<Plan> plan = ReadPlanFile(path, Validated(application), &error);
  if (!plan.has_value()) {
    throw std::invalid_argument(error);
  }
  return Replay(*plan, RunPlanTwice);
}

std::string PlanOfSeed(const Application& application, std::uint64_t seed) {
  return WritePlan(DrawPlan(seed, Budget::kWithin, Validated(application)));
}

std::vector<std::string> SmallerPlans(const Application& application, const std::string& plan) {
  constexpr std::size_t kPiecesMax = 16;
  const Plan whole = ParsePlanOrThrow(application, plan);
  std::vector<std::string> smaller;
  const auto add = [&](std::size_t size, std::size_t pieces, const auto& without) {
    if (pieces < 2 * size) {
      const std::size_t piece = (size + pieces - 1) / pieces;
      for (std::size_t first = 0; first < size; first += piece) {
        smaller.push_back(WritePlan(without(whole, first, piece)));
      }
    }
  };
  for (std::size_t pieces = 1; pieces <= kPiecesMax; pieces *= 2) {
    add(whole.faults.size(), pieces, WithoutFaults);
    add(whole.operations.size(), pieces, WithoutOperations);
  }
  return smaller;
}

}  // namespace lockstep::sim
