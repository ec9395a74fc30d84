// Paces the steps of defragmentation, and tracks the callers that wait for its end. Callers that arrive during a run
// share the next one, because a run covers only what was deleted before it began. A run outlasts its callers.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_DEFRAGMENTER_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_DEFRAGMENTER_H_

#include <cstdint>
#include <functional>
#include <vector>

#include "core/types.h"
#include "server/node/base/cancel_token.h"
#include "storage/disk.h"

namespace lockstep::server {

struct DefragmentQuery {
  // Called exactly once, and must not block. Gets kInProgress after a cancellation, or if the node stops.
  std::function<void(storage::DefragmentResult)> done;
  CancelToken cancellation;
};

// Used only on the core thread.
class Defragmenter {
 public:
  void Add(DefragmentQuery query);

  // Returns when BeginStep() will next return true.
  Instant next_step() const;
  // Returns true if a step is due. The caller must then run it, and call EndStep().
  bool BeginStep(Instant now);
  void EndStep(storage::DefragmentResult result, Instant now);

  // Ends all queries, once the replica has stopped.
  void Abandon();

 private:
  enum class State : std::uint8_t { kIdle, kInStep, kPaused };

  State state_ = State::kIdle;
  bool needs_run_ = false;
  Instant since_;  // of the step or the pause
  Duration pause_;
  std::vector<DefragmentQuery> current_;
  std::vector<DefragmentQuery> next_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_DEFRAGMENTER_H_
