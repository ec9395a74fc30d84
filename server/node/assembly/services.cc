#include "server/node/assembly/services.h"

#include <utility>

#include "server/node/etcd/member_service.h"
#include "server/node/membership/bootstrap.h"
#include "server/node/native/cluster_service.h"

namespace lockstep::server {

Services::Services(const ServiceContext* context, const std::vector<etcd::RunOnPort>& loops)
    : context_(*context),
      shared_(context),
      peer_authenticator_(context),
      peer_guard_(context, &peer_authenticator_) {
  for (const etcd::RunOnPort& run : loops) {
    loops_.push_back(std::make_unique<LoopServices>(context, &shared_, run));
  }
}

void Services::RunOnEachLoop(const std::function<void(LoopServices&)>& task) {
  for (const std::unique_ptr<LoopServices>& loop : loops_) {
    loop->run_([task, services = loop.get()] { task(*services); });
  }
}

rpc::Methods Services::PeerMethods() {
  // Members query each other's addresses on the peer port, because their client addresses may be stale.
  rpc::Methods methods = MethodsOf({ClusterRpcs(&shared_.backups),
                                    etcd::MemberRpcs(&shared_.member_changes, /*for_peers=*/true)},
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
                RunOnEachLoop([serving](LoopServices& loop) {
                  loop.health_.Set(std::string(kKvServiceName), serving);
                });
              },
          .lost_leader =
              [this] { RunOnEachLoop([](LoopServices& loop) { loop.guard_.OnLeaderLost(); }); },
          .set_stalled =
              [this](bool stalled) {
                RunOnEachLoop([stalled](LoopServices& loop) { loop.guard_.SetStalled(stalled); });
              },
          .checked =
              [this, checked = std::move(on_health_check)](const std::optional<Status>& status) {
                if (context_.dispatcher->withholds_keys()) {
                  RunOnEachLoop([](LoopServices& loop) { loop.guard_.OnKeysWithheld(); });
                }
                checked(status);
              }});
  address_keeper_ = std::make_unique<AddressKeeper>(&context_, log);
  claim_monitor_ = std::make_unique<ClaimMonitor>(
      &context_, [this] { RunOnEachLoop([](LoopServices& loop) { loop.guard_.EndStreams(); }); });
  shared_.backups.Start(log);
  shared_.standby.Start();
}

void Services::StopTasks() {
  shared_.backups.Stop();
  shared_.standby.Stop();
  claim_monitor_.reset();
  address_keeper_.reset();
  if (health_monitor_ != nullptr) {
    health_monitor_.reset();
    RunOnEachLoop([](LoopServices& loop) { loop.health_.SetAll(false); });
  }
}

void Services::PortStopped() {
  for (const std::unique_ptr<LoopServices>& loop : loops_) {
    loop->snapshots_.Stop();
  }
}

}  // namespace lockstep::server
