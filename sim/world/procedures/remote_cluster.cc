#include "sim/world/procedures/remote_cluster.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/base/settings.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::sim {
namespace {

// Returns a suffix that replaces the cluster ID of any response of etcd: all have the header as their first field.
std::string ClusterIdSuffix(const Site& site) {
  pb::PutResponse response;
  response.mutable_header()->set_cluster_id(site.cluster_id);
  return site.cluster_id == 0 ? "" : response.SerializeAsString();
}

class OldEtcdWatch final : public net::CallStream {
 public:
  OldEtcdWatch(std::unique_ptr<net::CallStream> stream, const Site& site)
      : stream_(std::move(stream)),
        store_(site.cluster->judge().reference().store()),
        suffix_(ClusterIdSuffix(site)) {}

  void Write(std::string_view request) override {
    etcdserverpb::WatchRequest parsed;
    parsed.ParseFromString(std::string(request));
    start_ = parsed.create_request().start_revision();
    loses_deletes_ = start_ != 0 && std::cmp_equal(start_, store_.compacted().value);
    stream_->Write(request);
  }
  void CloseWrites() override { stream_->CloseWrites(); }
  std::optional<std::string> Read(Instant until) override {
    std::optional<std::string> bytes = stream_->Read(until);
    if (bytes) {
      *bytes += suffix_;
    }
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
  const ModelStore& store_;
  const std::string suffix_;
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

constexpr std::uint16_t kOtherPort = 2389;

class RemoteTransport final : public net::StreamingTransport {
 public:
  RemoteTransport(std::span<Site> sites, Cluster& caller, Process& process)
      : sites_(sites), caller_(caller), process_(process) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    Site& site = SiteOf(address);
    const auto call = [&, suffix = ClusterIdSuffix(site)](std::string_view path) {
      net::CallResult result =
          TransportTo(site, path).Call(Resolve(address), path, request, parameters);
      result.response += suffix;
      return result;
    };
    if (method == methods::kStandbyFence.path) {
      CountFence(site);
    }
    if (site.etcd_release == kNoEtcd) {
      return call(method);
    }
    if (method == methods::kAlarm.path) {
      return CallAlarm(site, ParseAs<pb::AlarmRequest>(std::string(request)),
                       [&] { return call(method); });
    }
    net::CallResult result =
        call(method.starts_with("/lockstep.") ? "/lockstep.v0.Absent/Method" : method);
    if (result.status.ok() && method == methods::kStatus.path) {
      auto status = ParseAs<pb::StatusResponse>(result.response);
      status.set_version(site.etcd_release == kEtcd3516   ? "3.5.16"
                         : site.etcd_release == kEtcd3536 ? "3.5.36"
                                                          : "3.7.1");
      result.response = status.SerializeAsString();
    } else if (result.status.ok() && method == methods::kAuthStatus.path) {
      knows_of_auth_ = ParseAs<pb::AuthStatusResponse>(result.response).enabled();
    }
    return result;
  }

  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override {
    const Site& site = SiteOf(address);
    std::unique_ptr<net::CallStream> stream =
        TransportTo(site, method).Open(Resolve(address), method, parameters);
    if (method == methods::kWatch.path && site.etcd_release != kNoEtcd) {
      stream = std::make_unique<OldEtcdWatch>(std::move(stream), site);
    }
    if (method == methods::kWatch.path && site.watch_delay > Duration()) {
      stream = std::make_unique<DelayedStream>(std::move(stream), &process_, site.watch_delay);
    }
    return stream;
  }

  absl::StatusOr<std::vector<std::string>> LookUp(const std::string&, const std::string& domain,
                                                  Duration) override {
    return absl::NotFoundError(domain + ": no such name");
  }

 private:
  // All clusters advertise addresses in 10.0.0.0/24. From another site, those lead to the first one.
  Site& SiteOf(const std::string& address) const {
    const std::size_t number = address.starts_with("10.2.")   ? 2
                               : address.starts_with("10.3.") ? 3
                                                              : 1;
    return *std::ranges::find(sites_, number, &Site::number);
  }

  // Returns the address within its site's network.
  std::string Resolve(const std::string& address) const {
    const Site& site = SiteOf(address);
    const server::Address parsed = server::ParseAddress(address).value();
    std::uint64_t machine = 0;
    const bool is_open = (parsed.port == kOtherPort) == (site.closures > 0);
    return is_open && absl::SimpleAtoi(parsed.host.substr(parsed.host.rfind('.') + 1), &machine) &&
                   machine >= 1 && machine <= site.cluster->node_count()
               ? site.cluster->node({machine}).addresses().client.ToString()
               : "closed:1";
  }

  SimTransport TransportTo(const Site& site, std::string_view method) const {
    const bool is_snapshot = method == methods::kSnapshot.path;
    return {site.cluster->calls(), process_, {.is_cut = [&site, is_snapshot](bool to_server) {
              return to_server
                         ? site.lost_requests > 0
                         : site.lost_responses > 0 || (is_snapshot && site.lost_snapshots > 0);
            }}};
  }

  void CountFence(const Site& site) const {
    caller_.probes().Count(Probe::kFenceRequested);
    site.cluster->probes().Count(Probe::kFenceRequested);
  }

  net::CallResult CallAlarm(Site& etcd, const pb::AlarmRequest& request,
                            absl::FunctionRef<net::CallResult()> call) {
    if (request.action() == pb::AlarmRequest::ACTIVATE) {
      CountFence(etcd);
      if (etcd.etcd_release == kEtcd3516 && knows_of_auth_) {
        throw Violation(
            "permissions",
            "a member has raised an alarm in etcd 3.5.16, which turns off its permission checks");
      }
      if (etcd.ineffective_fences.contains(request.memberid())) {
        return {};
      }
    }
    net::CallResult result = call();
    if (result.status.ok() && request.action() == pb::AlarmRequest::DEACTIVATE) {
      etcd.ineffective_fences.erase(request.memberid());
    } else if (result.status.ok() && request.action() == pb::AlarmRequest::GET &&
               request.alarm() != pb::NOSPACE) {
      auto response = ParseAs<pb::AlarmResponse>(result.response);
      for (const std::uint64_t fence : etcd.ineffective_fences) {
        pb::AlarmMember& alarm = *response.add_alarms();
        alarm.set_memberid(fence);
        alarm.set_alarm(pb::CORRUPT);
      }
      result.response = response.SerializeAsString();
    }
    return result;
  }

  const std::span<Site> sites_;
  Cluster& caller_;
  Process& process_;
  bool knows_of_auth_ = false;  // etcd has last reported it as enabled
};

}  // namespace

bool EtcdAwaitsToken(const std::string& token) {
  std::uint64_t index = 0;
  return std::ranges::count(token, '.') == 1 &&
         absl::SimpleAtoi(token.substr(token.find('.') + 1), &index);
}

std::string Site::AddressOf(std::size_t machine, bool is_other_port) const {
  return absl::StrCat("10.", number, ".0.", machine, ":",
                      is_other_port ? kOtherPort : AddressesOf({1}).client.port);
}

std::shared_ptr<net::StreamingTransport> NewRemoteTransport(std::span<Site> sites, Cluster& caller,
                                                            Process& process) {
  return std::make_shared<RemoteTransport>(sites, caller, process);
}

}  // namespace lockstep::sim
