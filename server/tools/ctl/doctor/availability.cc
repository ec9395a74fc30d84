// Findings about the quorum, and about members that are unreachable or lag. A survey holds the status of all members at
// one time.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/node/base/health_rules.h"
#include "server/tools/ctl/doctor/doctor.h"

namespace lockstep::server::ctl {
namespace {

constexpr char kRestoreQuorum[] =
    "Start the stopped members, and check the network between the peer addresses. Only if a "
    "majority is lost permanently, and not merely cut off, run 'lockstepctl recover' on a survivor "
    "(disaster-recovery.md).";

constexpr char kAwaitCatchUp[] =
    "Stop no other member until it has caught up: watch APPLIED in 'lockstepctl status --cluster'. "
    "If the gap does not shrink, check its disk, and the bandwidth and MTU of its peer links.";

constexpr char kUnblockLeader[] =
    "The members are connected, but entries do not replicate. Stop the leader, so that the others "
    "elect a new one, and check the MTU and bandwidth of its peer links. If they stay stuck too, "
    "start it again, and check their links and disks.";

// Returns the end of a sentence on how to join. `replaced` is 0 for an additional member.
std::string JoinFlags(std::uint64_t replaced) {
  return absl::StrCat("an empty data directory and the flags '--join ADDRESS",
                      replaced == 0 ? "" : absl::StrCat(" --join-replaces ", replaced),
                      "' (members.md).");
}

constexpr char kCheckCertificates[] =
    "It is running, but TLS handshakes fail. Run 'lockstepd --check-config' with its settings, and "
    "compare the certificates and CA files of both sides (security.md).";

// Returns a sentence to append to a message, or "" if `from` reports no error for that link.
std::string DescribeLinkError(const v1::StatusResponse& from, std::uint64_t to) {
  const v1::Member* const member = FindMember(from, to);
  return member == nullptr || member->link_error().empty()
             ? ""
             : absl::StrCat(". Link from node ", from.node_id(), " to node ", to, ": ",
                            member->link_error());
}

Finding NoEndpointResponded(const Survey& survey) {
  const std::string reasons =
      absl::StrJoin(survey.responses, "; ", [](std::string* text, const EndpointStatus& response) {
        absl::StrAppend(text, response.endpoint, ": ", response.reason);
      });
  const auto any = [&survey](bool EndpointStatus::*flag) {
    return std::any_of(survey.responses.begin(), survey.responses.end(),
                       [flag](const EndpointStatus& response) { return response.*flag; });
  };
  if (any(&EndpointStatus::lacks_leader)) {
    return {
        &findings::kQuorumLost, 0,
        absl::StrCat("the login needs a leader, and no endpoint has one (", reasons, ")"),
        absl::StrCat("Pass all members in --endpoints, or use a client certificate, which needs "
                     "no leader unless the member has crashed. ",
                     kRestoreQuorum)};
  }
  return {
      &findings::kClusterUnreachable, 0,
      absl::StrCat("no endpoint returned its status (", reasons, ")"),
      any(&EndpointStatus::is_denied)
          ? "Pass valid credentials with --user or --cert."
          : "Check that lockstepd runs there, and check --endpoints, --user and the TLS flags."};
}

class Availability {
 public:
  // REQUIRES: at least one endpoint responded in `latest`.
  Availability(const Survey& first, const Survey& latest)
      : first_(first), latest_(latest), view_(*latest.View()), leader_(FindLeader()) {}

  Findings Check() && {
    for (const v1::Member& member : view_.members()) {
      CheckMember(member);
    }
    CheckQuorum();
    for (const v1::StatusResponse* const status : latest_.MemberStatuses()) {
      CheckPeerLinks(*status);
    }
    for (const EndpointStatus& response : latest_.responses) {
      CheckEndpoint(response);
    }
    return std::move(found_);
  }

 private:
  bool LeaderResponded() const { return view_.role() == v1::LEADER; }

