// The IDs and contents of the rows of each table of the state. Both are formats on disk and between nodes.
//
// IDS  The highest bit is 0 for the row of a key: 47 bits of revision (44 years at 100,000 a second) above 16 bits of
// `sub`, the change's position in that revision. Later puts have higher IDs, so that a checkpoint adds keys only after
// the stored ones. For all other tables the bit is 1; 7 bits of Table and 56 bits of number follow.
//
// CARRY  A `sub` beyond 16 bits carries into the revision's bits, and the row's content records by how
// much. The revisions that follow start at the first `sub` whose ID is free (FirstFreeId), so IDs stay
// in the order of changes. This needs Rules::has_large_revisions.
//
// CONTENTS  snapshot.proto: KeyContent, SessionRow, HistoryContent (the progress of compaction, in a single row with
// the number 1), LeaseContent, those of core/kv/auth/auth_rows.h, and those of core/kv/standby/standby.h.

#ifndef LOCKSTEP_CORE_KV_FORMAT_TABLES_H_
#define LOCKSTEP_CORE_KV_FORMAT_TABLES_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/auth/auth_rows.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

inline constexpr std::uint64_t kRevisionMax = (std::uint64_t{1} << 47) - 1;
inline constexpr int kRowSubBits = 16;
inline constexpr std::uint32_t kRowSubMax =
    (std::uint32_t{1} << kRowSubBits) - 1;  // without a carry

// The tables other than that of keys. The values are part of the format.
enum class Table : std::uint8_t {
  kSessions = 0,
  kHistory,
  kLeases,
  kAuth,
  kUsers,
  kRoles,
  kTokens,
  kAlarms,
  kStandby,
  kStagedChanges
};
inline constexpr std::uint64_t kRowNumberMax = (std::uint64_t{1} << 56) - 1;

inline std::uint32_t CarryOf(const RowId& id) { return id.sub >> kRowSubBits; }
// REQUIRES: id.revision + CarryOf(id) <= kRevisionMax.
std::uint64_t RowIdOf(const RowId& id);
// The inverse of RowIdOf(). REQUIRES: `row_id` belongs to a key row with this carry.
RowId KeyRowIdOf(std::uint64_t row_id, std::uint32_t carry = 0);
// Returns the first RowId in `revision` whose encoding is above `last_row_id`.
RowId FirstFreeId(Revision revision, std::uint64_t last_row_id);
// REQUIRES: number <= kRowNumberMax.
std::uint64_t RowIdOf(Table table, std::uint64_t number);
// REQUIRES: `id` does not belong to a key row.
Table TableOf(std::uint64_t id);

// A decoded key row that points into the encoded bytes: the result of a put or, with version 0, a tombstone.
struct KeyRowView {
  RowId id;  // its revision is the key's mod revision
  std::string_view key;
  Revision create_revision;
  std::uint64_t version = 0;
  LeaseId lease;
  std::string_view value;
};
KeyRowView ViewOf(const KeyRow& row);

void AppendContent(const KeyRowView& row, std::string* content);
Row ToRow(const KeyRowView& row);
inline Row ToRow(const KeyRow& row) { return ToRow(ViewOf(row)); }
Row ToRow(const SessionRow& row);
Row ToRow(const HistoryRow& row);
Row ToRow(const LeaseRow& row);

// Returns nullopt if the row is malformed. REQUIRES: row.id < kKeyRowsEnd.
std::optional<KeyRowView> ReadKeyRow(const RowView& row);

// All rows of a state, decoded.
struct Contents {
  std::vector<KeyRow> keys;          // by ID, ascending
  std::vector<SessionRow> sessions;  // by ID, ascending
  std::optional<HistoryRow> history = {};
  std::vector<LeaseRow> leases = {};  // by the log index of the grant, ascending
  AuthRows auth = {};
  std::vector<Row> standby = {};  // of the tables kStandby and kStagedChanges, by ID; still encoded

  friend bool operator==(const Contents&, const Contents&) = default;
};

// Decodes all rows. Returns nullopt and sets `error` if one is malformed. Frees each row after decoding it, so that the
// state is not in memory twice.
std::optional<Contents> ReadRows(std::vector<Row> rows, std::string* error);
// Like ReadRows(), but rejects key rows, and frees nothing.
std::optional<Contents> ReadOtherRows(std::span<const Row> rows, std::string* error);
std::vector<Row> ToRows(const Contents& contents);

// Encodes `contents` as a whole state. `summary` gives its applied index and revision; the digest is computed.
Image MakeImage(Summary summary, raft::MembershipAt membership, const Contents& contents);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_FORMAT_TABLES_H_
