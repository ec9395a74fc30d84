// Compresses and decompresses Zstandard frames (RFC 8878), at a fast level. Thread-safe.

#ifndef LOCKSTEP_CORE_BASE_COMPRESSION_H_
#define LOCKSTEP_CORE_BASE_COMPRESSION_H_

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "core/bytes.h"

namespace lockstep {

// Replaces `frame` with one frame that holds `bytes`.
void Compress(std::string_view bytes, std::string* frame);

// Whether a sample of `bytes` suggests that they are encrypted or already compressed. Much cheaper than an attempt.
bool LooksRandom(std::string_view bytes);

// Whether `bytes` starts with Zstandard's magic number.
bool IsCompressed(std::string_view bytes);

// Returns false unless `frame` is one intact frame that expands to at most `bytes_max`.
bool Decompress(std::string_view frame, std::size_t bytes_max, std::string* bytes);
// Returns nullopt unless `frame` is intact and expands to exactly `size` bytes.
std::optional<Bytes> Decompress(std::string_view frame, std::size_t size);

// Removes the first frame from `frames` and returns it. The result is empty if there is no complete one.
std::string_view TakeFrame(std::string_view* frames);

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_BASE_COMPRESSION_H_
