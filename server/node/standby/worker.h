// What a leader does for the link of its cluster during one term. Follower and Replayer are the two directions.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_WORKER_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_WORKER_H_

#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "server/node/standby/comparison.h"
#include "server/node/standby/remote.h"

namespace lockstep::server::standby {

// For one task, unless a method says otherwise.
class Worker {
 public:
  virtual ~Worker();
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  // Does what is due, and returns the time of the next call. `local` may cancel it early.
  Instant Step(const Local& local);
  // Restarts the comparison of all keys, at full speed.
  void CompareNow();
  // Fails if a switchover would be refused for a reason that no poll reports.
  virtual absl::Status CheckSwitchover(const Local& local) = 0;
  // Makes the other side active. On an error, the text says which cluster accepts writes.
  virtual absl::Status Switchover(const Local& local, Duration fence_timeout) = 0;

 protected:
  static constexpr Duration kPollInterval = Seconds(1);
  static constexpr Duration kRetryPause = Milliseconds(300);

  // `local` lasts as long as the term.
  Worker(const Local& local, const Link& link);

  // Does the periodic work, and returns the time of the next call.
  virtual absl::StatusOr<Instant> Poll(const Local& local) = 0;

  // Records that the original had `revision` at `time`, and that the copy has `copied` now.
  void MeasureLag(Instant time, Revision revision, Revision copied);
  // Continues the comparison for a moment, if one is due. Returns whether the next call should follow immediately.
  absl::StatusOr<bool> ContinueComparison(const Member& other);
  // NotReady() unless a comparison has finished during this term.
  absl::Status CheckCompared();
  void ForgetComparison();
  // Logs the error. If it is Diverged(), also stores it, which ends this worker. Thread-safe.
  void Report(const Local& local, const absl::Status& error) const;

  StandbyProgress& progress_;
  Remote remote_;

 private:
  std::deque<std::pair<Instant, Revision>> samples_;  // that the copy has not reached
  std::optional<Comparison> comparison_;
  bool hurries_ = false;
  Instant next_comparison_;
  Instant next_poll_;
  Duration retry_pause_ = kRetryPause;
};

// Lifts the fences that this cluster has raised at `other`, except for that of a switchover in progress.
// Returns the state of `other` without them.
absl::StatusOr<RemoteState> LiftOwnFences(const Member& other, const LocalState& state);

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_WORKER_H_
