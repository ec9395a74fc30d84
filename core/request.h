// What a replica can be asked for, and how it answers.

#ifndef LOCKSTEP_CORE_REQUEST_H_
#define LOCKSTEP_CORE_REQUEST_H_

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/kv/types.h"
#include "core/raft/membership.h"
#include "core/raft/membership_change.h"
#include "core/request_limits.h"
#include "core/types.h"

namespace lockstep {

// Asks the leader to hand leadership to `target`, or to the best voter for it if that is 0.
struct TransferLeadership {
  NodeId target;
};

struct Request {
  RequestId id;
  // The reply comes by then, if only to say that it is not known what happened.
  Instant deadline = Instant::Never();
  std::variant<kv::OpenSession, kv::Transact, Read, raft::MembershipChange, TransferLeadership,
               kv::CloseSession, kv::Compact, kv::GrantLease, kv::RevokeLease, kv::RenewLease,
               kv::AuthChange, kv::LogIn, kv::RenewToken, kv::SetAlarm>
      body;
  // A member that does not lead passes a command on to the leader. Else the client is told who leads.
  bool forwards = false;
  // Within its deadline, it waits out an election or a leadership transfer instead of being refused. A
  // command needs `forwards` for that.
  bool waits_for_leader = false;
  // A request of any kind that they do not permit gets a kv::CommandError.
  kv::Credentials credentials = {};
  // Identifies the connection. If it is not 0, a large read counts against that client's share until
  // Replica::ResponseTaken().
  std::uint64_t client = 0;
  // If this is later than `deadline`, it takes its place once a read has started.
  Instant running_deadline = {};
};

// What vouches for the answer to a read.
enum class ReadPath : std::uint8_t {
  kQuorum = 1,  // a quorum has confirmed this leader
  kForwarded,   // the leader has named an index to this follower
  kLease,       // this leader's lease
  kLocal,       // what this replica had applied, and knew the age of if that matters
};

struct ReadResult {
  Revision revision;                              // of the store when it was read
  std::vector<std::optional<kv::KeyValue>> keys;  // in the order of the request
  ReadPath path = ReadPath::kQuorum;
  // If they were asked for.
  std::vector<kv::SessionInfo> sessions = {};  // by id
  kv::RangeResult range = {};
  kv::TransactionResult transaction = {};
  std::vector<kv::LeaseInfo> leases = {};  // the one that ends first comes first
  ClusterTime now = {};                    // about, for whoever compares it with when leases end
  kv::AuthInfo auth = {};
};

// The bytes of its keys and values.
std::uint64_t PayloadOf(const ReadResult& result);

// The change is committed, and no joint configuration is in force any more.
struct MembershipChanged {
  raft::MembershipAt membership;
  NodeId added;  // the id of the member that was asked for, also if it was one already; else 0
};

// This node leads no more. That `target` does is likely and not certain.
struct LeadershipTransferred {
  NodeId target;
};

// Why a request was not served. Each says what is certain.
enum class RefusalKind : std::uint8_t {
  kNotLeader = 1,  // certainly not done; `leader` may know better
  kOverloaded,     // certainly not done; worth trying later
  kInvalid,        // certainly not done, and never will be; `text` names what is wrong
  kDropped,        // certainly not done: another leader's entry took its place in the log
  kUnknown,        // it may have happened, or may yet
  kNotReady,       // certainly not done; `text` says what the cluster must do first
  kNoSpace,        // certainly not done: it adds data, and there is no room for more
};

// Why a member does not serve its own state (core/replica/replay.h).
inline constexpr char kStateUnconfirmed[] =
    "this member needs a leader to confirm that its data is complete: start a majority of the "
    "members or, if the majority is lost, stop this member and run 'lockstepctl recover'";

inline constexpr char kDiskStalled[] = "this member's disk is stalled: use another member";

struct Refusal {
  RefusalKind kind = RefusalKind::kUnknown;
  NodeId leader;     // of kNotLeader: 0 if not known
  std::string text;  // for people
  // Of kNotLeader: the request usually needs no leader, but this member cannot vouch for its state.
  bool is_state_unconfirmed = false;
  // Of kInvalid: the response to the read would exceed the size limit.
  bool is_response_too_large = false;
  // Of kNotLeader: this member cannot store entries, so it cannot catch up with its leader.
  bool is_disk_stalled = false;
};

struct Reply {
  RequestId id;
  std::variant<kv::CommandResult, ReadResult, Refusal, MembershipChanged, LeadershipTransferred>
      result;
  bool is_counted = false;  // Replica::ResponseTaken() must follow
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REQUEST_H_
