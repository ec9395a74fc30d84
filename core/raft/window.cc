#include "core/raft/window.h"

#include <algorithm>

namespace lockstep::raft {
namespace {

// What 10 Gbit/s carry in 50 ms.
constexpr std::uint64_t kBytesMax = 64 << 20;
// The first window, in smallest ones: not much on a slow link, and soon more on a fast one.
constexpr std::uint64_t kFirstGuess = 4;

// So many late answers until the way is measured: after it has changed, and else. That costs the
// time of the way, in which little is sent.
constexpr std::uint64_t kLateAfterChange = 8;
constexpr std::uint64_t kLate = 64;
// A window holds so many appends, so that answers come while others are under way.
constexpr std::uint64_t kAppends = 4;
// Of the fastest answer, before there was any.
constexpr Duration kNone = Seconds(3600);

// What of `bytes`, which took `took`, fits into `aim`. Bounded, so that nothing overflows.
std::uint64_t Within(Duration aim, std::uint64_t bytes, Duration took) {
  const std::int64_t micros = std::max<std::int64_t>(took.ns / 1000, 1);
  const auto fits = static_cast<std::uint64_t>(aim.ns / 1000) * std::min(bytes, kBytesMax) /
                    static_cast<std::uint64_t>(micros);
  return std::min(fits, kBytesMax);
}

}  // namespace

Window::Window(std::uint64_t bytes_min)
    : bytes_min_(bytes_min),
      bytes_max_(kFirstGuess * bytes_min),
      late_until_measured_(kLateAfterChange),
      fastest_(kNone) {}

std::uint64_t Window::AppendBytesMax(const Config& config) const {
  return std::min(config.append_bytes_max, std::max(bytes_max_ / kAppends, bytes_min_));
}

void Window::Sent(Index last, std::uint64_t bytes, bool again, Instant now) {
  under_way_ += bytes;
  appends_.push_back({.last = last,
                      .sent = now,
                      .bytes = bytes,
                      .with_it = under_way_,
                      .again = again,
                      .sent_before = again ? lost_since_ : now});
}

Duration Window::Answered(Index match, const Config& config, Instant now) {
  Duration took;
  while (!appends_.empty() && appends_.front().last <= match) {
    const Append answered = appends_.front();
    appends_.pop_front();
    under_way_ -= answered.bytes;
    took = now - answered.sent;
    if (answered.again) {
      doubtful_ = std::min(now - answered.sent_before, config.election_timeout);
    } else {
      doubtful_ = {};
      Learn(answered, took, config);
    }
  }
  return took;
}

void Window::Clear() {
  if (under_way_ > bytes_max_ / 2) {
    // So much was lost together: the way takes less, or what waits for it has no room for more.
    bytes_max_ = std::max(bytes_max_ / 2, bytes_min_);
  }
  if (!appends_.empty()) {
    lost_since_ = appends_.front().sent;
  }
  appends_.clear();
  under_way_ = 0;
}

Duration Window::Aim(const Config& config) const {
  const Duration usual{config.election_timeout.ns / 4};
  return fastest_ == kNone ? usual : std::max(usual, fastest_ * 2);
}

void Window::Learn(const Append& answered, Duration took, const Config& config) {
  // `took` includes any pause of the leader, and the retransmission timeout follows from fastest_.
  const Duration doubled = fastest_ == kNone ? Duration() : fastest_ * 2;
  const Duration round_trip = std::min(took, std::max(config.election_timeout, doubled));
  if (measures_ && answered.with_it == answered.bytes) {
    const bool changed = took > fastest_ * 5 / 4;  // nothing of ours was in its way
    late_until_measured_ = changed ? kLateAfterChange : kLate;
    fastest_ = round_trip;
    measures_ = false;
  }
  fastest_ = std::min(fastest_, round_trip);
  if (answered.with_it < bytes_min_) {
    return;
  }
  const Duration aim = Aim(config);
  // A second append may always follow the one that is under way: else nothing is while that is
  // stored and answered.
  const std::uint64_t fits =
      std::max({Within(aim, answered.with_it, took), bytes_min_, answered.bytes + 1});
  if (fits > bytes_max_) {
    bytes_max_ = std::min(fits, bytes_max_ * 2);
  } else if (took > aim) {
    // One late answer may be a disk's moment, several are the link.
    bytes_max_ -= (bytes_max_ - fits) / kAppends;
    if (!measures_ && --late_until_measured_ == 0) {
      measures_ = true;
    }
  }
}

Duration Window::LossTimeout(const Config& config) const {
  const Duration known = fastest_ == kNone ? Duration() : fastest_;
  return std::max(config.retransmit_timeout, std::max(known, doubtful_) * 2);
}

Duration Window::LongestFor(std::uint64_t bytes, const Config& config) const {
  // A lower minimum does not mean a slower link: a lost append would wait for minutes.
  const std::uint64_t window = std::max(bytes_max_, Config().window_bytes_min);
  const std::uint64_t micros =
      static_cast<std::uint64_t>(Aim(config).ns / 1000) * std::min(bytes, kBytesMax) / window;
  return Microseconds(static_cast<std::int64_t>(micros)) * 4;
}

void Window::TellState(const Config& config, StateSink& sink) const {
  sink.Number(bytes_max_);
  sink.Number(late_until_measured_);
  sink.Number(measures_ ? 1 : 0);
  sink.Number(static_cast<std::uint64_t>(Aim(config).ns));
  sink.Number(static_cast<std::uint64_t>(LossTimeout(config).ns));
  sink.Number(static_cast<std::uint64_t>(doubtful_.ns));
}

}  // namespace lockstep::raft
