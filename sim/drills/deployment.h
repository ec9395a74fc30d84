// A private cluster for drills that need running nodes. It has the nodes, the network and the checkers of the main
// world, a supervisor, a client, and its own virtual time, which advances while the drill waits or calls.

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
#include <variant>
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
#include "sim/check/checker.h"
#include "sim/machine/network.h"
#include "sim/machine/node.h"
#include "sim/machine/node_services.h"
#include "sim/machine/rpc_network.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {

// Returns lockstepd's defaults, for `machines` machines of which the first `members` bootstrap a cluster.
Settings DeploymentSettings(std::size_t members, std::size_t machines);

// Returns null unless `reply` is the result of a command, and of this type.
template <class Result>
const Result* CommandResultAs(const server::ReplyResult& reply) {
  return std::get_if<Result>(std::get_if<kv::CommandResult>(&reply));
}

class Deployment : protected NodeListener {
 public:
  static constexpr char kDataDirectory[] = "/data";
  static constexpr char kRootPassword[] = "usual";
  static constexpr std::size_t kMachinesPerSite = 5;

  Deployment(const Settings& settings, const Random& random);
  ~Deployment() override { client_.Kill(); }
  Deployment(const Deployment&) = delete;
  Deployment& operator=(const Deployment&) = delete;

  // Returns machine `number` of a site, such as a Kubernetes namespace. Both count from 0.
  SimNode& Node(std::size_t number, std::size_t site = 0) {
    return *nodes_.at(site * kMachinesPerSite + number);
  }

  // Kills the node's process. Starts one with `flags`, and another whenever it has exited, until SimNode::Kill().
  void Start(SimNode& node, server::Settings flags);
  // Starts machine `number` on a copy of `disk`, whose files begin the cluster, with the deployment's timeouts and limits.
  SimNode& StartOn(const Disk& disk, server::Settings flags, std::size_t number = 0);
  // Runs one start until the node has opened its files or exits. Kills a process that keeps waiting for other machines.
  // REQUIRES: !node.has_process().
  StartProgress StartUntilOpen(SimNode& node, server::Settings flags);
  // The Judge models one history. Call this before an accident lets `node` begin another one: only the checks of its own
  // steps remain, until the modeled cluster adds it as a new member.
  void LeaveModel(SimNode& node);
  // The same for all nodes, if an accident makes a quorum forget its promises.
  void EndModel();

  // Repeats some network faults of `plan` among the machines that have a process. Meanwhile, a client writes and reads
  // at each node, unless one is outside the model.
  void DisturbNetwork(const Plan& plan);
  // Lets the machines that were never started join machine 0, and writes during network faults. All machines must then
  // be voters with equal data, which has each acknowledged write.
  void CheckReplication(Property property, const Plan& plan);

  // The flags of the Helm chart with this number of replicas.
  server::Settings ChartFlags(std::size_t number, std::size_t replicas, std::size_t site = 0);
  // etcd's flags, with the first `members` machines as --initial-cluster.
  server::Settings EtcdFlags(std::size_t number, std::size_t members, std::size_t site = 0);

  // Serves `peers` as etcd's SRV records, and returns their domain.
  std::string PublishSrvRecords(std::vector<std::string> peers);

  void RunFor(Duration time);
  // Evaluates `condition` twice a second. False if it does not hold within `timeout`.
  bool Await(Duration timeout, absl::FunctionRef<bool()> condition);

  // Runs until `node` has applied an entry of a term that it leads.
  void AwaitLeadership(Property property, const SimNode& node);

  // These bypass the services, and have a member's permissions. REQUIRES: node.running().
  // Submits all requests concurrently, and returns their results in order.
  std::vector<server::ReplyResult> ExecuteAll(const SimNode& node,
                                              std::vector<RequestBody> requests);
  server::ReplyResult Execute(const SimNode& node, RequestBody request) {
    return ExecuteAll(node, {std::move(request)}).front();
  }
  // Returns the revision of the put, or 0 if it was not acknowledged.
  Revision PutAsMember(const SimNode& node, const std::string& key, const std::string& value);
  // Creates a watch, and returns the responses that it gets without further writes.
  std::vector<WatchResponse> Watch(const SimNode& node, CreateWatch request);

  // Sends a request as root and waits for the response. Uses a short deadline unless `call` has one.
  template <class Response>
  absl::StatusOr<Response> Call(const server::Address& address, std::string_view method,
                                const google::protobuf::MessageLite& request,
                                net::CallParameters call = {}) {
    if (call.deadline == Instant::Never()) {
      call.deadline = client_.Now() + kCallTimeout;
    }
    ++requests_;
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
  bool Put(const SimNode& node, const std::string& value);
  std::optional<std::string> Get(const SimNode& node);
  // Creates root, with kRootPassword, and enables authentication.
  void EnableAuth(const SimNode& node);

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

  // The process of the client and of the operator's commands.
  Process& environment() { return client_; }

 protected:
  Scheduler& scheduler() { return scheduler_; }
  Network& network() { return network_; }
  RpcNetwork& calls() { return calls_; }
  FaultFreePeriod& fault_free() { return fault_free_; }
  const std::string& steps() const { return steps_; }

 private:
  struct WatchCollector final : server::WatchSink {
    void Deliver(std::vector<WatchResponse> more) override {
      responses.insert(responses.end(), more.begin(), more.end());
    }
    std::vector<WatchResponse> responses;
  };

  static constexpr Duration kCallTimeout = Milliseconds(300);

  void Loaded(const SimNode& node, const StoredState& stored) override;
  // Returns whether any node has acknowledged its write.
  bool WriteAndRead();
  server::Settings CommonFlags(std::size_t number, std::size_t site);
  void StartAfter(Duration delay, SimNode& node);
  void HandleNextEvent();
  // Also restarts the nodes that have exited.
  void RunNext();

  const Plan plan_;  // without faults and operations
  Random fault_random_;
  Scheduler scheduler_;
  ProbeCounts ignored_probes_;
  FaultFreePeriod fault_free_;
  const LivenessPhase liveness_{0};  // it never begins
  Trace trace_;
  Network network_;
  RpcNetwork calls_;
  Judge judge_;
  std::uint64_t requests_ = 0;
  std::optional<Checkers> checkers_;
  std::map<NodeId, NodeId> next_id_at_leaving_;   // by machine, after LeaveModel()
  std::map<std::string, Revision> acknowledged_;  // the puts of WriteAndRead()
  WatchCollector watched_;
  std::map<std::string, std::vector<std::string>> srv_records_;  // by name
  Nodes nodes_;
  Process client_;
  SimTransport transport_;
  std::string steps_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DRILLS_DEPLOYMENT_H_
