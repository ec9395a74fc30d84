#include "server/shell/peers/service.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "net/codec.h"
#include "net/proto/peer.pb.h"

namespace lockstep::server {

class PeerService::Stream final : public rpc::Exchange {
 public:
  Stream(PeerService* service, rpc::Client* client, std::function<bool()> is_admitted)
      : service_(*service),
        client_(*client),
        sender_(client->peer()),
        introduced_(
            net::ParseIntroduction(client->Header(net::kIntroductionKey), service->self_.cluster)),
        has_proof_(!client->Header(net::kPeerProofHeader).empty()),
        is_admitted_(std::move(is_admitted)) {
    ++service_.streams_;
    if (!TryToAdmit()) {
      service_.unadmitted_.push_back(this);
    }
  }
  ~Stream() override {
    --service_.streams_;
    service_.unadmitted_.remove(this);
    if (introduced_ && was_admitted_) {
      service_.on_presence_(*introduced_, false);
    }
  }

  // Returns whether the sender is admitted. If so, announces it once, and delivers the held messages.
  bool TryToAdmit() {
    if (!is_admitted_()) {
      return false;
    }
    if (!std::exchange(was_admitted_, true) && introduced_) {
      service_.on_presence_(*introduced_, true);
    }
    for (const std::string& bytes : std::exchange(held_, {})) {
      service_.Receive(sender_, bytes, true);
    }
    return true;
  }

  void OnMessage(std::string message) override {
    v1::PeerBatch batch;
    if (!batch.ParseFromString(message)) {
      client_.Finish(
          {.code = absl::StatusCode::kInvalidArgument, .text = "malformed message batch"});
      return;
    }
    const bool is_admitted = TryToAdmit();
    if (!is_admitted && MayHold(message.size())) {
      held_.insert(held_.end(), batch.messages().begin(), batch.messages().end());
      return;
    }
    if (introduced_ && is_admitted) {
      service_.CountReceived(introduced_->id, message.size());
    }
    message = {};  // free it early: it may hold a large snapshot chunk
    for (const std::string& bytes : batch.messages()) {
      if (!service_.Receive(sender_, bytes, is_admitted)) {
        client_.Finish({.code = absl::StatusCode::kUnauthenticated,
                        .text = "it shares no peer secret with this node"});
        return;
      }
    }
  }
  // Peers never half-close; they cancel.
  void OnHalfClosed() override { client_.Finish({}); }

 private:
  using Clock = std::chrono::steady_clock;

  // The first messages of a new member overtake the handover of its secret. Dropping them would delay an election.
  bool MayHold(std::size_t bytes) {
    constexpr std::size_t kHeldBytesMax = 32 << 10;
    constexpr std::chrono::seconds kHoldTime(2);
    if (held_bytes_ == 0) {
      holds_until_ = Clock::now() + kHoldTime;
    }
    held_bytes_ += bytes;
    return has_proof_ && introduced_ && !was_admitted_ && held_bytes_ <= kHeldBytesMax &&
           Clock::now() < holds_until_;
  }

  PeerService& service_;
  rpc::Client& client_;
  const std::string sender_;
  const std::optional<net::PeerAddress> introduced_;
  const bool has_proof_;
  const std::function<bool()> is_admitted_;
  bool was_admitted_ = false;
  std::vector<std::string> held_;
  std::size_t held_bytes_ = 0;
  Clock::time_point holds_until_;
};

PeerService::PeerService(ClusterId cluster, NodeId self, Sink sink, OnPresence on_presence,
                         Incarnation incarnation)
    : self_{cluster, self, incarnation},
      sink_(std::move(sink)),
      on_presence_(std::move(on_presence)) {}

void PeerService::AddTo(rpc::Methods* methods, Admission admission) {
  (*methods)[net::kExchangeMethod] = {
      .open = [this, admission = std::move(admission)](
                  rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
        if (refuses_) {
          client->Finish({.code = absl::StatusCode::kUnavailable, .text = "the node is stopping"});
          return nullptr;
        }
        client->SetHeader(net::kAnswerKey, net::DescribeAnswerer(self_));
        return std::make_unique<Stream>(
            this, client, admission ? admission(*client) : [] { return true; });
      }};
}

void PeerService::Flush() {
  unadmitted_.remove_if([](Stream* stream) { return stream->TryToAdmit(); });
  if (!pending_.empty()) {
    sink_(std::exchange(pending_, {}));
  }
}

void PeerService::CountReceived(NodeId sender, std::size_t bytes) {
  constexpr std::size_t kSendersMax = 1024;  // a sender may claim any ID
  const net::MutexLock lock(mutex_);
  if (received_bytes_.size() > kSendersMax) {
    received_bytes_.clear();
  }
  received_bytes_[sender] += bytes;
}

bool PeerService::Receive(const std::string& sender, std::string_view bytes, bool is_admitted) {
  absl::StatusOr<raft::Message> message = net::DecodeMessage(bytes);
  if (!message.ok()) {
    ++malformed_;
    Reject(sender, std::string(message.status().message()));
  } else if (message->cluster != self_.cluster) {
    ++foreign_;
    Reject(sender, absl::StrCat("a message of cluster ", message->cluster.value));
  } else if (message->to != self_.id) {
    ++foreign_;
    Reject(sender, absl::StrCat("a message for node ", message->to.value));
  } else if (!is_admitted) {
    ++foreign_;
    Reject(sender, absl::StrCat("a message in the name of node ", message->from.value,
                                ", without a proof of the peer secret"));
    return false;
  } else {
    ++delivered_;
    pending_.push_back(*std::move(message));
  }
  return true;
}

void PeerService::Reject(const std::string& sender, std::string_view why) {
  const net::MutexLock lock(mutex_);
  last_rejection_ = sender + ": " + std::string(why);
}

PeerServiceStats PeerService::stats() const {
  const net::MutexLock lock(mutex_);
  return {streams_, delivered_, malformed_, foreign_, received_bytes_};
}

std::string PeerService::last_rejection() const {
  const net::MutexLock lock(mutex_);
  return last_rejection_;
}

rpc::PortOptions PeerPortOptions(Duration election_timeout) {
  // A batch holds at least one message of any size, plus this overhead.
  constexpr std::size_t kBatchFramingBytes = 4096;
  const Duration timeout = std::clamp(election_timeout, Milliseconds(100), Seconds(3600));
  rpc::PortOptions options;
  options.name = "peers";
  options.message_bytes_max = net::kPeerMessageBytesMax + (64 << 20) + kBatchFramingBytes;
  options.receiving_bytes_max = 4 * options.message_bytes_max;
  options.stream_window = 16 << 20;
  // A ping's response may queue behind the peer's bulk data.
  options.keepalive_interval = timeout * 5;
  options.keepalive_timeout = timeout * 10;
  return options;
}

}  // namespace lockstep::server
