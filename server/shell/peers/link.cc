#include "server/shell/peers/link.h"

#include <pthread.h>

#include <algorithm>
#include <random>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/codec.h"

namespace lockstep::server {
namespace {

// More is worth waking the link's thread for: who brings it has the core to run.
constexpr std::uint64_t kBytesWrittenByBringerMax = 256 << 10;

// In election timeouts. A ping waits behind what is large, and a connection that carries all it can
// is not dead. If the peer is, the stream of messages notices it for both.
constexpr std::int64_t kPatienceInSequence = 10;

// A node that starts connects to its peers a moment before it listens. The backoff begins here then.
constexpr Duration kBackoffAfterAppearance = Milliseconds(2);

std::optional<std::size_t> TurnOf(const std::string& address, const PeerTarget& target) {
  const auto found = std::find(target.addresses.begin(), target.addresses.end(), address);
  return found == target.addresses.end()
             ? std::nullopt
             : std::optional(static_cast<std::size_t>(found - target.addresses.begin()));
}

}  // namespace

PeerLink::PeerLink(PeerTarget target, PeerLoad load, const PeerTransportOptions& options,
                   net::Outbox::Limits limits, std::shared_ptr<PeerLink> behind)
    : peer_(target.id),
      load_(load),
      options_(options),
      behind_(std::move(behind)),
      outbox_(limits),
      target_(std::move(target)),
      address_(target_.addresses.front()),
      backoff_(options.backoff_min),
      random_(std::random_device()()) {}

void PeerLink::Open() {
  std::thread([link = shared_from_this()] { link->Run(); }).detach();
}

bool PeerLink::Retarget(const PeerTarget& target) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (ready_ && !TurnOf(address_, target)) {
    return false;
  }
  // Whose turn it is stays so: peers that come and go change the addresses again and again.
  turn_ = TurnOf(target_.addresses[turn_], target).value_or(0);
  target_ = target;
  return true;
}

std::string PeerLink::StrangerIn(const std::optional<net::Answerer>& answerer) const {
  if (!answerer || options_.cluster == ClusterId()) {
    return "";
  }
  if (answerer->cluster != options_.cluster) {
    return absl::StrCat("a node of cluster ", answerer->cluster.value, " responds at this address");
  }
  if (answerer->id != peer_) {
    return absl::StrCat("node ", answerer->id.value, " responds at this address");
  }
  const bool other_files = target_.incarnation != Incarnation() &&
                           answerer->incarnation != Incarnation() &&
                           answerer->incarnation != target_.incarnation;
  return other_files ? "a node with this ID but different data responds at this address" : "";
}

void PeerLink::Queue(raft::Message message) {
  const std::uint64_t bytes = net::EncodedBytesBound(message);
  const std::lock_guard<std::mutex> lock(mutex_);
  if (bytes > net::kPeerMessageBytesMax || stopped_) {
    outbox_.CountDropped(1);
    return;
  }
  outbox_.Push(std::move(message), bytes);
}

void PeerLink::Pump() {
  const std::unique_lock<std::mutex> writing(writing_, std::try_to_lock);
  PeerStream* stream = nullptr;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (!ready_) {
      return;
    }
    if (!writing || outbox_.stats().queued_bytes > kBytesWrittenByBringerMax) {
      stream_->Wake();
      return;
    }
    stream = stream_;
  }
  if (!stream->takes_more()) {
    return;  // the link's thread knows, and goes on when there is room
  }
  const bool more_waits = WriteBatch(*stream);
  if (more_waits || !stream->takes_more()) {
    stream->Wake();
  }
}

bool PeerLink::WriteBatch(PeerStream& stream) {
  if (!stream.takes_more()) {
    return false;
  }
  const std::vector<raft::Message> messages = outbox_.TakeBatch();
  const std::size_t bytes = messages.empty() ? 0 : stream.Write(messages);
  const std::lock_guard<std::mutex> lock(mutex_);
  if (!stream.failure().empty()) {
    outbox_.CountDropped(messages.size());
    return false;
  }
  sent_messages_ += messages.size();
  sent_bytes_ += bytes;
  sent_batches_ += messages.empty() ? 0 : 1;
  if (outbox_.NoticedLoss()) {
    TellLoss();
  }
  return stream.takes_more() && outbox_.stats().queued_messages > 0;
}

void PeerLink::Run() {
  pthread_setname_np(pthread_self(), "peer-link");
  std::unique_lock<std::mutex> lock(mutex_);
  while (!stopped_) {
    const std::string address = address_ = target_.addresses[turn_];
    accepted_ = false;
    if (std::exchange(peer_appeared_, false)) {
      backoff_ = std::min(options_.backoff_min, kBackoffAfterAppearance);
    }
    stranger_.clear();
    lock.unlock();
    const std::string why = Serve(address);
    lock.lock();
    const Duration backoff = Ended(why);
    changed_.wait_for(lock, std::chrono::nanoseconds(backoff.ns),
                      [this] { return stopped_ || peer_appeared_; });
  }
  done_ = true;
  changed_.notify_all();
}

