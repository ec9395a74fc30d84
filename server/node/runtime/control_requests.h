// Holds what services have asked of the core thread beside requests: checkpoints, inspections, defragmentation, and the
// receivers of watch responses.

#ifndef LOCKSTEP_SERVER_NODE_RUNTIME_CONTROL_REQUESTS_H_
#define LOCKSTEP_SERVER_NODE_RUNTIME_CONTROL_REQUESTS_H_

#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "core/replica.h"
#include "net/environment.h"
#include "server/node/runtime/defragmenter.h"
#include "server/node/runtime/dispatcher.h"

namespace lockstep::server {

// Used only on the core thread.
class ControlRequests {
 public:
  using CheckpointQuery = Dispatcher::CheckpointQuery;
  using Inspection = Dispatcher::Inspection;

  // `environment` must outlive this.
  explicit ControlRequests(net::Environment* environment) : environment_(*environment) {}

  // Call these before the replica gets the same input.
  void Add(const Dispatcher::WatchInput& watch) { watch_sinks_[watch.stream] = watch.sink; }
  void Add(const Dispatcher::EndedWatch& ended) { watch_sinks_.erase(ended.stream); }
  void Notify(std::vector<WatchResponse> responses);

  // Call Replica::RequestCheckpoint() and CompleteCheckpointQueries() afterwards.
  void Add(CheckpointQuery query, const Replica& replica);
  // Call this whenever the replica's checkpoint may have advanced.
  void CompleteCheckpointQueries(const Replica& replica, Instant now);

  void Add(Inspection inspection) { inspections_.push_back(std::move(inspection)); }
  // Runs one step, if next_inspection() has come.
  void ContinueInspections(const Replica& replica);
  Instant next_inspection() const {
    return inspections_.empty() ? Instant::Never() : next_inspection_;
  }

  Defragmenter& defragmenter() { return defragmenter_; }
  const Defragmenter& defragmenter() const { return defragmenter_; }

  // Fails all of them, once the replica has stopped.
  void Abandon();

 private:
  net::Environment& environment_;
  std::map<WatchStreamId, WatchSink*> watch_sinks_;
  std::deque<CheckpointQuery> checkpoint_queries_;  // by ascending index
  std::deque<Inspection> inspections_;
  Instant next_inspection_;
  Defragmenter defragmenter_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_RUNTIME_CONTROL_REQUESTS_H_
