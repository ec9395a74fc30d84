#include "sim/world/run.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "sim/base/violation.h"
#include "sim/report/html/page.h"
#include "sim/report/lines.h"
#include "sim/trace/describe.h"
#include "sim/workload/scripts/counters.h"
#include "sim/world/processor_time.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

std::string FirstNote(const Provenance& provenance) {
  return absl::StrCat(
      "the run begins",
      provenance.seed.has_value() ? absl::StrCat("; drawn from seed ", *provenance.seed) : "",
      provenance.version.empty() ? "" : "; ", provenance.version,
      provenance.command.empty() ? "" : "; to repeat: ", Printable(provenance.command));
}

// `recorder` may be null. Does not write the HTML report.
RunResult Execute(const Plan& plan, const RunOptions& options, story::Recorder* recorder) {
  const Duration begin = ProcessorTime();
  story::TextLines text(options.trace);
  story::JsonLines json(options.trace_json);
  std::vector<story::Listener*> listeners;
  if (options.trace != nullptr) {
    listeners.push_back(&text);
  }
  if (options.trace_json != nullptr) {
    listeners.push_back(&json);
  }
  if (recorder != nullptr) {
    listeners.push_back(recorder);
  }
  if (options.listener != nullptr) {
    listeners.push_back(options.listener);
  }
  Trace trace(std::move(listeners));
  RunResult result;
  World world(plan, trace);
  if (world.recorder().on()) {
    world.recorder().Record({.kind = story::Kind::kNote, .text = FirstNote(options.provenance)});
  }
  std::vector<Evidence> evidence;
  try {
    world.Start();
    if (options.drive != nullptr) {
      options.drive(world);
    } else {
      world.Run(options.events_max);
    }
  } catch (const Violation& violation) {
    result.failure = Failure{violation.property(), EscapeBinary(violation.what())};
    evidence = violation.evidence();
  } catch (const OutOfEvents&) {
    result.cut_off = true;
  } catch (const AssertionFailure& failure) {
    result.failure = Failure{kAssertion, failure.what()};
  }
  if (world.judge().promises_are_void()) {
    result.excused = std::exchange(result.failure, std::nullopt);
  }
  if (const auto& broken = result.failure.has_value() ? result.failure : result.excused;
      broken.has_value()) {
    world.recorder().Violated(broken->property, broken->text, evidence);
  } else if (!result.cut_off) {
    world.recorder().Clean();
  }
  result.fingerprint = trace.fingerprint();
  result.simulated = world.now() - SimTime{};
  result.events = world.events();
  result.messages = world.network().sent();
  result.committed = world.judge().canonical().last_index().value;
  result.terms_led = world.judge().terms_led();
  result.operations = world.clients().counts();
  result.probes = world.probes();
  if (const std::optional<ApplicationRun>& application = world.users().application()) {
    result.application = application->counts();
    result.outages = application->outages();
  }
  const Reference& reference = world.judge().reference();
  result.probes.counts[static_cast<std::size_t>(Probe::kRetryServedFromSavedReply)] +=
      reference.replays();
  for (const FaultKind kind : world.faults_begun()) {
    ++result.faults.at(static_cast<std::size_t>(kind));
  }
  for (const PlannedOperation& operation : plan.operations) {
    if (operation.at <= world.now()) {
      ++result.actions.at(static_cast<std::size_t>(operation.action));
    }
  }
  if (options.history != nullptr) {
    *options.history = world.clients().history();
  }
  result.work = ProcessorTime() - begin;
  return result;
}

// Also truncates `first` after the first event that differs. REQUIRES: each run ends with its verdict.
std::string DescribeDifference(const std::vector<story::Event>& second,
                               std::vector<story::Event>* first) {
  const auto is_same = [](const story::Event& a, const story::Event& b) {
    return a.at == b.at && a.kind == b.kind && a.node == b.node && a.client == b.client &&
           a.text == b.text && a.entries == b.entries;
  };
  const auto [one, other] = std::ranges::mismatch(*first, second, is_same);
  if (one == first->end() || other == second.end()) {
    return "two runs of the same plan have different trace hashes, but no event of the trace "
           "differs";
  }
  const auto line = [](const story::Event& event) {
    return absl::StrCat("[", FormatTime(event.at), " ", Who(event), " ", event.text, "]");
  };
  first->erase(one + 1, first->end());
  return absl::StrCat("two runs of the same plan first differ at event ", first->size(), ": it is ",
                      line(*one), " in the first run, but ", line(*other), " in the second");
}

}  // namespace

RunResult RunPlan(const Plan& plan, const RunOptions& options) {
  story::Recorder recorder;
  RunResult result = Execute(plan, options, options.page != nullptr ? &recorder : nullptr);
  if (options.page != nullptr) {
    story::WritePage(plan, recorder.events(), options.provenance, options.page);
  }
  return result;
}

RunResult RunPlanTwice(const Plan& plan, const RunOptions& options) {
  // Recording costs more than a run, so the store's own plans are recorded only once they have differed. An
  // application's may differ only the first time.
  const Application* const application = plan.settings.application;
  const bool records =
      options.page != nullptr || (application != nullptr && application != &CountersApplication());
  const RunOptions silent{.events_max = options.events_max, .provenance = options.provenance};
  story::Recorder one;
  story::Recorder other;
  RunResult first = Execute(plan, options, records ? &one : nullptr);
  const RunResult second = Execute(plan, silent, records ? &other : nullptr);
  first.work = first.work + second.work;
  const auto property = [](const RunResult& result) {
    return result.failure.has_value() ? result.failure->property : "";
  };
  // That verdict names the command, which says more than the first event that differs.
  const bool is_explained = property(first) == "state-machine-determinism";
  const bool differ = property(first) != property(second) ||
                      (!is_explained && first.fingerprint != second.fingerprint);
  if (differ && !records) {
    Execute(plan, silent, &one);
    Execute(plan, silent, &other);
  }
  std::vector<story::Event> events = one.TakeEvents();
  if (differ) {
    first.failure = Failure{kDeterminism, DescribeDifference(other.events(), &events)};
    std::erase_if(events,
                  [](const story::Event& event) { return event.kind == story::Kind::kVerdict; });
    events.push_back({.at = events.back().at,
                      .kind = story::Kind::kVerdict,
                      .what = kDeterminism,
                      .text = first.failure->text});
  }
  if (options.page != nullptr) {
    story::WritePage(plan, events, options.provenance, options.page);
  }
  return first;
}

RunResult RunPlanAndConfirm(const Plan& plan, const RunOptions& options) {
  const RunResult first = RunPlan(plan, options);
  if (!first.failure.has_value()) {
    return first;
  }
  RunResult again = RunPlanTwice(plan, {.events_max = options.events_max});
  if (!again.failure.has_value()) {
    again.failure =
        Failure{kDeterminism, "the plan passed twice, but its first run broke \"" +
                                  first.failure->property + "\": " + first.failure->text};
  }
  return again;
}

}  // namespace lockstep::sim
