#include "core/kv/auth/auth.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

#include "core/kv/codec.h"
#include "core/kv/format/tables.h"

namespace lockstep::kv {
namespace {

using Action = AuthChange::Action;
using Proof = Credentials::Proof;

std::pair<ClusterTime, Index> ExpiryOf(const TokenRow& token) {
  const std::uint64_t left = std::numeric_limits<std::uint64_t>::max() - token.renewed.value;
  const auto time_to_live =
      static_cast<std::uint64_t>(std::max<std::int64_t>(token.time_to_live.ns, 0));
  return {{token.renewed.value + std::min(time_to_live, left)}, token.number};
}

bool HasRootRole(const UserRow& user) {
  return std::binary_search(user.roles.begin(), user.roles.end(), kRoot);
}

bool IsValid(const Permission& permission) {
  return !permission.key.empty() &&
         (permission.end.empty() || permission.end == kNoEnd || permission.key < permission.end);
}

// A user or role grows with each grant, and is stored in one row.
template <class Named>
bool CanGrowBy(const Named& row, std::size_t bytes) {
  return ToRow(row).content.size() + bytes <= kCommandBytesMax;
}

template <class Map>
std::vector<std::string> NamesOf(const Map& map) {
  std::vector<std::string> names;
  names.reserve(map.size());
  for (const auto& [name, row] : map) names.push_back(name);
  return names;
}

// No key is empty, so a range from the empty key begins at a zero byte.
std::string_view FirstKeyOf(std::string_view key) { return key.empty() ? kNoEnd : key; }

}  // namespace

std::optional<Auth> Auth::FromRows(const Summary& summary, const AuthRows& rows,
                                   std::string* error) {
  Auth auth;
  auth.state_ = rows.state.value_or(AuthRow());
  bool is_consistent = true;
  const auto add = [&](const auto& row, auto& map, const auto& key, const auto& value) {
    is_consistent =
        is_consistent && row.number <= summary.applied_index && map.emplace(key, value).second;
  };
  for (const UserRow& user : rows.users) add(user, auth.users_, user.name, user);
  for (const RoleRow& role : rows.roles) add(role, auth.roles_, role.name, role);
  for (const AlarmRow& row : rows.alarms) add(row, auth.alarms_, row.alarm, row.number);
  for (const TokenRow& token : rows.tokens) {
    add(token, auth.tokens_, token.number, token);
    auth.expiries_.insert(ExpiryOf(token));
  }
  const UserRow* const root = auth.FindUser(kRoot);
  if (!is_consistent || (auth.is_enabled() && (root == nullptr || !HasRootRole(*root)))) {
    *error = "the stored users, roles, tokens and alarms are inconsistent";
    return std::nullopt;
  }
  auth.rows_ = SmallRows(ToRows(rows));
  return auth;
}

// ---- Permissions

Principal Auth::Resolve(const Credentials& credentials) const {
  Principal sender;
  if (credentials.proof == Proof::kCertificate || credentials.proof == Proof::kJwt) {
    sender.name = credentials.name;
  }
  if (!is_enabled() || credentials.proof == Proof::kMember) {
    sender.is_root = true;
    return sender;
  }
  if (credentials.proof == Proof::kToken) {
    const auto token = tokens_.find({credentials.number});
    if (token == tokens_.end() || token->second.digest != credentials.name) {
      return {.error = Reason::kInvalidToken};
    }
    sender.name = token->second.user;
  } else if (credentials.proof == Proof::kInvalid) {
    return {.error = Reason::kInvalidToken};
  }
  const UserRow* const user = FindUser(sender.name);
  if (credentials.proof == Proof::kJwt) {
    if (user != nullptr && credentials.number < user->password_revision) {
      return {.error = Reason::kOldAuthRevision};
    }
    sender.has_old_revision = credentials.number < state_.revision;
  }
  sender.is_root = user != nullptr && HasRootRole(*user);
  return sender;
}

bool Auth::IsNewer(const Credentials& credentials, Index applied) const {
  return (credentials.proof == Proof::kToken && credentials.number > applied.value) ||
         (credentials.proof == Proof::kJwt && credentials.number > state_.revision);
}

const UserRow* Auth::FindUser(std::string_view name) const {
  const auto found = users_.find(name);
  return found == users_.end() ? nullptr : &found->second;
}

bool Auth::Permits(std::string_view name, Permission::Type type, std::string_view key,
                   std::string_view end) const {
  auto keys = permission_cache_.find(name);
  if (keys == permission_cache_.end()) {
    const UserRow* const user = FindUser(name);
    if (user == nullptr) return false;
    std::vector<KeyRange> readable;
    std::vector<KeyRange> writable;
    for (const std::string& granted : user->roles) {
      const auto role = roles_.find(granted);
      if (role == roles_.end()) continue;
      for (const Permission& each : role->second.permissions) {
        if (each.type != Permission::Type::kWrite) readable.push_back({each.key, each.end});
        if (each.type != Permission::Type::kRead) writable.push_back({each.key, each.end});
      }
    }
    keys = permission_cache_.emplace(user->name, Keys{KeySet(readable), KeySet(writable)}).first;
  }
  return (type == Permission::Type::kRead ? keys->second.readable : keys->second.writable)
      .Covers(key, end);
}

// ---- Users and roles

std::optional<Reason> Auth::Execute(const AuthChange& change, Index index) {
  switch (change.action) {
    case Action::kEnable:
      return Enable();
    case Action::kDisable:
      Disable();
      return std::nullopt;
    case Action::kAddUser: {
      if (change.user.empty()) return Reason::kUserNameEmpty;
      const UserRow user{.number = index,
                         .name = change.user,
                         .password_hash = change.no_password ? "" : change.password_hash,
                         .no_password = change.no_password,
                         .password_revision = state_.revision + 1};
      if (!users_.emplace(user.name, user).second) return Reason::kUserExists;
      rows_.Put(ToRow(user));
      BumpRevision();
      return std::nullopt;
    }
    case Action::kAddRole: {
      if (change.role.empty()) return Reason::kRoleNameEmpty;
      const RoleRow role{.number = index, .name = change.role};
      if (!roles_.emplace(role.name, role).second) return Reason::kRoleExists;
      rows_.Put(ToRow(role));
      BumpRevision();
      return std::nullopt;
    }
    case Action::kDeleteRole:
    case Action::kGrantPermission:
    case Action::kRevokePermission:
      return ChangeRole(change);
    default:
      return ChangeUser(change);
  }
}

// As in etcd, enabling does not change the auth revision.
std::optional<Reason> Auth::Enable() {
  const UserRow* const root = FindUser(kRoot);
  if (root == nullptr) return Reason::kRootUserMissing;
  if (!HasRootRole(*root)) return Reason::kRootRoleMissing;
  state_.is_enabled = true;
  rows_.Put(ToRow(state_));
  return std::nullopt;
}

void Auth::Disable() {
  if (!std::exchange(state_.is_enabled, false)) return;
  while (!tokens_.empty()) RemoveToken(tokens_.begin()->first);
  BumpRevision();
}

std::optional<Reason> Auth::ChangeUser(const AuthChange& change) {
  const bool removes_root =
      change.user == kRoot && (change.action == Action::kDeleteUser ||
                               (change.action == Action::kRevokeRole && change.role == kRoot));
  if (removes_root && is_enabled()) return Reason::kInvalidAuthChange;
  const auto found = users_.find(change.user);
  if (found == users_.end()) return Reason::kUserNotFound;
  UserRow& user = found->second;
  const auto role = std::lower_bound(user.roles.begin(), user.roles.end(), change.role);
  const bool has_role = role != user.roles.end() && *role == change.role;
  if (change.action == Action::kDeleteUser) {
    RemoveTokensOf(user.name);
    rows_.Erase(RowIdOf(Table::kUsers, user.number.value));
    users_.erase(found);
    BumpRevision();
    return std::nullopt;
  }
  if (change.action == Action::kChangePassword) {
    RemoveTokensOf(user.name);
    user.password_hash = user.no_password ? "" : change.password_hash;
    user.password_revision = state_.revision + 1;
  } else if (change.action == Action::kGrantRole) {
    if (change.role != kRoot && !roles_.contains(change.role)) return Reason::kRoleNotFound;
    if (has_role) return std::nullopt;
    if (!CanGrowBy(user, change.role.size())) return Reason::kInvalidAuthChange;
    user.roles.insert(role, change.role);
  } else {
    if (!has_role) return Reason::kRoleNotGranted;
    user.roles.erase(role);
  }
  rows_.Put(ToRow(user));
  BumpRevision();
  return std::nullopt;
}

std::optional<Reason> Auth::ChangeRole(const AuthChange& change) {
  const Permission& permission = change.permission;
  if ((change.action == Action::kDeleteRole && change.role == kRoot && is_enabled()) ||
      (change.action == Action::kGrantPermission && !IsValid(permission))) {
    return Reason::kInvalidAuthChange;
  }
  const auto found = roles_.find(change.role);
  if (found == roles_.end()) return Reason::kRoleNotFound;
  RoleRow& role = found->second;
  if (change.action == Action::kDeleteRole) {
    for (auto& [name, user] : users_) {
      if (std::erase(user.roles, role.name) > 0) rows_.Put(ToRow(user));
    }
    rows_.Erase(RowIdOf(Table::kRoles, role.number.value));
    roles_.erase(found);
    BumpRevision();
    return std::nullopt;
  }
  std::vector<Permission>& all = role.permissions;
  const auto has_range = [&permission](const Permission& each) {
    return each.key == permission.key && each.end == permission.end;
  };
  if (change.action == Action::kRevokePermission) {
    if (std::erase_if(all, has_range) == 0) return Reason::kPermissionNotGranted;
  } else if (std::any_of(all.begin(), all.end(), has_range)) {
    std::replace_if(all.begin(), all.end(), has_range,
                    permission);  // etcd's files may have duplicates
  } else if (CanGrowBy(role, permission.key.size() + permission.end.size())) {
    all.insert(std::find_if(all.begin(), all.end(),
                            [&](const Permission& each) { return each.key > permission.key; }),
               permission);
  } else {
    return Reason::kInvalidAuthChange;
  }
  rows_.Put(ToRow(role));
  BumpRevision();
  return std::nullopt;
}

std::optional<Reason> Auth::ReplaceUsersAndRoles(const AuthRows& rows, Index last_number) {
  Summary summary;
  summary.applied_index = last_number;
  std::string error;
  std::optional<Auth> next = FromRows(summary, rows, &error);
  if (!next) return Reason::kInvalidAuthChange;
  for (auto each = tokens_.begin(); each != tokens_.end();) {
    const TokenRow& token = (each++)->second;
    const UserRow* const before = FindUser(token.user);
    const UserRow* const after = next->FindUser(token.user);
    if (!next->is_enabled() || before == nullptr || after == nullptr ||
        before->password_hash != after->password_hash) {
      RemoveToken(token.number);
    }
  }
  for (const auto& [name, user] : users_) rows_.Erase(RowIdOf(Table::kUsers, user.number.value));
  for (const auto& [name, role] : roles_) rows_.Erase(RowIdOf(Table::kRoles, role.number.value));
  state_ = next->state_;
  users_ = std::move(next->users_);
  roles_ = std::move(next->roles_);
  rows_.Put(ToRow(state_));
  for (const auto& [name, user] : users_) rows_.Put(ToRow(user));
  for (const auto& [name, role] : roles_) rows_.Put(ToRow(role));
  permission_cache_.clear();
  return std::nullopt;
}

void Auth::BumpRevision() {
  ++state_.revision;
  rows_.Put(ToRow(state_));
  permission_cache_.clear();
}

std::optional<Reason> Auth::Read(const AuthQuery& query, AuthInfo* info) const {
  using Kind = AuthQuery::Kind;
  info->is_enabled = is_enabled();
  info->revision = state_.revision;
  const UserRow* const user = FindUser(query.name);
  if (query.kind == Kind::kUsers) {
    info->names = NamesOf(users_);
  } else if (query.kind == Kind::kRoles) {
    info->names = NamesOf(roles_);
  } else if (query.kind == Kind::kUser) {
    if (user == nullptr) return Reason::kUserNotFound;
    info->names = user->roles;
  } else if (query.kind == Kind::kRole) {
    const auto role = roles_.find(query.name);
    if (role == roles_.end()) return Reason::kRoleNotFound;
    if (query.name == kRoot) {
      info->permissions = {{"", std::string(kNoEnd), Permission::Type::kReadWrite}};
    } else {
      info->permissions = role->second.permissions;
    }
  } else if (query.kind == Kind::kPasswordHash) {
    if (!is_enabled()) return Reason::kAuthNotEnabled;
    if (user == nullptr) return Reason::kAuthFailed;
    if (!user->no_password) info->password_hash = user->password_hash;
  }
  return std::nullopt;
}

// ---- Tokens

std::optional<Reason> Auth::Execute(const LogIn& log_in, Index index, ClusterTime now) {
  if (!is_enabled()) return Reason::kAuthNotEnabled;
  const UserRow* const user = FindUser(log_in.user);
  if (user == nullptr ||
      (!log_in.password_hash.empty() && user->password_hash != log_in.password_hash)) {
    return Reason::kAuthFailed;
  }
  if (tokens_.size() >= kTokensMax) RemoveToken(expiries_.begin()->second);
  AddToken({index, log_in.user, log_in.token_digest, log_in.time_to_live, now});
  return std::nullopt;
}

std::optional<Reason> Auth::Renew(const Credentials& token, ClusterTime now) {
  const auto found = tokens_.find({token.number});
  if (token.proof != Proof::kToken || found == tokens_.end()) return Reason::kInvalidToken;
  TokenRow renewed = found->second;
  expiries_.erase(ExpiryOf(renewed));
  renewed.renewed = now;
  AddToken(std::move(renewed));
  return std::nullopt;
}

void Auth::AddToken(TokenRow token) {
  rows_.Put(ToRow(token));
  expiries_.insert(ExpiryOf(token));
  const Index number = token.number;
  tokens_.insert_or_assign(number, std::move(token));
}

void Auth::RemoveToken(Index number) {
  expiries_.erase(ExpiryOf(tokens_.extract(number).mapped()));
  rows_.Erase(RowIdOf(Table::kTokens, number.value));
}

void Auth::RemoveTokensOf(std::string_view user) {
  for (auto each = tokens_.begin(); each != tokens_.end();) {
    if (const TokenRow& token = (each++)->second; token.user == user) RemoveToken(token.number);
  }
}

void Auth::ExpireTokens(ClusterTime now) {
  while (!expiries_.empty() && expiries_.begin()->first <= now)
    RemoveToken(expiries_.begin()->second);
}

std::optional<ClusterTime> Auth::NextExpiry() const {
  return expiries_.empty() ? std::nullopt : std::optional(expiries_.begin()->first);
}

// ---- Alarms

std::optional<Reason> Auth::Execute(const SetAlarm& set, Index index) {
  const auto found = alarms_.find(set.alarm);
  if (set.is_active && found == alarms_.end()) {
    if (alarms_.size() >= kAlarmsMax) return Reason::kNoSpaceAlarm;
    alarms_.emplace(set.alarm, index);
    rows_.Put(ToRow(AlarmRow{index, set.alarm}));
  } else if (!set.is_active && found != alarms_.end()) {
    rows_.Erase(RowIdOf(Table::kAlarms, found->second.value));
    alarms_.erase(found);
  }
  return std::nullopt;
}

std::vector<Alarm> Auth::alarms() const {
  std::vector<Alarm> all;
  all.reserve(alarms_.size());
  for (const auto& [alarm, number] : alarms_) all.push_back(alarm);
  return all;
}

bool Auth::HasAlarm(Alarm::Type type) const {
  return std::any_of(alarms_.begin(), alarms_.end(),
                     [type](const auto& each) { return each.first.type == type; });
}

KeySet::KeySet(const std::vector<KeyRange>& ranges) {
  std::vector<Interval> all;
  for (const auto& [key, end] : ranges) {
    Interval interval{.begin = std::string(FirstKeyOf(key)), .end = end.empty() ? key + '\0' : end};
    if (end == kNoEnd) interval.end.reset();
    if (!interval.end.has_value() || interval.begin < *interval.end)
      all.push_back(std::move(interval));
  }
  std::sort(all.begin(), all.end(),
            [](const Interval& a, const Interval& b) { return a.begin < b.begin; });
  for (Interval& next : all) {
    if (intervals_.empty()) {
      intervals_.push_back(std::move(next));
      continue;
    }
    std::optional<std::string>& end = intervals_.back().end;
    if (!end.has_value()) return;
    if (*end < next.begin) {
      intervals_.push_back(std::move(next));
    } else if (!next.end.has_value() || *end < *next.end) {
      end = std::move(next.end);
    }
  }
}

bool KeySet::Covers(std::string_view key, std::string_view end) const {
  key = FirstKeyOf(key);
  const auto after = std::upper_bound(
      intervals_.begin(), intervals_.end(), key,
      [](std::string_view wanted, const Interval& each) { return wanted < each.begin; });
  if (after == intervals_.begin()) return false;
  const std::optional<std::string>& limit = std::prev(after)->end;
  return !limit.has_value() || (key < *limit && end != kNoEnd && end <= *limit);
}

}  // namespace lockstep::kv
