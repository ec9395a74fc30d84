#include "sim/workload/operator.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/srv.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/server_settings.h"

namespace lockstep::sim {
namespace {

enum OperatorRandomStream : std::uint64_t { kTasks = 1, kDns, kProcess, kRequests };

constexpr NodeId kUnusedNodeId{1000};

}  // namespace

Operator::Operator(const UserWorld& world, Causes& causes, const Random& random)
    : settings_(world.plan.settings),
      nodes_(world.nodes),
      judge_(world.judge),
      random_(random.Child(kTasks)),
      dns_random_(random.Child(kDns)),
      world_(world),
      causes_(causes),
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
  if (node.awaits_id()) {
    Wake();
  } else if (settings_.repair != 0 && node.has_lost_files() && !node.is_repairing()) {
    Queue({.kind = FaultKind::kReplace, .node = node.number(), .is_essential = true});
  }
}

// A machine that has not started as a member joins again.
void Operator::DiskEmptied(const SimNode& node) {
  if (node.id().value > InitialMemberCount(settings_)) {
    Wake();
  }
}

void Operator::Heal() {
  healed_ = true;
  std::erase_if(queue_, [](const Task& task) { return !task.is_essential; });
}

void Operator::ClearPriority() {
  for (const auto& [id, member] : judge_.committed_membership().members) {
    if (member.priority != 0 && idle()) {
      Queue({.kind = FaultKind::kPrefer, .member = id, .is_essential = true});
    }
  }
}

void Operator::Queue(const Task& task) {
  queue_.push_back(task);
  Wake();
}

void Operator::Wake() {
  if (!is_busy_) {
    is_busy_ = true;
    causes_.Begin(Cause::kFault);
    // Start in a separate event, because a node may be in the middle of its start.
    process_.Post({}, [this] { process_.Start([this] { Run(); }); });
  }
}

void Operator::Run() {
  while (!queue_.empty() || std::ranges::any_of(nodes_, &SimNode::awaits_id)) {
    if (queue_.empty()) {
      Pause();
      continue;
    }
    const Task task = queue_.front();
    queue_.pop_front();
    is_essential_ = task.is_essential;
    deadline_ = process_.Now() + Microseconds(10 * settings_.election_timeout_us);
    Do(task);
  }
  is_busy_ = false;
  causes_.End(Cause::kFault, world_.scheduler.now());
}

void Operator::Do(const Task& task) {
  const NodeId id = task.node == NodeId() ? task.member : IdOf(node(task.node));
  if (client_.DrawEtcd() && random_.Chance(1, 8)) {
    client_.SendBadUrls(id);
  }
  switch (task.kind) {
    case FaultKind::kJoin:
    case FaultKind::kReplace:
      return Add(id);
    case FaultKind::kLeave:
      return client_.Remove(id);
    case FaultKind::kPromote:
      if (settings_.spares > 0 && random_.Chance(1, 4)) {
        return client_.Replace(IdOf(*nodes_[random_.Below(nodes_.size())]), id);
      }
      return client_.Promote(id);
    case FaultKind::kDemote:
      return client_.Demote(id);
    case FaultKind::kPrefer:
      return client_.SetPriority(id, /*clears=*/healed_);
    case FaultKind::kReshape:
      return client_.Reshape(task.group);
    case FaultKind::kMove:
      return Move(node(task.node));
    default:
      return client_.TransferLeadership(id);
  }
}

void Operator::Add(NodeId replaces) {
  if (!has_spare()) {
    return;
  }
  SimNode& machine = node(std::exchange(next_spare_, next_spare_.Next()));
  if (settings_.bootstrap == kBootstrapAsEtcd || client_.DrawEtcd()) {
    if (replaces != NodeId()) {
      client_.Remove(replaces);
    }
    AddByUrl(machine);
  } else {
    machine.Join(JoinSettings(settings_, machine.number(), replaces, random_));
  }
}

void Operator::AddByUrl(SimNode& machine) {
  const std::string address = machine.addresses().peer.ToString();
  // After a failure, the operator checks the member list.
  while (ListedAt(machine) == NodeId() && !client_.TryAdd(address)) {
    Pause();
  }
  if (random_.Chance(1, 8)) {
    client_.TryAdd(address);  // an accidental retry must not add a second member
  }
  std::vector<server::Address> peers;
  for (const std::unique_ptr<SimNode>& other : nodes_) {
    if (other.get() != &machine && (IsMember(other->id()) || other->awaits_id())) {
      peers.push_back(other->addresses().peer);
    }
  }
  machine.Join(AddedMemberSettings(settings_, machine.number(), peers));
}

void Operator::Pause() {
  client_.Pause();
  for (const std::unique_ptr<SimNode>& machine : nodes_) {
    if (machine->awaits_id()) {
      Assist(*machine);
    }
  }
}

// Does what a machine that waits for an ID cannot do without an operator.
void Operator::Assist(SimNode& machine) {
  if (machine.has_moved()) {
    PublishAddress(machine);
  }
  if (!healed_ || !machine.awaits_id()) {
    return;
  }
  if (!machine.is_repairing() && machine.flags().etcd.has_value() &&
      ListedAt(machine) == NodeId()) {
    machine.Retire("its member was removed before it started");
  } else if (!CanFindCluster(machine)) {
    machine.Retire("no member is left at the addresses in its flags");
  }
}

