#include "server/shell/peers/service.h"

#include <algorithm>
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
  Stream(PeerService* service, rpc::Client* client)
      : service_(*service), client_(*client), sender_(client->peer()) {
    ++service_.streams_;
    introduced_ =
        net::ParseIntroduction(client_.Header(net::kIntroductionKey), service_.self_.cluster);
    if (introduced_) {
      service_.on_presence_(*introduced_, true);
    }
  }
  ~Stream() override {
    --service_.streams_;
    if (introduced_) {
      service_.on_presence_(*introduced_, false);
    }
  }

  void OnMessage(std::string message) override {
    v1::PeerBatch batch;
    if (!batch.ParseFromString(message)) {
      client_.Finish(
          {.code = absl::StatusCode::kInvalidArgument, .text = "malformed message batch"});
      return;
    }
    if (introduced_) {
      service_.CountReceived(introduced_->id, message.size());
    }
    message = {};  // free it early: it may hold a large snapshot chunk
    for (const std::string& bytes : batch.messages()) {
      service_.Receive(sender_, bytes);
    }
  }
  // Peers never half-close; they cancel.
  void OnHalfClosed() override { client_.Finish({}); }

 private:
  PeerService& service_;
  rpc::Client& client_;
  const std::string sender_;
  std::optional<net::PeerAddress> introduced_;
};

PeerService::PeerService(ClusterId cluster, NodeId self, Sink sink, OnPresence on_presence,
                         Incarnation incarnation)
    : self_{cluster, self, incarnation},
      sink_(std::move(sink)),
      on_presence_(std::move(on_presence)) {}

void PeerService::AddTo(rpc::Methods* methods) {
  (*methods)[net::kExchangeMethod] = {
      .open = [this](rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
        if (refuses_) {
          client->Finish({.code = absl::StatusCode::kUnavailable, .text = "the node is stopping"});
          return nullptr;
        }
        client->SetHeader(net::kAnswerKey, net::DescribeAnswerer(self_));
        return std::make_unique<Stream>(this, client);
      }};
}

void PeerService::Flush() {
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

void PeerService::Receive(const std::string& sender, std::string_view bytes) {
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
  } else {
    ++delivered_;
    pending_.push_back(*std::move(message));
  }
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
