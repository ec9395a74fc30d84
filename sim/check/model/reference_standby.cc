// The reference model's commands of a standby, as core/kv/standby_types.h specifies them.

#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "core/kv/standby/codec.h"
#include "sim/check/model/reference.h"

namespace lockstep::sim {

bool Reference::IsRefusedAsInactive(const kv::Command& command) const {
  if (mode() == kv::ClusterMode::kActive) {
    return false;
  }
  if (std::holds_alternative<kv::Compact>(command)) {
    return sender_.proof != kv::Credentials::Proof::kMember || mode() == kv::ClusterMode::kFenced;
  }
  return std::holds_alternative<kv::Transact>(command) ||
         std::holds_alternative<kv::AuthChange>(command) ||
         std::holds_alternative<kv::GrantLease>(command) ||
         std::holds_alternative<kv::RevokeLease>(command) ||
         std::holds_alternative<kv::RenewLease>(command) ||
         std::holds_alternative<kv::ExpireLeases>(command);
}

kv::CommandResult Reference::ExecuteAtStandby(const kv::StandbyCommand& command, Index index) {
  using Action = kv::StandbyCommand::Action;
  if (command.term != term_ || (command.revision != Revision() && command.revision != revision())) {
    return Reason::kStandbyOutdated;
  }
  std::map<LeaseId, ModelStore::Lease> leases_before = store_.leases();
  const std::optional<Reason> error = command.action == Action::kBarrier ? std::nullopt
                                      : command.action == Action::kSetState
                                          ? SetStandbyState(command, index)
                                          : Replicate(command, index);
  for (const auto& [id, lease] : store_.leases()) {
    if (const auto before = leases_before.extract(id); before.empty() || before.mapped() != lease) {
      lease_history_[id][index] = lease;
    }
  }
  for (const auto& [id, lease] : leases_before) {
    lease_history_[id][index] = std::nullopt;
  }
  return error ? kv::CommandResult(*error) : kv::StandbyChanged{revision()};
}

std::optional<Reason> Reference::SetStandbyState(const kv::StandbyCommand& command, Index index) {
  const kv::StandbyRow next = kv::DecodeStandbyRow(command.data).value();
  if (next.state.version != standby_.version + 1) {
    return Reason::kStandbyOutdated;
  }
  if (mode() != kv::ClusterMode::kActive && next.state.mode == kv::ClusterMode::kActive) {
    for (auto& [id, lease] : store_.mutable_leases()) {
      lease.renewed = now_;
      lease.entry = index;
    }
  }
  if (command.number != 0) {
    store_.Execute(kv::Compact{Revision{command.number}, /*advances=*/true});
  }
  if (next.state.mode != mode()) {
    staged_.clear();
  }
  if (next.number_offset > store_.number_offset) {
    store_.number_offset = next.number_offset;
    for (const kv::SessionInfo& session : sessions()) {
      sessions_.Close(session.id);
    }
  }
  standby_ = next.state;
  return std::nullopt;
}

std::optional<Reason> Reference::Replicate(const kv::StandbyCommand& command, Index index) {
  using Action = kv::StandbyCommand::Action;
  if (mode() != kv::ClusterMode::kSeeding && mode() != kv::ClusterMode::kFollowing) {
    return Reason::kStandbyOutdated;
  }
  if (command.action == Action::kEraseKeys) {
    if (mode() != kv::ClusterMode::kSeeding || store_.compacted() != revision()) {
      return Reason::kStandbyOutdated;
    }
    const std::vector<std::string_view> keys = kv::DecodeKeys(command.data).value();
    std::ranges::for_each(keys, [this](std::string_view key) { store_.Erase(std::string(key)); });
  } else if (command.action == Action::kSetLeases) {
    const std::vector<kv::GrantLease> leases = kv::DecodeLeases(command.data).value();
    std::ranges::for_each(leases, [&](const kv::GrantLease& lease) { CopyLease(lease, index); });
  } else if (command.action == Action::kSetAuth) {
    CopyUsers(kv::DecodeUsersAndRoles(command.data).value());
  } else {
    staged_.resize(command.number == 0 ? 0 : staged_.size());
    if (command.number != staged_.size()) {
      return Reason::kStandbyOutdated;
    }
    if (command.action == Action::kApply) {
      return ApplyChanges(command.data, index);
    }
    staged_.push_back(command.data);
  }
  return std::nullopt;
}

std::optional<Reason> Reference::ApplyChanges(const std::string& data, Index index) {
  const std::vector<std::string> staged = std::exchange(staged_, {});
  std::vector<std::string_view> pieces(staged.begin(), staged.end());
  pieces.push_back(data);
  std::vector<std::vector<kv::KeyRowView>> revisions;
  kv::ChangeReader reader(&pieces);
  while (const std::optional<kv::KeyRowView> change = reader.Next()) {
    if (revisions.empty() || revisions.back().front().id.revision != change->id.revision) {
      revisions.emplace_back();
    }
    revisions.back().push_back(*change);
  }
  for (const std::vector<kv::KeyRowView>& changes : revisions) {
    if (!ContinuesHistory(changes)) {
      return Reason::kStandbyMismatch;
    }
    for (const kv::KeyRowView& change : changes) {
      const kv::KeyValue key_value{.key = std::string(change.key),
                                   .value = Bytes(std::string(change.value)),
                                   .create_revision = change.create_revision,
                                   .mod_revision = change.id.revision,
                                   .version = change.version,
                                   .lease = change.lease};
      const auto before = store_.keys().find(key_value.key);
      const LeaseId old_lease = before == store_.keys().end() ? LeaseId() : before->second.lease;
      if (change.lease != LeaseId() && !store_.leases().contains(change.lease)) {
        CopyLease({change.lease, kv::kUnknownLeaseTtl}, index);
      }
      store_.Replicate(change.id.revision, key_value.key,
                       change.version == 0 ? std::nullopt : std::optional(key_value));
      if (mode() == kv::ClusterMode::kSeeding) {
        CopyLease({old_lease, Duration()}, index);
      }
    }
  }
  return std::nullopt;
}

bool Reference::ContinuesHistory(std::span<const kv::KeyRowView> changes) const {
  const bool is_seeding = mode() == kv::ClusterMode::kSeeding;
  const Revision next = changes.front().id.revision;
  std::map<std::string, std::pair<Revision, std::uint64_t>>
      versions;  // with the revision that created each
  return (is_seeding ? next > revision() : next == revision().Next()) &&
         std::ranges::all_of(changes, [&](const kv::KeyRowView& change) {
           const std::string key(change.key);
           const kv::KeyValue held =
               store_.keys().contains(key) ? store_.keys().at(key) : kv::KeyValue();
           const auto [found, is_first] =
               versions.try_emplace(key, held.create_revision, held.version);
           const auto [created, version] =
               std::exchange(found->second, {change.create_revision, change.version});
           const bool continues =
               change.version == 0 ? version > 0
                                   : change.version == version + 1 &&
                                         change.create_revision == (version == 0 ? next : created);
           return continues || (is_first && is_seeding && store_.MayErase(key));
         });
}

void Reference::CopyLease(const kv::GrantLease& lease, Index index) {
  std::map<LeaseId, ModelStore::Lease>& leases = store_.mutable_leases();
  if (lease.time_to_live == Duration()) {
    if (store_.FirstKeyOf(lease.lease).empty()) {
      leases.erase(lease.lease);
    }
    return;
  }
  const auto [held, is_new] =
      leases.try_emplace(lease.lease, ModelStore::Lease{.renewed = now_, .entry = index});
  held->second.time_to_live = lease.time_to_live;
  held->second.owner = lease.owner;
  store_.number_offset += is_new ? 1 : 0;
}

void Reference::CopyUsers(const kv::AuthRows& rows) {
  store_.number_offset += rows.users.size() + rows.roles.size();
  ModelAuth next = ModelAuth::FromRows(rows);
  next.alarms = auth_.alarms;
  for (const auto& [number, token] : auth_.tokens) {
    if (next.is_enabled && next.users.contains(token.user) && auth_.users.contains(token.user) &&
        next.users.at(token.user).password_hash == auth_.users.at(token.user).password_hash) {
      next.tokens.emplace(number, token);
    }
  }
  auth_ = std::move(next);
}

}  // namespace lockstep::sim