// A machine must know the addresses of those that have moved before it, or neither could find the other. It moves only
// once, because a late request could restore its previous address.
bool Operator::MayMove(const SimNode& machine) const {
  if (settings_.node_tasks == 0 || settings_.upgrade != 0 || !machine.running() ||
      machine.has_foreign_identity() || machine.has_moved()) {
    return false;
  }
  const bool is_current =
      judge_.StoredConfiguration(machine.id()).membership == judge_.committed_membership();
  return (machine.id().value <= InitialMemberCount(settings_) || is_current) &&
         std::ranges::all_of(nodes_, [&](const auto& each) {
           if (!each->has_moved()) {
             return each->has_started() || each->number().value > InitialMemberCount(settings_);
           }
           return is_current && (!IsMember(each->id()) || ListedAt(*each) != NodeId());
         });
}

void Operator::Move(SimNode& machine) {
  if (!MayMove(machine)) {
    return;
  }
  world_.probes.Count(Probe::kPeerPortChanged);
  machine.MovePeerPort();
  if (!machine.flags().auto_move) {
    ConfirmMove(machine);
  }
  // Without etcd's flags, its address keeper corrects the member list.
  if (machine.flags().etcd.has_value()) {
    PublishAddress(machine);
  }
}

// Either `member update` or --moved-from must suffice. The operator may be late, and may give a wrong address first.
void Operator::ConfirmMove(SimNode& machine) {
  std::optional<server::Address>& moved_from = machine.machine().flags.moved_from;
  if (random_.Chance(1, 2)) {
    moved_from = AddressesOf(machine.number()).client;
  }
  for (std::int64_t pauses = random_.Between(1, 12); pauses > 0; --pauses) {
    Pause();
  }
  const std::optional<server::MemberFile> known = machine.StoredMemberFile();
  // The node can ask only the members that it knows.
  if (known.has_value() && known->membership == judge_.committed_membership() &&
      known->membership.origin != Origin() && random_.Chance(2, 3)) {
    client_.SetPeerUrl(machine.id(), machine.addresses().peer.ToString());
    while (ListedAt(machine) == machine.id() && machine.is_in_service() && !machine.running()) {
      Pause();
    }
  }
  moved_from = AddressesOf(machine.number()).peer;
}

void Operator::PublishAddress(const SimNode& machine) {
  is_essential_ = true;
  const NodeId id = machine.id();
  const std::string address = machine.addresses().peer.ToString();
  while (IsMember(id) && judge_.committed_membership().Find(id)->peer_address != address) {
    deadline_ = process_.Now() + Microseconds(10 * settings_.election_timeout_us);
    client_.SetPeerUrl(id, address);
    client_.Pause();
  }
}

NodeId Operator::ListedAt(const SimNode& machine) const {
  NodeId newest;
  for (const auto& [id, member] : judge_.committed_membership().members) {
    newest = member.peer_address == machine.addresses().peer.ToString() ? id : newest;
  }
  return newest;
}

NodeId Operator::IdOf(const SimNode& machine) const {
  const NodeId id = machine.id() != NodeId() ? machine.id() : ListedAt(machine);
  return id != NodeId() ? id : kUnusedNodeId;
}

// Whether the machine's flags are certain to name a working member. Those of a spare name the machines before it.
bool Operator::CanFindCluster(const SimNode& machine) const {
  const server::Settings& flags = machine.flags();
  const std::uint64_t known = flags.auto_join
                                  ? nodes_.size()
                                  : std::max(machine.number().value, InitialMemberCount(settings_));
  return std::ranges::any_of(nodes_, [&](const auto& each) {
    return each->number().value <= known && IsMember(each->id()) && !each->given_up() &&
           !each->has_foreign_identity() && (flags.joins() || !each->has_moved());
  });
}

// During the faults, a lookup may fail or return an incomplete or wrong list.
absl::StatusOr<std::vector<std::string>> Operator::LookUp(const std::string& service) {
  if (service.starts_with("_etcd-server")) {
    return LookUpAsEtcd(service);
  }
  const bool for_peers = service == net::kPeerService;
  std::vector<std::string> addresses;
  for (const std::unique_ptr<SimNode>& each : nodes_) {
    if (!for_peers) {
      addresses.push_back(each->addresses().client.ToString());
    } else if (each->number().value <= InitialMemberCount(settings_)) {
      addresses.push_back(each->addresses().peer.ToString());
    }
  }
  // The machine with the lowest address proposes. No list with a name reaches all machines, so none is decided.
  if (for_peers && !healed_ && settings_.dns_aliases != 0 && aliases_ + 1 < addresses.size() &&
      std::ranges::none_of(nodes_, &SimNode::has_started) && dns_random_.Chance(1, 2)) {
    ++aliases_;
    addresses.front().insert(0, kHostNamePrefix);
    return addresses;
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

// etcd's members do not compare their lists, so only mistakes occur that a node can detect. Each machine that is added
// has a service name of its own, whose records are the machines up to itself.
absl::StatusOr<std::vector<std::string>> Operator::LookUpAsEtcd(const std::string& service) {
  const bool is_wrong = !healed_ && dns_random_.Chance(1, 6);
  if (service.starts_with("_etcd-server-ssl")) {
    return is_wrong ? std::vector<std::string>{"10.0.1.1:7101"} : std::vector<std::string>();
  }
  if (is_wrong && dns_random_.Chance(1, 2)) {
    return absl::UnavailableError("the name server fails");
  }
  const bool is_initial = service == "_etcd-server._tcp";
  std::vector<std::string> addresses;
  for (NodeId each{1}; !is_initial || each.value <= InitialMemberCount(settings_);
       each = each.Next()) {
    addresses.push_back((is_initial ? AddressesOf(each) : node(each).addresses()).peer.ToString());
    if (service == absl::StrCat("_etcd-server-", each.value, "._tcp")) {
      addresses.resize(addresses.size() - (is_wrong ? 1 : 0));  // its own record comes late
      break;
    }
  }
  if (dns_random_.Chance(1, 2)) {
    std::ranges::reverse(addresses);
  }
  return addresses;
}

}  // namespace lockstep::sim
