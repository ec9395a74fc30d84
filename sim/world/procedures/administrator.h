// What an operator can do to one cluster. Methods that wait must be called from a task of Start(), while the rest of the
// world goes on.

#ifndef LOCKSTEP_SIM_WORLD_PROCEDURES_ADMINISTRATOR_H_
#define LOCKSTEP_SIM_WORLD_PROCEDURES_ADMINISTRATOR_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "server/node/rpc/invoke.h"
#include "sim/base/process.h"
#include "sim/machine/node_services.h"
#include "sim/world/cluster.h"

namespace lockstep::sim {

// Returns null unless `reply` is the result of a command, and of this type.
template <class Result>
const Result* CommandResultAs(const server::ReplyResult& reply) {
  return std::get_if<Result>(std::get_if<kv::CommandResult>(&reply));
}

class Administrator : protected NodeListener {
 public:
  static constexpr char kDataDirectory[] = "/data";
  static constexpr char kRootPassword[] = "usual";
  static constexpr std::size_t kMachinesPerSite = 5;

  // REQUIRES: the cluster outlives all tasks. If it is deployed, no node has started.
  explicit Administrator(Cluster& cluster);
  ~Administrator() override { Stop(); }
  Administrator(const Administrator&) = delete;
  Administrator& operator=(const Administrator&) = delete;

  // Performs a line of the plan, in a deployed cluster.
  virtual void Begin(const Fault& /*step*/) {}
  void StartTask(std::function<void()> task) { process_.Start(std::move(task)); }
  bool idle() const { return process_.task_count() == 0; }
  void Stop() { process_.Kill(); }

  Cluster& cluster() const { return cluster_; }
  const Reference& reference() const { return cluster_.judge().reference(); }
  // The process of the operator's commands.
  Process& environment() { return process_; }
  // Returns machine `number` of a site, such as a Kubernetes namespace. Both count from 0.
  SimNode& Node(std::size_t number, std::size_t site = 0) const {
    return cluster_.node({1 + site * kMachinesPerSite + number});
  }

  // ---- For a deployed cluster

  // Kills the node's process, and starts one with `flags`. A supervisor restarts that until SimNode::Kill().
  void Start(SimNode& node, server::Settings flags);
  // The Judge models one history. Call this before an accident lets `node` begin another one: only the checks of its own
  // steps remain, until the modeled cluster adds it as a new member. The plan's clients stop.
  void LeaveModel(SimNode& node);
  // The same for all nodes, if an accident makes a quorum forget its promises.
  void EndModel();
  // Checks what the plan's clients have got, and stops them permanently.
  void EndClients();

  server::Settings CommonFlags(std::size_t number, std::size_t site = 0) const;
  // The flags of the Helm chart with this number of replicas.
  server::Settings ChartFlags(std::size_t number, std::size_t replicas, std::size_t site = 0) const;
  // etcd's flags, with the first `members` machines as --initial-cluster.
  server::Settings EtcdFlags(std::size_t number, std::size_t members, std::size_t site = 0) const;
  // Serves `peers` as etcd's SRV records, and returns their domain.
  std::string PublishSrvRecords(std::vector<std::string> peers);

  // ---- Waiting

  void RunFor(Duration time) { process_.Sleep(time); }
  // Evaluates `condition` twice a second. False if it does not hold within `timeout`.
  bool Await(Duration timeout, absl::FunctionRef<bool()> condition);

  // ---- Requests

  // Sends a request as root and waits for the response. Uses a short deadline unless `call` has one.
  template <class Response>
  absl::StatusOr<Response> Call(const server::Address& address, std::string_view method,
                                const google::protobuf::MessageLite& request,
                                net::CallParameters call = {}) {
    call.deadline =
        call.deadline == Instant::Never() ? process_.Now() + kCallTimeout : call.deadline;
    return server::rpc::Invoke<Response>(transport_, address.ToString(), method, request, call);
  }
  template <class Response>
  Response CallOrFail(const server::Address& address, std::string_view method,
                      const google::protobuf::MessageLite& request) {
    absl::StatusOr<Response> response = Call<Response>(address, method, request);
    Check(response.status());
    return *std::move(response);
  }
  net::StreamingTransport& transport() { return transport_; }

  // These use one key. Get() is linearizable, and returns an empty value if the key is missing.
  bool Put(const SimNode& node, const std::string& value);
  std::optional<std::string> Get(const SimNode& node);
  // Creates root, with kRootPassword, and enables authentication.
  void EnableAuth(const SimNode& node);

  // Bypasses the services, with a member's permissions. Submits all requests concurrently, and returns their results in
  // order. REQUIRES: node.running().
  std::vector<server::ReplyResult> ExecuteAll(const SimNode& node,
                                              std::vector<RequestBody> requests);
  server::ReplyResult Execute(const SimNode& node, RequestBody request) {
    return ExecuteAll(node, {std::move(request)}).front();
  }

  // ---- Reporting

  // Adds a line to the trace.
  template <class... Pieces>
  void Note(const Pieces&... what) {
    cluster_.recorder().Record({.kind = story::Kind::kNote, .text = absl::StrCat(what...)});
  }
  template <class... Pieces>
  [[noreturn]] static void Fail(Property property, const Pieces&... what) {
    throw Violation(property, Sentence(what...));
  }
  // Throws Violation unless `status` is OK.
  static void Check(const absl::Status& status);

 private:
  static constexpr Duration kCallTimeout = Milliseconds(300);

  void Loaded(const SimNode& node, const StoredState& stored) override;

  Cluster& cluster_;
  std::map<NodeId, NodeId> next_id_at_leaving_;                  // by machine, after LeaveModel()
  std::map<std::string, std::vector<std::string>> srv_records_;  // by name
  Process process_;
  SimTransport transport_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_PROCEDURES_ADMINISTRATOR_H_
