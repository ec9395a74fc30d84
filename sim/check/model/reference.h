// The reference model: a simple second implementation of the state machine, written from types.h and sessions.h without
// code of core/kv's stores. The simulator executes every committed entry in it once, and compares the replicas' data
// and responses with it.

#ifndef LOCKSTEP_SIM_CHECK_MODEL_REFERENCE_H_
#define LOCKSTEP_SIM_CHECK_MODEL_REFERENCE_H_

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/format/tables.h"
#include "core/kv/types.h"
#include "core/raft/message.h"
#include "core/types.h"
#include "sim/check/model/model_auth.h"
#include "sim/check/model/model_machine.h"
#include "sim/check/model/model_sessions.h"
#include "sim/check/model/model_store.h"

namespace lockstep::sim {

// Returns a key that is equal for all copies of a command. A retry in a session may acknowledge more than the original,
// and a member may compress its values.
std::string IdentityOf(const kv::Command& command);

class Reference {
 public:
  // To be called before the first entry.
  void SetBounds(const kv::Bounds& bounds) {
    sessions_.SetBounds(bounds);
    store_.SetReplyBytesMax(bounds.reply_bytes_max);
  }

  // Sets the user-defined state machine, or null. To be called before the first entry.
  void Host(const StateMachineType* type) {
    if (type != nullptr) {
      machine_.emplace(*type);
    }
  }
  bool has_machine() const { return machine_.has_value(); }
  const ModelMachine& machine() const { return *machine_; }

  // Begins with the data of a restored or recovered cluster, which has no sessions. To be called before the first entry,
  // and after Host().
  void BeginWith(const kv::Image& image);
  // The index of that data, or 0.
  Index base() const { return base_; }

  // Executes the next committed entry. REQUIRES: entry.index follows the last one.
  void Apply(const raft::Entry& entry);

  // The data after all entries.
  const ModelStore& store() const { return store_; }
  std::vector<kv::SessionInfo> sessions() const { return sessions_.List(); }
  const ModelAuth& auth() const { return auth_history_.rbegin()->second; }
  // Every auth state so far, by the index of the entry that produced it.
  const std::map<Index, ModelAuth>& auth_history() const { return auth_history_; }
  bool HasHadCorruptAlarm() const {
    return std::ranges::any_of(auth_history_,
                               [](const auto& each) { return each.second.HasCorruptAlarm(); });
  }
  Revision revision() const { return store_.revision(); }
  Index last_index() const { return {base_.value + results_.size() - 1}; }

  // Return the revision, and a key (nullopt if absent), after the entry at `index`. REQUIRES: `index` was applied.
  Revision RevisionAt(Index index) const {
    return index < base_ ? Revision{1} : revisions_[PositionOf(index)];
  }
  std::optional<kv::KeyValue> At(const std::string& key, Index index) const {
    return store_.Find(key, RevisionAt(index));
  }
  std::span<const ModelStore::Change> ChangesBy(Index index) const {
    return store_.ChangesBetween(RevisionAt(index.Previous()), RevisionAt(index));
  }

  // The scalar state after an entry.
  struct Scalars {
    ClusterTime time;
    Revision compacted;
    kv::ClusterMode mode = kv::ClusterMode::kActive;
    std::uint64_t number_offset = 0;
  };
  const Scalars& ScalarsAt(Index index) const { return scalars_[PositionOf(index)]; }
  kv::ClusterMode mode() const { return standby_.mode; }
  kv::ClusterMode ModeAt(Index index) const { return ScalarsAt(std::max(index, base_)).mode; }
  // Whether the cluster was a standby or fenced after the entry at `index`, or after a later one.
  bool WasInactiveSince(Index index) const { return last_inactive_ >= std::max(index, Index{1}); }
  // For each lease, its state after each grant and renewal, and nullopt after its revocation or expiry.
  using LeaseHistory = std::map<LeaseId, std::map<Index, std::optional<ModelStore::Lease>>>;
  const LeaseHistory& lease_history() const { return lease_history_; }
  // Returns the lease after the entry at `index`; nullopt if it did not exist.
  std::optional<ModelStore::Lease> LeaseAt(LeaseId id, Index index) const;

