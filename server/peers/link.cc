#include "server/peers/link.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/create_channel.h>

#include <limits>
#include <variant>

#include "absl/strings/str_cat.h"

namespace lockstep::server {
namespace {

int ToMilliseconds(Duration duration) {
  return static_cast<int>(std::clamp<std::int64_t>(duration.ns / Milliseconds(1).ns, 1,
                                                   std::numeric_limits<int>::max()));
}

// gRPC says the cause last, after all that it was the cause of.
std::string Why(const grpc::Status& status) {
  const std::string& text = status.error_message();
  const std::size_t colon = text.rfind(": ");
  return colon == std::string::npos ? text : text.substr(colon + 2);
}

std::shared_ptr<grpc::Channel> MakeChannel(const std::string& address, PeerLoad load,
                                           const PeerTransportOptions& options) {
  grpc::ChannelArguments arguments;
  arguments.SetMaxSendMessageSize(-1);
  // Without keepalive, a partition shows only when TCP gives up, many seconds later. A ping waits
  // behind what is large: a connection that carries all it can is not dead. If the peer is, the
  // stream of messages notices it for both.
  const std::int64_t patience = load == PeerLoad::kSequence ? 10 : 1;
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, ToMilliseconds(options.election_timeout));
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS,
                   ToMilliseconds(options.election_timeout * patience));
  arguments.SetInt(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, ToMilliseconds(options.backoff_min));
  // Also how long one attempt to connect may take.
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, ToMilliseconds(options.backoff_max));
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, ToMilliseconds(options.backoff_max));
  // A node that comes back under another address should not be missed for half a minute.
  arguments.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, 1000);
  // A proxy in the environment is for the web, not for members of a cluster.
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  // Connections are not shared with other transports of this process.
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  return grpc::CreateCustomChannel(
      address,
      options.credentials != nullptr ? options.credentials : grpc::InsecureChannelCredentials(),
      arguments);
}

}  // namespace

class PeerLink::Stream final : public grpc::ClientBidiReactor<v1::PeerBatch, v1::PeerNotice> {
 public:
  Stream(std::shared_ptr<PeerLink> link, v1::Peer::Stub* stub)
      : link_(std::move(link)), stub_(stub) {
    // It fails at once where nobody answers: perhaps the peer is at another address.
    if (!link_->options_.self.address.empty()) {
      net::Introduce(link_->options_.cluster, link_->options_.self, context_);
    }
  }

  void Start() {
    stub_->async()->Exchange(&context_, this);
    AddHold();
    StartRead(&notice_);
    StartCall();
  }

  // REQUIRES: PeerLink::writing_ was set for this call.
  void Write(const std::vector<raft::Message>& messages) {
    batch_ = v1::PeerBatch();  // a cleared one would hold on to a snapshot's memory
    for (const raft::Message& message : messages) {
      batch_.add_messages(net::EncodeMessage(message));
    }
    StartWrite(&batch_);
  }

  void Cancel() { context_.TryCancel(); }

  void OnReadInitialMetadataDone(bool ok) override {
    if (ok) {
      link_->Accepted(net::AnswererOf(context_));
    }
  }

  void OnReadDone(bool ok) override {
    if (ok) {
      StartRead(&notice_);
      return;
    }
    Cancel();  // whatever write is in flight ends
    if (link_->ReadEnded()) {
      RemoveHold();
    }
  }

  void OnWriteDone(bool ok) override {
    const auto messages = static_cast<std::uint64_t>(batch_.messages_size());
    if (!ok) {
      Cancel();  // the read ends
    }
    if (link_->WriteEnded(ok, messages)) {
      RemoveHold();
    } else if (ok) {
      link_->Pump();
      if (link_->outbox_.NoticedLoss()) {
        link_->TellLoss();
      }
    }
  }

  void OnDone(const grpc::Status& status) override {
    const std::shared_ptr<PeerLink> link = link_;
    const std::string why = Why(status);
    link->Ending();
    delete this;  // with the context, which holds the channel: invariant (5)
    link->Ended(why);
  }

 private:
  const std::shared_ptr<PeerLink> link_;
  v1::Peer::Stub* const stub_;  // for as long as this stream lives
  grpc::ClientContext context_;
  v1::PeerBatch batch_;  // gRPC's while a write is in flight
  v1::PeerNotice notice_;
};

