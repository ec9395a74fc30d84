// Compresses snapshot chunks for transfer. From cluster version 5 on, a chunk is one Zstandard frame if that makes it
// smaller. An uncompressed chunk never starts with Zstandard's magic number.

#ifndef LOCKSTEP_STORAGE_SNAPSHOT_CHUNK_COMPRESSION_H_
#define LOCKSTEP_STORAGE_SNAPSHOT_CHUNK_COMPRESSION_H_

#include <cstdint>
#include <optional>
#include <string>

#include "core/kv/rows.h"
#include "core/raft/message.h"

namespace lockstep::storage {

// Like kv::EncodePart() and kv::DecodePart(), but with compression.
raft::SnapshotPart PackChunk(const kv::Image& image, std::uint64_t offset, bool last);
std::optional<kv::Image> UnpackChunk(const raft::SnapshotPart& part, std::string* error);

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SNAPSHOT_CHUNK_COMPRESSION_H_
