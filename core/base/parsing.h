// Parsers for durations, sizes, booleans and text encodings, shared by all programs.

#ifndef LOCKSTEP_CORE_BASE_PARSING_H_
#define LOCKSTEP_CORE_BASE_PARSING_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "core/types.h"

namespace lockstep {

// Parses "500ms", "2s", "1.5m", "1h30m" or "1d"; a bare number counts `unit`s. Units are ns, us, ms, s, m, h and d.
// Truncates to whole nanoseconds. Returns nullopt for other input and beyond 292 years.
std::optional<Duration> ParseDuration(std::string_view text, Duration unit);

// Parses "1048576", "1MiB", "1.5 GiB", "500kB" or "7B", in any case; a bare number counts `unit` bytes. KiB, MiB, GiB
// and TiB are powers of 1024; kB, MB, GB and TB of 1000. Returns nullopt for other input, including the ambiguous "1M",
// and if the result overflows an int64.
std::optional<std::uint64_t> ParseBytes(std::string_view text, std::uint64_t unit = 1);

// Parses on, off, true, false, yes, no, 1 or 0, in any case.
std::optional<bool> ParseSwitch(std::string_view text);

// Converts ASCII letters to lower case.
std::string LowerCase(std::string_view text);

// Returns the text of a file or of standard input, without its byte-order mark. All text that users write passes
// through here. Anything but UTF-8 gives InvalidArgument, "NAME:LINE: what to do". So does a null byte, as UTF-16 has
// them. `first_line` is the number of the line with which `bytes` begin.
absl::StatusOr<std::string> DecodeText(std::string_view bytes, const std::string& name,
                                       std::uint64_t first_line = 1);

// The length of the well-formed UTF-8 sequence at the front of `bytes` (RFC 3629, section 4);
// 0 if there is none.
std::size_t Utf8Length(std::string_view bytes);

// Whether `bytes` are well-formed UTF-8: shortest forms, no surrogates, at most U+10FFFF.
bool IsUtf8(std::string_view bytes);

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_BASE_PARSING_H_
