// UTF-8 validation.

#ifndef LOCKSTEP_CORE_BASE_UTF8_H_
#define LOCKSTEP_CORE_BASE_UTF8_H_

#include <cstddef>
#include <string_view>

namespace lockstep {

// The length of the well-formed UTF-8 sequence at the front of `bytes` (RFC 3629, section 4);
// 0 if there is none.
std::size_t Utf8Length(std::string_view bytes);

// Whether `bytes` are well-formed UTF-8: shortest forms, no surrogates, at most U+10FFFF.
bool IsUtf8(std::string_view bytes);

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_BASE_UTF8_H_
