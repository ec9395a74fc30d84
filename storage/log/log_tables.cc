#include "storage/log/log_tables.h"

#include <utility>

#include "storage/log/log_store.h"
#include "storage/migrate/log_format_2.h"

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
                                .older = &OlderLogFormat()};
  return format;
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
