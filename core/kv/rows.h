// The replicated state as rows. Checkpoints, snapshots, files and recovery carry rows and do not
// look inside: what a row means is known to core/kv alone (core/kv/format/tables.h), so that a new kind of
// data changes nothing elsewhere.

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
  std::uint64_t id = 0;  // unique in a state, and never 0. Rows are kept and sent in its order.
  std::string content;

  friend bool operator==(const Row&, const Row&) = default;
};

// A row whose content somebody else keeps.
struct RowView {
  std::uint64_t id = 0;
  std::string_view content;
  // If `content` lacks the row's value (core/kv/format/row_values.h): its size, and the digest of the whole row.
  std::uint64_t value_bytes = 0;
  std::uint64_t digest = 0;
};

// The rows of keys, nearly all of a state, have lower ids than this, and no others have.
inline constexpr std::uint64_t kKeyRowsEnd = std::uint64_t{1} << 63;

// Gives rows one after the other, in the order of their ids; null after the last one. Each may be gone
// when the next one is asked for.
using NextRow = std::function<const RowView*()>;

// A whole state.
struct Image {
  Summary summary;
  raft::MembershipAt membership;  // in force at summary.applied_index
  std::vector<Row> rows;          // by id, rising

  friend bool operator==(const Image&, const Image&) = default;
};

// What turns the state of the last checkpoint into this one.
struct Delta {
  Summary summary;
  raft::MembershipAt membership;       // of the state that is led to
  std::vector<std::uint64_t> removed;  // ids, rising; all of them are stored
  std::vector<Row> added;              // by id, rising; none of them is stored
  std::vector<Row> changed;            // by id, rising; each replaces a stored one

  friend bool operator==(const Delta&, const Delta&) = default;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_ROWS_H_
