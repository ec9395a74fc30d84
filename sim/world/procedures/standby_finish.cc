// The methods of StandbyProcedure that run after the faults.

#include <algorithm>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "net/proto/etcd/rpc.pb.h"
#include "server/node/datadir/recover.h"
#include "server/node/rpc/method_table.h"
#include "sim/drills/offline_drill.h"
#include "sim/faults/faults.h"
#include "sim/world/procedures/standby.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

// Whether a revision after `after` does, which etcd cannot repeat.
bool ChangesKeyTwice(const ModelStore& store, Revision after) {
  std::set<std::pair<Revision, std::string_view>> changed;
  return std::ranges::any_of(
      store.ChangesBetween(std::min(after, store.revision()), store.revision()),
      [&](const ModelStore::Change& change) {
        return !change.is_erasure && !changed.emplace(change.id.revision, change.key).second;
      });
}

// A recovery from the files of a standby or a fenced cluster must keep its mode and its link.
void CheckRecoveryKeepsMode(const Cluster& cluster) {
  if (cluster.Leader() == NodeId() || MayLoseFiles(cluster.plan())) {
    return;
  }
  const SimNode& node = cluster.node(cluster.Leader());
  const kv::Machine& machine = node.replica().machine();
  if (machine.standby().is_active() ||
      machine.applied_index() != node.replica().node().log().last_index()) {
    return;
  }
  OfflineDrill drill(node.disk(), Random(cluster.plan().seed),
                     FailureOf("recovery", "in a recovery from the files", node.id()));
  server::RecoverOptions options;
  options.data_dir = "/";
  options.new_cluster_name = "recovered";
  options.peer_address = options.client_address = "drill:2380";
  drill.Check(drill.RunCommand([&] { return server::Recover(drill.host(), options).status(); }));
  const storage::NodeFiles files = drill.Check(
      drill.LockFiles("/", {server::ClusterIdFromName(options.new_cluster_name), node.id()}));
  if (kv::Machine::FromImage(files.stored.image).value().standby().state() !=
      machine.standby().state()) {
    drill.Fail(
        "the cluster was a standby or fenced, but the recovery has changed its mode or its link");
  }
}

// Whether a cluster that is no standby still has a standby's temporary file.
bool KeepsTemporaryFile(const Cluster& cluster) {
  return !Lineage::IsStandby(cluster) &&
         std::ranges::any_of(cluster.HealthyNodes(/*only_members=*/true), [&](NodeId id) {
           return std::ranges::any_of(cluster.node(id).disk().List(), [](const std::string& name) {
             return name.starts_with("standby-");
           });
         });
}

}  // namespace

std::vector<Cluster*> StandbyProcedure::Finish() {
  is_finishing_ = true;
  world_.cluster(2).Heal();
  CheckRecoveryKeepsMode(ClusterAt(0));
  CheckRecoveryKeepsMode(ClusterAt(1));
  const auto await_tasks = [this] {
    while (!admin_.idle()) {
      world_.Step();
    }
  };
  await_tasks();
  admin_.StartTask([this] { Complete(); });
  await_tasks();
  std::vector<Cluster*> writers;
  for (std::size_t site = 0; site < sites_.size() && sites_.at(site).cluster != nullptr; ++site) {
    Cluster& cluster = ClusterAt(site);
    if (cluster.plan().settings.is_deployed) {
      continue;  // its own procedure ends it
    }
    if (is_complete_ && Lineage::IsWritable(cluster) && cluster.is_open()) {
      writers.push_back(&cluster);
    } else {
      cluster.ResetClients(/*is_open=*/false);
      cluster.CheckClients();
      cluster.ShutDown();
    }
  }
  return writers;
}

void StandbyProcedure::Require(const std::string& what, absl::FunctionRef<bool()> condition) {
  const auto is_beyond_repair = [this] {
    return std::ranges::any_of(std::span(sites_).first(2), [](const Site& site) {
      return !site.cluster->MajorityIsLeft() || site.cluster->judge().HasSeenAlteredData();
    });
  };
  const Duration bound = Seconds(60) + ClusterAt(1).SettlingBound();
  if (is_complete_ && !admin_.Await(bound, [&] { return is_beyond_repair() || condition(); })) {
    Administrator::Fail("standby", what, ", but does not within ", bound.ns / kMillion,
                        " ms without faults. ", last_result_);
  }
  is_complete_ = is_complete_ && !is_beyond_repair();
}