std::string PeerLink::Serve(const std::string& address) {
  const std::int64_t patience = load_ == PeerLoad::kSequence ? kPatienceInSequence : 1;
  PeerStream stream(address, options_, options_.election_timeout * patience);
  std::unique_lock<std::mutex> writing(writing_);
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    stream_ = &stream;
  }
  while (stream.failure().empty() && GoesOn(stream)) {
    if (WriteBatch(stream)) {
      stream.Wake();
    }
    stream.Tend(writing);
  }
  const std::lock_guard<std::mutex> lock(mutex_);
  stream_ = nullptr;
  ready_ = false;
  if (stream.was_refused() && load_ == PeerLoad::kMessages && options_.on_refused && !stopped_) {
    options_.on_refused(peer_);
  }
  return stream.failure().empty() ? "the connection was abandoned" : stream.failure();
}

bool PeerLink::GoesOn(const PeerStream& stream) {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (stopped_) {
    return false;
  }
  if (!accepted_) {
    return !stream.accepted() || Accept(stream.answerer());
  }
  const bool leaves_stranger =
      !stranger_.empty() && HasOtherAddresses() &&
      Clock::now() >= accepted_at_ + std::chrono::nanoseconds(options_.election_timeout.ns);
  return ready_ && !leaves_stranger;
}

bool PeerLink::Accept(const std::optional<net::Answerer>& answerer) {
  if (!TurnOf(address_, target_)) {
    return false;  // the address was taken away meanwhile
  }
  stranger_ = StrangerIn(answerer);
  if (!stranger_.empty()) {
    error_ = stranger_;
    if (HasOtherAddresses() && (answerer->cluster != options_.cluster || answerer->id != peer_)) {
      return false;
    }
    // One that has the peer's number must be told what it is: it stays for an election timeout.
    // Without another address this is the best there is, and the stranger refuses by itself.
  } else {
    backoff_ = options_.backoff_min;
  }
  accepted_at_ = Clock::now();
  ready_ = true;
  accepted_ = true;
  ++streams_opened_;
  if (load_ == PeerLoad::kMessages) {
    outbox_.KeepNewest(options_.kept_while_down);
  } else {
    DropStale();
  }
  return true;
}

// What is kept follows a gap. Without the report, the leader would wait for its retransmit timeout.
void PeerLink::DropStale() {
  const std::uint64_t dropped = outbox_.stats().dropped;
  outbox_.DropStale();
  if (outbox_.stats().dropped != dropped) {
    TellLoss();
  }
}

void PeerLink::Reconnect() {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (std::exchange(ready_, false)) {
    stream_->Wake();
  }
}

void PeerLink::TellLoss() const {
  if (options_.on_lost && !stopped_) {
    options_.on_lost(peer_);
  }
}

Duration PeerLink::Ended(const std::string& why) {
  if (stopped_) {
    return {};
  }
  ++streams_failed_;
  if (accepted_ && behind_ != nullptr) {
    behind_->Reconnect();
  }
  if (accepted_ && load_ == PeerLoad::kSequence) {
    outbox_.KeepNewest(0);  // what follows a hole
    static_cast<void>(outbox_.NoticedLoss());
    TellLoss();
  } else if (load_ == PeerLoad::kSequence) {
    DropStale();
  }
  if (stranger_.empty()) {
    error_ = why;
  }
  if (!TurnOf(address_, target_)) {
    turn_ = 0;
  } else if (!accepted_ || !stranger_.empty()) {
    turn_ = (turn_ + 1) % target_.addresses.size();
  }
  const Duration backoff = turn_ == 0 || accepted_ ? backoff_ : options_.backoff_min;
  if (turn_ == 0 || accepted_) {
    backoff_ = std::min(backoff_ * 2, options_.backoff_max);
  }
  // After a stream that has lasted, the next attempt tells at once whether the peer's process has ended.
  if (accepted_ && stranger_.empty() &&
      Clock::now() >= accepted_at_ + std::chrono::nanoseconds(options_.backoff_max.ns)) {
    return Milliseconds(1);
  }
  return {backoff.ns - random_.Between(0, backoff.ns / 2)};
}

void PeerLink::PeerAppeared() {
  const std::lock_guard<std::mutex> lock(mutex_);
  peer_appeared_ = !ready_;
  changed_.notify_all();
}

void PeerLink::Stop() {
  const std::lock_guard<std::mutex> lock(mutex_);
  stopped_ = true;
  ready_ = false;
  outbox_.KeepNewest(0);
  if (stream_ != nullptr) {
    stream_->Wake();
  }
  changed_.notify_all();
}

void PeerLink::WaitUntilStopped(Clock::time_point deadline) {
  std::unique_lock<std::mutex> lock(mutex_);
  changed_.wait_until(lock, deadline, [this] { return done_; });
}

PeerLink::Stats PeerLink::stats() const {
  const std::lock_guard<std::mutex> lock(mutex_);
  return {address_,      target_.addresses, ready_ && stranger_.empty(),
          error_,        outbox_.stats(),   sent_messages_,
          sent_batches_, streams_opened_,   streams_failed_,
          sent_bytes_};
}

}  // namespace lockstep::server
