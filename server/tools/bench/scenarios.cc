#include "server/tools/bench/scenarios.h"

#include <poll.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/shell/os/interrupt.h"
#include "server/shell/rpc/client_connection.h"
#include "server/tools/bench/usage.h"
#include "server/tools/bench/watches.h"
#include "storage/status.h"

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

// Retries a put at all endpoints until one accepts it.
absl::Status WaitForFirstPut(Api& api, const std::vector<Address>& endpoints) {
  const Instant begin = Now();
  std::deque<PutProbe> probes;
  for (const Address& endpoint : endpoints) {
    probes.emplace_back(api, endpoint);
  }
  for (Instant now = begin; now - begin < kRecoveryTimeout; now = Now()) {
    for (PutProbe& probe : probes) {
      if (probe.Poll(now)) {
        return absl::OkStatus();
      }
    }
    LOCKSTEP_RETURN_IF_ERROR(CheckInterrupted());
    poll(nullptr, 0, 1);
  }
  return absl::UnavailableError(
      absl::StrCat("no endpoint accepted a put in ", ToSeconds(kRecoveryTimeout), " s"));
}

absl::Status WaitForAll(Cluster& cluster) {
  for (std::size_t node = 0; node < cluster.size(); ++node) {
    LOCKSTEP_RETURN_IF_ERROR(cluster.WaitForCatchUp(node));
  }
  return absl::OkStatus();
}

absl::StatusOr<double> Failover(Cluster& cluster, const LoadOptions&) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t leader, cluster.Leader());
  std::vector<Address> others = cluster.endpoints();
  others.erase(others.begin() + static_cast<std::ptrdiff_t>(leader));
  const Instant begin = Now();
  cluster.Kill(leader);
  LOCKSTEP_RETURN_IF_ERROR(WaitForFirstPut(cluster.api(), others));
  const Duration elapsed = Now() - begin;
  LOCKSTEP_RETURN_IF_ERROR(cluster.StartNode(leader));
  LOCKSTEP_RETURN_IF_ERROR(WaitForAll(cluster));
  return ToSeconds(elapsed);
}

absl::StatusOr<double> Restart(Cluster& cluster, const LoadOptions&) {
  cluster.TerminateAll();
  const Instant begin = Now();
  LOCKSTEP_RETURN_IF_ERROR(cluster.StartAll());
  LOCKSTEP_RETURN_IF_ERROR(WaitForFirstPut(cluster.api(), cluster.endpoints()));
  const Duration elapsed = Now() - begin;
  LOCKSTEP_RETURN_IF_ERROR(WaitForAll(cluster));
  return ToSeconds(elapsed);
}

absl::StatusOr<double> CatchUp(Cluster& cluster, const LoadOptions& fill) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t leader, cluster.Leader());
  const std::size_t follower = (leader + 1) % cluster.size();
  cluster.Kill(follower);
  LOCKSTEP_RETURN_IF_ERROR(
      RunLoad(cluster.api(), {cluster.endpoints()[leader]}, fill, {}).status());
  const Instant begin = Now();
  LOCKSTEP_RETURN_IF_ERROR(cluster.StartNode(follower));
  LOCKSTEP_RETURN_IF_ERROR(cluster.WaitForCatchUp(follower));
  return ToSeconds(Now() - begin);
}

// The number of watches or leases whose memory is measured.
constexpr std::uint64_t kObjects = 100'000;

// Memory is measured after a restart, because a process does not always release memory that it has used.
absl::StatusOr<std::size_t> RestartAndFindLeader(Cluster& cluster) {
  cluster.TerminateAll();
  LOCKSTEP_RETURN_IF_ERROR(cluster.StartAll());
  LOCKSTEP_RETURN_IF_ERROR(WaitForAll(cluster));
  return cluster.Leader();
}

absl::StatusOr<double> MemoryOfWatch(Cluster& cluster, const LoadOptions& load) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t leader, RestartAndFindLeader(cluster));
  std::vector<WatchedKeys> keys;
  for (std::uint64_t i = 0; i < kObjects; ++i) {
    keys.push_back({load.space.Key(i), ""});
  }
  const UsageMeter meter({cluster.servers()[leader]});
  LOCKSTEP_ASSIGN_OR_RETURN(const Usage before, meter.Read());
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<Watches> watches,
                            Watches::Open({cluster.endpoints()[leader]}, cluster.tls().get(), keys,
                                          static_cast<std::size_t>(load.connections), load.timeout,
                                          [](const WatchEvent&) {}));
  LOCKSTEP_ASSIGN_OR_RETURN(const Usage after, meter.Read());
  return (after.servers_resident_bytes() - before.servers_resident_bytes()) / kObjects;
}

absl::StatusOr<double> MemoryOfLease(Cluster& cluster, const LoadOptions& load) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t leader, RestartAndFindLeader(cluster));
  LoadOptions grants = load;
  grants.leases = 0;
  const UsageMeter meter(cluster.servers());
  LOCKSTEP_ASSIGN_OR_RETURN(const Usage before, meter.Read());
  LOCKSTEP_RETURN_IF_ERROR(
      GrantLeases(*MakeEtcdApi(cluster.tls()), {cluster.endpoints()[leader]}, kObjects, grants));
  LOCKSTEP_ASSIGN_OR_RETURN(const Usage after, meter.Read());
  return (after.servers_resident_bytes() - before.servers_resident_bytes()) / kObjects /
         static_cast<double>(cluster.size());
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

}  // namespace lockstep::server::bench
