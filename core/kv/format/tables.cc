#include "core/kv/format/tables.h"

#include <algorithm>
#include <limits>
#include <string_view>
#include <utility>

#include "core/assert.h"
#include "core/kv/codec.h"
#include "core/kv/format/canonical_reader.h"
#include "core/kv/format/canonical_writer.h"
#include "core/kv/format/digest.h"
#include "core/kv/snapshot.pb.h"

namespace lockstep::kv {
namespace {

constexpr std::uint32_t kSubMax = std::numeric_limits<std::uint32_t>::max();
static_assert(kCommandOperationsMax <= std::size_t{kRowSubMax} + 1);

constexpr int kTableShift = 56;

// The history table has a single row.
constexpr std::uint64_t kHistoryRowId =
    kKeyRowsEnd | std::uint64_t{static_cast<std::uint8_t>(Table::kHistory)} << kTableShift | 1;

std::optional<HistoryRow> ReadHistory(const Row& row) {
  CanonicalReader in(row.content);
  HistoryRow history;
  history.compacted = {in.Number(format::HistoryContent::kCompactedFieldNumber)};
  history.sweep = in.Number(format::HistoryContent::kSweepFieldNumber);
  history.erased_carry = in.Number(format::HistoryContent::kErasedCarryFieldNumber);
  const std::uint64_t awaits_skip = in.Number(format::HistoryContent::kAwaitsSkipFieldNumber);
  history.awaits_skip = awaits_skip == 1;
  return in.Done() && awaits_skip <= 1 && row.id == kHistoryRowId ? std::optional(history)
                                                                  : std::nullopt;
}

std::optional<LeaseRow> ReadLease(const Row& row) {
  using Fields = format::LeaseContent;
  CanonicalReader in(row.content);
  LeaseRow lease;
  lease.number = {row.id & kRowNumberMax};
  lease.lease = {in.Number(Fields::kLeaseFieldNumber)};
  lease.time_to_live = {static_cast<std::int64_t>(in.Number(Fields::kTimeToLiveNsFieldNumber))};
  lease.renewed = {in.Number(Fields::kRenewedFieldNumber)};
  lease.owner = in.Number(Fields::kOwnerFieldNumber);
  return in.Done() ? std::optional(lease) : std::nullopt;
}

bool ReadOther(const Row& row, Contents& contents) {
  switch (TableOf(row.id)) {
    case Table::kSessions: {
      std::optional<SessionRow> session = DecodeSessionRow(row.content);
      if (!session.has_value() || session->id.value != (row.id & kRowNumberMax)) return false;
      contents.sessions.push_back(*std::move(session));
      return true;
    }
    case Table::kHistory:
      contents.history = ReadHistory(row);
      return contents.history.has_value();
    case Table::kLeases: {
      const std::optional<LeaseRow> lease = ReadLease(row);
      if (lease.has_value()) contents.leases.push_back(*lease);
      return lease.has_value();
    }
    case Table::kStandby:
    case Table::kStagedChanges:
      contents.standby.push_back(row);
      return true;
    default:
      return ReadAuthRow(row, contents.auth);
  }
}

}  // namespace

std::uint64_t RowIdOf(const RowId& id) {
  CORE_ASSERT(id.revision.value <= kRevisionMax - CarryOf(id));
  return (id.revision.value << kRowSubBits) + id.sub;
}

RowId KeyRowIdOf(std::uint64_t row_id, std::uint32_t carry) {
  CORE_ASSERT(row_id < kKeyRowsEnd);
  return {{(row_id >> kRowSubBits) - carry},
          carry << kRowSubBits | static_cast<std::uint32_t>(row_id & kRowSubMax)};
}

RowId FirstFreeId(Revision revision, std::uint64_t last_row_id) {
  const std::uint64_t first = revision.value << kRowSubBits;
  const std::uint64_t sub = std::max(first, last_row_id + 1) - first;
  CORE_ASSERT(sub <= kSubMax);
  return {revision, static_cast<std::uint32_t>(sub)};
}

std::uint64_t RowIdOf(Table table, std::uint64_t number) {
  CORE_ASSERT(number <= kRowNumberMax);
  return kKeyRowsEnd | std::uint64_t{static_cast<std::uint8_t>(table)} << kTableShift | number;
}

Table TableOf(std::uint64_t id) { return static_cast<Table>(id >> kTableShift & 0x7f); }

KeyRowView ViewOf(const KeyRow& row) {
  const KeyValue& key_value = row.key_value;
  CORE_ASSERT(key_value.mod_revision == row.id.revision);
  return {.id = row.id,
          .key = key_value.key,
          .create_revision = key_value.create_revision,
          .version = key_value.version,
          .lease = key_value.lease,
          .value = key_value.value};
}

void AppendContent(const KeyRowView& row, std::string* content) {
  using Fields = format::KeyContent;
  CanonicalWriter(content)
      .Bytes(Fields::kKeyFieldNumber, row.key)
      .Number(Fields::kCreateRevisionFieldNumber, row.create_revision.value)
      .Number(Fields::kVersionFieldNumber, row.version)
      .Bytes(Fields::kValueFieldNumber, row.value)
      .Number(Fields::kLeaseFieldNumber, row.lease.value)
      .Number(Fields::kCarryFieldNumber, CarryOf(row.id));
}

Row ToRow(const KeyRowView& row) {
  Row out{.id = RowIdOf(row.id), .content = {}};
  const std::size_t numbers_bytes = row.version == 0 ? 3 : 24;  // a tombstone has only its key
  out.content.reserve(numbers_bytes + row.key.size() + row.value.size());
  AppendContent(row, &out.content);
  return out;
}

std::optional<KeyRowView> ReadKeyRow(const RowView& row) {
  using Fields = format::KeyContent;
  CanonicalReader in(row.content);
  KeyRowView key;
  key.key = in.Bytes(Fields::kKeyFieldNumber);
  key.create_revision = {in.Number(Fields::kCreateRevisionFieldNumber)};
  key.version = in.Number(Fields::kVersionFieldNumber);
  key.value = in.Bytes(Fields::kValueFieldNumber);
  key.lease = {in.Number(Fields::kLeaseFieldNumber)};
  const std::uint64_t carry = in.Number(Fields::kCarryFieldNumber);
  if (carry > std::min<std::uint64_t>(row.id, kSubMax) >> kRowSubBits) return std::nullopt;
  key.id = KeyRowIdOf(row.id, static_cast<std::uint32_t>(carry));
  // A tombstone must have no other field than the key.
  const bool is_valid = key.version != 0 || (key.create_revision == Revision() &&
                                             key.value.empty() && key.lease == LeaseId());
  return in.Done() && is_valid ? std::optional(key) : std::nullopt;
}

Row ToRow(const SessionRow& row) {
  return {.id = RowIdOf(Table::kSessions, row.id.value), .content = EncodeSessionRow(row)};
}

Row ToRow(const HistoryRow& row) {
  Row out{.id = kHistoryRowId, .content = {}};
  CanonicalWriter(&out.content)
      .Number(format::HistoryContent::kCompactedFieldNumber, row.compacted.value)
      .Number(format::HistoryContent::kSweepFieldNumber, row.sweep)
      .Number(format::HistoryContent::kErasedCarryFieldNumber, row.erased_carry)
      .Number(format::HistoryContent::kAwaitsSkipFieldNumber, row.awaits_skip ? 1 : 0);
  return out;
}

Row ToRow(const LeaseRow& row) {
  using Fields = format::LeaseContent;
  Row out{.id = RowIdOf(Table::kLeases, row.number.value), .content = {}};
  CanonicalWriter(&out.content)
      .Number(Fields::kLeaseFieldNumber, row.lease.value)
      .Number(Fields::kTimeToLiveNsFieldNumber, static_cast<std::uint64_t>(row.time_to_live.ns))
      .Number(Fields::kRenewedFieldNumber, row.renewed.value)
      .Number(Fields::kOwnerFieldNumber, row.owner);
  return out;
}

std::optional<Contents> ReadRows(std::vector<Row> rows, std::string* error) {
  Contents contents;
  // Nearly all rows are key rows.
  contents.keys.reserve(rows.size());
  for (Row& row : rows) {
    bool is_decoded = false;
    if (row.id < kKeyRowsEnd) {
      const std::optional<KeyRowView> key = ReadKeyRow({row.id, row.content});
      is_decoded = key.has_value();
      if (is_decoded) {
        contents.keys.push_back({key->id,
                                 {.key = std::string(key->key),
                                  .value = Bytes::Copy(key->value),
                                  .create_revision = key->create_revision,
                                  .mod_revision = key->id.revision,
                                  .version = key->version,
                                  .lease = key->lease}});
      }
    } else {
      is_decoded = ReadOther(row, contents);
    }
    if (!is_decoded) {
      *error = "row " + std::to_string(row.id) + " cannot be decoded";
      return std::nullopt;
    }
    row.content = std::string();
  }
  return contents;
}

std::optional<Contents> ReadOtherRows(std::span<const Row> rows, std::string* error) {
  Contents contents;
  for (const Row& row : rows) {
    if (row.id >= kKeyRowsEnd && ReadOther(row, contents)) continue;
    *error = "row " + std::to_string(row.id) + " cannot be decoded";
    return std::nullopt;
  }
  return contents;
}

std::vector<Row> ToRows(const Contents& contents) {
  std::vector<Row> rows;
  rows.reserve(contents.keys.size() + contents.sessions.size() + 1 + contents.leases.size());
  for (const KeyRow& row : contents.keys) rows.push_back(ToRow(row));
  for (const SessionRow& row : contents.sessions) rows.push_back(ToRow(row));
  if (contents.history.has_value()) rows.push_back(ToRow(*contents.history));
  for (const LeaseRow& row : contents.leases) rows.push_back(ToRow(row));
  for (Row& row : ToRows(contents.auth)) rows.push_back(std::move(row));
  rows.insert(rows.end(), contents.standby.begin(), contents.standby.end());
  return rows;
}

Image MakeImage(Summary summary, raft::MembershipAt membership, const Contents& contents) {
  summary.digest = DigestOf(summary, membership, contents);
  return {summary, std::move(membership), ToRows(contents)};
}

}  // namespace lockstep::kv
