#include "sim/workload/operator.h"

#include <algorithm>

#include "net/srv.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/server_settings.h"

namespace lockstep::sim {
namespace {

enum OperatorRandomStream : std::uint64_t { kTasks = 1, kDns, kProcess, kRequests };

constexpr NodeId kUnusedNodeId{1000};

}  // namespace

Operator::Operator(const UserWorld& world, Identities& identities, FaultFreePeriod& fault_free,
                   const Random& random)
    : settings_(world.plan.settings),
      nodes_(world.nodes),
      judge_(world.judge),
      identities_(identities),
      random_(random.Child(kTasks)),
      dns_random_(random.Child(kDns)),
      world_(world),
      fault_free_(fault_free),
      process_(world.scheduler, nullptr, random.Child(kProcess)),
      client_(world, process_, random.Child(kRequests),
              [this] { return (is_essential_ || !healed_) && process_.Now() < deadline_; }),
      next_spare_{InitialMemberCount(settings_) + 1} {
  world.calls.SetLookUp(
      [this](const std::string& service, const std::string&) { return LookUp(service); });
}

void Operator::Submit(FaultKind kind, NodeId node, std::uint64_t group) {
  Queue({.kind = kind, .node = node, .group = group});
}

void Operator::GivenUp(const SimNode& node) {
  if (settings_.repair != 0 && !node.has_foreign_identity() &&
      node.is_repairing() != node.has_lost_files()) {
    Queue({.kind = FaultKind::kReplace, .node = node.id(), .is_essential = true});
  }
}

void Operator::Heal() {
  healed_ = true;
  std::erase_if(queue_, [](const Task& task) { return !task.is_essential; });
}

void Operator::ClearPriority() {
  for (const auto& [id, member] : judge_.committed_membership().members) {
    if (member.priority != 0 && idle()) {
      Queue({.kind = FaultKind::kPrefer, .node = id, .is_essential = true});
    }
  }
}

void Operator::Queue(const Task& task) {
  queue_.push_back(task);
  if (!is_busy_) {
    is_busy_ = true;
    fault_free_.BeginDisturbance();
    // Start in a separate event, because a node may be in the middle of its start.
    process_.Post({}, [this] { process_.Start([this] { Run(); }); });
  }
}

void Operator::Run() {
  while (!queue_.empty()) {
    const Task task = queue_.front();
    queue_.pop_front();
    is_essential_ = task.is_essential;
    deadline_ = process_.Now() + Microseconds(10 * settings_.election_timeout_us);
    Do(task);
  }
  is_busy_ = false;
  fault_free_.EndDisturbance(world_.scheduler.now());
}

void Operator::Do(const Task& task) {
  if (client_.DrawEtcd() && random_.Chance(1, 8)) {
    client_.SendBadUrls(task.node);
  }
  switch (task.kind) {
    case FaultKind::kJoin:
      return Add(NodeId());
    case FaultKind::kReplace:
      return task.is_essential && node(task.node).is_repairing() ? Rejoin(node(task.node))
                                                                 : Add(Removable(task.node));
    case FaultKind::kLeave:
      return client_.Remove(Removable(task.node));
    case FaultKind::kPromote:
      if (settings_.spares > 0 && random_.Chance(1, 4)) {
        return client_.Replace(Removable({1 + random_.Below(nodes_.size())}), task.node);
      }
      return client_.Promote(task.node);
    case FaultKind::kDemote:
      return client_.Demote(task.node);
    case FaultKind::kPrefer:
      return client_.SetPriority(task.node, /*clears=*/healed_);
    case FaultKind::kReshape:
      return client_.Reshape(task.group);
    case FaultKind::kMove:
      return Move(node(task.node));
    default:
      return client_.TransferLeadership(task.node);
  }
}

void Operator::Add(NodeId replaces) {
  if (!has_spare()) {
    return;
  }
  SimNode& machine = node(next_spare_);
  if (settings_.bootstrap == kBootstrapAsEtcd || client_.DrawEtcd()) {
    if (replaces != NodeId()) {
      client_.Remove(replaces);
    }
    AddByUrl(machine);
  } else {
    identities_.Expect(machine.id(), machine.id());
    machine.Join(JoinSettings(settings_, machine.id(), replaces, random_));
  }
  while (!machine.has_started() && !machine.given_up()) {
    client_.Pause();
  }
  // If the machine never started, it is unknown whether its ID was used.
  next_spare_ = machine.has_started() ? next_spare_.Next() : kUnusedNodeId;
}

void Operator::AddByUrl(SimNode& machine) {
  const NodeId id = machine.id();
  const std::string address = machine.addresses().peer.ToString();
  identities_.Expect(id, id);
  // After a failure, the operator checks the member list.
  while (!client_.TryAdd(id, address)) {
    added_in_doubt_.insert(id);
    client_.Pause();
    if (IsMember(id)) {
      break;
    }
  }
  if (random_.Chance(1, 8)) {
    added_in_doubt_.insert(id);
    client_.TryAdd(id, address);  // an accidental retry must not add a second member
  }
  std::vector<server::Address> peers;
  for (const auto& [other, member] : judge_.committed_membership().members) {
    if (other != id) {
      peers.push_back(node(other).addresses().peer);
    }
  }
  machine.Join(AddedMemberSettings(settings_, id, peers));
}

void Operator::Rejoin(SimNode& machine) {
  if (!has_spare() || MayBeAddedAgain(machine.id())) {
    return;
  }
  SimNode& successor = node(next_spare_);
  identities_.Expect(machine.id(), successor.id());
  machine.AllowRejoin();
  const auto may_succeed = [&] {
    return machine.successor() != NodeId()
               ? !successor.given_up()
               : !machine.has_lost_files() && (!healed_ || HasOtherInitialMember(machine.id()));
  };
  while (!successor.has_started() && may_succeed()) {
    if (machine.has_moved()) {
      PublishAddress(machine);
    }
    client_.Pause();
  }
  next_spare_ = successor.has_started() ? next_spare_.Next() : kUnusedNodeId;
}

// At most one machine moves, so that the others can always find each other.
void Operator::Move(SimNode& machine) {
  const bool all_have_started = std::ranges::all_of(nodes_, [&](const auto& each) {
    return each->has_started() || each->id().value > InitialMemberCount(settings_);
  });
  if (has_moved_ || settings_.node_tasks == 0 || settings_.upgrade != 0 || !all_have_started ||
      !machine.running() || machine.has_foreign_identity() || MayBeAddedAgain(machine.id())) {
    return;
  }
  has_moved_ = true;
  world_.probes.Count(Probe::kPeerPortChanged);
  machine.MovePeerPort();
  if (!machine.flags().etcd.has_value()) {
    return;  // its address keeper corrects the member list
  }
  is_essential_ = true;
  PublishAddress(machine);
}

void Operator::PublishAddress(const SimNode& machine) {
  const NodeId id = machine.id();
  const std::string address = machine.addresses().peer.ToString();
  while (IsMember(id) && judge_.committed_membership().Find(id)->peer_address != address) {
    deadline_ = process_.Now() + Microseconds(10 * settings_.election_timeout_us);
    client_.SetPeerUrl(id, address);
    client_.Pause();
  }
}

bool Operator::MayBeAddedAgain(NodeId id) const {
  return added_in_doubt_.contains(id) ||
         (id.value > InitialMemberCount(settings_) && node(id).joins_in_doubt());
}

// A machine that joins later must not be removed by a late request before it has its ID.
NodeId Operator::Removable(NodeId id) const {
  const bool has_id = id.value <= InitialMemberCount(settings_) || node(id).has_started();
  return has_id && !MayBeAddedAgain(id) ? id : kUnusedNodeId;
}

// An initial member is certain to know only the addresses of the other initial members.
bool Operator::HasOtherInitialMember(NodeId id) const {
  return std::ranges::any_of(nodes_, [&](const auto& each) {
    return each->id() != id && each->id().value <= InitialMemberCount(settings_) &&
           IsMember(each->id()) && !each->given_up() && !each->has_foreign_identity() &&
           !each->has_moved();
  });
}

// During the faults, a lookup may fail or return an incomplete or wrong list.
absl::StatusOr<std::vector<std::string>> Operator::LookUp(const std::string& service) {
  const bool for_peers = service == net::kPeerService;
  std::vector<std::string> addresses;
  for (const std::unique_ptr<SimNode>& each : nodes_) {
    if (!for_peers) {
      addresses.push_back(each->addresses().client.ToString());
    } else if (each->id().value <= InitialMemberCount(settings_)) {
      addresses.push_back(each->addresses().peer.ToString());
    }
  }
  if (healed_ || !dns_random_.Chance(1, 8)) {
    return addresses;
  }
  if (dns_random_.Chance(1, 3)) {
    return absl::UnavailableError("the name server fails");
  }
  std::string& wrong = addresses[dns_random_.Below(addresses.size())];
  if (dns_random_.Chance(1, 2)) {
    wrong = "10.0.1.1:7101";
  } else {
    wrong = addresses.back();
    addresses.pop_back();
  }
  return addresses;
}

}  // namespace lockstep::sim
