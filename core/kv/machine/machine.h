// The replicated state machine: applies the log's commands to keys and sessions, one at a time, in
// log order. What it holds depends on the applied entries alone.

#ifndef LOCKSTEP_CORE_KV_MACHINE_MACHINE_H_
#define LOCKSTEP_CORE_KV_MACHINE_MACHINE_H_

#include <array>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/kv/auth/auth.h"
#include "core/kv/auth/authorize.h"
#include "core/kv/bounds.h"
#include "core/kv/command/command_view.h"
#include "core/kv/machine/hosted_machine.h"
#include "core/kv/machine/sessions.h"
#include "core/kv/migrate/rules.h"
#include "core/kv/mvcc/store.h"
#include "core/kv/mvcc/task.h"
#include "core/kv/mvcc/work.h"
#include "core/kv/rows.h"
#include "core/kv/standby/standby.h"
#include "core/kv/types.h"
#include "core/raft/message.h"

namespace lockstep::kv {

class Machine {
 public:
  // The state before the first entry, of a node that was not told of any other member.
  Machine() { SetRules(RulesOf(rules())); }

  // Resumes from a checkpoint or an installed snapshot; Image{} is the state before the first
  // entry. Nullopt, with `error` (if given) naming the row and what is wrong with it, if `image`
  // contradicts itself: a row twice, a revision beyond the summary's, or a digest that its rows do
  // not have.
  static std::optional<Machine> FromImage(Image image, std::string* error = nullptr);
  // The same without an image, so that a large state is not in memory twice. `others` are the rows of
  // no key (kKeyRowsEnd); `next` gives the rows of keys.
  static std::optional<Machine> FromRows(const Summary& summary, raft::MembershipAt membership,
                                         std::span<const Row> others, const NextRow& next,
                                         std::string* error);

  // Replaces the defaults from now on. `segment_bytes`: see Versions::SetSegmentBytes().
  void Configure(const Bounds& bounds, std::size_t segment_bytes) {
    sessions_.SetBounds(bounds);
    store_.SetReplyBytesMax(bounds.reply_bytes_max);
    store_.SetSegmentBytes(segment_bytes);
  }

  // The user's state machine, or null. It must outlive this.
  void Host(const StateMachineType* type) { hosted_.SetType(type); }
  const HostedMachine& hosted() const { return hosted_; }
  // Why this program cannot apply the entry, which is to be applied next; nullopt if it can.
  std::optional<std::string> WhyNotAppliable(const raft::Entry& entry);

  // Ends the sessions and leases whose time has come, applies one entry, and returns what its proposer is to
  // be told (nullopt for a no-op). A command that cannot be decoded passes like a no-op and is
  // answered with kUndecodable: identically on every replica. Nobody may look at the results of a
  // transaction unless `is_awaited`: they cost time. What it changes is appended to `audit`, if given.
  // REQUIRES: entry.index follows summary().applied_index; term and time do not decrease; the
  // payload of a membership entry can be decoded; WhyNotAppliable() is nullopt.
  // A transaction whose result exceeds `result_bytes_max` is executed, but may return kReplyForgotten.
  // While it is paused, is_applying(): no other entry may be applied or expected, and the machine must not move.
  Task<std::optional<CommandResult>> Apply(const raft::Entry& entry, bool is_awaited,
                                           std::vector<AuditRecord>* audit, Work& work,
                                           std::uint64_t result_bytes_max = kUnlimited);
  // The same without a pause. REQUIRES: the values that it needs are in memory.
  std::optional<CommandResult> Apply(const raft::Entry& entry, bool is_awaited = true,
                                     std::vector<AuditRecord>* audit = nullptr);

  // `entry` will be applied soon, after those that were told here before: its command is read, and
  // what that needs is fetched from memory while others are applied. The entry must stay where it
  // is. Of more than kExpectedMax the first are forgotten.
  void Expect(const raft::Entry& entry);
  static constexpr std::size_t kExpectedMax = 8;
  // The expected entries are not applied now, and may move.
  void ClearExpected();

  // The command of an entry that is to be applied next; null if it has none. Valid until then.
  const CommandView* CommandOf(const raft::Entry& entry);
  // Has `work` cache values that `command` is likely to need.
  void PrefetchValues(const CommandView& command, bool is_awaited, Work& work) const;
  // Whether an entry is applied in part. The summary and its fields, and key_count(), are then those before it, and so
  // are the keys at revision(), if a history is kept. All else is in between.
  bool is_applying() const { return before_.has_value(); }
  // Frees the keys, leases and sessions, to make space for another machine. They must not be read afterwards, and
  // is_applying() stays true. REQUIRES: !is_applying().
  void Unload();
  bool is_unloaded() const { return is_unloaded_; }
  ValueCache& cache() const { return store_.history().cache(); }

  // The key as it stands; nullopt if absent.
  std::optional<KeyValue> Find(std::string_view key) const { return store_.Find(key); }
  std::variant<RangeResult, Reason> Read(const Range& range) const { return store_.Read(range); }
  std::variant<TransactionResult, Reason> Read(const Transaction& transaction) const {
    return store_.Read(transaction);
  }
  const Store& store() const { return store_; }
  void SetCounts(const OperationCounts& counts) { store_.SetCounts(counts); }
  const Auth& auth() const { return auth_; }
  const Standby& standby() const { return standby_; }
  // False while the revision must not change without a command of the operator or of the standby.
  bool LetsLeasesExpire() const {
    return standby_.is_active() && !auth_.HasAlarm(Alarm::Type::kCorrupt);
  }
  // Valid until the next entry. `credentials` must outlive it.
  Authorizer Authorize(const Credentials& credentials) const {
    return {auth_, store_.leases(), credentials};
  }

