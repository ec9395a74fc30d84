#include "server/tools/bench/scenarios.h"

#include <poll.h>

#include <memory>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/shell/os/interrupt.h"
#include "server/shell/rpc/client_connection.h"
#include "server/tools/bench/clock.h"
#include "server/tools/bench/memory.h"

namespace lockstep::server::bench {
namespace {

constexpr Duration kPatience = Seconds(120);
// A node without a leader may keep a request for seconds, and another one knows better by then.
constexpr Duration kPatienceWithOne = Milliseconds(75);
constexpr Duration kPause = Milliseconds(2);

// Puts at one endpoint, over a new connection whenever the last one did not serve.
class Attempt {
 public:
  Attempt(Api& api, const Address& address) : api_(api), address_(address) {
    request_.key = "c-first-put";
    request_.value = "x";
  }

  // Does what can be done without waiting, and tells whether a put was accepted.
  bool GoOn(Instant now) {
    if (connection_ == nullptr && now >= next_) {
      Begin(now);
    }
    if (connection_ != nullptr && (!connection_->Receive().ok() || !connection_->Flush().ok() ||
                                   now - begun_ > kPatienceWithOne)) {
      GiveUp(now);
    }
    if (ended_ && !call_.error().empty()) {
      GiveUp(now);
    }
    return ended_;
  }

 private:
  void Begin(Instant now) {
    begun_ = now;
    absl::StatusOr<std::unique_ptr<rpc::ClientConnection>> connection = rpc::ClientConnection::Open(
        address_, kPatienceWithOne, api_.tls(), [this](rpc::ClientCall&) { ended_ = true; });
    if (!connection.ok()) {
      next_ = now + kPause;
      return;
    }
    connection_ = *std::move(connection);
    connection_->Begin(api_.Encode(request_, &call_), &call_);
  }

  void GiveUp(Instant now) {
    if (ended_ && call_.error().empty()) {
      return;  // the put was accepted, whatever the connection does then
    }
    connection_.reset();
    ended_ = false;
    next_ = now + kPause;
  }

  Api& api_;
  const Address address_;
  Request request_;
  rpc::ClientCall call_;
  std::unique_ptr<rpc::ClientConnection> connection_;
  Instant begun_;
  Instant next_;
  bool ended_ = false;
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
  const absl::StatusOr<Duration> served = TimeToFirstPut(cluster.api(), others, kPatience);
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
      TimeToFirstPut(cluster.api(), cluster.endpoints(), kPatience);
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
  const std::size_t away = (*leader + 1) % cluster.size();
  cluster.Kill(away);
  const absl::StatusOr<LoadResult> filled =
      RunLoad(cluster.api(), {cluster.endpoints()[*leader]}, fill, {});
  const Instant begin = Now();
  absl::Status status = cluster.StartNode(away);
  status.Update(filled.status());
  status.Update(status.ok() ? cluster.WaitForCatchUp(away) : status);
  return status.ok() ? absl::StatusOr<double>(ToSeconds(Now() - begin)) : status;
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
  std::vector<std::unique_ptr<Attempt>> attempts;
  for (const Address& endpoint : endpoints) {
    attempts.push_back(std::make_unique<Attempt>(api, endpoint));
  }
  for (Instant now = begin; now - begin < timeout; now = Now()) {
    for (const std::unique_ptr<Attempt>& attempt : attempts) {
      if (attempt->GoOn(now)) {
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
