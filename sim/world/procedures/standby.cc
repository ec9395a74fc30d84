#include "sim/world/procedures/standby.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "net/proto/etcd/rpc.pb.h"
#include "server/node/etcd_files/records.h"
#include "server/node/rpc/method_table.h"
#include "sim/drills/bolt_files.h"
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
  Attach(0, 1, world.cluster(1));
  Attach(1, 2, world.cluster(2));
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

void StandbyProcedure::Attach(std::size_t site, std::size_t number, Cluster& cluster) {
  const Settings& settings = world_.plan().settings;
  sites_.at(site) = {.number = number,
                     .cluster = &cluster,
                     .etcd_release = number == 1 ? settings.etcd_release : kNoEtcd,
                     .watch_delay = Microseconds(settings.remote_watch_delay_us)};
  for (const std::unique_ptr<SimNode>& node : cluster.nodes()) {
    node->machine().remote_transport = [this, &cluster](Process& process) {
      return NewRemoteTransport(sites_, cluster, process);
    };
  }
}

void StandbyProcedure::Stop() { admin_.Stop(); }

void StandbyProcedure::Begin(const Fault& step) {
  // The operator takes one step after the other. Accidents do not wait for that.
  const bool is_accident = step.kind == FaultKind::kSeparate ||
                           step.kind == FaultKind::kEtcdAlarm || step.kind >= FaultKind::kTamper;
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
      return Replace(step);
    case FaultKind::kEtcdAlarm:
      return RaiseAndClearAlarm();
    case FaultKind::kTamper:
      if (Tamper(1 - site, step.amount) && step.amount == kTamperFence && Outlast(step)) {
        SetStrayFence(1 - site, false);
      }
      return;
    case FaultKind::kSaveSnapshot:
      return SaveSnapshot(site, step.lasts);
    case FaultKind::kSeparate:
    case FaultKind::kLoseSnapshots: {
      Site& other = sites_.at(1 - site);
      int& count = step.kind == FaultKind::kLoseSnapshots ? other.lost_snapshots
                   : step.amount == 0                     ? other.lost_requests
                                                          : other.lost_responses;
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

void StandbyProcedure::Replace(const Fault& step) {
  const std::uint16_t by = step.to;
  if (!world_.clusters().contains(by) || !world_.cluster(by).plan().settings.is_deployed ||
      sites_[0].closures > 0) {
    return;
  }
  if (step.amount != 0 && has_etcd()) {
    // The first checks of the restored cluster must not meet a fence.
    admin_.Await(Seconds(60),
                 [&] { return world_.cluster(by).end_of_faults() != SimTime::Never(); });
    sites_[0].cluster_id = ClusterOf(world_.plan().settings).value;
  }
  ClusterAt(0).ResetClients(/*is_open=*/false);
  ClusterAt(0).CheckClients();
  ClusterAt(0).ShutDown();
  sites_[0].cluster = &world_.cluster(by);
  sites_[0].ineffective_fences.clear();
  lineage_.ReplaceSource(ClusterAt(0));
}

bool StandbyProcedure::Tamper(std::size_t site, std::int64_t what) {
  // A new cluster must stay empty, and a restored one has a procedure of its own.
  if (!lineage_.is_linked() || ClusterAt(site).plan().settings.is_deployed) {
    return false;
  }
  pb::PutRequest put;
  put.set_key(kStrayKey);
  put.set_value(absl::StrCat(world_.now().ns));
  pb::LeaseGrantRequest grant;
  grant.set_id(static_cast<std::int64_t>(kStrayLease.value));
  grant.set_ttl(1000);
  pb::AuthUserAddRequest user;
  user.set_name("stray");
  user.mutable_options()->set_no_password(true);
  may_have_stray_fence_.at(site) |= what == kTamperFence;
  return what == kTamperKey ? Call<pb::PutResponse>(site, methods::kPut.path, put).ok()
         : what == kTamperLease
             ? Call<pb::LeaseGrantResponse>(site, methods::kLeaseGrant.path, grant).ok()
         : what == kTamperUser
             ? Call<pb::AuthUserAddResponse>(site, methods::kUserAdd.path, user).ok()
             : SetStrayFence(site, true);
}

bool StandbyProcedure::SetStrayFence(std::size_t site, bool is_raised) {
  v1::FenceRequest fence;
  fence.set_fence(kStrayFence);
  fence.set_lift(!is_raised);
  pb::AlarmRequest alarm;
  alarm.set_action(is_raised ? pb::AlarmRequest::ACTIVATE : pb::AlarmRequest::DEACTIVATE);
  alarm.set_alarm(pb::CORRUPT);
  alarm.set_memberid(kStrayFence);
  return sites_.at(site).etcd_release == kNoEtcd
             ? Call<v1::SourceState>(site, methods::kStandbyFence.path, fence).ok()
             : Call<pb::AlarmResponse>(site, methods::kAlarm.path, alarm).ok();
}

// A snapshot must have each revision that either cluster had committed before the call.
void StandbyProcedure::SaveSnapshot(std::size_t site, Duration timeout) {
  if (!lineage_.is_linked()) {
    return;
  }
  if (sites_.at(1 - site).closures == 0) {
    Tamper(1 - site, kTamperKey);
  }
  const Revision committed = std::max(ModelAt(0).revision(), ModelAt(1).revision());
  const Instant deadline = admin_.environment().Now() + timeout;
  SimTransport transport(ClusterAt(site).calls(), admin_.environment(), {});
  const auto stream = transport.Open(DrawMember(site), methods::kSnapshot.path, {});
  stream->Write(pb::SnapshotRequest().SerializeAsString());
  stream->CloseWrites();
  std::string file;
  while (const std::optional<std::string> response = stream->Read(deadline)) {
    file += ParseAs<pb::SnapshotResponse>(*response).blob();
  }
  admin_.Note("Snapshot at cluster ", ClusterAt(site).number(), " returns ",
              !stream->status()        ? "no result in time"
              : stream->status()->ok() ? absl::StrCat(file.size(), " bytes")
                                       : stream->status()->text);
  if (!stream->status() || !stream->status()->ok() || lineage_.may_have_diverged()) {
    return;
  }
  namespace files = server::etcd_files;
  const Index index{
      files::ReadBigEndian(
          server::bolt::Read(file).value()[files::kMetaBucket][files::kConsistentIndex])
          .value()};
  if (index <= ModelAt(site).last_index() && ModelAt(site).RevisionAt(index) < committed) {
    Administrator::Fail("backup", "cluster ", site + 1, " has saved a snapshot at revision ",
                        ModelAt(site).RevisionAt(index), ", but revision ", committed,
                        " was committed before the call");
  }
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
      lineage_.PromotionRequested(ClusterAt(site), promote.force());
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
