#include "sim/drills/switchover/remote_transport.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/proto/etcd/rpc.pb.h"

namespace lockstep::sim {
namespace {

class OldEtcdWatch final : public net::CallStream {
 public:
  OldEtcdWatch(std::unique_ptr<net::CallStream> stream, std::function<Revision()> compacted)
      : stream_(std::move(stream)), compacted_(std::move(compacted)) {}

  void Write(std::string_view request) override {
    etcdserverpb::WatchRequest parsed;
    parsed.ParseFromString(std::string(request));
    start_ = parsed.create_request().start_revision();
    loses_deletes_ = start_ != 0 && std::cmp_equal(start_, compacted_().value);
    stream_->Write(request);
  }
  void CloseWrites() override { stream_->CloseWrites(); }
  std::optional<std::string> Read(Instant until) override {
    std::optional<std::string> bytes = stream_->Read(until);
    etcdserverpb::WatchResponse response;
    if (!bytes || !loses_deletes_ || !response.ParseFromString(*bytes)) {
      return bytes;
    }
    auto& events = *response.mutable_events();
    events.erase(std::remove_if(events.begin(), events.end(),
                                [this](const mvccpb::Event& event) {
                                  return event.type() == mvccpb::Event::DELETE &&
                                         event.kv().mod_revision() == start_;
                                }),
                 events.end());
    return response.SerializeAsString();
  }
  const std::optional<net::CallStatus>& status() const override { return stream_->status(); }

 private:
  const std::unique_ptr<net::CallStream> stream_;
  const std::function<Revision()> compacted_;
  std::int64_t start_ = 0;
  bool loses_deletes_ = false;
};

class DelayedStream final : public net::CallStream {
 public:
  DelayedStream(std::unique_ptr<net::CallStream> stream, net::Environment* environment,
                Duration delay)
      : stream_(std::move(stream)), environment_(*environment), delay_(delay) {}

  void Write(std::string_view request) override { stream_->Write(request); }
  void CloseWrites() override { stream_->CloseWrites(); }
  std::optional<std::string> Read(Instant until) override {
    while (!status()) {
      const Instant now = environment_.Now();
      if (!held_.empty() && held_.front().due <= now) {
        std::string bytes = std::move(held_.front().bytes);
        held_.pop_front();
        return bytes;
      }
      if (now >= until) {
        break;
      }
      const Instant wake = held_.empty() ? until : std::min(until, held_.front().due);
      if (stream_->status()) {
        environment_.Sleep(wake - now);
      } else if (std::optional<std::string> bytes = stream_->Read(wake)) {
        held_.push_back({environment_.Now() + delay_, *std::move(bytes)});
      }
    }
    return std::nullopt;
  }
  const std::optional<net::CallStatus>& status() const override {
    return held_.empty() ? stream_->status() : no_status_;
  }

 private:
  struct Held {
    Instant due;
    std::string bytes;
  };

  const std::unique_ptr<net::CallStream> stream_;
  net::Environment& environment_;
  const Duration delay_;
  const std::optional<net::CallStatus> no_status_;
  std::deque<Held> held_;
};

class RemoteTransport final : public net::StreamingTransport {
 public:
  RemoteTransport(std::shared_ptr<net::StreamingTransport> transport, net::Environment* environment,
                  RemoteBehavior behavior)
      : transport_(std::move(transport)),
        environment_(environment),
        behavior_(std::move(behavior)) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    const bool is_absent = behavior_.etcd_compacted && method.starts_with("/lockstep.");
    return transport_->Call(behavior_.route(address),
                            is_absent ? "/lockstep.v0.Absent/Method" : method, request, parameters);
  }
  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override {
    std::unique_ptr<net::CallStream> stream =
        transport_->Open(behavior_.route(address), method, parameters);
    if (method.ends_with("/Watch") && behavior_.etcd_compacted) {
      stream = std::make_unique<OldEtcdWatch>(std::move(stream), behavior_.etcd_compacted);
    }
    if (method.ends_with("/Watch") && behavior_.watch_delay > Duration()) {
      stream =
          std::make_unique<DelayedStream>(std::move(stream), environment_, behavior_.watch_delay);
    }
    return stream;
  }
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override {
    return transport_->LookUp(service, domain, timeout);
  }

 private:
  const std::shared_ptr<net::StreamingTransport> transport_;
  net::Environment* const environment_;
  const RemoteBehavior behavior_;
};

}  // namespace

std::shared_ptr<net::StreamingTransport> WithBehavior(
    std::shared_ptr<net::StreamingTransport> transport, net::Environment* environment,
    RemoteBehavior behavior) {
  return std::make_shared<RemoteTransport>(std::move(transport), environment, std::move(behavior));
}

}  // namespace lockstep::sim
