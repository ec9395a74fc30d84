// Values of settings as people write them, in the one form that the table of settings takes.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_NORMALIZE_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_NORMALIZE_H_

#include <string>

#include "server/shell/config/table.h"

namespace lockstep::server {

// Returns the canonical form of a value: "2s" becomes 2000 milliseconds, "1MiB" 1048576 bytes, and "true" "on".
// Lower-cases keywords, and removes blanks from addresses. Returns other text unchanged, for Setting::set to validate.
std::string NormalizeValue(const Setting& setting, const std::string& text);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_NORMALIZE_H_
