#include "sim/world/procedures/standby.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/faults/faults.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

constexpr Duration kPatienceWithoutFaults = Seconds(8);

}  // namespace

StandbyProcedure::StandbyProcedure(World& world, Lineage& lineage, bool is_open)
    : world_(world),
      lineage_(lineage),
      random_(Random(world.cluster(2).plan().seed).Child(0)),
      admin_(world.cluster(2)) {
  const Settings& settings = world.plan().settings;
  for (const std::uint16_t number : {std::uint16_t{1}, std::uint16_t{2}}) {
    Cluster& cluster = world.cluster(number);
    sites_.at(number - 1U) = {.number = number,
                              .cluster = &cluster,
                              .etcd_release = number == 1 ? settings.etcd_release : kNoEtcd,
                              .watch_delay = Microseconds(settings.remote_watch_delay_us)};
    for (const std::unique_ptr<SimNode>& node : cluster.nodes()) {
      node->machine().remote_transport = [this, &cluster](Process& process) {
        return NewRemoteTransport(sites_.data(), cluster, process);
      };
    }
  }
  lineage.SetPair(ClusterAt(0), ClusterAt(1));
  if (is_open) {
    return;
  }
  ClusterAt(1).SetOpen(false);
  admin_.StartTask([this] {
    while (!lineage_.is_linked() && !is_finishing_) {
      admin_.RunFor(Milliseconds(50));
    }
    ClusterAt(1).SetOpen(lineage_.is_linked() && sites_[1].closures == 0);
  });
}

void StandbyProcedure::Stop() { admin_.Stop(); }

void StandbyProcedure::Begin(const Fault& step) {
  // The operator takes one step after the other. Accidents do not wait for that.
  const bool is_accident = step.kind == FaultKind::kSeparate || step.kind == FaultKind::kEtcdAlarm;
  admin_.StartTask([this, step, is_accident, turn = is_accident ? 0 : steps_begun_++] {
    admin_.RunFor(Microseconds(1));  // a step may stop the cluster whose event has begun it
    while (steps_done_ < turn) {
      admin_.RunFor(Milliseconds(10));
    }
    Perform(step, step.cluster - 1U);
    steps_done_ += is_accident ? 0 : 1;
  });
}

void StandbyProcedure::Perform(const Fault& step, std::size_t site) {
  switch (step.kind) {
    case FaultKind::kStartCluster:
      return;
    case FaultKind::kReplaceCluster:
      return Replace(step.to);
    case FaultKind::kEtcdAlarm:
      return RaiseAndClearAlarm();
    case FaultKind::kSeparate: {
      int& count =
          step.amount == 0 ? sites_.at(1 - site).lost_requests : sites_.at(1 - site).lost_responses;
      ++count;
      Outlast(step);
      --count;
      return;
    }
    case FaultKind::kClosePorts:
      SetPortsClosed(site, true);
      return admin_.StartTask([this, step, site] {
        if (Outlast(step)) {
          SetPortsClosed(site, false);
        }
      });
    default:
      break;
  }
  const bool links =
      step.kind == FaultKind::kStandbyFollow || step.kind == FaultKind::kStandbyReplay;
  last_link_ = links ? step : last_link_;
  // The operator repeats the command until it succeeds, and is interrupted when the step's time is over.
  const SimTime end = world_.now() + step.lasts;
  const SimTime give_up =
      std::max(world_.now(), world_.cluster().end_of_faults()) + kPatienceWithoutFaults;
  while (world_.now() < std::min(end, give_up)) {
    if (Run(step, site, end - world_.now()).ok()) {
      last_link_ = links ? std::nullopt : last_link_;
      return;
    }
    admin_.RunFor(Milliseconds(random_.Between(1, 1000)));
  }
}

bool StandbyProcedure::Outlast(const Fault& step) {
  for (const SimTime end = world_.now() + step.lasts; !is_finishing_ && world_.now() < end;) {
    admin_.RunFor(std::min(Milliseconds(100), end - world_.now()));
  }
  return !is_finishing_;
}

void StandbyProcedure::SetPortsClosed(std::size_t site, bool are_closed) {
  int& closures = sites_.at(site).closures;
  closures += are_closed ? 1 : -1;
  if (closures != (are_closed ? 1 : 0)) {
    return;
  }
  Cluster& cluster = ClusterAt(site);
  // The replay may have lifted the fence, or be about to.
  if (!are_closed && has_replayed_ && ModelAt(1 - site).mode() == kv::ClusterMode::kActive) {
    lineage_.FenceIsLifted(/*is_lasting=*/true);
  }
  lineage_.SetPortsClosed(cluster, are_closed);
  cluster.ResetClients(/*is_open=*/!are_closed);
  for (std::size_t client = 0; std::cmp_less(client, cluster.plan().settings.clients); ++client) {
    are_closed ? cluster.network().CutClient(client) : cluster.network().MendClient(client);
  }
  if (are_closed && !is_finishing_) {
    cluster.BeginFault({.at = world_.now(),
                        .kind = FaultKind::kCrashAll,
                        .lasts = Milliseconds(100),
                        .cluster = cluster.number()});
  }
}

