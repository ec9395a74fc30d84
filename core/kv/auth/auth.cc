#include "core/kv/auth/auth.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/codec.h"
#include "core/kv/format/tables.h"

namespace lockstep::kv {
namespace {

using Action = AuthChange::Action;
using Proof = Credentials::Proof;

// As kTokensMax, for one user with limits.
constexpr std::size_t kTokensOfLimitedUserMax = 1000;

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
  return ContentBytes(row) + bytes <= kCommandBytesMax;
}

std::uint64_t RowIdOfNamed(const UserRow& row) { return RowIdOf(Table::kUsers, row.number.value); }
std::uint64_t RowIdOfNamed(const RoleRow& row) { return RowIdOf(Table::kRoles, row.number.value); }

template <class Map>
std::vector<std::string> NamesOf(const Map& map) {
  std::vector<std::string> names;
  names.reserve(map.size());
  for (const auto& [name, row] : map) names.push_back(name);
  return names;
}

// No key is empty, so a range from the empty key begins at a zero byte.
std::string_view FirstKeyOf(std::string_view key) { return key.empty() ? kNoEnd : key; }

// ---- Memory. Each string is in the decoded row and in the encoded one. A name is also the key of its map.

// The nodes of a user, role or token in all maps, and what the allocator adds to its strings.
constexpr std::uint64_t kAuthRowBytes = 448;

std::uint64_t MemoryOfNamed(std::string_view name, std::string_view password_hash = {}) {
  return kAuthRowBytes + 3 * name.size() + 2 * password_hash.size();
}

// A vector may be half empty.
std::uint64_t MemoryOfGrant(std::string_view role) {
  return 2 * (sizeof(std::string) + role.size()) + 16;
}

std::uint64_t MemoryOfGrant(const Permission& permission) {
  return 2 * (sizeof(Permission) + permission.key.size() + permission.end.size()) + 32;
}

// With a member's counts of the user's requests and leases.
std::uint64_t MemoryOfLimits(std::string_view name) { return 768 + 2 * name.size(); }

std::uint64_t MemoryOfInterval(std::size_t key_bytes) {
  return sizeof(KeySet::Interval) + key_bytes + 16;
}

std::uint64_t MemoryOfToken(std::string_view user, std::string_view digest) {
  return kAuthRowBytes + 2 * (user.size() + digest.size());
}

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
  // The rows do not say who has lost a permission since the state that they replace.
  auth.last_revocation_ = auth.state_.revision;
  for (const UserRow& user : rows.users) {
    add(user, auth.users_, user.name, User{user, auth.last_revocation_});
  }
  for (const RoleRow& role : rows.roles) add(role, auth.roles_, role.name, Role{role});
  for (auto& [name, user] : auth.users_) auth.Derive(user);
  for (auto& [name, role] : auth.roles_) auth.Derive(role);
  for (const AlarmRow& row : rows.alarms) add(row, auth.alarms_, row.alarm, row.number);
  for (const TokenRow& token : rows.tokens) {
    add(token, auth.tokens_, token.number, token);
    auth.expiries_.insert(ExpiryOf(token));
    auth.bytes_ += MemoryOfToken(token.user, token.digest);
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
  return found == users_.end() ? nullptr : &found->second.row;
}

const UserRow* Auth::ResolveLimited(const Credentials& credentials) const {
  const std::string_view name = Resolve(credentials).name;
  return limited_users_.contains(name) ? FindUser(name) : nullptr;
}

std::span<const KeySet::Interval> Auth::WritableBy(std::string_view role) const {
  const auto found = roles_.find(role);
  return found == roles_.end() ? std::span<const KeySet::Interval>()
                               : found->second.writable.intervals();
}

// A range may need the adjoining intervals of several roles.
bool Auth::Permits(std::string_view user, Permission::Type type, std::string_view key,
                   std::string_view end) const {
  key = FirstKeyOf(key);
  while (const KeySet::Interval* const permitted = FindPermitted(user, type, key)) {
    if (!permitted->end.has_value() || (end != kNoEnd && end <= *permitted->end)) return true;
    key = *permitted->end;
  }
  return false;
}

const KeySet::Interval* Auth::FindPermitted(std::string_view name, Permission::Type type,
                                            std::string_view key) const {
  const UserRow* const user = FindUser(name);
  if (user == nullptr) return nullptr;
  const KeySet::Interval* last = nullptr;
  for (const std::string& granted : user->roles) {
    const auto role = roles_.find(granted);
    if (role == roles_.end()) continue;
    const KeySet& keys =
        type == Permission::Type::kRead ? role->second.readable : role->second.writable;
    const KeySet::Interval* const found = keys.Find(key);
    if (found == nullptr) continue;
    if (!found->end.has_value()) return found;
    if (last == nullptr || last->end < found->end) last = found;
  }
  return last;
}

std::uint64_t Auth::LastRevocationOf(std::string_view name) const {
  const auto user = users_.find(name);
  if (user == users_.end()) return last_revocation_;
  std::uint64_t last = user->second.last_revocation;
  for (const std::string& granted : user->second.row.roles) {
    if (const auto role = roles_.find(granted); role != roles_.end()) {
      last = std::max(last, role->second.last_revocation);
    }
  }
  return last;
}

// ---- Users and roles

void Auth::Derive(User& user) {
  std::uint64_t bytes = MemoryOfNamed(user.row.name, user.row.password_hash);
  for (const std::string& role : user.row.roles) bytes += MemoryOfGrant(role);
  if (user.row.limits.empty()) {
    limited_users_.erase(user.row.name);
  } else {
    limited_users_.insert(user.row.name);
    bytes += MemoryOfLimits(user.row.name);
  }
  bytes_ += bytes - std::exchange(user.bytes, bytes);
}

void Auth::Derive(Role& role) {
  // The old sets are freed first, because the role's memory is counted only once.
  role.readable = KeySet();
  role.writable = KeySet();
  role.readable = KeySet(role.row.permissions, Permission::Type::kRead);
  role.writable = KeySet(role.row.permissions, Permission::Type::kWrite);
  std::uint64_t bytes =
      MemoryOfNamed(role.row.name) + role.readable.bytes() + role.writable.bytes();
  for (const Permission& permission : role.row.permissions) bytes += MemoryOfGrant(permission);
  bytes_ += bytes - std::exchange(role.bytes, bytes);
}

void Auth::Save(auto& user_or_role) {
  // The old row is freed first. It may have megabytes, which are counted only once.
  if (const bool is_new = user_or_role.bytes == 0; !is_new)
    rows_.Erase(RowIdOfNamed(user_or_role.row));
  Derive(user_or_role);
  rows_.Put(ToRow(user_or_role.row));
}

std::uint64_t Auth::GrowthOf(const AuthChange& change) {
  const Permission& permission = change.permission;
  switch (change.action) {
    case Action::kAddUser:
      return MemoryOfNamed(change.user, change.password_hash);
    case Action::kChangePassword:
      return 2 * change.password_hash.size();
    case Action::kGrantRole:
      return MemoryOfGrant(change.role);
    case Action::kSetLimits:
      return std::ranges::all_of(change.limits,
                                 [](const auto& each) { return each.second == kNoLimit; })
                 ? 0
                 : MemoryOfLimits(change.user);
    case Action::kAddRole:
      return MemoryOfNamed(change.role);
    case Action::kGrantPermission:
      return MemoryOfGrant(permission) +
             2 * MemoryOfInterval(2 * permission.key.size() + permission.end.size() + 1);
    default:
      return 0;
  }
}

std::uint64_t Auth::GrowthOf(const LogIn& log_in) {
  return MemoryOfToken(log_in.user, log_in.token_digest);
}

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
      const auto [added, is_new] = users_.emplace(user.name, User{user});
      if (!is_new) return Reason::kUserExists;
      Save(added->second);
      BumpRevision();
      return std::nullopt;
    }
    case Action::kAddRole: {
      if (change.role.empty()) return Reason::kRoleNameEmpty;
      const RoleRow role{.number = index, .name = change.role};
      const auto [added, is_new] = roles_.emplace(role.name, Role{role});
      if (!is_new) return Reason::kRoleExists;
      Save(added->second);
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
  UserRow& user = found->second.row;
  const auto role = std::lower_bound(user.roles.begin(), user.roles.end(), change.role);
  const bool has_role = role != user.roles.end() && *role == change.role;
  if (change.action == Action::kDeleteUser) {
    RemoveTokensOf(user.name);
    rows_.Erase(RowIdOfNamed(user));
    bytes_ -= found->second.bytes;
    limited_users_.erase(user.name);
    users_.erase(found);
    RecordRevocation();
    BumpRevision();
    return std::nullopt;
  }
  if (change.action == Action::kChangePassword) {
    RemoveTokensOf(user.name);
    user.password_hash = user.no_password ? "" : change.password_hash;
    user.password_revision = state_.revision + 1;
  } else if (change.action == Action::kSetLimits) {
    for (const auto& [limit, value] : change.limits) user.limits[limit] = value;
    std::erase_if(user.limits, [](const auto& each) { return each.second == kNoLimit; });
  } else if (change.action == Action::kGrantRole) {
    if (change.role != kRoot && !roles_.contains(change.role)) return Reason::kRoleNotFound;
    if (has_role) return std::nullopt;
    if (!CanGrowBy(user, change.role.size())) return Reason::kInvalidAuthChange;
    user.roles.insert(role, change.role);
  } else {
    if (!has_role) return Reason::kRoleNotGranted;
    user.roles.erase(role);
    user.roles.shrink_to_fit();
    found->second.last_revocation = RecordRevocation();
  }
  Save(found->second);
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
  RoleRow& role = found->second.row;
  if (change.action == Action::kDeleteRole) {
    for (auto& [name, user] : users_) {
      if (std::erase(user.row.roles, role.name) == 0) continue;
      user.row.roles.shrink_to_fit();
      user.last_revocation = RecordRevocation();
      Save(user);
    }
    rows_.Erase(RowIdOfNamed(role));
    bytes_ -= found->second.bytes;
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
    all.shrink_to_fit();
    found->second.last_revocation = RecordRevocation();
  } else if (std::any_of(all.begin(), all.end(), has_range)) {
    std::replace_if(all.begin(), all.end(), has_range,
                    permission);                         // etcd's files may have duplicates
    found->second.last_revocation = RecordRevocation();  // the new type may permit less
  } else if (CanGrowBy(role, permission.key.size() + permission.end.size())) {
    all.insert(std::find_if(all.begin(), all.end(),
                            [&](const Permission& each) { return each.key > permission.key; }),
               permission);
  } else {
    return Reason::kInvalidAuthChange;
  }
  Save(found->second);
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
  const auto erase_all = [this](const auto& map) {
    for (const auto& [name, each] : map) {
      rows_.Erase(RowIdOfNamed(each.row));
      bytes_ -= each.bytes;
    }
  };
  const auto put_all = [this](const auto& map) {
    for (const auto& [name, each] : map) {
      rows_.Put(ToRow(each.row));
      bytes_ += each.bytes;
    }
  };
  erase_all(users_);
  erase_all(roles_);
  state_ = next->state_;
  last_revocation_ = next->last_revocation_;
  users_ = std::move(next->users_);
  roles_ = std::move(next->roles_);
  limited_users_ = std::move(next->limited_users_);
  rows_.Put(ToRow(state_));
  put_all(users_);
  put_all(roles_);
  return std::nullopt;
}

