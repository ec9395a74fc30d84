#include "server/tools/bench/scenarios.h"

#include <poll.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/shell/os/interrupt.h"
#include "server/shell/rpc/client_connection.h"
#include "server/tools/bench/clock.h"
#include "server/tools/bench/usage.h"
#include "server/tools/bench/watches.h"

namespace lockstep::server::bench {
namespace {

constexpr Duration kRecoveryTimeout = Seconds(120);
// A node without a leader may hold a request for seconds, while a new request would already succeed.
constexpr Duration kAttemptTimeout = Milliseconds(75);
constexpr Duration kRetryDelay = Milliseconds(2);

// Retries a put at one endpoint, over a new connection after each failure.
class PutProbe {
 public:
  PutProbe(Api& api, const Address& address) : api_(api), address_(address) {
    request_.key = "c-first-put";
    request_.value = "x";
  }

  // Advances without waiting for a response. Returns true once a put has succeeded.
  bool Poll(Instant now) {
    if (connection_ == nullptr && now >= next_) {
      Begin(now);
    }
    if (connection_ != nullptr && (!connection_->Receive().ok() || !connection_->Flush().ok() ||
                                   now - begun_ > kAttemptTimeout)) {
      ScheduleRetry(now);
    }
    if (done_ && !call_.error().empty()) {
      ScheduleRetry(now);
    }
    return done_;
  }

 private:
  void Begin(Instant now) {
    begun_ = now;
    absl::StatusOr<std::unique_ptr<rpc::ClientConnection>> connection = rpc::ClientConnection::Open(
        address_, kAttemptTimeout, api_.tls(), [this](rpc::ClientCall&) { done_ = true; });
    if (!connection.ok()) {
      next_ = now + kRetryDelay;
      return;
    }
    connection_ = *std::move(connection);
    connection_->Begin(api_.Encode(request_, &call_), &call_);
  }

  void ScheduleRetry(Instant now) {
    if (done_ && call_.error().empty()) {
      return;  // the put was accepted, whatever the connection does then
    }
    connection_.reset();
    done_ = false;
    next_ = now + kRetryDelay;
  }

