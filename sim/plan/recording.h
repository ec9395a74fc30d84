// The part of a plan that records an external program: a real process that `lockstep-sim serve` has connected to the
// simulated cluster. Its inputs and their times determine the run, so a plan replays it without the program.

#ifndef LOCKSTEP_SIM_PLAN_RECORDING_H_
#define LOCKSTEP_SIM_PLAN_RECORDING_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/types.h"
#include "sim/base/sim_time.h"
#include "sim/plan/fault.h"

namespace lockstep::sim {

// The cluster has bootstrapped by this time.
inline constexpr SimTime kProgramStart = SimTime{} + Seconds(10);

// The faults of nodes and links that such a plan may have. They can be healed, and leave each member at its port.
inline constexpr FaultKind kServedClusterFaults[] = {
    FaultKind::kCrash,     FaultKind::kCrashAll,  FaultKind::kStop,     FaultKind::kPause,
    FaultKind::kTransfer,  FaultKind::kPartition, FaultKind::kOneWay,   FaultKind::kCutLink,
    FaultKind::kIsolate,   FaultKind::kSlowLink,  FaultKind::kFlapLink, FaultKind::kClog,
    FaultKind::kLoss,      FaultKind::kDelay,     FaultKind::kSlowDisk, FaultKind::kClockJump,
    FaultKind::kClockDrift};

struct ProgramInput {
  enum class Kind : std::uint8_t {
    kCall,     // begins a unary call with the request `data`
    kOpen,     // begins a streaming call
    kSend,     // the request `data` on that stream
    kClose,    // no further request follows on it
    kCancel,   // the program has left the call
    kInject,   // the program injects `fault`
    kHeal,     // it ends all faults
    kExit,     // it has ended; `data` says how it failed, or is empty
    kRestore,  // `fault` has returned the cluster to this moment; the inputs in between are dropped
    kRestart,  // the program has stopped the cluster, and starts it again
    kIdle,     // only time has passed
    kSettle,   // the program cancels planned faults, and ends endless ones
  };
  bool begins_call() const { return kind == Kind::kCall || kind == Kind::kOpen; }
  bool has_fault() const { return kind == Kind::kInject || kind == Kind::kRestore; }

  SimTime at = {};  // whole microseconds
  Kind kind = Kind::kCall;
  std::uint64_t call = 0;  // unique in the run
  std::string data = {};
  Fault fault = {};

  // Set if begins_call().
  NodeId node = {};
  std::uint64_t connection = 0;
  std::string method = {};  // such as "/etcdserverpb.KV/Range"
  std::vector<std::pair<std::string, std::string>> headers = {};
  Duration timeout = {};  // whole microseconds; 0: none

  friend bool operator==(const ProgramInput&, const ProgramInput&) = default;
};

struct Recording {
  std::vector<std::uint64_t> ports;  // the loopback port that each member advertises; may be empty
  bool fails_on_hints = false;       // traffic that suggests a bug fails the run
  std::vector<ProgramInput> inputs;  // sorted by time

  friend bool operator==(const Recording&, const Recording&) = default;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_PLAN_RECORDING_H_
