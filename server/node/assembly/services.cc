#include "server/node/assembly/services.h"

#include <utility>

#include "server/node/etcd/member_service.h"
#include "server/node/etcd/scans.h"
#include "server/node/etcd/services.h"
#include "server/node/membership/bootstrap.h"
#include "server/node/native/cluster_service.h"
#include "server/node/native/inspect_service.h"
#include "server/node/native/kv_service.h"

namespace lockstep::server {

Services::Services(const ServiceContext* context, const etcd::RunOnPort& run)
    : context_(*context),
      run_(run),
      backups_(context),
      batcher_(context->dispatcher),
      leases_(context, &batcher_, run),
      watches_(context, run),
      calls_(context, run),
      snapshots_(context, run),
      member_changes_(context),
      passwords_(context),
      client_guard_(context),
      peer_guard_(context) {}

rpc::Methods Services::EtcdMethods() {
  rpc::Methods methods =
      MethodsOf({etcd::KvRpcs(&calls_), etcd::ScanRpcs(&calls_), etcd::ConcurrencyRpcs(&calls_),
                 etcd::MaintenanceRpcs(), etcd::MemberRpcs(&member_changes_, /*for_peers=*/false),
                 etcd::AuthRpcs(&passwords_), leases_.Rpcs(), watches_.Rpcs(), snapshots_.Rpcs()},
                &context_, &batcher_);
  for (auto& [path, method] : methods) {
    if (ApiOf(path) == Api::kEtcd) {
      method.message_bytes_max =
          context_.settings->core.limits.request_bytes_max + kRequestOverheadBytes;
    }
  }
  client_guard_.GuardClientPort(&methods, run_, /*checks_leader=*/true);
  return methods;
}

rpc::Methods Services::NativeMethods(RpcTable extra) {
  rpc::Methods methods =
      MethodsOf({ClusterRpcs(&backups_), NativeKvRpcs(), InspectRpcs(), std::move(extra)},
                &context_, &batcher_);
  health_.AddTo(&methods);
  client_guard_.GuardClientPort(&methods, run_);
  return methods;
}

std::function<void(std::string_view, std::unique_ptr<rpc::Call>)> Services::CredentialCheck() {
  // Empty methods, guarded like these two, which need a user and nothing else.
  static constexpr char kNative[] = "/lockstep.v1.Cluster/Status";
  static constexpr char kEtcd[] = "/etcdserverpb.Maintenance/Status";
  rpc::Method empty = rpc::Unary<rpc::Call>(&rpc::Call::Return);
  empty.access = Access::kUser;
  rpc::Methods methods = {{kNative, empty}, {kEtcd, empty}};
  methods[kNative].flags = rpc::kDiagnostic;
  client_guard_.GuardClientPort(&methods, run_);
  return [methods = std::move(methods)](std::string_view path, std::unique_ptr<rpc::Call> call) {
    methods.at(ApiOf(path) == Api::kNative ? kNative : kEtcd).serve(std::move(call));
  };
}

rpc::Methods Services::PeerMethods() {
  // Members query each other's addresses on the peer port, because their client addresses may be stale.
  rpc::Methods methods =
      MethodsOf({ClusterRpcs(&backups_), etcd::MemberRpcs(&member_changes_, /*for_peers=*/true)},
                &context_, /*batcher=*/nullptr);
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

void Services::StartTasks(EventLog* log, OnHealthCheck on_health_check) {
  health_monitor_ = std::make_unique<HealthMonitor>(
      &context_, log,
      HealthMonitor::Callbacks{
          .set_serving =
              [this](bool serving) {
                run_([this, serving] { health_.Set(kKvServiceName, serving); });
              },
          .lost_leader = [this] { run_([this] { client_guard_.OnLeaderLost(); }); },
          .set_stalled =
              [this](bool stalled) {
                run_([this, stalled] { client_guard_.SetStalled(stalled); });
              },
          .checked = std::move(on_health_check)});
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
