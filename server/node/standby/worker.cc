#include "server/node/standby/worker.h"

#include <algorithm>

namespace lockstep::server::standby {
namespace {

constexpr Duration kComparisonInterval = Seconds(3600);
// A comparison works for this long after each poll.
constexpr Duration kComparisonSlice = Milliseconds(200);
constexpr std::size_t kSamplesMax = 1024;

}  // namespace

Worker::Worker(const Local& local, const Link& link) : progress_(local.progress()), remote_(link) {
  progress_.Update([now = local.node().Now()](auto& progress) {
    progress = {.began = now, .predecessors = progress.predecessors};
  });
}

Worker::~Worker() {
  progress_.Update([](auto& progress) { progress = {.predecessors = progress.predecessors}; });
}

Instant Worker::Step(const Local& local) {
  if (local.node().Now() < next_poll_) {
    return next_poll_;
  }
  const absl::StatusOr<Instant> next = Poll(local);
  if (!next.ok() && local.is_canceled()()) {
    return local.node().Now();
  }
  progress_.Update(
      [&](auto& progress) { progress.poll_error = std::string(next.status().message()); });
  if (!next.ok()) {
    remote_.Abandon();
    Report(local, next.status());
  }
  next_poll_ = next.value_or(local.node().Now() + retry_pause_);
  // Each reconnection may be a login, which is expensive for the other cluster.
  retry_pause_ = next.ok() ? kRetryPause : std::min(retry_pause_ * 2, kPollInterval * 2);
  return next_poll_;
}

void Worker::Report(const Local& local, const absl::Status& error) const {
  const std::string text(error.message());
  if (!IsDiverged(error)) {
    local.node().log->WriteLimited(LogLevel::kWarning, "standby-error", Seconds(30),
                                   "standby-error", {{"error", text}});
    return;
  }
  absl::StatusOr<LocalState> state = local.SettledState();
  if (!state.ok() || state->link.urls().empty()) {
    return;
  }
  Link link = state->link;
  link.set_divergence(text);
  if (local.SetState(&*state, state->mode(), link).ok()) {
    local.node().log->Write(LogLevel::kError, "standby-diverged", {{"error", text}});
  }
}

void Worker::MeasureLag(Instant time, Revision revision, Revision copied) {
  if (samples_.size() == kSamplesMax) {
    samples_.pop_back();
  }
  samples_.emplace_back(time, revision);
  for (; !samples_.empty() && samples_.front().second <= copied; samples_.pop_front()) {
    progress_.Update([this](auto& progress) { progress.caught_up_to = samples_.front().first; });
  }
}

void Worker::CompareNow() {
  comparison_.emplace();
  hurries_ = true;
  next_poll_ = {};
  progress_.Update([](auto& progress) { progress.is_comparing = true; });
}

void Worker::ForgetComparison() {
  comparison_.reset();
  next_comparison_ = {};
  progress_.Update([](auto& progress) { progress.compared_at.reset(); });
}

absl::Status Worker::CheckCompared() {
  if (progress_.Get().compared_at) {
    return absl::OkStatus();
  }
  hurries_ = true;
  next_poll_ = {};
  return NotReady("this leader has not yet compared all keys of the two clusters");
}

absl::StatusOr<bool> Worker::ContinueComparison(const Member& other) {
  const ServiceContext& node = other.local().node();
  if (!comparison_) {
    if (node.Now() < next_comparison_) {
      return false;
    }
    comparison_.emplace();
    progress_.Update([](auto& progress) { progress.is_comparing = true; });
  }
  const Instant end = node.Now() + kComparisonSlice;
  absl::StatusOr<bool> is_done = false;
  do {
    is_done = comparison_->CompareNextPage(other);
  } while (is_done.ok() && !*is_done && node.Now() < end);
  if (IsCompacted(is_done.status())) {
    return false;  // the copy lags; the page is compared later
  }
  LOCKSTEP_RETURN_IF_ERROR(is_done.status());
  if (*is_done) {
    progress_.Update([now = node.Now(), keys = comparison_->keys()](auto& progress) {
      progress.compared_at = now;
      progress.compared_keys = keys;
      progress.is_comparing = false;
    });
    comparison_.reset();
    hurries_ = false;
    next_comparison_ = node.Now() + kComparisonInterval;
  }
  return hurries_;
}

absl::StatusOr<RemoteState> LiftOwnFences(const Member& other, const LocalState& state) {
  LOCKSTEP_ASSIGN_OR_RETURN(RemoteState remote, other.State());
  const bool is_switching = state.is_standby() && state.link.switchover() == Link::BEGUN;
  // A fence above the own one is of a later leader.
  const auto is_over = [&](std::uint64_t fence) {
    return HaveSameOwner(fence, state.fence()) &&
           (is_switching ? fence < state.fence() : fence <= state.fence());
  };
  for (const std::uint64_t fence : remote.fences) {
    LOCKSTEP_RETURN_IF_ERROR(is_over(fence) ? other.SetFence(fence, false) : absl::OkStatus());
  }
  std::erase_if(remote.fences, is_over);
  return remote;
}

}  // namespace lockstep::server::standby
