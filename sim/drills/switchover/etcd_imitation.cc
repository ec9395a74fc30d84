#include "sim/drills/switchover/etcd_imitation.h"

#include <algorithm>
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

class EtcdTransport final : public net::StreamingTransport {
 public:
  EtcdTransport(std::shared_ptr<net::StreamingTransport> transport,
                std::function<Revision()> compacted)
      : transport_(std::move(transport)), compacted_(std::move(compacted)) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    return transport_->Call(
        address, method.starts_with("/lockstep.") ? "/lockstep.v0.Absent/Method" : method, request,
        parameters);
  }
  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override {
    std::unique_ptr<net::CallStream> stream = transport_->Open(address, method, parameters);
    if (method.ends_with("/Watch")) {
      return std::make_unique<OldEtcdWatch>(std::move(stream), compacted_);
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
  const std::function<Revision()> compacted_;
};

}  // namespace

std::shared_ptr<net::StreamingTransport> ImitateEtcd(
    std::shared_ptr<net::StreamingTransport> transport, std::function<Revision()> compacted) {
  return std::make_shared<EtcdTransport>(std::move(transport), std::move(compacted));
}

}  // namespace lockstep::sim
