// An operator follows docs/operate/standby.md, and is interrupted at any step. The ledger and the clients check what
// holds at all times; this file checks that the next step always works once the faults have ended.

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "core/raft/node.h"
#include "net/proto/standby.pb.h"
#include "sim/base/pick.h"
#include "sim/drills/drills.h"
#include "sim/drills/switchover/clients.h"
#include "sim/drills/switchover/two_clusters.h"

namespace lockstep::sim {
namespace {

// How long a step may take without faults.
constexpr Duration kStandbyStepTime = Seconds(60);

TwoClusters::Shape DrawShape(Random random) {
  const auto members = [&random] { return static_cast<std::size_t>(Pick(random, {1, 3})); };
  return {.members = {members(), members()},
          .has_etcd = random.Chance(1, 2),
          .has_clock_faults = random.Chance(1, 8),
          .watch_delay = Milliseconds(random.Chance(1, 2) ? random.Between(1, 250) : 0)};
}

class SwitchoverDrill {
 public:
  SwitchoverDrill(const Plan& plan, const Random& random)
      : random_(random.Child(0)), clusters_(DrawShape(random.Child(1)), plan, random.Child(2)) {}

  std::string Run() {
    const TwoClusters::Shape& shape = clusters_.shape();
    clusters_.Note(shape.members[0], " members of ", shape.has_etcd ? "etcd" : "Lockstep",
                   ", and a standby of ", shape.members[1]);
    Require("the source must serve", [&] { return clusters_.Put(clusters_.Node(0), "v"); });
    if (random_.Chance(1, 2)) {
      clusters_.RunFor(Seconds(1));
      clusters_.EnableAuth(clusters_.Node(0));
    }
    clients_.emplace(&clusters_, random_.Child(0));
    clusters_.RunFor(Milliseconds(random_.Between(0, 2000)));
    const std::int64_t ending = Pick(random_, {0, 0, 0, 1, 2});
    Follow(1);
    if (ending == 1) {
      LoseSource();
    } else if (ending == 2) {
      RestoreSource();
    } else {
      SwitchOver(/*at=*/1, /*to=*/1);
      shape.has_etcd ? ReturnToEtcd() : ReturnToLockstep();
      clients_->CheckHistory();
    }
    return clusters_.steps();
  }

 private:
  using Status = absl::StatusOr<v1::StandbyStatus>;

