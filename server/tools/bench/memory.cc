#include "server/tools/bench/memory.h"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/tools/bench/usage.h"
#include "server/tools/bench/watches.h"

namespace lockstep::server::bench {
namespace {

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

}  // namespace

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

}  // namespace lockstep::server::bench
