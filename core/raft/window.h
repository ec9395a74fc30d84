// How much may be under way to one follower: as much as its link, and its disk, carry in a short
// time, and never less than an append. What is sent beyond that would only wait somewhere on the
// way, and all that comes later behind it.
//
// The aim is a time: an append is to be answered within a quarter of an election timeout, or within
// twice the time that the fastest one took, if that is longer. What was under way when an append
// left was carried until it was answered; from that follows how much fits in the time aimed at. If
// that becomes much less, the way may have become longer: then one append goes alone, to measure
// it.

#ifndef LOCKSTEP_CORE_RAFT_WINDOW_H_
#define LOCKSTEP_CORE_RAFT_WINDOW_H_

#include <cstdint>
#include <deque>

#include "core/raft/config.h"
#include "core/raft/state_sink.h"
#include "core/types.h"

namespace lockstep::raft {

class Window {
 public:
  struct Append {
    Index last;  // of its entries
    Instant sent;
    std::uint64_t bytes = 0;    // of its entries' payloads
    std::uint64_t with_it = 0;  // under way when it left, itself included
    // Its entries had left before: an answer may be one to that, and does not measure the way.
    bool again = false;
    Instant sent_before;  // what an answer may be one to, if so
  };

  explicit Window(std::uint64_t bytes_min = Config().window_bytes_min);

  // The appends under way, in the order in which they left.
  const std::deque<Append>& appends() const { return appends_; }
  bool empty() const { return appends_.empty(); }

  // Whether another append may leave.
  bool HasRoom(const Config& config) const {
    return empty() || (!measures_ && appends_.size() < config.appends_in_flight_max &&
                       under_way_ < bytes_max_);
  }
  // What its entries may have, but for a single one that has more: several fit in the window.
  std::uint64_t AppendBytesMax(const Config& config) const;

  void Sent(Index last, std::uint64_t bytes, bool again, Instant now);

  // Everything up to `match` is answered. How long the last of that took. REQUIRES: the first
  // append ends by then.
  Duration Answered(Index match, const Config& config, Instant now);

  // Nothing is under way any more.
  void Clear();

  std::uint64_t bytes_max() const { return bytes_max_; }
  // The time aimed at.
  Duration Aim(const Config& config) const;
  // Whether the next append is to go alone.
  bool measures() const { return measures_; }

  // How long an answer may be missing before what it answers can be lost:
  // config.retransmit_timeout, or twice what the fastest took, if that is longer. After an answer
  // to what went twice, twice the longest that this one may have taken, until another measures the
  // way: else all would go twice on a way that takes longer than the timeout.
  Duration LossTimeout(const Config& config) const;

  // What `bytes` take if the link is much slower than it was, or than the first guess.
  Duration LongestFor(std::uint64_t bytes, const Config& config) const;

  // Without the appends: what is told of them is for who knows when they count as lost.
  void TellState(const Config& config, StateSink& sink) const;
  Instant lost_since() const { return lost_since_; }

 private:
  void Learn(const Append& answered, Duration took, const Config& config);

  std::deque<Append> appends_;
  std::uint64_t under_way_ = 0;  // bytes of appends_
  std::uint64_t bytes_min_;
  std::uint64_t bytes_max_;            // a guess, until something was answered
  std::uint64_t late_until_measured_;  // answers, before one append goes alone
  bool measures_ = false;              // the next append that goes alone does
  Duration fastest_;                   // of the answered
  Duration doubtful_;                  // 0: the last answer has measured the way
  Instant lost_since_;                 // the first of what was last given up had left then
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_WINDOW_H_
