// The rows of users, roles, tokens and alarms (core/kv/format/tables.h). A row's `number` is the index of the log entry
// that created it.

#ifndef LOCKSTEP_CORE_KV_AUTH_AUTH_ROWS_H_
#define LOCKSTEP_CORE_KV_AUTH_AUTH_ROWS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/auth_types.h"
#include "core/kv/rows.h"
#include "core/types.h"

namespace lockstep::kv {

// This row is absent until the first auth change.
struct AuthRow {
  bool is_enabled = false;
  std::uint64_t revision = 1;  // the auth revision
  friend bool operator==(const AuthRow&, const AuthRow&) = default;
};

struct UserRow {
  Index number;
  std::string name;
  std::string password_hash = {};
  bool no_password = false;
  std::uint64_t password_revision = 0;  // the auth revision of the password; 0 if unknown
  std::vector<std::string> roles = {};  // ascending
  UserLimits limits = {};               // none is kNoLimit
  friend bool operator==(const UserRow&, const UserRow&) = default;
};

struct RoleRow {
  Index number;
  std::string name;
  std::vector<Permission> permissions = {};  // by key
  friend bool operator==(const RoleRow&, const RoleRow&) = default;
};

struct TokenRow {
  Index number;
  std::string user;
  std::string digest;  // the token's hash
  Duration time_to_live;
  ClusterTime renewed;
  friend bool operator==(const TokenRow&, const TokenRow&) = default;
};

struct AlarmRow {
  Index number;
  Alarm alarm;
  friend bool operator==(const AlarmRow&, const AlarmRow&) = default;
};

// Each vector is sorted by `number`.
struct AuthRows {
  std::optional<AuthRow> state = {};
  std::vector<UserRow> users = {};
  std::vector<RoleRow> roles = {};
  std::vector<TokenRow> tokens = {};
  std::vector<AlarmRow> alarms = {};
  friend bool operator==(const AuthRows&, const AuthRows&) = default;
};

Row ToRow(const AuthRow& row);
Row ToRow(const UserRow& row);
Row ToRow(const RoleRow& row);
Row ToRow(const TokenRow& row);
Row ToRow(const AlarmRow& row);
// These return the size of ToRow(row).content.
std::size_t ContentBytes(const UserRow& row);
std::size_t ContentBytes(const RoleRow& row);
// Returns the encoded rows, sorted by ID.
std::vector<Row> ToRows(const AuthRows& rows);

// Decodes `row` and appends it to `rows`. Returns false if the row is malformed.
bool ReadAuthRow(const Row& row, AuthRows& rows);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_AUTH_ROWS_H_
