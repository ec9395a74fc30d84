#include "server/node/runtime/dispatcher.h"

#include <string>
#include <utility>

#include "core/admission/cost.h"
#include "core/kv/codec.h"
#include "core/kv/format/digest.h"
#include "server/node/runtime/tasks.h"

namespace lockstep::server {
namespace {

ReplyCallback SetterOf(const Promise<ReplyResult>& result) {
  return [result](ReplyResult reply, const MemoryHold&) { result.Set(std::move(reply)); };
}

}  // namespace

Dispatcher::Dispatcher(const AdmissionLimits& limits, net::Environment* environment,
                       MemoryLedger* memory)
    : PublishedState(environment, limits.withholds_keys), limits_(limits), memory_(*memory) {}

void Dispatcher::Submit(std::vector<ClientRequest> requests, Execution execution) {
  std::size_t admitted = 0;
  for (ClientRequest& request : requests) {
    if (std::optional<Refusal> refusal =
            admitting_ ? inbox_limits_.Enter(request) : Refusal{Reason::kStopping}) {
      request.done(*std::move(refusal), {});
      continue;
    }
    Prepare(request);
    if (&request != &requests[admitted]) {
      requests[admitted] = std::move(request);
    }
    ++admitted;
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
  Promise<ReplyResult> result(environment());
  Submit(std::move(body), kv::Credentials::Member(), deadline, SetterOf(result));
  return result;
}

ReplyResult Dispatcher::Execute(ClientRequest request) {
  const Promise<ReplyResult> result(environment());
  request.done = SetterOf(result);
  Submit(std::move(request));
  return result.Take(Instant::Never()).value_or(Refusal{Reason::kStoppedInFlight});
}

ReplyResult Dispatcher::Execute(RequestBody body, kv::Credentials credentials, Instant deadline) {
  return Execute(
      {.body = std::move(body), .deadline = deadline, .credentials = std::move(credentials)});
}

void Dispatcher::Prepare(ClientRequest& request) const {
  auto* const transact = std::get_if<kv::Transact>(&request.body);
  if (transact == nullptr) {
    return;
  }
  request.cost = CostOf(request.body);
  kv::CompressValues(transact->transaction, limits_.compressed_bytes_min);
  if (limits_.request_limits && Check(*transact, *limits_.request_limits).empty()) {
    request.encoded = kv::EncodeCommand(std::exchange(*transact, {}), request.credentials);
  }
}

void Dispatcher::Reject(ClientRequest& request) {
  InboxLimits::Leave(inbox_limits_.TicketOf(request));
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
  const Promise<std::optional<Status>> result(environment());
  const auto done = [result](const Status* status) {
    result.Set(status == nullptr ? std::nullopt : std::optional(*status));
  };
  Enqueue(StatusQuery{done, execution});
  return result.Take(environment().Now() + timeout).value_or(std::nullopt);
}

bool Dispatcher::CanRead(Duration timeout) {
  if (withholds_keys()) {
    return false;
  }
  const Instant deadline = environment().Now() + timeout;
  const ReplyResult reply = SubmitAsMember(Read{.keys = {"k"}}, deadline)
                                .Take(deadline)
                                .value_or(Refusal{Reason::kStoppedInFlight});
  const auto* refusal = std::get_if<Refusal>(&reply);
  return refusal == nullptr || refusal->reason == Reason::kOverloaded ||
         refusal->reason == Reason::kQueueFull;
}

void Dispatcher::SetListed(bool is_listed) {
  if (is_listed_.exchange(is_listed) != is_listed && is_listed) {
    GetStatus(
        [](const Status*) {});  // wakes the core thread, which starts the requests that have waited
  }
}

AdmissionCounts Dispatcher::admission() const {
  AdmissionCounts counts = inbox_limits_.counts();
  counts.response_bytes = unread_response_bytes();
  return counts;
}

// Sets the lowest bit because 0 means no client, whose unread responses the replica would not count.
std::uint64_t ClientIdOf(const std::string& peer) { return kv::ChecksumOf(peer) | 1U; }

bool HasError(const ReplyResult& reply, Reason error) {
  const auto* found = std::get_if<Reason>(std::get_if<kv::CommandResult>(&reply));
  return found != nullptr && *found == error;
}

}  // namespace lockstep::server
