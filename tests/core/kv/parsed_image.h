// Lets tests build, inspect and compare an Image in parsed form.

#ifndef LOCKSTEP_TESTS_CORE_KV_PARSED_IMAGE_H_
#define LOCKSTEP_TESTS_CORE_KV_PARSED_IMAGE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/format/row_values.h"
#include "core/kv/format/tables.h"
#include "core/kv/format/tombstones.h"

namespace lockstep::kv {

// Moves Delta::values into the rows.
inline Delta WithValues(Delta delta) {
  const std::vector<RowValue> all = std::exchange(delta.values, {});
  std::span<const RowValue> values = all;
  std::string buffer;
  for (Row& row : delta.added) row.content = Join(Split(row, &values, &buffer)).value();
  return delta;
}

struct ParsedImage {
  Summary summary;
  raft::MembershipAt membership;
  std::vector<KeyRow> keys;
  std::vector<SessionRow> sessions;
  std::optional<HistoryRow> history = {};  // the compaction state, if MVCC history is kept
  std::vector<LeaseRow> leases = {};

  friend bool operator==(const ParsedImage&, const ParsedImage&) = default;
};

inline Contents ContentsOf(const std::vector<Row>& rows) {
  std::string error;
  std::optional<Contents> contents = ReadRows(rows, &error);
  if (!contents.has_value()) throw std::runtime_error(error);
  return *std::move(contents);
}

inline ParsedImage ParseImage(const Image& image) {
  Contents contents = ContentsOf(image.rows);
  return {image.summary,
          image.membership,
          std::move(contents.keys),
          std::move(contents.sessions),
          contents.history,
          std::move(contents.leases)};
}

// Encodes the rows and keeps the summary's digest, even if it is wrong.
inline Image BuildImage(const ParsedImage& image) {
  return {image.summary, image.membership,
          ToRows({image.keys, image.sessions, image.history, image.leases})};
}

// Encodes the rows and computes their digest.
inline Image BuildImageWithDigest(const ParsedImage& image) {
  return MakeImage(image.summary, image.membership,
                   {image.keys, image.sessions, image.history, image.leases});
}

// Applies a delta to an image in memory, as a checkpoint does to state.db.
inline void Merge(const Delta& delta, Image* image) {
  std::map<std::uint64_t, Row> rows;
  for (Row& row : image->rows) rows.emplace(row.id, std::move(row));
  for (const PackedTombstones& packed : delta.tombstones) {
    for (const Row& row : UnpackTombstones(packed)) rows[row.id] = row;
  }
  for (const std::uint64_t id : delta.removed) rows.erase(id);
  for (const Row& row : delta.changed) rows[row.id] = row;
  for (const Row& row : WithValues(delta).added) rows[row.id] = row;
  *image = {delta.summary, delta.membership, {}};
  for (auto& [id, row] : rows) image->rows.push_back(std::move(row));
}

// Returns the values of `rows` as state.db would: a missing row has an empty value.
inline std::vector<Bytes> ValuesOf(const Image& image, const std::vector<std::uint64_t>& rows) {
  std::vector<Bytes> values(rows.size());
  for (std::size_t i = 0; i < rows.size(); ++i) {
    for (const Row& row : image.rows) {
      if (row.id == rows[i]) values[i] = Bytes::Copy(ReadKeyRow({row.id, row.content})->value);
    }
  }
  return values;
}

}  // namespace lockstep::kv

#endif  // LOCKSTEP_TESTS_CORE_KV_PARSED_IMAGE_H_
