#include "server/node/runtime/defragmenter.h"

#include <algorithm>
#include <utility>

namespace lockstep::server {
namespace {

void EndQueries(std::vector<DefragmentQuery>& queries, storage::DefragmentResult result) {
  for (const DefragmentQuery& query : std::exchange(queries, {})) {
    query.done(result);
  }
}

void EndCanceledQueries(std::vector<DefragmentQuery>& queries) {
  for (DefragmentQuery& query : std::exchange(queries, {})) {
    if (query.cancellation.is_canceled()) {
      query.done(storage::DefragmentResult::kInProgress);
    } else {
      queries.push_back(std::move(query));
    }
  }
}

}  // namespace

void Defragmenter::Add(DefragmentQuery query) {
  needs_run_ = true;
  next_.push_back(std::move(query));
}

Instant Defragmenter::next_step() const {
  const bool has_work = state_ == State::kPaused || (state_ == State::kIdle && needs_run_);
  return has_work ? since_ + pause_ : Instant::Never();
}

bool Defragmenter::BeginStep(Instant now) {
  since_ = std::min(since_, now);  // the clock may have stepped back
  if (now < next_step()) {
    return false;
  }
  if (state_ == State::kIdle) {
    needs_run_ = false;
    current_ = std::exchange(next_, {});
  }
  state_ = State::kInStep;
  since_ = now;
  return true;
}

void Defragmenter::EndStep(storage::DefragmentResult result, Instant now) {
  // Leaves about half of the disk's time to the log and to checkpoints.
  pause_ = std::clamp(now - since_, Milliseconds(10), Seconds(1));
  since_ = now;
  state_ = result == storage::DefragmentResult::kInProgress ? State::kPaused : State::kIdle;
  if (state_ == State::kIdle) {
    EndQueries(current_, result);
  }
  EndCanceledQueries(current_);
  EndCanceledQueries(next_);
}

void Defragmenter::Abandon() {
  EndQueries(current_, storage::DefragmentResult::kInProgress);
  EndQueries(next_, storage::DefragmentResult::kInProgress);
}

}  // namespace lockstep::server
