// The rows of users, roles, tokens and alarms (core/kv/format/tables.h). A row is numbered by the index of the
// entry that made it.

#ifndef LOCKSTEP_CORE_KV_AUTH_AUTH_ROWS_H_
#define LOCKSTEP_CORE_KV_AUTH_AUTH_ROWS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/kv/auth_types.h"
#include "core/kv/rows.h"
#include "core/types.h"

namespace lockstep::kv {

// There is none until the first change.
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
  std::uint64_t password_revision = 0;  // the auth revision that set it; 0 if that is not known
  std::vector<std::string> roles = {};  // ascending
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
  std::string digest;
  Duration time_to_live;
  ClusterTime renewed;
  friend bool operator==(const TokenRow&, const TokenRow&) = default;
};

struct AlarmRow {
  Index number;
  Alarm alarm;
  friend bool operator==(const AlarmRow&, const AlarmRow&) = default;
};

// Each by number, ascending.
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
// By ID, ascending.
std::vector<Row> ToRows(const AuthRows& rows);

// Appends it to `rows`. False for a row that ToRow() cannot have made.
bool ReadAuthRow(const Row& row, AuthRows& rows);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_AUTH_ROWS_H_