  // Calls the site's leader, as far as there is one. During faults, the operator may be interrupted at any time.
  Status Command(Site site, const char* method,
                 const google::protobuf::MessageLite& request = v1::StandbyStatusRequest()) {
    const SimNode* target = &clusters_.AnyMember(site, random_);
    for (const SimNode* const node : clusters_.Members(site)) {
      const bool leads = node->running() && RaftOf(*node).role() == Role::kLeader;
      target = leads && random_.Chance(7, 8) ? node : target;
    }
    const bool is_interrupted = clusters_.has_faults() && random_.Chance(1, 2);
    const Duration patience =
        is_interrupted ? Microseconds(random_.Between(1, 60'000)) : Seconds(20);
    last_ = clusters_.Call<v1::StandbyStatus>(
        target->addresses().client, absl::StrCat("/lockstep.v1.Standby/", method), request,
        {.deadline = clusters_.environment().Now() + patience});
    return last_;
  }

  void Require(const char* what, absl::FunctionRef<bool()> condition) {
    if (!clusters_.Await(kStandbyStepTime, condition)) {
      const std::string last = last_.ok() ? last_->ShortDebugString() : last_.status().ToString();
      const Status status = Command(1, "Status");
      clusters_.Fail("standby", what,
                     ", but does not within a minute without faults. The last command returned ",
                     last, ". The status of cluster 1 is ",
                     status.ok() ? status->ShortDebugString() : "unknown");
    }
  }

  static v1::LinkRequest LinkTo(const std::vector<std::string>& addresses) {
    v1::LinkRequest request;
    for (const std::string& address : addresses) {
      request.add_urls("http://" + address);
    }
    return request;
  }

  // Whether the copy that `site` runs has caught up. Only a divergence that `may_diverge` explains ends the wait too.
  bool HasCaughtUp(Site site, bool may_diverge = false) {
    const Status status = Command(site, "Status");
    if (status.ok() && !status->divergence().empty() && !may_diverge) {
      clusters_.Fail("standby", "cluster ", site,
                     " reports a divergence, but there is none: ", status->divergence());
    }
    return status.ok() && (status->has_caught_up() || !status->divergence().empty());
  }

  void BeginSomeFaults() {
    if (random_.Chance(3, 4)) {
      clusters_.BeginFaults(Milliseconds(random_.Between(1000, 12'000)));
    }
  }

  void Follow(Site standby) {
    clusters_.Note("cluster ", standby, " follows");
    BeginSomeFaults();
    const v1::LinkRequest request = LinkTo(clusters_.Addresses(1 - standby));
    bool follows = false;
    while (clusters_.has_faults()) {
      follows = follows || Command(standby, "Follow", request).ok();
      clusters_.RunFor(Milliseconds(random_.Between(1, 1000)));
      clients_->limits.only_site = follows ? std::nullopt : clients_->limits.only_site;
    }
    clusters_.EndFaults();
    Require("`follow` must succeed",
            [&] { return follows = follows || Command(standby, "Follow", request).ok(); });
    clients_->limits.only_site.reset();
    Require("the standby must catch up", [&] { return HasCaughtUp(standby); });
  }

  bool TrySwitchover(Site at, Site to) {
    if (!is_replaying_) {
      clusters_.ledger().AllowSuccessor(to);
      clients_->limits.etcd_may_be_stale = clusters_.shape().has_etcd;
    }
    v1::SwitchoverRequest request;
    const bool is_short = clusters_.has_faults() && random_.Chance(1, 3);
    request.set_fence_timeout_ns(
        (is_short ? Microseconds(random_.Between(1, 40'000)) : Seconds(5)).ns);
    return Command(at, "Switchover", request).ok();
  }

  // Runs the command at site `at`. Returns false if a replay has diverged.
  bool SwitchOver(Site at, Site to) {
    clusters_.Note("switch to cluster ", to);
    const SimTime began = clusters_.now();
    BeginSomeFaults();
    may_diverge_ = may_diverge_ || (is_replaying_ && clusters_.has_faults());
    bool is_done = false;
    while (clusters_.has_faults() && !is_done) {
      clusters_.RunFor(Milliseconds(random_.Between(1, 1500)));
      if (random_.Chance(1, 4)) {
        Command(at, random_.Chance(2, 3) ? "UndoSwitchover" : "Compare").IgnoreError();
      } else {
        is_done = TrySwitchover(at, to);
      }
    }
    if (is_done) {
      MoveClients(to);
    }
    clusters_.EndFaults();
    // A switchover is refused for as long as users keep changing.
    clients_->limits.changes_users = false;
    // A replay makes one revision at a time, so the manual has the operator wait for fewer writes.
    clients_->limits.is_slow = is_replaying_;
    if (!is_done && random_.Chance(1, 2)) {
      Undo(at, to);
    }
    Require("the switchover must finish", [&] {
      is_done = is_done || TrySwitchover(at, to);
      return is_done || (HasCaughtUp(at, may_diverge_) && !last_->divergence().empty());
    });
    if (is_done) {
      MoveClients(to);
      CheckActive(to, began);
    }
    return is_done;
  }

  void MoveClients(Site to) {
    clusters_.ledger().SetAuthor(to);
    if (std::exchange(is_replaying_, false)) {
      clusters_.ledger().Ignore(0, false);
      clients_->limits = {.only_site = std::nullopt, .changes_users = false};
    }
  }

  void Undo(Site at, Site to) {
    clusters_.Note("undo");
    bool has_finished = false;
    Require("`switchover --undo` must succeed", [&] {
      const Status undone = Command(at, "UndoSwitchover");
      has_finished = absl::StrContains(undone.status().message(), "has finished");
      return undone.ok() || has_finished;
    });
    if (!has_finished) {
      RequireWrites(1 - to);
    }
  }

  void RequireWrites(Site site) {
    Require("the active cluster must accept writes",
            [&, now = clusters_.now()] { return clients_->HasWritten(site, now); });
  }

  void CheckActive(Site site, SimTime abandoned_before) {
    RequireWrites(site);
    Require("the watcher must resume",
            [&, last = clusters_.ledger().last()] { return clients_->watched() >= last; });
    if (!clusters_.shape().has_etcd || site == 1) {
      Require("abandoned leases must expire", [&] {
        const SimNode* const node = clusters_.Newest(site);
        return node != nullptr && !clients_->HasAbandonedKey(*node, abandoned_before);
      });
    }
    Require("the active cluster must run", [&] { return clusters_.Newest(site) != nullptr; });
    clusters_.ledger().CheckKeys(*clusters_.Newest(site));
    clients_->CheckRoles(*clusters_.Newest(site));
  }

  void ReturnToLockstep() {
    clients_->limits.changes_users = true;
    Follow(0);
    SwitchOver(/*at=*/0, /*to=*/0);
  }

  // etcd cannot be kept from expiring a lease while the replay is down, so a fault may end the replay.
  void ReturnToEtcd() {
    clients_->limits.only_site = 1;
    clients_->limits.compacts = false;
    clients_->AwaitRequests();
    clusters_.Note("replay");
    clusters_.ledger().Ignore(0, true);
    is_replaying_ = true;
    const bool has_history =
        clusters_.Newest(1)->replica().machine().store().history().compacted() <=
        clusters_.Newest(0)->replica().machine().revision();
    const bool has_same_users = clusters_.Newest(1)->replica().machine().auth().state() ==
                                clusters_.Newest(0)->replica().machine().auth().state();
    const v1::LinkRequest request = LinkTo(clusters_.MoveToOtherPorts(0));
    Require("`replay` must succeed", [&] { return Command(1, "Replay", request).ok(); });
    Require("the replay must catch up, or pause for the users", [&] {
      return HasCaughtUp(1, !has_history) || (!has_same_users && last_.ok() &&
                                              absl::StrContains(last_->error(), "users and roles"));
    });
    if (!has_history || !has_same_users) {
      clusters_.Note("etcd cannot take over");
      if (TrySwitchover(1, 0) && !has_history) {
        clusters_.Fail(
            "standby",
            "a switchover to etcd has succeeded, although the history for it is compacted");
      }
      if (!last_.ok()) {
        RequireWrites(1);
      }
    } else if (!SwitchOver(/*at=*/1, /*to=*/0)) {
      clusters_.Note("the replay has diverged");
      Undo(1, 0);
      RequireFenced(0);
    }
  }

  void LoseSource() {
    clusters_.Note("lose the source; promote");
    Require("the standby must be able to take over", [&] {
      return Command(1, "Status").ok() && last_->mode() == v1::StandbyStatus::FOLLOWING &&
             last_->lag_ns() < Seconds(1).ns;
    });
    // A member that a disk fault has stopped may not have restarted yet.
    Require("the source must run", [&] { return clusters_.Newest(0) != nullptr; });
    clients_->limits.compacts = false;
    if (Command(1, "Promote", v1::PromoteStandbyRequest()).ok()) {
      clusters_.Fail("standby", "a standby was promoted, although its source responds");
    }
    clients_->AwaitRequests();
    clusters_.Separate(true);
    clients_->limits.only_site = 0;
    clusters_.RunFor(Milliseconds(random_.Between(0, 3000)));
    clusters_.KillAll(0);
    clients_->limits.only_site = 1;
    clients_->ExpectLostWrites();
    // Longer than any TTL: the standby must neither expire a lease nor take over by itself.
    clusters_.RunFor(Seconds(10));
    clusters_.ledger().Ignore(1, true);
    Require("`promote` must succeed",
            [&] { return Command(1, "Promote", v1::PromoteStandbyRequest()).ok(); });
    const Revision revision = PutAt(1, "promoted-", 1);
    if (revision <= clusters_.ledger().last().Next()) {
      clusters_.Fail("standby", "a promoted standby has made revision ", revision.value,
                     ", but its source had reached ", clusters_.ledger().last().value);
    }
    clusters_.RunFor(Seconds(1));  // for the watcher
    clusters_.Note("the source returns");
    clusters_.ledger().Ignore(0, true);
    clusters_.Separate(false);
    clusters_.StartAll(0);
    RequireFenced(0);
  }

  void RequireFenced(Site site) {
    Require("the predecessor must be fenced", [&] {
      const SimNode* const node = clusters_.Newest(site);
      return node != nullptr && !node->replica().machine().LetsLeasesExpire();
    });
  }

  // Returns the revision of the last one.
  Revision PutAt(Site site, const char* prefix, std::int64_t count) {
    Revision revision;
    Require("the active cluster must accept writes", [&] {
      for (const SimNode* const node : clusters_.Members(site)) {
        for (Revision made = {1}; count > 0 && made != Revision() && node->running();
             count -= made == Revision() ? 0 : 1) {
          made = clusters_.PutAsMember(*node, absl::StrCat(prefix, count), "v");
          revision = std::max(revision, made);
        }
      }
      return count == 0;
    });
    return revision;
  }

  // The source goes back to a copy of its disks, and reuses revisions that the standby has.
  void RestoreSource() {
    clusters_.Note("restore the source");
    clients_->CheckHistory();
    clients_->Stop();
    clusters_.KillAll(0);
    std::vector<Disk> copies(clusters_.Members(0).size());
    for (std::size_t i = 0; i < copies.size(); ++i) {
      copies[i].CopyFilesOf(clusters_.Node(i).disk());
    }
    clusters_.StartAll(0);
    const Revision lost = PutAt(0, "lost-", 5);
    Require("the standby must catch up",
            [&] { return clusters_.Newest(1)->replica().machine().revision() >= lost; });
    clusters_.Separate(true);
    clusters_.KillAll(0);
    // No message outlasts a restore of the disks. A heartbeat would carry a digest of the lost writes.
    clusters_.AwaitMessages();
    clusters_.ledger().Ignore(0, true);
    for (std::size_t i = 0; i < copies.size(); ++i) {
      clusters_.Node(i).disk().RevertTo(copies[i]);
    }
    clusters_.StartAll(0);
    const Revision forked = PutAt(0, "forked-", Pick(random_, {1, 20, 20}));
    if (random_.Chance(1, 3)) {
      clusters_.Execute(*clusters_.Newest(0), kv::Compact{forked});
    }
    clusters_.Separate(false);
    Require("the standby must report the divergence",
            [&] { return Command(1, "Status").ok() && !last_->divergence().empty(); });
    if (TrySwitchover(1, 1)) {
      clusters_.Fail("standby", "a switchover has succeeded, although the two clusters differ");
    }
    clusters_.ledger().CheckKeys(*clusters_.Newest(1));
    PutAt(0, "unfenced-", 1);
  }

  Random random_;
  TwoClusters clusters_;
  std::optional<MovingClients> clients_;
  Status last_ = v1::StandbyStatus();
  bool is_replaying_ = false;
  bool may_diverge_ = false;
};

}  // namespace

std::string RunSwitchoverDrill(const Plan& plan, Random random) {
  return SwitchoverDrill(plan, random).Run();
}

}  // namespace lockstep::sim