void StandbyProcedure::RaiseAndClearAlarm() {
  if (sites_[0].etcd_release == kEtcd371) {
    return;
  }
  for (const kv::Alarm& alarm : ModelAuth(ModelAt(0).auth()).alarms) {
    pb::AlarmRequest request;
    request.set_action(pb::AlarmRequest::DEACTIVATE);
    request.set_alarm(pb::CORRUPT);
    request.set_memberid(alarm.member.value);
    sites_[0].ineffective_fences.insert(alarm.member.value);
    lineage_.FenceIsLifted(/*is_lasting=*/false);
    if (!Call<pb::AlarmResponse>(0, methods::kAlarm.path, request).ok()) {
      lineage_.FenceIsLifted(/*is_lasting=*/true);  // it may take effect at any time
    }
  }
}

void StandbyProcedure::Replace(std::uint16_t by) {
  if (!world_.clusters().contains(by) || !world_.cluster(by).plan().settings.is_deployed ||
      sites_[0].closures > 0) {
    return;
  }
  ClusterAt(0).ResetClients(/*is_open=*/false);
  ClusterAt(0).CheckClients();
  ClusterAt(0).ShutDown();
  sites_[0].cluster = &world_.cluster(by);
  sites_[0].ineffective_fences.clear();
  lineage_.SetPair(ClusterAt(0), ClusterAt(1));
}

StandbyProcedure::Status StandbyProcedure::Run(const Fault& step, std::size_t site,
                                               Duration timeout) {
  v1::LinkRequest link;
  for (std::size_t machine = 1; machine <= ClusterAt(1 - site).node_count(); ++machine) {
    link.add_urls("http://" +
                  sites_.at(1 - site).AddressOf(
                      machine, step.kind == FaultKind::kStandbyReplay && sites_[0].closures > 0));
  }
  v1::SwitchoverRequest switchover;
  switchover.set_fence_timeout_ns((step.amount == 0 ? Seconds(5) : Microseconds(step.amount)).ns);
  switchover.add_accepted("keys");  // the members' limits may differ
  v1::PromoteStandbyRequest promote;
  promote.set_force(step.amount != 0);
  switch (step.kind) {
    case FaultKind::kStandbyFollow:
      return Command(site, "Follow", link, timeout);
    case FaultKind::kStandbyReplay:
      has_replayed_ = has_replayed_ || sites_[0].closures > 0;
      return Command(site, "Replay", link, timeout);
    case FaultKind::kStandbyStopReplay:
      return Command(site, "Replay", v1::LinkRequest(), timeout);
    case FaultKind::kStandbySwitchover:
      return Command(site, "Switchover", switchover, timeout);
    case FaultKind::kStandbyPromote:
      was_promoted_ = true;
      lineage_.PromotionRequested(ClusterAt(site));
      return Command(site, "Promote", promote, timeout);
    default:
      return Command(site, step.kind == FaultKind::kStandbyUndo ? "UndoSwitchover" : "Compare",
                     v1::StandbyStatusRequest(), timeout);
  }
}

StandbyProcedure::Status StandbyProcedure::Command(std::size_t site, const char* method,
                                                   const google::protobuf::MessageLite& request,
                                                   Duration timeout) {
  const Status status = Call<v1::StandbyStatus>(site, absl::StrCat("/lockstep.v1.Standby/", method),
                                                request, timeout);
  last_result_ =
      absl::StrCat(method, " at cluster ", ClusterAt(site).number(), " returns ",
                   status.ok() ? status->ShortDebugString() : status.status().ToString());
  admin_.Note(last_result_);
  if (status.ok() ? !status->divergence().empty()
                  : absl::StrContains(status.status().message(), "diverged")) {
    ClusterAt(site).probes().Count(Probe::kDivergenceReported);
    if (FindObstacle(site) == nullptr) {
      Administrator::Fail("standby", "there is no divergence, but ", last_result_);
    }
  }
  return status;
}

std::string StandbyProcedure::DrawMember(std::size_t site) {
  const Cluster& cluster = ClusterAt(site);
  const bool calls_leader = cluster.Leader() != NodeId() && (is_finishing_ || random_.Chance(7, 8));
  return cluster
      .node(calls_leader ? cluster.Leader() : NodeId{1 + random_.Below(cluster.node_count())})
      .addresses()
      .client.ToString();
}

}  // namespace lockstep::sim
