#include "storage/recovery.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/kv/format/tables.h"
#include "core/kv/machine/machine.h"
#include "core/kv/machine/recovered_state.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

// Where to go on after `last`. Near the end of all numbers the steps get smaller.
std::uint64_t SkipFrom(std::uint64_t last, std::uint64_t max) {
  return last + std::min(kNumbersSkipped, (max - last) / 2);
}

// False if the node installed a snapshot and stopped before it reset its log: entries of another
// history do not follow the data (§5.1).
bool LogContinuesData(const raft::DurableState& log, const kv::Summary& data) {
  const std::uint64_t covered = data.applied_index.value - log.base.index.value;
  return covered <= log.entries.size() &&
         (covered == 0 ? log.base.term : log.entries[covered - 1].term) == data.applied_term;
}

// Leaves in state.db what need not be in memory.
void TakeData(const kv::Machine& machine, Salvage::Result salvaged, StateStore* state,
              LastState* old) {
  const kv::History& history = machine.store().history();
  std::vector<std::uint64_t> removed = history.removed();
  removed.insert(removed.end(), salvaged.dropped_rows.begin(), salvaged.dropped_rows.end());
  std::sort(removed.begin(), removed.end());
  auto is_removed = [removed = std::move(removed)](std::uint64_t row) {
    return std::binary_search(removed.begin(), removed.end(), row);
  };
  old->image = machine.ToImage(history.cache().has_all() ? 0 : history.delta_id());
  std::erase_if(old->image.rows, [&](const kv::Row& row) { return is_removed(row.id); });
  old->image.summary.digest -= salvaged.dropped_digest;
  old->keys = machine.key_count() - salvaged.losses.lost.size();
  old->losses = std::move(salvaged.losses);
  if (history.cache().has_all()) {
    return;
  }
  old->read_stored = [state, is_removed = std::move(is_removed)](const TakeRow& take) {
    return state->ReadKeyRows(
        [&](kv::Row row) { return is_removed(row.id) ? absl::OkStatus() : take(std::move(row)); },
        [&](const kv::RowView& head, const absl::Status& why) {
          return is_removed(head.id) ? absl::OkStatus() : why;
        });
  };
}

// Adds the rows that `old` has left in its state.db, in several transactions.
absl::Status CopyStoredRows(const LastState& old, const kv::Image& beginning, StateStore& to) {
  constexpr std::size_t kBatchBytes = 16 << 20;
  kv::Delta batch;
  batch.summary = beginning.summary;
  batch.membership = beginning.membership;
  std::size_t bytes = 0;
  const auto add = [&](kv::Row row) {
    bytes += sizeof row + row.content.size();
    batch.added.push_back(std::move(row));
    if (bytes < kBatchBytes) {
      return absl::OkStatus();
    }
    absl::Status applied = to.Apply(batch);
    batch.added.clear();
    bytes = 0;
    return applied;
  };
  LOCKSTEP_RETURN_IF_ERROR(old.read_stored(add));
  return to.Apply(batch);
}

}  // namespace

absl::StatusOr<LastState> ReadLastState(NodeFiles* files, const std::string& folder,
                                        const StateMachineType* state_machine) {
  if (!files->state.made()) {
    return absl::FailedPreconditionError(
        absl::StrCat(folder, ": this node has never run: there is nothing to recover"));
  }
  StoredState stored = std::move(files->stored);
  LastState old{.members = {},
                .hard_state = stored.log.hard_state,
                .last = {},
                .applied = stored.image.summary.applied_index,
                .revision = stored.image.summary.revision,
                .image = {}};
  if (stored.log.base.index > old.applied) {
    return absl::DataLossError(
        absl::StrCat(folder, ": the log begins after index ", stored.log.base.index.value,
                     ", but the data only goes up to index ", old.applied.value));
  }
  if (!LogContinuesData(stored.log, stored.image.summary)) {
    stored.log.entries.clear();
  }
  std::string problem;
  std::optional<kv::Machine> machine =
      stored.machine != nullptr ? std::optional(std::move(*stored.machine))
                                : kv::Machine::FromImage(std::move(stored.image), &problem);
  if (!machine) {
    return absl::DataLossError(absl::StrCat(folder, "/state.db: ", problem));
  }
  machine->Host(state_machine);
  Salvage salvage(&*machine, &files->state);
  LOCKSTEP_RETURN_IF_ERROR(salvage.FindCorruptValues());
  for (const raft::Entry& entry : stored.log.entries) {
    if (entry.index > old.applied) {
      LOCKSTEP_RETURN_IF_ERROR(salvage.Apply(entry));
    }
  }
  old.members = machine->membership().membership;
  TakeData(*machine, salvage.Finish(), &files->state, &old);
  old.last = {old.image.summary.applied_index, old.image.summary.applied_term};
  return old;
}

kv::Image BeginningOf(const LastState& old, NodeId node, raft::Member member) {
  raft::Membership members = old.image.membership.membership;
  members.members.clear();
  members.next_id = std::max(members.next_id, node.Next());
  members.origin = {member.incarnation.value};
  members.rules = raft::kRulesKnown;
  members.proposed_origin = {};
  member.voter = true;
  members.members[node] = std::move(member);
  return kv::MakeRecoveredImage(
      old.image, {.begins_at = {SkipFrom(old.last.index.value,
                                         std::uint64_t{std::numeric_limits<std::int64_t>::max()})},
                  .revision = kv::RevisionAfterSkip(old.image.summary.revision, old.skip),
                  .certain = old.revision,
                  .membership = std::move(members)});
}

absl::Status MakeFilesOf(const LastState& old, const Identity& identity, const raft::Member& member,
                         const std::string& folder, const std::string& vfs,
                         std::uint64_t page_bytes) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      NodeStore store,
      NodeStore::Open(folder, vfs, identity, {.incarnation = member.incarnation, .membership = {}},
                      Expect::kFilesOrNone, page_bytes));
  kv::Image image = BeginningOf(old, identity.node, member);
  const raft::LogPosition base{image.summary.applied_index, image.summary.applied_term};
  if (old.read_stored) {
    LOCKSTEP_RETURN_IF_ERROR(CopyStoredRows(old, image, store.state()));
  }
  LOCKSTEP_RETURN_IF_ERROR(store.state().Apply({.summary = image.summary,
                                                .membership = std::move(image.membership),
                                                .removed = {},
                                                .added = std::move(image.rows),
                                                .changed = {}}));
  LOCKSTEP_RETURN_IF_ERROR(store.state().EmptyWal());
  // An empty log after it: there is nothing left that is not committed. A disk that has lost what
  // it had promised may have kept a later term in one file than in the other.
  const Term term = std::max(old.hard_state.current_term, base.term);
  const raft::Write write{.id = {1},
                          .hard_state = raft::HardState{term, {}},
                          .reset_to = base,
                          .entries = {},
                          .compact_to = std::nullopt};
  return store.log().Save({&write, 1});
}

}  // namespace lockstep::storage
