// Runs `lockstepctl doctor`, and compares its findings with the true state of the cluster.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/raft/node.h"
#include "server/node/base/contact.h"
#include "server/node/base/health_rules.h"
#include "server/tools/ctl/doctor/doctor.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

namespace ctl = server::ctl;
namespace findings = ctl::findings;

// Blocks unary calls to one address.
class Firewall final : public net::StreamingTransport {
 public:
  Firewall(net::StreamingTransport& transport, std::string blocked)
      : transport_(transport), blocked_(std::move(blocked)) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    return transport_.Call(address == blocked_ ? "blocked:1" : address, method, request,
                           parameters);
  }
  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override {
    return transport_.Open(address, method, parameters);
  }
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override {
    return transport_.LookUp(service, domain, timeout);
  }

 private:
  net::StreamingTransport& transport_;
  const std::string blocked_;
};

class DoctorCheck {
 public:
  explicit DoctorCheck(User& user)
      : user_(user),
        judge_(user.world.judge),
        start_(user.Begin(user.DrawMember())),
        membership_(judge_.committed_membership()),
        terms_led_(judge_.terms_led()),
        committed_(judge_.canonical().last_index()) {
    for (const std::unique_ptr<SimNode>& node : user.world.nodes) {
      if (!node->has_process()) {
        down_at_start_.emplace(node->id(), node->restart_count());
      }
      if (node->running()) {
        had_leader_ = had_leader_ || node->replica().node().role() == Role::kLeader;
      }
    }
    if (const NodeId other = user.DrawMember(); other != start_.member && user.OneIn(3)) {
      blocked_ = user.node(other).id();
    }
  }

  void Run() {
    net::ClientOptions options;
    options.endpoints = {user_.node(start_.member).addresses().client.ToString()};
    options.attempt_timeout = options.connect_timeout = user_.election_timeout() * 4;
    const std::unique_ptr<net::Client> client =
        *net::Client::Create(options, &user_.process,
                             std::make_shared<Firewall>(
                                 user_.transport, blocked_ == NodeId() ? "" : AddressOf(blocked_)));
    diagnosis_ = ctl::Examine(*client, options.endpoints, user_.election_timeout() * 32);
    client->Shutdown();

    if (!user_.process.alive() || judge_.WasAnother() || judge_.promises_are_void()) {
      return;
    }
    // RunTask() ignores this once a member's data was altered.
    Expect(!Has(findings::kDigestMismatch), "the replicas are consistent");
    if (diagnosis_.survey.View() != nullptr && SawCommittedMembership()) {
      CheckDownMembersAreReported();
      CheckBrokenLinksAreReported();
      CheckLagIsReported();
    }
    CheckLostQuorumIsReported();
    if (IsSettled()) {
      CheckSettledCluster();
    }
  }

 private:
  const SimNode* Find(NodeId id) const { return FindNode(user_.world.nodes, id); }
  std::string AddressOf(NodeId id) const { return Find(id)->addresses().client.ToString(); }

  bool Has(const ctl::FindingKind& kind, NodeId node = {}) const {
    return std::ranges::any_of(diagnosis_.findings, [&](const ctl::Finding& each) {
      return each.kind == &kind && (node == NodeId() || each.node == node.value);
    });
  }

  void Expect(bool holds, const std::string& truth) const {
    if (holds) {
      return;
    }
    std::string reported;
    for (const ctl::Finding& finding : diagnosis_.findings) {
      absl::StrAppend(&reported, " [", finding.kind->name, ": ", finding.message, "]");
    }
    user_.Fail("health-report",
               absl::StrCat("ran doctor at node ", start_.member.value, ": ", truth,
                            ", but it reported", reported.empty() ? " nothing" : reported));
  }

  bool WasDownThroughout(NodeId id) const {
    return Find(id) != nullptr && !Find(id)->has_process() &&
           down_at_start_.contains({id, Find(id)->restart_count()});
  }

