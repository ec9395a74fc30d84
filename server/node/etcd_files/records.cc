#include "server/node/etcd_files/records.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/kv/auth/limits.h"
#include "core/kv/format/canonical_writer.h"
#include "net/proto/etcd/kv.pb.h"
#include "net/proto/etcd/lease.pb.h"
#include "storage/status.h"

namespace lockstep::server::etcd_files {
namespace {

constexpr std::size_t kNumberBytes = 8;
constexpr std::size_t kChangeBytes = 2 * kNumberBytes + 1;
constexpr char kRevisionSeparator = '_';
constexpr char kTombstoneMark = 't';

template <class Row>
void SortByName(std::vector<Row>& rows) {
  std::sort(rows.begin(), rows.end(), [](const Row& a, const Row& b) { return a.name < b.name; });
}

template <class Message>
bool Parse(std::string_view name, std::string_view bytes, Message& message) {
  return message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) &&
         message.name() == name;
}

bool ReadUser(std::string_view name, std::string_view bytes, std::vector<kv::UserRow>& users) {
  authpb::User user;
  if (!Parse(name, bytes, user)) {
    return false;
  }
  const std::optional<kv::UserLimits> limits = kv::DecodeLimits(user.limits());
  if (!limits) {
    return false;
  }
  const std::set<std::string> roles(user.roles().begin(), user.roles().end());
  users.push_back({.number = {users.size() + 1},
                   .name = user.name(),
                   .password_hash = user.password(),
                   .no_password = user.options().no_password(),
                   .roles = {roles.begin(), roles.end()},
                   .limits = *limits});
  return true;
}

bool ReadRole(std::string_view name, std::string_view bytes, std::vector<kv::RoleRow>& roles) {
  authpb::Role role;
  if (!Parse(name, bytes, role)) {
    return false;
  }
  kv::RoleRow row{.number = {roles.size() + 1}, .name = role.name()};
  for (const authpb::Permission& each : role.keypermission()) {
    // etcd stores any number as a type, and permits nothing for an unknown one.
    if (authpb::Permission::Type_IsValid(each.permtype())) {
      row.permissions.push_back(
          {each.key(), each.range_end(), static_cast<kv::Permission::Type>(each.permtype())});
    }
  }
  roles.push_back(std::move(row));
  return true;
}

}  // namespace

std::string BigEndian(std::uint64_t number) {
  std::string bytes(kNumberBytes, '\0');
  for (auto byte = bytes.rbegin(); byte != bytes.rend(); ++byte, number >>= 8) {
    *byte = static_cast<char>(number & 0xff);
  }
  return bytes;
}

std::optional<std::uint64_t> ReadBigEndian(std::string_view bytes) {
  if (bytes.size() != kNumberBytes) {
    return std::nullopt;
  }
  std::uint64_t number = 0;
  for (const char byte : bytes) {
    number = number << 8 | static_cast<unsigned char>(byte);
  }
  return number;
}

std::string ToBytes(const ChangeKey& key) {
  std::string bytes = BigEndian(key.revision) + kRevisionSeparator + BigEndian(key.sub);
  if (key.is_delete) {
    bytes += kTombstoneMark;
  }
  return bytes;
}

std::optional<ChangeKey> ReadChangeKey(std::string_view bytes) {
  ChangeKey key{.is_delete = bytes.size() == kChangeBytes + 1 && bytes.back() == kTombstoneMark};
  if ((bytes.size() != kChangeBytes && !key.is_delete) ||
      bytes[kNumberBytes] != kRevisionSeparator) {
    return std::nullopt;
  }
  key.revision = *ReadBigEndian(bytes.substr(0, kNumberBytes));
  key.sub = *ReadBigEndian(bytes.substr(kNumberBytes + 1, kNumberBytes));
  return key;
}

std::string ValueOf(const kv::KeyRowView& row) {
  using Fields = mvccpb::KeyValue;
  constexpr std::size_t kNumbersBytesMax = 48;
  std::string bytes;
  bytes.reserve(kNumbersBytesMax + row.key.size() + row.value.size());
  kv::CanonicalWriter writer(&bytes);
  writer.Bytes(Fields::kKeyFieldNumber, row.key);
  if (row.version != 0) {
    writer.Number(Fields::kCreateRevisionFieldNumber, row.create_revision.value)
        .Number(Fields::kModRevisionFieldNumber, row.id.revision.value)
        .Number(Fields::kVersionFieldNumber, row.version)
        .Bytes(Fields::kValueFieldNumber, row.value)
        .Number(Fields::kLeaseFieldNumber, row.lease.value);
  }
  return bytes;
}

