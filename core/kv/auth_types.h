// Authentication, permissions and alarms as plain data (docs/reference/auth.md).

#ifndef LOCKSTEP_CORE_KV_AUTH_TYPES_H_
#define LOCKSTEP_CORE_KV_AUTH_TYPES_H_

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"

namespace lockstep::kv {

// The user who must exist before authentication is enabled, and the role that permits everything.
inline constexpr char kRoot[] = "root";

// The identity that a request presents. The receiving member verifies the certificate or signature; the replicated
// state decides everything else.
struct Credentials {
  enum class Proof : std::uint8_t {
    kNone = 0,
    kMember,       // a member's own request, which needs no permission
    kCertificate,  // `name` is its common name
    kToken,        // a simple token: `name` is its hash, `number` the index of its LogIn
    kJwt,          // `name` is the user, `number` the auth revision at which it was issued
    kInvalid,      // a token that is malformed, expired or badly signed
  };
  Proof proof = Proof::kNone;
  std::string name = {};
  std::uint64_t number = 0;

  static Credentials Member() { return {Proof::kMember}; }
  friend bool operator==(const Credentials&, const Credentials&) = default;
};

// Access to the keys in [key, end), in etcd's encoding. The enum values are etcd's.
struct Permission {
  enum class Type : std::uint8_t { kRead = 0, kWrite, kReadWrite };
  std::string key = {};
  std::string end = {};
  Type type = Type::kRead;
  friend bool operator==(const Permission&, const Permission&) = default;
};

// The limits that a user can have (docs/operate/tenants.md). The numbers are stored.
enum class Limit : std::uint8_t {
  kBytes = 1,
  kKeys,
  kLeases,
  kWatches,
  kRequestsPerSecond,
  kWeight,
};
// As in flags, errors and metrics.
inline constexpr std::array kLimitNames = {
    "bytes", "keys", "leases", "watches", "requests-per-second", "weight"};
static_assert(kLimitNames.size() == static_cast<std::size_t>(Limit::kWeight));
inline const char* Name(Limit limit) { return kLimitNames.at(static_cast<std::size_t>(limit) - 1); }

inline constexpr std::uint64_t kNoLimit = std::numeric_limits<std::uint64_t>::max();
inline constexpr std::uint64_t kWeightMax = 100;

using UserLimits = std::map<Limit, std::uint64_t>;
inline std::uint64_t ValueOf(const UserLimits& limits, Limit limit) {
  const auto found = limits.find(limit);
  return found == limits.end() ? kNoLimit : found->second;
}

// A user's limits, with their use as one member sees it.
struct UserUsage {
  struct OfLimit {
    Limit limit = Limit::kBytes;
    std::uint64_t max = 0;
    std::uint64_t used = 0;  // 0 for the weight
    friend bool operator==(const OfLimit&, const OfLimit&) = default;
  };
  std::string user;
  std::vector<OfLimit> limits = {};
  std::uint64_t history_bytes = 0;  // of its keys, if it has a limit of bytes or of keys
  friend bool operator==(const UserUsage&, const UserUsage&) = default;
};

// One change of users or roles. Fields that its action does not use are empty.
struct AuthChange {
  enum class Action : std::uint8_t {
    kEnable = 1,
    kDisable,
    kAddUser,
    kDeleteUser,
    kChangePassword,
    kGrantRole,
    kRevokeRole,
    kAddRole,
    kDeleteRole,
    kGrantPermission,
    kRevokePermission,
    kSetLimits,
  };
  Action action = Action::kEnable;
  std::string user = {};
  std::string role = {};
  std::string password_hash = {};
  bool no_password = false;  // for kAddUser: the user can only authenticate by certificate
  Permission permission = {};
  UserLimits limits = {};  // kNoLimit removes one, and the others stay as they are
  friend bool operator==(const AuthChange&, const AuthChange&) = default;
};

// Issues a simple token. Only members propose this command: after a password has matched `password_hash`, which must
// still be the user's, or without a hash for an internal request.
struct LogIn {
  std::string user;
  std::string password_hash;
  std::string token_digest;
  Duration time_to_live;  // in cluster time, from now or from its last renewal
  friend bool operator==(const LogIn&, const LogIn&) = default;
};
// Renews the token of the request's credentials.
struct RenewToken {
  friend bool operator==(const RenewToken&, const RenewToken&) = default;
};

// An alarm that an operator has raised. While it is active, all members refuse commands that add data (kNoSpace) or all
// writes (kCorrupt). The enum values are etcd's.
struct Alarm {
  enum class Type : std::uint8_t { kNoSpace = 1, kCorrupt };
  NodeId member;
  Type type = Type::kNoSpace;
  friend auto operator<=>(const Alarm&, const Alarm&) = default;
};
struct SetAlarm {
  Alarm alarm;
  bool is_active = false;
  friend bool operator==(const SetAlarm&, const SetAlarm&) = default;
};

// The results of the commands above. `revision` is the store's revision, not the auth revision.
struct AuthChanged {
  Revision revision;
  friend bool operator==(const AuthChanged&, const AuthChanged&) = default;
};
struct TokenIssued {
  Index token;  // the index of its LogIn entry
  Revision revision;
  friend bool operator==(const TokenIssued&, const TokenIssued&) = default;
};
struct AlarmSet {
  bool was_active = false;
  Revision revision;
  friend bool operator==(const AlarmSet&, const AlarmSet&) = default;
};

struct AuthQuery {
  enum class Kind : std::uint8_t {
    kStatus = 1,    // needs no permission
    kRequireUser,   // only checks the credentials
    kRequireRoot,   // only checks for the role root
    kUsers,         // all user names
    kRoles,         // all role names
    kUser,          // the roles of `name`
    kRole,          // the permissions of `name`
    kPasswordHash,  // the hash of user `name`; for members only
    kLimits,        // those of user `name`; without a name, of all users that have any
  };
  Kind kind = Kind::kStatus;
  std::string name = {};
};
struct AuthInfo {
  bool is_enabled = false;
  std::uint64_t revision = 0;  // the auth revision
  std::vector<std::string> names = {};
  std::vector<Permission> permissions = {};
  std::optional<std::string> password_hash = {};  // nullopt: the user has no password
  std::vector<UserUsage> usage = {};
  friend bool operator==(const AuthInfo&, const AuthInfo&) = default;
};

// One change that an applied entry has made.
struct AuditRecord {
  Index index;
  Revision revision;
  std::string user;         // empty: anonymous, or the cluster itself
  const char* action;       // such as "put", "expire" or "grant-role"
  std::string subject;      // the key, user or role
  std::string detail = {};  // the role that is granted, or the range of a permission
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_TYPES_H_
