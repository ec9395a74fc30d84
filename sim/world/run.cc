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

// A page shows the cluster of the verdict, and what the operator has done to the others.
void WritePage(const Plan& plan, std::vector<story::Event> events, const RunOptions& options) {
  const std::uint16_t shown = events.back().cluster;
  std::size_t machines = plan.clocks.size();
  std::erase_if(events, [shown](const story::Event& event) {
    return event.cluster != shown && event.kind != story::Kind::kFault &&
           (event.kind != story::Kind::kNote || event.client.has_value());
  });
  for (story::Event& event : events) {
    if (event.cluster != shown) {
      const bool is_named = event.kind == story::Kind::kFault && event.cluster != 1;
      event = {.at = event.at,
               .kind = story::Kind::kNote,
               .text = is_named || event.at == SimTime()
                           ? event.text
                           : absl::StrCat("in cluster ", event.cluster, ": ", event.text)};
    }
    machines = std::max({machines, event.node.value, event.peer.value});
  }
  Settings settings = plan.settings;
  settings.nodes = static_cast<std::int64_t>(machines);
  story::WritePage(shown == 1 ? plan : PlanOfCluster(plan, shown, settings, SimTime()), events,
                   options.provenance, options.page);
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
  Cluster& first = world.cluster();
  if (trace.on()) {
    first.recorder().Record({.kind = story::Kind::kNote, .text = FirstNote(options.provenance)});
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
  if (result.failure.has_value() && world.current().number() != 1) {
    result.failure->text.insert(0, absl::StrCat("in cluster ", world.current().number(), ", "));
  }
  for (const auto& [number, cluster] : world.clusters()) {
    if (cluster->judge().promises_are_void() && result.failure.has_value()) {
      result.excused = std::exchange(result.failure, std::nullopt);
    }
    result.messages += cluster->network().sent();
    result.probes.Add(cluster->probes());
    result.probes.counts[static_cast<std::size_t>(Probe::kRetryServedFromSavedReply)] +=
        cluster->judge().reference().replays();
    for (const FaultKind kind : cluster->faults_begun()) {
      ++result.faults.at(static_cast<std::size_t>(kind));
    }
    const ClientCounts& counts = cluster->clients().counts();
    result.operations = {result.operations.ok + counts.ok, result.operations.failed + counts.failed,
                         result.operations.unknown + counts.unknown};
  }
  if (const auto& broken = result.failure.has_value() ? result.failure : result.excused;
      broken.has_value()) {
    world.current().recorder().Violated(broken->property, broken->text, evidence);
  } else if (!result.cut_off) {
    first.recorder().Clean();
  }
  result.fingerprint = trace.fingerprint();
  result.simulated = world.now() - SimTime{};
  result.events = first.events();
  result.notices = first.notices();
  result.committed = first.judge().canonical().last_index().value;
  result.terms_led = first.judge().terms_led();
  if (const std::optional<ApplicationRun>& application = first.users().application()) {
    result.application = application->counts();
    result.outages = application->outages();
  }
  for (const PlannedOperation& operation : plan.operations) {
    if (operation.at <= world.now()) {
      ++result.actions.at(static_cast<std::size_t>(operation.action));
    }
  }
  if (options.history != nullptr) {
    *options.history = first.clients().history();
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
    WritePage(plan, recorder.TakeEvents(), options);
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
    WritePage(plan, std::move(events), options);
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
