// Users, roles, simple tokens and alarms, with etcd's semantics. core/kv/auth/authorize.h checks requests against them.

#ifndef LOCKSTEP_CORE_KV_AUTH_AUTH_H_
#define LOCKSTEP_CORE_KV_AUTH_AUTH_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/kv/auth/auth_rows.h"
#include "core/kv/format/small_rows.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// A login beyond this limit evicts the token that would expire first.
inline constexpr std::size_t kTokensMax = 100'000;
inline constexpr std::size_t kAlarmsMax = 1024;

// The resolved sender of a request. Valid until the auth state or the credentials change.
struct Principal {
  std::string_view name = {};  // empty if unknown
  // Everything is permitted: the sender has the role root, is a member, or authentication is disabled.
  bool is_root = false;
  bool has_old_revision = false;  // the JWT is outdated, and grants access to no key
  // kInvalidToken or kOldAuthRevision if the credentials are rejected.
  std::optional<Reason> error = {};
};

// The keys that the permissions of one role let its users read, or write.
class KeySet {
 public:
  struct Interval {
    std::string begin;
    std::optional<std::string> end;  // exclusive; nullopt if unbounded
  };

  KeySet() = default;
  // `type` is kRead or kWrite.
  KeySet(const std::vector<Permission>& permissions, Permission::Type type);

  // Returns the interval that contains `key`, or null.
  const Interval* Find(std::string_view key) const;
  std::span<const Interval> intervals() const { return intervals_; }
  // The memory of the intervals.
  std::uint64_t bytes() const;

 private:
  std::vector<Interval> intervals_;  // ascending, with gaps between them
};

class Auth {
 public:
  // Loads stored rows. Returns nullopt and sets `error` if they are inconsistent with each other or with `summary`.
  static std::optional<Auth> FromRows(const Summary& summary, const AuthRows& rows,
                                      std::string* error);

  bool is_enabled() const { return state_.is_enabled; }
  // Changes whenever permissions may have changed.
  const AuthRow& state() const { return state_; }

  Principal Resolve(const Credentials& credentials) const;
  // Returns true if an entry that is not applied here yet may have issued the credentials.
  bool IsNewer(const Credentials& credentials, Index applied) const;

  // Returns null if the user does not exist.
  const UserRow* FindUser(std::string_view name) const;
  // Whether the roles of the user, other than root, cover the range. `type` is kRead or kWrite.
  bool Permits(std::string_view user, Permission::Type type, std::string_view key,
               std::string_view end) const;
  // Returns the last-ending interval of the user's roles that contains `key`, or null.
  const KeySet::Interval* FindPermitted(std::string_view user, Permission::Type type,
                                        std::string_view key) const;
  // Returns the ascending intervals that a role other than root lets its users write.
  std::span<const KeySet::Interval> WritableBy(std::string_view role) const;
  // The names of the users that have limits.
  const std::set<std::string, std::less<>>& limited_users() const { return limited_users_; }
  // Returns the sender if limits apply to it, or else null. None do while authentication is disabled.
  const UserRow* FindLimited(const Credentials& credentials) const {
    return limited_users_.empty() || !is_enabled() ? nullptr : ResolveLimited(credentials);
  }
  // The auth revision of the last change that may have taken a permission from anybody; or from this user, who has lost
  // all if it does not exist. Only this member's memory has these. Loaded users count as changed.
  std::uint64_t last_revocation() const { return last_revocation_; }
  std::uint64_t LastRevocationOf(std::string_view user) const;

  // These four functions have no effect if they return an error. `index` and `now` are those of the log entry.
  std::optional<Reason> Execute(const AuthChange& change, Index index);
  std::optional<Reason> Execute(const LogIn& log_in, Index index, ClusterTime now);
  std::optional<Reason> Renew(const Credentials& token, ClusterTime now);
  std::optional<Reason> Execute(const SetAlarm& set, Index index);
  // Keeps the alarms, and the tokens of users whose password stays. Has no effect if it returns an error.
  // REQUIRES: the numbers of the users and roles are new, and at most `last_number`.
  std::optional<Reason> ReplaceUsersAndRoles(const AuthRows& rows, Index last_number);
  std::optional<Reason> Read(const AuthQuery& query, AuthInfo* info) const;
  // The names and keys that Read() would copy into lists.
  struct ResultSize {
    std::uint64_t strings = 0;
    std::uint64_t bytes = 0;
  };
  ResultSize SizeOfResult(const AuthQuery& query) const;

  void ExpireTokens(ClusterTime now);
  std::optional<ClusterTime> NextExpiry() const;

  std::vector<Alarm> alarms() const;
  bool HasAlarm(const Alarm& alarm) const { return alarms_.contains(alarm); }
  bool HasAlarm(Alarm::Type type) const;

  // The memory of the users, roles and tokens.
  std::uint64_t bytes() const { return bytes_; }
  // These return the most that the command adds to bytes(). A command that only removes something has 0.
  static std::uint64_t GrowthOf(const AuthChange& change);
  static std::uint64_t GrowthOf(const LogIn& log_in);

  const SmallRows& rows() const { return rows_; }
  void TakeDelta(Delta& delta) { rows_.TakeDelta(delta); }

 private:
  template <class Value>
  using ByName = std::map<std::string, Value, std::less<>>;
  struct User {
    UserRow row;
    std::uint64_t last_revocation = 0;  // of one of its roles
    std::uint64_t bytes = 0;            // its part of bytes_
  };
  // Its users share its sets of keys.
  struct Role {
    RoleRow row;
    KeySet readable = {};
    KeySet writable = {};
    std::uint64_t last_revocation = 0;  // of one of its permissions
    std::uint64_t bytes = 0;
  };

  const UserRow* ResolveLimited(const Credentials& credentials) const;
  std::optional<Reason> Enable();
  void Disable();
  std::optional<Reason> ChangeUser(const AuthChange& change);
  std::optional<Reason> ChangeRole(const AuthChange& change);
  void BumpRevision();
  // Records that the change in progress takes a permission away. Returns the auth revision after it.
  std::uint64_t RecordRevocation() { return last_revocation_ = state_.revision + 1; }
  // These update all that is derived from the row. Save() also stores it.
  void Derive(User& user);
  void Derive(Role& role);
  void Save(auto& user_or_role);

  void AddToken(TokenRow token);
  void RemoveToken(Index number);
  void RemoveTokensOf(std::string_view user);

  AuthRow state_;
  ByName<User> users_;
  ByName<Role> roles_;
  std::set<std::string, std::less<>> limited_users_;
  std::map<Index, TokenRow> tokens_;
  std::set<std::pair<ClusterTime, Index>> expiries_;  // one for each token
  std::map<Alarm, Index> alarms_;
  SmallRows rows_;
  std::uint64_t last_revocation_ = 0;
  std::uint64_t bytes_ = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_AUTH_H_
