// The requests that a replica accepts, and its replies.

#ifndef LOCKSTEP_CORE_REQUEST_H_
#define LOCKSTEP_CORE_REQUEST_H_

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

struct Request {
  RequestId id;
  // The replica replies by this time, with Reason::kTimedOut if it has no outcome yet.
  Instant deadline = Instant::Never();
  std::variant<kv::OpenSession, kv::Transact, Read, raft::MembershipChange, TransferLeadership,
               kv::CloseSession, kv::Compact, kv::GrantLease, kv::RevokeLease, kv::RenewLease,
               kv::AuthChange, kv::LogIn, kv::RenewToken, kv::SetAlarm, kv::StandbyCommand>
      body;
  // If true, a follower forwards a command to the leader. Otherwise it refuses with the leader's ID.
  bool forwards = false;
  // If true, the request waits out an election or a leadership transfer, up to its deadline, instead of being refused.
  // A command also needs `forwards` for that.
  bool waits_for_leader = false;
  // A request of any kind gets a Reason if these credentials do not permit it.
  kv::Credentials credentials = {};
  // Identifies the connection. If it is not 0, a read that needs ReplicaConfig::large_read_bytes or more counts against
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
};

// Where a request spends its time.
enum class RequestPhase : std::uint8_t {
  kQueue,        // waiting for its turn, or for memory
  kReplication,  // waiting for a leader or for other members
  kSync,         // waiting for this member's log or checkpoint
  kApply,        // being executed, or waiting for the execution of others
  kLoad,         // waiting for values from the disk
  kSend,         // being encoded, and read by the client
};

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
