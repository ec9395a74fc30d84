#include "core/kv/standby/codec.h"

#include "core/kv/command.pb.h"
#include "core/kv/format/canonical_writer.h"
#include "core/kv/snapshot.pb.h"

namespace lockstep::kv {
namespace {

constexpr std::uint64_t kKeyVersionMax = (std::uint64_t{1} << 48) - 1;  // the limit in memory

bool IsPossible(const KeyRowView& change) {
  const Revision revision = change.id.revision;
  if (change.key.empty() || revision <= Revision{1} || revision > kAdvanceRevisionMax) return false;
  if (change.version == 0) {
    return change.create_revision == Revision() && change.value.empty() &&
           change.lease == LeaseId();
  }
  return change.version <= kKeyVersionMax && change.create_revision > Revision{1} &&
         change.create_revision <= revision &&
         (change.version > 1 || change.create_revision == revision);
}

template <class Out>
void WriteChange(const KeyRowView& change, Out* out) {
  using Fields = format::StandbyData::Change;
  CanonicalWriterTo<Out>(out)
      .Bytes(Fields::kKeyFieldNumber, change.key)
      .Number(Fields::kCreateRevisionFieldNumber, change.create_revision.value)
      .Number(Fields::kVersionFieldNumber, change.version)
      .Bytes(Fields::kValueFieldNumber, change.value)
      .Number(Fields::kLeaseFieldNumber, change.lease.value)
      .Number(Fields::kRevisionFieldNumber, change.id.revision.value);
}

}  // namespace

std::string EncodeStandbyRow(const StandbyRow& row) {
  using Fields = format::StandbyContent;
  std::string bytes;
  CanonicalWriter(&bytes)
      .Number(Fields::kModeFieldNumber, static_cast<std::uint64_t>(row.state.mode))
      .Number(Fields::kVersionFieldNumber, row.state.version)
      .Bytes(Fields::kLinkFieldNumber, row.state.link)
      .Number(Fields::kNumberOffsetFieldNumber, row.number_offset);
  return bytes;
}

std::optional<StandbyRow> DecodeStandbyRow(std::string_view bytes) {
  using Fields = format::StandbyContent;
  CanonicalReader in(bytes);
  StandbyRow row;
  if (!in.OneOf(Fields::kModeFieldNumber, ClusterMode::kActive, ClusterMode::kFenced,
                row.state.mode)) {
    return std::nullopt;
  }
  row.state.version = in.Number(Fields::kVersionFieldNumber);
  row.state.link = in.Bytes(Fields::kLinkFieldNumber);
  row.number_offset = in.Number(Fields::kNumberOffsetFieldNumber);
  const bool is_valid =
      in.Done() && row.state.version > 0 && row.number_offset <= kRowNumberMax / 2;
  return is_valid ? std::optional(row) : std::nullopt;
}

void AppendChange(const KeyRowView& change, std::string* data) {
  ByteCount size;
  WriteChange(change, &size);
  CanonicalWriter(data).Message(format::StandbyData::kChangesFieldNumber, size.size());
  WriteChange(change, data);
}

std::optional<KeyRowView> ChangeReader::Next() {
  using Fields = format::StandbyData::Change;
  while (in_.Done() && next_piece_ < pieces_->size()) {
    in_ = CanonicalReader((*pieces_)[next_piece_++]);
  }
  if (in_.Done() || has_failed_) return std::nullopt;
  CanonicalReader fields(in_.Bytes(format::StandbyData::kChangesFieldNumber));
  KeyRowView change;
  change.key = fields.Bytes(Fields::kKeyFieldNumber);
  change.create_revision = {fields.Number(Fields::kCreateRevisionFieldNumber)};
  change.version = fields.Number(Fields::kVersionFieldNumber);
  change.value = fields.Bytes(Fields::kValueFieldNumber);
  change.lease = {fields.Number(Fields::kLeaseFieldNumber)};
  change.id.revision = {fields.Number(Fields::kRevisionFieldNumber)};
  has_failed_ = !fields.Done() || !IsPossible(change);
  return has_failed_ ? std::nullopt : std::optional(change);
}

PutsSize SizeOfPuts(const StandbyCommand& command) {
  PutsSize size;
  if (command.action != StandbyCommand::Action::kApply &&
      command.action != StandbyCommand::Action::kStage) {
    return size;
  }
  const std::vector<std::string_view> pieces = {command.data};
  ChangeReader changes(&pieces);
  while (const std::optional<KeyRowView> change = changes.Next()) {
    if (change->version == 0) continue;
    ++size.count;
    size.key_bytes += change->key.size();
  }
  return size;
}

std::string EncodeKeys(const std::vector<std::string>& keys) {
  std::string data;
  for (const std::string& key : keys) {
    CanonicalWriter(&data).Present(format::StandbyData::kKeysFieldNumber, key);
  }
  return data;
}

std::optional<std::vector<std::string_view>> DecodeKeys(std::string_view data) {
  CanonicalReader in(data);
  std::vector<std::string_view> keys;
  while (const auto key = in.Present(format::StandbyData::kKeysFieldNumber)) keys.push_back(*key);
  return in.Done() ? std::optional(std::move(keys)) : std::nullopt;
}

std::string EncodeLeases(const std::vector<GrantLease>& leases) {
  std::string data;
  for (const auto& [lease, time_to_live, owner] : leases) {
    std::string bytes;
    CanonicalWriter(&bytes)
        .Number(format::GrantLease::kLeaseFieldNumber, lease.value)
        .Number(format::GrantLease::kTimeToLiveNsFieldNumber,
                static_cast<std::uint64_t>(time_to_live.ns))
        .Number(format::GrantLease::kOwnerFieldNumber, owner);
    CanonicalWriter(&data).Present(format::StandbyData::kLeasesFieldNumber, bytes);
  }
  return data;
}

std::optional<std::vector<GrantLease>> DecodeLeases(std::string_view data) {
  CanonicalReader in(data);
  std::vector<GrantLease> leases;
  while (const auto bytes = in.Present(format::StandbyData::kLeasesFieldNumber)) {
    CanonicalReader fields(*bytes);
    GrantLease& added = leases.emplace_back();
    added.lease = {fields.Number(format::GrantLease::kLeaseFieldNumber)};
    added.time_to_live = {
        static_cast<std::int64_t>(fields.Number(format::GrantLease::kTimeToLiveNsFieldNumber))};
    added.owner = fields.Number(format::GrantLease::kOwnerFieldNumber);
    if (!fields.Done() || added.lease == LeaseId() || added.time_to_live < Duration()) {
      return std::nullopt;
    }
  }
  return in.Done() ? std::optional(std::move(leases)) : std::nullopt;
}

std::string EncodeUsersAndRoles(const AuthRows& rows) {
  using Fields = format::StandbyData::Row;
  std::string data;
  for (const Row& row : ToRows(AuthRows{rows.state, rows.users, rows.roles})) {
    std::string bytes;
    CanonicalWriter(&bytes)
        .Number(Fields::kIdFieldNumber, row.id)
        .Bytes(Fields::kContentFieldNumber, row.content);
    CanonicalWriter(&data).Present(format::StandbyData::kAuthRowsFieldNumber, bytes);
  }
  return data;
}

std::optional<AuthRows> DecodeUsersAndRoles(std::string_view data) {
  using Fields = format::StandbyData::Row;
  CanonicalReader in(data);
  AuthRows rows;
  while (const auto bytes = in.Present(format::StandbyData::kAuthRowsFieldNumber)) {
    CanonicalReader fields(*bytes);
    Row row;
    row.id = fields.Number(Fields::kIdFieldNumber);
    row.content = fields.Bytes(Fields::kContentFieldNumber);
    if (!fields.Done() || row.id < kKeyRowsEnd || !ReadAuthRow(row, rows)) return std::nullopt;
  }
  const bool is_valid = in.Done() && rows.tokens.empty() && rows.alarms.empty();
  return is_valid ? std::optional(std::move(rows)) : std::nullopt;
}

}  // namespace lockstep::kv
