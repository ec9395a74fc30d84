#include "server/node/assembly/services.h"

#include "server/node/etcd/auth_service.h"
#include "server/node/etcd/election_service.h"
#include "server/node/etcd/execute_service.h"
#include "server/node/etcd/key_hash.h"
#include "server/node/etcd/kv_service.h"
#include "server/node/etcd/lock_service.h"
#include "server/node/etcd/maintenance_service.h"
#include "server/node/etcd/member_service.h"
#include "server/node/etcd/range_stream.h"
#include "server/node/membership/bootstrap.h"
#include "server/node/membership/bootstrap_service.h"
#include "server/node/native/cluster_service.h"

namespace lockstep::server {

Services::Services(const ServiceContext* context, const etcd::RunOnPort& run)
    : context_(*context),
      run_(run),
      backups_(context),
      kv_(context),
      batcher_(context),
      leases_(&batcher_, run),
      watches_(context, run),
      calls_(context, run),
      snapshots_(context, run),
      member_changes_(context),
      passwords_(context),
      leader_guard_(context->dispatcher),
      client_guard_(context),
      peer_guard_(context) {}

rpc::Methods Services::EtcdMethods() {
  rpc::Methods methods;
  etcd::AddKv(&batcher_, &calls_, &methods);
  etcd::AddExecute(&batcher_, &methods);
  etcd::AddMaintenance(&batcher_, &methods);
  etcd::AddMember(&member_changes_, &methods);
  leases_.AddTo(&methods);
  watches_.AddTo(&methods);
  etcd::AddKeyHash(&calls_, &methods);
  etcd::AddRangeStream(&calls_, &methods);
  etcd::AddLock(&calls_, &methods);
  etcd::AddElection(&calls_, &methods);
  snapshots_.AddTo(&methods);
  etcd::AddAuth(&batcher_, &passwords_, &methods);
  for (auto& [path, method] : methods) {
    if (!path.starts_with("/lockstep.")) {
      method.message_bytes_max =
          context_.settings->core.limits.request_bytes_max + kRequestOverheadBytes;
    }
  }
  client_guard_.GuardClientPort(&methods, run_);
  leader_guard_.Guard(&methods);
  return methods;
}

rpc::Methods Services::NativeMethods() {
  rpc::Methods methods = ClusterMethods(&context_, &backups_);
  kv_.AddTo(&methods);
  health_.AddTo(&methods);
  client_guard_.GuardClientPort(&methods, run_);
  return methods;
}

std::function<void(std::string_view, std::unique_ptr<rpc::Call>)> Services::CredentialCheck() {
  // Empty methods, guarded like these two, which need a user and nothing else.
  static constexpr char kNative[] = "/lockstep.v1.Cluster/Status";
  static constexpr char kEtcd[] = "/etcdserverpb.Maintenance/Status";
  const rpc::Method empty = rpc::Unary<rpc::Call>(&rpc::Call::Return);
  rpc::Methods methods = {{kNative, empty}, {kEtcd, empty}};
  client_guard_.GuardClientPort(&methods, run_);
  return [methods = std::move(methods)](std::string_view path, std::unique_ptr<rpc::Call> call) {
    methods.at(path.starts_with("/lockstep.") ? kNative : kEtcd).serve(std::move(call));
  };
}

void Services::FlushRequests() {
  kv_.Flush();
  batcher_.Flush();
}

rpc::Methods Services::PeerMethods() {
  // Members query each other's addresses on the peer port, because their client addresses may be stale.
  rpc::Methods methods = ClusterMethods(&context_, &backups_);
  etcd::AddMemberChanges(&member_changes_, /*for_peers=*/true, &methods);
  AddBootstrapService(
      [this, view = ViewOfMember(*context_.files, *context_.settings)](const std::string&) mutable {
        if (!view.ok()) {
          view = ViewOfMember(*context_.files, *context_.settings);
        }
        return view;
      },
      &methods);
  peer_guard_.GuardPeerPort(&methods);
  return methods;
}

void Services::StartTasks(EventLog* log) {
  health_monitor_ = std::make_unique<HealthMonitor>(
      &context_, log,
      HealthMonitor::Callbacks{
          .set_serving =
              [this](bool serving) {
                run_([this, serving] { health_.Set(kKvServiceName, serving); });
              },
          .lost_leader = [this] { run_([this] { leader_guard_.EndStreams(); }); },
          .set_stalled =
              [this](bool stalled) {
                run_([this, stalled] { leader_guard_.SetStalled(stalled); });
              }});
  address_keeper_ = std::make_unique<AddressKeeper>(&context_, log);
  claim_monitor_ = std::make_unique<ClaimMonitor>(
      &context_, [this] { run_([this] { client_guard_.EndStreams(); }); });
  backups_.Start(log);
}

void Services::StopTasks() {
  backups_.Stop();
  claim_monitor_.reset();
  address_keeper_.reset();
  if (health_monitor_ != nullptr) {
    health_monitor_.reset();
    run_([this] { health_.SetAll(false); });
  }
}

}  // namespace lockstep::server