void StandbyProcedure::Complete() {
  is_complete_ = true;
  CheckRefusals(0);
  CheckRefusals(1);
  RepeatLastLink();
  const bool had_taken_over = Lineage::IsWritable(ClusterAt(1)) && lineage_.is_linked();
  if (is_complete_ && lineage_.is_linked() && !had_taken_over &&
      Lineage::IsWritable(ClusterAt(0)) && sites_[0].closures == 0) {
    admin_.StartTask([this] { HoldLease(0); });
  } else if (is_complete_ && had_taken_over) {
    admin_.StartTask([this] { HoldLease(1); });
  }
  Require("the procedure must end with one cluster that accepts writes",
          [this] { return Advance(); });
  if (!is_complete_) {
    return;
  }
  const std::size_t writer = Lineage::IsWritable(ClusterAt(1)) && lineage_.is_linked() ? 1 : 0;
  const bool has_switched = lineage_.is_linked() && !lineage_.may_have_diverged() &&
                            !Lineage::IsStandby(ClusterAt(1 - writer));
  if (has_switched) {
    CheckClientsCanMove(writer);
  }
  admin_.Await(Seconds(30), [this] { return admin_.environment().task_count() == 1; });
  if (world_.plan().settings.standby_epilogue == 2 && is_complete_ && has_switched &&
      sites_[0].closures + sites_[1].closures == 0 && sites_.at(writer).etcd_release == kNoEtcd) {
    VisitThirdCluster(writer);
  }
  // Few lines of a plan come after a takeover. An alarm that lifts etcd's fence may come at any later time.
  if (has_etcd() && writer == 1 && sites_[0].closures == 0) {
    RaiseAndClearAlarm();
    Require("the fence must be raised again after another alarm", [this] { return Advance(); });
  }
  while (sites_.at(writer).closures > 0) {
    SetPortsClosed(writer, false);
  }
  Require("the temporary files must be removed", [this] {
    return !KeepsTemporaryFile(ClusterAt(0)) && !KeepsTemporaryFile(ClusterAt(1));
  });
  Retire(writer);
  // A cluster that has taken over is no longer linked once its predecessor is replaced.
  if (writer == 0 && sites_[1].closures == 0 && Lineage::IsWritable(ClusterAt(1))) {
    Retire(1);
  }
}

void StandbyProcedure::Retire(std::size_t site) {
  v1::RetireRequest retire;
  retire.set_force(true);
  Require("`retire` must succeed", [&] {
    const Status status = Command(site, "Status", v1::StandbyStatusRequest());
    return status.ok() && (status->predecessors().empty() || Command(site, "Retire", retire).ok());
  });
}

// What the cluster at `site` must refuse or report. Lineage judges a command that succeeds.
void StandbyProcedure::CheckRefusals(std::size_t site) {
  const std::size_t other = 1 - site;
  const auto get_status = [this](std::size_t of) {
    return Command(of, "Status", v1::StandbyStatusRequest());
  };
  if (may_have_stray_fence_.at(other)) {
    if (sites_.at(site).etcd_release == kNoEtcd) {
      Run(FaultKind::kStandbySwitchover, site).IgnoreError();
    }
    Require("another standby must be able to lift its fence",
            [&] { return SetStrayFence(other, false); });
  }
  Require("a copy that has diverged must be reported", [&] {
    if (!lineage_.HasForkedCopy(ClusterAt(site))) {
      return true;
    }
    const Status status = get_status(site);
    Run(FaultKind::kStandbyCompare, site).IgnoreError();
    return status.ok() && !(status->divergence().empty() && status->error().empty());
  });
  if (world_.plan().settings.standby_epilogue != 0 && is_complete_ && !was_promoted_ &&
      sites_.at(other).closures == 0 && get_status(other).ok()) {
    Command(site, "Promote", v1::PromoteStandbyRequest()).IgnoreError();
  }
}

// A `follow` or `replay` that has failed during the faults must succeed now, if the manual allows it.
void StandbyProcedure::RepeatLastLink() {
  if (!last_link_.has_value() || lineage_.may_have_diverged()) {
    return;
  }
  const std::size_t site = last_link_->cluster - 1U;
  const bool is_fenced = ModelAt(site).mode() == kv::ClusterMode::kFenced;
  const bool is_empty =
      !lineage_.is_linked() && !ClusterAt(site).is_open() && sites_.at(site).closures == 0;
  const bool is_allowed =
      last_link_->kind == FaultKind::kStandbyReplay
          ? sites_[0].closures > 0 && lineage_.is_linked() && Lineage::IsWritable(ClusterAt(1)) &&
                (ModelAt(0).auth().is_enabled || !ModelAt(1).auth().is_enabled)
          : (is_fenced || is_empty) && Lineage::IsWritable(ClusterAt(1 - site)) &&
                sites_.at(1 - site).closures == 0;
  if (is_allowed) {
    Require(Describe(*last_link_) + " must succeed", [&] { return Run(*last_link_, site).ok(); });
    ClusterAt(site).SetOpen(sites_.at(site).closures == 0);
  }
}

