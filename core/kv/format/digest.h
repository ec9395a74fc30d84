// Digests of rows. The digest of a state is the sum, mod 2^64, of a hash of every row in it and of
// its summary: sums do not depend on order, and a write costs one subtraction and one addition.
// The same numbers on every machine: replicas compare them, snapshots carry them.

#ifndef LOCKSTEP_CORE_KV_FORMAT_DIGEST_H_
#define LOCKSTEP_CORE_KV_FORMAT_DIGEST_H_

#include <cstdint>
#include <string_view>

#include "core/kv/format/tables.h"
#include "core/kv/types.h"

namespace lockstep::kv {

// Hashes a sequence of numbers and strings. Every step is a bijection of the state for a given
// input and of the input for a given state, so that two sequences of one shape that differ in a
// single number (or in eight bytes of a string) never collide; all others collide by chance.
// Against accidents, not against people who choose the rows.
class Hasher {
 public:
  // `domain` keeps hashes of different kinds of rows apart.
  explicit Hasher(std::uint64_t domain) { Number(domain); }

  Hasher& Number(std::uint64_t number) {
    const std::uint64_t mixed = state_ ^ (number * 0x9E3779B185EBCA87);
    state_ = ((mixed << 27) | (mixed >> 37)) * 0xC2B2AE3D27D4EB4F + 0x165667B19E3779F9;
    return *this;
  }
  Hasher& Text(std::string_view text);

  std::uint64_t Finish() const;

  // These let another process continue a hash.
  std::uint64_t state() const { return state_; }
  static Hasher Resume(std::uint64_t state) {
    Hasher hasher(0);
    hasher.state_ = state;
    return hasher;
  }

 private:
  std::uint64_t state_ = 0;
};

std::uint64_t DigestOf(const KeyRowView& row);
// Its two steps. The second reads neither row.key nor row.value.
std::uint64_t HashKeyAndValue(std::string_view key, std::string_view value);
std::uint64_t DigestOf(const KeyRowView& row, std::uint64_t key_and_value_hash);
inline std::uint64_t DigestOf(const KeyRow& row) { return DigestOf(ViewOf(row)); }
std::uint64_t DigestOf(const HistoryRow& row);
std::uint64_t DigestOf(const LeaseRow& row);
// Of a row of core/kv/auth/auth_rows.h, by its bytes.
std::uint64_t DigestOf(const Row& row);

// A session's digest is that of its own numbers plus one for its owner and one for each of its
// replies, kept or forgotten, so that saving a reply does not cost a walk over the others.
std::uint64_t DigestOfSession(SessionId id, Duration time_to_live, ClusterTime last_used,
                              std::uint64_t acknowledged);
std::uint64_t DigestOfReply(SessionId id, std::uint64_t sequence, const TransactionResult& reply);
std::uint64_t DigestOfForgotten(SessionId id, std::uint64_t sequence);
// 0 if neither is known.
std::uint64_t DigestOfOwner(SessionId id, std::string_view owner, std::string_view user);
std::uint64_t DigestOf(const SessionRow& row);

// The share of everything in `summary` but the digest itself. 0 before the first entry, so that
// the digest of the empty state is 0.
std::uint64_t DigestOf(const Summary& summary);

// 0 for the configuration that a cluster begins with: it is none of the log's doing.
std::uint64_t DigestOf(const raft::MembershipAt& membership);

// Of a whole state; what Summary::digest has to be.
std::uint64_t DigestOf(const Summary& summary, const raft::MembershipAt& membership,
                       const Contents& contents);

// Guards bytes in files and messages.
std::uint64_t ChecksumOf(std::string_view bytes);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_FORMAT_DIGEST_H_
