#include "sim/drills/deployed_node.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/raft/node.h"
#include "net/introduction.h"
#include "server/node/datadir/divergence.h"
#include "server/node/datadir/node_files.h"
#include "server/node/membership/identity.h"
#include "server/node/membership/start.h"
#include "sim/drills/deployment.h"
#include "sim/machine/launcher.h"
#include "storage/state_jobs.h"

namespace lockstep::sim {
namespace {

constexpr Duration kStepTime = Milliseconds(1);  // of a message
constexpr Duration kRedialInterval = Milliseconds(500);
constexpr Duration kRestartDelay = Seconds(2);

}  // namespace

DeployedNode::DeployedNode(Deployment* deployment, const MachineAddresses& addresses,
                           const Random& random)
    : deployment_(*deployment),
      random_(random.Child(0)),
      machine_(this, {}, addresses, {}, {}, random.Child(1), deployment->surroundings()) {}

// ---- The process

void DeployedNode::Start(server::Settings flags) {
  Kill();
  machine_.flags = std::move(flags);
  last_exit_.reset();
  Launch();
}

void DeployedNode::Kill() {
  machine_.disk.KillProcess();
  for (const auto& [peer, link] : std::exchange(links_, {})) {
    if (link.is_open()) {
      Announce(*link.to, false);
    }
  }
  machine_.KillProcess();
  machine_.disk.StartProcess();
}

void DeployedNode::Launch() {
  machine_.StartProcess();
  machine_.process().Start([this] {
    server::Settings settings = flags();
    const auto outcome = server::StartMember(machine_.launcher(), &settings);
    if (const auto* failure = std::get_if<server::StartFailure>(&outcome);
        failure != nullptr && machine_.process().alive()) {
      Exit(*failure);
    }
  });
}

std::optional<server::StartFailure> DeployedNode::StartNode(const server::Settings& settings) {
  auto opened =
      server::OpenNodeFiles(machine_.launcher().host(), settings, &machine_.launcher().log());
  if (const auto* failure = std::get_if<server::StartFailure>(&opened)) {
    return *failure;
  }
  auto& [wal_lock, databases, stored] = std::get<server::OpenedFiles>(opened);
  server::Settings running = settings;
  running.core = settings.replica();
  running.core.raft.incarnation = databases.incarnation();
  std::string error;
  std::optional<Replica> started = Replica::Start(
      running.core, std::move(stored), Random(random_.Next()), machine_.process().Now(), &error);
  if (!started.has_value()) {
    return server::StartFailure{server::ExitCode::kDataFolder, error, true};
  }
  machine_.Serve(running, *std::move(started), std::move(databases), deployment_.limits(), true);
  machine_.services().Listen();
  machine_.services().StartTasks();
  machine_.process().Post({}, [this] {
    ReconnectPeriodically();
    machine_.services().driver().Run();
  });
  return std::nullopt;
}

void DeployedNode::Exit(server::StartFailure why) {
  last_exit_ = std::move(why);
  machine_.is_exiting = true;
  Scheduler& scheduler = deployment_.scheduler();
  scheduler.Call(scheduler.now(), [this, &scheduler, exited = machine_.life()] {
    if (machine_.life() != exited) {
      return;
    }
    Kill();
    scheduler.Call(scheduler.now() + kRestartDelay, [this, killed = machine_.life()] {
      if (machine_.life() == killed) {
        Launch();
      }
    });
  });
}

void DeployedNode::OnEffects(const Effects& effects) {
  if (effects.diverged.has_value()) {
    deployment_.Check(server::MarkDiverged(files(), flags().data_dir, *effects.diverged));
    Exit({server::ExitCode::kDiskFailed, *effects.diverged});
  } else if (effects.expelled.has_value()) {
    deployment_.Check(server::RecordExpulsion(files(), flags()));
    Exit({server::ExitCode::kExpelled, *effects.expelled});
  } else if (effects.membership.has_value()) {
    machine_.process().Post({}, [this] { Reconnect(); });
  }
}

void DeployedNode::OnDiskFailure(const absl::Status& status, const char*) {
  deployment_.Check(status);
}

// ---- Peers

bool DeployedNode::IsConnected(NodeId peer, const std::string& address) const {
  const auto link = links_.find(peer);
  return link != links_.end() && link->second.is_open() && link->second.is_member &&
         link->second.to->addresses().peer.ToString() == address;
}

void DeployedNode::ReconnectPeriodically() {
  Reconnect();
  machine_.process().Post(kRedialInterval, [this] { ReconnectPeriodically(); });
}

void DeployedNode::Reconnect() {
  std::map<NodeId, Link> before = std::exchange(links_, {});
  for (const server::PeerTarget& peer : directory().Peers()) {
    if (const auto kept = before.find(peer.id);
        kept != before.end() && kept->second.is_open() &&
        (kept->second.is_member || peer.addresses.size() == 1)) {
      links_.insert(before.extract(kept));
      continue;
    }
    for (const std::string& address : peer.addresses) {
      if (const std::optional<Link> link = Dial(peer, address)) {
        links_.emplace(peer.id, *link);
        machine_.process().Post({}, [this, id = peer.id] {
          machine_.services().driver().HandIn(SimDriver::LostMessages{id});
        });
        break;
      }
    }
  }
  for (const auto& [peer, link] : before) {
    if (link.is_open()) {
      Announce(*link.to, false);
    }
  }
}

std::optional<DeployedNode::Link> DeployedNode::Dial(const server::PeerTarget& peer,
                                                     const std::string& address) {
  DeployedNode* const to = deployment_.NodeAt(address);
  if (to == nullptr || deployment_.calls().PortAt(address) == nullptr) {
    return std::nullopt;
  }
  const raft::Config& own = config().raft;
  if (!to->has_replica()) {  // it bootstraps
    machine_.process().Start([this, address, own] {
      const std::string header =
          net::DescribeSender(own.cluster, {own.id, addresses().peer.ToString()});
      SimTransport(deployment_.calls(), machine_.process(), {})
          .Call(address, net::kExchangeMethod, "",
                {.deadline = machine_.process().Now() + kRedialInterval,
                 .headers = {{net::kIntroductionKey, header}}});
    });
    return std::nullopt;
  }
  const raft::Config& other = to->config().raft;
  if (other.cluster != own.cluster) {
    return std::nullopt;
  }
  Announce(*to, true);
  if (other.id != peer.id) {
    Announce(*to, false);
    return std::nullopt;
  }
  if (const auto back = to->links_.find(own.id);
      back == to->links_.end() || !back->second.is_open()) {
    to->machine_.process().Post(kStepTime, [to] { to->Reconnect(); });
  }
  return Link{
      .to = to,
      .process = to->machine_.life(),
      .is_member = peer.incarnation == Incarnation() || peer.incarnation == other.incarnation};
}

void DeployedNode::Announce(DeployedNode& to, bool is_present) {
  to.directory().SetPresent({config().raft.id, addresses().peer.ToString()}, is_present);
}

void DeployedNode::Send(raft::Message message) {
  const auto link = links_.find(message.to);
  if (link == links_.end() || !link->second.is_open()) {
    return;
  }
  DeployedNode* const to = link->second.to;
  to->machine_.process().Post(kStepTime, [to, message = std::move(message)] {
    to->machine_.services().driver().HandIn(message);
  });
}

}  // namespace lockstep::sim
