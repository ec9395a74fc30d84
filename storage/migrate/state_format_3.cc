#include "storage/migrate/state_format_3.h"

#include <functional>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/str_format.h"
#include "core/kv/format/tables.h"
#include "storage/file/checksum.h"
#include "storage/state/state_rows.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

constexpr char kKeyColumns[] =
    "(id INTEGER PRIMARY KEY, key BLOB NOT NULL, value BLOB NOT NULL, create_revision INTEGER NOT "
    "NULL, version INTEGER NOT NULL, checksum INTEGER NOT NULL)";
constexpr char kSessionColumns[] =
    "(id INTEGER PRIMARY KEY, content BLOB NOT NULL, checksum INTEGER NOT NULL)";

Format::Table MakeTable(const std::string& name, const char* columns) {
  return {name, "CREATE TABLE " + name + columns};
}

struct RowCounts {
  std::uint64_t keys = 0;
  std::uint64_t sessions = 0;
};

// The row of the table `summary` in format 3.
struct Summary3 {
  StoredSummary stored;  // its row counts are unused
  RowCounts rows;
  RowCounts received_rows;
};

std::uint64_t ChecksumOf(const Summary3& summary, std::string_view membership) {
  const StoredSummary& stored = summary.stored;
  return Checksum(RowKind::kSummary)
      .Add(static_cast<std::uint64_t>(stored.side))
      .Add(stored.summary.applied_index.value)
      .Add(stored.summary.applied_term.value)
      .Add(stored.summary.time.value)
      .Add(stored.summary.revision.value)
      .Add(stored.summary.digest)
      .Add(stored.membership.index.value)
      .Add(membership)
      .Add(summary.rows.keys)
      .Add(summary.rows.sessions)
      .Add(stored.received.last_included.index.value)
      .Add(stored.received.last_included.term.value)
      .Add(stored.received.next)
      .Add(summary.received_rows.keys)
      .Add(summary.received_rows.sessions)
      .value();
}

std::uint64_t ChecksumOfKey(std::uint64_t id, std::string_view key, std::string_view value,
                            std::uint64_t create_revision, std::uint64_t version) {
  return Checksum(RowKind::kKey)
      .Add(id)
      .Add(key)
      .Add(value)
      .Add(create_revision)
      .Add(version)
      .value();
}

std::uint64_t ChecksumOfSession(std::uint64_t id, std::string_view content) {
  return Checksum(RowKind::kSession).Add(id).Add(content).value();
}

absl::StatusOr<Summary3> ReadSummary3(const Connection& connection) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      Statement select,
      connection.Prepare(
          "SELECT side, applied_index, applied_term, time, revision, digest, membership_index, "
          "membership, key_count, session_count, received_index, received_term, received_next, "
          "received_keys, received_sessions, checksum FROM summary"));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool row, select.Step());
  if (!row) {
    return Damage(connection, "table summary: its row is missing");
  }
  Summary3 summary;
  StoredSummary& stored = summary.stored;
  stored.side = select.Integer(0) == 0 ? Side::kA : Side::kB;
  stored.summary = {.applied_index = {select.Integer(1)},
                    .applied_term = {select.Integer(2)},
                    .time = {select.Integer(3)},
                    .revision = {select.Integer(4)},
                    .digest = select.Integer(5)};
  stored.membership.index = {select.Integer(6)};
  const std::string membership(select.Blob(7));
  summary.rows = {select.Integer(8), select.Integer(9)};
  stored.received = {{{select.Integer(10)}, {select.Integer(11)}}, select.Integer(12)};
  summary.received_rows = {select.Integer(13), select.Integer(14)};
  if (select.Integer(0) > 1 || select.Integer(15) != ChecksumOf(summary, membership)) {
    return Damage(connection, "table summary, row 1: wrong checksum");
  }
  std::optional<raft::Membership> decoded = raft::DecodeMembership(membership);
  if (!decoded.has_value()) {
    return Damage(connection, "table summary, row 1: the membership cannot be read");
  }
  stored.membership.membership = *std::move(decoded);
  LOCKSTEP_ASSIGN_OR_RETURN(const bool more, select.Step());
  if (more) {
    return Damage(connection, "table summary: more than one row");
  }
  return summary;
}

