// The requests that a replica accepts, and its replies.

#ifndef LOCKSTEP_CORE_REQUEST_H_
#define LOCKSTEP_CORE_REQUEST_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/bytes.h"
#include "core/kv/types.h"
#include "core/raft/membership.h"
#include "core/raft/membership_change.h"
#include "core/reason.h"
#include "core/request_limits.h"
#include "core/types.h"

namespace lockstep {

// Transfers leadership to `target`, or to the most suitable voter if `target` is 0.
struct TransferLeadership {
  NodeId target;
};

using RequestBody =
    std::variant<kv::OpenSession, kv::Transact, Read, raft::MembershipChange, TransferLeadership,
                 kv::CloseSession, kv::Compact, kv::GrantLease, kv::RevokeLease, kv::RenewLease,
                 kv::AuthChange, kv::LogIn, kv::RenewToken, kv::SetAlarm, kv::StandbyCommand>;

// What a request takes while it is in flight (core/admission/cost.h).
struct Cost {
  std::uint64_t log_bytes = 0;
  std::uint64_t work = 0;        // of applying it, in the units of ReplicaConfig::slice_units
  bool returns_values = false;   // so it needs memory for its response
  bool depends_on_data = false;  // admission adds the work for the keys that it affects
};

struct Request {
  RequestId id;
  // The replica replies by this time, with Reason::kTimedOut if it has no outcome yet.
  Instant deadline = Instant::Never();
  RequestBody body;
  // If true, a follower forwards a command to the leader. Otherwise it refuses with the leader's ID.
  bool forwards = false;
  // If true, the request waits out an election or a leadership transfer, up to its deadline, instead of being refused.
  // A command also needs `forwards` for that.
  bool waits_for_leader = false;
  // A request of any kind gets a Reason if these credentials do not permit it.
  kv::Credentials credentials = {};
  // Identifies the connection, which gets a share of the capacity. If it is not 0, a read that needs ReplicaConfig::large_read_bytes or more counts against
  // that client's share of memory until Replica::ResponseTaken(). Its reply has `is_counted` set.
  std::uint64_t client = 0;
  // Replaces `deadline`, if it is later, once a read has started.
  Instant running_deadline = {};
  // The driver encodes the whole response to this write at once, which takes several copies of it.
  bool is_buffered = false;
  // If not empty, this replaces the content of a kv::Transact body, so that a driver can check, encode and free the
  // transaction on another thread. It is kv::EncodeCommand() of `credentials` and a command that has passed Check().
  // The replica refuses it if it needs a higher cluster version.
  Bytes encoded = {};
  // CostOf() the body, before it was encoded. If it is not set, admission computes it.
  std::optional<Cost> cost = {};
  // It is a later step of a client's call, which counts only once towards its user's rate.
  bool continues_call = false;
};

// What a request waits for before it can proceed.
enum class WaitReason : std::uint8_t {
  kNone,  // at most for its turn
  // Requests in flight hold its client's share of the member's capacity, or all of it.
  kPendingRequests,
  kResponseMemory,
  kWork,
  kLogShare,
  // The log takes no such command now.
  kCommit,    // too many entries are not committed
  kApplying,  // its memory is uncertain until earlier entries are applied
  kCheckpoint,
  // The member is not ready.
  kFirstLeader,  // which sets the cluster version, or skips revisions after a restore
  kTransfer,     // of leadership
  kMemberList,   // which may not describe this member yet
};
// For metrics and logs.
inline constexpr std::array kWaitReasonNames = {
    "turn",       "pending-requests", "response-memory", "work",         "log-share",
    "commit",     "applying",         "checkpoint",      "first-leader", "leadership-transfer",
    "member-list"};
static_assert(kWaitReasonNames.size() == static_cast<std::size_t>(WaitReason::kMemberList) + 1);
inline const char* Name(WaitReason reason) {
  return kWaitReasonNames[static_cast<std::size_t>(reason)];
}

// Where a request spends its time.
enum class RequestPhase : std::uint8_t {
  kQueue,        // waiting for its turn, or for memory
  kReplication,  // waiting for a leader or for other members
  kSync,         // waiting for this member's log or checkpoint
  kApply,        // being executed, or waiting for the execution of others
  kLoad,         // waiting for values from the disk
  kSend,         // being encoded, and read by the client
};

constexpr RequestPhase PhaseOf(WaitReason reason) {
  return reason <= WaitReason::kLogShare     ? RequestPhase::kQueue
         : reason == WaitReason::kApplying   ? RequestPhase::kApply
         : reason == WaitReason::kCheckpoint ? RequestPhase::kSync
                                             : RequestPhase::kReplication;
}

// How the replica established that its state was fresh enough for a read.
enum class ReadPath : std::uint8_t {
  kQuorum = 1,  // a quorum has confirmed this leader
  kForwarded,   // this follower got a read index from the leader
  kLease,       // this leader's lease
  kLocal,       // the applied state, within the staleness bound if there is one
};

struct ReadResult {
  Revision revision;                              // of the store when it was read
  std::vector<std::optional<kv::KeyValue>> keys;  // in the order of the request
  ReadPath path = ReadPath::kQuorum;
  // The following fields are set only if the read requested them.
  std::vector<kv::SessionInfo> sessions = {};  // by ID; a session deduplicates a client's retries
  kv::RangeResult range = {};
  kv::TransactionResult transaction = {};
  std::vector<kv::LeaseInfo> leases = {};  // by expiry time, ascending
  ClusterTime now = {};                    // approximate; for computing the remaining TTL of leases
  kv::AuthInfo auth = {};
};

// Returns the total size of the result's keys and values.
std::uint64_t PayloadOf(const ReadResult& result);

// The change is committed, and no joint configuration is in force any more.
struct MembershipChanged {
  raft::MembershipAt membership;
  NodeId added;  // the ID of the added member, even if it was a member already; otherwise 0
};

// This node has stepped down. `target` is probably, but not certainly, the new leader.
struct LeadershipTransferred {
  NodeId target;
};

// Texts of refusals by a member that cannot serve its local state.
inline constexpr char kStateUnconfirmed[] =
    "this member needs a leader to confirm that its data is complete: start a majority of the "
    "members or, if the majority is lost, stop this member and run 'lockstepctl recover'";

inline constexpr char kDiskStalled[] = "this member's disk is stalled: use another member";

inline constexpr char kDataInconsistent[] =
    "the members' data is inconsistent, so reads and writes are refused: run 'lockstepctl doctor'";

// Why a request was not served.
struct Refusal {
  Reason reason = Reason::kTimedOut;
  NodeId leader = {};     // if IsForAnotherMember(); 0 if unknown
  std::string text = {};  // human-readable; may be empty if the reason has a fixed text
};

struct Reply {
  RequestId id;
  std::variant<kv::CommandResult, ReadResult, Refusal, MembershipChanged, LeadershipTransferred>
      result;
  // If true, the reply counts against the memory budget of reads, and Replica::ResponseTaken() must follow.
  bool is_counted = false;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REQUEST_H_
