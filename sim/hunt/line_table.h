// Finds the machine code of source lines in this program's debug information.

#ifndef LOCKSTEP_SIM_HUNT_LINE_TABLE_H_
#define LOCKSTEP_SIM_HUNT_LINE_TABLE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace lockstep::sim {

// The addresses in this process at which code of a line begins, by line number. They include inlined copies
// of the line, and the calls that were inlined into it.
using LineTable = std::map<std::size_t, std::vector<std::uint8_t*>>;

// Fills the table of each source file, whose key is its path from `root`. Covers only the executable's section .text.
// Throws std::runtime_error if there is no debug information.
void ReadLineTables(const std::string& root, std::map<std::string, LineTable>* tables);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_HUNT_LINE_TABLE_H_
