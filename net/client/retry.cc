#include "net/client/retry.h"

#include <algorithm>

namespace lockstep::net {

RetryAction ChooseRetryAction(Idempotency idempotency, const Error& error, bool maybe_done) {
  if (error.kind == ErrorKind::kInvalid || error.kind == ErrorKind::kNoSpace) {
    return RetryAction::kFail;
  }
  if (idempotency == Idempotency::kDeduplicated && error.kind == ErrorKind::kAcknowledged) {
    return RetryAction::kFail;
  }
  if (idempotency == Idempotency::kDeduplicated && error.kind == ErrorKind::kUnknownSession) {
    // Without the session, the cluster no longer knows whether an earlier attempt was executed.
    return maybe_done ? RetryAction::kFail : RetryAction::kRetry;
  }
  return idempotency == Idempotency::kNotIdempotent && maybe_done ? RetryAction::kFail
                                                                  : RetryAction::kRetryElsewhere;
}

std::optional<std::string> Endpoints::Current() const {
  return known_.empty() ? std::nullopt : std::optional(known_[current_]);
}

void Endpoints::MarkFailed(const std::string& address) {
  if (!known_.empty() && known_[current_] == address) {
    current_ = (current_ + 1) % known_.size();
    rounds_ += current_ == 0 ? 1 : 0;
  }
}

void Endpoints::MarkUnreachable(const std::string& address, Instant now) {
  unreachable_at_[address] = now;
  MarkFailed(address);
}

bool Endpoints::Follow(const std::string& address, Instant now) {
  std::erase_if(unreachable_at_,
                [now](const auto& one) { return now >= one.second + kUnreachableFor; });
  if (address.empty() || unreachable_at_.contains(address)) {
    forward_until_ = now + kForwardFor;
    return false;
  }
  const auto found = std::find(known_.begin(), known_.end(), address);
  if (found != known_.end()) {
    current_ = static_cast<std::size_t>(found - known_.begin());
  } else if (known_.size() < kKnownMax) {
    known_.push_back(address);
    current_ = known_.size() - 1;
  }
  return true;
}

void Endpoints::Replace(const std::vector<std::string>& addresses) {
  known_ = addresses;
  current_ = 0;
}

}  // namespace lockstep::net