// Decodes each row of `table` with `read`, and passes it to `take`. Returns DataLoss for a corrupt or missing row.
absl::Status ReadTable(const Connection& connection, const std::string& table, const char* columns,
                       std::uint64_t count,
                       const std::function<std::optional<kv::Row>(const Statement&)>& read,
                       const TakeRow& take) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      Statement select,
      connection.Prepare(absl::StrFormat("SELECT %s FROM %s ORDER BY id", columns, table)));
  std::uint64_t rows = 0;
  while (true) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool more, select.Step());
    if (!more) {
      break;
    }
    std::optional<kv::Row> row = read(select);
    if (!row.has_value()) {
      return Damage(connection,
                    absl::StrFormat("table %s, id %d: wrong checksum", table, select.Integer(0)));
    }
    LOCKSTEP_RETURN_IF_ERROR(take(*std::move(row)));
    ++rows;
  }
  return rows == count ? absl::OkStatus()
                       : Damage(connection, absl::StrFormat("table %s: %d rows instead of %d",
                                                            table, rows, count));
}

std::optional<kv::Row> ReadKey(const Statement& select) {
  const std::uint64_t id = select.Integer(0);
  const std::string_view key = select.Blob(1);
  const std::string_view value = select.Blob(2);
  const std::uint64_t create_revision = select.Integer(3);
  const std::uint64_t version = select.Integer(4);
  if (select.Integer(5) != ChecksumOfKey(id, key, value, create_revision, version) ||
      id >= std::uint64_t{1} << 63) {
    return std::nullopt;
  }
  const kv::RowId row_id = kv::KeyRowIdOf(id);
  return kv::ToRow(kv::KeyRow{row_id,
                              {.key = std::string(key),
                               .value = std::string(value),
                               .create_revision = {create_revision},
                               .mod_revision = row_id.revision,
                               .version = version}});
}

std::optional<kv::Row> ReadSession(const Statement& select) {
  const std::uint64_t id = select.Integer(0);
  const std::string_view content = select.Blob(1);
  if (select.Integer(2) != ChecksumOfSession(id, content) || id > kv::kRowNumberMax) {
    return std::nullopt;
  }
  return kv::Row{kv::RowIdOf(kv::Table::kSessions, id), std::string(content)};
}

// Passes all rows of the data to `take`, in ID order.
absl::Status ReadRows3(const Connection& connection, const Summary3& summary, const TakeRow& take) {
  const Side side = summary.stored.side;
  LOCKSTEP_RETURN_IF_ERROR(ReadTable(connection, Of(side, "key_value@"),
                                     "id, key, value, create_revision, version, checksum",
                                     summary.rows.keys, ReadKey, take));
  return ReadTable(connection, Of(side, "session@"), "id, content, checksum", summary.rows.sessions,
                   ReadSession, take);
}

}  // namespace

const Format& StateFormat3() {
  static const Format format = {
      .name = "state of Lockstep (state.db)",
      .application_id = kStateApplicationId,
      .version = 3,
      .tables = {
          MakeTable("key_value_a", kKeyColumns),
          MakeTable("session_a", kSessionColumns),
          MakeTable("key_value_b", kKeyColumns),
          MakeTable("session_b", kSessionColumns),
          MakeTable(
              "summary",
              "(one INTEGER PRIMARY KEY, side INTEGER NOT NULL, applied_index INTEGER NOT NULL, "
              "applied_term INTEGER NOT NULL, time INTEGER NOT NULL, revision INTEGER NOT NULL, "
              "digest INTEGER NOT NULL, membership_index INTEGER NOT NULL, membership BLOB NOT "
              "NULL, key_count INTEGER NOT NULL, session_count INTEGER NOT NULL, received_index "
              "INTEGER NOT NULL, received_term INTEGER NOT NULL, received_next INTEGER NOT NULL, "
              "received_keys INTEGER NOT NULL, received_sessions INTEGER NOT NULL, checksum "
              "INTEGER NOT NULL)"),
      }};
  return format;
}

absl::StatusOr<OlderState> OpenState3(const Connection& connection) {
  LOCKSTEP_ASSIGN_OR_RETURN(const Summary3 summary, ReadSummary3(connection));
  StoredSummary migrated = summary.stored;
  migrated.side = Side::kA;
  migrated.rows = summary.rows.keys + summary.rows.sessions;
  migrated.received = {};
  return OlderState{std::move(migrated), [&connection, summary](const TakeRow& take) {
                      return ReadRows3(connection, summary, take);
                    }};
}

}  // namespace lockstep::storage
