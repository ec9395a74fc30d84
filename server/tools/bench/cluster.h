// Runs a Lockstep or etcd cluster as child processes on loopback, and finds a cluster's leader.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_CLUSTER_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_CLUSTER_H_

#include <cstddef>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "net/tls.h"
#include "server/node/base/address.h"
#include "server/shell/os/listener.h"
#include "server/tools/bench/api.h"
#include "server/tools/bench/child.h"
#include "server/tools/bench/usage.h"

namespace lockstep::server::bench {

struct ClusterConfig {
  std::string name;            // shown in reports
  bool etcd = false;           // `program` is etcd, not lockstepd
  bool uses_etcd_api = false;  // lockstepd serves that API too
  std::string program;
  std::vector<std::string> flags;  // appended to each node's command line
  std::size_t nodes = 3;
  Duration max_age = Seconds(1);  // the staleness bound of kGetBounded
  // The certificate that all nodes present to clients and peers, and its CA.
  net::TlsFiles tls = {};
};

class Cluster {
 public:
  // Starts all nodes, and waits for a leader. If a node exits, returns Unavailable with the end of its log. Returns
  // InvalidArgument for a bad TLS file.
  static absl::StatusOr<std::unique_ptr<Cluster>> Start(const ClusterConfig& config,
                                                        const std::filesystem::path& directory);

  const ClusterConfig& config() const { return config_; }
  Api& api() { return *api_; }
  // Null means plaintext.
  const std::shared_ptr<const rpc::TlsClient>& tls() const { return tls_; }
  // Returns the version that the program reports through its native API.
  absl::StatusOr<std::string> Version();
  const std::vector<Address>& endpoints() const { return endpoints_; }
  std::size_t size() const { return nodes_.size(); }
  std::vector<ServerProcess> servers() const;

  // Returns the disk space allocated to the files of all nodes.
  std::uint64_t DiskBytes() const;

  // Waits for a leader, and returns its index.
  absl::StatusOr<std::size_t> Leader();
  void Kill(std::size_t node) { nodes_[node]->Kill(); }
  void TerminateAll();
  absl::Status StartAll();
  // Starts a stopped node, without waiting for it to serve.
  absl::Status StartNode(std::size_t node);
  // Waits until `node` reaches the applied index that the leader has now.
  absl::Status WaitForCatchUp(std::size_t node);

 private:
  Cluster(ClusterConfig config, std::filesystem::path directory,
          std::shared_ptr<const rpc::TlsClient> tls);

  // Appends an address for each node.
  absl::Status ReservePorts(std::vector<Address>* addresses);
  std::vector<std::string> CommandOf(std::size_t node) const;
  // Returns Unavailable if a node has exited, and Cancelled after an interrupt.
  absl::Status CheckRunning();

  const ClusterConfig config_;
  const std::filesystem::path directory_;
  const std::shared_ptr<const rpc::TlsClient> tls_;
  const std::unique_ptr<Api> api_;
  std::vector<Address> endpoints_;  // for clients
  std::vector<Address> peers_;
  // Bound, but never started. A node can still listen on its ports, and the kernel assigns them to no other socket,
  // even while the node is down.
  std::vector<std::unique_ptr<Listener>> reserved_ports_;
  std::vector<std::unique_ptr<Child>> nodes_;
};

// Returns `servers` with the roles that they report at `endpoints`, which have the same order. Roles stay unknown if
// the lists differ in size, and for an endpoint that does not respond.
std::vector<ServerProcess> WithRoles(std::vector<ServerProcess> servers, Api& api,
                                     const std::vector<Address>& endpoints);

// Polls `endpoints` until one is the leader, and returns it. After `timeout`, returns Unavailable with their responses.
absl::StatusOr<Address> FindLeader(Api& api, const std::vector<Address>& endpoints,
                                   Duration timeout);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_CLUSTER_H_
