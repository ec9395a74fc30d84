// Text of an application's, as it may stand in a line of a report or of a command.

#ifndef LOCKSTEP_SIM_TRACE_USER_TEXT_H_
#define LOCKSTEP_SIM_TRACE_USER_TEXT_H_

#include <string>
#include <string_view>

namespace lockstep::sim {

// On one line: control characters are escaped.
std::string Printable(std::string_view text);
// Any bytes in double quotes, as C would write them. A long value is abbreviated.
std::string Quoted(std::string_view bytes);
// As one word of a POSIX shell.
std::string ShellWord(std::string_view text);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_TRACE_USER_TEXT_H_