// The new cluster takes the place of the fenced one, which keeps running.
void StandbyProcedure::VisitThirdCluster(std::size_t writer) {
  Cluster& third = *world_.AddCluster(0, world_.plan().settings);
  sites_[2] = sites_.at(1 - writer);
  Attach(1 - writer, 3, third);
  lineage_.SetPair(ClusterAt(0), ClusterAt(1));
  third.SetOpen(false);
  third.Start();
  third.Heal();
  for (const std::size_t site : {1 - writer, writer}) {
    Require("`follow` must succeed", [&] { return Run(FaultKind::kStandbyFollow, site).ok(); });
    Require("the switchover must succeed", [&] { return Advance(); });
    Require("`status` must succeed", [&] { return CheckPredecessors(site).ok(); });
  }
}

// Only the fence of a predecessor is raised again.
StandbyProcedure::Status StandbyProcedure::CheckPredecessors(std::size_t writer) {
  const Status status = Command(writer, "Status", v1::StandbyStatusRequest());
  for (const Site& site : sites_) {
    const auto is_site = [&site](const v1::StandbyStatus::Predecessor& each) {
      return each.urls(0).starts_with(absl::StrCat("http://10.", site.number, "."));
    };
    if (status.ok() && site.cluster != nullptr && &site != &sites_.at(writer) &&
        std::ranges::none_of(status->predecessors(), is_site)) {
      Administrator::Fail("standby", "cluster ", site.cluster->number(),
                          " has had the data, but is no predecessor: ", last_result_);
    }
  }
  return status;
}

bool StandbyProcedure::Advance() {
  constexpr int kUnsafeAttempts = 8;
  for (std::size_t site = has_etcd() ? 1 : 0; site < 2; ++site) {
    const Status status = Command(site, "Status", v1::StandbyStatusRequest());
    if (!status.ok()) {
      return false;
    }
    const bool is_replay = status->mode() == v1::StandbyStatus::REPLAYING ||
                           (status->mode() == v1::StandbyStatus::FENCED && status->switching());
    if (!is_replay && status->mode() != v1::StandbyStatus::SEEDING &&
        status->mode() != v1::StandbyStatus::FOLLOWING) {
      continue;
    }
    // A real obstacle must be noticed: Lineage judges a switchover that succeeds.
    if (status->switching() && random_.Chance(1, 2)) {
      Run(FaultKind::kStandbyUndo, site).IgnoreError();
      return false;
    }
    if (Run(FaultKind::kStandbySwitchover, site).ok() || FindObstacle(site) == nullptr) {
      return false;
    }
    // A standby that is not ready yet has had no occasion to notice the obstacle.
    if (!is_replay && HasUnsafeAlarms() && ++unsafe_attempts_ < kUnsafeAttempts) {
      admin_.RunFor(Seconds(1));
      return false;
    }
    admin_.Note("the operator gives up, because ", FindObstacle(site));
    if (is_replay) {
      Run(status->switching() ? FaultKind::kStandbyUndo : FaultKind::kStandbyStopReplay, site)
          .IgnoreError();
      return false;
    }
    if (status->switching()) {
      // An undo needs the source.
      is_complete_ = !lineage_.may_have_diverged() && sites_.at(1 - site).closures == 0;
      Run(FaultKind::kStandbyUndo, site).IgnoreError();
      return !is_complete_;
    }
  }
  const int writers =
      (Lineage::IsWritable(ClusterAt(0)) ? 1 : 0) + (Lineage::IsWritable(ClusterAt(1)) ? 1 : 0);
  // Each of two promotions may have fenced the other cluster. A guard cannot fence an etcd that it does not reach, or
  // that would lose its permission checks, and must not fence a restored cluster at its predecessor's addresses.
  const bool is_source_restored = ClusterAt(0).plan().settings.is_deployed;
  if (writers != 1 && lineage_.is_linked() &&
      (writers == 0 ? was_promoted_ || lineage_.may_have_diverged()
                    : sites_[0].closures + sites_[1].closures > 0 || HasUnsafeAlarms() ||
                          (was_promoted_ && is_source_restored))) {
    is_complete_ = false;
  }
  return writers == 1 || !lineage_.is_linked() || !is_complete_;
}

bool StandbyProcedure::HasUnsafeAlarms() const {
  // The version of a member that is down is unknown.
  const bool has_all_members = std::ranges::all_of(
      ClusterAt(0).judge().committed_membership().members, [this](const auto& member) {
        const SimNode* const node = FindNode(ClusterAt(0).nodes(), member.first);
        return node != nullptr && node->running();
      });
  return ModelAt(0).auth().is_enabled &&
         (sites_[0].etcd_release == kEtcd3516 ||
          (sites_[0].etcd_release == kEtcd3536 && !has_all_members));
}

