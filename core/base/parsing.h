// How people write times, sizes and yes or no, and how their editors save text: one way of reading
// them for all programs and files.

#ifndef LOCKSTEP_CORE_BASE_PARSING_H_
#define LOCKSTEP_CORE_BASE_PARSING_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/types.h"

namespace lockstep {

// "500ms", "2s", "1.5m", "1h30m" or "1d"; a number alone counts `unit`s. Units are ns, us, ms, s,
// m, h and d. Nullopt for anything else, for less than a nanosecond's part and beyond 292 years.
std::optional<Duration> ParseDuration(std::string_view text, Duration unit);

// "1048576", "1MiB", "1.5 GiB" or "500kB"; a number alone counts `unit` bytes. KiB, MiB, GiB and
// TiB are powers of 1024; kB, MB, GB and TB of 1000; case does not matter, and "B" may stand alone.
// Nullopt for anything else (also for "1M", which people mean differently) and for more than an
// int64 holds.
std::optional<std::uint64_t> ParseBytes(std::string_view text, std::uint64_t unit = 1);

// on, off, true, false, yes, no, 1 or 0, in any case.
std::optional<bool> ParseSwitch(std::string_view text);

// `text` with A to Z as a to z.
std::string LowerCase(std::string_view text);

// A text file's bytes as UTF-8 without a byte-order mark, which tells UTF-16 from the rest. What is
// not valid UTF-16 becomes U+FFFD; what has no mark stays as it is. Where no line ends with LF, CR
// does, and becomes LF.
std::string DecodeText(std::string_view bytes);

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_BASE_PARSING_H_
