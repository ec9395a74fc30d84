#include "core/kv/standby/standby.h"

#include <algorithm>
#include <utility>

#include "absl/container/btree_map.h"
#include "core/kv/format/tables.h"

namespace lockstep::kv {
namespace {

// What the next change of a key must continue. The version of an absent key is 0.
struct VersionOfKey {
  Revision create_revision = {};
  std::uint64_t version = 0;

  static VersionOfKey Of(const Version* current) {
    return current == nullptr ? VersionOfKey()
                              : VersionOfKey{current->create_revision(), current->version()};
  }
  bool IsContinuedBy(const KeyRowView& change) const {
    if (change.version == 0) return version > 0;
    return change.version == version + 1 &&
           change.create_revision == (version == 0 ? change.id.revision : create_revision);
  }
};

std::uint64_t StagedRowId(std::uint64_t number) { return RowIdOf(Table::kStagedChanges, number); }

Row RowOfStandby(const StandbyRow& row) {
  return {.id = RowIdOf(Table::kStandby, 1), .content = EncodeStandbyRow(row)};
}

// Whether the keys of the reader's next revision ascend, as in a range delete. Then none is changed twice.
bool KeysAscend(ChangeReader changes) {
  std::optional<KeyRowView> last = changes.Next();
  while (const std::optional<KeyRowView> change = changes.Next()) {
    if (!last || change->id.revision != last->id.revision) break;
    if (change->key <= last->key) return false;
    last = change;
  }
  return true;
}

}  // namespace

std::optional<Standby> Standby::FromRows(std::vector<Row> rows, std::string* error) {
  Standby standby;
  for (const Row& row : rows) {
    if (row.id == StagedRowId(standby.staged_ + 1)) {
      ++standby.staged_;
      standby.staged_bytes_ += row.content.size();
      continue;
    }
    const std::optional<StandbyRow> decoded = DecodeStandbyRow(row.content);
    if (!decoded || row.id != RowIdOf(Table::kStandby, 1)) {
      *error = "row " + std::to_string(row.id) + " cannot be decoded";
      return std::nullopt;
    }
    standby.row_ = *decoded;
  }
  standby.rows_ = SmallRows(std::move(rows));
  return standby;
}

Task<CommandResult> Standby::Execute(const StandbyCommand& command, const Context& context) {
  const Store& store = context.store;
  if (command.term != context.term ||
      (command.revision != Revision() && command.revision != store.revision())) {
    co_return Reason::kStandbyOutdated;
  }
  const StandbyRow before = row_;
  std::optional<Reason> error;
  if (command.action == StandbyCommand::Action::kSetState) {
    error = co_await SetState(command, context);
  } else if (command.action != StandbyCommand::Action::kBarrier) {
    error = co_await Replicate(command, context);
  }
  if (row_ != before) rows_.Put(RowOfStandby(row_));
  if (error) co_return *error;
  co_return StandbyChanged{store.revision()};
}

Standby::Outcome Standby::SetState(const StandbyCommand& command, const Context& context) {
  const std::optional<StandbyRow> next = DecodeStandbyRow(command.data);
  const Revision compact_to = {command.number};
  if (!next) co_return Reason::kUndecodable;
  if (next->state.version != state().version + 1) co_return Reason::kStandbyOutdated;
  if (compact_to > kAdvanceRevisionMax) co_return Reason::kFutureRevision;
  // The holders could not renew their leases here, and count on the keep-alives that another cluster has confirmed.
  if (!is_active() && next->state.mode == ClusterMode::kActive) {
    co_await context.store.RenewAllLeases(context.time, context.work);
  }
  if (compact_to != Revision()) context.store.Execute(Compact{compact_to, /*advances=*/true});
  if (next->state.mode != state().mode) DiscardStaged();
  // Clients of the source may come here with its session IDs, which must not name sessions of this cluster.
  if (next->number_offset > row_.number_offset) {
    row_.number_offset = next->number_offset;
    for (const SessionInfo& session : context.sessions.List(context.time)) {
      context.sessions.Close(session.id);
    }
  }
  row_.state = next->state;
  co_return std::nullopt;
}

Standby::Outcome Standby::Replicate(const StandbyCommand& command, const Context& context) {
  const std::optional<Reason> outdated = Reason::kStandbyOutdated;
  if (!is_seeding() && state().mode != ClusterMode::kFollowing) return outdated;
  if (command.action == StandbyCommand::Action::kEraseKeys) return EraseKeys(command.data, context);
  if (command.action == StandbyCommand::Action::kSetLeases) return SetLeases(command.data, context);
  if (command.action == StandbyCommand::Action::kSetAuth) return SetAuth(command.data, context);
  if (command.number == 0) DiscardStaged();
  if (command.number != staged_) return outdated;
  if (command.action == StandbyCommand::Action::kApply) return Apply(command.data, context);
  Stage(command.data);
  return std::optional<Reason>();
}

Standby::Outcome Standby::Apply(std::string_view data, const Context& context) {
  Store& store = context.store;
  std::vector<std::string_view> pieces;
  for (std::uint64_t number = 1; number <= staged_; ++number) {
    pieces.emplace_back(rows_.At(StagedRowId(number)).content);
  }
  pieces.push_back(data);
  std::optional<Reason> error;
  ChangeReader changes(&pieces);
  ChangeReader before_change = changes;
  while (const std::optional<KeyRowView> change = changes.Next()) {
    if (change->id.revision != store.revision() || !before_change.has_begun()) {
      const bool continues = co_await ContinuesHistory(before_change, context);
      if (!continues) {
        error = Reason::kStandbyMismatch;
        break;
      }
    }
    co_await context.work.Pause();
    const Version* const current = store.history().Find(change->key);
    const LeaseId old_lease = current == nullptr ? LeaseId() : current->lease();
    if (!VersionOfKey::Of(current).IsContinuedBy(*change))
      store.EraseKey(change->key, context.work);
    if (change->lease != LeaseId() && !store.leases().Holds(change->lease)) {
      store.Execute(GrantLease{change->lease, kUnknownLeaseTtl}, TakeNumber(context.index),
                    context.time);
    }
    store.Replicate(*change, context.work);
    // The history of a snapshot names many leases that have ended. The others are granted afterwards.
    if (is_seeding() && old_lease != LeaseId()) store.RemoveLeaseWithoutKeys(old_lease);
    before_change = changes;
  }
  DiscardStaged();
  co_return changes.has_failed() ? Reason::kStandbyMismatch : error;
}

Task<bool> Standby::ContinuesHistory(ChangeReader changes, const Context& context) const {
  const History& history = context.store.history();
  const bool may_repeat_keys = !KeysAscend(changes);
  absl::btree_map<std::string_view, VersionOfKey> changed;
  std::optional<KeyRowView> change = changes.Next();
  const Revision revision = change ? change->id.revision : Revision();
  // A snapshot lacks the revisions that its source has compacted.
  if (is_seeding() ? revision <= context.store.revision()
                   : revision != context.store.revision().Next()) {
    co_return false;
  }
  for (; change && change->id.revision == revision; change = changes.Next()) {
    co_await context.work.Pause();
    context.work.Spend(1);
    const auto earlier = changed.find(change->key);
    const bool continues =
        earlier != changed.end()
            ? earlier->second.IsContinuedBy(*change)
            : VersionOfKey::Of(history.Find(change->key)).IsContinuedBy(*change) ||
                  (is_seeding() && history.MayEraseKey(change->key));
    if (!continues) co_return false;
    if (may_repeat_keys) changed[change->key] = {change->create_revision, change->version};
  }
  co_return !changes.has_failed();
}

Standby::Outcome Standby::EraseKeys(std::string_view data, const Context& context) {
  const std::optional<std::vector<std::string_view>> keys = DecodeKeys(data);
  if (!keys) co_return Reason::kUndecodable;
  if (!is_seeding() || context.store.history().compacted() != context.store.revision()) {
    co_return Reason::kStandbyOutdated;
  }
  for (const std::string_view key : *keys) {
    co_await context.work.Pause();
    context.store.EraseKey(key, context.work);
  }
  co_return std::nullopt;
}

Standby::Outcome Standby::SetLeases(std::string_view data, const Context& context) {
  const std::optional<std::vector<GrantLease>> leases = DecodeLeases(data);
  if (!leases) co_return Reason::kUndecodable;
  Store& store = context.store;
  for (const GrantLease& lease : *leases) {
    co_await context.work.Pause();
    context.work.CountItem();
    if (lease.time_to_live == Duration()) {
      store.RemoveLeaseWithoutKeys(lease.lease);
    } else if (store.leases().Holds(lease.lease)) {
      store.SetLeaseTerms(lease);
    } else {
      store.Execute(lease, TakeNumber(context.index), context.time);
    }
  }
  co_return std::nullopt;
}

std::optional<Reason> Standby::SetAuth(std::string_view data, const Context& context) {
  std::optional<AuthRows> rows = DecodeUsersAndRoles(data);
  if (!rows) return Reason::kUndecodable;
  for (UserRow& user : rows->users) user.number = TakeNumber(context.index);
  for (RoleRow& role : rows->roles) role.number = TakeNumber(context.index);
  context.work.Spend(rows->users.size() + rows->roles.size());
  return context.auth.ReplaceUsersAndRoles(*rows, NumberAt(context.index));
}

void Standby::Stage(std::string fragment) {
  staged_bytes_ += fragment.size();
  rows_.Put({.id = StagedRowId(++staged_), .content = std::move(fragment)});
}

void Standby::DiscardStaged() {
  for (; staged_ > 0; --staged_) rows_.Erase(StagedRowId(staged_));
  staged_bytes_ = 0;
}

Index Standby::TakeNumber(Index index) {
  ++row_.number_offset;
  return NumberAt(index);
}

}  // namespace lockstep::kv
