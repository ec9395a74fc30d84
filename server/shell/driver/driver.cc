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

// Inputs handled between two looks at the effects: enough for good batches, few enough that a
// heartbeat does not wait for a whole queue of requests.
constexpr std::size_t kInputsPerBatch = 512;

// More inputs are worth waking the core thread for: their bringer can fetch the next ones meanwhile.
constexpr std::size_t kInputsOfStandInMax = 32;

// While requests wait for capacity, which clients free by taking responses.
constexpr Duration kTakenPollInterval = Milliseconds(1);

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

}  // namespace

Instant Driver::Now() {
  return {std::chrono::duration_cast<std::chrono::nanoseconds>(Clock::now().time_since_epoch())
              .count()};
}

Driver::Driver(Replica replica, const AdmissionLimits& limits, storage::Disk* disk,
               PeerSender* sender, DriverObserver* observer)
    : Dispatcher(limits, &net::SystemEnvironment(), 0),
      queued_peer_bytes_max_(limits.queued_peer_bytes_max),
      disk_(disk),
      sender_(sender),
      observer_(observer),
      replica_(std::move(replica)),
      deadline_(Now()),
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

void Driver::Enqueue(std::vector<ClientRequest> requests, Caller caller) {
  std::vector<Input> inputs(std::make_move_iterator(requests.begin()),
                            std::make_move_iterator(requests.end()));
  if (!HandIn(&inputs, caller)) {
    for (Input& input : inputs) {
      Reject(std::get<ClientRequest>(input));
    }
  }
}

void Driver::Enqueue(Control control) {
  Input input = std::move(control);
  if (!inbox_.Put(std::move(input))) {
    Reject(std::get<Control>(input));
  }
}

bool Driver::HandIn(std::vector<Input>* inputs, Caller caller) {
  if (caller != Caller::kMayStandIn || inputs->size() > kInputsOfStandInMax || !inbox_.StandIn()) {
    return inbox_.PutAll(inputs);
  }
  HandleAll(std::exchange(*inputs, {}));
  // Only the core thread itself sees whether a stop has come to its end.
  inbox_.StandDown(ToTimePoint(drain_ ? Instant() : deadline_));
  return true;
}

void Driver::Receive(std::vector<raft::Message> messages, Caller caller) {
  std::vector<Input> inputs;
  inputs.reserve(messages.size());
  for (raft::Message& message : messages) {
    const std::size_t bytes = PayloadBytes(message);
    const std::size_t before = queued_peer_bytes_.fetch_add(bytes);
    // One message is always let in, however large: it must be able to arrive.
    if (before == 0 || before + bytes <= queued_peer_bytes_max_) {
      inputs.emplace_back(PeerMessage{std::move(message), bytes});
    } else {
      queued_peer_bytes_.fetch_sub(bytes);
      peer_dropped_.fetch_add(1);
    }
  }
  if (inputs.empty() || HandIn(&inputs, caller)) {
    return;
  }
  for (const Input& input : inputs) {
    queued_peer_bytes_.fetch_sub(std::get<PeerMessage>(input).bytes);
    peer_dropped_.fetch_add(1);
  }
}

void Driver::MessagesLost(NodeId peer) { inbox_.Put(LostMessages{peer}); }

void Driver::ConnectionRefused(NodeId peer) { inbox_.Put(RefusedConnection{peer}); }

void Driver::LookAtDisk() { inbox_.Put(disk_->Space()); }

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
  const bool drained = drain_.has_value() && drain_->is_complete();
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
  replica_.DiskHas(disk_->Space(), Now());
  CarryOut(replica_.TakeEffects());
  std::vector<Input> inputs;
  while (!Drained()) {
    const Instant until = drain_ ? std::min(deadline_, drain_->deadline()) : deadline_;
    if (!inbox_.TakeAll(ToTimePoint(until), &inputs)) {
      break;  // the disk has failed
    }
    HandleAll(std::exchange(inputs, {}));
  }
  inbox_.Close();
  AnswerTheRest();
}

