// The replicated state as rows: one record for each session, lease, user, version of a key and so on. Checkpoints,
// snapshots, files and recovery treat rows as opaque. Only core/kv interprets them (core/kv/format/tables.h), so that a
// new kind of data changes nothing elsewhere.

#ifndef LOCKSTEP_CORE_KV_ROWS_H_
#define LOCKSTEP_CORE_KV_ROWS_H_

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/types.h"
#include "core/raft/membership.h"

namespace lockstep::kv {

struct Row {
  std::uint64_t id = 0;  // unique in a state, and never 0; rows are stored and sent in ID order
  std::string content;

  friend bool operator==(const Row&, const Row&) = default;
};

// A row that does not own its content.
struct RowView {
  std::uint64_t id = 0;
  std::string_view content;
  // If `content` lacks the row's value (core/kv/format/row_values.h): its size, and the digest of the whole row.
  std::uint64_t value_bytes = 0;
  std::uint64_t digest = 0;
};

// Key rows, which are nearly all of a state, are exactly the rows with IDs below this.
inline constexpr std::uint64_t kKeyRowsEnd = std::uint64_t{1} << 63;

// Returns the next row in ID order, or null after the last. A row is valid until the next call.
using NextRow = std::function<const RowView*()>;

// A whole state.
struct Image {
  Summary summary;                // the state's applied index and term, time, revision and digest
  raft::MembershipAt membership;  // in force at summary.applied_index
  std::vector<Row> rows;          // by ID, ascending

  friend bool operator==(const Image&, const Image&) = default;
};

// The value of a key row whose content lacks it. It shares its memory with the store.
struct RowValue {
  std::uint64_t id = 0;
  Bytes bytes;  // the value, or its Zstandard frame if that is shorter than `size`
  std::uint64_t size = 0;
  std::uint64_t digest = 0;  // of the whole row

  friend bool operator==(const RowValue&, const RowValue&) = default;
};

// Consecutive tombstones of one revision, in a fraction of the memory of their rows (core/kv/format/tombstones.h).
struct PackedTombstones {
  RowId first;
  std::uint32_t count = 0;
  std::string keys = {};

  friend bool operator==(const PackedTombstones&, const PackedTombstones&) = default;
};

// The changes since the previous checkpoint or delta. `summary` describes the state after them.
struct Delta {
  Summary summary;
  raft::MembershipAt membership;       // after the changes
  std::vector<std::uint64_t> removed;  // IDs, ascending; all of them are stored
  std::vector<Row> added;              // by ID, ascending; none of them is stored
  std::vector<Row> changed;            // by ID, ascending; each replaces a stored one
  std::vector<RowValue> values =
      {};  // by ID, ascending; those of rows that are not in `added` are ignored
  // Further rows, which are added before the other changes are made. Only a replica with memory_bytes_max has any.
  std::vector<PackedTombstones> tombstones = {};

  friend bool operator==(const Delta&, const Delta&) = default;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_ROWS_H_
