// Coverage probes count how often a run reaches each rare state. If a large hunt never reaches a probe, that state is
// untested.

#ifndef LOCKSTEP_SIM_BASE_PROBES_H_
#define LOCKSTEP_SIM_BASE_PROBES_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>

namespace lockstep::sim {

// Each line has an enumerator and the probe's name. The names never change, because plans refer to them.
// docs/glossary.md explains their words.
// clang-format off
#define LOCKSTEP_PROBES(PROBE) \
  PROBE(kElectionStarted, "election started") \
  PROBE(kLeaderElected, "leader elected") \
  PROBE(kPreVoteStarted, "pre vote started") \
  PROBE(kPreVoteRefused, "pre vote refused") \
  PROBE(kVoteRefused, "vote refused") \
  PROBE(kSplitVote, "split vote") \
  PROBE(kSteppedDownByCheckQuorum, "stepped down by check quorum") \
  PROBE(kSteppedDownByHigherTerm, "stepped down by higher term") \
  PROBE(kLogTruncated, "log truncated") \
  PROBE(kAppendRefused, "append refused") \
  PROBE(kLogCompacted, "log compacted") \
  PROBE(kSnapshotSent, "snapshot sent") \
  PROBE(kSnapshotInstalled, "snapshot installed") \
  PROBE(kSnapshotResumed, "snapshot resumed") \
  PROBE(kSnapshotResumedAfterRestart, "snapshot resumed after a restart") \
  PROBE(kSnapshotSharedByFollowers, "view of a snapshot shared") \
  PROBE(kSnapshotReplaced, "snapshot replaced by a newer one") \
  PROBE(kSpilledEntriesRead, "spilled entries read") \
  PROBE(kCheckpointStored, "checkpoint stored") \
  PROBE(kOlderTermEntryCommitted, "older term entry committed") \
  PROBE(kMessageLost, "message lost") \
  PROBE(kMessageDuplicated, "message duplicated") \
  PROBE(kMessageDuplicatedLate, "message copied late") \
  PROBE(kStrayMessageDelivered, "message of another node or cluster delivered") \
  PROBE(kMessageOvertaken, "message overtaken") \
  PROBE(kMessageLostOnCutLink, "message cut") \
  PROBE(kMessageFromEarlierTermDelivered, "message from earlier term delivered") \
  PROBE(kMessageThroughCodec, "message through codec") \
  PROBE(kMangledMessageRefused, "mangled message refused") \
  PROBE(kNodeCrashed, "node crashed") \
  PROBE(kNodeCrashedBetweenStorageOperations, "node crashed between storage operations") \
  PROBE(kNodeCrashedWhileWriteInFlight, "node crashed while write in flight") \
  PROBE(kNodeCrashedWhileCheckpointInFlight, "node crashed while checkpoint in flight") \
  PROBE(kNodeCrashedWhileInstalling, "node crashed while installing") \
  PROBE(kNodeCrashedWhileReceiving, "node crashed while it received a snapshot") \
  PROBE(kLeaderCrashed, "leader crashed") \
  PROBE(kWholeClusterDown, "whole cluster down") \
  PROBE(kUnacknowledgedWriteSurvived, "unacknowledged write survived") \
  PROBE(kUnacknowledgedWriteLost, "unacknowledged write lost") \
  PROBE(kRestartWithinElectionTimeout, "restart within election timeout") \
  PROBE(kRestartAfterElectionTimeout, "restart after election timeout") \
  PROBE(kNodePaused, "node paused") \
  PROBE(kLeaderPaused, "leader paused") \
  PROBE(kLeaderIsolated, "leader isolated") \
  PROBE(kMinorityCutOff, "minority cut off") \
  PROBE(kOneWayCut, "one way cut") \
  PROBE(kClockJumped, "clock jumped") \
  PROBE(kClockStalled, "clock stalled") \
  PROBE(kGroupCommitOfSeveralWrites, "group commit of several writes") \
  PROBE(kReadDuringLeaderChange, "read during leader change") \
  PROBE(kReadServed, "read served") \
  PROBE(kRetryServedFromSavedReply, "retry answered from saved reply") \
  PROBE(kRequestRefusedNotLeader, "request refused not leader") \
  PROBE(kRequestRefusedOverloaded, "request refused overloaded") \
  PROBE(kRequestEntryOverwritten, "request dropped") \
  PROBE(kAttemptOutcomeUnknown, "request unknown") \
  PROBE(kOperationOutcomeUnknown, "operation unknown") \
  PROBE(kSessionOpened, "session opened") \
  PROBE(kSessionExpired, "session expired") \
  PROBE(kTransactionConditionFailed, "transaction condition failed") \
  PROBE(kLateReplyIgnored, "late reply ignored") \
  PROBE(kHistoryTooHardToCheck, "history too hard to check") \
  PROBE(kNodeCrashedInStart, "node crashed in start") \
  PROBE(kNodeShutDown, "node shut down") \
  PROBE(kSnapshotLost, "snapshot lost with its connection") \
  PROBE(kMessageHeldByLink, "message clogged") \
  PROBE(kLinkFlapped, "link flapped") \
  PROBE(kClockSteppedBack, "clock stepped back") \
  PROBE(kNodeStoppedByIoError, "node stopped by io error") \
  PROBE(kNodeStoppedByFailedSync, "node stopped by failed sync") \
  PROBE(kNodeStoppedByFullDisk, "node stopped by full disk") \
  PROBE(kNodeStoppedByCorruption, "node stopped by damage") \
  PROBE(kFilesRefused, "damaged or missing files refused") \
  PROBE(kStartFailedOnFullDisk, "start on a full disk failed") \
  PROBE(kNodeIdRetired, "node given up") \
  PROBE(kBitRotted, "bit rotted") \
  PROBE(kDiskStalled, "disk stalled") \
  PROBE(kClientPaused, "client paused") \
  PROBE(kClientCutOff, "client cut off") \
  PROBE(kRequestDuplicated, "request duplicated") \
  PROBE(kRequestAbandoned, "request abandoned") \
  PROBE(kClientRestarted, "client restarted") \
  PROBE(kLeaderCommittedAheadOfItsDisk, "leader committed ahead of its disk") \
  PROBE(kMachineJoined, "machine joined") \
  PROBE(kMembershipChanged, "membership changed") \
  PROBE(kMembershipChangeRefused, "membership change refused for now") \
  PROBE(kMembershipChangeInvalid, "membership change refused as invalid") \
  PROBE(kLearnerPromoted, "learner promoted") \
  PROBE(kNodeLearnedOfRemoval, "node expelled") \
  PROBE(kStartedFreshUnderOldId, "disk lost, and the node started anew") \
  PROBE(kLeaderRemoved, "leader removed") \
  PROBE(kJointConfigurationOfEarlierTerm, "joint configuration of an earlier term left") \
  PROBE(kMembershipTruncated, "membership truncated") \
  PROBE(kLeadershipTransferred, "leadership transferred") \
  PROBE(kTransferFailed, "transfer of leadership failed") \
  PROBE(kSteppedDownByDisk, "leader stepped down because its disk stalled") \
  PROBE(kReadForwarded, "read answered by a follower, with the leader's index") \
  PROBE(kReadRefusedAfterWaiting, "read refused after it had waited for a leader") \
  PROBE(kLeaseReadServed, "read answered by a lease") \
  PROBE(kLeaseReadWithoutLease, "read by lease answered without one") \
  PROBE(kLeaseVoidedByTransfer, "read by lease after a transfer has voided it") \
  PROBE(kLeaseReadStaleByClocks, "read by lease stale, since a clock breaks the bound") \
  PROBE(kBoundedReadServedLocally, "read of bounded staleness answered at once") \
  PROBE(kBoundedReadNeededReadIndex, "read of bounded staleness had to ask") \
  PROBE(kBoundedReadTooOldByClocks, "read of bounded staleness too old, since a clock breaks the bound") \
  PROBE(kSerializableReadServed, "serializable read of the latest data") \
  PROBE(kSerializableReadOfThePast, "serializable read of the past") \
  PROBE(kSerializableReadWithoutLeader, "serializable read without a leader") \
  PROBE(kNodeShortOfSpace, "node short of space") \
  PROBE(kRefusedForSpace, "write refused for want of space") \
  PROBE(kDeletedWithoutSpace, "delete taken by a leader without space") \
  PROBE(kNodeRepaired, "damaged node has taken its place again") \
  PROBE(kMemoryAltered, "data altered in memory") \
  PROBE(kDivergenceFound, "replica found to have other data") \
  PROBE(kSnapshotRejected, "snapshot of altered data rejected") \
  PROBE(kRecovered, "cluster made anew from one node's files") \
  PROBE(kRestored, "backup restored") \
  PROBE(kMemberDirectoryReplaced, "member/ deleted, replaced or put back") \
  PROBE(kCleanStopUsed, "start with a clean-stop record") \
  PROBE(kValuesLoaded, "values loaded from disk") \
  PROBE(kValueFileWritten, "value file written") \
  PROBE(kValueFileDeleted, "value file deleted") \
  PROBE(kValueErased, "compacted value erased by Defragment") \
  PROBE(kCompressedEntryStored, "compressed entry stored") \
  PROBE(kLoadMissed, "load overtaken by a compaction or a snapshot") \
  PROBE(kStillApplyingAfterValueLoad, "entry waited for values again") \
  PROBE(kApplyPausedMidEntry, "step ended in the middle of an entry") \
  PROBE(kReadDuringEntry, "read answered in the middle of an entry") \
  PROBE(kReadOutlastedWrite, "keys written while a read ran") \
  PROBE(kRanAsSingleNodeCluster, "node was a cluster by itself before") \
  PROBE(kForeignNodeDetected, "member of another cluster found out") \
  PROBE(kUpgraded, "node of the previous release upgraded") \
  PROBE(kOldFormatFilesFound, "files of the previous release found") \
  PROBE(kMessageRefusedByQueue, "message refused by the queue of a narrow link") \
  PROBE(kSenderNotifiedOfLoss, "sender told that messages were lost") \
  PROBE(kSessionClosed, "session closed by its client") \
  PROBE(kVersionProposed, "cluster version proposed") \
  PROBE(kMembershipProposed, "configuration proposed") \
  PROBE(kSnapshotChunkSent, "part of a snapshot sent") \
  PROBE(kFaultTriggered, "fault triggered by a probe") \
  PROBE(kRequestBeyondLimits, "request beyond the limits of a node") \
  PROBE(kSessionBoundReached, "bound of sessions reached") \
  PROBE(kReplyTooLarge, "reply too large") \
  PROBE(kCommandOvertaken, "command answered before an earlier one of its session") \
  PROBE(kReadOfThePast, "read of an earlier revision") \
  PROBE(kReadOfCompacted, "read of a compacted revision refused") \
  PROBE(kReadOfTheFuture, "read of a future revision refused") \
  PROBE(kLeaseExpired, "lease of a client expired") \
  PROBE(kCommandForwarded, "command answered by a member that does not lead") \
  PROBE(kWatchGotEvents, "watch told of changes") \
  PROBE(kWatchGotManyEvents, "watch told of a hundred changes at once") \
  PROBE(kWatchResumed, "watch resumed elsewhere") \
  PROBE(kWatchOfCompacted, "watch ended because its history is compacted") \
  PROBE(kWatchGotProgress, "watch told of its progress") \
  PROBE(kWatchProgressRequested, "progress of a stream of watches told when asked") \
  PROBE(kKeepAliveLogged, "keep-alive appended after the renewal window") \
  PROBE(kRenewalsRecorded, "renewals in memory written to the log") \
  PROBE(kLeaseEndedWithin10Ms, "lease ended within 10 ms of its time") \
  PROBE(kLeaseEndedWithin100Ms, "lease ended 10 to 100 ms after its time") \
  PROBE(kLeaseEndedWithinASecond, "lease ended 100 ms to a second after its time") \
  PROBE(kLeaseEndedLater, "lease ended more than a second after its time") \
  PROBE(kNodeCrashedWhileCompacting, "node crashed while it forgot compacted history") \
  PROBE(kEtcdRequestExecuted, "etcd request executed") \
  PROBE(kEtcdRequestRefused, "etcd request refused as invalid or inapplicable") \
  PROBE(kRangeStreamedInChunks, "range streamed in several chunks") \
  PROBE(kWatchResponseFragmented, "watch response fragmented") \
  PROBE(kLockAcquired, "lock acquired") \
  PROBE(kLockAcquiredAfterWaiting, "lock acquired after waiting") \
  PROBE(kLockWaitAbandoned, "wait for a lock abandoned") \
  PROBE(kElectionObserved, "election observed") \
  PROBE(kNodeReportedReady, "node reported ready") \
  PROBE(kSnapshotSaved, "snapshot saved by a user") \
  PROBE(kBootstrapAccepted, "bootstrap proposal accepted") \
  PROBE(kBootstrapAbandoned, "bootstrap proposal abandoned") \
  PROBE(kBootstrapDecided, "bootstrap decided") \
  PROBE(kJoinRefused, "join refused") \
  PROBE(kRepairBegun, "repair begun") \
  PROBE(kCrashedBeforeJoined, "node crashed while it waited to join") \
  PROBE(kMembershipChangedAsEtcd, "membership changed through the etcd api") \
  PROBE(kPeerPortChanged, "machine moved") \
  PROBE(kLibraryWriteRetried, "library write done after a lost response") \
  PROBE(kLibraryReadSeveralPages, "library read several pages") \
  PROBE(kLibraryWatchResumed, "library watch resumed") \
  PROBE(kClientOutlastedFaults, "lease, lock or stream worked after the faults") \
  PROBE(kLibraryLockAcquired, "library acquired a lock") \
  PROBE(kImportCompleted, "import completed") \
  PROBE(kImportResumed, "import completed after an interruption") \
  PROBE(kDiskReverted, "disk reverted to an earlier copy") \
  PROBE(kCopyCorrupted, "corrupt copies of a disk opened") \
  PROBE(kLoggedIn, "user logged in") \
  PROBE(kRequestPermitted, "request permitted by a role") \
  PROBE(kRequestDenied, "request denied") \
  PROBE(kWatchRevoked, "watch ended by a revocation") \
  PROBE(kRefusedByUserLimit, "request refused by a limit of its user") \
  PROBE(kRefusedByAlarm, "write refused by an alarm") \
  PROBE(kBackupWritten, "scheduled backup written") \
  PROBE(kBackupsRotated, "shared backup directory rotated") \
  PROBE(kVolumeLost, "volume lost with auto join") \
  PROBE(kVolumeRebuilt, "lost or outdated volume rebuilt") \
  PROBE(kCopyRefused, "copy of a volume refused") \
  PROBE(kEmptyClusterRefused, "empty cluster refused beside backups") \
  PROBE(kSecondClusterYielded, "second cluster stopped serving") \
  PROBE(kScriptCalled, "call of a script") \
  PROBE(kScriptCalledInLivenessPhase, "call of a script checked for progress") \
  PROBE(kResponseNotRead, "call of a stalled client") \
  PROBE(kBuggified, "rare path taken at a buggify point") \
  PROBE(kWallClockStepped, "wall clock stepped") \
  PROBE(kLivenessPhaseBegan, "liveness phase") \
  PROBE(kLivenessPhaseWithLastingFaults, "liveness phase beside lasting faults") \
  PROBE(kDataUnloaded, "data unloaded for a snapshot") \
  PROBE(kTombstonesPacked, "checkpoint with packed tombstones") \
  PROBE(kFenceRequested, "fence requested") \
  PROBE(kStandbySeeding, "standby begins to load a snapshot") \
  PROBE(kSwitchedOver, "switchover") \
  PROBE(kStandbyPromoted, "standby promoted") \
  PROBE(kRevisionReplayed, "revision replayed to etcd") \
  PROBE(kDivergenceReported, "divergence of a standby reported")
// clang-format on

#define LOCKSTEP_PROBE_ENUMERATOR(enumerator, name) enumerator,
enum class Probe : std::uint8_t { LOCKSTEP_PROBES(LOCKSTEP_PROBE_ENUMERATOR) kCount };
#undef LOCKSTEP_PROBE_ENUMERATOR

inline constexpr std::size_t kProbeCount = static_cast<std::size_t>(Probe::kCount);

// The probe's name, as reports print it.
const char* Name(Probe probe);

// The probe's name in plans: Name() with hyphens for spaces.
std::string NameInPlans(Probe probe);

// Whether a large hunt must reach the probe.
bool MustBeReached(Probe probe);

// A plain value: it can be sent from one process to another.
struct ProbeCounts {
  std::array<std::uint64_t, kProbeCount> counts{};

  void Count(Probe probe) { ++counts[static_cast<std::size_t>(probe)]; }
  std::uint64_t Of(Probe probe) const { return counts[static_cast<std::size_t>(probe)]; }
  void Add(const ProbeCounts& other) {
    for (std::size_t i = 0; i < kProbeCount; ++i) {
      counts[i] += other.counts[i];
    }
  }
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_PROBES_H_