void PeerLink::Open() {
  Stream* stream = nullptr;
  {
    std::unique_ptr<v1::Peer::Stub> last;  // freed without the mutex
    const std::lock_guard<std::mutex> lock(mutex_);
    alarm_.reset();  // it has fired, and holds this link
    if (stopped_) {
      return;
    }
    address_ = target_.addresses[turn_];
    last = std::exchange(stub_, v1::Peer::NewStub(MakeChannel(address_, load_, options_)));
    stream = new Stream(shared_from_this(), stub_.get());
    stream_ = stream;
    accepted_ = false;
    stranger_.clear();
    ready_ = false;
    writing_ = false;
    read_ended_ = false;
  }
  // A Stop() from here on cancels the context, which ends the call as soon as it has begun.
  stream->Start();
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
    return absl::StrCat("a node of cluster ", answerer->cluster.value, " answers there");
  }
  if (answerer->id != peer_) {
    return absl::StrCat("node ", answerer->id.value, " answers there");
  }
  const bool other_files = target_.incarnation != Incarnation() &&
                           answerer->incarnation != Incarnation() &&
                           answerer->incarnation != target_.incarnation;
  return other_files ? "a node with this number and the files of another one answers there" : "";
}

void PeerLink::Pump() {
  std::vector<raft::Message> messages;
  Stream* stream = nullptr;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (!ready_ || writing_) {
      return;
    }
    if (!stranger_.empty() && HasOtherAddresses() &&
        std::chrono::steady_clock::now() >=
            accepted_at_ + std::chrono::nanoseconds(options_.election_timeout.ns)) {
      stream_->Cancel();
      return;
    }
    messages = outbox_.TakeBatch();
    if (messages.empty()) {
      return;
    }
    writing_ = true;
    stream = stream_;
  }
  stream->Write(messages);
}

void PeerLink::Accepted(const std::optional<net::Answerer>& answerer) {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (stopped_ || read_ended_) {
      return;
    }
    if (!TurnOf(address_, target_)) {
      stream_->Cancel();  // the address was taken away meanwhile
      return;
    }
    stranger_ = StrangerIn(answerer);
    if (!stranger_.empty()) {
      error_ = stranger_;
      if (HasOtherAddresses() && (answerer->cluster != options_.cluster || answerer->id != peer_)) {
        stream_->Cancel();
        return;
      }
      // One that has the peer's number must be told what it is: it stays for an election timeout.
      // Without another address this is the best there is, and the stranger refuses by itself.
    } else {
      backoff_ = options_.backoff_min;
    }
    accepted_at_ = std::chrono::steady_clock::now();
    ready_ = true;
    accepted_ = true;
    ++streams_opened_;
    outbox_.KeepNewest(load_ == PeerLoad::kMessages ? options_.kept_while_down : 1);
  }
  Pump();
  if (outbox_.NoticedLoss()) {
    TellLoss();
  }
}

void PeerLink::Reconnect() {
  const std::lock_guard<std::mutex> lock(mutex_);
  if (stream_ != nullptr && ready_) {
    stream_->Cancel();
  }
}

bool PeerLink::WriteEnded(bool ok, std::uint64_t messages) {
  const std::lock_guard<std::mutex> lock(mutex_);
  writing_ = false;
  if (ok) {
    sent_messages_ += messages;
    ++sent_batches_;
  } else {
    ready_ = false;
    outbox_.CountDropped(messages);
  }
  return read_ended_;
}

bool PeerLink::ReadEnded() {
  const std::lock_guard<std::mutex> lock(mutex_);
  read_ended_ = true;
  ready_ = false;
  return !writing_;
}

void PeerLink::Ending() {
  const std::lock_guard<std::mutex> lock(mutex_);
  stream_ = nullptr;
  ending_ = true;
  ready_ = false;
}

void PeerLink::Ended(const std::string& why) {
  bool broke = false;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    broke = accepted_ && !stopped_;
  }
  if (broke && behind_ != nullptr) {
    behind_->Reconnect();
  }
  if (broke && load_ == PeerLoad::kSequence) {
    outbox_.KeepNewest(0);  // what follows a hole
    static_cast<void>(outbox_.NoticedLoss());
    TellLoss();
  }
  const std::lock_guard<std::mutex> lock(mutex_);
  ending_ = false;
  if (stopped_) {
    ended_.notify_all();
    return;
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
  const std::int64_t less = random_.Between(0, backoff.ns / 2);
  const auto wait = std::chrono::nanoseconds(backoff.ns - less);
  alarm_ = std::make_unique<grpc::Alarm>();
  alarm_->Set(std::chrono::system_clock::now() + wait,
              [link = shared_from_this()](bool /*ok*/) { link->Open(); });
}

void PeerLink::Stop() {
  std::unique_ptr<grpc::Alarm> alarm;  // ends, and so calls Open(), without the mutex
  const std::lock_guard<std::mutex> lock(mutex_);
  stopped_ = true;
  ready_ = false;
  outbox_.KeepNewest(0);
  alarm = std::move(alarm_);
  if (stream_ != nullptr) {
    stream_->Cancel();
  }
}

bool PeerLink::WaitUntilStopped(std::chrono::steady_clock::time_point deadline) {
  std::unique_lock<std::mutex> lock(mutex_);
  // Not before Stop(): an alarm may be about to open a stream, which needs the stub.
  return ended_.wait_until(lock, deadline,
                           [this] { return stopped_ && stream_ == nullptr && !ending_; });
}

}  // namespace lockstep::server
