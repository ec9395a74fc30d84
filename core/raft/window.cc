#include "core/raft/window.h"

#include <algorithm>

namespace lockstep::raft {
namespace {

// 10 Gbit/s for 50 ms.
constexpr std::uint64_t kWindowBytesMax = 64 << 20;
// The initial window as a multiple of the minimum. It is small enough for a slow link, and grows soon on a fast one.
constexpr std::uint64_t kInitialWindowFactor = 4;

// The number of late acknowledgements before the RTT is measured again: soon after it has changed, rarely otherwise. A
// measurement costs one round trip in which little is sent.
constexpr std::uint64_t kLateAcksAfterChange = 8;
constexpr std::uint64_t kLateAcksPerProbe = 64;
// With several appends in a window, acknowledgements arrive while others are in flight.
constexpr std::uint64_t kAppendsPerWindow = 4;
// The minimum RTT before the first sample.
constexpr Duration kUnknownRtt = Seconds(3600);

// Returns the bytes carried in `target` at a rate of `bytes` per `took`. The bounds prevent overflow.
std::uint64_t BytesWithin(Duration target, std::uint64_t bytes, Duration took) {
  const std::int64_t micros = std::max<std::int64_t>(took.ns / 1000, 1);
  const auto fits = static_cast<std::uint64_t>(target.ns / 1000) *
                    std::min(bytes, kWindowBytesMax) / static_cast<std::uint64_t>(micros);
  return std::min(fits, kWindowBytesMax);
}

// Returns the number of chunks carried in `target` at a rate of `chunks` per `took`.
std::size_t ChunksWithin(Duration target, std::size_t chunks, Duration took) {
  const std::int64_t fit =
      target.ns * static_cast<std::int64_t>(chunks) / std::max<std::int64_t>(took.ns, 1);
  return std::clamp<std::size_t>(static_cast<std::size_t>(fit), 1, SnapshotWindow::kChunksMax);
}

}  // namespace

Window::Window(std::uint64_t bytes_min)
    : bytes_min_(bytes_min),
      bytes_max_(kInitialWindowFactor * bytes_min),
      late_acks_until_probe_(kLateAcksAfterChange),
      min_rtt_(kUnknownRtt) {}

std::uint64_t Window::AppendBytesMax(const Config& config) const {
  return std::min(config.append_bytes_max, std::max(bytes_max_ / kAppendsPerWindow, bytes_min_));
}

void Window::Sent(Index last, std::uint64_t bytes, bool retransmitted, Instant now) {
  bytes_in_flight_ += bytes;
  appends_.push_back({.last = last,
                      .sent = now,
                      .bytes = bytes,
                      .in_flight = bytes_in_flight_,
                      .retransmitted = retransmitted,
                      .sent_before = retransmitted ? lost_since_ : now});
}

Duration Window::Acknowledged(Index match, const Config& config, Instant now) {
  Duration took;
  while (!appends_.empty() && appends_.front().last <= match) {
    const Append acked = appends_.front();
    appends_.pop_front();
    bytes_in_flight_ -= acked.bytes;
    took = now - acked.sent;
    if (acked.retransmitted) {
      ambiguous_rtt_ = std::min(now - acked.sent_before, config.election_timeout);
    } else {
      ambiguous_rtt_ = {};
      AddSample(acked, took, config);
    }
  }
  return took;
}

void Window::Clear() {
  if (bytes_in_flight_ > bytes_max_ / 2) {
    // After so large a loss, the link's capacity or a queue before it must be smaller than the window.
    bytes_max_ = std::max(bytes_max_ / 2, bytes_min_);
  }
  if (!appends_.empty()) {
    lost_since_ = appends_.front().sent;
  }
  appends_.clear();
  bytes_in_flight_ = 0;
}

Duration Window::TargetLatency(const Config& config) const {
  const Duration usual{config.election_timeout.ns / 4};
  return min_rtt_ == kUnknownRtt ? usual : std::max(usual, min_rtt_ * 2);
}

void Window::AddSample(const Append& acked, Duration took, const Config& config) {
  // `took` includes any pause of the leader, and the retransmission timeout follows from min_rtt_.
  const Duration doubled = min_rtt_ == kUnknownRtt ? Duration() : min_rtt_ * 2;
  const Duration round_trip = std::min(took, std::max(config.election_timeout, doubled));
  if (probes_rtt_ && acked.in_flight == acked.bytes) {
    const bool changed = took > min_rtt_ * 5 / 4;  // no other append delayed this one
    late_acks_until_probe_ = changed ? kLateAcksAfterChange : kLateAcksPerProbe;
    min_rtt_ = round_trip;
    probes_rtt_ = false;
  }
  min_rtt_ = std::min(min_rtt_, round_trip);
  if (acked.in_flight < bytes_min_) {
    return;
  }
  const Duration target = TargetLatency(config);
  // Always allow a second append, or the link would idle while the first is stored and acknowledged.
  const std::uint64_t fits =
      std::max({BytesWithin(target, acked.in_flight, took), bytes_min_, acked.bytes + 1});
  if (fits > bytes_max_) {
    bytes_max_ = std::min(fits, bytes_max_ * 2);
  } else if (took > target) {
    // Shrink gradually: one late acknowledgement may be a disk stall, but several indicate a slow link.
    bytes_max_ -= (bytes_max_ - fits) / kAppendsPerWindow;
    if (!probes_rtt_ && --late_acks_until_probe_ == 0) {
      probes_rtt_ = true;
    }
  }
}

Duration Window::LossTimeout(const Config& config) const {
  const Duration known = min_rtt_ == kUnknownRtt ? Duration() : min_rtt_;
  return std::max(config.retransmit_timeout, std::max(known, ambiguous_rtt_) * 2);
}

Duration Window::MaxTransferTime(std::uint64_t bytes, const Config& config) const {
  // A lower minimum does not mean a slower link: a lost append would wait for minutes.
  const std::uint64_t window = std::max(bytes_max_, Config().window_bytes_min);
  const std::uint64_t micros = static_cast<std::uint64_t>(TargetLatency(config).ns / 1000) *
                               std::min(bytes, kWindowBytesMax) / window;
  return Microseconds(static_cast<std::int64_t>(micros)) * 4;
}

void Window::Serialize(const Config& config, StateSink& sink) const {
  sink.Number(bytes_max_);
  sink.Number(late_acks_until_probe_);
  sink.Number(probes_rtt_ ? 1 : 0);
  sink.Number(static_cast<std::uint64_t>(TargetLatency(config).ns));
  sink.Number(static_cast<std::uint64_t>(LossTimeout(config).ns));
  sink.Number(static_cast<std::uint64_t>(ambiguous_rtt_.ns));
}

bool SnapshotWindow::CanSend() const {
  std::uint64_t bytes = 0;
  for (const Chunk& chunk : chunks_) {
    bytes += chunk.bytes;
  }
  return empty() || (next_ != 0 && chunks_.size() < chunks_max_ && bytes < kBytesMax);
}

std::optional<std::uint64_t> SnapshotWindow::NextIn(LogPosition last_included) const {
  return !empty() && last_included == last_included_ ? std::optional(next_) : std::nullopt;
}

void SnapshotWindow::Sent(const SnapshotPart& chunk, Instant now) {
  if (chunk.offset == 0 || chunk.offset != next_ || chunk.last_included != last_included_) {
    Clear();
  }
  last_included_ = chunk.last_included;
  next_ = chunk.next;
  chunks_.push_back({.offset = chunk.offset,
                     .next = chunk.next,
                     .bytes = chunk.data.size(),
                     .sent = now,
                     .in_flight = chunks_.size() + 1});
}

SnapshotWindow::Response SnapshotWindow::Acknowledged(const InstallSnapshotReply& reply,
                                                      Duration target, Instant now) {
  const auto acked = std::find_if(chunks_.begin(), chunks_.end(),
                                  [&](const Chunk& chunk) { return chunk.offset == reply.offset; });
  if (reply.last_included != last_included_ || acked == chunks_.end()) {
    return Response::kStale;
  }
  if (acked != chunks_.begin() && reply.next < chunks_.front().offset) {
    // This responds to an earlier transmission. A follower that has lost chunks reports that for the first one.
    return Response::kStale;
  }
  const auto stored = std::find_if(acked, chunks_.end(),
                                   [&](const Chunk& chunk) { return chunk.next == reply.next; });
  if (reply.next == 0 || stored == chunks_.end()) {
    Clear();
    return Response::kOffsetMismatch;
  }
  chunks_max_ = ChunksWithin(target, stored->in_flight, now - stored->sent);
  chunks_.erase(chunks_.begin(), stored + 1);
  return Response::kStored;
}

void SnapshotWindow::Clear() {
  chunks_.clear();
  chunks_max_ = 1;
}

void SnapshotWindow::Serialize(Duration target, Instant now, StateSink& sink) const {
  sink.Number(chunks_max_);
  sink.Number(chunks_.size());
  for (const Chunk& chunk : chunks_) {
    sink.Number(chunk.offset);
    sink.Number(chunk.bytes);
    if (chunk.next != 0) {  // the last chunk gives no latency sample
      sink.Number(chunk.in_flight);
      sink.Number(static_cast<std::uint64_t>(std::min(now - chunk.sent, target * kChunksMax).ns));
    }
  }
}

}  // namespace lockstep::raft
