// Flow control for AppendEntries to one follower. The window holds as many bytes as the follower's link and disk carry
// in a target latency, and at least one append. More would only queue up, and delay all later messages.
//
// The target is a quarter of an election timeout, or twice the minimum round-trip time (RTT) if that is longer. Each
// acknowledgement gives a throughput sample: the bytes in flight when the append was sent, divided by its latency.
// After many late acknowledgements the RTT may have grown, so one append is sent alone to measure it.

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
    Index last;  // the index of its last entry
    Instant sent;
    std::uint64_t bytes = 0;      // payload only
    std::uint64_t in_flight = 0;  // bytes in flight when it was sent, including its own
    // If set, an acknowledgement may belong to the earlier transmission, and is no RTT sample.
    bool retransmitted = false;
    Instant sent_before;  // the time of that earlier transmission
  };

  explicit Window(std::uint64_t bytes_min = Config().window_bytes_min);

  // The appends in flight, oldest first.
  const std::deque<Append>& appends() const { return appends_; }
  bool empty() const { return appends_.empty(); }

  bool CanSend(const Config& config) const {
    return empty() || (!probes_rtt_ && appends_.size() < config.appends_in_flight_max &&
                       bytes_in_flight_ < bytes_max_);
  }
  // Returns the payload limit of one append, such that several fit in the window. A single entry may exceed it.
  std::uint64_t AppendBytesMax(const Config& config) const;

  void Sent(Index last, std::uint64_t bytes, bool retransmitted, Instant now);

  // Removes the appends up to `match`, and returns the latency of the last one. REQUIRES: `match` covers the first.
  Duration Acknowledged(Index match, const Config& config, Instant now);

  // Treats all appends in flight as lost. Halves the window if they filled more than half of it.
  void Clear();

  std::uint64_t bytes_max() const { return bytes_max_; }
  Duration TargetLatency(const Config& config) const;

  // Returns the time after which an append may be lost: config.retransmit_timeout, or twice the minimum RTT if that is
  // longer. From the acknowledgement of a retransmission to the next sample, its longest possible RTT counts too.
  // Otherwise a link whose RTT exceeds the timeout would get every append twice.
  Duration LossTimeout(const Config& config) const;

  // Returns how long `bytes` take on a link that is four times slower than estimated.
  Duration MaxTransferTime(std::uint64_t bytes, const Config& config) const;

  // Writes the state for the model checker, except the appends: only the caller knows their timeouts.
  void Serialize(const Config& config, StateSink& sink) const;
  Instant lost_since() const { return lost_since_; }

 private:
  void AddSample(const Append& acked, Duration took, const Config& config);

  std::deque<Append> appends_;
  std::uint64_t bytes_in_flight_ = 0;  // bytes of appends_
  std::uint64_t bytes_min_;
  std::uint64_t bytes_max_;              // a guess until the first acknowledgement
  std::uint64_t late_acks_until_probe_;  // counts down late acknowledgements
  bool probes_rtt_ = false;              // the window drains, to send one append alone
  Duration min_rtt_;
  Duration ambiguous_rtt_;  // the RTT bound of an acknowledged retransmission, or 0
  Instant lost_since_;      // when the oldest append of the last Clear() was sent
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_WINDOW_H_
