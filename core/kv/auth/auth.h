// Users, roles, simple tokens and alarms, with etcd's rules for their changes. What a request needs is in
// core/kv/auth/authorize.h.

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
#include "core/kv/auth/key_set.h"
#include "core/kv/format/small_rows.h"
#include "core/kv/rows.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// A further login ends the token that would expire first.
inline constexpr std::size_t kTokensMax = 100'000;
inline constexpr std::size_t kAlarmsMax = 1024;

// The sender of a request, as the state knows it. Valid until the state or the credentials change.
struct Principal {
  std::string_view name = {};  // empty if it is not known
  // Everything is permitted: it has the role root, is a member, or authentication is disabled.
  bool is_root = false;
  bool has_old_revision = false;  // its JWT counts for no key
  // kInvalidToken or kOldAuthRevision: it may do nothing.
  std::optional<CommandError> error = {};
};

class Auth {
 public:
  // Nullopt, with `error` saying why, if these cannot be the rows of a state with this summary.
  static std::optional<Auth> FromRows(const Summary& summary, const AuthRows& rows,
                                      std::string* error);

  bool is_enabled() const { return state_.is_enabled; }
  // Changes whenever permissions may have changed.
  const AuthRow& state() const { return state_; }

  Principal Resolve(const Credentials& credentials) const;
  // Whether entries that are not applied here yet may have issued them.
  bool IsNewer(const Credentials& credentials, Index applied) const;

  // Null if there is none.
  const UserRow* FindUser(std::string_view name) const;
  // Whether the roles of the user, other than root, cover the range. `type` is kRead or kWrite.
  bool Permits(std::string_view user, Permission::Type type, std::string_view key,
               std::string_view end) const;

  // These four return why they had no effect. `index` and `now` are the entry's.
  std::optional<CommandError> Execute(const AuthChange& change, Index index);
  std::optional<CommandError> Execute(const LogIn& log_in, Index index, ClusterTime now);
  std::optional<CommandError> Renew(const Credentials& token, ClusterTime now);
  std::optional<CommandError> Execute(const SetAlarm& set, Index index);
  std::optional<CommandError> Read(const AuthQuery& query, AuthInfo* info) const;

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

  std::optional<CommandError> Enable();
  void Disable();
  std::optional<CommandError> ChangeUser(const AuthChange& change);
  std::optional<CommandError> ChangeRole(const AuthChange& change);
  // Raises the auth revision.
  void Commit();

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
  mutable ByName<Keys> keys_;  // of the users who have asked since the last change
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_AUTH_H_
