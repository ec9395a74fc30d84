#include "sim/check/model/model_auth.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/kv/command/requests.h"
#include "core/kv/standby/codec.h"
#include "core/state_machine.h"

namespace lockstep::sim {
namespace {

using AuthAction = kv::AuthChange::Action;
using Proof = kv::Credentials::Proof;

void AddLease(LeaseId lease, const ModelStore& store, Needs& needs) {
  for (const std::string& key :
       lease == LeaseId() ? std::vector<std::string>() : store.KeysOf(lease)) {
    needs.push_back({Need::kWrite, {key}, /*is_via_lease=*/true});
  }
}

void AddNeeds(const kv::Transaction& transaction, const ModelStore& store, Needs& needs) {
  const auto write = [&needs](const kv::KeyRange& keys, bool returns_previous) {
    needs.push_back({Need::kWrite, keys});
    if (returns_previous) {
      needs.push_back({Need::kRead, keys});
    }
  };
  for (const kv::Condition& condition : transaction.conditions) {
    needs.push_back({Need::kRead, {condition.key, condition.end}});
  }
  for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (const kv::Operation& operation : *branch) {
      if (const auto* get = std::get_if<kv::Get>(&operation)) {
        needs.push_back({Need::kRead, {get->key}});
      } else if (const auto* range = std::get_if<kv::Range>(&operation)) {
        needs.push_back({Need::kRead, range->keys});
      } else if (const auto* put = std::get_if<kv::Put>(&operation)) {
        write({put->key}, !put->without_previous);
        AddLease(put->lease, store, needs);
      } else if (const auto* removal = std::get_if<kv::Delete>(&operation)) {
        write({removal->key}, true);
      } else if (const auto* removals = std::get_if<kv::DeleteRange>(&operation)) {
        write(removals->keys, !removals->without_previous);
      } else {
        AddNeeds(std::get<kv::Nested>(operation).transaction.front(), store, needs);
      }
    }
  }
}

bool HasPut(const kv::Transaction& transaction) {
  for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
    for (const kv::Operation& operation : *branch) {
      const auto* nested = std::get_if<kv::Nested>(&operation);
      if (std::holds_alternative<kv::Put>(operation) ||
          (nested != nullptr && HasPut(nested->transaction.front()))) {
        return true;
      }
    }
  }
  return false;
}

}  // namespace

bool AddsData(const kv::Command& command) {
  if (const auto* const standby = std::get_if<kv::StandbyCommand>(&command)) {
    return kv::SizeOfPuts(*standby).count > 0;
  }
  const auto* const transact = std::get_if<kv::Transact>(&command);
  return transact != nullptr ? transact->invocation.has_value() || HasPut(transact->transaction)
                             : std::holds_alternative<kv::GrantLease>(command);
}

Needs NeedsOf(const kv::Command& command, const ModelStore& store) {
  Needs needs = {{Need::kUser}};
  if (const auto* transact = std::get_if<kv::Transact>(&command)) {
    needs.front().kind = transact->session == SessionId() ? Need::kValidToken : Need::kUser;
    AddNeeds(transact->transaction, store, needs);
    if (transact->invocation.has_value()) {
      const std::string& name = transact->invocation->machine;
      needs.push_back({Need::kWrite, {RowPrefixOf(name), RowsEndOf(name)}});
      needs.push_back({Need::kRead, {RowPrefixOf(name), RowsEndOf(name)}});
    }
  } else if (const auto* revoke = std::get_if<kv::RevokeLease>(&command)) {
    AddLease(revoke->lease, store, needs);
  } else if (const auto* renew = std::get_if<kv::RenewLease>(&command)) {
    AddLease(renew->lease, store, needs);
  } else if (std::holds_alternative<kv::LogIn>(command)) {
    needs.front().kind = Need::kMember;
  } else if (std::holds_alternative<kv::Compact>(command) ||
             std::holds_alternative<kv::AuthChange>(command) ||
             std::holds_alternative<kv::SetAlarm>(command) ||
             std::holds_alternative<kv::RecordRenewals>(command) ||
             std::holds_alternative<kv::ExpireLeases>(command)) {
    needs.front().kind = Need::kRoot;
  }
  return needs;
}

