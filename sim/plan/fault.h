// A fault of a plan: of which kind, when it begins, whom it strikes, for how long and how hard.

#ifndef LOCKSTEP_SIM_PLAN_FAULT_H_
#define LOCKSTEP_SIM_PLAN_FAULT_H_

#include <cstdint>
#include <optional>

#include "core/types.h"
#include "sim/base/probes.h"
#include "sim/base/sim_time.h"

namespace lockstep::sim {

inline constexpr std::int64_t kHour = 3'600'000'000;  // in microseconds
inline constexpr std::int64_t kMany = 1'000'000'000'000;

// What each does is said in sim/faults, where it has its row. The numbers are part of what a seed
// means, and of the trace: new kinds come last.
enum class FaultKind : std::uint8_t {
  kCrash = 1,
  kCrashInStorage,
  kCrashInWrite,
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
  kCrashInState,
  kFlapLink,
  kClog,
  kCutSnapshot,
  kClockStepBack,
  kDiskError,
  kReadError,
  kSyncError,
  kDiskFull,
  kDiskStall,
  kReadRot,
  kPageRot,
  kBitRot,
  kLyingDisk,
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
  kTransfer,
  kPrefer,
  kReshape,
  kStartAnew,
  kDiskShort,
  kAlterMemory,
  kRecover,
  kNarrowLink,
  kTriedAlone,
  kWriteBackError,
  kGarbageSector,
  kZeroedSector,
  kTruncatedFile,
  kRestore,
  kReplaceMember,
  kCleanStop,
  kMove,
  kForeignLog,
  kStop,
  kRevertDisk,
  kCorruptCopy,
  kRotateBackups,
  kLoseVolume,
  kVolumeAccidents,
  kAnonymousReplay,
  kStateStall,
  kWallClockStep,
  kClientWallClockStep,
  kGarbagePage,
};

// The node that leads when the fault begins, the first in id order if several think they do.
inline constexpr std::uint64_t kCurrentLeader = 0;

// As Fault::lasts: the fault does not end with the others, but after the liveness phase (sim/faults/lasting.h).
inline constexpr Duration kForever = Microseconds(1000 * kHour);

// Each kind uses some of the fields (FaultRow).
struct Fault {
  SimTime at;
  FaultKind kind = FaultKind::kCrash;
  std::uint64_t node = 1;   // an id, or kCurrentLeader
  std::uint64_t peer = 0;   // an id
  std::uint64_t group = 0;  // bit (id - 1) is set for each node in it
  Duration lasts{};
  std::int64_t amount = 0;
  std::uint64_t client = 0;  // from 0
  // If set, the fault begins when this probe is first counted after `at`; and with `strikes_trigger`
  // it strikes the node at which that happens instead of `node`.
  std::optional<Probe> trigger = {};
  bool strikes_trigger = false;

  friend bool operator==(const Fault&, const Fault&) = default;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_FAULT_H_
