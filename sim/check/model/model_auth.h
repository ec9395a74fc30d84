// The model of users, roles, tokens and alarms, as docs/reference/auth.md specifies them. It shares no code with
// core/kv/auth/auth.h and core/kv/auth/authorize.h.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_MODEL_AUTH_H_
#define LOCKSTEP_SIM_CHECK_MODEL_MODEL_AUTH_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/kv/auth/auth.h"
#include "core/kv/types.h"
#include "core/types.h"
#include "sim/check/model/model_store.h"

namespace lockstep::sim {

// One permission that a request needs.
struct Need {
  enum Kind : std::uint8_t { kValidToken, kUser, kRoot, kMember, kRead, kWrite };
  Kind kind = kUser;
  kv::KeyRange keys = {};     // for kRead and kWrite
  bool is_via_lease = false;  // the key is attached to a lease; root's JWT may be outdated
};
using Needs = std::vector<Need>;

// Returns the command's needs in the order in which etcd checks them. `store` provides the keys of leases.
Needs NeedsOf(const kv::Command& command, const ModelStore& store);

struct ModelAuth {
  struct User {
    std::string password_hash;
    bool no_password = false;
    std::uint64_t password_revision = 0;
    std::set<std::string> roles = {};
    kv::UserLimits limits = {};
    friend bool operator==(const User&, const User&) = default;
  };
  struct Token {
    std::string user;
    std::string digest;
    Duration time_to_live;
    ClusterTime ends;
    friend bool operator==(const Token&, const Token&) = default;
  };
  using Error = std::optional<Reason>;

  static ModelAuth FromRows(const kv::AuthRows& rows);

  // Returns "" if the credentials identify no user.
  std::string NameOf(const kv::Credentials& sender) const;
  bool IsRoot(const kv::Credentials& sender) const;
  // Returns kv::kNoLimit unless this limit applies to the sender.
  std::uint64_t LimitOf(const kv::Credentials& sender, kv::Limit limit) const;
  // Whether the roles of the user, other than root, grant a need of kind kRead or kWrite.
  bool Covers(const std::string& user, const Need& need) const;
  Error Denies(const kv::Credentials& sender, const Needs& needs) const;
  Error AlarmRefuses(const kv::Command& command) const;
  bool HasCorruptAlarm() const { return AlarmRefuses(kv::Compact{}).has_value(); }

  Error Execute(const kv::AuthChange& change);
  Error Execute(const kv::LogIn& log_in, Index index, ClusterTime now);
  Error Renew(const kv::Credentials& token, ClusterTime now);

  // Describes how a replica's state differs from this one. Returns "" if they are equal.
  std::string DifferenceFrom(const kv::Auth& auth, bool with_tokens_and_alarms) const;

  friend bool operator==(const ModelAuth&, const ModelAuth&) = default;

  bool is_enabled = false;
  std::uint64_t revision = 1;
  std::map<std::string, User> users = {};
  std::map<std::string, std::vector<kv::Permission>> roles = {};
  std::map<std::uint64_t, Token> tokens = {};
  std::set<kv::Alarm> alarms = {};

 private:
  Error ChangeUser(const kv::AuthChange& change);
  Error ChangeRole(const kv::AuthChange& change);
};

// Whether the command puts a key, invokes the state machine or grants a lease.
bool AddsData(const kv::Command& command);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_MODEL_AUTH_H_