  // Hashes the replies that sessions have saved since the last call: most go before that is needed.
  Summary summary() const;
  // Alone it costs nothing: the rest of the summary has to be hashed.
  Index applied_index() const { return before_ ? before_->applied_index : applied_index_; }
  Revision revision() const { return before_ ? before_->revision : store_.revision(); }
  // The cluster time of the last applied entry.
  ClusterTime time() const { return before_ ? before_->time : time_; }
  const raft::MembershipAt& membership() const { return membership_; }

  // As in the configuration in force.
  std::uint32_t rules() const { return membership_.membership.rules; }

  // The cluster time at which the next session or token ends, unless it is used: the first entry that
  // is stamped with it, or later, ends it. So do leases, unless Rules::expires_leases_by_command. Nullopt without any.
  std::optional<ClusterTime> NextExpiry();

  // Whether the state fits state.db. Without Rules::bounds_sessions a reply may be too large for a row: there
  // can be no checkpoint until its session has ended or has acknowledged it.
  bool CanBeStored() const { return sessions_.CanBeStored(); }

  // What changed since the last TakeDelta() (or since construction), for a checkpoint. The caller
  // must store it: the next delta builds on it. REQUIRES: CanBeStored(), !is_applying().
  Delta TakeDelta();
  // Only the rows of keys, at any time. It must be stored together with the next TakeDelta().
  Delta TakeKeyRows();

  // The whole state, as FromImage() takes it. Rows of keys up to `after` are left out, but count in the digest.
  // REQUIRES: the values of the others are in memory.
  Image ToImage(std::uint64_t after = 0) const;

  std::vector<SessionInfo> ListSessions() const { return sessions_.List(time_); }
  std::vector<LeaseInfo> ListLeases() const;
  // With its keys; nullopt if there is none.
  std::optional<LeaseInfo> FindLease(LeaseId lease) const;

  std::size_t key_count() const { return before_ ? keys_before_ : store_.size(); }
  std::size_t session_count() const { return sessions_.size(); }
  std::uint64_t session_reply_bytes() const { return sessions_.reply_bytes(); }

 private:
  // Why the command must not be executed.
  std::optional<Reason> Refuses(const CommandView& command, const Credentials& credentials,
                                const Authorizer& authorizer) const;
  bool NeedsActiveCluster(const CommandView& command, const Credentials& credentials) const;
  // The number of the session, lease, user or role that the entry in progress creates.
  Index RowNumber() const { return standby_.NumberAt(applied_index_); }
  Task<CommandResult> Execute(const StandbyCommand& command, Work& work);
  bool Remembers(const TransactView& command) const;
  CommandResult Execute(const OpenSession& command, std::string_view user);
  CommandResult Execute(const CloseSession& command);
  CommandResult Execute(GrantLease command, const Credentials& credentials, std::string_view user);
  Task<CommandResult> Execute(const TransactView& command, Headroom headroom, bool is_awaited,
                              Work& work);
  Task<CommandResult> Invoke(const TransactView& command, Headroom headroom, Work& work);
  // Whether the command may change which keys count towards users' limits.
  bool MayChangeCountedKeys(const CommandView& command) const;
  Task<CommandResult> Execute(const CommandView& command, const Credentials& credentials,
                              std::string_view user, bool is_awaited, Work& work);
  void ApplyMembership(Index index, const Bytes& payload);
  void SetRules(const Rules& rules);
  // Whether the time of an entry alone lets a lease expire.
  bool ExpiresLeasesAt(ClusterTime time) const {
    return !rules_.expires_leases_by_command && store_.leases().FirstExpired(time).has_value();
  }
  bool MayPause(const CommandView* command, ClusterTime time) const;
  CommandResult Administer(const CommandView& command, const Credentials& credentials);

  struct Expected {
    const raft::Entry* entry = nullptr;  // a command; null once it is applied
    bool is_read = false;                // else it is none of this version
    CommandView command;
    Credentials credentials;
  };
  Expected& ExpectedAt(Index index) { return expected_[index.value % kExpectedMax]; }
  // The transaction of the entry so far after the applied one; null if none is expected there.
  const TransactionView* TransactionAhead(std::size_t entries);

  std::array<Expected, kExpectedMax> expected_;
  // The summary before the entry in progress, if that entry may pause.
  std::optional<Summary> before_;
  std::size_t keys_before_ = 0;
  bool is_unloaded_ = false;
  std::uint64_t result_bytes_max_ = kUnlimited;  // for the entry in progress
  // Of the last entry applied.
  Index applied_index_;
  Term applied_term_;
  ClusterTime time_;
  raft::MembershipAt membership_;
  std::uint64_t membership_digest_ = 0;
  Rules rules_;  // of the version in `membership_`
  Store store_;
  HostedMachine hosted_;
  Sessions sessions_;
  Auth auth_;
  Standby standby_;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MACHINE_MACHINE_H_
