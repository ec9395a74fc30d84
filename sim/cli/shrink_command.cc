// `lockstep-sim shrink`: the smallest plan that still fails.

#include <cstdio>
#include <fstream>

#include "absl/strings/str_format.h"
#include "sim/cli/commands.h"
#include "sim/hunt/hunt.h"
#include "sim/hunt/shrink_report.h"
#include "sim/hunt/subject.h"

namespace lockstep::sim {

int ShrinkAndReport(const ShrinkCommand& command, const std::string& program) {
  const Plan plan = LoadPlan(command.plan);
  const std::string origin =
      command.plan.file.has_value() ? *command.plan.file : NameOf(*plan.origin);
  CatchInterrupts();
  ShrinkOptions options{.jobs = command.jobs, .time = command.time};
  if (command.double_check) {
    options.run = RunPlanTwice;
  }
  options.progress = [](const std::string& line) { absl::FPrintF(stderr, "%s\n", line); };
  options.stop = Interrupted;
  const std::optional<ShrinkResult> result = Shrink(plan, options);
  if (!result.has_value()) {
    if (Interrupted()) {
      return kExitInterrupted;
    }
    throw UsageError(origin + " does not fail: there is nothing to shrink");
  }
  const std::string to_repeat =
      ToRepeat(command.out_file.value_or("FILE"), result->failure, program);
  const std::string text = DescribeShrunkPlan(*result, origin, to_repeat);
  if (command.out_file.has_value()) {
    std::ofstream file(*command.out_file, std::ios::binary);
    file << text;
    file.close();
    if (!file) {
      throw UsageError("cannot write " + *command.out_file);
    }
  }
  if (command.json) {
    absl::PrintF("%s\n", ToJson(*result));
  } else if (command.out_file.has_value()) {
    absl::PrintF("breaks: %s\n%s\nto repeat: %s\n", result->failure.property, Describe(*result),
                 to_repeat);
  } else {
    std::fputs(text.c_str(), stdout);
    absl::FPrintF(stderr, "breaks: %s\n%s\n", result->failure.property, Describe(*result));
  }
  return kExitClean;
}

}  // namespace lockstep::sim