const char* StandbyProcedure::FindObstacle(std::size_t site) const {
  const Reference& own = ModelAt(site);
  const Reference& other = ModelAt(1 - site);
  if (lineage_.may_have_diverged()) {
    return "a promotion, a restore or a lost fence may have forked the history";
  }
  if (Lineage::IsStandby(ClusterAt(site))) {
    return HasUnsafeAlarms()                  ? "the fence would turn off etcd's permission checks"
           : sites_.at(1 - site).closures > 0 ? "the source's ports are closed"
           : Lineage::IsStandby(ClusterAt(1 - site)) ? "the source is a standby too"
                                                     : nullptr;
  }
  return !lineage_.is_linked()                        ? "etcd was never the source"
         : own.store().compacted() > other.revision() ? "the history that etcd lacks is compacted"
         : ChangesKeyTwice(own.store(), other.revision()) ? "a revision changes a key twice"
         : !HaveSameUsers(own.auth(), other.auth())       ? "etcd has other users"
         : HasUnsafeAlarms()       ? "the fence would turn off etcd's permission checks"
         : sites_[0].closures == 0 ? "clients can reach etcd"
                                   : nullptr;
}

// A client that does not move keeps its lease for as long as its cluster confirms keep-alives.
void StandbyProcedure::HoldLease(std::size_t site) {
  constexpr std::int64_t kLease = 999'999'999'999;
  constexpr std::int64_t kTtlSeconds = 4;
  constexpr char kKey[] = "k-held";
  pb::LeaseGrantRequest grant;
  grant.set_id(kLease);
  grant.set_ttl(kTtlSeconds);
  pb::PutRequest put;
  put.set_key(kKey);
  put.set_lease(kLease);
  pb::LeaseKeepAliveRequest keep_alive;
  keep_alive.set_id(kLease);
  const SimTime began = world_.now();
  if (lineage_.may_have_diverged() ||
      !Call<pb::LeaseGrantResponse>(site, methods::kLeaseGrant.path, grant).ok() ||
      !Call<pb::PutResponse>(site, methods::kPut.path, put).ok()) {
    return;
  }
  for (SimTime sent = began; sent < began + Seconds(3 * kTtlSeconds);
       admin_.RunFor(Milliseconds(500))) {
    sent = world_.now();
    const auto response =
        Call<pb::LeaseKeepAliveResponse>(site, methods::kLeaseKeepAlive.path, keep_alive);
    if (!response.ok() || response->ttl() == 0) {
      return;
    }
    const Cluster& other = ClusterAt(1 - site);
    const auto& expiries = ModelAt(1 - site).expiries();
    if (std::ranges::any_of(
            expiries, [](const Reference::Expiry& each) { return each.id.value == kLease; }) &&
        ClusterAt(site).causes().IsFaultFree(sent - began, sent) &&
        ClusterAt(1 - site).causes().IsFaultFree(sent - began, sent)) {
      Administrator::Fail("standby", "a lease has expired in cluster ", other.number(),
                          ", but cluster ", ClusterAt(site).number(), " still renews it");
    }
  }
}

void StandbyProcedure::CheckClientsCanMove(std::size_t to) {
  // Patroni takes a lower term under the same cluster ID for a stale member.
  std::array<pb::ResponseHeader, 2> headers;
  for (const std::size_t site : {1 - to, to}) {
    Require("each cluster must report its status", [&] {
      const auto status =
          Call<pb::StatusResponse>(site, methods::kStatus.path, pb::StatusRequest());
      headers.at(site) = status.value_or(pb::StatusResponse()).header();
      return status.ok();
    });
  }
  if (is_complete_ && headers[0].cluster_id() == headers[1].cluster_id() &&
      headers.at(to).raft_term() < headers.at(1 - to).raft_term()) {
    Administrator::Fail("standby", "cluster ", to + 1, " has taken over in term ",
                        headers.at(to).raft_term(), ", but clients have seen term ",
                        headers.at(1 - to).raft_term(), " under the same cluster ID");
  }
  // A client that goes back to etcd logs in again only if its token is refused.
  pb::AuthUserAddRequest user;
  user.set_name("mover");
  user.set_password("secret");
  pb::AuthenticateRequest login;
  login.set_name(user.name());
  login.set_password(user.password());
  if (!has_etcd() || to != 1 ||
      !Call<pb::AuthUserAddResponse>(1, methods::kUserAdd.path, user).ok()) {
    return;
  }
  if (const auto token = Call<pb::AuthenticateResponse>(1, methods::kAuthenticate.path, login);
      token.ok() && EtcdAwaitsToken(token->token())) {
    Administrator::Fail("standby", "etcd would not refuse the token ", token->token(),
                        " until it has applied that index");
  }
}

}  // namespace lockstep::sim
