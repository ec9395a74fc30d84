// A node that is the only voter of its cluster and has nobody to talk to, driven by whoever holds
// it: what it wants stored is stored at once, and its time passes as quickly as it can.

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

// Makes the violation that reports a text.
using DrillFailure = std::function<Violation(const std::string&)>;

// So that a drill can look at them. REQUIRES: `machine` was just loaded from `state`.
absl::Status LoadAllValues(const kv::Machine& machine, storage::StateStore& state);

class StandaloneNode {
 public:
  // Starts on what `store` has read, which is `stored` if the caller has taken it. Throws what `failure` makes of words if anything goes wrong,
  // now and later.
  StandaloneNode(ReplicaConfig config, storage::NodeStore store, Random random,
                 DrillFailure failure, std::optional<StoredState> stored = std::nullopt);

  const Replica& replica() const { return *replica_; }

  // Lets time pass until it is `done`.
  void GoOn(absl::FunctionRef<bool()> done);

  // Commands that are all asked for at once, and their results in the same order. What is refused
  // because there is too much is asked for again.
  std::vector<kv::CommandResult> Ask(const std::vector<kv::Command>& commands);
  kv::CommandResult Ask(const kv::Command& command);

  // What a new watch gets without further writes.
  std::vector<WatchResponse> Watch(CreateWatch request);

 private:
  storage::NodeStore store_;
  DrillFailure failure_;
  std::optional<Replica> replica_;
  Instant now_;
  std::uint64_t requests_ = 0;
  std::vector<WatchResponse> watch_answers_;
  std::vector<Reply> replies_;  // that nobody has looked at
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_STANDALONE_NODE_H_
