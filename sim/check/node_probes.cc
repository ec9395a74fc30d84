// Counts the coverage probes that one node reaches. A probe counts how often a rare state is reached.

#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <variant>

#include "core/kv/machine/machine.h"
#include "core/raft/event.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "sim/base/probes.h"
#include "sim/check/checker.h"
#include "sim/machine/node.h"

namespace lockstep::sim {
namespace {

constexpr std::pair<raft::Event::Kind, Probe> kEventProbes[] = {
    {raft::Event::Kind::kBecamePreCandidate, Probe::kPreVoteStarted},
    {raft::Event::Kind::kBecameCandidate, Probe::kElectionStarted},
    {raft::Event::Kind::kBecameLeader, Probe::kLeaderElected},
    {raft::Event::Kind::kTruncatedLog, Probe::kLogTruncated},
    {raft::Event::Kind::kCompactedLog, Probe::kLogCompacted},
    {raft::Event::Kind::kSnapshotResumed, Probe::kSnapshotResumed},
    {raft::Event::Kind::kSnapshotReplaced, Probe::kSnapshotReplaced},
    {raft::Event::Kind::kSnapshotSent, Probe::kSnapshotSent},
    {raft::Event::Kind::kSnapshotInstalled, Probe::kSnapshotInstalled},
    {raft::Event::Kind::kSnapshotRejected, Probe::kSnapshotRejected},
    {raft::Event::Kind::kCheckpointStored, Probe::kCheckpointStored},
    {raft::Event::Kind::kOtherCluster, Probe::kForeignNodeDetected},
    {raft::Event::Kind::kShortOfSpace, Probe::kNodeShortOfSpace},
};

constexpr std::pair<raft::Event::Reason, Probe> kStepDownProbes[] = {
    {raft::Event::Reason::kLaterTerm, Probe::kSteppedDownByHigherTerm},
    {raft::Event::Reason::kNoQuorum, Probe::kSteppedDownByCheckQuorum},
    {raft::Event::Reason::kStalledDisk, Probe::kSteppedDownByDisk},
    {raft::Event::Reason::kNoVoter, Probe::kLeaderRemoved},
};

class NodeProbes : public Checker {
 public:
  using Checker::Checker;

  void Started(const SimNode& node) override { membership_before_ = RaftOf(node).membership(); }

  void StartFailed(const SimNode& node, const absl::Status& status, bool cut) override {
    if (node.disk().crashed()) {
      CountIf(cut, Probe::kNodeCrashedInStart);
    } else if (!node.disk().has_failed()) {
      counts_.Count(Probe::kFilesRefused);
    } else if (absl::IsResourceExhausted(status)) {
      counts_.Count(Probe::kStartFailedOnFullDisk);
    }
  }

  void Stops(const SimNode& node, bool) override {
    counts_.Count(Probe::kNodeCrashed);
    CountIf(node.running() && RaftOf(node).role() == Role::kLeader, Probe::kLeaderCrashed);
    CountIf(node.running() && node.replica().machine().store().history().is_sweeping(),
            Probe::kNodeCrashedWhileCompacting);
    CountIf(node.has_process() && !node.running() && !node.crash_is_due() && !node.paused(),
            Probe::kCrashedBeforeJoined);
    CountIf(node.disk().crashed(), Probe::kNodeCrashedBetweenStorageOperations);
    CountIf(node.running() && node.driver().stores_log(), Probe::kNodeCrashedWhileWriteInFlight);
    if (const StateWrite* write = node.running() ? node.driver().storing_state() : nullptr;
        write != nullptr) {
      const auto* received = std::get_if<ReceivedPart>(write);
      counts_.Count(received == nullptr        ? Probe::kNodeCrashedWhileCheckpointInFlight
                    : received->part.next == 0 ? Probe::kNodeCrashedWhileInstalling
                                               : Probe::kNodeCrashedWhileReceiving);
    }
    has_stored_chunks_ = false;
    last_read_ = {};
  }

  void GivenUp(const SimNode&) override { counts_.Count(Probe::kNodeIdRetired); }

  void Paused(const SimNode&) override { counts_.Count(Probe::kNodePaused); }

  void MessageArrives(const SimNode& node, const raft::Message& message) override {
    if (message.cluster != node.config().raft.cluster || message.to != node.id()) {
      counts_.Count(Probe::kStrayMessageDelivered);
    } else if (message.term < RaftOf(node).current_term()) {
      counts_.Count(Probe::kMessageFromEarlierTermDelivered);
    }
  }

  void RequestArrives(const SimNode& node, const Request& request) override {
    const auto* read = std::get_if<Read>(&request.body);
    if (read == nullptr) {
      return;
    }
    const raft::Node& raft = RaftOf(node);
    CountIf(read->consistency == Consistency::kSerializable && raft.leader() == NodeId(),
            Probe::kSerializableReadWithoutLeader);
    CountIf(read->consistency == Consistency::kLease && raft.transfer_voids_lease(),
            Probe::kLeaseVoidedByTransfer);
  }

  void EffectsTaken(const SimNode& node, const Effects& effects) override {
    const kv::Machine& machine = node.replica().machine();
    CountIf(machine.is_applying(), Probe::kApplyPausedMidEntry);
    for (const Reply& reply : effects.replies) {
      const auto* read = std::get_if<ReadResult>(&reply.result);
      CountIf(read != nullptr && machine.is_applying(), Probe::kReadDuringEntry);
      CountIf(read != nullptr && read->revision < machine.revision(), Probe::kReadOutlastedWrite);
    }
    for (const raft::Event& event : effects.events) {
      CountEvent(node, event);
    }
  }