  // Whether the leader reaches all members, and yet can commit nothing.
  bool IsLeaderBlocked() const {
    return LeaderResponded() && view_.lagging() && UnreachableMembers(view_).empty() &&
           CountVoters(view_, UnavailableMembers(view_)).fault_tolerance() < 0;
  }

  // Returns the leader's ID, or 0. A leader that did not respond counts if one of its followers is connected to it.
  std::uint64_t FindLeader() const {
    if (LeaderResponded()) {
      return view_.node_id();
    }
    for (const v1::StatusResponse* const status : latest_.MemberStatuses()) {
      const v1::Member* const leader = FindMember(*status, status->leader_id());
      if (leader != nullptr && latest_.StatusOf(leader->node_id()) == nullptr &&
          !IsUnreachable(*status, *leader)) {
        return leader->node_id();
      }
    }
    return 0;
  }

  bool IsReachedByPeers(const v1::Member& member) const {
    if (LeaderResponded()) {
      return !IsUnreachable(view_, member);
    }
    const std::vector<const v1::StatusResponse*> peers = latest_.MemberStatuses();
    return std::any_of(peers.begin(), peers.end(), [&member](const v1::StatusResponse* peer) {
      const v1::Member* const known = FindMember(*peer, member.node_id());
      return known != nullptr && !IsUnreachable(*peer, *known);
    });
  }

  // A member with a stalled disk is silent for another reason: it cannot store a new term.
  bool IsCutOff(std::uint64_t id) const {
    return std::find(unreachable_.begin(), unreachable_.end(), id) != unreachable_.end() &&
           (latest_.StatusOf(id) == nullptr || !latest_.StatusOf(id)->disk_stalled());
  }

  std::string DescribeSilence(const v1::Member& member) const {
    const std::optional<Duration> silence = SilenceOf(view_, member.node_id());
    return silence ? absl::StrCat("the leader has not heard from it for ", FormatDuration(*silence))
                   : "its peers have no connection to it";
  }

  std::string DescribeLinksTo(std::uint64_t id) const {
    std::string text;
    for (const v1::StatusResponse* const status : latest_.MemberStatuses()) {
      text += DescribeLinkError(*status, id);
    }
    return text;
  }

  // In both directions.
  std::string DescribeLinksOf(const v1::StatusResponse& status) const {
    std::string text = DescribeLinksTo(status.node_id());
    for (const v1::Member& member : status.members()) {
      text += DescribeLinkError(status, member.node_id());
    }
    return text;
  }

  // Returns null if the member's client address was not queried.
  const EndpointStatus* ResponseAt(const v1::Member& member) const {
    for (const EndpointStatus& response : latest_.responses) {
      if (response.endpoint == member.client_address()) {
        return &response;
      }
    }
    return nullptr;
  }

  std::string WhyNoResponse(const v1::Member& member) const {
    const EndpointStatus* const response = ResponseAt(member);
    if (response == nullptr) {
      return "its client address is not known";
    }
    return absl::StrCat(response->endpoint, ": ",
                        response->status ? "another node responds there" : response->reason);
  }

  std::string AdviseOnRestart(const v1::Member& member) const {
    if (absl::StrContains(DescribeLinksTo(member.node_id()), "TLS: ")) {
      return kCheckCertificates;
    }
    const EndpointStatus* const response = ResponseAt(member);
    const bool is_displaced = response != nullptr && response->status;
    std::string advice =
        is_displaced ? absl::StrCat("Check the data-dir and node-id of the lockstepd at ",
                                    member.client_address(), ".")
                     : absl::StrCat("Start or restart lockstepd on the machine of ",
                                    member.peer_address(), "; its log says why it stopped.");
    if (leader_ != 0) {  // a membership change needs a quorum
      absl::StrAppend(&advice, " If the machine or its data is lost, start a new member with ",
                      JoinFlags(member.node_id()));
    }
    return advice;
  }

