// A private cluster for drills that need running nodes. It has machines, a reliable network, a client and its own
// virtual time, which advances while the drill waits or calls. It does not affect the main simulated cluster.

#ifndef LOCKSTEP_SIM_DRILLS_DEPLOYMENT_H_
#define LOCKSTEP_SIM_DRILLS_DEPLOYMENT_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "core/random.h"
#include "server/node/base/settings.h"
#include "server/node/rpc/invoke.h"
#include "sim/base/phases.h"
#include "sim/base/probes.h"
#include "sim/base/process.h"
#include "sim/base/scheduler.h"
#include "sim/base/violation.h"
#include "sim/machine/machine.h"
#include "sim/machine/network.h"
#include "sim/machine/node_services.h"
#include "sim/machine/rpc_network.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {

class Deployment;

// A machine of a Deployment: a volume, two addresses, and a supervisor that keeps lockstepd running. Unlike a SimNode
// it has no fixed node ID, and reaches its peers by address, as server/shell/peers/link.h does.
class DeployedNode final : private Machine::Owner {
 public:
  // `deployment` must outlive this.
  DeployedNode(Deployment* deployment, const MachineAddresses& addresses, const Random& random);
  ~DeployedNode() override { Kill(); }

  // Starts a process with `flags`, and another one whenever it has exited. Restart() uses the same flags.
  void Start(server::Settings flags);
  void Restart() { Start(flags()); }
  // kill -9, without a restart.
  void Kill();

  const MachineAddresses& addresses() const { return machine_.addresses; }
  const server::Settings& flags() const { return machine_.flags; }
  Disk& disk() { return machine_.disk; }
  server::FileSystem& files() { return machine_.files; }
  bool has_replica() const { return machine_.serves(); }
  // Whether the node refuses clients because another cluster expects a member at its address.
  bool is_claimed() const { return has_replica() && directory().is_claimed(); }
  // Returns why a process last exited without being killed; nullopt if none has since Start().
  const std::optional<server::StartFailure>& last_exit() const { return last_exit_; }
  // REQUIRES, for both: has_replica().
  const Replica& replica() const { return machine_.services().driver().replica(); }
  const ReplicaConfig& config() const { return machine_.services().settings().core; }

 private:
  struct Link {
    DeployedNode* to = nullptr;
    std::uint64_t process = 0;  // its machine's restart_count() when the link was opened
    bool is_member = false;     // `to` has the expected data directory ID

    bool is_open() const { return to->machine_.restart_count() == process; }
  };

  void Launch();
  std::optional<server::StartFailure> StartNode(const server::Settings& settings) override;
  void OnEffects(const Effects& effects) override;
  void OnDiskFailure(const absl::Status& status, const char* what) override;
  void Exit(server::StartFailure why);

  server::PeerDirectory& directory() const { return *machine_.services().context().directory; }
  std::string advertised_address() const {
    return machine_.services().settings().advertised_peer_address().ToString();
  }
  bool IsConnected(NodeId peer, const std::string& address) const override;
  void Reconnect();
  void ReconnectPeriodically();
  std::optional<Link> Dial(const server::PeerTarget& peer, const std::string& address);
  void Announce(DeployedNode& to, bool is_present);
  void Send(raft::Message message) override;

  Deployment& deployment_;
  Random random_;
  std::optional<server::StartFailure> last_exit_;
  std::map<NodeId, Link> links_;
  Machine machine_;
};

class Deployment {
 public:
  static constexpr char kDataDirectory[] = "/data";
  static constexpr char kRootPassword[] = "usual";

  // With `verifies_peers`, members have peer certificates. `work_unit` is the CPU time of a unit of work.
  Deployment(const Random& random, bool verifies_peers, Duration work_unit = {});
  ~Deployment();
  Deployment(const Deployment&) = delete;
  Deployment& operator=(const Deployment&) = delete;

  // Returns machine `number` of a site, such as a Kubernetes namespace. Creates it on first use, with an empty volume.
  DeployedNode& Node(std::size_t number, std::size_t site = 0);

  // The flags of the Helm chart with this number of replicas.
  server::Settings ChartFlags(std::size_t number, std::size_t replicas, std::size_t site = 0);
  // etcd's flags, with the first `members` machines as --initial-cluster.
  server::Settings EtcdFlags(std::size_t number, std::size_t members, std::size_t site = 0);

  // Serves `peers` as etcd's SRV records, and returns their domain.
  std::string PublishSrvRecords(std::vector<std::string> peers);

  void RunFor(Duration time);
  // Evaluates `condition` twice a second. False if it does not hold within `timeout`.
  bool Await(Duration timeout, absl::FunctionRef<bool()> condition);

  // Sends a request as root and waits for the response. Uses a short deadline unless `call` has one.
  template <class Response>
  absl::StatusOr<Response> Call(const server::Address& address, std::string_view method,
                                const google::protobuf::MessageLite& request,
                                net::CallParameters call = {}) {
    if (call.deadline == Instant::Never()) {
      call.deadline = client_.Now() + kCallTimeout;
    }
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

  template <class Response>
  Response CallOrFail(const server::Address& address, std::string_view method,
                      const google::protobuf::MessageLite& request) {
    absl::StatusOr<Response> response = Call<Response>(address, method, request);
    Check(response.status());
    return *std::move(response);
  }

  // These use one key. Get() is linearizable, and returns an empty value if the key is missing.
  bool Put(const DeployedNode& node, const std::string& value);
  std::optional<std::string> Get(const DeployedNode& node);
  // Creates root, with kRootPassword, and enables authentication.
  void EnableAuth(const DeployedNode& node);

  // Adds a step to the list that violations quote.
  template <class... Pieces>
  void Note(const Pieces&... step) {
    absl::StrAppend(&steps_, steps_.empty() ? "" : "; ", step...);
  }
  template <class... Pieces>
  [[noreturn]] void Fail(Property property, const Pieces&... what) const {
    throw Violation(property, absl::StrCat("in a drill (", steps_, "), ", what...));
  }
  // Throws Violation unless `status` is OK.
  void Check(const absl::Status& status) const;

  net::Environment& environment() { return client_; }

 private:
  friend class DeployedNode;

  static constexpr Duration kCallTimeout = Milliseconds(300);

  server::Settings CommonFlags(std::size_t number, std::size_t site);
  void RunNext() { scheduler_.RunCallback(scheduler_.Pop()); }

  const Random parent_random_;
  Scheduler scheduler_;
  ProbeCounts ignored_probes_;
  FaultFreePeriod fault_free_;
  Trace trace_;
  Network network_;
  RpcNetwork calls_;
  const MachineContext world_{scheduler_, network_, trace_, ignored_probes_, fault_free_, calls_};
  ServiceLimits limits_;
  const Duration work_unit_;
  Process client_;
  SimTransport transport_;
  std::string steps_;
  std::map<std::string, std::vector<std::string>> srv_records_;  // by name
  std::map<std::string, std::unique_ptr<DeployedNode>> nodes_;   // by peer address
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_DEPLOYMENT_H_