  void Sends(const SimNode&, const raft::Message& message, std::uint64_t) override {
    if (const auto* vote = std::get_if<raft::RequestVoteReply>(&message.body)) {
      CountIf(!vote->granted, vote->pre_vote ? Probe::kPreVoteRefused : Probe::kVoteRefused);
    } else if (const auto* append = std::get_if<raft::AppendEntriesReply>(&message.body)) {
      CountIf(!append->success, Probe::kAppendRefused);
    } else if (std::holds_alternative<raft::InstallSnapshot>(message.body)) {
      counts_.Count(Probe::kSnapshotChunkSent);
    }
  }

  void StepDone(const SimNode& node) override {
    const raft::Node& raft = RaftOf(node);
    CountIf(raft.role() == Role::kLeader && raft.commit_index() > raft.durable_index(),
            Probe::kLeaderCommittedAheadOfItsDisk);
  }

  void Diverged(const SimNode& node, const std::string&) override {
    CountIf(!node.crash_is_due(), Probe::kDivergenceFound);
  }

  void Removed(const SimNode&) override { counts_.Count(Probe::kNodeLearnedOfRemoval); }

  void LogWriteQueued(const SimNode&, std::span<const raft::Write> writes) override {
    CountIf(writes.size() > 1, Probe::kGroupCommitOfSeveralWrites);
  }

  void StoresState(const SimNode&, const StateWork& work) override {
    if (const auto* received = std::get_if<ReceivedPart>(&work.write)) {
      CountIf(received->part.offset != 0 && !has_stored_chunks_,
              Probe::kSnapshotResumedAfterRestart);
      has_stored_chunks_ = true;
      CountIf(received->is_unloaded, Probe::kDataUnloaded);
    } else if (const auto* checkpoint = std::get_if<Checkpoint>(&work.write)) {
      const auto is_packed = [](const kv::Delta& delta) { return !delta.tombstones.empty(); };
      CountIf(std::ranges::any_of(checkpoint->deltas, is_packed), Probe::kTombstonesPacked);
    }
  }

  void ChunkRead(const SimNode&, const PartWanted& chunk) override {
    CountIf(chunk.view == last_read_.view && chunk.peer != last_read_.peer,
            Probe::kSnapshotSharedByFollowers);
    last_read_ = chunk;
  }

  void StopsBecause(const SimNode& node, const absl::Status& status) override {
    const std::uint64_t failed_syncs = node.disk().counters().failed_syncs;
    if (absl::IsDataLoss(status)) {
      counts_.Count(Probe::kNodeStoppedByCorruption);
    } else if (absl::IsResourceExhausted(status)) {
      counts_.Count(Probe::kNodeStoppedByFullDisk);
    } else if (failed_syncs > failed_syncs_) {
      counts_.Count(Probe::kNodeStoppedByFailedSync);
    } else {
      counts_.Count(Probe::kNodeStoppedByIoError);
    }
    failed_syncs_ = failed_syncs;
  }

 private:
  void CountIf(bool is_reached, Probe probe) {
    if (is_reached) {
      counts_.Count(probe);
    }
  }

  void CountEvent(const SimNode& node, const raft::Event& event) {
    for (const auto& [kind, probe] : kEventProbes) {
      CountIf(event.kind == kind, probe);
    }
    if (event.kind == raft::Event::Kind::kBecamePreCandidate) {
      // The candidate's election timed out without a winner.
      CountIf(node.driver().role_before() == Role::kCandidate, Probe::kSplitVote);
    } else if (event.kind == raft::Event::Kind::kSteppedDown) {
      for (const auto& [reason, probe] : kStepDownProbes) {
        CountIf(event.reason == reason, probe);
      }
    } else if (event.kind == raft::Event::Kind::kTransferEnded) {
      CountIf(event.reason != raft::Event::Reason::kLeadsNoMore, Probe::kTransferFailed);
    } else if (event.kind == raft::Event::Kind::kMembershipChanged) {
      CountMembershipChange(RaftOf(node));
    }
  }

  // Called when a step has changed the replica's configuration.
  void CountMembershipChange(const raft::Node& node) {
    const raft::MembershipAt& now = node.membership();
    CountIf(now.index < membership_before_.index, Probe::kMembershipTruncated);
    if (node.role() == Role::kLeader) {
      counts_.Count(now.membership.rules > membership_before_.membership.rules
                        ? Probe::kVersionProposed
                        : Probe::kMembershipProposed);
      for (const auto& [id, member] : now.membership.members) {
        const raft::Member* before = membership_before_.membership.Find(id);
        CountIf(member.voter && before != nullptr && before->learner && before->promote,
                Probe::kLearnerPromoted);
      }
      CountIf(!now.membership.IsJoint() && membership_before_.membership.IsJoint() &&
                  node.log().TermAt(membership_before_.index) != node.current_term(),
              Probe::kJointConfigurationOfEarlierTerm);
    }
    membership_before_ = now;
  }

  ProbeCounts& counts_ = context_.probes;
  raft::MembershipAt membership_before_;  // before the current inputs
  bool has_stored_chunks_ = false;        // by the current process
  PartWanted last_read_;                  // by the current process
  std::uint64_t failed_syncs_ = 0;        // the disk's count at the last exit for a disk error
};

}  // namespace

void Checkers::AddProbes() { AddToEach<NodeProbes>(); }

}  // namespace lockstep::sim
