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
#include "storage/state_jobs.h"

namespace lockstep::sim {
namespace {

constexpr Duration kStepTime = Milliseconds(1);  // of a message, a write, or a slice of work
constexpr Duration kRedialInterval = Milliseconds(500);
constexpr Duration kRestartDelay = Seconds(2);

}  // namespace

DeployedNode::DeployedNode(Deployment* deployment, const MachineAddresses& addresses,
                           const Random& random)
    : deployment_(*deployment),
      addresses_(addresses),
      random_(random.Child(0)),
      vfs_(disk_, "deployed-" + addresses.peer.host, random.Child(1)) {}

// ---- The process

void DeployedNode::Start(server::Settings flags) {
  Kill();
  flags_ = std::move(flags);
  last_exit_.reset();
  Launch();
}

void DeployedNode::Kill() {
  ++processes_;
  disk_.KillProcess();
  if (process_ != nullptr) {
    process_->Kill();
  }
  for (const auto& [peer, link] : std::exchange(links_, {})) {
    if (link.is_open()) {
      Announce(*link.to, false);
    }
  }
  services_.reset();
  member_file_.reset();
  launcher_.reset();
  process_.reset();
  replica_.reset();
  store_.reset();
  databases_.reset();
  timer_ = Instant::Never();
  is_exiting_ = false;
  disk_.StartProcess();
}

void DeployedNode::Launch() {
  process_ = std::make_unique<Process>(deployment_.scheduler(), nullptr, Random(random_.Next()));
  launcher_ = std::make_unique<SimLauncher>(SimLauncher::Machine{
      .id = {},
      .peer_address = addresses_.peer.ToString(),
      .process = *process_,
      .files = files_,
      .calls = deployment_.calls(),
      .probes = deployment_.probes(),
      .joins_in_doubt = joins_in_doubt_,
      .before_calls = [] {},
      .start_node = [this](const server::Settings& settings) { return StartNode(settings); }});
  process_->Start([this] {
    server::Settings settings = flags_;
    const auto outcome = server::StartMember(*launcher_, &settings);
    if (const auto* failure = std::get_if<server::StartFailure>(&outcome);
        failure != nullptr && process_->alive()) {
      Exit(*failure);
    }
  });
}

std::optional<server::StartFailure> DeployedNode::StartNode(const server::Settings& settings) {
  auto opened = server::OpenNodeFiles(launcher_->host(), settings, &launcher_->log());
  if (const auto* failure = std::get_if<server::StartFailure>(&opened)) {
    return *failure;
  }
  auto& [wal_lock, databases, stored] = std::get<server::OpenedFiles>(opened);
  config_ = settings.replica();
  config_.raft.incarnation = databases.incarnation();
  std::string error;
  replica_ =
      Replica::Start(config_, std::move(stored), Random(random_.Next()), LocalTime(), &error);
  if (!replica_.has_value()) {
    return server::StartFailure{server::ExitCode::kDataFolder, error, true};
  }
  store_.emplace(&databases_.emplace(std::move(databases)));
  member_file_ = std::make_unique<server::MemberFileKeeper>(launcher_->host(), settings.data_dir,
                                                            settings.cluster_id(), settings.node_id,
                                                            &launcher_->log());
  member_file_->Keep(replica_->node().membership().membership);
  services_ = std::make_unique<NodeServices>(*this, settings, deployment_.limits(), files_,
                                             deployment_.calls(), NodeId());
  services_->Listen(addresses_);
  services_->StartTasks();
  process_->Post({}, [this] {
    ReconnectPeriodically();
    Step([](Replica&, Instant) {});
  });
  return std::nullopt;
}

void DeployedNode::Exit(server::StartFailure why) {
  last_exit_ = std::move(why);
  is_exiting_ = true;
  Scheduler& scheduler = deployment_.scheduler();
  scheduler.Call(scheduler.now(), [this, &scheduler, exited = processes_] {
    if (processes_ != exited) {
      return;
    }
    Kill();
    scheduler.Call(scheduler.now() + kRestartDelay, [this, killed = processes_] {
      if (processes_ == killed) {
        Launch();
      }
    });
  });
}

// ---- The replica

void DeployedNode::Submit(Request request, std::optional<Duration> /*patience*/) {
  Step([&](Replica& replica, Instant now) { replica.Submit(std::move(request), now); });
}

void DeployedNode::Cancel(RequestId id) {
  Step([id](Replica& replica, Instant now) { replica.Cancel(id, now); });
}

void DeployedNode::Watch(WatchStreamId stream, const WatchRequest& request) {
  Step([&](Replica& replica, Instant now) { replica.Watch(stream, request, now); });
}

void DeployedNode::WatchTaken(WatchStreamId stream, std::uint64_t bytes) {
  Step([&](Replica& replica, Instant now) { replica.WatchTaken(stream, bytes, now); });
}

void DeployedNode::EndWatch(WatchStreamId stream) {
  Step([&](Replica& replica, Instant) { replica.EndWatch(stream); });
}

void DeployedNode::RequestCheckpoint() {
  Step([](Replica& replica, Instant now) { replica.RequestCheckpoint(now); });
}

void DeployedNode::ResponsesTaken(const std::vector<RequestId>& ids) {
  Step([&](Replica& replica, Instant) {
    for (const RequestId id : ids) {
      replica.ResponseTaken(id);
    }
  });
}

void DeployedNode::Step(absl::FunctionRef<void(Replica&, Instant)> input) {
  if (is_exiting_) {
    return;
  }
  input(*replica_, LocalTime());
  Effects effects = replica_->TakeEffects();
  if (effects.diverged.has_value()) {
    deployment_.Check(server::MarkDiverged(files_, flags_.data_dir, *effects.diverged));
    Exit({server::ExitCode::kDiskFailed, *effects.diverged});
  } else if (effects.expelled.has_value()) {
    deployment_.Check(server::RecordExpulsion(files_, flags_));
    Exit({server::ExitCode::kExpelled, *effects.expelled});
  } else {
    CarryOut(std::move(effects));
  }
}

// The disk does its work immediately, and reports it one step later.
void DeployedNode::CarryOut(Effects effects) {
  services_->Update();
  if (effects.membership.has_value()) {
    services_->SetMembership(effects.membership->membership);
    member_file_->Keep(effects.membership->membership);
    process_->Post({}, [this] { Reconnect(); });
  }
  if (effects.write.has_value()) {
    deployment_.Check(store_->Save({*effects.write}));
    process_->Post(kStepTime, [this, id = effects.write->id] {
      Step([id](Replica& replica, Instant now) { replica.Persisted(id, now); });
    });
  }
  for (storage::StateJob& job : storage::TakeStateJobs(effects)) {
    const auto result = std::make_shared<absl::StatusOr<storage::StateResult>>(Do(job, *store_));
    deployment_.Check(result->status());
    process_->Post(kStepTime, [this, result] {
      Step([&](Replica& replica, Instant now) { Report(std::move(**result), replica, now); });
    });
  }
  for (ValuesWanted& wanted : effects.values_wanted) {
    const absl::StatusOr<ValuesLoaded> loaded = storage::Load(std::move(wanted), *store_, 0);
    deployment_.Check(loaded.status());
    process_->Post(kStepTime, [this, values = *loaded] {
      Step([&](Replica& replica, Instant now) { replica.ValuesRead(values, now); });
    });
  }
  for (raft::Message& message : effects.messages) {
    Send(std::move(message));
  }
  for (Reply& reply : effects.replies) {
    services_->Respond(std::move(reply));
  }
  services_->PollTakenResponses();
  services_->Notify(std::move(effects.watch_answers));
  ScheduleDeadline(effects.deadline);
}

void DeployedNode::ScheduleDeadline(Instant deadline) {
  const Instant due = std::max(deadline, LocalTime() + kStepTime);
  if (due >= timer_) {
    return;
  }
  timer_ = due;
  process_->Post(due - LocalTime(), [this, due] {
    if (timer_ == due) {
      timer_ = Instant::Never();
      Step([](Replica& replica, Instant now) { replica.Advance(now); });
    }
  });
}

// ---- Peers

bool DeployedNode::IsConnected(NodeId peer, const std::string& address) const {
  const auto link = links_.find(peer);
  return link != links_.end() && link->second.is_open() && link->second.is_member &&
         link->second.to->addresses_.peer.ToString() == address;
}

void DeployedNode::ReconnectPeriodically() {
  Reconnect();
  process_->Post(kRedialInterval, [this] { ReconnectPeriodically(); });
}

void DeployedNode::Reconnect() {
  std::map<NodeId, Link> before = std::exchange(links_, {});
  for (const server::PeerTarget& peer : services_->context().directory->Peers()) {
    if (const auto kept = before.find(peer.id);
        kept != before.end() && kept->second.is_open() &&
        (kept->second.is_member || peer.addresses.size() == 1)) {
      links_.insert(before.extract(kept));
      continue;
    }
    for (const std::string& address : peer.addresses) {
      if (const std::optional<Link> link = Dial(peer, address)) {
        links_.emplace(peer.id, *link);
        process_->Post({}, [this, id = peer.id] {
          Step([id](Replica& replica, Instant now) { replica.MessagesLost(id, now); });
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
  const raft::Config& own = config_.raft;
  if (!to->has_replica()) {  // it bootstraps
    process_->Start([this, address, own] {
      const std::string header =
          net::DescribeSender(own.cluster, {own.id, addresses_.peer.ToString()});
      SimTransport(deployment_.calls(), *process_, {})
          .Call(address, net::kExchangeMethod, "",
                {.deadline = LocalTime() + kRedialInterval,
                 .headers = {{net::kIntroductionKey, header}}});
    });
    return std::nullopt;
  }
  const raft::Config& other = to->config_.raft;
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
    to->process_->Post(kStepTime, [to] { to->Reconnect(); });
  }
  return Link{
      .to = to,
      .process = to->processes_,
      .is_member = peer.incarnation == Incarnation() || peer.incarnation == other.incarnation};
}

void DeployedNode::Announce(DeployedNode& to, bool is_present) {
  to.services_->context().directory->SetPresent({config_.raft.id, addresses_.peer.ToString()},
                                                is_present);
}

void DeployedNode::Send(raft::Message message) {
  const auto link = links_.find(message.to);
  if (link == links_.end() || !link->second.is_open()) {
    return;
  }
  DeployedNode* const to = link->second.to;
  to->process_->Post(kStepTime, [to, message = std::move(message)] {
    to->Step([&](Replica& replica, Instant now) { replica.Receive(message, now); });
  });
}

}  // namespace lockstep::sim