  // A member may have a stale list, or one that is not committed.
  bool SawCommittedMembership() const {
    const v1::StatusResponse& view = *diagnosis_.survey.View();
    return membership_ == judge_.committed_membership() && !membership_.IsJoint() &&
           std::cmp_equal(view.members_size(), membership_.members.size()) &&
           std::ranges::all_of(view.members(), [this](const v1::Member& seen) {
             const raft::Member* const member = membership_.Find({seen.node_id()});
             return member != nullptr && member->voter == (seen.standing() == v1::Member::VOTER);
           });
  }

  void CheckDownMembersAreReported() const {
    for (const auto& [id, member] : membership_.members) {
      if (WasDownThroughout(id)) {
        // A leader with a slow clock or delayed messages may still consider the node reachable.
        Expect(Has(findings::kMemberUnreachable, id) || Has(findings::kClientPortUnreachable, id),
               absl::StrCat("node ", id.value, " was down throughout"));
      }
    }
  }

  // Links change while doctor runs, so this compares with the connections that each follower reported.
  void CheckBrokenLinksAreReported() const {
    const v1::StatusResponse& view = *diagnosis_.survey.View();
    for (const v1::StatusResponse* const status : diagnosis_.survey.MemberStatuses()) {
      if (view.role() != v1::LEADER || status->role() == v1::LEADER ||
          status->leader_id() != view.node_id()) {
        continue;
      }
      const NodeId from{status->node_id()};
      for (const v1::Member& member : status->members()) {
        const NodeId to{member.node_id()};
        if (to != from && member.reached_at().empty() && membership_.Find(to) != nullptr) {
          Expect(Has(findings::kPeerLinkDown, from) || Has(findings::kMemberPartitioned, from) ||
                     Has(findings::kMemberPartitioned, to) || Has(findings::kMemberUnreachable, to),
                 absl::StrCat("node ", from.value, " had no connection to node ", to.value));
        }
      }
    }
  }

  // sim/check/liveness/health.cc compares the leader's reports with the members' logs.
  void CheckLagIsReported() const {
    const v1::StatusResponse& view = *diagnosis_.survey.View();
    for (const v1::PeerStatus& peer : view.peers()) {
      const NodeId id{peer.node_id()};
      if (!peer.lagging()) {
        continue;
      }
      Expect(Has(findings::kMemberLagging, id) || Has(findings::kMemberUnreachable, id) ||
                 Has(findings::kMemberPartitioned, id) || Has(findings::kDiskStalled, id),
             absl::StrCat("node ", id.value, " lags"));
      Expect(!membership_.IsVoter(id) || Voters() > 4 || Has(findings::kNoFaultTolerance) ||
                 Has(findings::kQuorumLost),
             absl::StrCat("no voter may fail while node ", id.value, " lags"));
    }
  }

  void CheckLostQuorumIsReported() const {
    for (const v1::StatusResponse* const status : diagnosis_.survey.MemberStatuses()) {
      const std::uint64_t named = status->leader_id();
      if (named != 0 && diagnosis_.survey.StatusOf(named) == nullptr &&
          !WasDownThroughout({named})) {
        return;  // doctor cannot know that this node has stopped leading
      }
    }
    if (!had_leader_ && terms_led_ == judge_.terms_led()) {
      Expect(Has(findings::kQuorumLost) || Has(findings::kClusterUnreachable),
             "the cluster had no leader throughout");
    }
  }

  bool IsSettled() const {
    const auto is_at_its_address = [this](const auto& each) {
      return Find(each.first) != nullptr && !Find(each.first)->has_moved() &&
             server::ClientAddressIn(each.second.client_address) == AddressOf(each.first);
    };
    const auto agrees = [this](const auto& each) {
      return Find(each.first)->replica().node().membership().membership == membership_;
    };
    const auto& members = membership_.members;
    return membership_ == judge_.committed_membership() && !membership_.IsJoint() &&
           terms_led_ == judge_.terms_led() &&
           !user_.world.causes.TouchedAny(Cause::kOverload, SimTime()) &&
           std::ranges::all_of(members, is_at_its_address) && user_.MustProgress(start_) &&
           user_.world.liveness.targets().size() == members.size() &&
           std::ranges::all_of(members, agrees);
  }