  // The result of the entry at `index`; nullopt for a no-op. REQUIRES: `index` was applied.
  const std::optional<kv::CommandResult>& ResultAt(Index index) const {
    return results_[PositionOf(index)];
  }

  // The user who sent the entry at `index`, and the revision after the leases that it let expire.
  struct Sender {
    std::string user;
    Revision revision_after_expiries;
  };
  const Sender& SenderAt(Index index) const { return senders_[PositionOf(index) - 1]; }

  // The one execution of this sequence of this session. Null if it was not executed.
  struct Execution {
    Index index;
    kv::TransactionResult result;
  };
  const Execution* ExecutedInSession(SessionId session, std::uint64_t sequence) const;

  // Returns the entries with this command in order, or null. A session's command matches by session and sequence.
  const std::vector<Index>* EntriesWith(const kv::Command& command) const;

  // A lease that has expired. expiries() lists them in order.
  struct Expiry {
    Index by;  // the entry that let it expire
    LeaseId id;
    ModelStore::Lease lease;
  };
  const std::vector<Expiry>& expiries() const { return expiries_; }

  // Counts the entries that got a kept reply.
  std::uint64_t replays() const { return sessions_.replays(); }

 private:
  std::uint64_t PositionOf(Index index) const { return index.value - base_.value; }
  void SetClusterVersion(std::uint32_t version);
  kv::CommandResult ExecuteIfPermitted(const kv::Command& command, Index index);
  void ExpireLeases(const std::vector<LeaseId>& candidates, Index index);
  void RecordLease(const kv::Command& command, const kv::CommandResult& result, Index index);
  kv::CommandResult Invoke(const kv::Invocation& invocation, Index index);
  kv::CommandResult Transact(const kv::Transaction& transaction, Index index);
  kv::CommandResult Execute(const kv::Command& command, Index index);
  kv::CommandResult ExecuteOnce(const kv::Transact& command, Index index);
  // In reference_standby.cc.
  bool IsRefusedAsInactive(const kv::Command& command) const;
  kv::CommandResult ExecuteAtStandby(const kv::StandbyCommand& command, Index index);
  std::optional<Reason> SetStandbyState(const kv::StandbyCommand& command, Index index);
  std::optional<Reason> Replicate(const kv::StandbyCommand& command, Index index);
  std::optional<Reason> ApplyChanges(const std::string& data, Index index);
  bool ContinuesHistory(std::span<const kv::KeyRowView> changes) const;
  void CopyLease(const kv::GrantLease& lease, Index index);
  void CopyUsers(const kv::AuthRows& rows);

  Index base_;
  std::uint32_t cluster_version_ = 1;
  ClusterTime now_;  // the time of the last entry
  Term term_;        // likewise
  kv::StandbyState standby_;
  std::vector<std::string> staged_;  // fragments of a revision
  Index last_inactive_;
  ModelStore store_;
  std::optional<ModelMachine> machine_;
  ModelSessions sessions_;
  ModelAuth auth_;
  std::map<Index, ModelAuth> auth_history_{{Index(), ModelAuth()}};
  kv::Credentials sender_;  // the sender of the entry being applied
  std::map<SessionId, std::string> session_users_;
  std::vector<Expiry> expiries_;
  std::vector<Sender> senders_;
  std::vector<Scalars> scalars_{Scalars()};  // by PositionOf()
  LeaseHistory lease_history_;

  std::vector<Revision> revisions_{Revision{1}};  // after each entry, by PositionOf()
  std::vector<std::optional<kv::CommandResult>> results_{std::nullopt};  // by PositionOf()
  std::map<std::pair<SessionId, std::uint64_t>, Execution> executed_;
  std::map<std::string, std::vector<Index>> by_command_;  // for EntriesWith()
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_MODEL_REFERENCE_H_
