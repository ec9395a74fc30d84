#include "server/node/runtime/diagnostics.h"

#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/node/base/health_rules.h"
#include "server/node/base/protection.h"

namespace lockstep::server {
namespace {

constexpr char kJoinCommand[] = "lockstepd --join ";

// Returns the members in the settings, including this node. For a node that joined, returns those in its log.
std::set<NodeId> ConfiguredNodes(const Settings& settings, const Status& status) {
  std::set<NodeId> nodes;
  for (const auto& [id, member] : settings.members) {
    nodes.insert(id);
  }
  if (nodes.empty()) {
    for (const auto& [id, member] : status.membership.membership.members) {
      nodes.insert(id);
    }
  }
  return nodes;
}

bool IsOfThisCluster(const Status& status, NodeId node) {
  return status.membership.membership.Find(node) != nullptr && status.strangers.count(node) == 0;
}

// Returns the configured nodes that are not in the cluster of this node's data.
std::vector<NodeId> NodesOutsideCluster(const Settings& settings, const Status& status) {
  std::vector<NodeId> outsiders;
  for (const NodeId id : ConfiguredNodes(settings, status)) {
    if (!IsOfThisCluster(status, id)) {
      outsiders.push_back(id);
    }
  }
  return outsiders;
}

std::string FormatNodes(const std::vector<NodeId>& nodes) {
  const auto number = [](std::string* text, NodeId id) { absl::StrAppend(text, id.value); };
  return absl::StrCat(nodes.size() == 1 ? "node " : "nodes ", absl::StrJoin(nodes, ", ", number));
}

// Returns the configured client address of `node`, or a placeholder, for a suggested command.
std::string ConfiguredClientAddress(const Settings& settings, NodeId node) {
  if (node == settings.node_id) {
    return settings.advertised_client_address().ToString();
  }
  const auto found = settings.members.find(node);
  return found != settings.members.end() && found->second.client
             ? found->second.client->ToString()
             : absl::StrCat("CLIENT_ADDRESS_OF_NODE_", node.value);
}

std::string JoinCommand(const Settings& settings, NodeId through) {
  return absl::StrCat(
      kJoinCommand, ConfiguredClientAddress(settings, through),
      " --listen-peer HOST:PORT --listen-client HOST:PORT --data-dir EMPTY_DIRECTORY");
}

Diagnostic DiagnoseNoMember(const Settings& settings, const Status& status) {
  const NodeId member = status.strangers.empty() ? NodeId() : status.strangers.begin()->first;
  return {"no-member",
          absl::StrCat("this node is not a member of any cluster: ", status.waits,
                       ". A `peer` setting does not add a node to an existing cluster. To add this "
                       "machine, stop the node and start it with: ",
                       JoinCommand(settings, member))};
}

// Returns a node of another cluster that is bootstrapped, or 0.
NodeId ForeignNodeWithData(const Status& status) {
  const auto found = absl::c_find_if(
      status.strangers, [](const auto& each) { return each.second.origin != Origin(); });
  return found == status.strangers.end() ? NodeId() : found->first;
}

Diagnostic DiagnoseOtherCluster(const Settings& settings, const Status& status,
                                ClusterMatch match) {
  const std::string others = FormatNodes(NodesOutsideCluster(settings, status));
  if (match == ClusterMatch::kOtherCluster) {
    std::string text = absl::StrCat(
        "this node's data belongs to another cluster than that of ", others,
        ", which its settings list as peers. Clusters never merge. First check data-dir (",
        settings.data_dir,
        "). If the nodes were restored from different snapshots or with different options, "
        "restore all from the same one. Otherwise choose one cluster, and delete no data directory "
        "until you have verified the result. To keep the peers' data, start this machine with: ",
        JoinCommand(settings, ForeignNodeWithData(status)), " --join-replaces ", status.id.value);
    if (status.leader != NodeId()) {  // joining requires a leader
      absl::StrAppend(&text, ". To keep this node's data instead, start the peers with: ",
                      JoinCommand(settings, status.id));
    }
    return {"data-of-other-cluster", std::move(text)};
  }
  return {"data-of-other-cluster",
          absl::StrCat("this node's data belongs to a cluster without ", others,
                       ", which its settings list as peers. To add them, start them "
                       "with: ",
                       JoinCommand(settings, status.id),
                       ". If this node's data is not needed, empty its data directory instead")};
}

std::string DescribeForeignNode(const Settings& settings, const Status& status,
                                const std::vector<PeerLinkStats>& links, NodeId id) {
  const raft::Membership& membership = status.membership.membership;
  const raft::Member* const member = membership.Find(id);
  const auto& foreign = status.strangers.at(id);
  if (membership.IsRemoved(id)) {
    return absl::StrCat("a node of another cluster has used the ID of the removed node ", id.value,
                        ". If it was stopped or replaced, this warning clears within a minute; "
                        "otherwise check its data-dir and peer settings");
  }
  const PeerLinkStats* const link = FindLink(links, id);
  // A link can distinguish the member from the foreign node only by its incarnation.
  if (member != nullptr && member->incarnation != Incarnation() &&
      member->incarnation != foreign.incarnation && link != nullptr && link->connected) {
    return absl::StrCat("node ", id.value,
                        " of another cluster expects one of its members at this node's address. "
                        "Check that data-dir (",
                        settings.data_dir,
                        ") is the intended one; if it is, check that cluster's nodes. This warning "
                        "clears a minute after their last message");
  }
  return absl::StrCat("node ", id.value, " belongs to another cluster: ", foreign.why,
                      ". Check the data-dir of both nodes, and which cluster has the data to keep. "
                      "To move that machine into this one, start it with: ",
                      JoinCommand(settings, status.id),
                      member != nullptr ? absl::StrCat(" --join-replaces ", id.value) : "");
}

// Describes a disconnected peer: "node 2 at 10.0.0.2:7101 (Connection refused)".
std::string DescribeMissing(const PeerLinkStats& link) {
  return absl::StrCat("node ", link.peer.value, " at ", absl::StrJoin(link.addresses, " or "),
                      link.error.empty() ? "" : absl::StrCat(" (", link.error, ")"));
}

bool IsFirstStart(const Settings& settings, const Status& status) {
  const raft::Member* const self = status.membership.membership.Find(status.id);
  return !settings.allow_empty_cluster && status.last_index == Index() && self != nullptr &&
         self->incarnation == Incarnation();
}

Diagnostic DiagnoseNoMajority(const Status& status, const std::vector<PeerLinkStats>& links) {
  const raft::Membership& membership = status.membership.membership;
  if (membership.members.empty()) {
    return {kNoMajority, absl::StrCat(kNoLeaderPrefix,
                                      "this node has joined, but has received nothing from the "
                                      "leader yet; check that the members reach its peer address")};
  }
  std::vector<std::string> missing;
  std::size_t voters = 0;
  for (const auto& [id, member] : membership.members) {
    if (!membership.IsVoter(id)) {
      continue;
    }
    ++voters;
    const PeerLinkStats* const link = FindLink(links, id);
    if (id != status.id && (link == nullptr || !link->connected)) {
      missing.push_back(link == nullptr
                            ? absl::StrCat("node ", id.value, ", whose address is not known")
                            : DescribeMissing(*link));
    }
  }
  return {kNoMajority,
          absl::StrCat(kNoLeaderPrefix, voters - missing.size(), " of ", voters,
                       " voters are connected, and a quorum needs ", voters / 2 + 1,
                       missing.empty() ? "" : "; missing: ", absl::StrJoin(missing, ", "))};
}

}  // namespace

ClusterMatch MatchCluster(const Settings& settings, const Status& status) {
  const auto& members = status.membership.membership.members;
  const auto own = static_cast<std::size_t>(absl::c_count_if(
      members, [&status](const auto& each) { return IsOfThisCluster(status, each.first); }));
  // Outdated settings may list many replaced nodes. That is no mismatch unless a foreign node has been seen.
  if (status.strangers.empty() || !status.waits.empty() ||
      own > NodesOutsideCluster(settings, status).size()) {
    return ClusterMatch::kSameCluster;
  }
  return ForeignNodeWithData(status) != NodeId() ? ClusterMatch::kOtherCluster
                                                 : ClusterMatch::kUndetermined;
}

std::vector<Diagnostic> DiagnoseNode(const Settings& settings, const Status& status,
                                     const std::vector<PeerLinkStats>& links,
                                     const std::string& claim) {
  std::vector<Diagnostic> diagnostics;
  if (!status.inconsistency.empty()) {
    diagnostics.push_back(
        {"data-inconsistent",
         absl::StrCat(status.inconsistency,
                      ". Were the members restored from different snapshots? Stop all members, run "
                      "'lockstepctl recover' on the one whose data is to be kept, and join the "
                      "others with empty data directories")});
  }
  const ClusterMatch match = MatchCluster(settings, status);
  if (!claim.empty()) {
    diagnostics.push_back({"data-of-other-cluster", claim});
  } else if (!status.waits.empty()) {
    diagnostics.push_back(DiagnoseNoMember(settings, status));
  } else if (match != ClusterMatch::kSameCluster) {
    diagnostics.push_back(DiagnoseOtherCluster(settings, status, match));
  } else if (!status.strangers.empty()) {
    for (const auto& [id, foreign] : status.strangers) {
      diagnostics.push_back({"", DescribeForeignNode(settings, status, links, id)});
    }
  }
  if (std::string why = WhyUnprotected(settings, status.standby); !why.empty()) {
    diagnostics.push_back({"data-unprotected", std::move(why)});
  }
  if (status.is_disk_stalled || status.is_checkpoint_stalled) {
    diagnostics.push_back(
        {kDiskStalledEvent,
         absl::StrCat(
             status.is_checkpoint_stalled ? "a checkpoint of state.db" : "a write to the log",
             " has not completed within disk-stall-timeout-ms: check the disk of ",
             settings.data_dir)});
  }
  std::vector<NodeId> outdated;
  for (const PeerStatus& peer : status.peers) {
    if (peer.is_outdated) {
      outdated.push_back(peer.id);
    }
  }
  if (!outdated.empty()) {
    diagnostics.push_back(
        {"member-outdated",
         absl::StrCat("upgrade ", FormatNodes(outdated),
                      ": a member that is too old for the cluster version receives no entries, and "
                      "does not count towards the quorum")});
  }
  if (status.leader == NodeId() && status.waits.empty()) {
    diagnostics.push_back(DiagnoseNoMajority(status, links));
    if (status.is_replaying && status.last_index != Index()) {
      absl::StrAppend(&diagnostics.back().text, "; ", kStateUnconfirmed);
    }
    if (IsFirstStart(settings, status)) {
      absl::StrAppend(&diagnostics.back().text,
                      "; a first start needs all listed members, because a missing one may have "
                      "the data: start them, or set allow-empty-cluster if the cluster is new");
    }
  }
  return diagnostics;
}

}  // namespace lockstep::server