  void CheckMember(const v1::Member& member) {
    const std::uint64_t id = member.node_id();
    const std::string name = FormatNodes({id});
    const bool responded = latest_.StatusOf(id) != nullptr;
    if (!IsReachedByPeers(member)) {
      unreachable_.push_back(id);
      if (!IsCutOff(id)) {
        return;  // CheckMembers() reports its disk
      }
      if (responded) {
        found_.push_back({&findings::kMemberPartitioned, id,
                          absl::StrCat(name, " responds to clients, but ", DescribeSilence(member),
                                       DescribeLinksOf(*latest_.StatusOf(id))),
                          absl::StrCat("Check the network to its peer address ",
                                       member.peer_address(), " and its peer certificate.")});
      } else {
        found_.push_back({&findings::kMemberUnreachable, id,
                          absl::StrCat(name, " does not respond (", WhyNoResponse(member),
                                       "), and ", DescribeSilence(member), DescribeLinksTo(id)),
                          AdviseOnRestart(member)});
      }
      return;
    }
    if (!responded) {
      found_.push_back(
          {&findings::kClientPortUnreachable, id,
           absl::StrCat("its peers reach ", name, ", but it returns no status to this client (",
                        WhyNoResponse(member), "), so its disk and certificates are not checked"),
           absl::StrCat("Check the firewall, its cert-file and its client-cert-auth. If it has "
                        "another address, "
                        "pass that in --endpoints or run 'lockstepctl member update ",
                        id, " --client-address HOST:PORT'.")});
    }
    CheckLag(member);
  }

  void CheckLag(const v1::Member& member) {
    const std::uint64_t id = member.node_id();
    std::uint64_t reached = view_.commit_index();
    bool gets_snapshot = false;
    for (const v1::PeerStatus& peer : view_.peers()) {
      if (peer.node_id() == id) {
        reached = peer.match_index();
        gets_snapshot = peer.state() == "snapshot";
      }
    }
    bool is_reported = IsLagging(view_, member);
    if (const v1::StatusResponse* const own = latest_.StatusOf(id)) {
      is_reported = is_reported || own->lagging();
      reached = std::min(reached, own->applied_index());
    }
    const v1::StatusResponse* const earlier = first_.View();
    const bool is_observed = member.standing() == v1::Member::VOTER && LeaderResponded() &&
                             earlier != nullptr &&
                             reached < std::min(earlier->commit_index(), view_.commit_index());
    if (!is_reported && !is_observed) {
      return;
    }
    found_.push_back(
        {&findings::kMemberLagging, id,
         absl::StrCat("node ", id, " does not keep up with the log",
                      view_.last_index() > reached
                          ? absl::StrCat(": it is at index ", reached, " of ", view_.last_index())
                          : "",
                      gets_snapshot ? "; it is receiving a snapshot" : ""),
         IsLeaderBlocked() ? kUnblockLeader : kAwaitCatchUp});
  }

  void CheckQuorum() {
    std::vector<std::uint64_t> missing =
        LeaderResponded() ? UnavailableMembers(view_) : unreachable_;
    const VoterCount voters = CountVoters(view_, missing);
    const std::string count =
        absl::StrCat(voters.available, " of ", voters.all,
                     " voters are reachable and keep up, and a quorum needs ", voters.quorum());
    if (leader_ == 0 || (LeaderResponded() && voters.fault_tolerance() < 0)) {
      std::string message =
          "no member that responded has a leader with a quorum, so they accept no writes";
      if (voters.fault_tolerance() < 0 && voters.all > 0) {
        absl::StrAppend(&message, ": ", count);
      }
      for (const v1::StatusResponse* const status : latest_.MemberStatuses()) {
        for (const std::string& diagnostic : status->troubles()) {
          if (diagnostic.starts_with(kNoLeaderPrefix)) {
            absl::StrAppend(&message, ". Node ", status->node_id(), " reports: ", diagnostic);
          }
        }
      }
      // If a quorum is connected, a recovery would discard members that only lag.
      const bool is_catching_up =
          LeaderResponded() && CountVoters(view_, UnreachableMembers(view_)).fault_tolerance() >= 0;
      found_.push_back({&findings::kQuorumLost, 0, message,
                        IsLeaderBlocked() ? kUnblockLeader
                        : is_catching_up  ? kAwaitCatchUp
                                          : kRestoreQuorum});
      return;
    }
    if (voters.fault_tolerance() <= 0 && voters.all > 1) {
      std::erase_if(missing, [this](std::uint64_t id) {
        return FindMember(view_, id)->standing() != v1::Member::VOTER;
      });
      found_.push_back(
          {&findings::kNoFaultTolerance, 0,
           absl::StrCat("one more failure loses the quorum: ", count),
           voters.available == voters.all
               ? "Start a third voter with " + JoinFlags(0)
               : absl::StrCat("Repair or replace ", FormatNodes(missing),
                              ". Until then, do not restart or upgrade another member.")});
    }
    // The leader may hear a member that does not hear the leader.
    for (const v1::StatusResponse* const status : latest_.MemberStatuses()) {
      const std::uint64_t id = status->node_id();
      if (status->leader_id() == 0 && !IsCutOff(id)) {
        found_.push_back({&findings::kMemberPartitioned, id,
                          absl::StrCat("node ", id, " has no leader, while node ", leader_,
                                       " leads", DescribeLinksOf(*status)),
                          "Check the network and the peer certificates between the two."});
      }
    }
  }

