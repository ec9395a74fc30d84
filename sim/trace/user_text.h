// Escapes an application's text for a line of a report or for a command line.

#ifndef LOCKSTEP_SIM_TRACE_USER_TEXT_H_
#define LOCKSTEP_SIM_TRACE_USER_TEXT_H_

#include <string>
#include <string_view>

namespace lockstep::sim {

// Escapes control characters, so that the result is one line.
std::string Printable(std::string_view text);
// Returns `bytes` as a C string literal. A long value is truncated.
std::string Quoted(std::string_view bytes);
// Quotes `text` as one word of a POSIX shell.
std::string ShellQuoted(std::string_view text);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_TRACE_USER_TEXT_H_
