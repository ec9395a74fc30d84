#include "server/node/etcd/multi_step_call.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "absl/strings/match.h"
#include "core/assert.h"
#include "net/reason.h"
#include "server/node/etcd/errors.h"
#include "server/node/port/call_policy.h"

namespace lockstep::server::etcd {

void MultiStepCalls::Deliver(std::vector<WatchResponse> responses) {
  run_([this, responses = std::move(responses)] {
    for (const WatchResponse& response : responses) {
      if (MultiStepCall* const call = open_.Find(response.stream.value)) {
        call->OnWatchResponse(response);
      }
    }
  });
}

void MultiStepCalls::SubmitDetached(RequestBody body) {
  Submit(std::move(body), kv::Credentials::Member(), /*client=*/1, /*continues_call=*/true,
         [](const ReplyResult&, const MemoryHold&) {});
}

void MultiStepCalls::SubmitDetachedAs(kv::Credentials credentials, RequestBody body,
                                      ReplyHandler next) {
  Submit(std::move(body), std::move(credentials), /*client=*/1, /*continues_call=*/true,
         [this, next = std::move(next)](ReplyResult reply, const MemoryHold&) {
           run_([next, reply = std::move(reply)] { next(reply); });
         });
}

void MultiStepCalls::Submit(RequestBody body, kv::Credentials credentials, std::uint64_t client,
                            bool continues_call, ReplyCallback done, RequestRecord* trace,
                            CancelToken cancellation) {
  context_.dispatcher->Submit({.body = std::move(body),
                               .deadline = Instant::Never(),
                               .done = std::move(done),
                               .forwards = true,
                               .waits_for_leader = true,
                               .credentials = std::move(credentials),
                               .client = client,
                               .is_paced = true,
                               .cancellation = std::move(cancellation),
                               .stuck_timeout = context_.thresholds.request_timeout,
                               .trace = trace,
                               .continues_call = continues_call});
}

MultiStepCall::MultiStepCall(MultiStepCalls* calls, rpc::Client* client, Handler handler,
                             Codes codes)
    : calls_(*calls),
      client_(*client),
      id_(calls->context_.dispatcher->NewWatchStream()),
      handler_(std::move(handler)),
      codes_(codes) {
  calls_.open_.Add(id_.value, this);
}

MultiStepCall::~MultiStepCall() {
  task_ = Task<absl::Status>();  // destroys the handler's locals, which may use the call
  calls_.open_.Remove(id_.value);
  if (watch_ != 0) {
    node().dispatcher->EndWatch(id_);
  }
}

void MultiStepCall::OnMessage(std::string message) {
  if (std::exchange(has_begun_, true)) {
    End({absl::StatusCode::kUnimplemented,
         "this method takes one request message, but received more"});
  } else if (const absl::Status size = CheckSize(message.size(), node()); !size.ok()) {
    End(size);
  } else {
    untraced_bytes_ = message.size();
    task_ = handler_(*this, message);
    EndIfReturned();
  }
}

void MultiStepCall::OnHalfClosed() {
  if (!has_begun_) {
    End({absl::StatusCode::kUnimplemented,
         "this method takes one request message, but received none"});
  }
}

bool MultiStepCall::ReleaseIfDelivered() {
  if (client_.AwaitDelivery()) {
    return false;
  }
  unread_.clear();
  holds_large_events_ = false;
  if (const std::uint64_t consumed = std::exchange(unacknowledged_bytes_, 0); consumed > 0) {
    node().dispatcher->WatchTaken(id_, consumed);
  }
  return true;
}

void MultiStepCall::OnWritable() {
  if (ReleaseIfDelivered()) {
    Resume(awaits_writable_);
  }
}

bool MultiStepCall::blocks_others() const {
  return std::ranges::any_of(unread_, &MemoryHold::is_contended) ||
         (unacknowledged_bytes_ > 0 && UnreadEventsBlockOthers(node(), holds_large_events_));
}

Task<> MultiStepCall::AwaitWritable() {
  while (!ReleaseIfDelivered()) {
    co_await Suspend(&awaits_writable_);
  }
  co_return {};
}

Task<ReplyResult> MultiStepCall::TrySubmit(RequestBody&& body, const ReplyHandler* if_ended) {
  const std::function<void(ReplyResult&, MemoryHold&)> on_reply =
      [calls = &calls_, id = id_, orphaned = if_ended == nullptr ? nullptr : *if_ended](
          ReplyResult& reply, MemoryHold& hold) {
        if (const auto* const refusal = std::get_if<Refusal>(&reply);
            refusal != nullptr && refusal->reason == Reason::kResponseDropped) {
          // One executed step is no success of the call.
          reply = Refusal{.reason = Reason::kTimedOut, .leader = {}, .text = {}};
        }
        MultiStepCall* const call = calls->open_.Find(id.value);
        if (call != nullptr && !call->has_ended_) {
          call->reply_ = &reply;
          if (hold.bytes() != 0) {
            call->unread_.push_back(std::move(hold));
          }
          call->Resume(call->awaits_reply_);
          if (MultiStepCall* const open = calls->open_.Find(id.value)) {
            open->OnWritable();
          }
        } else if (orphaned != nullptr) {
          orphaned(reply);
        }
      };
  ReleaseIfDelivered();  // the step must not wait for the memory of the last one
  if (Read* const read = std::get_if<Read>(&body)) {
    read->is_buffered = client_.converts_messages();
  }
  if (trace_ == nullptr) {
    trace_ = std::make_shared<RequestTrace>(&node(), std::make_shared<std::string>(client_.peer()),
                                            node().Now(), std::exchange(untraced_bytes_, 0));
    if (is_named_by_first_step_) {
      trace_->Classify(body);
    }
  }
  trace_->Spend(RequestPhase::kSend, node().Now());
  calls_.Submit(
      std::move(body), RefreshCredentials(), ClientIdOf(client_.peer()),
      std::exchange(has_submitted_, true),
      [calls = &calls_, on_reply, trace = trace_](ReplyResult reply, MemoryHold hold) {
        trace->has_failed = ErrorOf(reply).has_value();
        // std::function requires copyable captures.
        calls->run_([on_reply, reply = std::move(reply),
                     held = std::make_shared<MemoryHold>(std::move(hold))]() mutable {
          on_reply(reply, *held);
        });
      },
      trace_.get(), if_ended == nullptr ? cancellation_ : CancelToken());
  if (codes_ == Codes::kUnknown) {
    trace_ = nullptr;
  }
  co_await Suspend(&awaits_reply_);
  co_return std::move(*reply_);
}

Task<ReplyResult> MultiStepCall::Submit(RequestBody&& body, const ReplyHandler* if_ended) {
  ReplyResult reply = co_await TrySubmit(std::move(body), if_ended);
  const std::optional<absl::Status> error = ErrorOf(reply);
  if (error) {
    co_await Abort(*error);
  }
  co_return reply;
}

Task<ReadResult> MultiStepCall::SubmitRead(const Read& read) {
  // Retries are rare, because each attempt waits for a leader. With a stalled disk it would not wait.
  constexpr int kRetriesMax = 100;
  for (int retries = 0;; ++retries) {
    RequestBody body = read;
    ReplyResult reply = co_await TrySubmit(std::move(body));
    const std::optional<absl::Status> error = ErrorOf(reply);
    if (!error) {
      co_return std::get<ReadResult>(std::move(reply));
    }
    const auto* const refusal = std::get_if<Refusal>(&reply);
    if (refusal == nullptr || !IsForAnotherMember(refusal->reason) ||
        refusal->reason == Reason::kDiskStalled || retries == kRetriesMax) {
      co_await Abort(*error);
    }
  }
}

const kv::Credentials& MultiStepCall::RefreshCredentials() {
  if (!outlives_token_) {
    credentials_ = client_.credentials();
  }
  return credentials_;
}

Task<> MultiStepCall::OutliveToken() {
  using Proof = kv::Credentials::Proof;
  if (std::exchange(outlives_token_, true) ||
      (credentials_.proof != Proof::kToken && credentials_.proof != Proof::kJwt)) {
    co_return {};
  }
  const Read query{.keys = {},
                   .consistency = Consistency::kSerializable,
                   .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireUser}};
  const ReadResult read = co_await SubmitRead(query);
  // Without authentication a token proves nothing.
  if (read.auth.is_enabled) {
    credentials_ = {Proof::kCertificate, read.auth.names.front()};
  }
  co_return {};
}