void Driver::HandleAll(std::vector<Input> inputs) {
  for (const RequestId id : TakeTakenResponses()) {
    replica_.ResponseTaken(id);
  }
  for (const RequestId id : TakeCanceled(replica_, Now())) {
    replica_.Cancel(id, Now());
  }
  std::size_t in_batch = 0;
  for (Input& input : inputs) {
    std::visit([this](auto& one) { Handle(std::move(one)); }, input);
    if (++in_batch == kInputsPerBatch) {
      in_batch = 0;
      replica_.Advance(Now());
      CarryOut(replica_.TakeEffects());
    }
  }
  replica_.Advance(Now());
  CarryOut(replica_.TakeEffects());
  if (!has_waiting_requests()) {
    return;
  }
  std::vector<Request> started = TakeWaiting(Now(), kInputsPerBatch);
  if (started.empty()) {
    return;
  }
  for (Request& request : started) {
    replica_.Submit(std::move(request), Now());
  }
  replica_.Advance(Now());
  CarryOut(replica_.TakeEffects());
  if (has_waiting_requests()) {
    deadline_ = Now();  // more may fit, but the inbox comes first
  }
}

void Driver::Handle(ClientRequest request) {
  if (std::optional<Request> started = Accept(std::move(request), replica_)) {
    replica_.Submit(*std::move(started), Now());
  }
}

void Driver::Handle(Control control) {
  std::visit([this](auto& one) { Handle(std::move(one)); }, control);
}

void Driver::Handle(PeerMessage message) {
  queued_peer_bytes_.fetch_sub(message.bytes);
  replica_.Receive(message.message, Now());
}

void Driver::Handle(LostMessages lost) { replica_.MessagesLost(lost.peer, Now()); }

void Driver::Handle(RefusedConnection refused) { replica_.ConnectionRefused(refused.peer, Now()); }

void Driver::Handle(LogPersisted persisted) {
  replica_.Persisted(persisted.id, Now());
  replica_.DiskHas(persisted.space, Now());
}

void Driver::Handle(storage::StateResult result) {
  const bool is_of_write = !std::holds_alternative<storage::PartRead>(result) &&
                           !std::holds_alternative<storage::Maintained>(result);
  state_writes_under_way_ -= is_of_write ? 1 : 0;
  storage::Report(std::move(result), replica_, Now());
  CompleteStores(replica_, Now());
}

void Driver::Handle(const ValuesLoaded& loaded) { replica_.ValuesRead(loaded, Now()); }

void Driver::Handle(DiskSpace space) { replica_.DiskHas(space, Now()); }

void Driver::Handle(StatusQuery query) {
  const Status status = replica_.GetStatus(Now());
  query.done(&status);
}

void Driver::Handle(StoreQuery query) {
  Accept(std::move(query), replica_);
  replica_.RequestCheckpoint(Now());
  CompleteStores(replica_, Now());
}

void Driver::Handle(Drain drain) { drain_ = drain; }

void Driver::Handle(WatchInput watch) {
  Accept(watch);
  replica_.Watch(watch.stream, watch.request, Now());
}

void Driver::Handle(TakenAnswers taken) { replica_.WatchTaken(taken.stream, taken.bytes, Now()); }

void Driver::Handle(EndedWatch ended) {
  Accept(ended);
  replica_.EndWatch(ended.stream);
}

