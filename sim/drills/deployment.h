// A small world for a drill that needs running nodes: machines at addresses, a reliable network, and a client. It has
// its own time, and no effect on the simulated cluster. A drill is a script whose waits and calls run the world.

#ifndef LOCKSTEP_SIM_DRILLS_DEPLOYMENT_H_
#define LOCKSTEP_SIM_DRILLS_DEPLOYMENT_H_

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/random.h"
#include "server/node/base/settings.h"
#include "server/node/rpc/invoke.h"
#include "sim/base/probes.h"
#include "sim/base/process.h"
#include "sim/base/quiet.h"
#include "sim/base/scheduler.h"
#include "sim/drills/deployed_node.h"
#include "sim/machine/network.h"
#include "sim/machine/node_services.h"
#include "sim/machine/rpc_network.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {

class Deployment {
 public:
  enum class Client { kRoot, kAnonymous };

  static constexpr char kDataDirectory[] = "/data";
  static constexpr char kRootPassword[] = "usual";

  Deployment(const Random& random, bool verifies_peers);
  ~Deployment();
  Deployment(const Deployment&) = delete;
  Deployment& operator=(const Deployment&) = delete;

  // Machine `number` of a site, such as a Kubernetes namespace. It is created with an empty volume.
  DeployedNode& Node(std::size_t number, std::size_t site = 0);
  // Null if there is no machine with this peer address.
  DeployedNode* NodeAt(const std::string& address);

  // The flags of the Helm chart with this number of replicas.
  server::Settings ChartFlags(std::size_t number, std::size_t replicas, std::size_t site = 0);
  // etcd's flags, with the first `members` machines as --initial-cluster.
  server::Settings EtcdFlags(std::size_t number, std::size_t members, std::size_t site = 0);

  void RunFor(Duration time);
  // Evaluates `condition` twice a second. False if it does not hold within `timeout`.
  bool Await(Duration timeout, absl::FunctionRef<bool()> condition);

  template <class Response>
  absl::StatusOr<Response> Call(const server::Address& address, std::string_view method,
                                const google::protobuf::MessageLite& request,
                                Client client = Client::kRoot) {
    return Call<Response>(address, method, request, NewCall(client));
  }

  template <class Response>
  absl::StatusOr<Response> Call(const server::Address& address, std::string_view method,
                                const google::protobuf::MessageLite& request,
                                const net::CallParameters& call) {
    std::optional<absl::StatusOr<Response>> response;
    client_.Start([&] {
      response =
          server::rpc::Invoke<Response>(transport_, address.ToString(), method, request, call);
    });
    while (!response.has_value()) {
      RunNext();
    }
    return *std::move(response);
  }

  // These use one key. Get() is linearizable, and returns an empty value if the key is missing.
  bool Put(const DeployedNode& node, const std::string& value);
  std::optional<std::string> Get(const DeployedNode& node);
  // Creates root, with kRootPassword, and enables authentication.
  void EnableAuth(const DeployedNode& node);

  // Adds a step to the list that violations quote.
  void Note(const std::string& step);
  [[noreturn]] void Fail(Property property, const std::string& what) const;
  // For what must succeed.
  void Check(const absl::Status& status) const;

  // ---- For its nodes

  Scheduler& scheduler() { return scheduler_; }
  RpcNetwork& calls() { return calls_; }
  Surroundings surroundings() { return {scheduler_, network_, trace_, probes_, quiet_, calls_}; }
  const ServiceLimits& limits() const { return limits_; }
  net::Environment& environment() { return client_; }

 private:
  server::Settings CommonFlags(std::size_t number, std::size_t site);
  net::CallParameters NewCall(Client client);
  void RunNext() { scheduler_.RunCallback(scheduler_.Pop()); }

  const Random random_;
  Scheduler scheduler_;
  ProbeCounts probes_;
  Quiet quiet_;
  Trace trace_;
  Network network_;
  RpcNetwork calls_;
  ServiceLimits limits_;
  Process client_;
  SimTransport transport_;
  std::string steps_;
  std::map<std::string, std::unique_ptr<DeployedNode>> nodes_;  // by peer address
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_DEPLOYMENT_H_
