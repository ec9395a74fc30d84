#include "core/kv/auth/auth_rows.h"

#include <algorithm>
#include <functional>
#include <string_view>

#include "core/kv/auth/limits.h"
#include "core/kv/format/canonical_reader.h"
#include "core/kv/format/canonical_writer.h"
#include "core/kv/format/tables.h"
#include "core/kv/snapshot.pb.h"

namespace lockstep::kv {
namespace {

bool ParseContent(CanonicalReader in, AuthRow& state) {
  if (!in.Flag(format::AuthContent::kIsEnabledFieldNumber, state.is_enabled)) return false;
  state.revision = in.Number(format::AuthContent::kRevisionFieldNumber);
  return in.Done();
}

bool ParseContent(CanonicalReader in, UserRow& user) {
  using Fields = format::UserContent;
  user.name = in.Bytes(Fields::kNameFieldNumber);
  user.password_hash = in.Bytes(Fields::kPasswordHashFieldNumber);
  if (!in.Flag(Fields::kNoPasswordFieldNumber, user.no_password)) return false;
  user.password_revision = in.Number(Fields::kPasswordRevisionFieldNumber);
  while (const auto role = in.Present(Fields::kRolesFieldNumber)) user.roles.emplace_back(*role);
  const std::optional<UserLimits> limits = DecodeLimits(in.Bytes(Fields::kLimitsFieldNumber));
  user.limits = limits.value_or(UserLimits());
  return limits.has_value() && in.Done() &&
         std::adjacent_find(user.roles.begin(), user.roles.end(), std::greater_equal<>()) ==
             user.roles.end();
}

bool ParseContent(CanonicalReader in, Permission& permission) {
  using Fields = format::RoleContent::Permission;
  permission.key = in.Bytes(Fields::kKeyFieldNumber);
  permission.end = in.Bytes(Fields::kEndFieldNumber);
  return in.OneOf(Fields::kTypeFieldNumber, Permission::Type::kRead, Permission::Type::kReadWrite,
                  permission.type) &&
         in.Done();
}

bool ParseContent(CanonicalReader in, RoleRow& role) {
  role.name = in.Bytes(format::RoleContent::kNameFieldNumber);
  while (const auto bytes = in.Present(format::RoleContent::kPermissionsFieldNumber)) {
    if (!ParseContent(CanonicalReader(*bytes), role.permissions.emplace_back())) return false;
  }
  return in.Done();
}

bool ParseContent(CanonicalReader in, TokenRow& token) {
  using Fields = format::TokenContent;
  token.user = in.Bytes(Fields::kUserFieldNumber);
  token.digest = in.Bytes(Fields::kDigestFieldNumber);
  token.time_to_live = {static_cast<std::int64_t>(in.Number(Fields::kTimeToLiveNsFieldNumber))};
  token.renewed = {in.Number(Fields::kRenewedFieldNumber)};
  return in.Done();
}

bool ParseContent(CanonicalReader in, AlarmRow& row) {
  row.alarm.member = {in.Number(format::AlarmContent::kMemberFieldNumber)};
  return in.OneOf(format::AlarmContent::kTypeFieldNumber, Alarm::Type::kNoSpace,
                  Alarm::Type::kCorrupt, row.alarm.type) &&
         in.Done();
}

template <class Numbered>
bool ParseNumberedRow(const Row& row, std::vector<Numbered>& rows) {
  Numbered& added = rows.emplace_back();
  added.number = {row.id & kRowNumberMax};
  return ParseContent(CanonicalReader(row.content), added);
}

template <class Out>
void WriteContent(const UserRow& row, Out* out) {
  using Fields = format::UserContent;
  CanonicalWriterTo<Out> writer(out);
  writer.Bytes(Fields::kNameFieldNumber, row.name)
      .Bytes(Fields::kPasswordHashFieldNumber, row.password_hash)
      .Number(Fields::kNoPasswordFieldNumber, row.no_password ? 1 : 0)
      .Number(Fields::kPasswordRevisionFieldNumber, row.password_revision);
  for (const std::string& role : row.roles) writer.Present(Fields::kRolesFieldNumber, role);
  writer.Bytes(Fields::kLimitsFieldNumber, EncodeLimits(row.limits));
}

template <class Out>
void WriteContent(const RoleRow& row, Out* out) {
  using Fields = format::RoleContent::Permission;
  CanonicalWriterTo<Out> writer(out);
  writer.Bytes(format::RoleContent::kNameFieldNumber, row.name);
  std::string bytes;
  for (const Permission& permission : row.permissions) {
    bytes.clear();
    CanonicalWriter(&bytes)
        .Bytes(Fields::kKeyFieldNumber, permission.key)
        .Bytes(Fields::kEndFieldNumber, permission.end)
        .Number(Fields::kTypeFieldNumber, static_cast<std::uint64_t>(permission.type));
    writer.Present(format::RoleContent::kPermissionsFieldNumber, bytes);
  }
}

template <class Out>
void WriteContent(const TokenRow& row, Out* out) {
  using Fields = format::TokenContent;
  CanonicalWriterTo<Out>(out)
      .Bytes(Fields::kUserFieldNumber, row.user)
      .Bytes(Fields::kDigestFieldNumber, row.digest)
      .Number(Fields::kTimeToLiveNsFieldNumber, static_cast<std::uint64_t>(row.time_to_live.ns))
      .Number(Fields::kRenewedFieldNumber, row.renewed.value);
}

std::size_t CountContent(const auto& row) {
  ByteCount count;
  WriteContent(row, &count);
  return count.size();
}

// These rows stay in memory. A string that grows would take up to twice their size.
Row ToExactRow(Table table, const auto& row) {
  Row out{.id = RowIdOf(table, row.number.value), .content = {}};
  out.content.reserve(CountContent(row));
  WriteContent(row, &out.content);
  return out;
}

}  // namespace

Row ToRow(const AuthRow& row) {
  Row out{.id = RowIdOf(Table::kAuth, 1), .content = {}};
  CanonicalWriter(&out.content)
      .Number(format::AuthContent::kIsEnabledFieldNumber, row.is_enabled ? 1 : 0)
      .Number(format::AuthContent::kRevisionFieldNumber, row.revision);
  return out;
}

Row ToRow(const UserRow& row) { return ToExactRow(Table::kUsers, row); }
Row ToRow(const RoleRow& row) { return ToExactRow(Table::kRoles, row); }
Row ToRow(const TokenRow& row) { return ToExactRow(Table::kTokens, row); }
std::size_t ContentBytes(const UserRow& row) { return CountContent(row); }
std::size_t ContentBytes(const RoleRow& row) { return CountContent(row); }

Row ToRow(const AlarmRow& row) {
  Row out{.id = RowIdOf(Table::kAlarms, row.number.value), .content = {}};
  CanonicalWriter(&out.content)
      .Number(format::AlarmContent::kMemberFieldNumber, row.alarm.member.value)
      .Number(format::AlarmContent::kTypeFieldNumber, static_cast<std::uint64_t>(row.alarm.type));
  return out;
}

std::vector<Row> ToRows(const AuthRows& rows) {
  std::vector<Row> all;
  if (rows.state.has_value()) all.push_back(ToRow(*rows.state));
  for (const UserRow& row : rows.users) all.push_back(ToRow(row));
  for (const RoleRow& row : rows.roles) all.push_back(ToRow(row));
  for (const TokenRow& row : rows.tokens) all.push_back(ToRow(row));
  for (const AlarmRow& row : rows.alarms) all.push_back(ToRow(row));
  return all;
}

bool ReadAuthRow(const Row& row, AuthRows& rows) {
  switch (TableOf(row.id)) {
    case Table::kAuth:
      return row.id == RowIdOf(Table::kAuth, 1) &&
             ParseContent(CanonicalReader(row.content), rows.state.emplace());
    case Table::kUsers:
      return ParseNumberedRow(row, rows.users);
    case Table::kRoles:
      return ParseNumberedRow(row, rows.roles);
    case Table::kTokens:
      return ParseNumberedRow(row, rows.tokens);
    case Table::kAlarms:
      return ParseNumberedRow(row, rows.alarms);
    default:
      return false;
  }
}

}  // namespace lockstep::kv
