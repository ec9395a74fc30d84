// The data model (etcd's: one revision counter; each key has a create revision, a mod revision and
// a version) and what clients ask of it, as plain data.

#ifndef LOCKSTEP_CORE_KV_TYPES_H_
#define LOCKSTEP_CORE_KV_TYPES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/bytes.h"
#include "core/kv/auth_types.h"
#include "core/kv/standby_types.h"
#include "core/raft/membership.h"
#include "core/reason.h"
#include "core/types.h"

namespace lockstep::kv {

// A key as it stands, and what etcd's KeyValue says of it.
struct KeyValue {
  std::string key;
  Bytes value;
  Revision create_revision;   // of the put that made the key (again, after a delete)
  Revision mod_revision;      // of the last put
  std::uint64_t version = 0;  // puts since the key was made, that one included
  LeaseId lease = {};         // with which the key ends

  friend bool operator==(const KeyValue&, const KeyValue&) = default;
};

// Which keys a request is about, in etcd's words: `end` is the first key after the range. An empty
// one means `key` alone; one of a single zero byte means that there is no end. A range whose end is
// not above its key is empty.
struct KeyRange {
  std::string key;
  std::string end = {};

  friend bool operator==(const KeyRange&, const KeyRange&) = default;
};
inline constexpr std::string_view kNoEnd{"\0", 1};

// What a condition compares. An absent key has version, create and mod revision 0, and no value:
// every comparison of an absent key's value is false, as in etcd.
enum class Target : std::uint8_t { kValue = 1, kVersion, kCreateRevision, kModRevision, kLease };
enum class Comparison : std::uint8_t { kEqual = 1, kNotEqual, kLess, kGreater };

struct Condition {
  std::string key;
  Target target = Target::kValue;
  Comparison comparison = Comparison::kEqual;
  std::string value;         // compared bytewise, for kValue
  std::uint64_t number = 0;  // for the other targets; for kLease, the bits of a signed number
  // As in KeyRange: the comparison must hold for each key of the range. One without keys is as an
  // absent key.
  std::string end = {};

  friend bool operator==(const Condition&, const Condition&) = default;
};

struct Get {
  std::string key;
  friend bool operator==(const Get&, const Get&) = default;
};
struct Put {
  std::string key;
  std::string value;
  bool without_previous = false;  // its result does not tell what was there
  LeaseId lease = {};
  bool keeps_value = false;  // of the key, which must be there; `value` is empty then
  bool keeps_lease = false;  // the same; `lease` is 0 then
  // Set by the server, and ignored by clients. It replaces `value` in the log (core/kv/command/compressed_value.h).
  std::string compressed = {};
  friend bool operator==(const Put&, const Put&) = default;
};
struct Delete {
  std::string key;
  friend bool operator==(const Delete&, const Delete&) = default;
};

enum class SortOrder : std::uint8_t { kNone = 0, kAscending, kDescending };
enum class SortTarget : std::uint8_t { kKey = 0, kVersion, kCreateRevision, kModRevision, kValue };

// Reads the keys of a range. All bounds are inclusive, and 0 where there is none.
struct Range {
  KeyRange keys;
  Revision revision = {};   // as the keys were at it; 0: as they are
  std::uint64_t limit = 0;  // so many at most
  SortOrder order = SortOrder::kNone;
  SortTarget target = SortTarget::kKey;
  Revision mod_revision_min = {};
  Revision mod_revision_max = {};
  Revision create_revision_min = {};
  Revision create_revision_max = {};
  bool keys_only = false;   // without the values
  bool count_only = false;  // none of the keys
  friend bool operator==(const Range&, const Range&) = default;
};
struct DeleteRange {
  KeyRange keys;
  bool without_previous = false;  // its result does not tell what was there
  friend bool operator==(const DeleteRange&, const DeleteRange&) = default;
};
struct Transaction;
// A transaction within another. Its conditions are judged before anything of the whole is executed.
struct Nested {
  std::vector<Transaction> transaction;  // one
  friend bool operator==(const Nested&, const Nested&);
};
using Operation = std::variant<Get, Put, Delete, Range, DeleteRange, Nested>;

// If all conditions hold, `then` is executed, else `otherwise`: in order, each operation seeing the
// ones before it, all at one revision. Every write there is is a transaction: a plain put has no
// conditions and one operation (core/kv/command/requests.h builds the common ones).
struct Transaction {
  std::vector<Condition> conditions;
  std::vector<Operation> then;
  std::vector<Operation> otherwise;

