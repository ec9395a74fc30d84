#include "storage/log/log_tables.h"

#include <utility>

#include "absl/strings/str_format.h"
#include "storage/file/checksum.h"
#include "storage/log/log_store.h"
#include "storage/migrate/log_format_2.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

bool IsKind(std::uint64_t kind) {
  return kind == static_cast<std::uint64_t>(raft::EntryKind::kNoOp) ||
         kind == static_cast<std::uint64_t>(raft::EntryKind::kCommand) ||
         kind == static_cast<std::uint64_t>(raft::EntryKind::kMembership);
}

}  // namespace

const Format& LogFormat() {
  static const Format format = {.name = "Raft log of Lockstep (log.db)",
                                .application_id = kLogApplicationId,
                                .version = kLogFormatVersion,
                                .tables = {},
                                .older = &LogFormat2()};
  return format;
}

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

absl::Status InsertHardState(const Connection& connection, const raft::HardState& state) {
  LOCKSTEP_ASSIGN_OR_RETURN(Statement insert,
                            connection.Prepare("INSERT INTO hard_state(one, current_term, "
                                               "voted_for, checksum) VALUES(1, ?, ?, ?)"));
  insert.Bind(1, state.current_term.value);
  insert.Bind(2, state.voted_for.value);
  insert.Bind(3, ChecksumOf(state));
  return insert.Run();
}

const char* AppendStoredEntry(raft::Entry entry, std::uint64_t kind, const raft::LogPosition& base,
                              std::vector<raft::Entry>* entries) {
  const bool is_first = entries->empty();
  const Index previous = is_first ? base.index : entries->back().index;
  if (!IsKind(kind)) {
    return "an entry of unknown kind";
  }
  if (entry.index != previous.Next()) {
    return "the entry before it is missing";
  }
  if (entry.term < (is_first ? base.term : entries->back().term)) {
    return "its term is below that of the entry before it";
  }
  if (!is_first && entry.time < entries->back().time) {
    return "its time is below that of the entry before it";
  }
  entry.kind = static_cast<raft::EntryKind>(kind);
  entries->push_back(std::move(entry));
  return nullptr;
}

}  // namespace lockstep::storage
