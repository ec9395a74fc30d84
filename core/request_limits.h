// What clients may ask for, and how a request that asks for more is told so.

#ifndef LOCKSTEP_CORE_REQUEST_LIMITS_H_
#define LOCKSTEP_CORE_REQUEST_LIMITS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/kv/types.h"
#include "core/types.h"

namespace lockstep {

// How much of what was committed a read shows, at least. Whatever it is, what a read shows was
// committed, and all keys are as of one moment.
enum class Consistency : std::uint8_t {
  // All that was committed, by whomever, before the replica got the request (ReadIndex, §6.4).
  kLinearizable = 1,
  // The same without asking a quorum, from a leader that holds a lease; as a linearizable read if
  // there is none. It may show less if a clock drifts more than raft::Config::clock_drift_ppm.
  kLease,
  // What this replica has applied, and never less than before, also across restarts. It needs no
  // leader, except until a restarted replica has replayed its log: then it is linearizable.
  kSerializable,
  // All that was committed `max_age` before the replica got the request.
  // The answer comes at once from a replica that has asked the leader within that time (or, as the
  // leader, has heard from a quorum), else as a linearizable read's.
  // It may show less if the replica's own clock drifts more than
  // raft::Config::clock_drift_ppm.
  kBoundedStaleness,
};

// "linearizable", "lease", "serializable", "bounded": what people write.
const char* Name(Consistency consistency);
std::optional<Consistency> ConsistencyNamed(std::string_view name);

struct Read {
  std::vector<std::string> keys;  // at least one, unless it is of something else
  Consistency consistency = Consistency::kLinearizable;
  Duration max_age{};  // of kBoundedStaleness, and above 0 then; else 0
  // Instead of keys, one of these.
  bool sessions = false;
  std::optional<kv::Range> range = {};
  std::optional<kv::Transaction> transaction = {};  // without puts and deletes
  bool leases = false;
  std::optional<LeaseId> lease = {};  // with its keys
  std::optional<kv::AuthQuery> auth = {};
  bool without_keys = false;                 // of `lease`
  std::optional<kv::Invocation> query = {};  // also instead of keys; its result is a transaction's
  // Unless 0, the caller can read the range in pages. It is refused as too large if its result takes more memory.
  std::uint64_t memory_bytes_max = 0;
  // The caller encodes the whole response at once, so a large result counts twice against memory limits.
  bool is_buffered = false;
};

// Checked before a command enters the log, so that nodes whose limits differ still apply the same
// entries alike. What an answer may cost is the same everywhere: kv::kReplyBytesMax.
struct Limits {
  std::uint64_t key_bytes_max = 4096;
  std::uint64_t value_bytes_max = 3 << 19;
  // Of conditions, of then-operations, of else-operations, and of keys in a read: each.
  std::uint64_t transaction_operations_max = 128;
  std::uint64_t request_bytes_max = 3 << 19;    // 1.5 MiB, as etcd's default
  std::uint64_t pending_requests_max = 10'000;  // accepted and not answered
};

// Leaves 1 MiB of kv::kCommandBytesMax for the encoding. A request that needs more is refused.
inline constexpr std::uint64_t kRequestBytesMaxMax = 15 << 20;

// Empty if requests within the limits can work, else which limit is too high, and the highest that
// works.
std::string Validate(const Limits& limits);

// How long a session may be asked to live without a command.
inline constexpr Duration kSessionTimeToLiveMax = Seconds(7 * 24 * 3600);

inline constexpr std::uint64_t kSessionOwnerBytesMax = 255;

// Empty if the request is within the limits and makes sense, else what is wrong with it, in words
// that name the limit.
std::string Check(const kv::OpenSession& request, const Limits& limits);
std::string Check(const kv::CloseSession& request, const Limits& limits);
std::string Check(const kv::Transact& request, const Limits& limits);
std::string Check(const kv::Compact& request, const Limits& limits);
std::string Check(const kv::GrantLease& request, const Limits& limits);
std::string Check(const kv::RevokeLease& request, const Limits& limits);
std::string Check(const kv::RenewLease& request, const Limits& limits);
std::string Check(const kv::AuthChange& request, const Limits& limits);
std::string Check(const kv::LogIn& request, const Limits& limits);
std::string Check(const kv::RenewToken& request, const Limits& limits);
std::string Check(const kv::SetAlarm& request, const Limits& limits);
std::string Check(const kv::StandbyCommand& request, const Limits& limits);
std::string Check(const Read& request, const Limits& limits);

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REQUEST_LIMITS_H_
