// A fault in a plan: its kind, start time, target, duration and magnitude.

#ifndef LOCKSTEP_SIM_PLAN_FAULT_H_
#define LOCKSTEP_SIM_PLAN_FAULT_H_

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "core/types.h"
#include "sim/base/probes.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

inline constexpr std::int64_t kHour = 3'600'000'000;      // in microseconds
inline constexpr std::int64_t kMany = 1'000'000'000'000;  // effectively unlimited

// docs/simulator/plans.md describes each kind. Seeds and trace hashes depend on the values: append new kinds.
enum class FaultKind : std::uint8_t {
  kCrash = 1,
  kCrashInStorage,  // at the nth change of the disk
  kCrashInWrite,    // around a log write
  kCrashAll,
  kPause,
  kPartition,
  kOneWay,
  kCutLink,
  kIsolate,
  kSlowLink,
  kLoss,
  kDelay,
  kClockJump,
  kClockStall,
  kClockDrift,
  kSlowDisk,
  kCheckpoint,
  kCrashInStart,
  kCrashInState,  // during a write to state.db
  kFlapLink,
  kClog,  // a node's messages are held back
  kCutSnapshot,
  kClockStepBack,
  kDiskError,
  kReadError,
  kSyncError,
  kDiskFull,
  kDiskStall,
  kReadRot,  // a read returns a flipped bit
  kPageRot,  // likewise, in a SQLite page
  kBitRot,
  kLyingDisk,  // syncs do nothing
  kWipe,
  kClientPause,
  kClientCut,
  kClientDuplicate,
  kClientAbandon,
  kClientRestart,
  kJoin,
  kReplace,
  kLeave,
  kDemote,
  kPromote,
  kTransfer,  // of leadership
  kPrefer,    // changes a member's priority
  kReshape,   // changes the set of voters in one step
  kWipeAndStartFresh,
  kDiskShort,  // little free space
  kAlterMemory,
  kRecover,
  kNarrowLink,
  kRunStandalone,  // the node was a single-node cluster before
  kWriteBackError,
  kGarbageSector,
  kZeroedSector,
  kTruncatedFile,
  kRestore,
  kReplaceMember,  // replaces etcd's member/ directory
  kCleanStop,
  kMove,        // to another peer port
  kForeignLog,  // log.db of another installation
  kStop,
  kRevertDisk,
  kCorruptCopy,
  kRotateBackups,
  kLoseVolume,
  kVolumeAccidents,
  kAnonymousReplay,  // calls without credentials during log replay
  kStateStall,
  kWallClockStep,
  kClientWallClockStep,
  kGarbagePage,
  kSwitchover,
  kFailRead,
  kFlipRead,

  // The steps of an operator's procedures (sim/world/procedures).
  kStartCluster,
  kReplaceCluster,
  kSeparate,
  kClosePorts,
  kEtcdAlarm,
  kStandbyFollow,
  kStandbyCompare,
  kStandbySwitchover,
  kStandbyUndo,
  kStandbyPromote,
  kStandbyReplay,
  kStandbyStopReplay,
  kDeploy,
  kSaveVolumes,
  kGrow,
  kShrink,
  kStartCopies,
  kLoseVolumes,
  kRevertVolumes,
  kCorruptVolumes,
  kRestoreVolume,
  kMixHistories,
  kTamper,
  kLoseSnapshots,
  kSaveSnapshot,

  // Only for an external program (sim/plan/recording.h).
  kLoseResponse = 112,
  kLoseRequest,
  kDelayRequest,
  kBreakWatch,
  kCompactWatch,
  kCompact,
  kExpireLease,
  kStaleRead,
  kExpireToken,
  kNoSpace,
  kWithholdKeepAlives,
  kSilenceConnection,
  kCutOff,
  kHalfOpen,
  kResetConnections,
  kPauseClient,
  kRevokeLease,
  kRestoreBackup,
  kNewMember,
  kKillClient,
};

// Fault::amount of kTamper.
enum Tampering : std::int64_t { kTamperKey, kTamperLease, kTamperUser, kTamperFence };

enum class RequestKind : std::uint8_t { kAny, kRead, kWrite, kWatch, kLease };
inline constexpr std::array kRequestKindNames = {"request", "read", "write", "watch", "lease"};

// Names a request of an external program, such as the third write under /jobs/.
struct RequestTrigger {
  RequestKind kind = RequestKind::kWrite;
  std::uint64_t nth = 1;
  std::string prefix = {};
  std::string method = {};  // such as "KV.Txn"; if set, `kind` is kAny
  std::string key = {};     // a pattern for the request's first key, in which * is any bytes
  std::optional<FaultKind> after = {};  // requests count only once such a fault has begun

  friend bool operator==(const RequestTrigger&, const RequestTrigger&) = default;
};

// As Fault::node: the leader with the highest term at the moment when the fault begins.
inline constexpr std::uint64_t kCurrentLeader = 0;
// As Fault::node: the member that gets the request of Fault::request.
inline constexpr std::uint64_t kCalledMember = 1 << 16;

// As Fault::lasts: the fault does not end with the others, but after the liveness phase, in which a healthy quorum must
// serve every request.
inline constexpr Duration kForever = Microseconds(1000 * kHour);

// Each kind uses some of the fields (FaultRow).
struct Fault {
  SimTime at;
  FaultKind kind = FaultKind::kCrash;
  std::uint64_t node = 1;   // node ID, or kCurrentLeader
  std::uint64_t peer = 0;   // node ID
  std::uint64_t group = 0;  // bit (id - 1) is set for each node in it
  Duration lasts{};
  std::int64_t amount = 0;   // its unit depends on the kind
  std::uint64_t client = 0;  // from 0
  // If set, the fault begins when this probe first fires after `at`. With `targets_trigger_node`, its target is
  // the node that fired the probe instead of `node`.
  std::optional<Probe> trigger = {};
  bool targets_trigger_node = false;
  // If set, the fault begins just before this request, counted from `at`.
  std::optional<RequestTrigger> request = {};
  std::uint16_t cluster = 1;
  std::uint16_t to =
      0;  // the cluster that a restore or recovery creates; 0: one that no other line names

  friend bool operator==(const Fault&, const Fault&) = default;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_FAULT_H_
