// The services of one event loop of the client port. They hold the state of that loop's calls, which therefore needs no
// locks.

#ifndef LOCKSTEP_SERVER_NODE_ASSEMBLY_LOOP_SERVICES_H_
#define LOCKSTEP_SERVER_NODE_ASSEMBLY_LOOP_SERVICES_H_

#include <atomic>
#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "server/node/assembly/access_guard.h"
#include "server/node/assembly/call_gate.h"
#include "server/node/auth/authenticator.h"
#include "server/node/auth/password_queue.h"
#include "server/node/backup/backup_scheduler.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/lease_service.h"
#include "server/node/etcd/member_service.h"
#include "server/node/etcd/multi_step_call.h"
#include "server/node/etcd/snapshot_service.h"
#include "server/node/etcd/watch_service.h"
#include "server/node/rpc/call.h"
#include "server/node/rpc/health.h"
#include "server/node/runtime/service_context.h"
#include "server/node/standby/standby_service.h"

namespace lockstep::server {

inline constexpr std::string_view kKvServiceName = methods::kNativePut.service();

// What all loops use. Each part is thread-safe.
struct SharedServices {
  explicit SharedServices(const ServiceContext* context)
      : backups(context),
        member_changes(context),
        passwords(context),
        authenticator(context),
        standby(context),
        gate(&context->dispatcher->memory(), context->environment,
             context->settings->core.limits.transaction_operations_max) {}

  BackupScheduler backups;
  etcd::MemberChanges member_changes;
  PasswordQueue passwords;
  Authenticator authenticator;
  standby::StandbyService standby;
  CallGate gate;
  std::atomic<std::size_t> running_snapshots = 0;
};

// The methods run on the loop's thread, and must not be called after this is destroyed.
class LoopServices {
 public:
  // `run` queues a task for the loop's thread. `context` and `shared` must outlive this.
  LoopServices(const ServiceContext* context, SharedServices* shared, const etcd::RunOnPort& run);

  // Returns the methods of the client port, each behind the call gate and the access guard. They include those that the
  // owner implements: `extra`, and `plain`, which need no ServiceContext.
  rpc::Methods ClientMethods(RpcTable extra = {}, rpc::Methods plain = {});
  // Submits the buffered requests. The loop calls this after each batch of calls.
  void FlushRequests() { batcher_.Flush(); }

  // Returns a function for the loop's thread that only authenticates a call. The call ends with OK, or with the error of
  // the API that `path` belongs to.
  std::function<void(std::string_view path, std::unique_ptr<rpc::Call>)> CredentialCheck();

 private:
  friend class Services;

  rpc::Methods EtcdMethods();

  const ServiceContext& context_;
  SharedServices& shared_;
  const etcd::RunOnPort run_;

  rpc::Health health_{{{"", true}, {std::string(kKvServiceName), false}}};
  Batcher batcher_;
  etcd::LeaseService leases_;
  etcd::WatchService watches_;
  etcd::MultiStepCalls calls_;
  etcd::SnapshotService snapshots_;
  AccessGuard guard_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ASSEMBLY_LOOP_SERVICES_H_
