#include "core/kv/format/part.h"

#include "core/assert.h"
#include "core/kv/codec.h"

namespace lockstep::kv {
namespace {

// Whether the ids follow `offset` and rise; moves `offset` to the last one.
bool Follow(const std::vector<Row>& rows, std::uint64_t& offset) {
  for (const Row& row : rows) {
    if (row.id <= offset) return false;
    offset = row.id;
  }
  return true;
}

}  // namespace

raft::SnapshotPart EncodePart(const Image& image, std::uint64_t offset, bool last) {
  std::uint64_t end = offset;
  CORE_ASSERT(Follow(image.rows, end));
  CORE_ASSERT(last || end != offset);
  return {.last_included = {image.summary.applied_index, image.summary.applied_term},
          .offset = offset,
          .next = last ? 0 : end,
          .data = Bytes(EncodeImage(image))};
}

std::optional<Image> DecodePart(const raft::SnapshotPart& part, std::string* error) {
  std::optional<Image> image = DecodeImage(part.data.view());
  if (!image.has_value()) {
    *error = "the snapshot chunk is corrupt";
    return std::nullopt;
  }
  const Summary& summary = image->summary;
  if (raft::LogPosition{summary.applied_index, summary.applied_term} != part.last_included) {
    *error = "the chunk belongs to another snapshot";
    return std::nullopt;
  }
  std::uint64_t end = part.offset;
  if (!Follow(image->rows, end) || (part.next != 0 && (part.next != end || end == part.offset))) {
    *error = "the chunk's rows do not match its position";
    return std::nullopt;
  }
  return image;
}

}  // namespace lockstep::kv
