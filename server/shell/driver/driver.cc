#include "server/shell/driver/driver.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <utility>

#include "core/assert.h"
#include "core/kv/payload.h"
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

constexpr Duration kSampleInterval = Milliseconds(50);

std::optional<Clock::time_point> ToTimePoint(Instant instant) {
  if (instant == Instant::Never()) {
    return std::nullopt;
  }
  return Clock::time_point(std::chrono::nanoseconds(instant.ns));
}

std::size_t PayloadBytes(const RequestBody& request) {
  std::size_t bytes = 0;
  if (const auto* transact = std::get_if<kv::Transact>(&request)) {
    bytes = kv::PayloadOf(transact->transaction);
  } else if (const auto* read = std::get_if<Read>(&request)) {
    for (const std::string& key : read->keys) {
      bytes += key.size();
    }
  }
  return bytes;
}

std::size_t PayloadBytes(const ReplyResult& answer) {
  std::size_t bytes = 0;
  if (const auto* read = std::get_if<ReadResult>(&answer)) {
    bytes = kv::PayloadOf(read->range.found);
    for (const std::optional<kv::KeyValue>& found : read->keys) {
      bytes += kv::PayloadOf(found);
    }
  } else if (const auto* command = std::get_if<kv::CommandResult>(&answer)) {
    if (const auto* transaction = std::get_if<kv::TransactionResult>(command)) {
      bytes = kv::PayloadOf(*transaction);
    }
  }
  return bytes;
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

Driver::Driver(Replica replica, DriverOptions options, storage::Disk* disk, PeerSender* sender,
               DriverObserver* observer)
    : options_(options),
      disk_(disk),
      sender_(sender),
      observer_(observer),
      replica_(std::move(replica)),
      deadline_(Now()),
      last_sample_(Now()) {
  const auto start = [this](const char* name, void (Driver::*run)()) {
    return std::thread([this, name, run] {
      pthread_setname_np(pthread_self(), name);
      (this->*run)();
    });
  };
  log_thread_ = start("log", &Driver::RunLog);
  state_thread_ = start("state", &Driver::RunState);
  core_thread_ = start("core", &Driver::RunCore);
}

Driver::~Driver() {
  if (!joined_) {
    Stop(Duration{0});
  }
}

void Driver::Submit(std::vector<ClientRequest> requests, Caller caller) {
  std::vector<Input> inputs;
  inputs.reserve(requests.size());
  for (ClientRequest& request : requests) {
    if (LetIn(request)) {
      inputs.emplace_back(std::move(request));
    }
  }
  if (inputs.empty() || HandIn(&inputs, caller)) {
    return;
  }
  for (Input& input : inputs) {
    auto& request = std::get<ClientRequest>(input);
    queued_requests_.fetch_sub(1);
    queued_request_bytes_.fetch_sub(request.bytes);
    request.done(Unserved::kStopping, {});
  }
}

void Driver::Submit(RequestBody body, Instant deadline, ReplyCallback done) {
  std::vector<ClientRequest> one;
  one.push_back({std::move(body), deadline, std::move(done)});
  Submit(std::move(one));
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

bool Driver::LetIn(ClientRequest& request) {
  if (!accepting_) {
    request.done(Unserved::kStopping, {});
    return false;
  }
  if (queued_requests_.fetch_add(1) >= options_.queued_requests_max) {
    queued_requests_.fetch_sub(1);
    refused_.fetch_add(1);
    request.done(Unserved::kQueueFull, {});
    return false;
  }
  request.bytes = PayloadBytes(request.body);
  const std::size_t before = queued_request_bytes_.fetch_add(request.bytes);
  if (before != 0 && before + request.bytes > options_.queued_request_bytes_max) {
    queued_requests_.fetch_sub(1);
    queued_request_bytes_.fetch_sub(request.bytes);
    refused_.fetch_add(1);
    request.done(
        Refusal{.kind = RefusalKind::kOverloaded,
                .leader = {},
                .text = "requests of " + std::to_string(before) + " bytes are queued, and " +
                        std::to_string(options_.queued_request_bytes_max) + " may be"},
        {});
    return false;
  }
  return true;
}

void Driver::Receive(std::vector<raft::Message> messages, Caller caller) {
  std::vector<Input> inputs;
  inputs.reserve(messages.size());
  for (raft::Message& message : messages) {
    const std::size_t bytes = PayloadBytes(message);
    const std::size_t before = queued_peer_bytes_.fetch_add(bytes);
    // One message is always let in, however large: it must be able to arrive.
    if (before == 0 || before + bytes <= options_.queued_peer_bytes_max) {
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

void Driver::Watch(WatchStreamId stream, WatchRequest request, WatchSink* sink) {
  inbox_.Put(WatchInput{stream, std::move(request), sink});
}

void Driver::WatchTaken(WatchStreamId stream, std::uint64_t bytes) {
  inbox_.Put(TakenAnswers{stream, bytes});
}

void Driver::EndWatch(WatchStreamId stream) { inbox_.Put(EndedWatch{stream}); }

void Driver::MessagesLost(NodeId peer) { inbox_.Put(LostMessages{peer}); }

void Driver::GetStatus(StatusCallback done) {
  Input input = StatusQuery{std::move(done)};
  if (!inbox_.Put(std::move(input))) {
    std::get<StatusQuery>(input).done(nullptr);
  }
}

std::optional<Status> Driver::GetStatusNow(Duration timeout) {
  // Shared with the core thread, which may come to it after this function has given up.
  struct Answer {
    std::mutex mutex;
    std::condition_variable changed;
    bool arrived = false;
    std::optional<Status> status;
  };
  const auto answer = std::make_shared<Answer>();
  GetStatus([answer](const Status* status) {
    {
      const std::lock_guard<std::mutex> lock(answer->mutex);
      answer->arrived = true;
      if (status != nullptr) {
        answer->status = *status;
      }
    }
    answer->changed.notify_one();
  });
  std::unique_lock<std::mutex> lock(answer->mutex);
  answer->changed.wait_until(lock, Clock::now() + std::chrono::nanoseconds(timeout.ns),
                             [&answer] { return answer->arrived; });
  return answer->status;
}

void Driver::StoreApplied(std::function<void(bool stored)> done) {
  Input input = StoreQuery{std::move(done)};
  if (!inbox_.Put(std::move(input))) {
    std::get<StoreQuery>(input).done(false);
  }
}

void Driver::LookAtDisk() { inbox_.Put(disk_->Space()); }

QueueLengths Driver::queues() const {
  QueueLengths lengths;
  lengths.inbox = inbox_.size();
  lengths.requests = queued_requests_;
  lengths.peer_bytes = queued_peer_bytes_;
  lengths.log_writes = log_queue_.size();
  lengths.state_jobs = state_queue_.size();
  lengths.request_bytes = queued_request_bytes_;
  lengths.answer_bytes =
      large_reads_.counted() + large_results_.counted() + small_answers_.counted();
  lengths.answers_refused = answers_refused_;
  lengths.refused = refused_;
  lengths.peer_dropped = peer_dropped_;
  return lengths;
}

bool Driver::Stop(Duration timeout) {
  accepting_ = false;
  const Instant now = Now();
  inbox_.Put(Drain{now + timeout / 2, now + timeout});
  core_thread_.join();
  abandoned_ = !drained_;
  log_queue_.Close();
  state_queue_.Close();
  log_thread_.join();
  state_thread_.join();
  joined_ = true;
  return drained_ && !failed_;
}

// The core thread.

void Driver::RunCore() {
  replica_.DiskHas(disk_->Space(), Now());
  CarryOut(replica_.TakeEffects());
  std::vector<Input> inputs;
  while (!Drained()) {
    const Instant until =
        drain_ ? std::min({deadline_, drain_->answer_until, drain_->stop_at}) : deadline_;
    if (!inbox_.TakeAll(ToTimePoint(until), &inputs)) {
      break;  // the disk has failed
    }
    HandleAll(std::exchange(inputs, {}));
  }
  inbox_.Close();
  AnswerTheRest();
}

void Driver::HandleAll(std::vector<Input> inputs) {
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
}

void Driver::Handle(ClientRequest request) {
  queued_requests_.fetch_sub(1);
  queued_request_bytes_.fetch_sub(request.bytes);
  last_request_ = last_request_.Next();
  pending_.emplace(last_request_.value, std::move(request.done));
  replica_.Submit(
      Request{last_request_, request.deadline, std::move(request.body), request.forwards}, Now());
}

void Driver::Handle(PeerMessage message) {
  queued_peer_bytes_.fetch_sub(message.bytes);
  replica_.Receive(message.message, Now());
}

void Driver::Handle(LostMessages lost) { replica_.MessagesLost(lost.peer, Now()); }

void Driver::Handle(LogPersisted persisted) {
  replica_.Persisted(persisted.id, Now());
  replica_.DiskHas(persisted.space, Now());
}

void Driver::Handle(storage::StateResult result) {
  state_writes_under_way_ -= std::holds_alternative<storage::PartRead>(result) ? 0 : 1;
  storage::Report(std::move(result), replica_, Now());
  AnswerStored();
}

void Driver::Handle(DiskSpace space) { replica_.DiskHas(space, Now()); }

void Driver::Handle(StatusQuery query) {
  const Status status = replica_.GetStatus(Now());
  query.done(&status);
}

void Driver::Handle(StoreQuery query) {
  query.applied = replica_.machine().applied_index();
  store_queries_.push_back(std::move(query));
  replica_.RequestCheckpoint(Now());
  AnswerStored();
}

void Driver::AnswerStored() {
  if (store_queries_.empty()) {
    return;
  }
  const Index stored = replica_.GetStatus(Now()).checkpoint_index;
  while (!store_queries_.empty() && store_queries_.front().applied <= stored) {
    store_queries_.front().done(true);
    store_queries_.pop_front();
  }
}

void Driver::Handle(Drain drain) { drain_ = drain; }

void Driver::Handle(WatchInput watch) {
  watch_sinks_[watch.stream.value] = watch.sink;
  replica_.Watch(watch.stream, watch.request, Now());
}

void Driver::Handle(TakenAnswers taken) { replica_.WatchTaken(taken.stream, taken.bytes, Now()); }

void Driver::Handle(EndedWatch ended) {
  replica_.EndWatch(ended.stream);
  watch_sinks_.erase(ended.stream.value);
}

void Driver::CarryOut(Effects effects) {
  revision_ = replica_.machine().revision().value;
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
      const auto pending = pending_.find(reply.id.value);
      CORE_ASSERT(pending != pending_.end());  // each accepted request gets exactly one
      Answer(pending->second,
             std::visit([](auto& one) { return ReplyResult(std::move(one)); }, reply.result));
      pending_.erase(pending);
    }
    if (!effects.watch_answers.empty()) {
      Tell(std::move(effects.watch_answers));
    }
  }
  for (storage::StateJob& job : storage::TakeStateJobs(effects)) {
    state_writes_under_way_ += std::holds_alternative<StateWrite>(job) ? 1 : 0;
    state_queue_.Put(std::move(job));
  }
  deadline_ = effects.deadline;
  Observe(effects.events);
  if (effects.diverged) {
    observer_->OnDiverged(*effects.diverged);
  }
  if (effects.expelled) {
    observer_->OnExpelled(*effects.expelled);
  }
}

// Each sink gets its answers in one step, and in their order.
void Driver::Tell(std::vector<WatchAnswer> answers) {
  while (!answers.empty()) {
    const auto first = watch_sinks_.find(answers.front().stream.value);
    WatchSink* const sink = first == watch_sinks_.end() ? nullptr : first->second;
    const auto is_others = [&](const WatchAnswer& answer) {
      const auto found = watch_sinks_.find(answer.stream.value);
      return (found == watch_sinks_.end() ? nullptr : found->second) != sink;
    };
    const auto rest = std::stable_partition(
        answers.begin(), answers.end(), [&](const WatchAnswer& each) { return !is_others(each); });
    std::vector<WatchAnswer> others(std::make_move_iterator(rest),
                                    std::make_move_iterator(answers.end()));
    answers.erase(rest, answers.end());
    if (sink != nullptr) {
      sink->Take(std::move(answers));
    }
    answers = std::move(others);
  }
}

// Values are shared with the store, so that an answer costs nothing until it is encoded: a read
// that is refused here was no work.
void Driver::Answer(const ReplyCallback& done, ReplyResult result) {
  const std::size_t bytes = PayloadBytes(result);
  const bool large = bytes >= AnswerBytes::kLarge;
  const bool is_read = std::holds_alternative<ReadResult>(result);
  AnswerBytes& kind = !large ? small_answers_ : is_read ? large_reads_ : large_results_;
  std::optional<AnswerBytes::Hold> hold =
      kind.Take(bytes, options_.answers_bytes_max / (&kind == &large_reads_ ? 2 : 4));
  if (!hold) {
    answers_refused_.fetch_add(1);
    // A command has been executed, and only its session can tell how: a repetition gets the answer.
    result = Refusal{.kind = is_read ? RefusalKind::kOverloaded : RefusalKind::kUnknown,
                     .leader = {},
                     .text = "answers of too many bytes are on their way (answers-bytes-max)"};
    done(std::move(result), {});
    return;
  }
  done(std::move(result), *std::move(hold));
}

void Driver::Observe(const std::vector<Event>& events) {
  const Instant now = Now();
  const bool sample = now - last_sample_ >= kSampleInterval;
  if (events.empty() && !sample) {
    return;
  }
  const Status status = replica_.GetStatus(now);
  term_ = status.term.value;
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
  if (!last_checkpoint_requested_ && (pending_.empty() || now >= drain_->answer_until) &&
      now < drain_->stop_at) {
    last_checkpoint_requested_ = true;
    drain_->answer_until = Instant::Never();
    replica_.RequestCheckpoint(now);
    CarryOut(replica_.TakeEffects());
  }
  const bool finished = last_checkpoint_requested_ && state_writes_under_way_ == 0;
  drained_ = finished && pending_.empty();
  return finished || now >= drain_->stop_at;
}

void Driver::AnswerTheRest() {
  std::vector<Input> inputs;
  inbox_.TakeAll(std::nullopt, &inputs);
  for (Input& input : inputs) {
    if (auto* request = std::get_if<ClientRequest>(&input)) {
      queued_requests_.fetch_sub(1);
      queued_request_bytes_.fetch_sub(request->bytes);
      request->done(Unserved::kStopping, {});
    } else if (auto* query = std::get_if<StatusQuery>(&input)) {
      query->done(nullptr);
    } else if (auto* store = std::get_if<StoreQuery>(&input)) {
      store->done(false);
    }
  }
  for (const StoreQuery& query : std::exchange(store_queries_, {})) {
    query.done(false);
  }
  for (auto& [id, done] : pending_) {
    done(Unserved::kOutcomeUnknown, {});
  }
  pending_.clear();
}

// The log thread.

void Driver::RunLog() {
  std::vector<raft::Write> writes;
  while (log_queue_.TakeAll(std::nullopt, &writes)) {
    const Instant begin = Now();
    if (const absl::Status status = disk_->Save(writes); !status.ok()) {
      Fail(status);
      return;
    }
    std::size_t entries = 0;
    for (const raft::Write& write : writes) {
      entries += write.entries.size();
    }
    observer_->OnLogSync(Now() - begin, writes.size(), entries);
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

void Driver::Fail(const absl::Status& status) {
  if (failed_.exchange(true)) {
    return;
  }
  accepting_ = false;
  inbox_.Close();
  observer_->OnDiskFailure(status);
}

}  // namespace lockstep::server
