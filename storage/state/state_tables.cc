#include "storage/state/state_tables.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "storage/file/checksum.h"
#include "storage/migrate/state_format_3.h"
#include "storage/migrate/state_migration.h"
#include "storage/state/state_store.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

std::uint64_t ChecksumOf(const StoredSummary& stored, std::string_view membership) {
  return Checksum(RowKind::kSummary)
      .Add(static_cast<std::uint64_t>(stored.side))
      .Add(stored.summary.applied_index.value)
      .Add(stored.summary.applied_term.value)
      .Add(stored.summary.time.value)
      .Add(stored.summary.revision.value)
      .Add(stored.summary.digest)
      .Add(stored.membership.index.value)
      .Add(membership)
      .Add(stored.rows)
      .Add(stored.received.last_included.index.value)
      .Add(stored.received.last_included.term.value)
      .Add(stored.received.next)
      .Add(stored.received_rows)
      .value();
}

}  // namespace

const char kGoneRowsColumns[] =
    "(id INTEGER PRIMARY KEY, rows BLOB NOT NULL, checksum INTEGER NOT NULL)";
const char kSummaryTable[] =
    "CREATE TABLE summary(one INTEGER PRIMARY KEY, side INTEGER NOT NULL, applied_index INTEGER "
    "NOT "
    "NULL, applied_term INTEGER NOT NULL, time INTEGER NOT NULL, revision INTEGER NOT NULL, digest "
    "INTEGER NOT NULL, membership_index INTEGER NOT NULL, membership BLOB NOT NULL, row_count "
    "INTEGER NOT NULL, received_index INTEGER NOT NULL, received_term INTEGER NOT NULL, "
    "received_next INTEGER NOT NULL, received_rows INTEGER NOT NULL, checksum INTEGER NOT NULL)";
const char kInsertSummary[] =
    "INSERT INTO summary(one, side, applied_index, applied_term, time, revision, digest, "
    "membership_index, membership, row_count, received_index, received_term, received_next, "
    "received_rows, checksum) VALUES(1, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
const char kUpdateSummary[] =
    "UPDATE summary SET side = ?, applied_index = ?, applied_term = ?, time = ?, revision = ?, "
    "digest = ?, membership_index = ?, membership = ?, row_count = ?, received_index = ?, "
    "received_term = ?, received_next = ?, received_rows = ?, "
    // An UPDATE that might change several rows would keep a copy of the page.
    "checksum = ? WHERE one = 1";

// An older release would take a membership of a higher cluster version for corruption, and begin a repair.
static_assert(kStateFormatVersion >= raft::kRulesKnown + 2,
              "a new cluster version needs a new format of state.db");

const Format& StateFormat() {
  constexpr char kIndexColumns[] =
      "(id INTEGER PRIMARY KEY, rows BLOB NOT NULL, values_checksum INTEGER NOT NULL, checksum "
      "INTEGER NOT NULL)";
  constexpr char kValuesColumns[] = "(id INTEGER PRIMARY KEY, content BLOB NOT NULL)";
  static const Format format = WithOlderStateFormats(
      {.name = "state of Lockstep (state.db)",
       .application_id = kStateApplicationId,
       .version = kStateFormatVersion,
       .tables = {{"index_a", absl::StrCat("CREATE TABLE index_a", kIndexColumns)},
                  {"values_a", absl::StrCat("CREATE TABLE values_a", kValuesColumns)},
                  {"gone_a", absl::StrCat("CREATE TABLE gone_a", kGoneRowsColumns)},
                  {"index_b", absl::StrCat("CREATE TABLE index_b", kIndexColumns)},
                  {"values_b", absl::StrCat("CREATE TABLE values_b", kValuesColumns)},
                  {"gone_b", absl::StrCat("CREATE TABLE gone_b", kGoneRowsColumns)},
                  {"summary", kSummaryTable}},
       .holds_values = true});
  return format;
}

std::string Of(Side side, std::string_view sql) {
  return absl::StrReplaceAll(std::string(sql), {{"@", side == Side::kA ? "_a" : "_b"}});
}

absl::Status Damage(const Connection& connection, std::string_view what) {
  return absl::DataLossError(absl::StrFormat("%s: %s", connection.path(), what));
}

absl::StatusOr<StoredSummary> ReadSummary(const Connection& connection) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      Statement select,
      connection.Prepare(
          "SELECT side, applied_index, applied_term, time, revision, digest, membership_index, "
          "membership, row_count, received_index, received_term, received_next, received_rows, "
          "checksum, one FROM summary"));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool row, select.Step());
  if (!row || select.Integer(14) != 1) {
    return Damage(connection, "table summary: its row is missing");
  }
  StoredSummary stored;
  stored.side = select.Integer(0) == 0 ? Side::kA : Side::kB;
  stored.summary = {.applied_index = {select.Integer(1)},
                    .applied_term = {select.Integer(2)},
                    .time = {select.Integer(3)},
                    .revision = {select.Integer(4)},
                    .digest = select.Integer(5)};
  stored.membership.index = {select.Integer(6)};
  const std::string membership(select.Blob(7));
  stored.rows = select.Integer(8);
  stored.received = {{{select.Integer(9)}, {select.Integer(10)}}, select.Integer(11)};
  stored.received_rows = select.Integer(12);
  if (select.Integer(0) > 1 || select.Integer(13) != ChecksumOf(stored, membership)) {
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
  return stored;
}

absl::Status WriteSummary(const StoredSummary& stored, Statement* statement) {
  Statement& set = *statement;
  const std::string membership = raft::EncodeMembership(stored.membership.membership);
  set.BindAll(static_cast<std::uint64_t>(stored.side), stored.summary.applied_index.value,
              stored.summary.applied_term.value, stored.summary.time.value,
              stored.summary.revision.value, stored.summary.digest, stored.membership.index.value,
              membership, stored.rows, stored.received.last_included.index.value,
              stored.received.last_included.term.value, stored.received.next, stored.received_rows,
              ChecksumOf(stored, membership));
  return set.RunOnOneRow();
}

}  // namespace lockstep::storage
