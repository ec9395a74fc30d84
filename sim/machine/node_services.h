// The services of a simulated process that has a replica: the same server::Services as in lockstepd, behind two
// ports (for peers and for clients), and the driver, which runs the replica.

#ifndef LOCKSTEP_SIM_MACHINE_NODE_SERVICES_H_
#define LOCKSTEP_SIM_MACHINE_NODE_SERVICES_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/raft/node.h"
#include "core/random.h"
#include "core/replica.h"
#include "server/node/assembly/services.h"
#include "server/node/base/event_log.h"
#include "server/node/runtime/peer_directory.h"
#include "sim/base/process.h"
#include "sim/machine/driver.h"
#include "sim/machine/peer_links.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/rpc_port.h"
#include "sim/machine/server_settings.h"
#include "sim/machine/sim_crypto.h"
#include "sim/plan/plan.h"

namespace lockstep::sim {

// The parameters of a process that server::Settings does not cover.
struct ServiceLimits {
  server::AdmissionLimits admission;
  server::ServiceThresholds thresholds;
  std::uint64_t value_file_bytes_min = storage::kValueFileBytesMin;
  // The flow-control window of a call.
  std::size_t window_bytes = server::rpc::Client::kWritableBelowBytes;
  server::rpc::ReadTimeouts read_timeouts;
  server::rpc::DeniedRequestAllowance denied_requests;
  Duration thread_switch = Latency::kPerfectThreadSwitch;  // until the faults end
  Duration hash_time = {};                                 // to hash one password
  bool uses_jwt = false;
  bool verifies_peers = false;  // members have peer certificates
};
// Scales times to the run's election timeout. With Settings::tiny_thresholds, sizes are tiny at random.
ServiceLimits DrawServiceLimits(const Settings& settings, Random random);

class NodeServices final : private server::RequestMetrics {
 public:
  // `machine` must outlive this.
  NodeServices(Machine& machine, server::Settings settings, Replica replica,
               storage::NodeStore store, const ServiceLimits& limits);
  // REQUIRES: the process was killed.
  ~NodeServices() override;
  NodeServices(const NodeServices&) = delete;
  NodeServices& operator=(const NodeServices&) = delete;

  void Listen();
  // Counts requests in `metrics`, including those that the destructor ends.
  void ExportTo(std::shared_ptr<server::RequestMetrics> metrics) { exported_ = std::move(metrics); }
  void StartTasks() { services_.StartTasks(&log_); }
  // Shuts down as lockstepd does on SIGTERM, and then calls `exit`.
  void Stop(Duration timeout, std::function<void()> exit);

  SimDriver& driver() { return driver_; }
  const SimDriver& driver() const { return driver_; }
  SimPeerLinks& links() { return links_; }
  const SimPeerLinks& links() const { return links_; }
  const server::Settings& settings() const { return settings_; }
  const server::ServiceContext& context() const { return context_; }
  // Describes a resource that is still held for clients. Returns "" if there is none.
  std::string HeldResources() const;

 private:
  void ClosePorts();

  void CountRequest(server::Method method, absl::StatusCode code, Duration took) override {
    Export(&RequestMetrics::CountRequest, method, code, took);
  }
  void CountRead(ReadPath path) override { Export(&RequestMetrics::CountRead, path); }
  void CountPhases(const server::RequestRecord& request) override {
    Export(&RequestMetrics::CountPhases, request);
  }
  void AddWatches(std::int64_t number) override {
    watches_ += number;
    Export(&RequestMetrics::AddWatches, number);
  }
  void AddWatchStreams(std::int64_t number) override {
    watch_streams_ += number;
    Export(&RequestMetrics::AddWatchStreams, number);
  }
  void Export(auto count, const auto&... arguments) {
    if (exported_ != nullptr) {
      (*exported_.*count)(arguments...);
    }
  }

  std::shared_ptr<server::RequestMetrics> exported_;  // first: other members use it until the end
  Machine& machine_;
  Process& process_;
  const ServiceLimits limits_;
  const server::Settings settings_;
  SimDriver driver_;
  server::EventLog& log_;
  SimTransport transport_;
  SimCrypto crypto_;
  SimPeerLinks links_{machine_, settings_, driver_.replica().node().membership().membership};
  server::PeerDirectory directory_;
  std::int64_t watches_ = 0;
  std::int64_t watch_streams_ = 0;
  const server::ServiceContext context_;
  server::Services services_;
  std::optional<RpcPort> peer_port_;
  std::optional<RpcPort> client_port_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_NODE_SERVICES_H_
