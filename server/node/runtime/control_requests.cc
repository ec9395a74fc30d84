#include "server/node/runtime/control_requests.h"

#include <algorithm>
#include <iterator>

#include "core/kv/machine/machine.h"

namespace lockstep::server {

void ControlRequests::Add(CheckpointQuery query, const Replica& replica) {
  query.applied = replica.machine().applied_index();
  checkpoint_queries_.push_back(std::move(query));
}

void ControlRequests::CompleteCheckpointQueries(const Replica& replica, Instant now) {
  if (checkpoint_queries_.empty()) {
    return;
  }
  const Index stored = replica.GetStatus(now).checkpoint_index;
  while (!checkpoint_queries_.empty() && checkpoint_queries_.front().applied <= stored) {
    checkpoint_queries_.front().done(true);
    checkpoint_queries_.pop_front();
  }
}

void ControlRequests::ContinueInspections(const Replica& replica) {
  if (inspections_.empty() || environment_.Now() < next_inspection_) {
    return;
  }
  Inspection inspection = std::move(inspections_.front());
  inspections_.pop_front();
  if (inspection.step(&replica)) {
    next_inspection_ = environment_.Now() + inspection.pause / (std::ssize(inspections_) + 1);
    inspections_.push_back(std::move(inspection));
  }
}

// Each sink gets its responses in order, in one batch.
void ControlRequests::Notify(std::vector<WatchResponse> responses) {
  using Batch = std::pair<WatchSink*, std::vector<WatchResponse>>;
  std::vector<Batch> batches;  // at most two for each loop of the client port
  for (WatchResponse& response : responses) {
    const auto sink = watch_sinks_.find(response.stream);
    if (sink == watch_sinks_.end()) {
      continue;
    }
    auto batch = std::ranges::find(batches, sink->second, &Batch::first);
    if (batch == batches.end()) {
      batch = batches.insert(batch, {sink->second, {}});
      batch->second.reserve(responses.size() / batches.size());
    }
    batch->second.push_back(std::move(response));
  }
  for (auto& [sink, batch] : batches) {
    if (sink != nullptr) {
      sink->Deliver(std::move(batch));
    }
  }
}

void ControlRequests::Abandon() {
  defragmenter_.Abandon();
  for (const Inspection& inspection : std::exchange(inspections_, {})) {
    inspection.step(nullptr);
  }
  for (const CheckpointQuery& query : std::exchange(checkpoint_queries_, {})) {
    query.done(false);
  }
}

}  // namespace lockstep::server
