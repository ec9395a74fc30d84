#include "sim/cli/shrink_command.h"

#include <cstdio>
#include <fstream>

#include "sim/cli/run_command.h"
#include "sim/hunt/hunt.h"
#include "sim/hunt/interrupt.h"
#include "sim/hunt/shrink_report.h"
#include "sim/hunt/subject.h"
#include "sim/plan/generate/draw.h"

namespace lockstep::sim {

int ShrinkAndTell(const ShrinkCommand& command, const std::string& program) {
  const std::optional<Plan> plan =
      command.plan_file.has_value() ? LoadPlan(*command.plan_file, command.application)
                                    : DrawPlan(*command.seed, command.budget, command.application);
  if (!plan.has_value()) {
    return kExitUsage;
  }
  const std::string origin =
      command.plan_file.has_value() ? *command.plan_file : NameOf(*plan->origin);
  CatchInterrupts();
  ShrinkOptions options{.jobs = command.jobs, .time = command.time};
  if (command.double_check) {
    options.run = RunPlanTwice;
  }
  options.progress = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  options.stop = Interrupted;
  const std::optional<ShrinkResult> result = Shrink(*plan, options);
  if (!result.has_value()) {
    if (Interrupted()) {
      return kExitInterrupted;
    }
    std::fprintf(stderr, "lockstep-sim: %s does not fail: there is nothing to shrink\n",
                 origin.c_str());
    return kExitUsage;
  }
  const std::string to_repeat =
      ToRepeat(command.out_file.value_or("FILE"), result->failure, program);
  const std::string text = DescribeShrunkPlan(*result, origin, to_repeat);
  if (command.out_file.has_value()) {
    std::ofstream file(*command.out_file, std::ios::binary);
    file << text;
    file.close();
    if (!file) {
      std::fprintf(stderr, "lockstep-sim: cannot write %s\n", command.out_file->c_str());
      return kExitUsage;
    }
  }
  if (command.json) {
    std::printf("%s\n", ToJson(*result).c_str());
  } else if (command.out_file.has_value()) {
    std::printf("breaks: %s\n%s\nto repeat: %s\n", result->failure.property.c_str(),
                Describe(*result).c_str(), to_repeat.c_str());
  } else {
    std::fputs(text.c_str(), stdout);
    std::fprintf(stderr, "breaks: %s\n%s\n", result->failure.property.c_str(),
                 Describe(*result).c_str());
  }
  return kExitClean;
}

}  // namespace lockstep::sim
