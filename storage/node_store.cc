#include "storage/node_store.h"

#include <algorithm>
#include <limits>
#include <optional>

#include "absl/strings/str_format.h"
#include "core/raft/membership.h"
#include "storage/log/spill_store.h"
#include "storage/sqlite/database_file.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

absl::Status Missing(const std::string& path, const std::string& other, const char* meaning) {
  return absl::DataLossError(
      absl::StrFormat("%s: missing or empty, but %s exists: %s", path, other, meaning));
}

absl::Status MissingLog(const std::string& log_path, const std::string& state_path) {
  return Missing(log_path, state_path, "the node would lose its votes and its log");
}

absl::Status NotThere(const std::string& log_path, const Identity& identity) {
  return absl::FailedPreconditionError(
      absl::StrFormat("%s: missing or empty, but %s has been started before. It has lost its votes "
                      "and acknowledged entries, and must not rejoin under its old ID: mount its "
                      "data, or replace the member",
                      log_path, ToText(identity)));
}

// A first start fills state.db before it writes these files. Another one would overwrite them.
absl::Status CheckNoContentFiles(const std::string& log_path, const std::string& state_path,
                                 const std::string& vfs) {
  for (const std::string& path : {log_path + kEntriesSuffix, state_path + kBlocksSuffix}) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool exists, HasContent(path, vfs));
    if (exists) {
      return Missing(state_path, path, "this is not the data directory of a new node");
    }
  }
  return absl::OkStatus();
}

// log.db is not there: unless this is a first start, Open() must not even make an empty one.
absl::Status CheckFirstStart(const std::string& log_path, const std::string& state_path,
                             const std::string& vfs, const Identity& identity) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bool state_exists, HasContent(state_path, vfs));
  if (!state_exists) {
    return CheckNoContentFiles(log_path, state_path, vfs);
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const StateStore state, StateStore::Open(state_path, vfs, identity));
  if (state.made()) {
    return MissingLog(log_path, state_path);
  }
  return absl::OkStatus();
}

std::uint64_t VerifiedBytesMax(Data data) {
  constexpr std::uint64_t kSmallBytes = 16 << 20;
  return data == Data::kIndex          ? 0
         : data == Data::kIndexIfLarge ? kSmallBytes
                                       : std::numeric_limits<std::uint64_t>::max();
}

// INVARIANT 2: the steps of a first start that are still to be done.
absl::Status FinishFirstStart(const FirstStart& first, LogStore* log, StateStore* state) {
  if (state->is_new()) {
    LOCKSTEP_RETURN_IF_ERROR(state->Create(first));
  }
  if (log->is_new()) {
    LOCKSTEP_RETURN_IF_ERROR(log->Create(state->incarnation()));
  }
  return state->SetMade();
}

}  // namespace

absl::StatusOr<NodeFiles> LockNodeFiles(const std::string& folder, const std::string& vfs,
                                        const Identity& identity, Expect expect,
                                        std::uint64_t page_bytes, Data data) {
  const std::string log_path = folder + "/log.db";
  const std::string state_path = folder + "/state.db";
  LOCKSTEP_ASSIGN_OR_RETURN(const bool log_exists, HasContent(log_path, vfs));
  if (!log_exists) {
    if (expect == Expect::kFiles) {
      return NotThere(log_path, identity);
    }
    LOCKSTEP_RETURN_IF_ERROR(CheckFirstStart(log_path, state_path, vfs, identity));
  }

  LOCKSTEP_ASSIGN_OR_RETURN(LogStore log, LogStore::Open(log_path, vfs, identity, page_bytes));
  if (!log.is_new()) {
    LOCKSTEP_ASSIGN_OR_RETURN(const bool state_exists, HasContent(state_path, vfs));
    if (!state_exists) {
      return Missing(state_path, log_path, "the log alone does not have the data");
    }
  }
  LOCKSTEP_ASSIGN_OR_RETURN(StateStore state,
                            StateStore::Open(state_path, vfs, identity, page_bytes));
  if (state.is_new() && !log.is_new()) {
    return Missing(state_path, log_path, "the log alone does not have the data");
  }
  if (log.is_new() && state.made()) {
    return MissingLog(log_path, state_path);
  }

  StoredState stored;
  if (!log.is_new()) {
    LOCKSTEP_ASSIGN_OR_RETURN(stored.log, log.Load());
  }
  if (!state.is_new()) {
    if (data == Data::kRows) {
      LOCKSTEP_ASSIGN_OR_RETURN(stored.image, state.Load());
    } else {
      LOCKSTEP_ASSIGN_OR_RETURN(stored.machine, state.LoadMachine(VerifiedBytesMax(data)));
      stored.image.summary = stored.machine->summary();
      stored.image.membership = stored.machine->membership();
    }
    stored.received = state.received();
  }
  if (!log.is_new() && log.incarnation() != state.incarnation()) {
    return absl::DataLossError(absl::StrFormat(
        "%s: not created together with %s: one of the two was replaced", log_path, state_path));
  }
  if (!state.made() &&
      (stored.log != raft::DurableState() || stored.image.summary != kv::Summary())) {
    return absl::DataLossError(absl::StrFormat(
        "%s: says that the node never started, but one of its files holds data", state_path));
  }
  return NodeFiles{std::move(log), std::move(state), std::move(stored)};
}

