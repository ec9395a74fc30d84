// A large value is compressed once, by the member that receives the request. The log entry, the value cache and the
// disk of every member then hold that frame, and only a read decompresses it. Digests, quotas and limits stay those of
// the plain value, so the entry also carries its size and its hash (CompressedValue in core/kv/command.proto).

#ifndef LOCKSTEP_CORE_KV_COMMAND_COMPRESSED_VALUE_H_
#define LOCKSTEP_CORE_KV_COMMAND_COMPRESSED_VALUE_H_

#include <cstdint>
#include <string_view>

#include "core/kv/types.h"

namespace lockstep::kv {

// Smaller values compress much better together, in a checkpoint.
inline constexpr std::uint64_t kCompressedBytesMin = 1024;

// Sets Put::compressed for the values of at least `bytes_min` that shrink by an eighth or more, except in nested
// transactions. Thread-safe.
void CompressValues(Transaction& transaction, std::uint64_t bytes_min);
// Sets Put::value from each valid Put::compressed. Returns false if a frame is corrupt.
bool DecompressValues(Transaction& transaction);
// Clears Put::compressed.
void DropCompressedValues(Transaction& transaction);

struct CompressedValue {
  // Returns false unless `encoded` is an intact Put::compressed of `key`.
  static bool IsValid(std::string_view key, std::string_view encoded);
  // The result points into `encoded`, which must be valid.
  static CompressedValue Of(std::string_view encoded);

  std::uint64_t size = 0;  // of the plain value, which is longer than the frame
  std::uint64_t hash = 0;  // HashKeyAndValue()
  std::string_view frame;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_COMMAND_COMPRESSED_VALUE_H_
