#include "sim/machine/node.h"

#include <algorithm>
#include <utility>

#include "core/kv/machine.h"
#include "core/kv/part.h"
#include "core/kv/requests.h"
#include "core/kv/tables.h"
#include "core/raft/node.h"
#include "core/raft/state_sink.h"
#include "server/node/datadir/divergence.h"
#include "server/node/datadir/member_file.h"
#include "sim/base/process.h"
#include "sim/base/violation.h"
#include "sim/machine/first_release.h"
#include "sim/machine/launcher.h"
#include "sim/machine/lone_node.h"
#include "sim/machine/node_services.h"
#include "sim/trace/describe.h"
#include "sim/trace/trace_sink.h"

namespace lockstep::sim {
namespace {

// The streams of a node's generator.
enum Stream : std::uint64_t {
  kElections = 1,
  kDisk,
  kCrashes,
  kSqlite,
  kIncarnation,
  kLimits,
  kProcess,
  kLoads
};

bool IsSpare(const Settings& settings, NodeId id) {
  return id.value > static_cast<std::uint64_t>(settings.nodes - settings.spares);
}

}  // namespace

SimNode::SimNode(NodeId id, const Settings& settings, const ClockError& clock, const Random& random,
                 Surroundings surroundings, std::vector<NodeListener*> listeners,
                 std::function<void(NodeId, Reply)> replies)
    : id_(id),
      settings_(settings),
      config_(ReplicaConfigOf(settings, id)),
      flags_(IsSpare(settings, id) ? server::Settings() : FounderSettings(settings, id)),
      addresses_(AddressesOf(id)),
      trial_incarnation_{(random.Child(kIncarnation).Next() >> 1) | 1},
      world_(surroundings),
      listeners_(std::move(listeners)),
      replies_(std::move(replies)),
      election_random_(random.Child(kElections)),
      disk_random_(random.Child(kDisk)),
      crash_random_(random.Child(kCrashes)),
      limits_random_(random.Child(kLimits)),
      process_random_(random.Child(kProcess)),
      load_random_(random.Child(kLoads)),
      clock_(clock.offset, clock.drift_ppm),
      vfs_(disk_, "simulated-" + std::to_string(id.value), random.Child(kSqlite)),
      joined_(!IsSpare(settings, id)) {
  config_.raft.cluster = ClusterOf(settings);
  disk_.SetSectorBytes(static_cast<std::uint64_t>(settings.sector_bytes));
  subscribers_.fill(listeners_);
  Tell(&NodeListener::ClockChanged);
}

SimNode::~SimNode() {
  // Without this, closing the databases would be work for the disk.
  disk_.KillProcess();
  KillProcess();
}

void SimNode::AddListener(NodeListener* listener) {
  listeners_.push_back(listener);
  for (std::vector<NodeListener*>& subscribers : subscribers_) {
    subscribers.push_back(listener);
  }
}

// ---- Life

bool SimNode::awaits_id() const { return repairs_ || (IsSpare(settings_, id_) && !has_started_); }

void SimNode::Stop(Duration timeout) {
  if (!running() || paused() || crash_is_due() || std::exchange(is_stopping_, true)) {
    return;
  }
  world_.quiet.Begins();
  services_->Stop(timeout, [this] {
    world_.probes.Count(Probe::kNodeShutDown);
    stop_reason_ = "it was asked to stop";
    stops_by_itself_ = true;
    crash_is_due_ = true;
  });
}

void SimNode::Crash() {
  if (std::exchange(is_stopping_, false)) {
    world_.quiet.Ends(now());
  }
  world_.quiet.Disturbed(now());  // the fault that causes it may have ended long ago
  const std::uint64_t how = crash_random_.Below(4);
  const bool power_cut = disk_.crashed() || (!stops_by_itself_ && how != 0);
  Tell(&NodeListener::Stops, power_cut);
  if (power_cut) {
    disk_.Crash(crash_random_, how <= 1 ? CrashMode::kDropAll : CrashMode::kRandom);
  } else {
    disk_.KillProcess();
  }
  if (stops_by_itself_) {
    disk_.DisarmFaults();
  }
  KillProcess();
  replica_.reset();
  files_.reset();
  store_.reset();
  log_queue_.clear();
  log_group_.clear();
  state_queue_.clear();
  state_busy_ = false;
  state_result_ = {};
  loads_.clear();
  disk_busy_until_ = now();
  waiting_.clear();
  is_working_ = false;
  deadline_ = Instant::Never();
  deadline_event_ = SimTime::Never();
  effects_wait_ = false;
  crash_is_due_ = false;
  stops_by_itself_ = false;
  crash_point_ = CrashPoint::kNone;
  ++life_;
}

void SimNode::Wipe() {
  Crash();
  if (!awaits_id()) {
    EmptyDisk();
    disk_is_gone_ = has_started_;
  }
}

void SimNode::EmptyDisk() {
  disk_.Wipe();
  Tell(&NodeListener::DiskEmptied);
}

void SimNode::WipeAndForget() {
  Wipe();
  if (awaits_id() || IsSpare(settings_, id_)) {
    return;  // it would join again, under another ID
  }
  has_started_ = false;
  disk_is_gone_ = false;
  is_another_ = true;
  Tell(&NodeListener::IdentityChanged);
  world_.probes.Count(Probe::kStartedAnew);
}

void SimNode::TryAlone(std::uint64_t writes) {
  if (has_started_ || life_ > 0 || running() || disk_.room() < Disk::kPlenty ||
      BeganWithFirstRelease() || settings_.upgrade == 3 || settings_.bootstrap != kMembersGiven ||
      IsSpare(settings_, id_)) {
    return;
  }
  const auto failure = [this](const std::string& why) {
    return Violation("a node serves alone", "with node " + std::to_string(id_.value) +
                                                " as a single-node cluster, " + why);
  };
  const storage::FirstStart first{.incarnation = trial_incarnation_,
                                  .membership = raft::MembershipOf({id_})};
  absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open(
      "", vfs_.name(), {kCluster, id_}, first, storage::Expect::kFilesOrNone,
      static_cast<std::uint64_t>(settings_.page_bytes));
  if (!store.ok()) {
    throw failure("its files could not be opened: " + store.status().ToString());
  }
  LoneNode alone(ReplicaConfigOf(settings_, id_), *std::move(store), election_random_, failure);
  alone.GoOn([&] { return alone.replica().node().commit_index() > Index(); });
  for (std::uint64_t i = 0; i < writes; ++i) {
    // Keys of clients, too: nobody may be answered with them.
    alone.Ask(kv::Transact{.transaction = kv::PutTransaction("k" + std::to_string(i % 10), "old")});
  }
  trial_revision_ = alone.replica().machine().summary().revision;
  has_started_ = true;
  is_another_ = true;
  Tell(&NodeListener::IdentityChanged);
  world_.probes.Count(Probe::kTriedAlone);
}

void SimNode::ForgetTrial() {
  Tell(&NodeListener::TrialEnds);
  if (has_process()) {
    Crash();
  }
  EmptyDisk();
  has_started_ = false;
  disk_is_gone_ = false;
  is_another_ = false;
  trial_revision_ = Revision();
  refusals_ = 0;
  has_diverged_ = false;
  expulsions_ = 0;
  alter_in_start_ = false;
  SetAltered(false);
  Tell(&NodeListener::IdentityChanged);
}

void SimNode::Pause() {
  ++pauses_;
  if (process_ != nullptr) {
    process_->Pause();
  }
  Tell(&NodeListener::Paused);
}

void SimNode::Resume() {
  --pauses_;
  if (process_ != nullptr) {
    process_->Resume();
  }
  if (pauses_ > 0) {
    return;
  }
  Tell(&NodeListener::Resumed);
  HandleWhatWaited();
}

void SimNode::HandleWhatWaited() {
  handles_what_waited_ = true;
  for (const std::function<void()>& work : std::exchange(waiting_, {})) {
    // What crashes on the way needs the rest no more.
    if (running() && !crash_is_due_) {
      work();
    }
  }
  handles_what_waited_ = false;
  if (effects_wait_ && !crash_is_due_) {
    TakeEffects();
  }
}

void SimNode::Handle(const Event& event) {
  if (event.life != life_ || !running()) {
    return;
  }
  if (event.kind == EventKind::kWorkDone) {
    is_working_ = false;
    if (!paused()) {
      HandleWhatWaited();
    }
    return;
  }
  if (Waits()) {
    waiting_.push_back([this, event] { Handle(event); });
    return;
  }
  switch (event.kind) {
    case EventKind::kDeadline:
      if (event.time == deadline_event_) {
        deadline_event_ = SimTime::Never();
      }
      if (LocalTime() < deadline_) {
        ScheduleDeadline();
        return;
      }
      Step([](Replica& replica, Instant local) { replica.Advance(local); });
      return Tell(NodeListener::kDidWhatWasDue, &NodeListener::DidWhatWasDue);
    case EventKind::kLogExecute:
      return ExecuteLog();
    case EventKind::kLogReport:
      return ReportLog();
    case EventKind::kStateExecute:
      return DoStateJob();
    case EventKind::kStateReport:
      return ReportStateJob();
    case EventKind::kLoadExecute:
      return DoLoad(event.payload);
    case EventKind::kLoadReport:
      return ReportLoad(event.payload);
    default:
      return;
  }
}

void SimNode::Receive(const raft::Message& message) {
  if (!running()) {
    return;
  }
  if (Waits()) {
    waiting_.push_back([this, message] { Receive(message); });
    return;
  }
  if (message.origin == kTwinOrigin &&
      replica_->node().committed_membership().membership.origin == Origin()) {
    return;  // nobody could tell that it is of a twin
  }
  if (IsOfFirstRelease() && message.rules_known != 0) {
    if (message.cluster == kCluster && message.to == id_) {
      CheckFirstReleaseReads(message);  // it looks at no more than the address of others' messages
    }
    raft::Message heard = message;
    AsFirstRelease(&heard);
    return Receive(heard);
  }
  if (IsOfRelease02() && message.rules_known > raft::kRulesOfRelease02) {
    if (message.cluster == kCluster && message.to == id_) {
      CheckRelease02Reads(message);
    }
    raft::Message heard = message;
    heard.rules_known = raft::kRulesOfRelease02;  // as a leader it raises the version no further
    return Receive(heard);
  }
  Tell(NodeListener::kMessageArrives, &NodeListener::MessageArrives, message);
  Step([&](Replica& replica, Instant local) {
    replica.Receive(message, local);
    Tell(NodeListener::kMessageHandled, &NodeListener::MessageHandled, message);
  });
  Tell(NodeListener::kMessageDone, &NodeListener::MessageDone, message);
}

void SimNode::Submit(Request request, std::optional<Duration> patience) {
  if (!running()) {
    return;
  }
  if (Waits()) {
    waiting_.push_back([this, request, patience] { Submit(request, patience); });
    return;
  }
  const bool waits = settings_.reads_wait != 0 && std::holds_alternative<Read>(request.body);
  if (patience.has_value()) {
    request.deadline = waits ? Instant::Never() : LocalTime() + *patience;
  }
  Tell(NodeListener::kRequestArrives, &NodeListener::RequestArrives, request);
  Step([&](Replica& replica, Instant local) {
    const RequestId id = request.id;
    replica.Submit(std::move(request), local);
    Tell(NodeListener::kRequestHandled, &NodeListener::RequestHandled, id);
  });
}

void SimNode::Cancel(RequestId id) {
  if (Waits()) {
    waiting_.push_back([this, id] { Cancel(id); });
    return;
  }
  Tell(&NodeListener::RequestCanceled, id);
  Step([id](Replica& replica, Instant local) { replica.Cancel(id, local); });
}

void SimNode::Watch(WatchStreamId stream, const WatchRequest& request) {
  if (!running()) {
    return;
  }
  if (Waits()) {
    waiting_.push_back([this, stream, request] { Watch(stream, request); });
    return;
  }
  Tell(&NodeListener::WatchArrives, stream, request);
  Step([&](Replica& replica, Instant local) { replica.Watch(stream, request, local); });
}

void SimNode::WatchTaken(WatchStreamId stream, std::uint64_t bytes) {
  if (!running()) {
    return;
  }
  if (Waits()) {
    waiting_.push_back([this, stream, bytes] { WatchTaken(stream, bytes); });
    return;
  }
  Step([&](Replica& replica, Instant local) { replica.WatchTaken(stream, bytes, local); });
}

void SimNode::EndWatch(WatchStreamId stream) {
  if (!running()) {
    return;
  }
  if (Waits()) {
    waiting_.push_back([this, stream] { EndWatch(stream); });
    return;
  }
  Tell(&NodeListener::WatchEnds, stream);
  Step([stream](Replica& replica, Instant) { replica.EndWatch(stream); });
}

void SimNode::RequestCheckpoint() {
  if (running() && !paused()) {
    Step([](Replica& replica, Instant local) { replica.RequestCheckpoint(local); });
  }
}

void SimNode::ResponsesTaken(const std::vector<RequestId>& ids) {
  Step([&ids](Replica& replica, Instant) {
    for (const RequestId id : ids) {
      replica.ResponseTaken(id);
    }
  });
}

void SimNode::MessagesLost(NodeId peer) {
  if (!running()) {
    return;
  }
  if (Waits()) {
    waiting_.push_back([this, peer] { MessagesLost(peer); });
    return;
  }
  Step([peer](Replica& replica, Instant local) { replica.MessagesLost(peer, local); });
}

void SimNode::ConnectionRefused(NodeId peer) {
  if (!running()) {
    return;
  }
  if (Waits()) {
    waiting_.push_back([this, peer] { ConnectionRefused(peer); });
    return;
  }
  Step([this, peer](Replica& replica, Instant local) {
    replica.ConnectionRefused(peer, local);
    Tell(&NodeListener::ConnectionRefused, peer);
  });
}

// Raft's messages go by node ID. A peer counts as connected if it listens at the address.
bool SimNode::IsConnected(NodeId peer, const std::string& address) const {
  const RpcPort* const port = world_.calls.PortAt(address);
  return port != nullptr && port->machine() == peer && !world_.network.IsCut(id_, peer);
}

void SimNode::DisarmCrashes() {
  disk_.DisarmFaults();
  crash_point_ = CrashPoint::kNone;
}

void SimNode::MakePerfect() {
  settings_.disk_min_us = std::min<std::int64_t>(settings_.disk_min_us, 200);
  settings_.disk_spread_us = std::min<std::int64_t>(settings_.disk_spread_us, 200);
  settings_.load_spread_us = std::min<std::int64_t>(settings_.load_spread_us, 50);
  settings_.disk_stall_permille = settings_.work_unit_ns = 0;
  disk_stalled_until_ = state_stalled_until_ = now();
  cut_in_start_ = 0;
  fault_in_start_.reset();
  cut_in_state_write_ = 0;
  alter_in_start_ = false;
}

// The process before this one was of an earlier release: so are its files, and whatever happens to
// this start happens while they are lifted. Files that are damaged stay as they are.
void SimNode::WriteAsEarlierRelease() {
  absl::StatusOr<storage::NodeFiles> files = storage::LockNodeFiles(
      "", vfs_.name(), {.cluster = kCluster, .node = id_}, storage::Expect::kFiles,
      static_cast<std::uint64_t>(settings_.page_bytes));
  if (files.ok() &&
      storage::LowerNodeFiles(*std::move(files),
                              BeganWithRelease02() ? storage::Release::k02 : storage::Release::k01)
          .ok()) {
    world_.probes.Count(Probe::kFilesLifted);
    Tell(&NodeListener::FilesLowered);
  }
}

// ---- Data that is not that of the others

void SimNode::SetAltered(bool altered) {
  has_altered_data_ = altered;
  Tell(&NodeListener::DataAltered);
}

// A key that no client asks for: until the node is found out, nobody may be answered wrongly. The
// digest that goes with the data is that of what is in the memory, as if it had been applied so.
void SimNode::AlterMemory(kv::Image* image) {
  const Revision revision = image->summary.revision;
  if (revision < Revision{2}) {
    return;
  }
  // No two alterations are the same: a quorum of them would be the truth.
  const std::string value = std::to_string(id_.value) + "." + std::to_string(life_);
  std::string error;
  std::optional<kv::Contents> contents = kv::ReadRows(std::move(image->rows), &error);
  CORE_ASSERT(contents.has_value());
  contents->keys.push_back({.id = {revision, kv::kRowSubMax},
                            .key_value = {.key = "nobody wrote this",
                                          .value = value,
                                          .create_revision = revision,
                                          .mod_revision = revision,
                                          .version = 1}});
  *image = kv::MakeImage(image->summary, image->membership, *contents);
  world_.probes.Count(Probe::kMemoryAltered);
  SetAltered(true);
}

// As the server does it: the files count as damaged from now on.
void SimNode::Diverged(const std::string& why) {
  Tell(&NodeListener::Diverged, why);
  if (crash_is_due_) {
    return;
  }
  stop_reason_ = why;
  stops_by_itself_ = true;
  crash_is_due_ = true;
  if (flags_.repair && !is_another_) {
    has_diverged_ = true;
    server::MarkDiverged(file_system_, flags_.data_dir, why).IgnoreError();  // or it is found again
    return;
  }
  refusals_ = kRefusalsMax;
  Tell(&NodeListener::GivenUp);
}

// ---- The replica

void SimNode::Step(absl::FunctionRef<void(Replica&, Instant)> input) {
  if (!effects_wait_) {
    role_before_ = replica_->node().role();
    commit_before_ = replica_->node().commit_index();
  }
  LookAtClock();
  const Instant local = LocalTime();
  Tell(NodeListener::kBeforeInput, &NodeListener::BeforeInput, local);
  input(*replica_, local);
  effects_wait_ = true;
  if (!handles_what_waited_ || !MayHandleMore()) {
    TakeEffects();
  }
}

// Oracles judge what a node does by what it is when its effects are taken: what it does as a leader
// or as a candidate must be seen before it is something else.
bool SimNode::MayHandleMore() const {
  const raft::Node& node = replica_->node();
  const bool leads_on = node.role() == Role::kLeader && role_before_ == Role::kLeader;
  return node.commit_index() == commit_before_ && (node.role() == Role::kFollower || leads_on);
}

void SimNode::TakeEffects() {
  effects_wait_ = false;
  Effects effects = replica_->TakeEffects();
  if (effects.diverged.has_value()) {
    return Diverged(*effects.diverged);  // it does nothing any more
  }
  Tell(NodeListener::kEffectsTaken, &NodeListener::EffectsTaken, effects);
  TraceState();
  const Duration work = {static_cast<std::int64_t>(effects.work.units) * settings_.work_unit_ns};
  if (work > Duration() && !std::exchange(is_working_, true)) {
    After(work, EventKind::kWorkDone);
  }
  CarryOut(std::move(effects));
  Tell(NodeListener::kRested, &NodeListener::Rested);
}

void SimNode::CarryOut(Effects&& effects) {
  if (std::any_of(effects.events.begin(), effects.events.end(), [](const raft::Event& event) {
        return event.kind == raft::Event::Kind::kSnapshotInstalled;
      })) {
    SetAltered(false);  // all of it is that of others now
  }
  services_->Update();
  if (effects.membership.has_value()) {
    services_->SetMembership(effects.membership->membership);
    if (member_file_ != nullptr) {
      member_file_->Keep(effects.membership->membership);
    }
  }
  if (effects.write.has_value()) {
    log_queue_.push_back(*std::move(effects.write));
    StoreLog();
  }
  for (storage::StateJob& job : storage::TakeStateJobs(effects)) {
    state_queue_.push_back(std::move(job));
  }
  BeginStateJob();
  for (ValuesWanted& wanted : effects.values_wanted) {
    BeginLoad(std::move(wanted));
  }
  if (effects.has_lost_value && has_altered_data_) {
    StopBecause(storage::LostValueError());  // the added key has never been on the disk
  } else if (effects.has_lost_value) {
    Stored(storage::LostValueError(), "loading values");
  }
  for (raft::Message& message : effects.messages) {
    if (IsOfFirstRelease()) {
      AsFirstRelease(&message);
    } else if (IsOfRelease02()) {
      message.rules_known = raft::kRulesOfRelease02;
    }
    Tell(NodeListener::kSends, &NodeListener::Sends, message, world_.network.sent() + 1);
    TraceSink sink(world_.trace);
    raft::Tell(message, sink);
    world_.network.Send(std::move(message));
  }
  for (Reply& reply : effects.replies) {
    Tell(NodeListener::kAnswers, &NodeListener::Answers, reply);
    world_.trace.Add(reply.id.value << 8 | reply.result.index());
    if (reply.id.value > NodeServices::kIdBase) {
      services_->Respond(std::move(reply));
    } else {
      replies_(id_, std::move(reply));
    }
  }
  services_->PollTakenResponses();
  std::vector<WatchAnswer> for_services;
  for (WatchAnswer& answer : effects.watch_answers) {
    if (answer.stream.value > NodeServices::kIdBase) {
      for_services.push_back(std::move(answer));
    } else if (watchers_) {
      watchers_(id_, std::move(answer));
    }
  }
  services_->Notify(std::move(for_services));
  deadline_ = effects.deadline;
  ScheduleDeadline();
  if (effects.expelled.has_value() && !crash_is_due_) {
    stop_reason_ = *effects.expelled;
    Tell(&NodeListener::Expelled);
    ++expulsions_;
    stops_by_itself_ = true;
    crash_is_due_ = true;
  }
}

// One that is all of its cluster finds that everybody knows the latest rules, and writes them.
bool SimNode::IsOfFirstRelease() const {
  return BeganWithFirstRelease() && life_ == 0 && !IsSpare(settings_, id_) &&
         replica_->node().membership().membership.IsPlain();
}

bool SimNode::IsOfRelease02() const {
  return BeganWithRelease02() && life_ == 0 && !IsSpare(settings_, id_) &&
         replica_->node().membership().membership.rules <= raft::kRulesOfRelease02;
}

void SimNode::ScheduleDeadline() {
  const SimTime due = clock_.WhenReads(deadline_, now());
  // A deadline that moved later is noticed when the event that is there already comes.
  if (running() && due < deadline_event_) {
    deadline_event_ = due;
    world_.scheduler.At(due, EventKind::kDeadline, static_cast<std::uint16_t>(id_.value), life_);
  }
}

// ---- Small things

void SimNode::TraceState() {
  const raft::Node& node = replica_->node();
  const kv::Summary summary = replica_->machine().summary();
  Trace& trace = world_.trace;
  trace.Add(node.current_term().value << 8 | static_cast<std::uint64_t>(node.role()));
  trace.Add(node.commit_index().value);
  trace.Add(node.log().last_index().value);
  trace.Add(summary.applied_index.value);
  trace.Add(summary.digest);
  // All of the state now and then: a difference shows before it has changed a message.
  if (constexpr std::uint64_t kEvery = 1024; ++traced_states_ % kEvery == 0) {
    TraceSink sink(trace);
    node.TellState(sink);
  }
}

Instant SimNode::LocalTime() const { return clock_.Read(now()); }

void SimNode::ClockChanged() {
  // Who was told a later time waits for that, and does nothing by time until then.
  if (const SimTime again = clock_.WhenCaughtUp(now()); again != SimTime::Never()) {
    world_.quiet.Disturbed(again);
  }
  ScheduleDeadline();
  if (process_ != nullptr) {
    process_->ClockChanged();
  }
  Tell(&NodeListener::ClockChanged);
}

bool SimNode::HoldsLease() const {
  return running() && !(stepped_back_ && LocalTime() >= told_) &&
         replica_->node().HoldsLease(LocalTime());
}

// A step back that ended before anybody looked is one that nobody can know of.
void SimNode::LookAtClock() {
  if (std::exchange(stepped_back_, false) && LocalTime() >= told_) {
    clock_.StepBackUnnoticed();
    Tell(&NodeListener::ClockChanged);
  }
  told_ = LocalTime();
}

void SimNode::StepClockBack(Duration by) {
  clock_.StepBack(by, now());
  stepped_back_ = running();
  ClockChanged();
}

void SimNode::After(Duration delay, EventKind kind, std::uint64_t payload) {
  world_.scheduler.After(delay, kind, static_cast<std::uint16_t>(id_.value), life_, payload);
}

}  // namespace lockstep::sim
