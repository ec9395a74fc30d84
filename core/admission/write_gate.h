// Decides whether the log may take a command now: it proceeds, waits for a named reason, or is refused.
//
// Every member must apply what is committed, so this is where the memory of the index, of the log and of checkpoints
// is bounded. A follower cannot refuse entries, but delays its acknowledgements by the same measures.

#ifndef LOCKSTEP_CORE_ADMISSION_WRITE_GATE_H_
#define LOCKSTEP_CORE_ADMISSION_WRITE_GATE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <variant>

#include "core/admission/cost.h"
#include "core/admission/footprint.h"
#include "core/admission/index_growth.h"
#include "core/admission/user_limiter.h"
#include "core/admission/write_pacer.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "core/replica/checkpoints.h"

namespace lockstep {

class WriteGate {
 public:
  // What the replica does when a command does not fit the index.
  struct Remedies {
    std::function<void()> erase_history;  // proposes entries that compact and erase it
    std::function<void()> report_shortage;
  };

  // The references and pointers must outlive this.
  WriteGate(const ReplicaConfig& config, raft::Node* node, const kv::Machine& machine,
            const Checkpoints& checkpoints, const Footprint& footprint, UserLimiter* users,
            Remedies remedies);

  // Returns what all commands of this class wait for, at a leader or before they are forwarded.
  WaitReason WaitOf(RequestClass kind, Instant now) const;
  // When a wait for WaitReason::kCheckpoint ends without an input, if that is after `now`.
  Instant PacedUntil(Instant now) const;

  // Appends the command, whose encoding is `payload`. If that must wait, WaitOf() returns the same reason until it is
  // worth another attempt. REQUIRES: this node leads.
  using Outcome = std::variant<raft::LogPosition, WaitReason, Refusal>;
  Outcome Propose(const kv::CommandView& command, const Bytes& payload,
                  const kv::Credentials& credentials, Instant now);

  // ---- Checkpoints

  // Call it after each input.
  void Update();
  void CheckpointBegan() { pacer_.CheckpointBegan(checkpoints_.bytes_in_flight(), node_.now()); }
  void CheckpointStored() { pacer_.CheckpointStored(node_.now()); }
  // True if the memory of the changes since the last checkpoint requires a new checkpoint.
  bool NeedsCheckpoint() const {
    return RowsExceed(budget_.rows_until_checkpoint) || ApplyingAwaitsCheckpoint();
  }
  bool ApplyingAwaitsCheckpoint() const;
  // Whether transactions wait for a checkpoint: at the limit of its backlog, or near it.
  bool HoldsWrites(Instant now) const;
  // Whether they do so at a leader, which then takes none from any member.
  bool BlocksWrites() const { return Leads() && HoldsWrites(node_.now()); }
  // Whether the backlog has been at its limit for disk_stall_timeout.
  bool CheckpointStalls(Instant now) const;
  // Since when it has been so at a leader.
  Instant blocks_writes_since() const { return blocks_writes_since_; }

  // Returns when this node may acknowledge its durable entries. A follower that acknowledges nothing gets no more than
  // a window of entries, and soon counts as stalled.
  Instant AcknowledgesAt() const;

  // Whether this node leads, and accepts commands.
  bool Leads() const { return node_.role() == raft::Role::kLeader && !node_.is_transferring(); }

 private:
  // A command has found no capacity. Others must not overtake it.
  struct Closure {
    WaitReason reason = WaitReason::kNone;
    Term term;
    Index until;  // must be committed, for WaitReason::kCommit, or else applied
    // Otherwise only writes and grants wait, since a burst of them may outlast a session or a login.
    bool holds_all = true;
  };
  WaitReason Close(WaitReason reason, bool holds_all);

  // Whether a command that adds `bytes` fits the index; nullopt until the present log is applied.
  std::optional<bool> FitsIndex(std::uint64_t bytes, bool is_transaction);
  // False if the command adds users, roles or permissions for which the index has no memory.
  bool FitsUsers(const kv::CommandView& command) const;
  // Bounds the values that a transaction sorts or copies. Returns nullopt if it may proceed.
  std::optional<Outcome> CheckValues(const kv::TransactionView& transaction);

  Index applied() const { return machine_.applied_index(); }
  bool is_applying() const { return applied() < node_.appliable_index(); }
  // Whether the log must not grow until more of it is applied.
  bool LogOutrunsApplying() const { return is_applying() && footprint_.AreBuffersFull(); }
  bool RowsExceed(std::uint64_t bytes) const { return checkpoints_.row_bytes() > bytes; }
  bool HasBacklog() const;
  // The values that one entry may copy. Applying waits for a checkpoint while as much is not stored.
  std::uint64_t CopiedBytesMax() const;

  const ReplicaConfig& config_;
  raft::Node& node_;
  const kv::Machine& machine_;
  const Checkpoints& checkpoints_;
  const Footprint& footprint_;
  UserLimiter& users_;
  const Budget& budget_;
  Remedies remedies_;
  IndexGrowth growth_;
  WritePacer pacer_;
  Closure closure_;
  Instant has_backlog_since_ = Instant::Never();
  Instant blocks_writes_since_ = Instant::Never();
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_ADMISSION_WRITE_GATE_H_
