// Finds the code of this program that a change of its sources affects.

#ifndef LOCKSTEP_SIM_HUNT_CHANGED_CODE_H_
#define LOCKSTEP_SIM_HUNT_CHANGED_CODE_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace lockstep::sim {

struct ChangedLine {
  std::string file;
  std::size_t number = 0;
  std::string function;
  std::vector<std::uint8_t*> instructions;  // not empty
};

struct ChangedCode {
  // Each changed statement, with the block that it controls. The whole function stands for a statement that was
  // deleted or optimized away. Sorted by file and number.
  std::vector<ChangedLine> lines;
  std::vector<std::string> files_without_code;  // changed, but not among `lines`
};

// Throws std::runtime_error if git fails, or if this program lacks debug information or is older than a changed file.
ChangedCode FindChangedCode(const std::string& commit);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_CHANGED_CODE_H_