  friend bool operator==(const Transaction&, const Transaction&) = default;
};
inline bool operator==(const Nested& a, const Nested& b) { return a.transaction == b.transaction; }

struct GetResult {
  std::optional<KeyValue> found;
  friend bool operator==(const GetResult&, const GetResult&) = default;
};
struct PutResult {
  std::optional<KeyValue> previous;
  friend bool operator==(const PutResult&, const PutResult&) = default;
};
struct DeleteResult {
  std::optional<KeyValue> previous;  // empty if there was nothing to delete
  friend bool operator==(const DeleteResult&, const DeleteResult&) = default;
};
struct RangeResult {
  std::vector<KeyValue> found;
  bool more = false;        // the limit has left some out
  std::uint64_t count = 0;  // of all keys in the range, whatever the limit and the bounds left out
  friend bool operator==(const RangeResult&, const RangeResult&) = default;
};
struct DeleteRangeResult {
  std::uint64_t deleted = 0;
  std::vector<KeyValue> previous;  // by key, if they were asked for
  friend bool operator==(const DeleteRangeResult&, const DeleteRangeResult&) = default;
};
struct TransactionResult;
struct NestedResult {
  std::vector<TransactionResult> result;  // one
  friend bool operator==(const NestedResult&, const NestedResult&);
};
using OperationResult =
    std::variant<GetResult, PutResult, DeleteResult, RangeResult, DeleteRangeResult, NestedResult>;

struct TransactionResult {
  bool succeeded = false;  // whether all conditions held
  // Of the store after the transaction. One that changed something has made this revision.
  Revision revision;
  std::vector<OperationResult> results;  // of the branch that was executed