std::string LeaseRecord(const kv::GrantLease& terms) {
  const auto& [lease, time_to_live, owner] = terms;
  constexpr std::int64_t kSecond = Seconds(1).ns;
  leasepb::Lease record;
  record.set_id(static_cast<std::int64_t>(lease.value));
  record.set_ttl(time_to_live.ns / kSecond + (time_to_live.ns % kSecond > 0 ? 1 : 0));
  record.set_owner(owner);
  return record.SerializeAsString();
}

void Encode(const kv::Permission& permission, authpb::Permission* out) {
  out->set_permtype(static_cast<authpb::Permission::Type>(permission.type));
  out->set_key(permission.key);
  out->set_range_end(permission.end);
}

absl::Status WriteAuth(kv::AuthRows rows, bolt::Writer& writer) {
  const kv::AuthRow state = rows.state.value_or(kv::AuthRow());
  LOCKSTEP_RETURN_IF_ERROR(writer.BeginBucket(kAuthBucket));
  LOCKSTEP_RETURN_IF_ERROR(
      writer.Add(kAuthEnabled, std::string(1, state.is_enabled ? '\1' : '\0')));
  LOCKSTEP_RETURN_IF_ERROR(writer.Add(kAuthRevision, BigEndian(state.revision)));
  LOCKSTEP_RETURN_IF_ERROR(writer.BeginBucket(kRoleBucket));
  SortByName(rows.roles);
  for (const kv::RoleRow& row : rows.roles) {
    authpb::Role role;
    role.set_name(row.name);
    for (const kv::Permission& permission : row.permissions) {
      Encode(permission, role.add_keypermission());
    }
    LOCKSTEP_RETURN_IF_ERROR(writer.Add(row.name, role.SerializeAsString()));
  }
  LOCKSTEP_RETURN_IF_ERROR(writer.BeginBucket(kUserBucket));
  SortByName(rows.users);
  for (const kv::UserRow& row : rows.users) {
    authpb::User user;
    user.set_name(row.name);
    user.set_password(row.password_hash);
    user.mutable_roles()->Add(row.roles.begin(), row.roles.end());
    user.mutable_options()->set_no_password(row.no_password);
    user.set_limits(kv::EncodeLimits(row.limits));
    LOCKSTEP_RETURN_IF_ERROR(writer.Add(row.name, user.SerializeAsString()));
  }
  return absl::OkStatus();
}

absl::StatusOr<kv::AuthRows> ReadAuth(const bolt::Reader& reader, const std::string& file) {
  kv::AuthRows rows;
  kv::AuthRow state;
  LOCKSTEP_RETURN_IF_ERROR(
      reader.Walk(kAuthBucket, [&state](std::string_view key, std::string_view value) {
        const std::optional<std::uint64_t> number = ReadBigEndian(value);
        if (key == kAuthEnabled) {
          state.is_enabled = value != std::string_view("\0", 1);  // fail closed
        } else if (key == kAuthRevision && number) {
          state.revision = std::max<std::uint64_t>(*number, 1);
        }
        return absl::OkStatus();
      }));
  LOCKSTEP_RETURN_IF_ERROR(
      reader.Walk(kUserBucket, [&](std::string_view key, std::string_view value) {
        return ReadUser(key, value, rows.users)
                   ? absl::OkStatus()
                   : absl::DataLossError(file + ": corrupt: a user cannot be read");
      }));
  LOCKSTEP_RETURN_IF_ERROR(
      reader.Walk(kRoleBucket, [&](std::string_view key, std::string_view value) {
        return ReadRole(key, value, rows.roles)
                   ? absl::OkStatus()
                   : absl::DataLossError(file + ": corrupt: a role cannot be read");
      }));
  const auto is_root = [](const kv::UserRow& user) {
    return user.name == kv::kRoot &&
           std::binary_search(user.roles.begin(), user.roles.end(), kv::kRoot);
  };
  if (state.is_enabled && std::none_of(rows.users.begin(), rows.users.end(), is_root)) {
    return absl::DataLossError(file + ": corrupt: authentication is enabled without a user root");
  }
  // The file does not record when a password changed, so assume the latest revision.
  for (kv::UserRow& user : rows.users) {
    user.password_revision = state.revision;
  }
  if (state != kv::AuthRow()) {
    rows.state = state;
  }
  return rows;
}

}  // namespace lockstep::server::etcd_files
