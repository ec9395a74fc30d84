// Patterns for keys, in which * matches any bytes. They identify a request across runs whose keys have other IDs.

#ifndef LOCKSTEP_SIM_PROGRAM_KEY_PATTERN_H_
#define LOCKSTEP_SIM_PROGRAM_KEY_PATTERN_H_

#include <string>
#include <string_view>

namespace lockstep::sim {

// Replaces the words that look like numbers or IDs: "lock/7f3a" becomes "lock/*". The result matches `key`.
std::string PatternOfKey(std::string_view key);

bool MatchesPattern(std::string_view key, std::string_view pattern);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PROGRAM_KEY_PATTERN_H_
