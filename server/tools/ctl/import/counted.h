// Counts in lockstepctl's messages.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COUNTED_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COUNTED_H_

#include <concepts>
#include <string>

namespace lockstep::server::ctl {

// Returns "1 key" or "2 keys".
std::string Counted(std::integral auto count, const char* noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_IMPORT_COUNTED_H_