void Driver::CarryOut(Effects effects) {
  SetApplied(replica_);
  if (effects.write) {
    log_queue_.Put(std::move(*effects.write));
  }
  if (effects.membership) {
    sender_->SetMembership(effects.membership->membership);
  }
  if (!effects.messages.empty()) {
    sender_->Send(std::move(effects.messages));
  }
  {
    const DeferredWakes wakes;  // ports get all answers at once
    for (Reply& reply : effects.replies) {
      Respond(std::move(reply));
    }
    Notify(std::move(effects.watch_answers));
  }
  for (storage::StateJob& job : storage::TakeStateJobs(effects)) {
    state_writes_under_way_ += std::holds_alternative<StateWrite>(job) ? 1 : 0;
    state_queue_.Put(std::move(job));
  }
  if (effects.cannot_apply) {
    Fail(absl::UnimplementedError(*effects.cannot_apply));
  } else if (effects.has_lost_value) {
    Fail(storage::LostValueError());
  } else if (!effects.values_wanted.empty()) {
    QueueLoads(std::move(effects.values_wanted));
  }
  deadline_ = replica_.awaits_taken_responses() || has_waiting_requests()
                  ? std::min(effects.deadline, Now() + kTakenPollInterval)
                  : std::min(effects.deadline, next_cancellation());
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

void Driver::Observe(const std::vector<Event>& events) {
  const Instant now = Now();
  const bool sample = now - last_sample_ >= kSampleInterval;
  if (events.empty() && !sample) {
    return;
  }
  const Status status = replica_.GetStatus(now);
  SetTerm(status.term, status.leader);
  if (!events.empty()) {
    observer_->OnEvents(events, status);
  }
  if (sample) {
    last_sample_ = now;
    observer_->OnSample(status);
  }
}

// Whether a stop that was asked for has come to its end, done or out of time.
bool Driver::Drained() {
  if (!drain_) {
    return false;
  }
  const Instant now = Now();
  if (drain_->TakeCheckpointRequest(now, has_requests_in_flight())) {
    replica_.RequestCheckpoint(now);
    CarryOut(replica_.TakeEffects());
  }
  return drain_->IsOver(now, has_requests_in_flight(),
                        state_writes_under_way_ != 0 || replica_.defers_checkpoint());
}

void Driver::AnswerTheRest() {
  std::vector<Input> inputs;
  inbox_.TakeAll(std::nullopt, &inputs);
  for (Input& input : inputs) {
    if (auto* request = std::get_if<ClientRequest>(&input)) {
      Reject(*request);
    } else if (auto* control = std::get_if<Control>(&input)) {
      Reject(*control);
    }
  }
  AbandonInFlight();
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
    persisted.emplace_back(LogPersisted{writes.back().id, disk_->Space()});
    HandIn(&persisted, log_queue_.size() == 0 ? Caller::kMayStandIn : Caller::kOnlyHandsIn);
    writes.clear();
  }
}

// The state thread.

void Driver::RunState() {
  // The log's syncs have the same disk.
  const WriteBackOfThread write_back;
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
    observer_->OnPartRead(took, read->part.data.size());
  } else if (const auto* stored = std::get_if<storage::PartStored>(&result)) {
    if (stored->outcome.installed != nullptr) {
      observer_->OnInstallation(took);
    } else {
      const auto& received = std::get<ReceivedPart>(std::get<StateWrite>(job));
      observer_->OnPartStored(took, received.part.data.size());
    }
  }
}

// The load threads.

// They take turns, a few jobs each: to wake one costs as much as a load from the page cache.
void Driver::QueueLoads(std::vector<ValuesWanted> wanted) {
  constexpr std::size_t kJobsAtOnce = 8;
  std::vector<ValuesWanted> jobs;
  for (ValuesWanted& job : wanted) {
    const bool is_last = &job == &wanted.back();
    jobs.push_back(std::move(job));
    if (jobs.size() == kJobsAtOnce || is_last) {
      load_queues_[next_loader_++ % load_queues_.size()].PutAll(&jobs);
      jobs.clear();
    }
  }
}

void Driver::RunLoads(std::size_t loader) {
  // To wake the core thread costs about as much as one load of a small value.
  constexpr std::size_t kRowsAtOnce = 32;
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
      if (rows >= kRowsAtOnce || is_last) {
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
