// What a simulated process serves while it has a replica: the same server::Services as lockstepd, behind two
// RpcPorts, with a Dispatcher that feeds the ReplicaHost.

#ifndef LOCKSTEP_SIM_MACHINE_NODE_SERVICES_H_
#define LOCKSTEP_SIM_MACHINE_NODE_SERVICES_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/random.h"
#include "core/replica.h"
#include "server/node/assembly/services.h"
#include "server/node/base/event_log.h"
#include "server/node/runtime/dispatcher.h"
#include "server/node/runtime/drain.h"
#include "server/node/runtime/peer_directory.h"
#include "sim/base/process.h"
#include "sim/machine/replica_host.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/rpc_port.h"
#include "sim/machine/server_settings.h"
#include "sim/machine/sim_crypto.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// Discards all events.
class NullLog final : public server::EventLog {
 public:
  void SetNode(NodeId) override {}
  void SetContext(Term, Role) override {}
  void Write(server::LogLevel, std::string_view, const std::vector<server::Field>&) override {}
  void WriteLimited(server::LogLevel, const std::string&, Duration, std::string_view,
                    std::vector<server::Field>) override {}
};

// What a process is given beside its settings.
struct ServiceLimits {
  server::AdmissionLimits admission;
  server::ServiceThresholds thresholds;
  std::size_t window_bytes = server::rpc::Client::kRoomBytes;
  Duration thread_switch = Microseconds(5);  // from a port's thread to the core thread, or back
  Duration hash_time = {};
  bool uses_jwt = false;
  bool verifies_peers = false;
};
// Times follow the plan's election timeout. With Settings::tiny_thresholds, sizes are drawn tiny.
ServiceLimits DrawServiceLimits(const Settings& settings, Random random);

class NodeServices final : public server::Dispatcher,
                           private server::PeerLinks,
                           private server::RequestMetrics {
 public:
  // The IDs of its requests and watch streams lie above this.
  static constexpr std::uint64_t kIdBase = std::uint64_t{1} << 49;

  // `machine` is the process's place in the Network. REQUIRES: `node` has a replica; everything named outlives this.
  NodeServices(ReplicaHost& node, server::Settings settings, const ServiceLimits& limits,
               server::FileSystem& files, RpcNetwork& calls, NodeId machine);
  // REQUIRES: the node's process was killed.
  ~NodeServices() override;
  NodeServices(const NodeServices&) = delete;
  NodeServices& operator=(const NodeServices&) = delete;

  void Listen(const MachineAddresses& addresses);
  void StartTasks() { services_.StartTasks(&log_); }

  // Shuts down as lockstepd does on SIGTERM, and then calls `exit` outside any task.
  void Stop(Duration timeout, std::function<void()> exit);

  // ---- The replica's effects

  using Dispatcher::Notify;
  using Dispatcher::Respond;
  void SetMembership(const raft::Membership& membership) { directory_.SetMembership(membership); }
  // To be called whenever effects were taken.
  void Update();
  // To be called after responses: tells the replica, some time later, which of them clients have taken,
  // and submits the requests that have waited for capacity.
  void PollTakenResponses();
  using Dispatcher::counted_responses;
  using Dispatcher::has_waiting_requests;

  void LookAtDisk() override;

  const server::ServiceContext& context() const { return context_; }
  // What is still held for clients, in words; empty if nothing is.
  std::string Leftovers() const;

 private:
  using Input = std::variant<ClientRequest, Control>;

  void Enqueue(std::vector<ClientRequest> requests, Caller caller) override;
  void Enqueue(Control control) override;
  void Queue(Input input);
  void DrainStep(server::Drain drain, Index applied, const std::function<void()>& exit);
  void ClosePorts();
  void HandleNext();
  void SubmitWaiting();
  void PollCanceled();
  void Handle(Control control);

  void SetPeers(const std::vector<server::PeerTarget>& peers) override { peers_ = peers; }
  std::vector<server::PeerLinkStats> Stats() const override;

  void CountRequest(server::Method, absl::StatusCode, Duration) override {}
  void CountRead(ReadPath) override {}
  void CountOperations(const server::ReplyResult&) override {}
  void AddWatches(std::int64_t number) override { watches_ += number; }
  void AddWatchStreams(std::int64_t number) override { watch_streams_ += number; }

  ReplicaHost& node_;
  Process& process_;
  const Duration thread_switch_;
  const std::size_t window_bytes_;
  RpcNetwork& calls_;
  const NodeId machine_;
  const server::Settings settings_;
  NullLog log_;
  SimTransport transport_;
  SimCrypto crypto_;
  std::vector<server::PeerTarget> peers_;
  server::PeerDirectory directory_;
  std::deque<Input> inbox_;
  bool polls_ = false;
  bool polls_canceled_ = false;
  bool submits_waiting_ = false;
  std::int64_t watches_ = 0;
  std::int64_t watch_streams_ = 0;
  const server::ServiceContext context_;
  server::Services services_;
  std::optional<RpcPort> peer_port_;
  std::optional<RpcPort> client_port_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_NODE_SERVICES_H_