void MultiStepCall::Watch(CreateWatch create) {
  create.id = ++watch_;
  create.is_for_waiter = true;
  create.is_buffered = client_.converts_messages();
  create.credentials = RefreshCredentials();
  node().dispatcher->Watch(id_, std::move(create), &calls_);
}

Task<const WatchEvents*> MultiStepCall::NextEvents() {
  co_await Suspend(&awaits_events_);
  co_return events_;
}

void MultiStepCall::StopWatching() { node().dispatcher->Watch(id_, CancelWatch{watch_}, &calls_); }

void MultiStepCall::OnWatchResponse(const WatchResponse& response) {
  events_ = std::get_if<WatchEvents>(&response.said);
  const auto* const canceled = std::get_if<WatchCanceled>(&response.said);
  const auto* const refused = std::get_if<WatchRefused>(&response.said);
  // Responses for earlier watches are ignored.
  if ((events_ != nullptr && events_->id == watch_) ||
      (canceled != nullptr && canceled->id == watch_)) {
    Resume(awaits_events_);
  } else if (refused != nullptr && awaits_events_) {
    if (refused->reason == WatchRefused::Reason::kDenied) {
      End(Error(refused->denial));
    } else {
      CORE_ASSERT(refused->reason ==
                  WatchRefused::Reason::kTooMany);  // by the requirements of Watch()
      constexpr char kCause[] =
          "too many requests: the member has no memory for another watch; retry with fewer calls "
          "in flight, or raise memory-bytes-max";
      Finish(is_resumable_ ? rpc::Resumable(kCause)
                           : Error(absl::StatusCode::kResourceExhausted, kCause));
    }
  }
  // Only now, because the handler may have submitted a step before it has sent these events.
  unacknowledged_bytes_ += response.bytes;
  holds_large_events_ = holds_large_events_ || response.is_large;
  OnWritable();
}

void MultiStepCall::Resume(std::coroutine_handle<>& handle) {
  if (handle && !has_ended_) {
    std::exchange(handle, nullptr).resume();
    EndIfReturned();
  }
}

void MultiStepCall::EndIfReturned() {
  if (task_.is_done()) {
    End(task_.Take());
  }
}

std::suspend_always MultiStepCall::Abort(const absl::Status& error) {
  End(error);
  return {};
}

void MultiStepCall::End(const absl::Status& status) {
  const bool keeps_code = status.ok() || codes_ == Codes::kExact ||
                          absl::StartsWith(status.message(), net::kUserLimitError);
  Finish(keeps_code ? status : absl::UnknownError(status.message()));
}

void MultiStepCall::Finish(const absl::Status& status) {
  if (!std::exchange(has_ended_, true)) {
    client_.Finish(ToStatus(status));
  }
}

}  // namespace lockstep::server::etcd
