#include "core/kv/format/digest.h"

#include <bit>
#include <cstddef>
#include <cstring>
#include <variant>

namespace lockstep::kv {
namespace {

enum Domain : std::uint64_t {
  kKeyRow = 1,
  kSession,
  kReply,
  kSummary,
  kChecksum,
  kMembership,
  kForgotten,
  kOwner,
  kHistory,
  kLease,
  kOtherRow,
  kSessionUser
};

// The first `size` of eight bytes as a little-endian number, on every machine.
std::uint64_t WordAt(const char* bytes, std::size_t size) {
  if constexpr (std::endian::native == std::endian::little) {
    std::uint64_t word = 0;
    std::memcpy(&word, bytes, size);
    return word;
  }
  std::uint64_t word = 0;
  for (std::size_t i = 0; i < size; ++i) {
    word |= std::uint64_t{static_cast<unsigned char>(bytes[i])} << (8 * i);
  }
  return word;
}

void AddRevisions(Hasher& hasher, const KeyRowView& row) {
  hasher.Number(row.create_revision.value).Number(row.id.revision.value).Number(row.version);
}

// Stored digests of keys without a lease do not cover that field.
void AddLease(Hasher& hasher, LeaseId lease) {
  if (lease != LeaseId()) hasher.Number(lease.value);
}

void Add(Hasher& hasher, const KeyValue& key_value) {
  hasher.Text(key_value.key).Text(key_value.value);
  AddRevisions(hasher, ViewOf({{key_value.mod_revision, 0}, key_value}));
  AddLease(hasher, key_value.lease);
}

void Add(Hasher& hasher, const std::vector<KeyValue>& key_values) {
  hasher.Number(key_values.size());
  for (const KeyValue& key_value : key_values) Add(hasher, key_value);
}

void Add(Hasher& hasher, const TransactionResult& result);

void Add(Hasher& hasher, const std::optional<KeyValue>& key_value) {
  hasher.Number(key_value.has_value() ? 1 : 0);
  if (key_value.has_value()) Add(hasher, *key_value);
}

void Add(Hasher& hasher, const OperationResult& result) {
  hasher.Number(result.index());
  if (const auto* get = std::get_if<GetResult>(&result)) Add(hasher, get->found);
  if (const auto* put = std::get_if<PutResult>(&result)) Add(hasher, put->previous);
  if (const auto* removal = std::get_if<DeleteResult>(&result)) Add(hasher, removal->previous);
  if (const auto* range = std::get_if<RangeResult>(&result)) {
    Add(hasher, range->found);
    hasher.Number(range->more ? 1 : 0).Number(range->count);
  }
  if (const auto* removal = std::get_if<DeleteRangeResult>(&result)) {
    Add(hasher, removal->previous);
    hasher.Number(removal->deleted);
  }
  if (const auto* nested = std::get_if<NestedResult>(&result)) {
    for (const TransactionResult& each : nested->result) Add(hasher, each);
  }
}

void Add(Hasher& hasher, const TransactionResult& result) {
  hasher.Number(result.succeeded ? 1 : 0)
      .Number(result.revision.value)
      .Number(result.results.size());
  for (const OperationResult& each : result.results) Add(hasher, each);
}

}  // namespace

Hasher& Hasher::Text(std::string_view text) {
  Number(text.size());
  const char* next = text.data();
  std::size_t left = text.size();
  for (; left >= 8; next += 8, left -= 8) Number(WordAt(next, 8));
  if (left > 0) Number(WordAt(next, left));
  return *this;
}

// SplitMix64's finisher: every bit of the state reaches every bit of the hash.
std::uint64_t Hasher::Finish() const {
  std::uint64_t hash = state_;
  hash = (hash ^ (hash >> 30)) * 0xBF58476D1CE4E5B9;
  hash = (hash ^ (hash >> 27)) * 0x94D049BB133111EB;
  return hash ^ (hash >> 31);
}

std::uint64_t DigestOf(const KeyRowView& row) {
  return DigestOf(row, HashKeyAndValue(row.key, row.value));
}

std::uint64_t HashKeyAndValue(std::string_view key, std::string_view value) {
  return Hasher(kKeyRow).Text(key).Text(value).state();
}

std::uint64_t DigestOf(const KeyRowView& row, std::uint64_t key_and_value_hash) {
  Hasher hasher = Hasher::Resume(key_and_value_hash);
  AddRevisions(hasher, row);
  hasher.Number(row.id.sub);
  AddLease(hasher, row.lease);
  return hasher.Finish();
}

std::uint64_t DigestOf(const HistoryRow& row) {
  Hasher hasher(kHistory);
  hasher.Number(row.compacted.value).Number(row.sweep);
  if (row.erased_carry != 0) hasher.Number(row.erased_carry);  // stored digests do not cover a 0
  if (row.awaits_skip) hasher.Number(0);
  return hasher.Finish();
}

std::uint64_t DigestOf(const LeaseRow& row) {
  Hasher hasher(kLease);
  if (row.owner != 0) hasher.Number(row.owner);
  return hasher.Number(row.number.value)
      .Number(row.lease.value)
      .Number(static_cast<std::uint64_t>(row.time_to_live.ns))
      .Number(row.renewed.value)
      .Finish();
}

std::uint64_t DigestOf(const Row& row) {
  return Hasher(kOtherRow).Number(row.id).Text(row.content).Finish();
}

std::uint64_t DigestOfSession(SessionId id, Duration time_to_live, ClusterTime last_used,
                              std::uint64_t acknowledged) {
  return Hasher(kSession)
      .Number(id.value)
      .Number(static_cast<std::uint64_t>(time_to_live.ns))
      .Number(last_used.value)
      .Number(acknowledged)
      .Finish();
}

std::uint64_t DigestOfReply(SessionId id, std::uint64_t sequence, const TransactionResult& reply) {
  Hasher hasher(kReply);
  hasher.Number(id.value).Number(sequence);
  Add(hasher, reply);
  return hasher.Finish();
}

std::uint64_t DigestOfForgotten(SessionId id, std::uint64_t sequence) {
  return Hasher(kForgotten).Number(id.value).Number(sequence).Finish();
}

std::uint64_t DigestOfOwner(SessionId id, std::string_view owner, std::string_view user) {
  return (owner.empty() ? 0 : Hasher(kOwner).Number(id.value).Text(owner).Finish()) +
         (user.empty() ? 0 : Hasher(kSessionUser).Number(id.value).Text(user).Finish());
}

std::uint64_t DigestOf(const SessionRow& row) {
  std::uint64_t digest =
      DigestOfSession(row.id, row.time_to_live, row.last_used, row.acknowledged) +
      DigestOfOwner(row.id, row.owner, row.user);
  for (const std::uint64_t sequence : row.forgotten) digest += DigestOfForgotten(row.id, sequence);
  for (const auto& [sequence, reply] : row.replies) {
    digest += DigestOfReply(row.id, sequence, reply);
  }
  return digest;
}

std::uint64_t DigestOf(const Summary& summary) {
  if (summary.applied_index == Index()) return 0;
  return Hasher(kSummary)
      .Number(summary.applied_index.value)
      .Number(summary.applied_term.value)
      .Number(summary.time.value)
      .Number(summary.revision.value)
      .Finish();
}

std::uint64_t DigestOf(const raft::MembershipAt& membership) {
  if (membership.index == Index()) return 0;
  return Hasher(kMembership)
      .Number(membership.index.value)
      .Text(raft::EncodeMembership(membership.membership))
      .Finish();
}

std::uint64_t DigestOf(const Summary& summary, const raft::MembershipAt& membership,
                       const Contents& contents) {
  std::uint64_t digest = DigestOf(summary) + DigestOf(membership);
  for (const KeyRow& row : contents.keys) digest += DigestOf(row);
  for (const SessionRow& row : contents.sessions) digest += DigestOf(row);
  if (contents.history.has_value()) digest += DigestOf(*contents.history);
  for (const LeaseRow& row : contents.leases) digest += DigestOf(row);
  for (const Row& row : ToRows(contents.auth)) digest += DigestOf(row);
  for (const Row& row : contents.standby) digest += DigestOf(row);
  return digest;
}

std::uint64_t ChecksumOf(std::string_view bytes) { return Hasher(kChecksum).Text(bytes).Finish(); }

}  // namespace lockstep::kv
