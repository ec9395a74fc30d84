// The nodes of a store on loopback, each with its data in a folder of its own.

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
#include "server/tools/bench/api.h"
#include "server/tools/bench/child.h"
#include "server/tools/bench/usage.h"

namespace lockstep::server::bench {

struct Contender {
  std::string name;          // what people call it
  bool etcd = false;         // the program is one
  bool speaks_etcd = false;  // it is asked through etcd's API, as a lockstepd may be, too
  std::string program;
  std::vector<std::string> flags;  // more than those that it takes to make the cluster
  std::size_t nodes = 3;
  Duration max_age = Seconds(1);  // of what Operation::kGetBounded reads
  // What all of its nodes show clients and each other, and who signs it.
  net::TlsFiles tls = {};
};

class Cluster {
 public:
  // Starts all nodes, and waits until one leads. Unavailable has the last lines of a node that ended;
  // InvalidArgument names a file of TLS.
  static absl::StatusOr<std::unique_ptr<Cluster>> Start(const Contender& contender,
                                                        const std::filesystem::path& folder);

  const Contender& contender() const { return contender_; }
  Api& api() { return *api_; }
  // Null: it is spoken to in the clear.
  const std::shared_ptr<const rpc::TlsClient>& tls() const { return tls_; }
  // As the program itself says it, whatever API it is asked through.
  absl::StatusOr<std::string> Version();
  const std::vector<Address>& endpoints() const { return endpoints_; }
  std::size_t size() const { return nodes_.size(); }
  std::vector<ServerProcess> servers() const;

  // The space that the files of all nodes take.
  std::uint64_t DiskBytes() const;

  // Waits until there is one.
  absl::StatusOr<std::size_t> Leader();
  void Kill(std::size_t node) { nodes_[node]->Kill(); }
  void TerminateAll();
  // One that does not run. Does not wait for what it does then.
  absl::Status StartNode(std::size_t node);
  // Waits until a node has applied all that the leader had when this was called.
  absl::Status WaitForCatchUp(std::size_t node);

 private:
  Cluster(Contender contender, std::filesystem::path folder,
          std::shared_ptr<const rpc::TlsClient> tls);

  std::vector<std::string> CommandOf(std::size_t node) const;
  // Unavailable if one has ended by itself.
  absl::Status CheckRunning();

  const Contender contender_;
  const std::filesystem::path folder_;
  const std::shared_ptr<const rpc::TlsClient> tls_;
  const std::unique_ptr<Api> api_;
  std::vector<Address> endpoints_;  // for clients
  std::vector<Address> peers_;
  std::vector<std::unique_ptr<Child>> nodes_;
};

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_CLUSTER_H_
