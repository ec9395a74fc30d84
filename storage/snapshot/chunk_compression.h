// Compresses snapshot chunks for transfer. A chunk is one Zstandard frame if that makes it
// smaller. An uncompressed chunk never starts with Zstandard's magic number.

#ifndef LOCKSTEP_STORAGE_SNAPSHOT_CHUNK_COMPRESSION_H_
#define LOCKSTEP_STORAGE_SNAPSHOT_CHUNK_COMPRESSION_H_

#include <cstdint>
#include <optional>
#include <string>

#include "core/kv/rows.h"
#include "core/raft/message.h"

namespace lockstep::storage {

// Encodes one chunk. `image` has the whole state's metadata, but only this chunk's rows. `offset` is the ID of the row
// before them, or 0. `last` means that no rows follow. REQUIRES: there are rows, or `last`.
raft::SnapshotPart PackChunk(const kv::Image& image, std::uint64_t offset, bool last);
// The inverse of PackChunk(). Returns nullopt and sets `error` if the chunk is corrupt.
std::optional<kv::Image> UnpackChunk(const raft::SnapshotPart& part, std::string* error);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SNAPSHOT_CHUNK_COMPRESSION_H_