  friend bool operator==(const TransactionResult&, const TransactionResult&) = default;
};
inline bool operator==(const NestedResult& a, const NestedResult& b) {
  return a.result == b.result;
}

// What the log carries for a client (its bytes: command.proto).

// A client's session: the memory of its replies that makes its retries exactly-once (§6.3).
struct OpenSession {
  Duration
      time_to_live;  // the session ends after so much cluster time without a command of its own
  std::string owner = {};  // whose it is, for people
  friend bool operator==(const OpenSession&, const OpenSession&) = default;
};

// Ends a session, and forgets its replies: its client has them all. One that is not there has
// ended.
struct CloseSession {
  SessionId session;
  friend bool operator==(const CloseSession&, const CloseSession&) = default;
};

// A command or a query for a state machine of the user's (core/state_machine.h).
struct Invocation {
  std::string machine;  // its name
  std::string input;
  friend bool operator==(const Invocation&, const Invocation&) = default;
};

// A transaction within a session, or outside any (session 0), where a retry may execute again.
struct Transact {
  SessionId session;
  std::uint64_t sequence = 0;      // unique in the session; the first is 1
  std::uint64_t acknowledged = 0;  // the client has the replies of all sequences up to this one
  Transaction transaction;
  // In place of the transaction, which is empty then. Its result: InvocationResult() in core/kv/command/requests.h.
  std::optional<Invocation> invocation = {};
  friend bool operator==(const Transact&, const Transact&) = default;
};

// What the history before this revision holds may be forgotten: the newest version that each key had
// at it stays, and so does every change that it made or that came later.
struct Compact {
  Revision revision;
  // A store below `revision` first advances to it, without a change to any key. Idempotent: a revision
  // that is compacted already is no error.
  bool advances = false;
  friend bool operator==(const Compact&, const Compact&) = default;
};

// The highest revision to advance to. It leaves half of all revisions for writes and recoveries.
inline constexpr Revision kAdvanceRevisionMax = {std::uint64_t{1} << 46};

// A lease ends once its time to live has passed in cluster time since it was granted or renewed, and
// deletes its keys in one revision.
struct GrantLease {
  LeaseId lease;  // 0: one that is free is chosen
  Duration time_to_live;
  std::uint64_t owner = 0;  // see LeaseRow. It is not part of a client's command.
  friend bool operator==(const GrantLease&, const GrantLease&) = default;
};
struct RevokeLease {
  LeaseId lease;
  friend bool operator==(const RevokeLease&, const RevokeLease&) = default;
};
struct RenewLease {
  LeaseId lease;
  friend bool operator==(const RenewLease&, const RenewLease&) = default;
};

// Only a leader proposes the next two. Both ignore leases that do not exist.

// Records keep-alives that were confirmed in memory. A time counts as no later than the entry's, and never shortens a
// lease.
struct RecordRenewals {
  std::vector<LeaseRenewal> renewals;
  friend bool operator==(const RecordRenewals&, const RecordRenewals&) = default;
};
// Ends those of the leases whose TTL has passed since the last grant or renewal in the log.
struct ExpireLeases {
  std::vector<LeaseId> leases;
  friend bool operator==(const ExpireLeases&, const ExpireLeases&) = default;
};

using Command = std::variant<OpenSession, Transact, CloseSession, Compact, GrantLease, RevokeLease,
                             RenewLease, AuthChange, LogIn, RenewToken, SetAlarm, RecordRenewals,
                             ExpireLeases, StandbyCommand>;

// Answers to commands. Both sides of a retry get the same one.
struct SessionOpened {
  SessionId session;
  friend bool operator==(const SessionOpened&, const SessionOpened&) = default;
};
struct SessionClosed {
  bool existed = false;  // else it had ended before
  friend bool operator==(const SessionClosed&, const SessionClosed&) = default;
};

// Of the keys and values in one reply, to a transaction or a read, at most.
inline constexpr std::uint64_t kReplyBytesMax = 256 << 20;

struct Compacted {
  Revision revision;  // of the store
  friend bool operator==(const Compacted&, const Compacted&) = default;
};
struct LeaseGranted {
  LeaseId lease;
  Duration time_to_live;
  Revision revision;  // of the store
  friend bool operator==(const LeaseGranted&, const LeaseGranted&) = default;
};
struct LeaseRevoked {
  Revision revision;  // of the store, after the lease's keys are gone
  friend bool operator==(const LeaseRevoked&, const LeaseRevoked&) = default;
};
struct LeaseRenewed {
  Duration time_to_live;
  Revision revision;  // of the store
  friend bool operator==(const LeaseRenewed&, const LeaseRenewed&) = default;
};

using CommandResult =
    std::variant<TransactionResult, SessionOpened, Reason, SessionClosed, Compacted, LeaseGranted,
                 LeaseRevoked, LeaseRenewed, AuthChanged, TokenIssued, AlarmSet, StandbyChanged>;

// The rows of the state (core/kv/format/tables.h), opened.

struct SessionRow {
  SessionId id;
  Duration time_to_live;
  ClusterTime last_used;
  std::uint64_t acknowledged = 0;
  std::map<std::uint64_t, TransactionResult> replies;  // by sequence, all above `acknowledged`
  // Sequences that were executed and whose replies are kept no more; all above `acknowledged`.
  std::set<std::uint64_t> forgotten = {};
  std::string owner = {};
  std::string user = {};  // who opened it; with authentication nobody else but root can use it
  friend bool operator==(const SessionRow&, const SessionRow&) = default;
};

// A lease, by the index of the entry that granted it.
struct LeaseRow {
  Index number;
  LeaseId lease;
  Duration time_to_live;
  ClusterTime renewed;
  std::uint64_t owner = 0;  // LeaseOwnerOf() the user who has granted it; 0 if it has none
  friend bool operator==(const LeaseRow&, const LeaseRow&) = default;
};

// Only a state with a history has this row (Rules::keeps_history).
struct HistoryRow {
  Revision compacted;  // what Compact() said last; 0 if nothing was forgotten yet
  // Versions before this one are looked through: what may be forgotten is. 0: all of them are.
  std::uint64_t sweep = 0;
  // The highest ID of an erased row that had a carry (core/kv/format/tables.h), so that it is not reused.
  std::uint64_t erased_carry = 0;
  // Set by a restore, until a Compact advances the revision (core/kv/machine/revision_skip.h).
  bool awaits_skip = false;
  friend bool operator==(const HistoryRow&, const HistoryRow&) = default;
};

// A lease as clients see it.
struct LeaseInfo {
  LeaseId lease;
  Duration time_to_live;
  ClusterTime ends;                    // unless it is renewed
  std::vector<std::string> keys = {};  // in their order, if they were asked for
  std::uint64_t owner = 0;             // see LeaseRow
  friend bool operator==(const LeaseInfo&, const LeaseInfo&) = default;
};

// A session as an operator sees it.
struct SessionInfo {
  SessionId id;
  std::string owner;  // empty if it is not known
  Duration time_to_live;
  Duration idle;                  // in cluster time, which may stand still
  std::uint64_t replies = 0;      // that are kept for it
  std::uint64_t reply_bytes = 0;  // about what they take
  friend bool operator==(const SessionInfo&, const SessionInfo&) = default;
};

// Everything that is one number, once per state. As constructed: of the state before the first
// entry.
struct Summary {
  Index applied_index;
  Term applied_term;
  ClusterTime time;  // of the last entry applied
  Revision revision = {1};
  std::uint64_t digest = 0;  // of the whole state, equal on replicas with equal applied_index
  friend bool operator==(const Summary&, const Summary&) = default;
};

// A row's identity: the revision that wrote it, and its position among that revision's changes.
// Positions are consecutive. They start at 0, except just after a very large revision (core/kv/format/tables.h).
// Later writes have later identities, so that checkpoints append.
struct RowId {
  Revision revision;
  std::uint32_t sub = 0;
  friend auto operator<=>(const RowId&, const RowId&) = default;
};

struct KeyRow {
  RowId id;  // id.revision == key_value.mod_revision
  KeyValue key_value;
  friend bool operator==(const KeyRow&, const KeyRow&) = default;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_TYPES_H_
