// Compresses and decompresses Zstandard frames (RFC 8878), at a fast level. Thread-safe.

#ifndef LOCKSTEP_STORAGE_FILE_COMPRESSION_H_
#define LOCKSTEP_STORAGE_FILE_COMPRESSION_H_

#include <cstddef>
#include <string>
#include <string_view>

namespace lockstep::storage {

// Replaces `frame` with one frame that holds `bytes`.
void Compress(std::string_view bytes, std::string* frame);

// Whether `bytes` starts with Zstandard's magic number.
bool IsCompressed(std::string_view bytes);

// Returns false unless `frame` is one intact frame that expands to at most `bytes_max`.
bool Decompress(std::string_view frame, std::size_t bytes_max, std::string* bytes);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_FILE_COMPRESSION_H_