  Api& api_;
  const Address address_;
  Request request_;
  rpc::ClientCall call_;
  std::unique_ptr<rpc::ClientConnection> connection_;
  Instant begun_;
  Instant next_;
  bool done_ = false;
};

absl::Status WaitForAll(Cluster& cluster) {
  for (std::size_t node = 0; node < cluster.size(); ++node) {
    if (absl::Status status = cluster.WaitForCatchUp(node); !status.ok()) {
      return status;
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<double> Failover(Cluster& cluster, const LoadOptions&) {
  const absl::StatusOr<std::size_t> leader = cluster.Leader();
  if (!leader.ok()) {
    return leader.status();
  }
  std::vector<Address> others = cluster.endpoints();
  others.erase(others.begin() + static_cast<std::ptrdiff_t>(*leader));
  const Instant begin = Now();
  cluster.Kill(*leader);
  const absl::StatusOr<Duration> served = TimeToFirstPut(cluster.api(), others, kRecoveryTimeout);
  const Duration taken = Now() - begin;
  absl::Status status = served.status();
  status.Update(cluster.StartNode(*leader));
  status.Update(status.ok() ? WaitForAll(cluster) : status);
  return status.ok() ? absl::StatusOr<double>(ToSeconds(taken)) : status;
}

absl::StatusOr<double> Restart(Cluster& cluster, const LoadOptions&) {
  cluster.TerminateAll();
  const Instant begin = Now();
  for (std::size_t node = 0; node < cluster.size(); ++node) {
    if (const absl::Status status = cluster.StartNode(node); !status.ok()) {
      return status;
    }
  }
  const absl::StatusOr<Duration> served =
      TimeToFirstPut(cluster.api(), cluster.endpoints(), kRecoveryTimeout);
  const Duration taken = Now() - begin;
  absl::Status status = served.status();
  status.Update(status.ok() ? WaitForAll(cluster) : status);
  return status.ok() ? absl::StatusOr<double>(ToSeconds(taken)) : status;
}

absl::StatusOr<double> CatchUp(Cluster& cluster, const LoadOptions& fill) {
  const absl::StatusOr<std::size_t> leader = cluster.Leader();
  if (!leader.ok()) {
    return leader.status();
  }
  const std::size_t follower = (*leader + 1) % cluster.size();
  cluster.Kill(follower);
  const absl::StatusOr<LoadResult> filled =
      RunLoad(cluster.api(), {cluster.endpoints()[*leader]}, fill, {});
  const Instant begin = Now();
  absl::Status status = cluster.StartNode(follower);
  status.Update(filled.status());
  status.Update(status.ok() ? cluster.WaitForCatchUp(follower) : status);
  return status.ok() ? absl::StatusOr<double>(ToSeconds(Now() - begin)) : status;
}

constexpr std::uint64_t kThings = 100'000;

absl::Status Restart(Cluster& cluster) {
  cluster.TerminateAll();
  absl::Status status;
  for (std::size_t node = 0; node < cluster.size(); ++node) {
    status.Update(cluster.StartNode(node));
  }
  for (std::size_t node = 0; status.ok() && node < cluster.size(); ++node) {
    status = cluster.WaitForCatchUp(node);
  }
  return status;
}

// Of all these processes together.
absl::StatusOr<double> ResidentBytes(const std::vector<ServerProcess>& servers) {
  UsageMeter meter(servers);
  absl::Status status = meter.Begin();
  const absl::StatusOr<Usage> usage = meter.End();
  status.Update(usage.status());
  if (!status.ok()) {
    return status;
  }
  double bytes = 0;
  for (const Usage::Process& server : usage->servers) {
    bytes += static_cast<double>(server.resident_bytes);
  }
  return bytes;
}

absl::Status StatusOf(const absl::Status& status) { return status; }
template <class T>
absl::Status StatusOf(const absl::StatusOr<T>& made) {
  return made.status();
}

// How much more these processes hold once `make` has made the things.
template <class Make>
absl::StatusOr<double> GrowthForEach(const std::vector<ServerProcess>& servers, const Make& make) {
  const absl::StatusOr<double> before = ResidentBytes(servers);
  absl::Status status = before.status();
  const auto made = make();  // and kept until the end
  status.Update(StatusOf(made));
  const absl::StatusOr<double> after = ResidentBytes(servers);
  status.Update(after.status());
  return status.ok() ? absl::StatusOr<double>((*after - *before) / kThings) : status;
}

absl::StatusOr<double> MemoryOfWatch(Cluster& cluster, const LoadOptions& load) {
  if (absl::Status status = Restart(cluster); !status.ok()) {
    return status;
  }
  const absl::StatusOr<std::size_t> leader = cluster.Leader();
  if (!leader.ok()) {
    return leader.status();
  }
  std::vector<WatchedKeys> keys;
  for (std::uint64_t i = 0; i < kThings; ++i) {
    keys.push_back({KeyOf(i, load.space.key_size), ""});
  }
  return GrowthForEach({cluster.servers()[*leader]}, [&] {
    return Watches::Open({cluster.endpoints()[*leader]}, cluster.tls().get(), keys,
                         static_cast<std::size_t>(load.connections), load.timeout,
                         [](std::string_view) {});
  });
}

absl::StatusOr<double> MemoryOfLease(Cluster& cluster, const LoadOptions& load) {
  if (absl::Status status = Restart(cluster); !status.ok()) {
    return status;
  }
  const absl::StatusOr<std::size_t> leader = cluster.Leader();
  if (!leader.ok()) {
    return leader.status();
  }
  const absl::StatusOr<double> growth = GrowthForEach(cluster.servers(), [&] {
    LoadOptions leases = load;
    leases.requests = kThings;
    leases.leases = 0;
    return GrantLeases(*MakeEtcdApi(cluster.tls()), {cluster.endpoints()[*leader]},
                       std::move(leases));
  });
  return growth.ok() ? absl::StatusOr<double>(*growth / static_cast<double>(cluster.size()))
                     : growth;
}

}  // namespace

const std::array<Scenario, 5> kScenarios = {{
    {"failover", "seconds", "from kill -9 of the leader to the first accepted put", 3, &Failover},
    {"restart", "seconds", "from the start of all nodes to the first accepted put", 3, &Restart},
    {"catch-up", "seconds",
     "from the start of a node that missed a put of every key until it has them", 3, &CatchUp},
    {"watch-memory", "bytes", "of additional memory on the node for each of 100,000 watches", 1,
     &MemoryOfWatch},
    {"lease-memory", "bytes", "of additional memory on each node for each of 100,000 leases", 1,
     &MemoryOfLease},
}};

absl::StatusOr<Duration> TimeToFirstPut(Api& api, const std::vector<Address>& endpoints,
                                        Duration timeout) {
  const Instant begin = Now();
  std::vector<std::unique_ptr<PutProbe>> probes;
  for (const Address& endpoint : endpoints) {
    probes.push_back(std::make_unique<PutProbe>(api, endpoint));
  }
  for (Instant now = begin; now - begin < timeout; now = Now()) {
    for (const std::unique_ptr<PutProbe>& probe : probes) {
      if (probe->Poll(now)) {
        return Now() - begin;
      }
    }
    if (absl::Status status = CheckInterrupted(); !status.ok()) {
      return status;
    }
    poll(nullptr, 0, 1);
  }
  return absl::UnavailableError(
      absl::StrCat("no endpoint accepted a put in ", ToSeconds(timeout), " s"));
}

}  // namespace lockstep::server::bench
