#include "storage/snapshot/chunk_compression.h"

#include <algorithm>
#include <utility>

#include "core/base/compression.h"
#include "core/kv/format/part.h"

namespace lockstep::storage {

raft::SnapshotPart PackChunk(const kv::Image& image, std::uint64_t offset, bool last) {
  raft::SnapshotPart part = kv::EncodePart(image, offset, last);
  std::string frame;
  Compress(part.data.view(), &frame);
  if (frame.size() < part.data.size()) {
    part.data = Bytes::Copy(frame);
  }
  return part;
}

std::optional<kv::Image> UnpackChunk(const raft::SnapshotPart& part, std::string* error) {
  if (!IsCompressed(part.data.view())) {
    return kv::DecodePart(part, error);
  }
  // A corrupt size must not allocate much: a block of 128 KiB takes at least 4 bytes (RFC 8878, 3.1.1.2).
  constexpr std::size_t kRatioMax = 32 << 10;
  constexpr std::size_t kBytesMax = std::size_t{1} << 30;
  std::string bytes;
  if (!Decompress(part.data.view(), std::min(part.data.size() * kRatioMax, kBytesMax), &bytes)) {
    *error = "the snapshot chunk is corrupt";
    return std::nullopt;
  }
  raft::SnapshotPart plain = part;
  plain.data = Bytes(std::move(bytes));
  return kv::DecodePart(plain, error);
}

}  // namespace lockstep::storage
