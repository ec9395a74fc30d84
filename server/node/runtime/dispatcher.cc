#include "server/node/runtime/dispatcher.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <string>
#include <utility>

#include "core/assert.h"
#include "core/kv/digest.h"
#include "core/kv/machine.h"
#include "core/kv/payload.h"
#include "server/node/runtime/promise.h"

namespace lockstep::server {
namespace {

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
    bytes = PayloadOf(*read);
  } else if (const auto* command = std::get_if<kv::CommandResult>(&answer)) {
    if (const auto* transaction = std::get_if<kv::TransactionResult>(command)) {
      bytes = kv::PayloadOf(*transaction);
    }
  }
  return bytes;
}

}  // namespace

Dispatcher::Dispatcher(const AdmissionLimits& limits, net::Environment* environment,
                       std::uint64_t id_base)
    : limits_(limits),
      environment_(*environment),
      last_request_{id_base},
      last_watch_stream_(id_base) {}

void Dispatcher::Submit(std::vector<ClientRequest> requests, Caller caller) {
  std::size_t admitted = 0;
  for (ClientRequest& request : requests) {
    if (Admit(request)) {
      if (&request != &requests[admitted]) {
        requests[admitted] = std::move(request);
      }
      ++admitted;
    }
  }
  requests.resize(admitted);
  if (admitted > 0) {
    Enqueue(std::move(requests), caller);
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

ReplyResult Dispatcher::Execute(ClientRequest request) {
  const Promise<ReplyResult> result(environment_);
  request.done = [result](ReplyResult reply, const AnswerBytes::Hold&) {
    result.Set(std::move(reply));
  };
  Submit(std::move(request));
  return result.Take(Instant::Never()).value_or(Unserved::kOutcomeUnknown);
}

ReplyResult Dispatcher::Execute(RequestBody body, kv::Credentials credentials, Instant deadline) {
  return Execute({.body = std::move(body),
                  .deadline = deadline,
                  .done = nullptr,
                  .credentials = std::move(credentials)});
}

bool Dispatcher::Admit(ClientRequest& request) {
  if (!admitting_) {
    request.done(Unserved::kStopping, {});
    return false;
  }
  if (QueuedLike(request).fetch_add(1) >= limits_.queued_requests_max) {
    QueuedLike(request).fetch_sub(1);
    refused_.fetch_add(1);
    request.done(Unserved::kQueueFull, {});
    return false;
  }
  request.bytes = PayloadBytes(request.body);
  const std::size_t before = queued_request_bytes_.fetch_add(request.bytes);
  if (before != 0 && before + request.bytes > limits_.queued_request_bytes_max) {
    Dequeued(request);
    refused_.fetch_add(1);
    request.done(
        Refusal{.kind = RefusalKind::kOverloaded,
                .leader = {},
                .text = "requests of " + std::to_string(before) + " bytes are queued, and " +
                        std::to_string(limits_.queued_request_bytes_max) + " may be"},
        {});
    return false;
  }
  return true;
}

void Dispatcher::Dequeued(const ClientRequest& request) {
  QueuedLike(request).fetch_sub(1);
  queued_request_bytes_.fetch_sub(request.bytes);
}

void Dispatcher::Reject(ClientRequest& request) {
  Dequeued(request);
  request.done(Unserved::kStopping, {});
}

void Dispatcher::Reject(Control& control) {
  if (const auto* query = std::get_if<StatusQuery>(&control)) {
    query->done(nullptr);
  } else if (const auto* store = std::get_if<StoreQuery>(&control)) {
    store->done(false);
  }
}

void Dispatcher::Watch(WatchStreamId stream, WatchRequest request, WatchSink* sink) {
  Enqueue(WatchInput{stream, std::move(request), sink});
}

void Dispatcher::WatchTaken(WatchStreamId stream, std::uint64_t bytes) {
  Enqueue(TakenAnswers{stream, bytes});
}

void Dispatcher::EndWatch(WatchStreamId stream) { Enqueue(EndedWatch{stream}); }

void Dispatcher::GetStatus(StatusCallback done) { Enqueue(StatusQuery{std::move(done)}); }

std::optional<Status> Dispatcher::GetStatusNow(Duration timeout) {
  const Promise<std::optional<Status>> result(environment_);
  GetStatus([result](const Status* status) {
    result.Set(status == nullptr ? std::nullopt : std::optional(*status));
  });
  return result.Take(environment_.Now() + timeout).value_or(std::nullopt);
}

bool Dispatcher::CanRead(Duration timeout) {
  const Promise<bool> result(environment_);
  const Instant deadline = environment_.Now() + timeout;
  Submit(Read{.keys = {"k"}}, kv::Credentials::Member(), deadline,
         [result](const ReplyResult& reply, const AnswerBytes::Hold&) {
           const auto* refusal = std::get_if<Refusal>(&reply);
           const auto* unserved = std::get_if<Unserved>(&reply);
           result.Set(refusal != nullptr
                          ? refusal->kind == RefusalKind::kOverloaded
                          : unserved == nullptr || *unserved == Unserved::kQueueFull);
         });
  return result.Take(deadline).value_or(false);
}

void Dispatcher::StoreApplied(std::function<void(bool stored)> done) {
  Enqueue(StoreQuery{std::move(done)});
}

AdmissionCounts Dispatcher::admission() const {
  return {
      .requests = queued_requests_,
      .request_bytes = queued_request_bytes_,
      .answer_bytes = large_reads_.counted() + large_results_.counted() + small_answers_.counted(),
      .answers_refused = answers_refused_,
      .refused = refused_};
}

// ---- On the core thread

Request Dispatcher::Accept(ClientRequest request) {
  Dequeued(request);
  last_request_ = last_request_.Next();
  in_flight_.emplace_hint(in_flight_.end(), last_request_, std::move(request.done));
  return {last_request_,    request.deadline,         std::move(request.body),
          request.forwards, request.waits_for_leader, std::move(request.credentials),
          request.client};
}

void Dispatcher::SetApplied(const kv::Machine& machine) {
  revision_ = machine.revision().value;
  auth_is_enabled_ = machine.auth().is_enabled();
}

void Dispatcher::Accept(StoreQuery query, const Replica& replica) {
  query.applied = replica.machine().applied_index();
  store_queries_.push_back(std::move(query));
}

void Dispatcher::CompleteStores(const Replica& replica, Instant now) {
  if (store_queries_.empty()) {
    return;
  }
  const Index stored = replica.GetStatus(now).checkpoint_index;
  while (!store_queries_.empty() && store_queries_.front().applied <= stored) {
    store_queries_.front().done(true);
    store_queries_.pop_front();
  }
}

void Dispatcher::Respond(Reply reply) {
  const auto request = in_flight_.extract(reply.id);
  CORE_ASSERT(!request.empty());  // each accepted request gets exactly one reply
  const ReplyCallback& done = request.mapped();
  ReplyResult result =
      std::visit([](auto& one) { return ReplyResult(std::move(one)); }, reply.result);
  const std::size_t bytes = PayloadBytes(result);
  if (reply.is_counted) {
    AnswerBytes::Hold hold = *large_reads_.Take(bytes, std::numeric_limits<std::uint64_t>::max());
    counted_.emplace_back(reply.id, hold.Observe());
    return done(std::move(result), std::move(hold));
  }
  const bool is_read = std::holds_alternative<ReadResult>(result);
  AnswerBytes& kind =
      is_read || bytes < limits_.large_response_bytes ? small_answers_ : large_results_;
  std::optional<AnswerBytes::Hold> hold = kind.Take(bytes, limits_.answers_bytes_max / 4);
  if (!hold) {
    answers_refused_.fetch_add(1);
    // A command has been executed, and only its session can tell how: a retry gets the response.
    done(Refusal{.kind = is_read ? RefusalKind::kOverloaded : RefusalKind::kUnknown,
                 .leader = {},
                 .text = "answers of too many bytes are on their way (answers-bytes-max)"},
         {});
    return;
  }
  done(std::move(result), *std::move(hold));
}

std::vector<RequestId> Dispatcher::TakeTakenResponses() {
  std::vector<RequestId> taken;
  std::erase_if(counted_, [&taken](const auto& each) {
    const bool is_taken = each.second.expired();
    if (is_taken) {
      taken.push_back(each.first);
    }
    return is_taken;
  });
  return taken;
}

// Each sink gets its answers in one step, and in their order.
void Dispatcher::Notify(std::vector<WatchAnswer> answers) {
  while (!answers.empty()) {
    const auto first = watch_sinks_.find(answers.front().stream);
    WatchSink* const sink = first == watch_sinks_.end() ? nullptr : first->second;
    const auto is_others = [&](const WatchAnswer& answer) {
      const auto found = watch_sinks_.find(answer.stream);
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

void Dispatcher::AbandonInFlight() {
  for (const StoreQuery& query : std::exchange(store_queries_, {})) {
    query.done(false);
  }
  for (const auto& [id, done] : std::exchange(in_flight_, {})) {
    done(Unserved::kOutcomeUnknown, {});
  }
}

std::uint64_t ClientOf(const std::shared_ptr<const std::string>& peer) {
  return peer == nullptr ? 1 : kv::ChecksumOf(*peer) | 1U;
}

bool HasError(const ReplyResult& reply, kv::CommandError error) {
  const auto* command = std::get_if<kv::CommandResult>(&reply);
  const auto* found = command == nullptr ? nullptr : std::get_if<kv::CommandError>(command);
  return found != nullptr && *found == error;
}

}  // namespace lockstep::server
