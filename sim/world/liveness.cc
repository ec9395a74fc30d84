#include "sim/world/liveness.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "server/node/base/contact.h"
#include "sim/base/fail.h"
#include "sim/base/violation.h"
#include "sim/trace/describe.h"
#include "sim/world/cluster.h"

namespace lockstep::sim {
namespace {

std::string NodeLine(const SimNode& node) {
  std::string text = NodeName(node.number()) + ": ";
  if (node.id() != node.number() && node.id() != NodeId()) {
    text += Sentence("node ", node.id(), ", ");
  }
  if (!node.running()) {
    text += node.awaits_id() ? "waits for an ID" : node.given_up() ? "permanently down" : "down";
    return text + (node.stop_reason().empty() ? "" : ", stopped: " + node.stop_reason()) + "\n";
  }
  const raft::Node& raft = node.replica().node();
  text += Sentence(
      Name(raft.role()), node.paused() ? ", paused" : "", ", term ", raft.current_term(),
      ", leader ", raft.leader(), ", log (", raft.log().base().index, ", ", raft.log().last_index(),
      "], durable ", raft.durable_index(), ", commit ", raft.commit_index(), ", applied ",
      node.replica().machine().applied_index(), raft.installing() ? ", installing" : "");
  for (const auto& [id, member] : raft.membership().membership.members) {
    if (const raft::Progress* progress = raft.progress(id); progress != nullptr) {
      text += Sentence("; ", NodeName(id), " has ", progress->match_index(), ", next ",
                       progress->next_index(), ", ", progress->in_flight(), " in flight");
    }
  }
  return text + "\n";
}

std::string CutLinks(const Cluster& cluster) {
  std::string text;
  for (std::size_t i = 1; i <= cluster.node_count(); ++i) {
    for (std::size_t j = 1; j <= cluster.node_count(); ++j) {
      if (cluster.network().IsCut(NodeId{i}, NodeId{j})) {
        text += " " + NodeName(NodeId{i}) + "->" + NodeName(NodeId{j});
      }
    }
  }
  return text.empty() ? "" : "cut links:" + text + "\n";
}

std::string Conclusion(const Cluster& cluster) {
  const raft::Membership& members = cluster.judge().committed_membership();
  const std::size_t all = members.members.size();
  const auto left = std::ranges::count_if(cluster.nodes(), [&](const auto& node) {
    return members.Find(node->id()) != nullptr && !node->given_up();
  });
  const std::string counts =
      std::to_string(left) + " of " + std::to_string(all) + " nodes can work, ";
  if (!cluster.MajorityIsLeft()) {
    return counts + "no majority: the cluster cannot make progress\n";
  }
  return counts + "a majority, and " +
         (cluster.Leader() == NodeId()
              ? "there is no leader: elections fail"
              : NodeName(cluster.Leader()) + " leads, but makes no progress") +
         "\n";
}

// Describes the most basic condition that has not recovered.
std::string FirstSymptom(const Cluster& cluster) {
  if (cluster.Leader() == NodeId()) {
    return "there is no leader";
  }
  const Index committed = cluster.judge().canonical().last_index();
  for (const NodeId id : cluster.HealthyNodes(/*only_members=*/false)) {
    if (cluster.judge().committed_membership().Find(cluster.node(id).id()) == nullptr ||
        !cluster.node(id).running()) {
      continue;
    }
    if (const Index applied = cluster.node(id).replica().machine().applied_index();
        applied < committed) {
      return absl::StrCat("node ", cluster.node(id).id().value, " has applied only ", applied.value,
                          " of ", committed.value, " committed entries");
    }
  }
  const std::size_t waiting = cluster.clients().Waiting().size();
  return absl::StrCat(waiting == 0
                          ? "work is still pending"
                          : std::to_string(waiting) + " client operations are still pending",
                      " under leader ", cluster.Leader().value);
}

// Returns the pending client operations, and the last applied entry of each lagging node.
std::vector<Evidence> EvidenceOf(const Cluster& cluster) {
  std::vector<Evidence> evidence = cluster.clients().Waiting();
  std::vector<Index> applied(cluster.node_count() + 1);
  for (std::size_t i = 1; i <= cluster.node_count(); ++i) {
    const SimNode& node = cluster.node(NodeId{i});
    applied[i] = node.running() ? node.replica().machine().applied_index() : Index{};
  }
  const Index furthest = *std::max_element(applied.begin(), applied.end());
  for (std::size_t i = 1; i < applied.size(); ++i) {
    if (applied[i] < furthest && applied[i] > Index{}) {
      evidence.push_back(
          {.kind = Evidence::Kind::kApplied, .node = cluster.node({i}).id(), .index = applied[i]});
    }
  }
  return evidence;
}

}  // namespace

std::string PostMortem(const Cluster& cluster) {
  const ModelStore& store = cluster.judge().reference().store();
  std::string text;
  for (std::size_t i = 1; i <= cluster.node_count(); ++i) {
    text += NodeLine(cluster.node(NodeId{i}));
  }
  return text + CutLinks(cluster) + cluster.clients().DescribeWaiting() +
         cluster.users().DescribeLateWatch(store.revision()) + Conclusion(cluster);
}

void CheckLiveness(const Cluster& cluster, SimTime since) {
  const Duration bound = cluster.SettlingBound();
  if (cluster.now() > since + bound && cluster.MajorityIsLeft()) {
    throw Violation("catch-up",
                    absl::StrCat(FirstSymptom(cluster), " after ", bound.ns / 1'000'000,
                                 " ms without faults, but a majority is up and the cluster should "
                                 "have recovered by then:\n",
                                 PostMortem(cluster)),
                    EvidenceOf(cluster));
  }
}

bool AddressesAreListed(const Cluster& cluster, SimTime since) {
  const Settings& settings = cluster.plan().settings;
  if (settings.node_tasks == 0) {
    return true;  // no address keeper runs
  }
  // A keeper doubles its pause after each failure, so it waits at most as long as faults have lasted.
  const Duration bound = Microseconds(2 * settings.fault_phase_us) + cluster.SettlingBound();
  for (const auto& [id, member] : cluster.judge().committed_membership().members) {
    const SimNode* const found = FindNode(cluster.nodes(), id);
    if (found == nullptr || !found->running() || found->has_foreign_identity()) {
      continue;
    }
    const SimNode& node = *found;
    const bool has_name = server::ParseContact(member.client_address).has_value();
    if (member.peer_address == node.addresses().peer.ToString() &&
        server::ClientAddressIn(member.client_address) == node.addresses().client.ToString() &&
        has_name == node.flags().etcd.has_value()) {
      continue;
    }
    if (cluster.now() > since + bound) {
      Fail<kAtStart>("catch-up", node, "listens at ", node.addresses().peer.ToString(),
                     " (peers) and ", node.addresses().client.ToString(),
                     " (clients), but the committed configuration lists it as '",
                     member.peer_address, "' and '", member.client_address, "'");
    }
    return false;
  }
  return true;
}

}  // namespace lockstep::sim
