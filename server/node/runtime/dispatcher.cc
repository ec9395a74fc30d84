#include "server/node/runtime/dispatcher.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "core/base/buggify.h"
#include "core/kv/codec.h"
#include "core/kv/command/payload.h"
#include "core/kv/format/digest.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "net/proto/standby.pb.h"
#include "server/node/runtime/request_scheduler.h"
#include "server/node/runtime/tasks.h"

namespace lockstep::server {
namespace {

std::size_t PayloadBytes(const RequestBody& request) {
  std::size_t bytes = 0;
  if (const auto* transact = std::get_if<kv::Transact>(&request)) {
    bytes = transact->invocation ? transact->invocation->input.size()
                                 : kv::PayloadOf(transact->transaction);
  } else if (const auto* read = std::get_if<Read>(&request)) {
    bytes = read->query ? read->query->input.size() : 0;
    for (const std::string& key : read->keys) {
      bytes += key.size();
    }
    bytes += read->range ? read->range->keys.key.size() + read->range->keys.end.size() : 0;
    bytes += read->transaction ? kv::PayloadOf(*read->transaction) : 0;
  } else if (const auto* standby = std::get_if<kv::StandbyCommand>(&request)) {
    bytes = standby->data.size();
  }
  return bytes;
}

std::size_t PayloadBytes(const ReplyResult& reply) {
  if (const auto* read = std::get_if<ReadResult>(&reply)) {
    return PayloadOf(*read);
  }
  const auto* result = std::get_if<kv::TransactionResult>(std::get_if<kv::CommandResult>(&reply));
  return result == nullptr ? 0 : kv::PayloadOf(*result);
}

bool ReturnsValues(const kv::Transaction& transaction) {
  const auto returns_values = [](const kv::Operation& operation) {
    const auto* const put = std::get_if<kv::Put>(&operation);
    const auto* const removal = std::get_if<kv::DeleteRange>(&operation);
    return put != nullptr ? !put->without_previous
                          : removal == nullptr || !removal->without_previous;
  };
  return std::ranges::any_of(transaction.then, returns_values) ||
         std::ranges::any_of(transaction.otherwise, returns_values);
}

// Returns the time after which a write in flight is neither in the leader's log nor on its way there, or nullopt if
// that is unknown. A follower gives up on a silent leader within two election timeouts.
std::optional<Duration> WritesAreLostAfter(const Replica& replica) {
  const raft::Node& node = replica.node();
  if (node.leader() == NodeId()) {
    return Duration();
  }
  if (node.role() == raft::Role::kLeader ||
      replica.machine().applied_index() < node.log().last_index()) {
    return std::nullopt;
  }
  return node.config().election_timeout * 2;
}

bool NeedsLeader(const RequestBody& body) {
  const auto* const read = std::get_if<Read>(&body);
  return read == nullptr || read->consistency != Consistency::kSerializable;
}

// Whether the request must not complete before the member list describes this member. The correction itself is a
// membership change, which may need a login. A request that the replica refuses at once need not wait either.
bool AwaitsListing(const Dispatcher::ClientRequest& request, const Replica& replica) {
  return NeedsLeader(request.body) &&
         !std::holds_alternative<raft::MembershipChange>(request.body) &&
         !std::holds_alternative<kv::LogIn>(request.body) &&
         (request.waits_for_leader || replica.node().leader() != NodeId());
}

Refusal NoLeaderRefusal() {
  return {.reason = Reason::kNotLeader, .leader = {}, .text = "there is no leader"};
}

ReplyCallback SetterOf(const Promise<ReplyResult>& result) {
  return [result](ReplyResult reply, const MemoryHold&) { result.Set(std::move(reply)); };
}

}  // namespace

Dispatcher::Dispatcher(const AdmissionLimits& limits, net::Environment* environment,
                       MemoryLedger* memory)
    : limits_(limits), environment_(*environment), memory_(*memory) {
  scheduler_ = std::make_unique<RequestScheduler>(limits, memory, &other_responses_);
}

Dispatcher::~Dispatcher() = default;

void Dispatcher::Submit(std::vector<ClientRequest> requests, Execution execution) {
  std::size_t admitted = 0;
  for (ClientRequest& request : requests) {
    if (Admit(request)) {
      Prepare(request);
      if (&request != &requests[admitted]) {
        requests[admitted] = std::move(request);
      }
      ++admitted;
    }
  }
  requests.resize(admitted);
  if (admitted > 0) {
    Enqueue(std::move(requests), execution);
  }
}

void Dispatcher::Submit(ClientRequest request) {
  std::vector<ClientRequest> one;
  one.push_back(std::move(request));
  Submit(std::move(one));
}

void Dispatcher::Submit(RequestBody body, kv::Credentials credentials, Instant deadline,
                        ReplyCallback done) {
  Submit(ClientRequest{.body = std::move(body),
                       .deadline = deadline,
                       .done = std::move(done),
                       .credentials = std::move(credentials)});
}

Promise<ReplyResult> Dispatcher::SubmitAsMember(RequestBody body, Instant deadline) {
  Promise<ReplyResult> result(environment_);
  Submit(std::move(body), kv::Credentials::Member(), deadline, SetterOf(result));
  return result;
}

ReplyResult Dispatcher::Execute(ClientRequest request) {
  const Promise<ReplyResult> result(environment_);
  request.done = SetterOf(result);
  Submit(std::move(request));
  return result.Take(Instant::Never()).value_or(Refusal{Reason::kStoppedInFlight});
}

ReplyResult Dispatcher::Execute(RequestBody body, kv::Credentials credentials, Instant deadline) {
  return Execute(
      {.body = std::move(body), .deadline = deadline, .credentials = std::move(credentials)});
}
// A request is paced if flow control holds its sender back. That already bounds the queue, so its limits are higher.
bool Dispatcher::Admit(ClientRequest& request) {
  if (!admitting_) {
    request.done(Refusal{Reason::kStopping}, {});
    return false;
  }
  QueueSize& queued = QueueSizeOf(request);
  if (queued.requests.fetch_add(1) >=
          (request.is_paced ? limits_.paced_requests_max : limits_.queued_requests_max) ||
      Buggify(BuggifyPoint::kRefuseRequest)) {
    queued.requests.fetch_sub(1);
    refused_.fetch_add(1);
    request.done(Refusal{Reason::kQueueFull}, {});
    return false;
  }
  request.bytes = PayloadBytes(request.body);
  const std::size_t before = queued.bytes.fetch_add(request.bytes);
  const std::uint64_t bytes_max =
      request.is_paced ? limits_.paced_request_bytes_max : limits_.queued_request_bytes_max;
  if (before != 0 && before + request.bytes > bytes_max) {
    RemoveFromQueueSize(request);
    refused_.fetch_add(1);
    request.done(
        Refusal{.reason = Reason::kOverloaded,
                .leader = {},
                .text = "too many queued requests: " + std::to_string(before) +
                        " bytes are queued, and the limit is " + std::to_string(bytes_max)},
        {});
    return false;
  }
  return true;
}

void Dispatcher::Prepare(ClientRequest& request) const {
  auto* const transact = std::get_if<kv::Transact>(&request.body);
  if (transact == nullptr) {
    return;
  }
  request.returns_values = transact->invocation || ReturnsValues(transact->transaction);
  kv::CompressValues(transact->transaction, limits_.compressed_bytes_min);
  if (limits_.request_limits && Check(*transact, *limits_.request_limits).empty()) {
    request.encoded = kv::EncodeCommand(std::exchange(*transact, {}), request.credentials);
  }
}

void Dispatcher::RemoveFromQueueSize(const ClientRequest& request) {
  QueueSizeOf(request).requests.fetch_sub(1);
  QueueSizeOf(request).bytes.fetch_sub(request.bytes);
}

void Dispatcher::Reject(ClientRequest& request) {
  RemoveFromQueueSize(request);
  request.done(Refusal{Reason::kStopping}, {});
}

void Dispatcher::Reject(Control& control) {
  if (const auto* query = std::get_if<StatusQuery>(&control)) {
    query->done(nullptr);
  } else if (const auto* inspection = std::get_if<Inspection>(&control)) {
    inspection->step(nullptr);
  } else if (const auto* checkpoint = std::get_if<CheckpointQuery>(&control)) {
    checkpoint->done(false);
  } else if (const auto* defragment = std::get_if<DefragmentQuery>(&control)) {
    defragment->done(storage::DefragmentResult::kInProgress);
  }
}

std::optional<Status> Dispatcher::GetStatusNow(Duration timeout, Execution execution) {
  const Promise<std::optional<Status>> result(environment_);
  const auto done = [result](const Status* status) {
    result.Set(status == nullptr ? std::nullopt : std::optional(*status));
  };
  Enqueue(StatusQuery{done, execution});
  return result.Take(environment_.Now() + timeout).value_or(std::nullopt);
}

bool Dispatcher::CanRead(Duration timeout) {
  if (withholds_keys_) {
    return false;
  }
  const Instant deadline = environment_.Now() + timeout;
  const ReplyResult reply = SubmitAsMember(Read{.keys = {"k"}}, deadline)
                                .Take(deadline)
                                .value_or(Refusal{Reason::kStoppedInFlight});
  const auto* refusal = std::get_if<Refusal>(&reply);
  return refusal == nullptr || refusal->reason == Reason::kOverloaded ||
         refusal->reason == Reason::kQueueFull;
}

void Dispatcher::SetListed(bool is_listed) {
  if (is_listed_.exchange(is_listed) != is_listed && is_listed) {
    GetStatus([](const Status*) {});  // wakes the core thread, which starts the held requests
  }
}

AdmissionCounts Dispatcher::admission() const {
  return {.requests = paced_.requests + unpaced_.requests,
          .request_bytes = paced_.bytes + unpaced_.bytes + background_.bytes,
          .response_bytes = large_reads_.charged_bytes() + other_responses_.charged_bytes(),
          .responses_refused = responses_refused_,
          .refused = refused_};
}

// ---- On the core thread

std::optional<Request> Dispatcher::Accept(ClientRequest&& request, const Replica& replica) {
  scheduler_->SetMembers(replica.node().membership().membership.members.size());
  if (request.trace != nullptr && !request.credentials.name.empty()) {
    request.trace->user =
        replica.machine().auth().Resolve(request.credentials).name.substr(0, kLabelBytesMax);
  }
  const Instant now = environment_.Now();
  if ((!is_listed_ || !held_.empty()) && AwaitsListing(request, replica)) {
    request.queued_at = now;
    held_.push_back(std::move(request));
    return std::nullopt;
  }
  if (!scheduler_->CanStart(request) || Buggify(BuggifyPoint::kQueueRequest)) {
    request.queued_at = now;
    scheduler_->Enqueue(std::move(request));
    return std::nullopt;
  }
  RemoveFromQueueSize(request);
  return scheduler_->Start(request, now);
}

std::vector<Request> Dispatcher::TakeWaiting(Instant now, std::size_t max) {
  if (is_listed_) {
    for (ClientRequest& request : std::exchange(held_, {})) {
      scheduler_->Enqueue(std::move(request));
    }
  }
  for (const ClientRequest& request : scheduler_->TakeExpired(now)) {
    refused_.fetch_add(1);
    FailWaiting(request, Refusal{Reason::kQueueFull});
  }
  std::vector<Request> started;
  while (started.size() < max) {
    std::optional<ClientRequest> next = scheduler_->TakeNext();
    if (!next) {
      break;
    }
    RemoveFromQueueSize(*next);
    started.push_back(scheduler_->Start(*next, now));
  }
  return started;
}

void Dispatcher::FailWaiting(const ClientRequest& request, ReplyResult reply) {
  RemoveFromQueueSize(request);
  if (request.trace != nullptr) {
    request.trace->Spend(RequestPhase::kQueue, environment_.Now());
  }
  request.done(std::move(reply), {});
}

std::vector<RequestId> Dispatcher::TakeCanceled(const Replica& replica, Instant now) {
  if (now < next_cancellation_) {
    return {};
  }
  constexpr Duration kInterval = Milliseconds(50);
  next_cancellation_ = now + kInterval;
  scheduler_->RemoveIdleLanes(now);
  const bool has_leader = replica.node().leader() != NodeId();
  for (const ClientRequest& request : scheduler_->TakeWaitingIf([&](const ClientRequest& each) {
         return each.cancellation.is_canceled() ||
                (NeedsLeader(each.body) && !has_leader && each.stuck_timeout != Duration() &&
                 now >= each.queued_at + each.stuck_timeout);
       })) {
    if (request.cancellation.is_canceled()) {
      FailWaiting(request, Refusal{Reason::kQueueFull});
    } else {
      FailWaiting(request, NoLeaderRefusal());
    }
  }
  for (ClientRequest& request : std::exchange(held_, {})) {
    if (request.cancellation.is_canceled() || now >= request.deadline ||
        (request.stuck_timeout != Duration() && now >= request.queued_at + request.stuck_timeout)) {
      FailWaiting(request, NoLeaderRefusal());
    } else {
      held_.push_back(std::move(request));
    }
  }
  return scheduler_->FindCanceled(now, WritesAreLostAfter(replica),
                                  [&replica](RequestId id) { return replica.MayBeStuck(id); });
}

bool Dispatcher::has_waiting_requests() const {
  return scheduler_->has_waiting() || (!held_.empty() && is_listed_);
}

bool Dispatcher::has_requests_in_flight() const {
  return scheduler_->has_in_flight() || scheduler_->has_waiting() || !held_.empty();
}

Duration Dispatcher::TimeWithoutLeader() const {
  const Instant since = leaderless_since_;
  return since == Instant::Never() ? Duration() : environment_.Now() - since;
}

void Dispatcher::Publish(const Replica& replica) {
  term_ = replica.node().current_term().value;
  has_leader_ = replica.node().leader() != NodeId();
  if (has_leader_ != (leaderless_since_.load() == Instant::Never())) {
    leaderless_since_ = has_leader_ ? Instant::Never() : environment_.Now();
  }
  member_id_base_ = raft::IdBaseOf(replica.node().membership().membership);
  revision_ = replica.machine().revision().value;
  auth_is_enabled_ = replica.may_require_auth();
  const bool is_short =
      memory_.is_short() || memory_.Available(MemoryAccount::kSmallResponses) < kLargeResponseBytes;
  large_reads_.SetContended(is_short || replica.has_starved_read() ||
                            scheduler_->has_blocking_write());
  other_responses_.SetContended(is_short && memory_.IsBorrowing(MemoryAccount::kSmallResponses));
  has_starved_watch_ = replica.has_starved_watch();
  has_queue_ = scheduler_->has_waiting();
  if (const kv::StandbyState& state = replica.machine().standby().state();
      std::exchange(published_standby_version_, state.version) != state.version) {
    withholds_keys_ = limits_.withholds_keys != nullptr && limits_.withholds_keys(state);
    v1::StandbyLink link;
    link.ParseFromString(state.link);
    reported_origin_ =
        link.reports_origin() ? replica.machine().membership().membership.origin.value : 0;
  }
  const std::uint64_t version =
      replica.node().role() == Role::kLeader ? replica.machine().standby().state().version : 0;
  const std::uint64_t standby_term = version == 0 ? 0 : term_.load();
  if (version != standby_version_ || standby_term != standby_term_) {
    standby_version_ = version;
    standby_term_ = standby_term;
    standby_changes_.Notify();
  }
}

void Dispatcher::Accept(CheckpointQuery query, const Replica& replica) {
  query.applied = replica.machine().applied_index();
  checkpoint_queries_.push_back(std::move(query));
}

void Dispatcher::CompleteCheckpointQueries(const Replica& replica, Instant now) {
  if (checkpoint_queries_.empty()) {
    return;
  }
  const Index stored = replica.GetStatus(now).checkpoint_index;
  while (!checkpoint_queries_.empty() && checkpoint_queries_.front().applied <= stored) {
    checkpoint_queries_.front().done(true);
    checkpoint_queries_.pop_front();
  }
}

void Dispatcher::ContinueInspections(const Replica& replica) {
  if (inspections_.empty() || environment_.Now() < next_inspection_) {
    return;
  }
  Inspection inspection = std::move(inspections_.front());
  inspections_.pop_front();
  if (inspection.step(&replica)) {
    next_inspection_ = environment_.Now() + inspection.pause / (std::ssize(inspections_) + 1);
    inspections_.push_back(std::move(inspection));
  }
}

void Dispatcher::SamplePhases(const Replica& replica, Instant now) {
  scheduler_->SamplePhases(replica, now);
}

void Dispatcher::Respond(Reply&& reply, Instant now) {
  ReplyResult& result = reply.result;
  const std::size_t bytes = PayloadBytes(result);
  // A counted reply is a large read. It counts against the replica's memory budget, not the scheduler's.
  auto [done, hold, is_of_member] = scheduler_->Finish(reply.id, reply.is_counted ? 0 : bytes, now);
  if (reply.is_counted) {
    hold = MemoryHold(large_reads_, bytes);
    unread_large_reads_.emplace_back(reply.id, hold->Observe());
  }
  // The request was admitted before this member had applied the reason.
  if (withholds_keys_ && bytes > 0 && !is_of_member) {
    done(Refusal{Reason::kStoppedInFlight}, {});
    return;
  }
  if (!hold || (bytes > 0 && Buggify(BuggifyPoint::kDropResponse))) {
    responses_refused_.fetch_add(1);
    if (!std::holds_alternative<ReadResult>(result)) {
      // A retry with the same session and sequence number gets the saved response.
      done(Refusal{Reason::kResponseDropped}, {});
      return;
    }
    done(Refusal{.reason = Reason::kOverloaded,
                 .leader = {},
                 .text = "too many bytes of responses are in flight (answers-bytes-max)"},
         {});
    return;
  }
  done(std::move(result), *std::move(hold));
}

std::vector<RequestId> Dispatcher::TakeConsumedReads() {
  std::vector<RequestId> consumed;
  std::erase_if(unread_large_reads_, [&consumed](const auto& each) {
    const bool is_consumed = each.second.expired();
    if (is_consumed) {
      consumed.push_back(each.first);
    }
    return is_consumed;
  });
  return consumed;
}

// Each sink gets its responses in order, in one batch.
void Dispatcher::Notify(std::vector<WatchResponse> responses) {
  if (withholds_keys_) {
    return;  // the access guard is about to end the streams
  }
  using Batch = std::pair<WatchSink*, std::vector<WatchResponse>>;
  std::vector<Batch> batches;  // at most two for each loop of the client port
  for (WatchResponse& response : responses) {
    const auto sink = watch_sinks_.find(response.stream);
    if (sink == watch_sinks_.end()) {
      continue;
    }
    auto batch = std::ranges::find(batches, sink->second, &Batch::first);
    if (batch == batches.end()) {
      batch = batches.insert(batch, {sink->second, {}});
      batch->second.reserve(responses.size() / batches.size());
    }
    batch->second.push_back(std::move(response));
  }
  for (auto& [sink, batch] : batches) {
    if (sink != nullptr) {
      sink->Deliver(std::move(batch));
    }
  }
}

void Dispatcher::AbandonInFlight() {
  defragmenter_.Abandon();
  for (const Inspection& inspection : std::exchange(inspections_, {})) {
    inspection.step(nullptr);
  }
  for (const CheckpointQuery& query : std::exchange(checkpoint_queries_, {})) {
    query.done(false);
  }
  for (ClientRequest& request : scheduler_->TakeExpired(Instant::Never())) {
    Reject(request);
  }
  for (ClientRequest& request : std::exchange(held_, {})) {
    Reject(request);
  }
  for (const ReplyCallback& done : scheduler_->Abandon()) {
    done(Refusal{Reason::kStoppedInFlight}, {});
  }
}
// Sets the lowest bit because 0 means no client, whose unread responses the replica would not count.
std::uint64_t ClientIdOf(const std::string& peer) { return kv::ChecksumOf(peer) | 1U; }

bool HasError(const ReplyResult& reply, Reason error) {
  const auto* found = std::get_if<Reason>(std::get_if<kv::CommandResult>(&reply));
  return found != nullptr && *found == error;
}

}  // namespace lockstep::server
