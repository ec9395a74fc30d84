#include "sim/machine/driver.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <memory>
#include <string>
#include <utility>

#include "core/kv/codec.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "sim/base/heap.h"
#include "sim/machine/node_services.h"
#include "sim/trace/describe.h"
#include "storage/snapshot/chunk_compression.h"

namespace lockstep::sim {
namespace {

// Returns the summary of state.db after `write`, or nullopt if the write does not change the data.
std::optional<kv::Summary> NewSummary(const StateWrite& write) {
  if (const auto* checkpoint = std::get_if<Checkpoint>(&write)) {
    return checkpoint->deltas.back().summary;
  }
  const auto* received = std::get_if<ReceivedPart>(&write);
  if (received == nullptr || received->part.next != 0) {
    return std::nullopt;
  }
  std::string error;
  const std::optional<kv::Image> image = storage::UnpackChunk(received->part, &error);
  return image.has_value() ? std::optional(image->summary) : std::nullopt;
}

// Returns the request with its transaction in the body, where listeners expect it.
Request Decoded(Request request) {
  if (!request.encoded.empty()) {
    request.body = std::get<kv::Transact>(kv::DecodeCommand(request.encoded).value());
  }
  return request;
}

// For listeners, a request arrives when it first starts. Returns null for any other input.
const Request* NewRequestIn(const server::ReplicaLoop::ReplicaInput& input) {
  const auto* const admitted = std::get_if<Admitted>(&input);
  return admitted == nullptr || admitted->has_started() ? nullptr : admitted->request();
}

// Machines share no memory, so the bytes of a message must leave the heap of its sender, and enter that of its receiver.
void CopyPayloads(raft::Message& message) {
  message = raft::Message(message);
  if (auto* const append = std::get_if<raft::AppendEntries>(&message.body)) {
    for (raft::Entry& entry : append->entries) {
      entry.payload = Bytes::Copy(entry.payload);
    }
  } else if (auto* const snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
    snapshot->part.data = Bytes::Copy(snapshot->part.data);
  } else if (auto* const forward = std::get_if<raft::Forward>(&message.body)) {
    forward->command = Bytes::Copy(forward->command);
  }
}

std::uint64_t TransferredBytes(const Disk& disk) {
  return disk.counters().bytes_read + disk.counters().bytes_written;
}

}  // namespace

SimDriver::SimDriver(Machine& machine, Replica replica, storage::NodeStore store,
                     const server::AdmissionLimits& limits, Duration thread_switch,
                     std::uint64_t value_file_bytes_min)
    : ReplicaLoop(std::move(replica), limits, &machine.process(), Milliseconds(4)),
      machine_(machine),
      listeners_(machine.listeners),
      admission_limits_(limits),
      thread_switch_(thread_switch),
      store_(std::move(store)),
      files_(&store_, machine.disk, value_file_bytes_min),
      role_before_(this->replica().node().role()),
      commit_before_(this->replica().node().commit_index()),
      last_input_at_(LocalTime()) {
  // Each loader keeps a connection from its first load on. If that came late, it would look like a leak.
  if (this->replica().memory().has_limit()) {
    machine_.process().Post({}, [this] {
      for (const std::size_t loader : {0U, 1U}) {
        if (is_stopped_ || machine_.must_stop() ||
            !Succeeded(storage::Load({}, files_, loader).status(), "loading values")) {
          return;
        }
      }
    });
  }
}

// ---- The inbox

void SimDriver::Enqueue(std::vector<ClientRequest> requests, Execution) {
  if (!is_stopped_ && machine_.process().alive()) {
    listeners_.Notify(&NodeListener::RequestsQueued, requests.size());
  }
  SwitchThreads(
      {std::make_move_iterator(requests.begin()), std::make_move_iterator(requests.end())});
}

void SimDriver::Enqueue(Control control) {
  std::vector<Input> inputs;
  inputs.emplace_back(std::move(control));
  SwitchThreads(std::move(inputs));
}

void SimDriver::SwitchThreads(std::vector<Input> inputs) {
  if (is_stopped_ || !machine_.process().alive()) {
    for (Input& input : inputs) {
      Reject(input);
    }
    return;
  }
  switching_.push_back(std::move(inputs));
  machine_.process().Post(machine_.latency.ThreadSwitchDelay(thread_switch_), [this] {
    if (!is_stopped_) {
      std::move(switching_.front().begin(), switching_.front().end(), std::back_inserter(inbox_));
      switching_.pop_front();
      Run();
    }
  });
}

void SimDriver::Deliver(Input input) {
  const HeapScope scope(machine_.heap());
  if (auto* const message = std::get_if<raft::Message>(std::get_if<ReplicaInput>(&input));
      message != nullptr && machine_.heap() != nullptr) {
    CopyPayloads(*message);
  }
  inbox_.push_back(std::move(input));
  Run();
}

void SimDriver::Run() {
  const auto may_run = [this] {
    return !is_working_ && !is_stopped_ && !has_drained() && !machine_.paused() &&
           !machine_.must_stop();
  };
  if (is_busy_ || !may_run()) {
    return;
  }
  const HeapScope scope(machine_.heap());
  is_busy_ = true;
  do {
    is_batch_ = inbox_.size() > 1;
    HandleAll(std::exchange(inbox_, {}));
  } while (!inbox_.empty() && may_run());
  is_busy_ = false;
  ScheduleTimer();
  if (has_drained() && !machine_.must_stop()) {
    Abandon();
    on_drained_(has_drained_completely());
  }
}

// A deadline that has moved later is noticed when the earlier timer fires.
void SimDriver::ScheduleTimer() {
  const SimTime now = machine_.world.scheduler.now();
  if (const SimTime due = std::max(now, machine_.clock.WhenReads(deadline(), now)); due < timer_) {
    timer_ = due;
    machine_.process().Post(due - now, [this, due] {
      if (timer_ == due) {
        timer_ = SimTime::Never();
        Run();
      }
    });
  }
}

void SimDriver::Stop(Duration timeout, std::function<void(bool)> done) {
  StopAdmitting();
  on_drained_ = std::move(done);
  std::vector<Input> inputs;
  inputs.emplace_back(server::Drain(LocalTime(), timeout));
  SwitchThreads(std::move(inputs));
}

void SimDriver::Abandon() {
  is_stopped_ = true;
  switching_.push_front(std::exchange(inbox_, {}));
  for (std::vector<Input>& inputs : std::exchange(switching_, {})) {
    SwitchThreads(std::move(inputs));
  }
  AbandonInFlight();
}

// ---- A step

void SimDriver::Feed(ReplicaInput& input) {
  if (machine_.must_stop()) {
    return;
  }
  BeforeFeeding(input);
  const bool was_applying = replica().is_applying();
  const Request* const request = NewRequestIn(input);
  const RequestId id = request == nullptr ? RequestId() : request->id;
  ReplicaLoop::Feed(input);
  const auto* const message = std::get_if<raft::Message>(&input);
  if (message != nullptr) {
    listeners_.Notify(NodeListener::kMessageHandled, &NodeListener::MessageHandled, *message);
  } else if (request != nullptr) {
    listeners_.Notify(NodeListener::kRequestHandled, &NodeListener::RequestHandled, id);
  } else if (const auto* lost = std::get_if<LostMessages>(&input)) {
    listeners_.Notify(&NodeListener::LossReported, lost->peer);
  } else if (const auto* refused = std::get_if<RefusedConnection>(&input)) {
    listeners_.Notify(&NodeListener::ConnectionRefused, refused->peer);
  } else if (const auto* space = std::get_if<DiskSpace>(&input); space && !was_applying) {
    listeners_.Notify(&NodeListener::DiskSpaceHandled, *space);
  }
  has_pending_effects_ = true;
  const bool is_tick = std::holds_alternative<Tick>(input);
  if (is_tick || !is_batch_ || !MayBatchMore()) {
    Flush();
  }
  if (message != nullptr) {
    listeners_.Notify(NodeListener::kMessageDone, &NodeListener::MessageDone, *message);
  } else if (is_tick) {
    listeners_.Notify(NodeListener::kTimerHandled, &NodeListener::TimerHandled);
  }
}

void SimDriver::BeforeFeeding(const ReplicaInput& input) {
  if (const auto* message = std::get_if<raft::Message>(&input)) {
    listeners_.Notify(NodeListener::kMessageArrives, &NodeListener::MessageArrives, *message);
  } else if (const auto* persisted = std::get_if<Persisted>(&input)) {
    --log_reports_in_flight_;
    listeners_.Notify(&NodeListener::LogReported, persisted->id);
  } else if (const Request* const request = NewRequestIn(input)) {
    has_request_waited_ = std::get<Admitted>(input).waited_for() != WaitReason::kNone;
    const HeapScope unmeasured(nullptr);
    listeners_.Notify(NodeListener::kRequestArrives, &NodeListener::RequestArrives,
                      Decoded(*request));
  } else if (const auto* canceled = std::get_if<CanceledRequest>(&input)) {
    listeners_.Notify(&NodeListener::RequestCanceled, canceled->id);
  } else if (const auto* responses = std::get_if<LargeReadsConsumed>(&input)) {
    for (const RequestId id : responses->ids) {
      listeners_.Notify(&NodeListener::ResponseTaken, id);
    }
  } else if (const auto* watch = std::get_if<WatchInput>(&input)) {
    listeners_.Notify(&NodeListener::WatchArrives, watch->stream, watch->request);
  } else if (const auto* taken = std::get_if<WatchBytesConsumed>(&input)) {
    listeners_.Notify(&NodeListener::WatchTaken, taken->stream, taken->bytes);
  } else if (const auto* ended = std::get_if<EndedWatch>(&input)) {
    listeners_.Notify(&NodeListener::WatchStreamCloses, ended->stream);
  } else if (const auto* space = std::get_if<DiskSpace>(&input)) {
    listeners_.Notify(&NodeListener::DiskSpaceArrives, *space);
  } else if (std::holds_alternative<ValuesLoaded>(input)) {
    --loads_in_flight_;
  } else if (const auto* result = std::get_if<storage::StateResult>(&input)) {
    if (std::holds_alternative<MaintenanceResult>(*result)) {
      listeners_.Notify(&NodeListener::Maintained);
    }
    state_queue_.pop_front();
    BeginStateJob();
  }
  if (!has_pending_effects_) {
    role_before_ = replica().node().role();
    commit_before_ = replica().node().commit_index();
  }
  // The replica cannot detect a step back if the clock has caught up before the next input.
  if (std::exchange(clock_stepped_back_, false) && LocalTime() >= last_input_at_) {
    machine_.clock.StepBackUnnoticed();
    listeners_.Notify(&NodeListener::ClockChanged);
  }
  last_input_at_ = LocalTime();
  listeners_.Notify(NodeListener::kBeforeInput, &NodeListener::BeforeInput, last_input_at_);
}

// Checkers compare effects with the node's state at the time when they are taken. So the effects of a leader or a
// candidate must be taken before its role changes.
bool SimDriver::MayBatchMore() const {
  const raft::Node& node = replica().node();
  const bool still_leads = node.role() == Role::kLeader && role_before_ == Role::kLeader;
  return node.commit_index() == commit_before_ && (node.role() == Role::kFollower || still_leads);
}

bool SimDriver::HoldsLease() const {
  return !(clock_stepped_back_ && LocalTime() >= last_input_at_) &&
         replica().node().HoldsLease(LocalTime());
}

void SimDriver::CarryOut(Effects& effects) {
  has_pending_effects_ = false;
  if (machine_.must_stop()) {
    return;
  }
  if (effects.diverged.has_value()) {
    return machine_.owner.OnEffects(effects);
  }
  listeners_.Notify(NodeListener::kEffectsTaken, &NodeListener::EffectsTaken, effects);
  TraceState();
  if (const Duration work = machine_.latency.CpuTime(effects.work.units);
      work > Duration() && !std::exchange(is_working_, true)) {
    machine_.process().Post(work, [this] {
      is_working_ = false;
      Run();
    });
  }
  ReplicaLoop::CarryOut(effects);
  machine_.owner.OnEffects(effects);
  listeners_.Notify(NodeListener::kStepDone, &NodeListener::StepDone);
}

void SimDriver::TraceState() {
  const raft::Node& node = replica().node();
  const kv::Summary summary = replica().machine().summary();
  Trace& trace = machine_.world.trace;
  trace.Add(node.current_term().value << 8 | static_cast<std::uint64_t>(node.role()));
  trace.Add(node.commit_index().value);
  trace.Add(node.log().last_index().value);
  trace.Add(summary.applied_index.value);
  trace.Add(summary.digest);
  // Hashes the full state periodically, so that nondeterminism shows before it changes a message.
  if (constexpr std::uint64_t kEvery = 1024; ++steps_ % kEvery == 0) {
    TraceSink sink(trace);
    node.TellState(sink);
  }
}

void SimDriver::SetMembership(const raft::Membership& membership) {
  machine_.SetMembership(membership);
}

void SimDriver::Send(std::vector<raft::Message> messages) {
  const HeapScope unmeasured(nullptr);
  for (raft::Message& message : messages) {
    if (machine_.heap() != nullptr) {
      CopyPayloads(message);
    }
    machine_.owner.Send(std::move(message));
  }
}

void SimDriver::RespondAll(std::vector<Reply> replies, std::vector<WatchResponse> events) {
  for (const Reply& reply : replies) {
    listeners_.Notify(NodeListener::kResponds, &NodeListener::Responds, reply);
    machine_.world.trace.Add(reply.id.value << 8 | reply.result.index());
  }
  ReplicaLoop::RespondAll(std::move(replies), std::move(events));
}

// ---- The log: one transaction at a time, with all queued writes

void SimDriver::SaveLog(raft::Write write) {
  log_queue_.push_back(std::move(write));
  BeginLogGroup();
}

void SimDriver::BeginLogGroup() {
  if (log_group_.empty() && !log_queue_.empty()) {
    log_group_.swap(log_queue_);
    listeners_.Notify(&NodeListener::LogWriteQueued, log_group_);
    log_syncs().Begin(LocalTime());
    machine_.process().Post(machine_.latency.DrawLogWrite(), [this] { WriteLogGroup(); });
  }
}

void SimDriver::WriteLogGroup() {
  machine_.is_exiting |= machine_.crash_point == CrashPoint::kBeforeStoring;
  if (machine_.must_stop()) {
    return;
  }
  const WriteId last = log_group_.back().id;
  listeners_.Notify(&NodeListener::StoresLog, log_group_);
  const std::uint64_t before = TransferredBytes(machine_.disk);
  if (Succeeded(files_.Save(log_group_), "saving to log.db")) {
    listeners_.Notify(&NodeListener::LogStored, last);
  }
  machine_.world.trace.Add(last.value);
  machine_.is_exiting |= machine_.crash_point == CrashPoint::kAfterStoring;
  machine_.process().Post(machine_.latency.DrawLogReport() + TransferTimeSince(before),
                          [this, last] {
                            log_group_.clear();
                            log_syncs().End(LocalTime());
                            BeginLogGroup();
                            ++log_reports_in_flight_;
                            Deliver(Persisted{last});
                            PollDiskSpaceIfLow();
                          });
}

// ---- state.db: one job at a time

void SimDriver::QueueStateJob(storage::StateJob job) {
  state_queue_.push_back(std::move(job));
  if (state_queue_.size() == 1) {
    BeginStateJob();
  }
}

void SimDriver::BeginStateJob() {
  if (state_queue_.empty()) {
    return;
  }
  std::optional<kv::Summary> summary;
  if (const auto* write = std::get_if<StateWrite>(&state_queue_.front())) {
    summary = NewSummary(*write);
    listeners_.Notify(&NodeListener::StateWriteQueued, NodeListener::StateWork{*write, summary});
  }
  machine_.process().Post(machine_.latency.DrawStateWrite(),
                          [this, summary] { DoStateJob(summary); });
}

void SimDriver::DoStateJob(const std::optional<kv::Summary>& summary) {
  if (machine_.must_stop()) {
    return;
  }
  storage::StateJob& job = state_queue_.front();
  const auto* const write = std::get_if<StateWrite>(&job);
  if (write != nullptr) {
    listeners_.Notify(&NodeListener::StoresState, NodeListener::StateWork{*write, summary});
    if (machine_.cut_in_state_write > 0) {
      machine_.disk.CutPowerAt(std::exchange(machine_.cut_in_state_write, 0));
    }
  }
  const Counters counters = machine_.disk.counters();
  const std::uint64_t before = TransferredBytes(machine_.disk);
  absl::StatusOr<storage::StateResult> result = storage::Do(job, files_);
  constexpr std::array<const char*, std::variant_size_v<storage::StateJob>> kJobs = {
      "a write to state.db",   "the end of a snapshot",     "a read of a snapshot chunk",
      "a step of maintenance", "a step of defragmentation", "a job of the spilled log"};
  ReportDiskJob(kJobs.at(job.index()), counters);
  if (!Succeeded(result.status(), write != nullptr ? "saving to state.db" : "reading state.db")) {
    if (write != nullptr) {
      listeners_.Notify(&NodeListener::StateNotStored);
    }
    return;
  }
  const auto* const stored = std::get_if<storage::PartStored>(&*result);
  if (write != nullptr) {
    const PartOutcome none;
    listeners_.Notify(&NodeListener::StateStored, NodeListener::StateWork{*write, summary},
                      stored != nullptr ? stored->outcome : none);
  } else if (const auto* read = std::get_if<storage::PartRead>(&*result)) {
    listeners_.Notify(&NodeListener::ChunkRead, read->wanted);
  } else if (std::holds_alternative<raft::SpilledChunk>(*result)) {
    machine_.world.probes.Count(Probe::kSpilledEntriesRead);
  } else if (std::holds_alternative<storage::CloseView>(job)) {
    listeners_.Notify(&NodeListener::ViewClosed);
    state_queue_.pop_front();
    return BeginStateJob();
  }
  // Loads may see an installed snapshot before the replica knows of it.
  machine_.process().Post(
      Microseconds(1) + TransferTimeSince(before) +
          (stored != nullptr ? machine_.latency.InstallationReportDelay() : Duration()),
      [this, done = std::make_shared<storage::StateResult>(*std::move(result))] {
        Deliver(std::move(*done));
      });
}

void SimDriver::ReportDiskJob(const char* job, const Counters& before) {
  const Counters& now = machine_.disk.counters();
  listeners_.Notify(&NodeListener::DiskJobDone, job, now.bytes_read - before.bytes_read,
                    now.bytes_written - before.bytes_written);
}

const StateWrite* SimDriver::storing_state() const {
  for (const storage::StateJob& job : state_queue_) {
    if (const auto* write = std::get_if<StateWrite>(&job)) {
      return write;
    }
  }
  return nullptr;
}

bool SimDriver::reads_chunks() const {
  return std::ranges::any_of(state_queue_, [](const storage::StateJob& job) {
    return std::holds_alternative<PartWanted>(job) ||
           std::holds_alternative<storage::CloseView>(job);
  });
}

// ---- Loads of values: concurrent with the jobs, and in any order

void SimDriver::LoadValues(std::vector<ValuesWanted> wanted) {
  for (ValuesWanted& each : wanted) {
    machine_.world.probes.Count(Probe::kValuesLoaded);
    ++loads_in_flight_;
    machine_.process().Post(machine_.latency.DrawLoad(),
                            [this, job = std::move(each), loader = ++loads_ % 2]() mutable {
                              Load(std::move(job), loader);
                            });
  }
}

void SimDriver::Load(ValuesWanted wanted, std::size_t loader) {
  if (machine_.must_stop()) {
    return;
  }
  const Counters counters = machine_.disk.counters();
  const std::uint64_t before = TransferredBytes(machine_.disk);
  absl::StatusOr<ValuesLoaded> loaded = storage::Load(std::move(wanted), files_, loader);
  ReportDiskJob("a load of values", counters);
  if (!Succeeded(loaded.status(), "loading values")) {
    return;
  }
  if (std::ranges::find(loaded->values, Bytes()) != loaded->values.end()) {
    machine_.world.probes.Count(Probe::kLoadMissed);
  }
  machine_.process().Post(machine_.latency.DrawLoad() + TransferTimeSince(before),
                          [this, values = *std::move(loaded)]() mutable {
                            Deliver(std::move(values));
                            if (replica().is_applying()) {
                              machine_.world.probes.Count(Probe::kStillApplyingAfterValueLoad);
                            }
                          });
}

Duration SimDriver::TransferTimeSince(std::uint64_t bytes_before) const {
  return machine_.latency.TransferTime(TransferredBytes(machine_.disk) - bytes_before);
}

bool SimDriver::Succeeded(const absl::Status& status, const char* what) {
  if (!status.ok() && !machine_.disk.crashed()) {
    machine_.owner.OnDiskFailure(status, what);
  }
  return status.ok();
}

// ---- Space

DiskSpace SimDriver::Files::Space() const {
  const std::uint64_t free_bytes = disk_.room();
  constexpr char kLog[] = "/log.db-entries";
  DiskSpace space =
      WithState({.free_bytes = free_bytes,
                 .log_file_bytes = disk_.Exists(kLog) ? disk_.Content(kLog).size() : 0});
  space.free_bytes = free_bytes == sim::Disk::kPlenty ? free_bytes : space.free_bytes;
  return space;
}

void SimDriver::PollDiskSpace(Execution) {
  machine_.process().Post({}, [this] { Deliver(files_.Space()); });
}

void SimDriver::PollDiskSpaceIfLow() {
  if (machine_.disk.room() != Disk::kPlenty ||
      machine_.services().settings().core.data_bytes_max != 0 ||
      machine_.services().settings().memory_bytes_max != 0) {
    Deliver(files_.Space());
  }
}

}  // namespace lockstep::sim
