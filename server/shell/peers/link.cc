#include "server/shell/peers/link.h"

#include <pthread.h>

#include <algorithm>
#include <mutex>
#include <random>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/codec.h"

namespace lockstep::server {
namespace {

// The link's thread writes anything larger, because the caller runs the Raft core. A smaller write takes about as long
// as waking that thread.
constexpr std::uint64_t kInlineWriteBytesMax = 16 << 10;

// The pings of a kSequence link, in election timeouts. The kMessages link detects a dead peer for both, so they are
// rare, but still keep the peer's port from sending its own. A ping queues behind large messages, and a saturated
// connection is not dead.
constexpr std::int64_t kSequencePingInterval = 4;
constexpr std::int64_t kSequencePingTimeout = 7;

// The initial backoff after PeerAppeared(): a starting node connects to its peers just before it listens.
constexpr Duration kBackoffAfterAppearance = Milliseconds(2);

std::optional<std::size_t> AddressIndex(const std::string& address, const PeerTarget& target) {
  const auto found = std::find(target.addresses.begin(), target.addresses.end(), address);
  return found == target.addresses.end()
             ? std::nullopt
             : std::optional(static_cast<std::size_t>(found - target.addresses.begin()));
}

}  // namespace

PeerLink::PeerLink(PeerTarget target, LinkKind kind, const PeerTransportOptions& options,
                   net::Outbox::Limits limits, std::shared_ptr<PeerLink> dependent)
    : peer_(target.id),
      kind_(kind),
      options_(options),
      dependent_(std::move(dependent)),
      outbox_(limits),
      target_(std::move(target)),
      address_(target_.addresses.front()),
      backoff_(options.backoff_min),
      random_(std::random_device()()) {}

void PeerLink::Open() {
  std::thread([link = shared_from_this()] { link->Run(); }).detach();
}

bool PeerLink::Retarget(const PeerTarget& target) {
  const net::MutexLock lock(mutex_);
  if (ready_ && !AddressIndex(address_, target)) {
    return false;
  }
  // Keep the position in the rotation: the addresses change whenever a peer connects or disconnects.
  address_index_ = AddressIndex(target_.addresses[address_index_], target).value_or(0);
  target_ = target;
  return true;
}

std::string PeerLink::DescribeMismatch(const std::optional<net::Answerer>& responder) const {
  if (!responder || options_.cluster == ClusterId()) {
    return "";
  }
  if (responder->cluster != options_.cluster) {
    return absl::StrCat("a node of cluster ", responder->cluster.value,
                        " responds at this address");
  }
  if (responder->id != peer_) {
    return absl::StrCat("node ", responder->id.value, " responds at this address");
  }
  const bool other_incarnation = target_.incarnation != Incarnation() &&
                                 responder->incarnation != Incarnation() &&
                                 responder->incarnation != target_.incarnation;
  return other_incarnation ? "a node with this ID but different data responds at this address" : "";
}

void PeerLink::Queue(raft::Message message) {
  const std::uint64_t bytes = net::EncodedBytesBound(message);
  const net::MutexLock lock(mutex_);
  if (bytes > net::kPeerMessageBytesMax || stopped_) {
    outbox_.CountDropped(1);
    return;
  }
  outbox_.Push(std::move(message), bytes);
}

void PeerLink::Pump() {
  if (!writing_.TryLock()) {
    const net::MutexLock lock(mutex_);
    if (ready_) {
      stream_->Wake();
    }
    return;
  }
  const net::MutexLock writing(writing_, std::adopt_lock);
  PeerStream* stream = nullptr;
  {
    const net::MutexLock lock(mutex_);
    if (!ready_) {
      return;
    }
    if (outbox_.stats().queued_bytes > kInlineWriteBytesMax) {
      stream_->Wake();
      return;
    }
    stream = stream_;
  }
  if (!stream->is_writable()) {
    return;  // the link's thread continues once the stream is writable
  }
  const bool more_waits = WriteBatch(*stream);
  if (more_waits || !stream->is_writable()) {
    stream->Wake();
  }
}

bool PeerLink::WriteBatch(PeerStream& stream) {
  if (!stream.is_writable()) {
    return false;
  }
  const std::vector<raft::Message> messages = outbox_.TakeBatch();
  const std::size_t bytes = messages.empty() ? 0 : stream.Write(messages);
  const net::MutexLock lock(mutex_);
  if (!stream.failure().empty()) {
    outbox_.CountDropped(messages.size());
    return false;
  }
  sent_messages_ += messages.size();
  sent_bytes_ += bytes;
  sent_batches_ += messages.empty() ? 0 : 1;
  if (outbox_.NoticedLoss()) {
    ReportLoss();
  }
  return stream.is_writable() && outbox_.stats().queued_messages > 0;
}

void PeerLink::Run() {
  pthread_setname_np(pthread_self(), "peer-link");
  const net::MutexLock lock(mutex_);
  while (!stopped_) {
    const std::string address = address_ = target_.addresses[address_index_];
    accepted_ = false;
    if (std::exchange(peer_appeared_, false)) {
      backoff_ = std::min(options_.backoff_min, kBackoffAfterAppearance);
    }
    mismatch_.clear();
    mutex_.Unlock();
    const std::string why = Serve(address);
    mutex_.Lock();
    const Duration backoff = OnStreamEnded(why);
    const Clock::time_point retry_at = Clock::now() + std::chrono::nanoseconds(backoff.ns);
    while (!stopped_ && !peer_appeared_ && changed_.WaitUntil(mutex_, retry_at)) {
    }
  }
  done_ = true;
  changed_.NotifyAll();
}

std::string PeerLink::Serve(const std::string& address) {
  const bool is_sequence = kind_ == LinkKind::kSequence;
  const Duration unit = options_.election_timeout;
  PeerStream stream(address, options_,
                    {.interval = unit * (is_sequence ? kSequencePingInterval : 1),
                     .timeout = unit * (is_sequence ? kSequencePingTimeout : 1)});
  const net::MutexLock writing(writing_);
  {
    const net::MutexLock lock(mutex_);
    stream_ = &stream;
  }
  while (stream.failure().empty() && ShouldContinue(stream)) {
    if (WriteBatch(stream)) {
      stream.Wake();
    }
    stream.Poll(writing_);
  }
  const net::MutexLock lock(mutex_);
  stream_ = nullptr;
  ready_ = false;
  if (stream.was_refused() && kind_ == LinkKind::kMessages && options_.on_refused && !stopped_) {
    options_.on_refused(peer_);
  }
  return stream.failure().empty() ? "the connection was abandoned" : stream.failure();
}

bool PeerLink::ShouldContinue(const PeerStream& stream) {
  const net::MutexLock lock(mutex_);
  if (stopped_) {
    return false;
  }
  if (!accepted_) {
    return !stream.accepted() || Accept(stream.responder());
  }
  const bool leaves_foreign_node =
      !mismatch_.empty() && HasOtherAddresses() &&
      Clock::now() >= accepted_at_ + std::chrono::nanoseconds(options_.election_timeout.ns);
  return ready_ && !leaves_foreign_node;
}

bool PeerLink::Accept(const std::optional<net::Answerer>& responder) {
  if (!AddressIndex(address_, target_)) {
    return false;  // the address was removed meanwhile
  }
  mismatch_ = DescribeMismatch(responder);
  if (!mismatch_.empty()) {
    error_ = mismatch_;
    if (HasOtherAddresses() && (responder->cluster != options_.cluster || responder->id != peer_)) {
      return false;
    }
    // A node with the peer's ID but other data must learn of the mismatch, so keep its stream for an election timeout.
    // Without another address, keep the stream anyway: the foreign node rejects the messages.
  } else {
    backoff_ = options_.backoff_min;
  }
  accepted_at_ = Clock::now();
  ready_ = true;
  accepted_ = true;
  ++streams_opened_;
  ReportConnectionChange();
  if (kind_ == LinkKind::kMessages) {
    outbox_.KeepNewest(options_.kept_while_down);
  } else {
    DropStale();
  }
  return true;
}

// The remaining messages follow a gap. Without the report, the leader would wait for its retransmit timeout.
void PeerLink::DropStale() {
  const std::uint64_t dropped = outbox_.stats().dropped;
  outbox_.DropStale();
  if (outbox_.stats().dropped != dropped) {
    ReportLoss();
  }
}

void PeerLink::Reconnect() {
  const net::MutexLock lock(mutex_);
  if (std::exchange(ready_, false)) {
    stream_->Wake();
  }
}

void PeerLink::ReportConnectionChange() const {
  if (kind_ == LinkKind::kMessages && options_.on_connection_changed) {
    options_.on_connection_changed();
  }
}

void PeerLink::ReportLoss() const {
  if (options_.on_lost && !stopped_) {
    options_.on_lost(peer_);
  }
}

Duration PeerLink::OnStreamEnded(const std::string& why) {
  if (stopped_) {
    return {};
  }
  ++streams_failed_;
  if (accepted_) {
    ++disconnections_;
    ReportConnectionChange();
  }
  if (accepted_ && dependent_ != nullptr) {
    dependent_->Reconnect();
  }
  if (accepted_ && kind_ == LinkKind::kSequence) {
    outbox_.KeepNewest(0);  // the queued messages follow a gap
    static_cast<void>(outbox_.NoticedLoss());
    ReportLoss();
  } else if (kind_ == LinkKind::kSequence) {
    DropStale();
  }
  if (mismatch_.empty()) {
    error_ = why;
  }
  if (!AddressIndex(address_, target_)) {
    address_index_ = 0;
  } else if (!accepted_ || !mismatch_.empty()) {
    address_index_ = (address_index_ + 1) % target_.addresses.size();
  }
  const Duration backoff = address_index_ == 0 || accepted_ ? backoff_ : options_.backoff_min;
  if (address_index_ == 0 || accepted_) {
    backoff_ = std::min(backoff_ * 2, options_.backoff_max);
  }
  // After a long-lived stream, retry immediately, to detect quickly whether the peer's process has exited.
  if (accepted_ && mismatch_.empty() &&
      Clock::now() >= accepted_at_ + std::chrono::nanoseconds(options_.backoff_max.ns)) {
    return Milliseconds(1);
  }
  return {backoff.ns - random_.Between(0, backoff.ns / 2)};
}

void PeerLink::PeerAppeared() {
  const net::MutexLock lock(mutex_);
  peer_appeared_ = !ready_;
  changed_.NotifyAll();
}

void PeerLink::Stop() {
  const net::MutexLock lock(mutex_);
  stopped_ = true;
  ready_ = false;
  outbox_.KeepNewest(0);
  if (stream_ != nullptr) {
    stream_->Wake();
  }
  changed_.NotifyAll();
}

void PeerLink::WaitUntilStopped(Clock::time_point deadline) {
  const net::MutexLock lock(mutex_);
  while (!done_ && changed_.WaitUntil(mutex_, deadline)) {
  }
}

void PeerLink::AddStats(PeerLinkStats* stats) const {
  const net::MutexLock lock(mutex_);
  if (kind_ == LinkKind::kMessages) {
    stats->address = address_;
    stats->addresses = target_.addresses;
    stats->connected = ready_ && mismatch_.empty();
    stats->error = error_;
    stats->disconnections = disconnections_;
  }
  const net::Outbox::Stats outbox = outbox_.stats();
  stats->queued_messages += outbox.queued_messages;
  stats->queued_bytes += outbox.queued_bytes;
  stats->dropped_messages += outbox.dropped;
  stats->sent_messages += sent_messages_;
  stats->sent_batches += sent_batches_;
  stats->sent_bytes += sent_bytes_;
  stats->streams_opened += streams_opened_;
  stats->streams_failed += streams_failed_;
}

}  // namespace lockstep::server
