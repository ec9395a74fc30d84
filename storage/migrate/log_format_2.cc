#include "storage/migrate/log_format_2.h"

#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_format.h"
#include "storage/file/checksum.h"
#include "storage/log/log_tables.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

constexpr char kHardStateColumns[] =
    "(one INTEGER PRIMARY KEY, current_term INTEGER NOT NULL, voted_for INTEGER NOT NULL, checksum "
    "INTEGER NOT NULL)";

std::uint64_t ChecksumOf(const raft::HardState& state) {
  return Checksum(RowKind::kHardState)
      .Add(state.current_term.value)
      .Add(state.voted_for.value)
      .value();
}

std::uint64_t ChecksumOf(Index index, Term term, ClusterTime time, std::uint64_t kind,
                         std::string_view payload) {
  return Checksum(RowKind::kEntry)
      .Add(index.value)
      .Add(term.value)
      .Add(time.value)
      .Add(kind)
      .Add(payload)
      .value();
}

absl::Status LogCorruption(const Connection& connection, std::string_view what) {
  return absl::DataLossError(absl::StrFormat("%s: %s", connection.path(), what));
}

absl::StatusOr<raft::HardState> ReadHardState(const Connection& connection) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      Statement select,
      connection.Prepare("SELECT current_term, voted_for, checksum FROM hard_state"));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool row, select.Step());
  if (!row) {
    return LogCorruption(connection, "table hard_state: its row is missing");
  }
  const raft::HardState state = {{select.Integer(0)}, {select.Integer(1)}};
  if (select.Integer(2) != ChecksumOf(state)) {
    return LogCorruption(connection, "table hard_state, row 1: wrong checksum");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bool more, select.Step());
  if (more) {
    return LogCorruption(connection, "table hard_state: more than one row");
  }
  return state;
}

std::uint64_t ChecksumOfBase(const raft::LogPosition& base) {
  return Checksum(RowKind::kBase).Add(base.index.value).Add(base.term.value).value();
}

absl::StatusOr<raft::LogPosition> ReadBase2(const Connection& connection) {
  LOCKSTEP_ASSIGN_OR_RETURN(Statement select,
                            connection.Prepare("SELECT log_index, term, checksum FROM base"));
  LOCKSTEP_ASSIGN_OR_RETURN(const bool row, select.Step());
  if (!row) {
    return LogCorruption(connection, "table base: its row is missing");
  }
  const raft::LogPosition base = {{select.Integer(0)}, {select.Integer(1)}};
  if (select.Integer(2) != ChecksumOfBase(base)) {
    return LogCorruption(connection, "table base, row 1: wrong checksum");
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const bool more, select.Step());
  if (more) {
    return LogCorruption(connection, "table base: more than one row");
  }
  return base;
}

}  // namespace

const Format& OlderLogFormat() {
  static const Format format = {
      .name = "Raft log of Lockstep (log.db)",
      .application_id = kLogApplicationId,
      .version = 2,
      .tables = {
          {"entry",
           "CREATE TABLE entry(log_index INTEGER PRIMARY KEY, term INTEGER NOT NULL, time INTEGER "
           "NOT NULL, kind INTEGER NOT NULL, payload BLOB NOT NULL, checksum INTEGER NOT NULL)"},
          {"hard_state", absl::StrFormat("CREATE TABLE hard_state%s", kHardStateColumns)},
          {"base",
           "CREATE TABLE base(one INTEGER PRIMARY KEY, log_index INTEGER NOT NULL, term INTEGER "
           "NOT NULL, checksum INTEGER NOT NULL)"},
      }};
  return format;
}

absl::StatusOr<raft::DurableState> ReadOlderLog(const Connection& connection) {
  raft::DurableState state;
  LOCKSTEP_ASSIGN_OR_RETURN(state.hard_state, ReadHardState(connection));
  LOCKSTEP_ASSIGN_OR_RETURN(state.base, ReadBase2(connection));
  LOCKSTEP_ASSIGN_OR_RETURN(
      Statement select,
      connection.Prepare("SELECT log_index, term, time, kind, payload, checksum FROM entry WHERE "
                         "log_index > ? ORDER BY log_index"));
  select.Bind(1, state.base.index.value);
  while (true) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool row, select.Step());
    if (!row) {
      return state;
    }
    raft::Entry entry;
    entry.index = {select.Integer(0)};
    entry.term = {select.Integer(1)};
    entry.time = {select.Integer(2)};
    const std::uint64_t kind = select.Integer(3);
    const std::string_view payload = select.Blob(4);
    const Index index = entry.index;
    const char* error = "wrong checksum";
    if (select.Integer(5) == ChecksumOf(entry.index, entry.term, entry.time, kind, payload)) {
      entry.payload = Bytes::Copy(payload);
      error = AppendStoredEntry(std::move(entry), kind, state.base, &state.entries);
    }
    if (error != nullptr) {
      return LogCorruption(connection,
                           absl::StrFormat("table entry, log_index %d: %s", index.value, error));
    }
  }
}

}  // namespace lockstep::storage
