#include "server/node/assembly/loop_services.h"

#include <utility>

#include "server/node/etcd/scans.h"
#include "server/node/etcd/services.h"
#include "server/node/native/cluster_service.h"
#include "server/node/native/inspect_service.h"
#include "server/node/native/kv_service.h"
#include "server/node/native/limits_service.h"

namespace lockstep::server {

LoopServices::LoopServices(const ServiceContext* context, SharedServices* shared,
                           const etcd::RunOnPort& run)
    : context_(*context),
      shared_(*shared),
      run_(run),
      batcher_(context->dispatcher),
      leases_(context, &batcher_, run),
      watches_(context, run),
      calls_(context, run),
      snapshots_(context, &shared->running_snapshots, run),
      guard_(context, &shared->authenticator) {}

rpc::Methods LoopServices::EtcdMethods() {
  rpc::Methods methods = MethodsOf(
      {etcd::KvRpcs(&calls_), etcd::ScanRpcs(&calls_), etcd::ConcurrencyRpcs(&calls_),
       etcd::MaintenanceRpcs(), etcd::MemberRpcs(&shared_.member_changes, /*for_peers=*/false),
       etcd::AuthRpcs(&shared_.passwords), leases_.Rpcs(), watches_.Rpcs(), snapshots_.Rpcs()},
      &context_, &batcher_);
  for (auto& [path, method] : methods) {
    if (ApiOf(path) == Api::kEtcd) {
      method.message_bytes_max =
          context_.settings->core.limits.request_bytes_max + kRequestOverheadBytes;
    }
  }
  guard_.GuardClientPort(&methods, run_, /*checks_leader=*/true);
  return methods;
}

rpc::Methods LoopServices::ClientMethods(RpcTable extra, rpc::Methods plain) {
  rpc::Methods methods = MethodsOf({ClusterRpcs(&shared_.backups), NativeKvRpcs(), InspectRpcs(),
                                    LimitsRpcs(), shared_.standby.Rpcs(), std::move(extra)},
                                   &context_, &batcher_);
  health_.AddTo(&methods);
  methods.merge(plain);
  guard_.GuardClientPort(&methods, run_);
  methods.merge(EtcdMethods());
  shared_.gate.Guard(&methods, run_);
  return methods;
}

std::function<void(std::string_view, std::unique_ptr<rpc::Call>)> LoopServices::CredentialCheck() {
  // Empty methods, guarded like these two, which need a user and nothing else.
  static constexpr const char* kNative = methods::kNativeStatus.path;
  static constexpr const char* kEtcd = methods::kStatus.path;
  const rpc::Method empty = rpc::Unary<rpc::Call>(&rpc::Call::Return);
  rpc::Methods methods = {{kNative, empty}, {kEtcd, empty}};
  guard_.GuardClientPort(&methods, run_);
  return [methods = std::move(methods)](std::string_view path, std::unique_ptr<rpc::Call> call) {
    methods.at(ApiOf(path) == Api::kNative ? kNative : kEtcd).serve(std::move(call));
  };
}

}  // namespace lockstep::server
