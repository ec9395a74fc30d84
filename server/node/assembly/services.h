// All services of a running node and its background tasks, as lockstepd and the simulator both assemble
// them. The owner provides the ports that carry the methods.

#ifndef LOCKSTEP_SERVER_NODE_ASSEMBLY_SERVICES_H_
#define LOCKSTEP_SERVER_NODE_ASSEMBLY_SERVICES_H_

#include <functional>
#include <memory>
#include <string_view>

#include "server/node/assembly/access_guard.h"
#include "server/node/auth/password_queue.h"
#include "server/node/backup/backup_scheduler.h"
#include "server/node/base/event_log.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/lease_service.h"
#include "server/node/etcd/member_service.h"
#include "server/node/etcd/multi_step_call.h"
#include "server/node/etcd/snapshot_service.h"
#include "server/node/etcd/watch_service.h"
#include "server/node/membership/address_keeper.h"
#include "server/node/membership/identity.h"
#include "server/node/rpc/call.h"
#include "server/node/rpc/health.h"
#include "server/node/runtime/health_monitor.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

inline constexpr char kKvServiceName[] = "lockstep.v1.Kv";

// The methods run on their port's thread, and must not be called after this is destroyed.
class Services {
 public:
  // See HealthMonitor::Callbacks::checked.
  using OnHealthCheck = decltype(HealthMonitor::Callbacks::checked);

  // `run` queues a task for the client port's thread. `context` must outlive this.
  Services(const ServiceContext* context, const etcd::RunOnPort& run);

  // These return the methods of the client port.
  rpc::Methods EtcdMethods();
  rpc::Methods NativeMethods(RpcTable extra = {});  // lockstep.v1, with the owner's `extra`
  // Submits the buffered requests. The client port calls this after each batch of calls.
  void FlushRequests() { batcher_.Flush(); }

  // Whether authentication is enabled, as far as this member knows. Thread-safe.
  bool requires_credentials() const { return context_.dispatcher->auth_is_enabled(); }
  // Returns a function for the client port's thread that only authenticates a call. The call ends with OK, or with the
  // error of the API that `path` belongs to.
  std::function<void(std::string_view path, std::unique_ptr<rpc::Call>)> CredentialCheck();

  // Returns the methods that the peer port serves besides Raft's messages.
  rpc::Methods PeerMethods();

  // REQUIRES: the client port runs; `log` outlives the tasks.
  void StartTasks(
      EventLog* log, OnHealthCheck on_health_check = [](const std::optional<Status>&) {});

  const BackupScheduler& backups() const { return backups_; }

  // Shutdown calls the next three in order. This one stops the tasks, and sets the health status to NOT_SERVING.
  void StopTasks();
  // Fails the calls that wait for the replica. REQUIRES: the replica has stopped.
  void ReplicaStopped() {
    member_changes_.Stop();
    passwords_.Stop();
  }
  // `run` is not called after this. REQUIRES: the client port's thread has stopped.
  void PortStopped() { snapshots_.Stop(); }

 private:
  const ServiceContext& context_;
  const etcd::RunOnPort run_;

  BackupScheduler backups_;
  rpc::Health health_{{{"", true}, {kKvServiceName, false}}};
  Batcher batcher_;
  etcd::LeaseService leases_;
  etcd::WatchService watches_;
  etcd::MultiStepCalls calls_;
  etcd::SnapshotService snapshots_;
  etcd::MemberChanges member_changes_;
  PasswordQueue passwords_;
  AccessGuard client_guard_;
  AccessGuard peer_guard_;

  std::unique_ptr<HealthMonitor> health_monitor_;
  std::unique_ptr<AddressKeeper> address_keeper_;  // tracks members whose addresses change
  std::unique_ptr<ClaimMonitor> claim_monitor_;  // detects another cluster that lists this address
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ASSEMBLY_SERVICES_H_
