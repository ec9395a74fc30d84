#include "sim/base/probes.h"

#include <algorithm>

namespace lockstep::sim {

const char* Name(Probe probe) {
  switch (probe) {
    case Probe::kElectionStarted:
      return "election started";
    case Probe::kLeaderElected:
      return "leader elected";
    case Probe::kPreVoteStarted:
      return "pre vote started";
    case Probe::kPreVoteRefused:
      return "pre vote refused";
    case Probe::kVoteRefused:
      return "vote refused";
    case Probe::kSplitVote:
      return "split vote";
    case Probe::kSteppedDownByCheckQuorum:
      return "stepped down by check quorum";
    case Probe::kSteppedDownByHigherTerm:
      return "stepped down by higher term";
    case Probe::kLogTruncated:
      return "log truncated";
    case Probe::kAppendRefused:
      return "append refused";
    case Probe::kLogCompacted:
      return "log compacted";
    case Probe::kSnapshotSent:
      return "snapshot sent";
    case Probe::kSnapshotInstalled:
      return "snapshot installed";
    case Probe::kSnapshotResumed:
      return "snapshot resumed";
    case Probe::kSnapshotResumedAfterRestart:
      return "snapshot resumed after a restart";
    case Probe::kSnapshotViewShared:
      return "view of a snapshot shared";
    case Probe::kSnapshotReplaced:
      return "snapshot replaced by a newer one";
    case Probe::kCheckpointStored:
      return "checkpoint stored";
    case Probe::kOlderTermEntryCommitted:
      return "older term entry committed";
    case Probe::kMessageLost:
      return "message lost";
    case Probe::kStrayMessageDelivered:
      return "message of another node or cluster delivered";
    case Probe::kMessageDuplicated:
      return "message duplicated";
    case Probe::kMessageCopiedLate:
      return "message copied late";
    case Probe::kMessageOvertaken:
      return "message overtaken";
    case Probe::kMessageCut:
      return "message cut";
    case Probe::kMessageFromEarlierTermDelivered:
      return "message from earlier term delivered";
    case Probe::kMessageThroughCodec:
      return "message through codec";
    case Probe::kMangledMessageRefused:
      return "mangled message refused";
    case Probe::kNodeCrashed:
      return "node crashed";
    case Probe::kNodeCrashedBetweenStorageOperations:
      return "node crashed between storage operations";
    case Probe::kNodeCrashedWhileWriteInFlight:
      return "node crashed while write in flight";
    case Probe::kNodeCrashedWhileCheckpointInFlight:
      return "node crashed while checkpoint in flight";
    case Probe::kNodeCrashedWhileReceiving:
      return "node crashed while it received a snapshot";
    case Probe::kNodeCrashedWhileInstalling:
      return "node crashed while installing";
    case Probe::kLeaderCrashed:
      return "leader crashed";
    case Probe::kWholeClusterDown:
      return "whole cluster down";
    case Probe::kUnacknowledgedWriteSurvived:
      return "unacknowledged write survived";
    case Probe::kUnacknowledgedWriteLost:
      return "unacknowledged write lost";
    case Probe::kRestartWithinElectionTimeout:
      return "restart within election timeout";
    case Probe::kRestartAfterElectionTimeout:
      return "restart after election timeout";
    case Probe::kNodePaused:
      return "node paused";
    case Probe::kLeaderPaused:
      return "leader paused";
    case Probe::kLeaderIsolated:
      return "leader isolated";
    case Probe::kMinorityCutOff:
      return "minority cut off";
    case Probe::kOneWayCut:
      return "one way cut";
    case Probe::kClockJumped:
      return "clock jumped";
    case Probe::kClockStalled:
      return "clock stalled";
    case Probe::kGroupCommitOfSeveralWrites:
      return "group commit of several writes";
    case Probe::kReadDuringLeaderChange:
      return "read during leader change";
    case Probe::kReadServed:
      return "read served";
    case Probe::kRetryAnsweredFromSavedReply:
      return "retry answered from saved reply";
    case Probe::kRequestRefusedNotLeader:
      return "request refused not leader";
    case Probe::kRequestRefusedOverloaded:
      return "request refused overloaded";
    case Probe::kRequestDropped:
      return "request dropped";
    case Probe::kRequestUnknown:
      return "request unknown";
    case Probe::kOperationUnknown:
      return "operation unknown";
    case Probe::kSessionOpened:
      return "session opened";
    case Probe::kSessionExpired:
      return "session expired";
    case Probe::kTransactionConditionFailed:
      return "transaction condition failed";
    case Probe::kLateReplyIgnored:
      return "late reply ignored";
    case Probe::kHistoryTooHardToCheck:
      return "history too hard to check";
    case Probe::kNodeCrashedInStart:
      return "node crashed in start";
    case Probe::kNodeShutDown:
      return "node shut down";
    case Probe::kSnapshotLost:
      return "snapshot lost with its connection";
    case Probe::kMessageClogged:
      return "message clogged";
    case Probe::kLinkFlapped:
      return "link flapped";
    case Probe::kClockSteppedBack:
      return "clock stepped back";
    case Probe::kNodeStoppedByIoError:
      return "node stopped by io error";
    case Probe::kNodeStoppedByFailedSync:
      return "node stopped by failed sync";
    case Probe::kNodeStoppedByFullDisk:
      return "node stopped by full disk";
    case Probe::kNodeStoppedByDamage:
      return "node stopped by damage";
    case Probe::kFilesRefused:
      return "damaged or missing files refused";
    case Probe::kFullDiskRefusedAgain:
      return "start on a full disk failed";
    case Probe::kNodeGivenUp:
      return "node given up";
    case Probe::kBitRotted:
      return "bit rotted";
    case Probe::kDiskStalled:
      return "disk stalled";
    case Probe::kClientPaused:
      return "client paused";
    case Probe::kClientCutOff:
      return "client cut off";
    case Probe::kRequestDuplicated:
      return "request duplicated";
    case Probe::kRequestAbandoned:
      return "request abandoned";
    case Probe::kClientRestarted:
      return "client restarted";
    case Probe::kLeaderCommittedAheadOfItsDisk:
      return "leader committed ahead of its disk";
    case Probe::kMachineJoined:
      return "machine joined";
    case Probe::kMembershipChanged:
      return "membership changed";
    case Probe::kMembershipChangeRefused:
      return "membership change refused for now";
    case Probe::kMembershipChangeInvalid:
      return "membership change refused as invalid";
    case Probe::kLearnerPromoted:
      return "learner promoted";
    case Probe::kStartedAnew:
      return "disk lost, and the node started anew";
    case Probe::kNodeExpelled:
      return "node expelled";
    case Probe::kLeaderRemoved:
      return "leader removed";
    case Probe::kJointConfigurationOfEarlierTerm:
      return "joint configuration of an earlier term left";
    case Probe::kMembershipTruncated:
      return "membership truncated";
    case Probe::kLeadershipTransferred:
      return "leadership transferred";
    case Probe::kTransferFailed:
      return "transfer of leadership failed";
    case Probe::kSteppedDownByDisk:
      return "leader stepped down because its disk stalled";
    case Probe::kReadForwarded:
      return "read answered by a follower, with the leader's index";
    case Probe::kReadRefusedAfterWaiting:
      return "read refused after it had waited for a leader";
    case Probe::kLeaseReadServed:
      return "read answered by a lease";
    case Probe::kLeaseReadWithoutLease:
      return "read by lease answered without one";
    case Probe::kLeaseVoidedByTransfer:
      return "read by lease after a transfer has voided it";
    case Probe::kLeaseReadStaleByClocks:
      return "read by lease stale, since a clock breaks the bound";
    case Probe::kBoundedReadAtOnce:
      return "read of bounded staleness answered at once";
    case Probe::kBoundedReadAsked:
      return "read of bounded staleness had to ask";
    case Probe::kBoundedReadTooOldByClocks:
      return "read of bounded staleness too old, since a clock breaks the bound";
    case Probe::kSerializableReadServed:
      return "serializable read of the latest data";
    case Probe::kSerializableReadOfThePast:
      return "serializable read of the past";
    case Probe::kSerializableReadWithoutLeader:
      return "serializable read without a leader";
    case Probe::kNodeShortOfSpace:
      return "node short of space";
    case Probe::kRefusedForSpace:
      return "write refused for want of space";
    case Probe::kDeletedWithoutSpace:
      return "delete taken by a leader without space";
    case Probe::kNodeRepaired:
      return "damaged node has taken its place again";
    case Probe::kMemoryAltered:
      return "data altered in memory";
    case Probe::kDivergenceFound:
      return "replica found to have other data";
    case Probe::kSnapshotRejected:
      return "snapshot of altered data rejected";
    case Probe::kRecovered:
      return "cluster made anew from one node's files";
    case Probe::kRestored:
      return "backup restored";
    case Probe::kMemberDirectoryReplaced:
      return "member/ deleted, replaced or put back";
    case Probe::kValuesLoaded:
      return "values loaded from disk";
    case Probe::kLoadMissed:
      return "load overtaken by a compaction or a snapshot";
    case Probe::kApplyAwaitedValues:
      return "entry waited for values again";
    case Probe::kEntryPaused:
      return "step ended in the middle of an entry";
    case Probe::kReadDuringEntry:
      return "read answered in the middle of an entry";
    case Probe::kReadOutlastedWrite:
      return "keys written while a read ran";
    case Probe::kCleanStopUsed:
      return "start with a clean-stop record";
    case Probe::kTriedAlone:
      return "node was a cluster by itself before";
    case Probe::kOtherClusterMet:
      return "member of another cluster found out";
    case Probe::kUpgraded:
      return "node of the first release upgraded";
    case Probe::kFilesLifted:
      return "files of the first release found";
    case Probe::kMessageRefusedByQueue:
      return "message refused by the queue of a narrow link";
    case Probe::kSenderToldOfLoss:
      return "sender told that messages were lost";
    case Probe::kVersionProposed:
      return "cluster version proposed";
    case Probe::kMembershipProposed:
      return "configuration proposed";
    case Probe::kSnapshotPartSent:
      return "part of a snapshot sent";
    case Probe::kFaultTriggered:
      return "fault triggered by a probe";
    case Probe::kRequestBeyondLimits:
      return "request beyond the limits of a node";
    case Probe::kSessionBoundReached:
      return "bound of sessions reached";
    case Probe::kReplyTooLarge:
      return "reply too large";
    case Probe::kSessionClosed:
      return "session closed by its client";
    case Probe::kCommandOvertaken:
      return "command answered before an earlier one of its session";
    case Probe::kReadOfThePast:
      return "read of an earlier revision";
    case Probe::kReadOfCompacted:
      return "read of a compacted revision refused";
    case Probe::kReadOfTheFuture:
      return "read of a future revision refused";
    case Probe::kLeaseExpired:
      return "lease of a client expired";
    case Probe::kCommandForwarded:
      return "command answered by a member that does not lead";
    case Probe::kWatchTold:
      return "watch told of changes";
    case Probe::kWatchToldOfMuch:
      return "watch told of a hundred changes at once";
    case Probe::kWatchResumed:
      return "watch resumed elsewhere";
    case Probe::kWatchOfCompacted:
      return "watch ended because its history is compacted";
    case Probe::kWatchTellsProgress:
      return "watch told of its progress";
    case Probe::kWatchProgressAsked:
      return "progress of a stream of watches told when asked";
    case Probe::kLeaseEndedWithin10Ms:
      return "lease ended within 10 ms of its time";
    case Probe::kLeaseEndedWithin100Ms:
      return "lease ended 10 to 100 ms after its time";
    case Probe::kLeaseEndedWithinASecond:
      return "lease ended 100 ms to a second after its time";
    case Probe::kLeaseEndedLater:
      return "lease ended more than a second after its time";
    case Probe::kNodeCrashedWhileForgetting:
      return "node crashed while it forgot compacted history";
    case Probe::kEtcdRequestExecuted:
      return "etcd request executed";
    case Probe::kEtcdRequestRefused:
      return "etcd request refused as invalid or inapplicable";
    case Probe::kRangeStreamedInChunks:
      return "range streamed in several chunks";
    case Probe::kWatchResponseFragmented:
      return "watch response fragmented";
    case Probe::kLockAcquired:
      return "lock acquired";
    case Probe::kLockAcquiredAfterWaiting:
      return "lock acquired after waiting";
    case Probe::kLockWaitAbandoned:
      return "wait for a lock abandoned";
    case Probe::kElectionObserved:
      return "election observed";
    case Probe::kNodeReportedReady:
      return "node reported ready";
    case Probe::kSnapshotSaved:
      return "snapshot saved by a user";
    case Probe::kBootstrapAccepted:
      return "bootstrap proposal accepted";
    case Probe::kBootstrapAbandoned:
      return "bootstrap proposal abandoned";
    case Probe::kBootstrapDecided:
      return "bootstrap decided";
    case Probe::kJoinRefused:
      return "join refused";
    case Probe::kRepairBegun:
      return "repair begun";
    case Probe::kCrashedBeforeJoined:
      return "node crashed while it waited to join";
    case Probe::kMembershipChangedAsEtcd:
      return "membership changed through the etcd api";
    case Probe::kMachineMoved:
      return "machine moved";
    case Probe::kLibraryWriteRetried:
      return "library write done after a lost response";
    case Probe::kLibraryReadSeveralPages:
      return "library read several pages";
    case Probe::kLibraryWatchResumed:
      return "library watch resumed";
    case Probe::kLibraryLockAcquired:
      return "library acquired a lock";
    case Probe::kImportCompleted:
      return "import completed";
    case Probe::kLoggedIn:
      return "user logged in";
    case Probe::kRequestPermitted:
      return "request permitted by a role";
    case Probe::kRequestDenied:
      return "request denied";
    case Probe::kWatchRevoked:
      return "watch ended by a revocation";
    case Probe::kRefusedByAlarm:
      return "write refused by an alarm";
    case Probe::kBackupWritten:
      return "scheduled backup written";
    case Probe::kBackupsRotated:
      return "shared backup directory rotated";
    case Probe::kVolumeLost:
      return "volume lost with auto join";
    case Probe::kCopyCorrupted:
      return "corrupt copies of a disk opened";
    case Probe::kDiskReverted:
      return "disk reverted to an earlier copy";
    case Probe::kImportResumed:
      return "import completed after an interruption";
    case Probe::kVolumeRebuilt:
      return "lost or outdated volume rebuilt";
    case Probe::kCopyRefused:
      return "copy of a volume refused";
    case Probe::kEmptyClusterRefused:
      return "empty cluster refused beside backups";
    case Probe::kSecondClusterYielded:
      return "second cluster stopped serving";
    case Probe::kScriptCalled:
      return "call of a script";
    case Probe::kScriptCalledInLivenessPhase:
      return "call of a script checked for progress";
    case Probe::kLivenessPhaseBegan:
      return "liveness phase";
    case Probe::kLivenessPhaseBesideFaults:
      return "liveness phase beside lasting faults";
    case Probe::kCount:
      break;
  }
  return "?";
}

std::string NameInPlans(Probe probe) {
  std::string name = Name(probe);
  std::replace(name.begin(), name.end(), ' ', '-');
  return name;
}

bool MustBeReached(Probe probe) {
  // What clocks excuse is for the tests to show: it takes a whole chain of faults.
  return probe != Probe::kHistoryTooHardToCheck && probe != Probe::kLeaseReadStaleByClocks &&
         probe != Probe::kBoundedReadTooOldByClocks && probe != Probe::kCount;
}

}  // namespace lockstep::sim
