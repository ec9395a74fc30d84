#include "sim/drills/switchover/two_clusters.h"

#include <algorithm>
#include <utility>

#include "core/raft/node.h"
#include "sim/base/pick.h"
#include "sim/drills/network_replay.h"
#include "sim/drills/switchover/remote_transport.h"
#include "sim/machine/link_faults.h"

namespace lockstep::sim {
namespace {

constexpr std::uint64_t kMachinesOfSite0 = (1 << Deployment::kMachinesPerSite) - 1;

Settings TwoClusterSettings(Random random) {
  constexpr std::size_t kMachines = Deployment::kMachinesPerSite + 3;
  Settings settings = DeploymentSettings(kMachines, kMachines);
  settings.auth = 2;  // no peer certificates
  settings.node_tasks = 1;
  settings.tiny_thresholds = Pick(random, {0, 1, 1});
  return settings;
}

}  // namespace

TwoClusters::TwoClusters(const Shape& shape, const Plan& plan, Random random)
    : Deployment(TwoClusterSettings(random.Child(0)), random.Child(1)),
      shape_(shape),
      main_plan_(plan),
      random_(random.Child(2)) {
  EndModel();
  fault_free().BeginDisturbance();
  const auto compacted = [this] {
    const SimNode* const node = Newest(0);
    return node == nullptr ? Revision() : node->replica().machine().store().history().compacted();
  };
  for (const Site site : {Site{0}, Site{1}}) {
    for (std::size_t i = 0; i < shape_.members.at(site); ++i) {
      SimNode& node = Node(i, site);
      node.AddListener(&ledger_);
      server::Settings flags = EtcdFlags(i, shape_.members.at(site), site);
      flags.core.slice_units = static_cast<std::uint64_t>(Pick(random_, {8, 1024}));
      flags.core.checkpoint_entries = static_cast<std::uint64_t>(Pick(random_, {20, 300}));
      flags.core.raft.entries_retained = static_cast<std::uint64_t>(Pick(random_, {10, 1000}));
      RemoteBehavior remote{.etcd_compacted = nullptr,
                            .watch_delay = shape_.watch_delay,
                            .route = [this](const std::string& address) {
                              const auto moved = routes_.find(address);
                              return moved == routes_.end() ? address : moved->second;
                            }};
      // Two Lockstep clusters keep one name, and so have the same cluster ID.
      if (shape_.has_etcd && site == 0) {
        flags.cluster_name = "etcd";
      } else if (shape_.has_etcd) {
        remote.etcd_compacted = compacted;
      }
      node.machine().wrap_remote = [remote](Machine::RemoteTransport transport,
                                            net::Environment* environment) {
        return WithBehavior(std::move(transport), environment, remote);
      };
      Start(node, std::move(flags));
    }
  }
  calls().Observe([this](std::string_view method, std::string_view request) {
    const bool fences =
        method.ends_with("/Fence") || (method.ends_with("/Alarm") && request.size() > 4);
    if (has_faults() &&
        (fences || method.ends_with("/Switchover") || method.ends_with("/Snapshot")) &&
        random_.Chance(1, 3)) {
      scheduler().Call(now() + Microseconds(random_.Between(0, 30'000)), [this] { InjectFault(); });
    }
  });
}

std::vector<SimNode*> TwoClusters::Members(Site site) {
  std::vector<SimNode*> members;
  for (std::size_t i = 0; i < shape_.members.at(site); ++i) {
    members.push_back(&Node(i, site));
  }
  return members;
}

std::vector<std::string> TwoClusters::Addresses(Site site) {
  std::vector<std::string> addresses;
  for (const SimNode* const node : Members(site)) {
    addresses.push_back(node->addresses().client.ToString());
  }
  return addresses;
}

std::vector<std::string> TwoClusters::MoveToOtherPorts(Site site) {
  std::vector<std::string> moved;
  for (const std::string& address : Addresses(site)) {
    moved.push_back(address.substr(0, address.rfind(':')) + ":2389");
    routes_[address] = moved.back();
    routes_[moved.back()] = address;
  }
  return moved;
}

SimNode& TwoClusters::AnyMember(Site site, Random& random) {
  return Node(random.Below(shape_.members.at(site)), site);
}

SimNode* TwoClusters::Newest(Site site) {
  SimNode* newest = nullptr;
  for (SimNode* const node : Members(site)) {
    if (node->running() && (newest == nullptr || node->replica().machine().applied_index() >
                                                     newest->replica().machine().applied_index())) {
      newest = node;
    }
  }
  return newest;
}

void TwoClusters::BeginFaults(Duration duration) {
  Note("faults");
  faults_end_ = now() + duration;
  if (random_.Chance(1, 3)) {
    network().SetSettings(FaultyLinksOf(main_plan_, DeploymentSettings(1, 1)));
  }
  ScheduleFault();
}

void TwoClusters::EndFaults() {
  faults_end_ = std::min(faults_end_, now());
  network().SetSettings(NetworkSettingsOf(DeploymentSettings(1, 1)));
  RunFor(std::max({last_end_, network().last_arrival(), now()}) - now());
  Note("no more faults");
}

void TwoClusters::ScheduleFault() {
  scheduler().Call(now() + Milliseconds(random_.Between(1, 5000)), [this] {
    if (has_faults()) {
      InjectFault();
      ScheduleFault();
    }
  });
}

void TwoClusters::EndAfter(Duration duration, std::function<void()> end) {
  last_end_ = std::max(last_end_, now() + duration);
  scheduler().Call(now() + duration, std::move(end));
}

SimNode& TwoClusters::Victim(Site site) {
  for (SimNode* const node : Members(site)) {
    if (node->running() && RaftOf(*node).role() == Role::kLeader && random_.Chance(2, 3)) {
      return *node;
    }
  }
  return AnyMember(site, random_);
}

void TwoClusters::Crash(SimNode& node) {
  if (!node.has_process()) {
    return;
  }
  node.Crash();
  EndAfter(Milliseconds(random_.Between(1, 2500)), [this, &node] {
    if (!node.has_process()) {
      Start(node, node.flags());
    }
  });
}

void TwoClusters::BreakLinks(Fault fault, Duration duration) {
  SetLinkFault(network(), fault, {fault.node}, true);
  EndAfter(duration, [this, fault] { SetLinkFault(network(), fault, {fault.node}, false); });
}

void TwoClusters::InjectFault() {
  if (!has_faults()) {
    return;
  }
  const Site site = random_.Below(2);
  SimNode& victim = Victim(site);
  const Duration duration = Milliseconds(random_.Between(1, 4000));
  const std::uint64_t machine = victim.number().value;
  switch (random_.Below(shape_.has_clock_faults ? 12 : 11)) {
    case 0:
    case 1:
      return Crash(victim);
    case 2:
      for (SimNode* const node : Members(site)) {
        Crash(*node);
      }
      return;
    case 3:
    case 4:
      return BreakLinks({.kind = FaultKind::kPartition, .group = kMachinesOfSite0}, duration);
    case 5:
      return BreakLinks(
          {.kind = FaultKind::kOneWay, .group = site == 0 ? kMachinesOfSite0 : ~kMachinesOfSite0},
          duration);
    case 6:
      return BreakLinks(
          {.kind = random_.Chance(1, 2) ? FaultKind::kIsolate : FaultKind::kClog, .node = machine},
          duration);
    case 7:
      return BreakLinks({.kind = FaultKind::kSlowLink,
                         .node = Victim(1 - site).number().value,
                         .peer = machine,
                         .amount = random_.Between(1, 3'000'000)},
                        duration);
    case 8:
      victim.machine().Pause();
      return EndAfter(duration, [&victim] { victim.machine().Resume(); });
    case 9:
      victim.machine().latency.StallDisk(now() + duration);
      return EndAfter(duration, [] {});
    case 10:
      victim.disk().Arm({.nth = static_cast<std::uint64_t>(random_.Between(1, 30))});
      return EndAfter(duration, [&victim] { victim.disk().DisarmFaults(); });
    default:
      victim.clock().Jump(duration * 3, now());
      return victim.machine().ClockChanged();
  }
}

void TwoClusters::Separate(bool is_separated) {
  SetLinkFault(network(), {.kind = FaultKind::kPartition, .group = kMachinesOfSite0}, {},
               is_separated);
}

void TwoClusters::AwaitMessages() { RunFor(std::max(network().last_arrival(), now()) - now()); }

void TwoClusters::KillAll(Site site) {
  for (SimNode* const node : Members(site)) {
    node->Kill();
  }
}

void TwoClusters::StartAll(Site site) {
  for (SimNode* const node : Members(site)) {
    Start(*node, node->flags());
  }
}

}  // namespace lockstep::sim
