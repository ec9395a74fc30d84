// Users, roles, simple tokens and alarms, with etcd's semantics. core/kv/auth/authorize.h checks requests against them.

#ifndef LOCKSTEP_CORE_KV_AUTH_AUTH_H_
#define LOCKSTEP_CORE_KV_AUTH_AUTH_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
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

// A union of ranges of keys.
class KeySet {
 public:
  KeySet() = default;
  explicit KeySet(const std::vector<KeyRange>& ranges);

  // Returns true if the set contains the whole range [key, end), in etcd's encoding. For an empty range it checks only
  // `key`.
  bool Covers(std::string_view key, std::string_view end) const;

 private:
  struct Interval {
    std::string begin;
    std::optional<std::string> end;  // exclusive; nullopt if unbounded
  };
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

  // These four functions have no effect if they return an error. `index` and `now` are those of the log entry.
  std::optional<Reason> Execute(const AuthChange& change, Index index);
  std::optional<Reason> Execute(const LogIn& log_in, Index index, ClusterTime now);
  std::optional<Reason> Renew(const Credentials& token, ClusterTime now);
  std::optional<Reason> Execute(const SetAlarm& set, Index index);
  // Keeps the alarms, and the tokens of users whose password stays. Has no effect if it returns an error.
  // REQUIRES: the numbers of the users and roles are new, and at most `last_number`.
  std::optional<Reason> ReplaceUsersAndRoles(const AuthRows& rows, Index last_number);
  std::optional<Reason> Read(const AuthQuery& query, AuthInfo* info) const;

  void ExpireTokens(ClusterTime now);
  std::optional<ClusterTime> NextExpiry() const;

  std::vector<Alarm> alarms() const;
  bool HasAlarm(const Alarm& alarm) const { return alarms_.contains(alarm); }
  bool HasAlarm(Alarm::Type type) const;

  const SmallRows& rows() const { return rows_; }
  void TakeDelta(Delta& delta) { rows_.TakeDelta(delta); }

 private:
  template <class Value>
  using ByName = std::map<std::string, Value, std::less<>>;
  struct Keys {
    KeySet readable;
    KeySet writable;
  };

  std::optional<Reason> Enable();
  void Disable();
  std::optional<Reason> ChangeUser(const AuthChange& change);
  std::optional<Reason> ChangeRole(const AuthChange& change);
  // Increments the auth revision, and invalidates the permission cache.
  void BumpRevision();

  void AddToken(TokenRow token);
  void RemoveToken(Index number);
  void RemoveTokensOf(std::string_view user);

  AuthRow state_;
  ByName<UserRow> users_;
  ByName<RoleRow> roles_;
  std::map<Index, TokenRow> tokens_;
  std::set<std::pair<ClusterTime, Index>> expiries_;  // one for each token
  std::map<Alarm, Index> alarms_;
  SmallRows rows_;
  mutable ByName<Keys> permission_cache_;  // by user; filled on demand
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_AUTH_H_
