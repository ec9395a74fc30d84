// A recording that is written input by input, so that it survives the death of its process. The file is a plan.

#ifndef LOCKSTEP_SIM_SHELL_JOURNAL_H_
#define LOCKSTEP_SIM_SHELL_JOURNAL_H_

#include <cstddef>
#include <filesystem>
#include <functional>

#include "sim/plan/plan.h"

namespace lockstep::sim {

// Returns a function for LiveOptions::on_recorded, which throws std::runtime_error if it cannot write.
std::function<void(const Plan&, std::size_t)> JournalWriter(const std::filesystem::path& path);

// Ignores a last line that a killed process has left incomplete. Throws std::runtime_error.
Plan ReadJournal(const std::filesystem::path& path);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_JOURNAL_H_
