// Flow control for the entries and the snapshot chunks that a leader sends.

#ifndef LOCKSTEP_CORE_RAFT_WINDOW_H_
#define LOCKSTEP_CORE_RAFT_WINDOW_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "core/raft/config.h"
#include "core/raft/message.h"
#include "core/raft/state_sink.h"
#include "core/types.h"

namespace lockstep::raft {

// Flow control for AppendEntries to one follower. The window holds as many bytes as the follower's link and disk carry
// in a target latency, and at least one append. More would only queue up, and delay all later messages.
//
// The target is a quarter of an election timeout, or twice the minimum round-trip time (RTT) if that is longer. Each
// acknowledgement gives a throughput sample: the bytes in flight when the append was sent, divided by its latency.
// After many late acknowledgements the RTT may have grown, so one append is sent alone to measure it.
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

// Flow control for the snapshot chunks (SnapshotPart) sent to one follower. With several in flight, the leader's read,
// the link and the follower's disk overlap.
//
// The window opens with one chunk, because the follower may have more or less than the leader assumes. Then it holds as
// many as are carried in the target latency of appends (Window), so a slow link or disk keeps it at one.
// Responses are cumulative. One that reports a gap empties the window, and the transfer resumes at its offset.
class SnapshotWindow {
 public:
  // Followers of all releases queue this number of chunks for their disk, and drop further ones.
  static constexpr std::size_t kChunksMax = 4;
  // No further chunk is read while the bytes in flight reach this limit.
  static constexpr std::uint64_t kBytesMax = 16 << 20;

  struct Chunk {
    std::uint64_t offset = 0;
    std::uint64_t next = 0;  // the offset of the following chunk; 0 after the last
    std::uint64_t bytes = 0;
    Instant sent;
    std::size_t in_flight = 0;  // chunks in flight when it was sent, including itself
  };

  // The chunks in flight, contiguous and oldest first.
  const std::vector<Chunk>& chunks() const { return chunks_; }
  bool empty() const { return chunks_.empty(); }
  bool CanSend() const;

  // Returns the offset after the chunks in flight, if they belong to this snapshot.
  std::optional<std::uint64_t> NextIn(LogPosition last_included) const;

  // A chunk that does not continue the last one replaces all chunks in flight.
  void Sent(const SnapshotPart& chunk, Instant now);

  enum class Response : std::uint8_t {
    kStale = 1,       // nothing has changed
    kStored,          // chunks have arrived, and left the window
    kOffsetMismatch,  // the follower needs a different offset; the window is now empty
  };
  // `target` is the time within which a chunk should be acknowledged.
  Response Acknowledged(const InstallSnapshotReply& reply, Duration target, Instant now);

  // Treats all chunks in flight as lost, and shrinks the window to one.
  void Clear();

  // Writes the state for the model checker.
  void Serialize(Duration target, Instant now, StateSink& sink) const;

 private:
  LogPosition last_included_;  // the snapshot of the last chunk sent
  std::uint64_t next_ = 0;     // the offset after that chunk
  std::vector<Chunk> chunks_;
  std::size_t chunks_max_ = 1;
};

}  // namespace lockstep::raft

#endif  // LOCKSTEP_CORE_RAFT_WINDOW_H_
