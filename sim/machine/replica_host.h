// What NodeServices needs from the simulated process that drives the replica.

#ifndef LOCKSTEP_SIM_MACHINE_REPLICA_HOST_H_
#define LOCKSTEP_SIM_MACHINE_REPLICA_HOST_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/replica.h"
#include "core/types.h"

namespace lockstep::sim {

class Process;

class ReplicaHost {
 public:
  virtual ~ReplicaHost() = default;

  virtual Process& process() = 0;
  virtual const Replica& replica() const = 0;
  virtual const ReplicaConfig& config() const = 0;
  virtual Instant LocalTime() const = 0;
  // Whether the process is about to exit, and accepts no more input.
  virtual bool crash_is_due() const = 0;
  // The next write to state.db that is not done; null if there is none.
  virtual const StateWrite* storing_state() const = 0;
  // Whether the process is connected to `peer` at this address.
  virtual bool IsConnected(NodeId peer, const std::string& address) const = 0;

  // The inputs of Replica. Without `patience`, the request keeps its deadline.
  virtual void Submit(Request request, std::optional<Duration> patience) = 0;
  virtual void Cancel(RequestId id) = 0;
  virtual void Watch(WatchStreamId stream, const WatchRequest& request) = 0;
  virtual void WatchTaken(WatchStreamId stream, std::uint64_t bytes) = 0;
  virtual void EndWatch(WatchStreamId stream) = 0;
  virtual void RequestCheckpoint() = 0;
  virtual void ResponsesTaken(const std::vector<RequestId>& ids) = 0;
  virtual void LookAtDisk() = 0;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_REPLICA_HOST_H_
