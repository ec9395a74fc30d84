// `lockstep-sim explore`: exhaustive search of the executions of a small cluster.

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "sim/base/violation.h"
#include "sim/cli/commands.h"
#include "sim/explore/scope.h"
#include "sim/explore/search.h"
#include "sim/explore/world.h"
#include "sim/hunt/hunt.h"
#include "sim/hunt/stopwatch.h"

namespace lockstep::sim::explore {
namespace {

struct Usage {
  Duration processor;
  std::uint64_t megabytes = 0;  // peak resident size
};

Usage UsageNow() {
  rusage usage = {};
  getrusage(RUSAGE_SELF, &usage);
  const auto time = [](const timeval& value) {
    return Seconds(value.tv_sec) + Microseconds(value.tv_usec);
  };
  return {time(usage.ru_utime) + time(usage.ru_stime),
          static_cast<std::uint64_t>(usage.ru_maxrss) / 1024};
}

std::string DescribeBounds(const Bounds& bounds) {
  std::string text =
      std::to_string(bounds.nodes) + " nodes, terms up to " + std::to_string(bounds.terms);
  const auto add = [&](std::uint64_t number, const char* one, const char* many) {
    if (number > 0) {
      text += ", " + std::to_string(number) + " " + (number == 1 ? one : many);
    }
  };
  add(bounds.timeouts, "election timeout", "election timeouts");
  add(bounds.silences, "silence", "silences");
  add(bounds.ticks, "tick", "ticks");
  add(bounds.crashes, "crash", "crashes");
  add(bounds.writes, "write", "writes");
  add(bounds.reads, "read", "reads");
  add(bounds.checkpoints, "checkpoint", "checkpoints");
  if (bounds.duplicates.has_value()) {
    text += ", duplicates " + std::to_string(*bounds.duplicates);
  } else {
    text += ", any duplicates";
  }
  return text + (bounds.depth.has_value() ? ", " + std::to_string(*bounds.depth) + " steps"
                                          : ", any number of steps");
}

// Returns the scopes that the command selects, with its overrides applied.
std::vector<Scope> SelectScopes(const ExploreCommand& command) {
  std::vector<std::string> names;
  std::vector<Scope> chosen;
  for (Scope scope : Scopes()) {
    names.emplace_back(scope.name);
    for (const auto& override_bound : command.overrides) {
      override_bound(scope.bounds);
    }
    if (command.scopes.empty() || std::ranges::count(command.scopes, names.back()) > 0) {
      chosen.push_back(std::move(scope));
    }
  }
  for (const std::string& name : command.scopes) {
    if (std::ranges::count(names, name) == 0) {
      throw UsageError("unknown scope '" + name + "'; the scopes are " +
                       absl::StrJoin(names, ", "));
    }
  }
  return chosen;
}

void PrintState(const char* heading, const World& world, const State& state) {
  absl::PrintF("%s\n", heading);
  for (std::size_t i = 0; i < world.space().bounds().nodes; ++i) {
    absl::PrintF("            %s\n", world.space().member(state.members[i]).Describe());
  }
}

void PrintViolation(World& world, State state, const SearchResult& result) {
  absl::PrintF("FAILED      %s: %s\n", result.broken->property, result.broken->text);
  PrintState("at first", world, state);
  absl::PrintF("steps       %d, and no fewer break it\n", result.steps.size());
  for (std::size_t i = 0; i < result.steps.size(); ++i) {
    absl::PrintF("%7d     %s\n", i + 1, world.Describe(state, result.steps[i]));
    State next;
    if (world.Apply(state, result.steps[i], &next) == World::Result::kChanged) {
      state = next;
    }
  }
  PrintState("in the end", world, state);
}

// Explores one scope.
class Explorer {
 public:
  Explorer(const ExploreCommand& command, const Scope& scope) : command_(command), scope_(scope) {}