std::string ModelAuth::NameOf(const kv::Credentials& sender) const {
  if (sender.proof != Proof::kToken) {
    return sender.name;
  }
  const auto token = tokens.find(sender.number);
  return token != tokens.end() && token->second.digest == sender.name ? token->second.user : "";
}

bool ModelAuth::IsRoot(const kv::Credentials& sender) const {
  const auto user = users.find(NameOf(sender));
  return !is_enabled || sender.proof == Proof::kMember ||
         (user != users.end() && user->second.roles.contains("root"));
}

std::uint64_t ModelAuth::LimitOf(const kv::Credentials& sender, kv::Limit limit) const {
  const auto user = users.find(NameOf(sender));
  return is_enabled && user != users.end() ? ValueOf(user->second.limits, limit) : kv::kNoLimit;
}

// A gap in the permissions begins at the first key of the range, or where a permission ends.
bool ModelAuth::Covers(const std::string& user, const Need& need) const {
  std::vector<kv::KeyRange> granted;
  for (const auto& [role, permissions] : roles) {
    for (const kv::Permission& each : permissions) {
      const auto other =
          need.kind == Need::kRead ? kv::Permission::Type::kWrite : kv::Permission::Type::kRead;
      if (users.contains(user) && users.at(user).roles.contains(role) && each.type != other) {
        granted.push_back({each.key, each.end});
      }
    }
  }
  const auto is_granted = [&granted](const std::string& key) {
    return std::ranges::any_of(
        granted, [&key](const kv::KeyRange& each) { return ModelStore::IsIn(key, each); });
  };
  return is_granted(need.keys.key.empty() ? std::string(1, '\0') : need.keys.key) &&
         std::ranges::all_of(granted, [&](const kv::KeyRange& each) {
           const std::string after = each.end.empty() ? each.key + '\0' : each.end;
           return each.end == kv::kNoEnd || !ModelStore::IsIn(after, need.keys) ||
                  is_granted(after);
         });
}

ModelAuth::Error ModelAuth::Denies(const kv::Credentials& sender, const Needs& needs) const {
  if (sender.proof == Proof::kMember || needs.empty()) {
    return std::nullopt;
  }
  if (needs.front().kind == Need::kMember) {
    return Reason::kPermissionDenied;
  }
  if (!is_enabled) {
    return std::nullopt;
  }
  const std::string name = NameOf(sender);
  const auto user = users.find(name);
  if (sender.proof == Proof::kInvalid || (sender.proof == Proof::kToken && name.empty())) {
    return Reason::kInvalidToken;
  }
  if (sender.proof == Proof::kJwt && user != users.end() &&
      sender.number < user->second.password_revision) {
    return Reason::kOldAuthRevision;
  }
  for (const Need& need : needs) {
    const bool is_for_keys = need.kind == Need::kRead || need.kind == Need::kWrite;
    if (need.kind != Need::kValidToken && name.empty()) {
      return Reason::kNoCredentials;
    }
    if (need.kind == Need::kRoot && !IsRoot(sender)) {
      return user == users.end() ? Reason::kUserNotFound : Reason::kPermissionDenied;
    }
    if (need.is_via_lease && IsRoot(sender)) {
      continue;
    }
    if (is_for_keys && sender.proof == Proof::kJwt && sender.number < revision) {
      return Reason::kOldAuthRevision;
    }
    if (is_for_keys && !IsRoot(sender) && !Covers(name, need)) {
      return Reason::kPermissionDenied;
    }
  }
  return std::nullopt;
}

