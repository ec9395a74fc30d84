#include "sim/world/liveness.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "server/node/base/contact.h"
#include "sim/base/fail.h"
#include "sim/base/violation.h"
#include "sim/trace/describe.h"
#include "sim/world/world.h"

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

std::string CutLinks(const World& world) {
  std::string text;
  for (std::size_t i = 1; i <= world.node_count(); ++i) {
    for (std::size_t j = 1; j <= world.node_count(); ++j) {
      if (world.network().IsCut(NodeId{i}, NodeId{j})) {
        text += " " + NodeName(NodeId{i}) + "->" + NodeName(NodeId{j});
      }
    }
  }
  return text.empty() ? "" : "cut links:" + text + "\n";
}

std::string Conclusion(const World& world) {
  const raft::Membership& members = world.judge().committed_membership();
  const std::size_t all = members.members.size();
  const auto left = std::ranges::count_if(world.nodes(), [&](const auto& node) {
    return members.Find(node->id()) != nullptr && !node->given_up();
  });
  const std::string counts =
      std::to_string(left) + " of " + std::to_string(all) + " nodes can work, ";
  if (!world.MajorityIsLeft()) {
    return counts + "no majority: the cluster cannot make progress\n";
  }
  return counts + "a majority, and " +
         (world.Leader() == NodeId() ? "there is no leader: elections fail"
                                     : NodeName(world.Leader()) + " leads, but makes no progress") +
         "\n";
}

// Describes the most basic condition that has not recovered.
std::string FirstSymptom(const World& world) {
  if (world.Leader() == NodeId()) {
    return "there is no leader";
  }
  const Index committed = world.judge().canonical().last_index();
  for (const NodeId id : world.HealthyNodes(/*only_members=*/false)) {
    if (world.judge().committed_membership().Find(world.node(id).id()) == nullptr ||
        !world.node(id).running()) {
      continue;
    }
    if (const Index applied = world.node(id).replica().machine().applied_index();
        applied < committed) {
      return absl::StrCat("node ", world.node(id).id().value, " has applied only ", applied.value,
                          " of ", committed.value, " committed entries");
    }
  }
  const std::size_t waiting = world.clients().Waiting().size();
  return absl::StrCat(waiting == 0
                          ? "work is still pending"
                          : std::to_string(waiting) + " client operations are still pending",
                      " under leader ", world.Leader().value);
}

// Returns the pending client operations, and the last applied entry of each lagging node.
std::vector<Evidence> EvidenceOf(const World& world) {
  std::vector<Evidence> evidence = world.clients().Waiting();
  std::vector<Index> applied(world.node_count() + 1);
  for (std::size_t i = 1; i <= world.node_count(); ++i) {
    const SimNode& node = world.node(NodeId{i});
    applied[i] = node.running() ? node.replica().machine().applied_index() : Index{};
  }
  const Index furthest = *std::max_element(applied.begin(), applied.end());
  for (std::size_t i = 1; i < applied.size(); ++i) {
    if (applied[i] < furthest && applied[i] > Index{}) {
      evidence.push_back(
          {.kind = Evidence::Kind::kApplied, .node = world.node({i}).id(), .index = applied[i]});
    }
  }
  return evidence;
}

}  // namespace

std::string PostMortem(const World& world) {
  const ModelStore& store = world.judge().reference().store();
  std::string text;
  for (std::size_t i = 1; i <= world.node_count(); ++i) {
    text += NodeLine(world.node(NodeId{i}));
  }
  return text + CutLinks(world) + world.clients().DescribeWaiting() +
         world.users().DescribeLateWatch(store.revision()) + Conclusion(world);
}

void CheckLiveness(const World& world, SimTime since) {
  const Duration bound = world.SettlingBound();
  if (world.now() > since + bound && world.MajorityIsLeft()) {
    throw Violation("catch-up",
                    absl::StrCat(FirstSymptom(world), " after ", bound.ns / 1'000'000,
                                 " ms without faults, but a majority is up and the cluster should "
                                 "have recovered by then:\n",
                                 PostMortem(world)),
                    EvidenceOf(world));
  }
}

bool AddressesAreListed(const World& world, SimTime since) {
  const Settings& settings = world.plan().settings;
  if (settings.node_tasks == 0) {
    return true;  // no address keeper runs
  }
  // A keeper doubles its pause after each failure, so it waits at most as long as faults have lasted.
  const Duration bound = Microseconds(2 * settings.fault_phase_us) + world.SettlingBound();
  for (const auto& [id, member] : world.judge().committed_membership().members) {
    const SimNode* const found = FindNode(world.nodes(), id);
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
    if (world.now() > since + bound) {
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
