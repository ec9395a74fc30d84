#include "server/node/runtime/replica_loop.h"

#include <algorithm>
#include <utility>

#include "core/kv/machine/machine.h"
#include "core/raft/node.h"

namespace lockstep::server {
namespace {

// Combines lambdas into one visitor for std::visit. Abseil has this only from a release after Debian 12's.
template <class... Functions>
struct Overloaded : Functions... {
  using Functions::operator()...;
};
template <class... Functions>
Overloaded(Functions...) -> Overloaded<Functions...>;

// Inputs between two flushes: enough for good batches, and few enough that a heartbeat does not wait for a whole
// queue of requests.
constexpr std::size_t kInputsPerBatch = 512;

}  // namespace

ReplicaLoop::ReplicaLoop(Replica replica, const AdmissionLimits& limits,
                         net::Environment* environment, Duration poll_interval)
    : Dispatcher(limits, environment, &replica.memory()),
      poll_interval_(poll_interval),
      replica_(std::move(replica)),
      calls_(limits.slow_request, &inbox_limits(), &large_responses()),
      controls_(environment) {
  replica_.SetCapacity({.pending_requests_max = limits.pending_requests_max,
                        .log_bytes_max = limits.uncommitted_bytes_max,
                        .response_bytes_max = limits.response_bytes_max,
                        .large_response_bytes = limits.large_response_bytes,
                        .work_max = limits.work_max});
}

void ReplicaLoop::HandleAll(std::vector<Input> inputs) {
  replica_.SetListed(is_listed());
  calls_.SamplePhases(replica_, LocalTime());
  if (std::vector<RequestId> consumed = calls_.TakeConsumedReads(); !consumed.empty()) {
    Step(LargeReadsConsumed{std::move(consumed)});
  }
  for (const RequestId id : calls_.TakeCanceled(replica_, LocalTime())) {
    Step(CanceledRequest{id});
  }
  std::size_t in_batch = 0;
  for (Input& input : inputs) {
    std::visit([this](auto& one) { Handle(one); }, input);
    input = ReplicaInput();  // frees its payload
    if (++in_batch % kInputsPerBatch == 0) {
      TickAndFlush();
    }
  }
  TickAndFlush();
  StartWaitingRequests();
  controls_.ContinueInspections(replica_);
  if (controls_.defragmenter().BeginStep(LocalTime())) {
    QueueStateJob(storage::DefragmentStep());
  }
  ContinueDrain();
}

Instant ReplicaLoop::deadline() const {
  return std::min({replica_deadline_, next_poll_, calls_.next_cancellation(),
                   controls_.next_inspection(), controls_.defragmenter().next_step(),
                   drain_ ? drain_->deadline() : Instant::Never()});
}

void ReplicaLoop::TickAndFlush() {
  if (LocalTime() >= replica_deadline_) {
    Step(Tick());
  }
  Flush();
}

void ReplicaLoop::StartWaitingRequests() {
  std::size_t started = 0;
  for (; started < kInputsPerBatch; ++started) {
    const Instant now = LocalTime();
    std::optional<Admitted> next = replica_.TakeAdmitted(now);
    if (!next) {
      break;
    }
    Start(*std::move(next), now);
  }
  Flush();
  PublishWaits(replica_);
  if (started != 0) {
    next_poll_ = LocalTime();  // their replies may let more start, but the inbox comes first
  } else {
    next_poll_ =
        std::min(replica_.admission_deadline(),
                 awaits_taken_responses() ? LocalTime() + poll_interval_ : Instant::Never());
  }
}

void ReplicaLoop::Start(Admitted&& admitted, Instant now) {
  calls_.Start(admitted, now);
  ReplicaInput input(std::move(admitted));
  Feed(input);
}

void ReplicaLoop::ContinueDrain() {
  if (!drain_) {
    return;
  }
  const Instant now = LocalTime();
  if (drain_->TakeCheckpointRequest(now, !calls_.empty())) {
    Step(CheckpointRequest());
    Flush();
  }
  // A deferred checkpoint is a write to state.db that begins once the current entry is applied, so wait for it too.
  has_drained_ = drain_->IsOver(now, !calls_.empty(),
                                state_writes_in_flight_ != 0 || replica_.defers_checkpoint());
}

void ReplicaLoop::Reject(Input& input) {
  if (auto* const request = std::get_if<ClientRequest>(&input)) {
    Dispatcher::Reject(*request);
  } else if (auto* const control = std::get_if<Control>(&input)) {
    Dispatcher::Reject(*control);
  }
}

void ReplicaLoop::AbandonInFlight() {
  controls_.Abandon();
  calls_.Abandon();
}

void ReplicaLoop::Handle(ClientRequest& request) {
  const Instant now = LocalTime();
  if (std::optional<Admitted> admitted =
          replica_.Admit(calls_.Add(std::move(request), replica_, now), now)) {
    Start(*std::move(admitted), now);
  }
}

void ReplicaLoop::Handle(Control& control) {
  std::visit(Overloaded{[this](const StatusQuery& query) {
                          const Status status = replica_.GetStatus(LocalTime());
                          query.done(&status);
                        },
                        [this](Inspection& inspection) { controls_.Add(std::move(inspection)); },
                        [this](CheckpointQuery& query) {
                          controls_.Add(std::move(query), replica_);
                          Step(CheckpointRequest());
                        },
                        [this](DefragmentQuery& query) {
                          controls_.defragmenter().Add(std::move(query));
                          Step(LogErasure());
                        },
                        [this](WatchInput& watch) {
                          controls_.Add(watch);
                          Step(std::move(watch));
                        },
                        [this](WatchBytesConsumed& consumed) { Step(consumed); },
                        [this](const Corruption& found) { Fail(found.error); },
                        [this](EndedWatch& ended) {
                          controls_.Add(ended);
                          Step(ended);
                        }},
             control);
}

void ReplicaLoop::Feed(ReplicaInput& input) {
  const Instant now = LocalTime();
  has_effects_ = true;
  std::visit(
      Overloaded{
          [&](const Tick&) { replica_.Advance(now); },
          [&](const raft::Message& message) { replica_.Receive(message, now); },
          [&](const LostMessages& lost) { replica_.MessagesLost(lost.peer, now); },
          [&](const RefusedConnection& refused) { replica_.ConnectionRefused(refused.peer, now); },
          [&](const Persisted& persisted) { replica_.Persisted(persisted.id, now); },
          [&](storage::StateResult& result) {
            if (const auto* step = std::get_if<storage::DefragmentResult>(&result)) {
              controls_.defragmenter().EndStep(*step, now);
              return;
            }
            const bool is_write_result = std::holds_alternative<CheckpointId>(result) ||
                                         std::holds_alternative<storage::PartStored>(result) ||
                                         std::holds_alternative<std::monostate>(result);
            state_writes_in_flight_ -= is_write_result ? 1 : 0;
            storage::Report(std::move(result), replica_, now);
          },
          [&](const ValuesLoaded& loaded) { replica_.ValuesRead(loaded, now); },
          [&](const DiskSpace& space) {
            Publish(space);
            replica_.DiskHas(space, now);
          },
          [&](Admitted& admitted) { replica_.Submit(std::move(admitted), now); },
          [&](const CanceledRequest& canceled) { replica_.Cancel(canceled.id, now); },
          [&](const LargeReadsConsumed& consumed) {
            for (const RequestId id : consumed.ids) {
              replica_.ResponseTaken(id);
            }
          },
          [&](const WatchInput& watch) { replica_.Watch(watch.stream, watch.request, now); },
          [&](const WatchBytesConsumed& consumed) {
            replica_.WatchTaken(consumed.stream, consumed.bytes, now);
          },
          [&](const EndedWatch& ended) { replica_.EndWatch(ended.stream); },
          [&](const LogErasure&) { replica_.EraseLog(now); },
          [&](const CheckpointRequest&) { replica_.RequestCheckpoint(now); }},
      input);
}

void ReplicaLoop::Flush() {
  if (std::exchange(has_effects_, false)) {
    Effects effects = replica_.TakeEffects();
    replica_deadline_ = effects.deadline;
    CarryOut(effects);
  }
}

void ReplicaLoop::CarryOut(Effects& effects) {
  Publish(replica_);  // copies the term, revision and other status for other threads to read
  calls_.UpdateContention(replica_);
  controls_.CompleteCheckpointQueries(replica_, LocalTime());
  if (effects.write) {
    SaveLog(*std::move(effects.write));
  }
  if (effects.membership) {
    SetMembership(effects.membership->membership);
  }
  if (!effects.messages.empty()) {
    Send(std::move(effects.messages));
  }
  RespondAll(std::move(effects.replies), std::move(effects.watch_answers));
  for (storage::StateJob& job : storage::TakeStateJobs(effects)) {
    state_writes_in_flight_ += std::holds_alternative<StateWrite>(job) ? 1 : 0;
    QueueStateJob(std::move(job));
  }
  if (effects.cannot_apply) {
    Fail(absl::UnimplementedError(*effects.cannot_apply));
  } else if (effects.has_lost_value) {  // state.db lacks a value that it must have
    Fail(storage::LostValueError());
  } else if (!effects.values_wanted.empty()) {
    LoadValues(std::move(effects.values_wanted));
  }
  SignalChanges(effects);
}

void ReplicaLoop::SignalChanges(const Effects& effects) {
  const raft::Node& node = replica_.node();
  Position position{node.current_term(), node.leader(), replica_.machine().applied_index()};
  if (node.role() == raft::Role::kLeader) {
    for (const auto& [peer, progress] : node.peers()) {
      position.matched += progress.match_index().value;
    }
  }
  const Index known = std::max(node.log().last_index(), node.leader_commit().value_or(Index()));
  if (std::exchange(signaled_, position) != position || position.applied < known ||
      state_writes_in_flight_ > 0 || !effects.events.empty()) {
    changes().Notify();
  }
}

void ReplicaLoop::RespondAll(std::vector<Reply> replies, std::vector<WatchResponse> events) {
  const Instant now = LocalTime();
  for (Reply& reply : replies) {
    calls_.Respond(std::move(reply), replica_, withholds_keys(), now);
  }
  if (!withholds_keys()) {  // or else the access guard is about to end the streams
    controls_.Notify(std::move(events));
  }
}

}  // namespace lockstep::server