void Auth::BumpRevision() {
  ++state_.revision;
  rows_.Put(ToRow(state_));
}

Auth::ResultSize Auth::SizeOfResult(const AuthQuery& query) const {
  ResultSize size;
  const auto add = [&size](const std::string& each) {
    ++size.strings;
    size.bytes += each.size();
  };
  switch (query.kind) {
    using enum AuthQuery::Kind;
    case kUsers:
      for (const auto& [name, user] : users_) add(name);
      break;
    case kRoles:
      for (const auto& [name, role] : roles_) add(name);
      break;
    case kUser:
      if (const UserRow* const user = FindUser(query.name)) std::ranges::for_each(user->roles, add);
      break;
    case kRole:
      if (const auto role = roles_.find(query.name); role != roles_.end()) {
        for (const Permission& permission : role->second.row.permissions) {
          add(permission.key);
          add(permission.end);
        }
      }
      break;
    case kLimits:
      // A user's limits take as much as several names.
      if (query.name.empty()) std::ranges::for_each(limited_users_, add);
      if (limited_users_.contains(query.name)) add(query.name);
      size.strings *= kLimitNames.size();
      break;
    case kStatus:
    case kRequireUser:
    case kRequireRoot:
    case kPasswordHash:
      break;
  }
  return size;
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
      info->permissions = role->second.row.permissions;
    }
  } else if (query.kind == Kind::kLimits) {
    if (query.name.empty()) {
      info->names = {limited_users_.begin(), limited_users_.end()};
    } else if (user == nullptr) {
      return Reason::kUserNotFound;
    } else if (!user->limits.empty()) {
      info->names = {user->name};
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
  if (!user->limits.empty()) {
    std::vector<std::pair<ClusterTime, Index>> own;
    for (const auto& [number, token] : tokens_) {
      if (token.user == user->name) own.push_back(ExpiryOf(token));
    }
    if (own.size() >= kTokensOfLimitedUserMax) RemoveToken(std::ranges::min(own).second);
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
  const std::uint64_t bytes = MemoryOfToken(token.user, token.digest);
  if (tokens_.insert_or_assign(number, std::move(token)).second) bytes_ += bytes;
}

void Auth::RemoveToken(Index number) {
  const TokenRow token = std::move(tokens_.extract(number).mapped());
  expiries_.erase(ExpiryOf(token));
  bytes_ -= MemoryOfToken(token.user, token.digest);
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

KeySet::KeySet(const std::vector<Permission>& permissions, Permission::Type type) {
  std::vector<Interval> all;
  for (const auto& [key, end, granted] : permissions) {
    if (granted != type && granted != Permission::Type::kReadWrite) continue;
    Interval interval{.begin = std::string(FirstKeyOf(key)),
                      .end = end.empty() ? absl::StrCat(key, std::string(1, '\0')) : end};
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
    if (!end.has_value()) break;
    if (*end < next.begin) {
      intervals_.push_back(std::move(next));
    } else if (!next.end.has_value() || *end < *next.end) {
      end = std::move(next.end);
    }
  }
  intervals_.shrink_to_fit();
}

const KeySet::Interval* KeySet::Find(std::string_view key) const {
  const auto after = std::upper_bound(
      intervals_.begin(), intervals_.end(), key,
      [](std::string_view wanted, const Interval& each) { return wanted < each.begin; });
  if (after == intervals_.begin()) return nullptr;
  const Interval& found = *std::prev(after);
  return !found.end.has_value() || key < *found.end ? &found : nullptr;
}

std::uint64_t KeySet::bytes() const {
  std::uint64_t bytes = 0;
  for (const auto& [begin, end] : intervals_) {
    bytes += MemoryOfInterval(begin.size() + (end.has_value() ? end->size() : 0));
  }
  return bytes;
}

}  // namespace lockstep::kv