ModelAuth::Error ModelAuth::AlarmRefuses(const kv::Command& command) const {
  const auto* transact = std::get_if<kv::Transact>(&command);
  const bool grants = std::holds_alternative<kv::GrantLease>(command);
  const bool writes = transact != nullptr
                          ? kv::CanWrite(*transact)
                          : grants || std::holds_alternative<kv::RevokeLease>(command) ||
                                std::holds_alternative<kv::ExpireLeases>(command) ||
                                std::holds_alternative<kv::Compact>(command);
  Error error;
  for (const kv::Alarm& alarm : alarms) {
    if (alarm.type == kv::Alarm::Type::kCorrupt && writes) {
      return Reason::kCorruptAlarm;
    }
    if (alarm.type == kv::Alarm::Type::kNoSpace && AddsData(command)) {
      error = Reason::kNoSpaceAlarm;
    }
  }
  return error;
}

ModelAuth::Error ModelAuth::Execute(const kv::AuthChange& change) {
  if (change.action == AuthAction::kEnable) {
    if (!users.contains("root")) {
      return Reason::kRootUserMissing;
    }
    is_enabled = users.at("root").roles.contains("root");
    return is_enabled ? Error() : Reason::kRootRoleMissing;
  }
  if (change.action == AuthAction::kDisable) {
    revision += std::exchange(is_enabled, false) ? 1 : 0;
    tokens.clear();
    return std::nullopt;
  }
  const ModelAuth before = *this;
  if (const Error error =
          change.action < AuthAction::kAddRole || change.action == AuthAction::kSetLimits
              ? ChangeUser(change)
              : ChangeRole(change)) {
    return error;
  }
  revision += change.action == AuthAction::kGrantRole && *this == before ? 0 : 1;
  return std::nullopt;
}

ModelAuth::Error ModelAuth::ChangeUser(const kv::AuthChange& change) {
  const auto& [action, name, role, password_hash, no_password, permission, limits] = change;
  if (action == AuthAction::kAddUser) {
    if (name.empty()) {
      return Reason::kUserNameEmpty;
    }
    return users.emplace(name, User{no_password ? "" : password_hash, no_password, revision + 1})
                   .second
               ? Error()
               : Reason::kUserExists;
  }
  if (is_enabled && name == "root" &&
      (action == AuthAction::kDeleteUser ||
       (action == AuthAction::kRevokeRole && role == "root"))) {
    return Reason::kInvalidAuthChange;
  }
  if (!users.contains(name)) {
    return Reason::kUserNotFound;
  }
  User& user = users.at(name);
  if (action == AuthAction::kSetLimits) {
    for (const auto& [limit, value] : limits) {
      user.limits.erase(limit);
      if (value != kv::kNoLimit) {
        user.limits[limit] = value;
      }
    }
    return std::nullopt;
  }
  if (action == AuthAction::kRevokeRole) {
    return user.roles.erase(role) == 1 ? Error() : Reason::kRoleNotGranted;
  }
  if (action == AuthAction::kGrantRole) {
    if (role != "root" && !roles.contains(role)) {
      return Reason::kRoleNotFound;
    }
    user.roles.insert(role);
    return std::nullopt;
  }
  std::erase_if(tokens, [&change](const auto& each) { return each.second.user == change.user; });
  if (action == AuthAction::kDeleteUser) {
    users.erase(name);
  } else {
    user.password_hash = user.no_password ? "" : password_hash;
    user.password_revision = revision + 1;
  }
  return std::nullopt;
}