  // Followers need each other only once the leader changes, so nothing else shows a broken link between them.
  void CheckPeerLinks(const v1::StatusResponse& status) {
    const std::uint64_t id = status.node_id();
    if (!LeaderResponded() || id == leader_ || status.leader_id() != leader_ || IsCutOff(id)) {
      return;
    }
    std::vector<std::uint64_t> peers;
    std::string errors;
    for (const std::uint64_t peer : UnreachableMembers(status)) {
      if (FindMember(view_, peer) != nullptr && !IsCutOff(peer)) {
        peers.push_back(peer);
        errors += DescribeLinkError(status, peer);
      }
    }
    if (!peers.empty()) {
      found_.push_back({&findings::kPeerLinkDown, id,
                        absl::StrCat("node ", id, " has no connection to ", FormatNodes(peers),
                                     ", so the quorum may be lost when the leader stops", errors),
                        "Check the firewall and the peer certificates between them. Until then, do "
                        "not restart the leader."});
    }
  }

  void CheckEndpoint(const EndpointStatus& response) {
    const auto member = std::find_if(
        view_.members().begin(), view_.members().end(),
        [&response](const v1::Member& each) { return each.client_address() == response.endpoint; });
    const bool is_member_address = member != view_.members().end();
    if (response.is_discovered && !is_member_address) {
      return;  // from a stale list
    }
    if (response.status && !IsSameCluster(view_, *response.status)) {
      found_.push_back(
          {&findings::kOtherCluster, 0,
           absl::StrCat("the node at ", response.endpoint, " belongs to another cluster than node ",
                        view_.node_id(), ", so clients see different data there"),
           absl::StrCat(
               "Do not give clients the endpoints of both. Either side may be the misplaced one: "
               "check --endpoints and each node's data-dir. Only if its own cluster does not need "
               "this node, make it a member here: keep its old directory, and start it with ",
               JoinFlags(is_member_address ? member->node_id() : 0))});
    } else if (!response.status && !is_member_address) {
      found_.push_back({&findings::kClientPortUnreachable, 0,
                        absl::StrCat("the endpoint ", response.endpoint, " returns no status (",
                                     response.reason, ")"),
                        "Compare --endpoints with 'lockstepctl member list'."});
    }
  }

  const Survey& first_;
  const Survey& latest_;
  const v1::StatusResponse& view_;
  const std::uint64_t leader_;
  std::vector<std::uint64_t> unreachable_;  // members that their peers cannot reach
  Findings found_;
};

}  // namespace

Findings CheckAvailability(const Survey& first, const Survey& latest) {
  if (latest.View() == nullptr) {
    return {NoEndpointResponded(latest)};
  }
  return Availability(first, latest).Check();
}

}  // namespace lockstep::server::ctl
