#include "sim/machine/node_probes.h"

#include <variant>

#include "core/kv/machine.h"
#include "core/raft/node.h"
#include "sim/machine/node.h"

namespace lockstep::sim {

void NodeProbes::Started(const SimNode& node) {
  membership_before_ = node.replica().node().membership();
}

void NodeProbes::DidNotStart(const SimNode& node, const absl::Status& status, bool cut) {
  if (node.disk().crashed()) {
    if (cut) {
      counts_.Count(Probe::kNodeCrashedInStart);
    }
  } else if (!node.disk().has_failed()) {
    counts_.Count(Probe::kFilesRefused);
  } else if (absl::IsResourceExhausted(status)) {
    counts_.Count(Probe::kFullDiskRefusedAgain);
  }
}

void NodeProbes::Stops(const SimNode& node, bool) {
  counts_.Count(Probe::kNodeCrashed);
  if (node.running() && node.replica().node().role() == Role::kLeader) {
    counts_.Count(Probe::kLeaderCrashed);
  }
  if (node.running() && node.replica().machine().store().history().is_sweeping()) {
    counts_.Count(Probe::kNodeCrashedWhileForgetting);
  }
  if (node.has_process() && !node.running() && !node.crash_is_due() && !node.paused()) {
    counts_.Count(Probe::kCrashedBeforeJoined);
  }
  if (node.disk().crashed()) {
    counts_.Count(Probe::kNodeCrashedBetweenStorageOperations);
  }
  if (node.running() && node.driver().stores_log()) {
    counts_.Count(Probe::kNodeCrashedWhileWriteInFlight);
  }
  if (const StateWrite* write = node.running() ? node.driver().storing_state() : nullptr;
      write != nullptr) {
    const auto* received = std::get_if<ReceivedPart>(write);
    counts_.Count(received == nullptr        ? Probe::kNodeCrashedWhileCheckpointInFlight
                  : received->part.next == 0 ? Probe::kNodeCrashedWhileInstalling
                                             : Probe::kNodeCrashedWhileReceiving);
  }
  has_stored_parts_ = false;
  last_read_ = {};
}

void NodeProbes::GivenUp(const SimNode&) { counts_.Count(Probe::kNodeGivenUp); }

void NodeProbes::Paused(const SimNode&) { counts_.Count(Probe::kNodePaused); }

void NodeProbes::MessageArrives(const SimNode& node, const raft::Message& message) {
  if (message.cluster != node.config().raft.cluster || message.to != node.id()) {
    counts_.Count(Probe::kStrayMessageDelivered);
  } else if (message.term < node.replica().node().current_term()) {
    counts_.Count(Probe::kMessageFromEarlierTermDelivered);
  }
}

void NodeProbes::RequestArrives(const SimNode& node, const Request& request) {
  const auto* read = std::get_if<Read>(&request.body);
  if (read == nullptr) {
    return;
  }
  const raft::Node& raft = node.replica().node();
  if (read->consistency == Consistency::kSerializable && raft.leader() == NodeId()) {
    counts_.Count(Probe::kSerializableReadWithoutLeader);
  }
  if (read->consistency == Consistency::kLease && raft.transfer_voids_lease()) {
    counts_.Count(Probe::kLeaseVoidedByTransfer);
  }
}

void NodeProbes::EffectsTaken(const SimNode& node, const Effects& effects) {
  const kv::Machine& machine = node.replica().machine();
  if (machine.is_applying()) {
    counts_.Count(Probe::kEntryPaused);
  }
  for (const Reply& reply : effects.replies) {
    const auto* read = std::get_if<ReadResult>(&reply.result);
    if (read != nullptr && machine.is_applying()) {
      counts_.Count(Probe::kReadDuringEntry);
    }
    if (read != nullptr && read->revision < machine.revision()) {
      counts_.Count(Probe::kReadOutlastedWrite);
    }
  }
  for (const raft::Event& event : effects.events) {
    Notice(node, event);
  }
}

void NodeProbes::Notice(const SimNode& node, const raft::Event& event) {
  switch (event.kind) {
    case raft::Event::Kind::kBecamePreCandidate:
      if (node.driver().role_before() == Role::kCandidate) {
        counts_.Count(Probe::kSplitVote);  // nobody won its election in time
      }
      return counts_.Count(Probe::kPreVoteStarted);
    case raft::Event::Kind::kBecameCandidate:
      return counts_.Count(Probe::kElectionStarted);
    case raft::Event::Kind::kBecameLeader:
      return counts_.Count(Probe::kLeaderElected);
    case raft::Event::Kind::kSteppedDown:
      return NoticeSteppedDown(event.reason);
    case raft::Event::Kind::kTruncatedLog:
      return counts_.Count(Probe::kLogTruncated);
    case raft::Event::Kind::kCompactedLog:
      return counts_.Count(Probe::kLogCompacted);
    case raft::Event::Kind::kSnapshotResumed:
      return counts_.Count(Probe::kSnapshotResumed);
    case raft::Event::Kind::kSnapshotReplaced:
      return counts_.Count(Probe::kSnapshotReplaced);
    case raft::Event::Kind::kSnapshotSent:
      return counts_.Count(Probe::kSnapshotSent);
    case raft::Event::Kind::kSnapshotInstalled:
      return counts_.Count(Probe::kSnapshotInstalled);
    case raft::Event::Kind::kSnapshotRejected:
      return counts_.Count(Probe::kSnapshotRejected);
    case raft::Event::Kind::kCheckpointStored:
      return counts_.Count(Probe::kCheckpointStored);
    case raft::Event::Kind::kMembershipChanged:
      return NoticeMembership(node.replica().node());
    case raft::Event::Kind::kTransferEnded:
      if (event.reason != raft::Event::Reason::kLeadsNoMore) {
        counts_.Count(Probe::kTransferFailed);
      }
      return;
    case raft::Event::Kind::kOtherCluster:
      return counts_.Count(Probe::kOtherClusterMet);
    case raft::Event::Kind::kShortOfSpace:
      return counts_.Count(Probe::kNodeShortOfSpace);
    case raft::Event::Kind::kBecameFollower:
    case raft::Event::Kind::kLeaderChanged:
    case raft::Event::Kind::kTransferBegan:
    case raft::Event::Kind::kExpelled:
    case raft::Event::Kind::kHasSpace:
    case raft::Event::Kind::kHistoryDropped:
    case raft::Event::Kind::kCheckpointStalled:
      return;
  }
}

void NodeProbes::NoticeSteppedDown(raft::Event::Reason reason) {
  switch (reason) {
    case raft::Event::Reason::kLaterTerm:
      return counts_.Count(Probe::kSteppedDownByHigherTerm);
    case raft::Event::Reason::kNoQuorum:
      return counts_.Count(Probe::kSteppedDownByCheckQuorum);
    case raft::Event::Reason::kStalledDisk:
      return counts_.Count(Probe::kSteppedDownByDisk);
    case raft::Event::Reason::kNoVoter:
      return counts_.Count(Probe::kLeaderRemoved);
    case raft::Event::Reason::kLeadsNoMore:
    case raft::Event::Reason::kOther:
      return;
  }
}

// The replica goes by another configuration than before this step.
void NodeProbes::NoticeMembership(const raft::Node& node) {
  const raft::MembershipAt& now = node.membership();
  if (now.index < membership_before_.index) {
    counts_.Count(Probe::kMembershipTruncated);
  }
  if (node.role() == Role::kLeader) {
    counts_.Count(now.membership.rules > membership_before_.membership.rules
                      ? Probe::kVersionProposed
                      : Probe::kMembershipProposed);
    for (const auto& [id, member] : now.membership.members) {
      const raft::Member* before = membership_before_.membership.Find(id);
      if (member.voter && before != nullptr && before->learner && before->promote) {
        counts_.Count(Probe::kLearnerPromoted);
      }
    }
    if (!now.membership.IsJoint() && membership_before_.membership.IsJoint() &&
        node.log().TermAt(membership_before_.index) != node.current_term()) {
      counts_.Count(Probe::kJointConfigurationOfEarlierTerm);
    }
  }
  membership_before_ = now;
}

void NodeProbes::Sends(const SimNode&, const raft::Message& message, std::uint64_t) {
  if (const auto* vote = std::get_if<raft::RequestVoteReply>(&message.body)) {
    if (!vote->granted) {
      counts_.Count(vote->pre_vote ? Probe::kPreVoteRefused : Probe::kVoteRefused);
    }
  } else if (const auto* append = std::get_if<raft::AppendEntriesReply>(&message.body)) {
    if (!append->success) {
      counts_.Count(Probe::kAppendRefused);
    }
  } else if (std::holds_alternative<raft::InstallSnapshot>(message.body)) {
    counts_.Count(Probe::kSnapshotPartSent);
  }
}

void NodeProbes::Rested(const SimNode& node) {
  const raft::Node& raft = node.replica().node();
  if (raft.role() == Role::kLeader && raft.commit_index() > raft.durable_index()) {
    counts_.Count(Probe::kLeaderCommittedAheadOfItsDisk);
  }
}

void NodeProbes::Diverged(const SimNode& node, const std::string&) {
  if (!node.crash_is_due()) {
    counts_.Count(Probe::kDivergenceFound);
  }
}

void NodeProbes::Expelled(const SimNode&) { counts_.Count(Probe::kNodeExpelled); }

void NodeProbes::LogWaits(const SimNode&, std::span<const raft::Write> writes) {
  if (writes.size() > 1) {
    counts_.Count(Probe::kGroupCommitOfSeveralWrites);
  }
}

void NodeProbes::StoresState(const SimNode&, const StateWork& work) {
  if (const auto* received = std::get_if<ReceivedPart>(&work.write)) {
    if (received->part.offset != 0 && !has_stored_parts_) {
      counts_.Count(Probe::kSnapshotResumedAfterRestart);
    }
    has_stored_parts_ = true;
  }
}

void NodeProbes::PartRead(const SimNode&, const PartWanted& part) {
  if (part.view == last_read_.view && part.peer != last_read_.peer) {
    counts_.Count(Probe::kSnapshotViewShared);
  }
  last_read_ = part;
}

void NodeProbes::StopsBecause(const SimNode& node, const absl::Status& status) {
  const std::uint64_t failed_syncs = node.disk().counters().failed_syncs;
  if (absl::IsDataLoss(status)) {
    counts_.Count(Probe::kNodeStoppedByDamage);
  } else if (absl::IsResourceExhausted(status)) {
    counts_.Count(Probe::kNodeStoppedByFullDisk);
  } else if (failed_syncs > failed_syncs_) {
    counts_.Count(Probe::kNodeStoppedByFailedSync);
  } else {
    counts_.Count(Probe::kNodeStoppedByIoError);
  }
  failed_syncs_ = failed_syncs;
}

}  // namespace lockstep::sim
