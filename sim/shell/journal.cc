#include "sim/shell/journal.h"

#include <fstream>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>

#include "server/shell/os/read_file.h"
#include "sim/hunt/hunt_report.h"
#include "sim/plan/format/recording.h"
#include "sim/plan/format/text.h"
#include "sim/shell/front.h"

namespace lockstep::sim {

std::function<void(const Plan&, std::size_t)> JournalWriter(const std::filesystem::path& path) {
  return [path, file = std::make_shared<std::ofstream>()](const Plan& recorded,
                                                          std::size_t unchanged) {
    if (unchanged == 0) {
      ReplaceFile(path, WritePlan(recorded));
      *file = std::ofstream(path, std::ios::app);
    } else if (!(*file << Describe(recorded.recording.inputs.back()) << '\n' << std::flush)) {
      throw std::runtime_error("cannot write " + path.string());
    }
  };
}

Plan ReadJournal(const std::filesystem::path& path) {
  const absl::StatusOr<std::string> text = server::ReadFile(path);
  ThrowIfError(text.status());
  std::string error;
  std::optional<Plan> plan = ReadPlan(text->substr(0, text->rfind('\n') + 1), &error);
  if (!plan.has_value()) {
    throw std::runtime_error(path.string() + ": " + error);
  }
  return *std::move(plan);
}

}  // namespace lockstep::sim
