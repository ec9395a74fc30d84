#include "server/shell/driver/driver.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "net/system_environment.h"
#include "server/shell/os/deferred_wakes.h"
#include "server/shell/os/write_back.h"

namespace lockstep::server {
namespace {

using Clock = std::chrono::steady_clock;

// A larger batch is worth waking the core thread, since the producer can read the next one meanwhile.
constexpr std::size_t kInlineInputsMax = 32;

// Applies while requests wait for capacity, which clients free by reading responses.
constexpr Duration kCapacityPollInterval = Milliseconds(1);

constexpr Duration kSampleInterval = Milliseconds(50);

std::optional<Clock::time_point> ToTimePoint(Instant instant) {
  if (instant == Instant::Never()) {
    return std::nullopt;
  }
  return Clock::time_point(std::chrono::nanoseconds(instant.ns));
}

std::size_t PayloadBytes(const raft::Message& message) {
  constexpr std::size_t kEnvelope = 128;
  std::size_t bytes = kEnvelope;
  if (const auto* append = std::get_if<raft::AppendEntries>(&message.body)) {
    for (const raft::Entry& entry : append->entries) {
      bytes += sizeof(raft::Entry) + entry.payload.size();
    }
  } else if (const auto* snapshot = std::get_if<raft::InstallSnapshot>(&message.body)) {
    bytes += snapshot->part.data.size();
  }
  return bytes;
}

std::size_t PeerBytes(const std::vector<Driver::Input>& inputs) {
  std::size_t bytes = 0;
  for (const Driver::Input& input : inputs) {
    if (const auto* message =
            std::get_if<raft::Message>(std::get_if<Driver::ReplicaInput>(&input))) {
      bytes += PayloadBytes(*message);
    }
  }
  return bytes;
}

bool IsStateResult(const Driver::Input& input) {
  return std::get_if<storage::StateResult>(std::get_if<Driver::ReplicaInput>(&input)) != nullptr;
}

Driver::Execution ExecutionOf(const Driver::Control& control) {
  if (const auto* query = std::get_if<Driver::StatusQuery>(&control)) {
    return query->execution;
  }
  // This follows each watch response, and seldom has an effect.
  return std::holds_alternative<Driver::WatchBytesConsumed>(control)
             ? Driver::Execution::kMayRunInline
             : Driver::Execution::kEnqueueOnly;
}

}  // namespace

Instant Driver::Now() {
  return {std::chrono::duration_cast<std::chrono::nanoseconds>(Clock::now().time_since_epoch())
              .count()};
}

Driver::Driver(Replica replica, const AdmissionLimits& limits, storage::Disk* disk,
               PeerSender* sender, DriverObserver* observer)
    : ReplicaLoop(std::move(replica), limits, &net::SystemEnvironment(), kCapacityPollInterval),
      queued_peer_bytes_max_(limits.queued_peer_bytes_max),
      disk_(disk),
      sender_(sender),
      observer_(observer),
      last_sample_(Now()) {
  const auto start = [this](const char* name, auto run, auto... arguments) {
    return std::thread([this, name, run, arguments...] {
      pthread_setname_np(pthread_self(), name);
      (this->*run)(arguments...);
    });
  };
  log_thread_ = start("log", &Driver::RunLog);
  state_thread_ = start("state", &Driver::RunState);
  for (std::size_t loader = 0; loader < load_queues_.size(); ++loader) {
    load_threads_.push_back(start("load", &Driver::RunLoads, loader));
  }
  core_thread_ = start("core", &Driver::RunCore);
}

Driver::~Driver() {
  if (!joined_) {
    Stop(Duration{0});
  }
}

void Driver::Enqueue(std::vector<ClientRequest> requests, Execution execution) {
  std::vector<Input> inputs(std::make_move_iterator(requests.begin()),
                            std::make_move_iterator(requests.end()));
  if (!Deliver(&inputs, execution)) {
    for (Input& input : inputs) {
      Reject(input);
    }
  }
}

void Driver::Enqueue(Control control) {
  const Execution execution = ExecutionOf(control);
  std::vector<Input> inputs;
  inputs.emplace_back(std::move(control));
  if (!Deliver(&inputs, execution)) {
    Reject(inputs.front());
  }
}

bool Driver::Deliver(std::vector<Input>* inputs, Execution execution) {
  if (execution != Execution::kMayRunInline || inputs->size() > kInlineInputsMax ||
      !inbox_.TryRunInline()) {
    return inbox_.PutAll(inputs);
  }
  // Inputs often arrive meanwhile, as responses to this very batch. A snapshot's installation would take too long.
  std::size_t handled = 0;
  const auto is_light = [&handled](const std::vector<Input>& next) {
    return handled + next.size() <= kInlineInputsMax && std::ranges::none_of(next, IsStateResult);
  };
  do {
    handled += inputs->size();
    HandleBatch(std::exchange(*inputs, {}));
  } while (inbox_.TakeInline(is_light, inputs));
  // While draining, wake the core thread: only it checks whether the drain is complete.
  inbox_.EndInline(ToTimePoint(is_draining() ? Instant() : deadline()));
  return true;
}

void Driver::Receive(std::vector<raft::Message> messages, Execution execution) {
  std::vector<Input> inputs;
  inputs.reserve(messages.size());
  for (raft::Message& message : messages) {
    const std::size_t bytes = PayloadBytes(message);
    const std::size_t before = queued_peer_bytes_.fetch_add(bytes);
    // An empty queue admits a message of any size, or a large one could never arrive.
    if (before == 0 || before + bytes <= queued_peer_bytes_max_) {
      inputs.emplace_back(std::in_place_type<ReplicaInput>, std::move(message));
    } else {
      queued_peer_bytes_.fetch_sub(bytes);
      peer_dropped_.fetch_add(1);
    }
  }
  if (inputs.empty() || Deliver(&inputs, execution)) {
    return;
  }
  queued_peer_bytes_.fetch_sub(PeerBytes(inputs));
  peer_dropped_.fetch_add(inputs.size());
}

void Driver::MessagesLost(NodeId peer) { inbox_.Put(LostMessages{peer}); }

void Driver::ConnectionRefused(NodeId peer) { inbox_.Put(RefusedConnection{peer}); }

void Driver::PollDiskSpace(Execution execution) {
  std::vector<Input> inputs;
  inputs.emplace_back(disk_->Space());
  Deliver(&inputs, execution);
}

QueueLengths Driver::queues() const {
  QueueLengths lengths{admission()};
  lengths.inbox = inbox_.size();
  lengths.peer_bytes = queued_peer_bytes_;
  lengths.log_writes = log_queue_.size();
  lengths.state_jobs = state_queue_.size();
  lengths.peer_dropped = peer_dropped_;
  return lengths;
}

bool Driver::Stop(Duration timeout) {
  StopAdmitting();
  inbox_.Put(Drain(Now(), timeout));
  core_thread_.join();
  const bool drained = has_drained_completely();
  abandoned_ = !drained;
  log_queue_.Close();
  state_queue_.Close();
  for (std::size_t loader = 0; loader < load_queues_.size(); ++loader) {
    load_queues_[loader].Close();
    load_threads_[loader].join();
  }
  log_thread_.join();
  state_thread_.join();
  joined_ = true;
  return drained && !failed_;
}

// The core thread.

void Driver::RunCore() {
  std::vector<Input> inputs;
  inputs.emplace_back(disk_->Space());
  do {
    HandleBatch(std::exchange(inputs, {}));
  } while (!has_drained() &&
           inbox_.TakeAll(ToTimePoint(deadline()), &inputs));  // false: the disk has failed
  inbox_.Close();
  inbox_.TakeAll(std::nullopt, &inputs);
  for (Input& input : inputs) {
    Reject(input);
  }
  AbandonInFlight();
}

void Driver::HandleBatch(std::vector<Input> inputs) {
  const std::size_t peer_bytes = PeerBytes(inputs);
  HandleAll(std::move(inputs));
  queued_peer_bytes_.fetch_sub(peer_bytes);
}

void Driver::CarryOut(Effects& effects) {
  ReplicaLoop::CarryOut(effects);
  Observe(effects.events);
  if (!effects.audit.empty()) {
    observer_->OnAudit(effects.audit);
  }
  if (effects.diverged) {
    observer_->OnDiverged(*effects.diverged);
  }
  if (effects.expelled) {
    observer_->OnExpelled(*effects.expelled);
  }
}

void Driver::SetMembership(const raft::Membership& membership) {
  sender_->SetMembership(membership);
}

void Driver::Send(std::vector<raft::Message> messages) { sender_->Send(std::move(messages)); }

void Driver::RespondAll(std::vector<Reply> replies, std::vector<WatchResponse> events) {
  const DeferredWakes wakes;
  ReplicaLoop::RespondAll(std::move(replies), std::move(events));
}

void Driver::Observe(const std::vector<Event>& events) {
  const Instant now = Now();
  const bool sample =
      now - last_sample_ >= kSampleInterval && changes().count() != sampled_changes_;
  if (events.empty() && !sample) {
    return;
  }
  const Status status = replica().GetStatus(now);
  if (!events.empty()) {
    observer_->OnEvents(events, status);
  }
  if (sample) {
    last_sample_ = now;
    sampled_changes_ = changes().count();
    observer_->OnSample(status);
  }
}

// The log thread.

void Driver::RunLog() {
  std::vector<raft::Write> writes;
  while (log_queue_.TakeAll(std::nullopt, &writes)) {
    const Instant begin = Now();
    log_syncs().Begin(begin);
    if (const absl::Status status = disk_->Save(writes); !status.ok()) {
      Fail(status);
      return;
    }
    std::size_t entries = 0;
    for (const raft::Write& write : writes) {
      entries += write.entries.size();
    }
    const Instant end = Now();
    log_syncs().End(end);
    observer_->OnLogSync(end - begin, writes.size(), entries);
    std::vector<Input> persisted;
    persisted.emplace_back(Persisted{writes.back().id});
    persisted.emplace_back(disk_->Space());
    Deliver(&persisted,
            log_queue_.size() == 0 ? Execution::kMayRunInline : Execution::kEnqueueOnly);
    writes.clear();
  }
}

// The state thread.

void Driver::RunState() {
  // Bulk writes must not stall the log's syncs on the same disk.
  const ScopedWriteBack write_back;
  std::vector<storage::StateJob> jobs;
  while (state_queue_.TakeAll(std::nullopt, &jobs)) {
    for (storage::StateJob& job : jobs) {
      if (abandoned_) {
        return;
      }
      const Instant begin = Now();
      absl::StatusOr<storage::StateResult> result = storage::Do(job, *disk_);
      if (!result.ok()) {
        Fail(result.status());
        return;
      }
      ObserveState(job, *result, Now() - begin);
      if (!std::holds_alternative<storage::CloseView>(job)) {
        inbox_.Put(*std::move(result));
      }
    }
    jobs.clear();
  }
}

void Driver::ObserveState(const storage::StateJob& job, const storage::StateResult& result,
                          Duration took) {
  if (std::holds_alternative<CheckpointId>(result)) {
    observer_->OnCheckpoint(took);
  } else if (const auto* read = std::get_if<storage::PartRead>(&result)) {
    observer_->OnChunkRead(took, read->part.data.size());
  } else if (const auto* stored = std::get_if<storage::PartStored>(&result)) {
    if (stored->outcome.installed != nullptr) {
      observer_->OnInstallation(took);
    } else {
      const auto& received = std::get<ReceivedPart>(std::get<StateWrite>(job));
      observer_->OnChunkStored(took, received.part.data.size());
    }
  }
}

// The load threads.

// Distributes small batches round-robin: waking a thread costs as much as a load from the page cache.
void Driver::LoadValues(std::vector<ValuesWanted> wanted) {
  constexpr std::size_t kJobsPerBatch = 8;
  std::vector<ValuesWanted> jobs;
  for (ValuesWanted& job : wanted) {
    const bool is_last = &job == &wanted.back();
    jobs.push_back(std::move(job));
    if (jobs.size() == kJobsPerBatch || is_last) {
      load_queues_[next_loader_++ % load_queues_.size()].PutAll(&jobs);
      jobs.clear();
    }
  }
}

void Driver::RunLoads(std::size_t loader) {
  // To wake the core thread costs about as much as one load of a small value.
  constexpr std::size_t kRowsPerBatch = 32;
  std::vector<ValuesWanted> jobs;
  std::vector<Input> results;
  while (load_queues_[loader].TakeAll(std::nullopt, &jobs) && !abandoned_) {
    std::size_t rows = 0;
    for (ValuesWanted& job : jobs) {
      const bool is_last = &job == &jobs.back();
      rows += job.rows.size();
      absl::StatusOr<ValuesLoaded> loaded = storage::Load(std::move(job), *disk_, loader);
      if (!loaded.ok()) {
        Fail(loaded.status());
        return;
      }
      results.emplace_back(*std::move(loaded));
      if (rows >= kRowsPerBatch || is_last) {
        inbox_.PutAll(&results);
        results.clear();
        rows = 0;
      }
    }
    jobs.clear();
  }
}

void Driver::Fail(const absl::Status& status) {
  if (failed_.exchange(true)) {
    return;
  }
  StopAdmitting();
  inbox_.Close();
  observer_->OnDiskFailure(status);
}

}  // namespace lockstep::server