ModelAuth::Error ModelAuth::ChangeRole(const kv::AuthChange& change) {
  const kv::Permission& permission = change.permission;
  if (change.action == AuthAction::kAddRole) {
    if (change.role.empty()) {
      return Reason::kRoleNameEmpty;
    }
    return roles.try_emplace(change.role).second ? Error() : Reason::kRoleExists;
  }
  if ((change.action == AuthAction::kDeleteRole && is_enabled && change.role == "root") ||
      (change.action == AuthAction::kGrantPermission &&
       (permission.key.empty() ||
        !ModelStore::IsIn(permission.key, {permission.key, permission.end})))) {
    return Reason::kInvalidAuthChange;
  }
  if (!roles.contains(change.role)) {
    return Reason::kRoleNotFound;
  }
  if (change.action == AuthAction::kDeleteRole) {
    roles.erase(change.role);
    for (auto& [name, user] : users) {
      user.roles.erase(change.role);
    }
    return std::nullopt;
  }
  std::vector<kv::Permission>& all = roles.at(change.role);
  const auto same = std::ranges::find_if(all, [&permission](const kv::Permission& each) {
    return each.key == permission.key && each.end == permission.end;
  });
  if (change.action == AuthAction::kRevokePermission) {
    if (same == all.end()) {
      return Reason::kPermissionNotGranted;
    }
    all.erase(same);
  } else if (same != all.end()) {
    *same = permission;
  } else {
    all.push_back(permission);
    std::ranges::stable_sort(all, [](const auto& a, const auto& b) { return a.key < b.key; });
  }
  return std::nullopt;
}

ModelAuth::Error ModelAuth::Execute(const kv::LogIn& log_in, Index index, ClusterTime now) {
  if (!is_enabled) {
    return Reason::kAuthNotEnabled;
  }
  if (!users.contains(log_in.user) ||
      (!log_in.password_hash.empty() &&
       log_in.password_hash != users.at(log_in.user).password_hash)) {
    return Reason::kAuthFailed;
  }
  tokens[index.value] = {log_in.user, log_in.token_digest, log_in.time_to_live, {}};
  return Renew({Proof::kToken, log_in.token_digest, index.value}, now);
}

ModelAuth::Error ModelAuth::Renew(const kv::Credentials& token, ClusterTime now) {
  if (token.proof != Proof::kToken || !tokens.contains(token.number)) {
    return Reason::kInvalidToken;
  }
  Token& renewed = tokens.at(token.number);
  renewed.ends = {now.value + static_cast<std::uint64_t>(renewed.time_to_live.ns)};
  return std::nullopt;
}

ModelAuth ModelAuth::FromRows(const kv::AuthRows& rows) {
  const kv::AuthRow state = rows.state.value_or(kv::AuthRow());
  ModelAuth held{.is_enabled = state.is_enabled, .revision = state.revision};
  for (const kv::UserRow& row : rows.users) {
    held.users[row.name] = {row.password_hash,
                            row.no_password,
                            row.password_revision,
                            {row.roles.begin(), row.roles.end()},
                            row.limits};
  }
  for (const kv::RoleRow& row : rows.roles) {
    held.roles[row.name] = row.permissions;
  }
  for (const kv::TokenRow& row : rows.tokens) {
    held.tokens[row.number.value] = {
        row.user,
        row.digest,
        row.time_to_live,
        {row.renewed.value + static_cast<std::uint64_t>(row.time_to_live.ns)}};
  }
  for (const kv::AlarmRow& row : rows.alarms) {
    held.alarms.insert(row.alarm);
  }
  return held;
}

std::string ModelAuth::DifferenceFrom(const kv::Auth& auth, bool with_tokens_and_alarms) const {
  std::vector<kv::Row> stored;
  auth.rows().AddTo(stored);
  kv::AuthRows rows;
  for (const kv::Row& row : stored) {
    if (!kv::ReadAuthRow(row, rows)) {
      return "an unreadable user or role row";
    }
  }
  ModelAuth held = FromRows(rows);
  for (auto& [name, user] : held.users) {
    if (!with_tokens_and_alarms && users.contains(name)) {
      user.password_revision = users.at(name).password_revision;  // etcd's files do not have it
    }
  }
  if (held.tokens != (with_tokens_and_alarms ? tokens : decltype(tokens)()) ||
      held.alarms != (with_tokens_and_alarms ? alarms : decltype(alarms)())) {
    return "unexpected tokens or alarms";
  }
  return held.is_enabled == is_enabled && held.revision == revision && held.users == users &&
                 held.roles == roles && rows.state.value_or(kv::AuthRow()) == auth.state()
             ? ""
             : "unexpected users or roles";
}

}  // namespace lockstep::sim
