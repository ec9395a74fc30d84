// Values of settings as people write them, in the one form that the table of settings takes.

#ifndef LOCKSTEP_SERVER_SHELL_CONFIG_NORMALIZE_H_
#define LOCKSTEP_SERVER_SHELL_CONFIG_NORMALIZE_H_

#include <string>

#include "server/shell/config/table.h"

namespace lockstep::server {

// For a setting that counts milliseconds, "2s" is 2000; for one of bytes, "1MiB" is 1048576; for
// one that is on or off, "true" is "on"; words may have capital letters, and addresses blanks in
// them. What is none of these stays as it is: the table says what is wrong with it.
std::string PlainValue(const Setting& setting, const std::string& text);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_CONFIG_NORMALIZE_H_
