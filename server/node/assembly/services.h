// All services of a running node and its background tasks, as lockstepd and the simulator both assemble
// them. The owner provides the ports that carry the methods.

#ifndef LOCKSTEP_SERVER_NODE_ASSEMBLY_SERVICES_H_
#define LOCKSTEP_SERVER_NODE_ASSEMBLY_SERVICES_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <vector>

#include "server/node/assembly/access_guard.h"
#include "server/node/assembly/loop_services.h"
#include "server/node/base/event_log.h"
#include "server/node/etcd/call.h"
#include "server/node/membership/address_keeper.h"
#include "server/node/membership/identity.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/health_monitor.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// The methods run on their port's threads, and must not be called after this is destroyed.
class Services {
 public:
  // See HealthMonitor::Callbacks::checked.
  using OnHealthCheck = decltype(HealthMonitor::Callbacks::checked);

  // Each element of `loops` queues a task for one event loop of the client port. `context` must outlive this.
  Services(const ServiceContext* context, const std::vector<etcd::RunOnPort>& loops);

  std::size_t loops() const { return loops_.size(); }
  // Provides the methods of the client port for that loop.
  LoopServices& loop(std::size_t index) { return *loops_.at(index); }

  // Whether authentication is enabled, as far as this member knows. Thread-safe.
  bool requires_credentials() const { return context_.dispatcher->auth_is_enabled(); }

  // Returns the methods that the peer port serves besides Raft's messages.
  rpc::Methods PeerMethods();

  // REQUIRES: the client port runs; `log` outlives the tasks.
  void StartTasks(
      EventLog* log, OnHealthCheck on_health_check = [](const std::optional<Status>&) {});

  const BackupScheduler& backups() const { return shared_.backups; }

  // Shutdown calls the next three in order. This one stops the tasks, and sets the health status to NOT_SERVING.
  void StopTasks();
  // Fails the calls that wait for the replica. REQUIRES: the replica has stopped.
  void ReplicaStopped() {
    shared_.gate.Stop();
    shared_.member_changes.Stop();
    shared_.passwords.Stop();
  }
  // No task is queued after this. REQUIRES: the client port's threads have stopped.
  void PortStopped();

 private:
  void RunOnEachLoop(const std::function<void(LoopServices&)>& task);

  const ServiceContext& context_;
  SharedServices shared_;
  std::vector<std::unique_ptr<LoopServices>> loops_;
  Authenticator peer_authenticator_;
  AccessGuard peer_guard_;

  std::unique_ptr<HealthMonitor> health_monitor_;
  std::unique_ptr<AddressKeeper> address_keeper_;  // tracks members whose addresses change
  std::unique_ptr<ClaimMonitor> claim_monitor_;  // detects another cluster that lists this address
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ASSEMBLY_SERVICES_H_
