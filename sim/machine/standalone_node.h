// A single-node cluster that its caller drives synchronously. Writes are stored immediately, and time jumps to the next
// deadline. Drills, the simulated restores and recoveries, use it to check the files that they produce.

#ifndef LOCKSTEP_SIM_MACHINE_STANDALONE_NODE_H_
#define LOCKSTEP_SIM_MACHINE_STANDALONE_NODE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "core/kv/types.h"
#include "core/random.h"
#include "core/replica.h"
#include "core/stored_state.h"
#include "core/types.h"
#include "core/watch.h"
#include "sim/base/violation.h"
#include "storage/node_store.h"

namespace lockstep::sim {

// Builds the violation for an error text.
using DrillFailure = std::function<Violation(const std::string&)>;

// Loads all values into memory, so that a drill can inspect them. REQUIRES: `machine` was just loaded from `state`.
absl::Status LoadAllValues(const kv::Machine& machine, storage::StateStore& state);

class StandaloneNode {
 public:
  // Starts from `stored`, or else from the state that `store` has read. All methods throw `failure(text)` on an error.
  StandaloneNode(ReplicaConfig config, storage::NodeStore store, Random random,
                 DrillFailure failure, std::optional<StoredState> stored = std::nullopt);

  const Replica& replica() const { return *replica_; }

  void RunUntil(absl::FunctionRef<bool()> done);

  // Submits all commands concurrently, and returns their results in order. Retries those refused as overloaded.
  std::vector<kv::CommandResult> Execute(const std::vector<kv::Command>& commands);
  kv::CommandResult Execute(const kv::Command& command);

  // Creates a watch, and returns the responses that it gets without further writes.
  std::vector<WatchResponse> Watch(CreateWatch request);

 private:
  storage::NodeStore store_;
  DrillFailure failure_;
  std::optional<Replica> replica_;
  Instant now_;
  std::uint64_t requests_ = 0;
  std::vector<WatchResponse> watch_responses_;
  std::vector<Reply> replies_;  // not consumed yet
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_STANDALONE_NODE_H_