  // Whether the plan gives a settled cluster cause for this finding.
  bool HasCause(const ctl::Finding& finding) const {
    const Settings& settings = user_.settings();
    const ctl::FindingKind* const kind = finding.kind;
    if (kind == &findings::kClientPortUnreachable) {
      return blocked_ != NodeId() && finding.node == blocked_.value;
    }
    if (kind == &findings::kNoFaultTolerance) {
      return Voters() == 2;
    }
    if (kind == &findings::kMemberLagging) {
      return judge_.canonical().last_index() != committed_ ||
             Find({finding.node})->replica().machine().applied_index() < committed_;
    }
    if (kind == &findings::kSlowDisk || kind == &findings::kDiskStalled) {
      const SimNode& node = *Find({finding.node});
      return node.IsTouchedBy(Cause::kDelay, node.now() - SimTime());
    }
    if (kind == &findings::kDiskFilling || kind == &findings::kQuotaFilling ||
        kind == &findings::kMemoryFilling || kind == &findings::kNoSpace) {
      const SimNode& node = *Find({finding.node});
      return node.config().data_bytes_max != 0 || node.config().index_bytes_max != 0 ||
             node.disk().room() < 4 * node.config().disk_reserve_bytes;
    }
    if (kind == &findings::kNoSnapshotSpace) {
      return Find({finding.node})->disk().room() != Disk::kPlenty;  // a fault limits the disk
    }
    if (kind == &findings::kSettingMismatch) {
      return settings.own_limits != 0 || settings.lease_reads == 2 || settings.upgrade != 0;
    }
    if (kind == &findings::kPeerAuthMissing) {
      return settings.auth == 2;
    }
    if (kind == &findings::kFailedLogins) {
      return settings.auth != 0;
    }
    if (kind == &findings::kAlarmRaised) {
      return std::ranges::any_of(judge_.reference().auth_history(),
                                 [](const auto& each) { return !each.second.alarms.empty(); });
    }
    if (kind == &findings::kBackupFailing || kind == &findings::kBackupOverdue) {
      // A finding lasts until the next backup.
      const SimNode& node = *Find({finding.node});
      return node.IsTouchedBy(Cause::kFault,
                              node.now() - start_.time + node.flags().backup_interval * 2) ||
             node.disk().room() != Disk::kPlenty;
    }
    // A member remembers a node of another cluster for a minute.
    return kind == &findings::kMemberTrouble;
  }

  std::int64_t Voters() const {
    return std::ranges::count_if(membership_.members,
                                 [](const auto& each) { return each.second.voter; });
  }

  void CheckSettledCluster() const {
    for (const ctl::Finding& finding : diagnosis_.findings) {
      Expect(HasCause(finding),
             absl::StrCat("the cluster is healthy and has no cause for ", finding.kind->name));
    }
    Expect(Voters() != 2 || Has(findings::kNoFaultTolerance), "two voters tolerate no failure");
    const v1::StatusResponse* const view = diagnosis_.survey.View();
    if (user_.settings().auth == 2 && view != nullptr && !view->replaying() &&
        membership_.Find({view->node_id()}) != nullptr) {
      const kv::Machine& machine = Find({view->node_id()})->replica().machine();
      Expect(Has(findings::kPeerAuthMissing) || !machine.auth().is_enabled() ||
                 machine.applied_index().value != view->applied_index(),
             "authentication is enabled without peer certificates");
    }
    if (membership_.Find(blocked_) != nullptr) {
      Expect(Has(findings::kClientPortUnreachable, blocked_),
             absl::StrCat("the client port of node ", blocked_.value, " is blocked"));
    }
  }

  User& user_;
  const Judge& judge_;
  // The state of the cluster when doctor started.
  const CallStart start_;
  const raft::Membership membership_;
  const std::size_t terms_led_;
  const Index committed_;
  std::set<std::pair<NodeId, std::uint32_t>> down_at_start_;  // with their restart counts
  bool had_leader_ = false;

  NodeId blocked_;  // 0: none
  ctl::Diagnosis diagnosis_;
};

}  // namespace

void RunDoctor(User& user) { DoctorCheck(user).Run(); }

}  // namespace lockstep::sim
