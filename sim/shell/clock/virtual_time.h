// Runs a process tree in virtual time, under ptrace(2). docs/internals/virtual-time.md explains how.

#ifndef LOCKSTEP_SIM_SHELL_CLOCK_VIRTUAL_TIME_H_
#define LOCKSTEP_SIM_SHELL_CLOCK_VIRTUAL_TIME_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"

namespace lockstep::sim {

struct TraceOptions {
  // The root of the tree is this program, with these words. Each program that a descendant executes is part of *the command*.
  std::vector<std::string> program;
  // The root gets this descriptor as kTraceChannel, and no other one above standard error. Its standard input is empty.
  int channel = -1;
  bool discards_output = false;
  // If set, one thread runs at a time, and the tree is isolated. Schedule 0 neither preempts nor delays a thread.
  std::optional<std::uint64_t> schedule = {};
  bool logs_calls = false;
  // Returns SIGINT or SIGTERM, which the root then gets, or 0. It is asked after each signal.
  std::function<int()> interrupt = [] { return 0; };
};
inline constexpr int kTraceChannel = 3;

struct TraceResult {
  int status = 0;  // of the root, as from waitpid()
  // If the command was killed because nothing could wake it: what it waited for.
  std::string deadlock;
  std::string absent_server;  // see outside_peers.h
  std::string calls;          // see call_log.h
};

// Returns when the root has ended, and kills the rest of the tree. Throws std::runtime_error with the cause if the tree
// cannot be traced, or depends on something that virtual time cannot cover.
// REQUIRES: this process has one thread.
TraceResult RunInVirtualTime(const TraceOptions& options);

// For a traced thread whose wait has just timed out: returns how long all other threads will still sleep, unless it
// wakes one. Returns nullopt with the real clock.
std::optional<Duration> TimeUntilOthersWake();

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_CLOCK_VIRTUAL_TIME_H_