absl::Status CheckMayLower(const StoredState& stored) {
  std::uint32_t version = stored.image.membership.membership.rules;
  for (const raft::Entry& entry : stored.log.entries) {
    if (entry.kind == raft::EntryKind::kMembership) {
      const std::optional<raft::Membership> membership =
          raft::DecodeMembership(entry.payload.view());
      version = std::max(version, membership ? membership->rules : raft::kRulesKnown);
    }
  }
  if (version > raft::kOldestServedVersion) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "the cluster is at version %d, which the previous release cannot read", version));
  }
  return absl::OkStatus();
}

absl::Status LowerNodeFiles(NodeFiles files) {
  LOCKSTEP_RETURN_IF_ERROR(CheckMayLower(files.stored));
  // As NodeStore::Open() does it: each before the other is changed.
  LOCKSTEP_RETURN_IF_ERROR(files.state.MakeDurable());
  LOCKSTEP_RETURN_IF_ERROR(files.log.MakeDurable());
  return files.state.Lower();
}

absl::StatusOr<NodeStore> NodeStore::Open(const std::string& folder, const std::string& vfs,
                                          const Identity& identity, const FirstStart& first,
                                          Expect expect, std::uint64_t page_bytes, Data data) {
  LOCKSTEP_ASSIGN_OR_RETURN(NodeFiles files,
                            LockNodeFiles(folder, vfs, identity, expect, page_bytes, data));
  return Open(std::move(files), first);
}

absl::StatusOr<NodeStore> NodeStore::Reopen(const std::string& folder, const std::string& vfs,
                                            const Identity& identity, Expect expect, Data data) {
  LOCKSTEP_ASSIGN_OR_RETURN(NodeFiles files,
                            LockNodeFiles(folder, vfs, identity, expect, kPageBytesDefault, data));
  if (files.state.is_new()) {
    return absl::NotFoundError(folder + "/state.db: empty: the first start was interrupted");
  }
  return Open(std::move(files), {});
}

absl::StatusOr<NodeStore> NodeStore::Open(NodeFiles files, const FirstStart& first) {
  if (files.state.is_new()) {
    files.stored.image.membership.membership = first.membership;
  }
  // Each before the other is changed: what a change of one builds on must not be lost after it.
  LOCKSTEP_RETURN_IF_ERROR(files.state.MakeDurable());
  LOCKSTEP_RETURN_IF_ERROR(files.log.MakeDurable());
  if (!files.state.made()) {
    LOCKSTEP_RETURN_IF_ERROR(FinishFirstStart(first, &files.log, &files.state));
  }
  LOCKSTEP_RETURN_IF_ERROR(files.log.StartWriting());
  LOCKSTEP_RETURN_IF_ERROR(files.state.StartWriting());
  const std::string spill = files.state.path() + kSpillSuffix;
  LOCKSTEP_ASSIGN_OR_RETURN(const bool has_spill, HasContent(spill, files.state.vfs()));
  if (has_spill) {
    LOCKSTEP_RETURN_IF_ERROR(RawFile::Delete(spill, files.state.vfs()));
  }
  files.stored.received = files.state.received();
  return NodeStore(std::move(files));
}

}  // namespace lockstep::storage
