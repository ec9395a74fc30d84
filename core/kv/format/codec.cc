#include "core/kv/codec.h"

#include <cstddef>
#include <cstdint>
#include <limits>
#include <utility>
#include <variant>

#include "core/assert.h"
#include "core/kv/format/digest.h"
#include "core/kv/migrate/encoded_version.h"
#include "core/kv/snapshot.pb.h"

namespace lockstep::kv {
namespace {

// Protobuf's own limit.
constexpr std::size_t kMessageBytesMax = std::numeric_limits<int>::max();

constexpr std::size_t kIdBytes = 8;
constexpr std::size_t kLengthBytes = 4;
constexpr std::size_t kChecksumBytes = 8;

// Types to and from their messages. Taking a message apart moves its strings out of it, and fails
// on what no message of this version says.

void Fill(format::KeyValue& out, const KeyValue& key_value) {
  out.set_key(key_value.key);
  out.set_value(key_value.value.view().data(), key_value.value.size());
  out.set_create_revision(key_value.create_revision.value);
  out.set_mod_revision(key_value.mod_revision.value);
  out.set_version(key_value.version);
  out.set_lease(key_value.lease.value);
}

bool Take(format::KeyValue& in, KeyValue& key_value) {
  key_value.key = std::move(*in.mutable_key());
  key_value.value = std::move(*in.mutable_value());
  key_value.create_revision = Revision{in.create_revision()};
  key_value.mod_revision = Revision{in.mod_revision()};
  key_value.version = in.version();
  key_value.lease = LeaseId{in.lease()};
  return true;
}

void Fill(format::Reply& out, const TransactionResult& reply);
bool Take(format::Reply& in, TransactionResult& reply);

void Fill(format::OperationResult& out, format::OperationKind kind,
          const std::optional<KeyValue>& key_value) {
  out.set_kind(kind);
  if (key_value.has_value()) Fill(*out.mutable_key_value(), *key_value);
}

void Fill(format::OperationResult& out, const OperationResult& result) {
  if (const auto* get = std::get_if<GetResult>(&result)) {
    Fill(out, format::OPERATION_GET, get->found);
  } else if (const auto* put = std::get_if<PutResult>(&result)) {
    Fill(out, format::OPERATION_PUT, put->previous);
  } else if (const auto* removal = std::get_if<DeleteResult>(&result)) {
    Fill(out, format::OPERATION_DELETE, removal->previous);
  } else if (const auto* range = std::get_if<RangeResult>(&result)) {
    out.set_kind(format::OPERATION_RANGE);
    for (const KeyValue& each : range->found) Fill(*out.add_key_values(), each);
    out.set_more(range->more);
    out.set_count(range->count);
  } else if (const auto* range_removal = std::get_if<DeleteRangeResult>(&result)) {
    out.set_kind(format::OPERATION_DELETE_RANGE);
    for (const KeyValue& each : range_removal->previous) Fill(*out.add_key_values(), each);
    out.set_count(range_removal->deleted);
  } else {
    out.set_kind(format::OPERATION_NESTED);
    Fill(*out.mutable_nested(), std::get<NestedResult>(result).result.front());
  }
}

bool Take(format::OperationResult& in, OperationResult& result) {
  std::optional<KeyValue> key_value;
  if (in.has_key_value() && !Take(*in.mutable_key_value(), key_value.emplace())) return false;
  std::vector<KeyValue> key_values(static_cast<std::size_t>(in.key_values_size()));
  for (std::size_t i = 0; i < key_values.size(); ++i) {
    Take(*in.mutable_key_values(static_cast<int>(i)), key_values[i]);
  }
  switch (in.kind()) {
    case format::OPERATION_GET:
      result = GetResult{std::move(key_value)};
      return true;
    case format::OPERATION_PUT:
      result = PutResult{std::move(key_value)};
      return true;
    case format::OPERATION_DELETE:
      result = DeleteResult{std::move(key_value)};
      return true;
    case format::OPERATION_RANGE:
      result = RangeResult{std::move(key_values), in.more(), in.count()};
      return true;
    case format::OPERATION_DELETE_RANGE:
      result = DeleteRangeResult{in.count(), std::move(key_values)};
      return true;
    case format::OPERATION_NESTED:
      return Take(*in.mutable_nested(), result.emplace<NestedResult>().result.emplace_back());
    default:
      return false;
  }
}

void Fill(format::SessionRow& out, const SessionRow& row) {
  out.set_version(EncodedVersionOf(row));
  out.set_id(row.id.value);
  out.set_time_to_live_ns(row.time_to_live.ns);
  out.set_last_used(row.last_used.value);
  out.set_acknowledged(row.acknowledged);
  for (const auto& [sequence, reply] : row.replies) {
    format::Reply& saved = *out.add_replies();
    saved.set_sequence(sequence);
    Fill(saved, reply);
  }
  for (const std::uint64_t sequence : row.forgotten) out.add_forgotten(sequence);
  out.set_owner(row.owner);
  out.set_user(row.user);
}

void Fill(format::Reply& out, const TransactionResult& reply) {
  out.set_succeeded(reply.succeeded);
  out.set_revision(reply.revision.value);
  for (const OperationResult& result : reply.results) Fill(*out.add_results(), result);
}

bool Take(format::Reply& in, TransactionResult& reply) {
  reply.succeeded = in.succeeded();
  reply.revision = Revision{in.revision()};
  if (static_cast<std::size_t>(in.results_size()) > kCommandOperationsMax) return false;
  reply.results.reserve(static_cast<std::size_t>(in.results_size()));
  for (format::OperationResult& result : *in.mutable_results()) {
    if (!Take(result, reply.results.emplace_back())) return false;
  }
  return true;
}

bool Take(format::SessionRow& in, SessionRow& row) {
  row.id = SessionId{in.id()};
  row.time_to_live = Duration{in.time_to_live_ns()};
  row.last_used = ClusterTime{in.last_used()};
  row.acknowledged = in.acknowledged();
  // The map puts them in order: Parse() finds those that were in another one, or twice there.
  for (format::Reply& reply : *in.mutable_replies()) {
    const auto last =
        row.replies.emplace_hint(row.replies.end(), reply.sequence(), TransactionResult());
    if (!Take(reply, last->second)) return false;
  }
  row.forgotten.insert(in.forgotten().begin(), in.forgotten().end());
  row.owner = std::move(*in.mutable_owner());
  row.user = std::move(*in.mutable_user());
  return in.version() == EncodedVersionOf(row);
}

struct Header {
  Summary summary;
  raft::MembershipAt membership;
  std::uint64_t rows = 0;
};

void Fill(format::SnapshotHeader& out, const Header& header) {
  const Summary& summary = header.summary;
  out.set_version(kSnapshotVersion);
  out.set_applied_index(summary.applied_index.value);
  out.set_applied_term(summary.applied_term.value);
  out.set_time(summary.time.value);
  out.set_revision(summary.revision.value);
  out.set_digest(summary.digest);
  out.set_membership_index(header.membership.index.value);
  out.set_membership(raft::EncodeMembership(header.membership.membership));
  out.set_rows(header.rows);
}

bool Take(const format::SnapshotHeader& in, Header& header) {
  if (in.version() != kSnapshotVersion) return false;
  header.summary.applied_index = Index{in.applied_index()};
  header.summary.applied_term = Term{in.applied_term()};
  header.summary.time = ClusterTime{in.time()};
  header.summary.revision = Revision{in.revision()};
  header.summary.digest = in.digest();
  header.rows = in.rows();
  std::optional<raft::Membership> membership = raft::DecodeMembership(in.membership());
  if (!membership.has_value()) return false;
  header.membership = {Index{in.membership_index()}, *std::move(membership)};
  return true;
}

template <class Message, class Value>
void Append(std::string& out, Message& scratch, const Value& value) {
  scratch.Clear();
  Fill(scratch, value);
  CORE_ASSERT(scratch.ByteSizeLong() <= kMessageBytesMax);
  CORE_ASSERT(scratch.AppendToString(&out));
}

// Whether `bytes` are what Append() makes of a value, which is then `value`. Comparing with the
// value's own bytes refuses what protobuf overlooks: unknown fields, fields that come twice or in
// another order, padded numbers.
template <class Message, class Value>
bool Parse(std::string_view bytes, Message& scratch, Value& value) {
  if (bytes.size() > kMessageBytesMax) return false;
  if (!scratch.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return false;
  if (!Take(scratch, value)) return false;
  std::string again;
  again.reserve(bytes.size());
  Append(again, scratch, value);
  return again == bytes;
}

// Little-endian, over the bytes [at, at + size).
void WriteNumber(std::string& out, std::size_t at, std::uint64_t number, std::size_t size) {
  for (std::size_t i = 0; i < size; ++i) {
    out[at + i] = static_cast<char>(static_cast<unsigned char>(number >> (8 * i)));
  }
}

std::uint64_t NumberFrom(std::string_view bytes) {
  std::uint64_t number = 0;
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    number |= std::uint64_t{static_cast<unsigned char>(bytes[i])} << (8 * i);
  }
  return number;
}

template <class Message, class Value>
void AppendRecord(std::string& out, Message& scratch, const Value& value) {
  const std::size_t start = out.size();
  out.append(kLengthBytes, '\0');
  Append(out, scratch, value);
  WriteNumber(out, start, out.size() - start - kLengthBytes, kLengthBytes);
}

// The next record of `bytes`, which moves past it.
template <class Message, class Value>
bool TakeRecord(std::string_view& bytes, Message& scratch, Value& value) {
  if (bytes.size() < kLengthBytes) return false;
  const std::uint64_t size = NumberFrom(bytes.substr(0, kLengthBytes));
  bytes.remove_prefix(kLengthBytes);
  if (bytes.size() < size) return false;
  const std::string_view record = bytes.substr(0, size);
  bytes.remove_prefix(size);
  return Parse(record, scratch, value);
}

void AppendRows(std::string& out, const Image& image) {
  format::SnapshotHeader scratch;
  AppendRecord(
      out, scratch,
      Header{.summary = image.summary, .membership = image.membership, .rows = image.rows.size()});
  std::size_t bytes = out.size() + kChecksumBytes;
  for (const Row& row : image.rows) bytes += kIdBytes + kLengthBytes + row.content.size();
  out.reserve(bytes);
  for (const Row& row : image.rows) {
    CORE_ASSERT(row.content.size() <= kMessageBytesMax);
    const std::size_t start = out.size();
    out.append(kIdBytes + kLengthBytes, '\0');
    WriteNumber(out, start, row.id, kIdBytes);
    WriteNumber(out, start + kIdBytes, row.content.size(), kLengthBytes);
    out.append(row.content);
  }
}

bool TakeRows(std::string_view& bytes, const Header& header, std::vector<Row>& rows) {
  // What is left bounds how many there can be, whatever a damaged header says.
  if (header.rows > bytes.size() / (kIdBytes + kLengthBytes)) return false;
  rows.reserve(header.rows);
  for (std::uint64_t i = 0; i < header.rows; ++i) {
    if (bytes.size() < kIdBytes + kLengthBytes) return false;
    const std::uint64_t id = NumberFrom(bytes.substr(0, kIdBytes));
    const std::uint64_t size = NumberFrom(bytes.substr(kIdBytes, kLengthBytes));
    bytes.remove_prefix(kIdBytes + kLengthBytes);
    if (bytes.size() < size) return false;
    rows.push_back({id, std::string(bytes.substr(0, size))});
    bytes.remove_prefix(size);
  }
  return true;
}

}  // namespace

std::string EncodeImage(const Image& image) {
  std::string bytes;
  AppendRows(bytes, image);
  const std::uint64_t checksum = ChecksumOf(bytes);
  bytes.append(kChecksumBytes, '\0');
  WriteNumber(bytes, bytes.size() - kChecksumBytes, checksum, kChecksumBytes);
  return bytes;
}

std::optional<Image> DecodeImage(std::string_view bytes) {
  if (bytes.size() < kChecksumBytes) return std::nullopt;
  const std::string_view checksum = bytes.substr(bytes.size() - kChecksumBytes);
  bytes.remove_suffix(kChecksumBytes);
  if (NumberFrom(checksum) != ChecksumOf(bytes)) return std::nullopt;

  format::SnapshotHeader scratch;
  Header header;
  if (!TakeRecord(bytes, scratch, header)) return std::nullopt;
  Image image;
  if (!TakeRows(bytes, header, image.rows) || !bytes.empty()) return std::nullopt;
  image.summary = header.summary;
  image.membership = std::move(header.membership);
  return image;
}

std::string EncodeSessionRow(const SessionRow& row) {
  format::SessionRow scratch;
  std::string bytes;
  Append(bytes, scratch, row);
  return bytes;
}

std::optional<SessionRow> DecodeSessionRow(std::string_view bytes) {
  format::SessionRow scratch;
  SessionRow row;
  if (!Parse(bytes, scratch, row)) return std::nullopt;
  return row;
}

}  // namespace lockstep::kv