  // Returns nullopt if a property is violated.
  std::optional<SearchProgress> Run(const std::string& program) {
    absl::PrintF("%-11s %s\n  bounds    %s\n", scope_.name, scope_.what,
                 DescribeBounds(scope_.bounds));
    std::fflush(stdout);
    World world(scope_.bounds);
    State first;
    try {
      first = Begin(world, scope_.beginning);
    } catch (const Violation& violation) {
      absl::PrintF("FAILED      %s: %s\n", violation.property(), violation.what());
      return std::nullopt;
    }
    const SearchLimits limits{
        .depth = scope_.bounds.depth.value_or(UINT64_MAX),
        .states = command_.states,
        .stop = [this](const SearchProgress& progress) { return Stop(progress); }};
    const SearchResult result = Search(world, first, limits);
    if (show_progress_) {
      absl::FPrintF(stderr, "\r\033[K");
    }
    PrintResult(world, result);
    if (!result.broken.has_value()) {
      return result.progress;
    }
    PrintViolation(world, first, result);
    absl::PrintF("to repeat   %s explore --scope %s%s\n", program, scope_.name,
                 command_.override_flags);
    return std::nullopt;
  }

 private:
  bool Stop(const SearchProgress& progress) {
    const Usage now = UsageNow();
    if (show_progress_ && now.processor - last_progress_ > Seconds(1)) {
      last_progress_ = now.processor;
      absl::FPrintF(stderr,
                    "\r%s: complete up to %d steps, %d states, %d to expand, %.0f s, %d MB   ",
                    scope_.name, progress.depth, progress.states, progress.to_expand,
                    InSeconds(now.processor - begin_), now.megabytes);
    }
    if (Interrupted()) {
      stopped_by_ = "interrupted";
    } else if (now.megabytes >= command_.memory_megabytes) {
      stopped_by_ = "--memory";
    } else if (command_.time.has_value() && now.processor - begin_ >= *command_.time) {
      stopped_by_ = "--time";
    }
    return stopped_by_ != nullptr;
  }

  void PrintResult(const World& world, const SearchResult& result) const {
    const SearchProgress& progress = result.progress;
    const Usage now = UsageNow();
    const double seconds = std::max(1e-3, InSeconds(now.processor - begin_));
    absl::PrintF(
        "  states    %d distinct, %d transitions; %d of one node, %d messages, "
        "%d steps of the core\n",
        progress.states, progress.transitions, world.space().member_count(),
        world.space().message_count(), world.space().outcome_count());
    absl::PrintF("  time      %.2f s of one processor, %.0f states a second, %d MB at the most\n",
                 seconds, static_cast<double>(progress.states) / seconds, now.megabytes);
    std::string ending;
    const std::string complete = "complete up to " + std::to_string(progress.depth) + " steps";
    if (result.exhausted) {
      ending = "complete: every history within the bounds, the longest new one of " +
               std::to_string(progress.depth - 1) + " steps";
    } else if (result.broken.has_value()) {
      ending = complete + " without a fault";
    } else if (stopped_by_ != nullptr) {
      ending = complete + ", then ended by " + stopped_by_;
    } else if (progress.states >= command_.states) {
      ending = complete + ", then ended by --states";
    } else {
      ending = complete + ", " + std::to_string(progress.to_expand) + " states not expanded";
    }
    absl::PrintF("  depth     %s\n", ending);
  }

  const ExploreCommand& command_;
  const Scope& scope_;
  const bool show_progress_ = isatty(STDERR_FILENO) != 0;
  const Duration begin_ = UsageNow().processor;
  Duration last_progress_ = begin_;
  const char* stopped_by_ = nullptr;
};

}  // namespace

int Explore(const ExploreCommand& command, const std::string& program) {
  const std::vector<Scope> scopes = SelectScopes(command);
  CatchInterrupts();
  if (command.list) {
    for (const Scope& scope : scopes) {
      absl::PrintF("%-11s %s\n            %s\n", scope.name, scope.what,
                   DescribeBounds(scope.bounds));
    }
    return kExitClean;
  }
  const Usage begin = UsageNow();
  SearchProgress total;
  for (const Scope& scope : scopes) {
    const std::optional<SearchProgress> progress = Explorer(command, scope).Run(program);
    if (!progress.has_value()) {
      return kExitFailure;
    }
    total.states += progress->states;
    total.transitions += progress->transitions;
    if (Interrupted()) {
      break;
    }
  }
  absl::PrintF("all         %d distinct states, %d transitions in %.2f s of one processor\n",
               total.states, total.transitions, InSeconds(UsageNow().processor - begin.processor));
  if (Interrupted()) {
    absl::PrintF("verdict     clean as far as it went; interrupted\n");
    return kExitInterrupted;
  }
  absl::PrintF("verdict     clean\n");
  return kExitClean;
}

}  // namespace lockstep::sim::explore
