#include "server/node/etcd/multi_step_call.h"

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "server/node/etcd/errors.h"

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
  Submit(std::move(body), kv::Credentials::Member(), /*client=*/1,
         [](const ReplyResult&, const ResponseBudget::Hold&) {});
}

void MultiStepCalls::SubmitDetachedAs(kv::Credentials credentials, RequestBody body,
                                      std::function<void(const ReplyResult&)> next) {
  Submit(std::move(body), std::move(credentials), /*client=*/1,
         [this, next = std::move(next)](ReplyResult reply, const ResponseBudget::Hold&) {
           run_([next, reply = std::move(reply)] { next(reply); });
         });
}

void MultiStepCalls::Submit(RequestBody body, kv::Credentials credentials, std::uint64_t client,
                            ReplyCallback done) {
  context_.dispatcher->Submit({.body = std::move(body),
                               .deadline = Instant::Never(),
                               .done = std::move(done),
                               .forwards = true,
                               .waits_for_leader = true,
                               .credentials = std::move(credentials),
                               .client = client,
                               .is_paced = true,
                               .stuck_timeout = context_.thresholds.request_timeout});
}

MultiStepCall::MultiStepCall(MultiStepCalls* calls, rpc::Client* client)
    : calls_(*calls), client_(*client), id_(calls->context_.dispatcher->NewWatchStream()) {
  calls_.open_.Add(id_.value, this);
}

MultiStepCall::~MultiStepCall() {
  calls_.open_.Remove(id_.value);
  if (has_watched_) {
    node().dispatcher->EndWatch(id_);
  }
}

void MultiStepCall::OnMessage(std::string message) {
  if (std::exchange(has_begun_, true)) {
    Fail({absl::StatusCode::kUnimplemented,
          "this method takes one request message, but received more"});
  } else if (const absl::Status size = CheckSize(message.size(), node()); !size.ok()) {
    Fail(size);
  } else {
    Start(message);
  }
}

void MultiStepCall::OnHalfClosed() {
  if (!has_begun_) {
    Fail({absl::StatusCode::kUnimplemented,
          "this method takes one request message, but received none"});
  }
}

void MultiStepCall::OnWritable() {
  if (const std::uint64_t taken = std::exchange(unacknowledged_bytes_, 0); taken > 0) {
    node().dispatcher->WatchTaken(id_, taken);
  }
  if (!has_ended_) {
    OnClientWritable();
  }
}

void MultiStepCall::Submit(RequestBody body, Next next, Next if_ended) {
  TrySubmit(
      std::move(body),
      [this, next = std::move(next)](const ReplyResult& reply) {
        if (const std::optional<absl::Status> error = ErrorOf(reply)) {
          Fail(*error);
        } else {
          next(reply);
        }
      },
      std::move(if_ended));
}

void MultiStepCall::SubmitRead(Read read, Next next) {
  // Retries are rare, because each attempt waits for a leader. With a stalled disk it would not wait.
  constexpr int kRetriesMax = 100;
  RequestBody body = read;
  TrySubmit(std::move(body),
            [this, read = std::move(read), next = std::move(next)](const ReplyResult& reply) {
              const auto* const refusal = std::get_if<Refusal>(&reply);
              if (refusal != nullptr && refusal->kind == RefusalKind::kNotLeader &&
                  !refusal->is_disk_stalled && read_retries_ < kRetriesMax) {
                ++read_retries_;
                SubmitRead(read, next);
              } else if (const std::optional<absl::Status> error = ErrorOf(reply)) {
                Fail(*error);
              } else {
                next(reply);
              }
            });
}

void MultiStepCall::TrySubmit(RequestBody body, Next next, Next if_ended) {
  const auto on_reply = [calls = &calls_, id = id_, next = std::move(next),
                         if_ended = std::move(if_ended)](const ReplyResult& reply) {
    const MultiStepCall* const call = calls->open_.Find(id.value);
    if (call != nullptr && !call->has_ended_) {
      next(reply);
    } else if (if_ended != nullptr) {
      if_ended(reply);
    }
  };
  calls_.Submit(std::move(body), RefreshCredentials(), ClientOf(client_.peer()),
                [calls = &calls_, on_reply](ReplyResult reply, ResponseBudget::Hold hold) {
                  // std::function requires copyable captures.
                  calls->run_([on_reply, reply = std::move(reply),
                               held = std::make_shared<ResponseBudget::Hold>(std::move(hold))] {
                    on_reply(reply);
                  });
                });
}

const kv::Credentials& MultiStepCall::RefreshCredentials() {
  if (!outlives_token_) {
    credentials_ = client_.credentials();
  }
  return credentials_;
}

void MultiStepCall::OutliveToken(std::function<void()> next) {
  using Proof = kv::Credentials::Proof;
  if (std::exchange(outlives_token_, true) ||
      (credentials_.proof != Proof::kToken && credentials_.proof != Proof::kJwt)) {
    next();
    return;
  }
  SubmitRead({.keys = {},
              .consistency = Consistency::kSerializable,
              .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireUser}},
             [this, next = std::move(next)](const ReplyResult& reply) {
               // Without authentication a token proves nothing.
               if (const kv::AuthInfo& auth = std::get<ReadResult>(reply).auth; auth.is_enabled) {
                 credentials_ = {Proof::kCertificate, auth.names.front()};
               }
               next();
             });
}

void MultiStepCall::Watch(CreateWatch create, EventCallback on_events) {
  has_watched_ = true;
  on_events_ = std::move(on_events);
  create.id = ++watch_;
  create.credentials = RefreshCredentials();
  node().dispatcher->Watch(id_, std::move(create), &calls_);
}

void MultiStepCall::StopWatching() {
  if (std::exchange(on_events_, nullptr) != nullptr) {
    node().dispatcher->Watch(id_, CancelWatch{watch_}, &calls_);
  }
}

void MultiStepCall::OnWatchResponse(const WatchResponse& response) {
  unacknowledged_bytes_ += response.bytes;
  // Responses for earlier watches are ignored. The callback is copied, because it may call StopWatching().
  if (const EventCallback on_events = has_ended_ ? nullptr : on_events_) {
    const auto* const events = std::get_if<WatchEvents>(&response.said);
    const auto* const canceled = std::get_if<WatchCanceled>(&response.said);
    if (events != nullptr && events->id == watch_) {
      on_events(events);
    } else if (canceled != nullptr && canceled->id == watch_) {
      on_events(nullptr);
    } else if (const auto* const refused = std::get_if<WatchRefused>(&response.said)) {
      Fail(refused->reason == WatchRefused::Reason::kDenied
               ? ErrorOf(refused->denial)
               : absl::UnknownError("the keys cannot be watched"));
    }
  }
  if (IsWritable()) {
    OnWritable();
  }
}

void MultiStepCall::Succeed(const google::protobuf::MessageLite& response) {
  if (!std::exchange(has_ended_, true)) {
    client_.Send(response);
    client_.Finish({});
  }
}

void MultiStepCall::Succeed() {
  if (!std::exchange(has_ended_, true)) {
    client_.Finish({});
  }
}

void MultiStepCall::Fail(const absl::Status& error) {
  if (!std::exchange(has_ended_, true)) {
    BeforeFailure();
    client_.Finish(StatusOf(error));
  }
}

rpc::Status MultiStepCall::StatusOf(const absl::Status& error) const { return ToStatus(error); }

rpc::Status ConcurrencyCall::StatusOf(const absl::Status& error) const {
  return {.code = absl::StatusCode::kUnknown, .text = std::string(error.message())};
}

}  // namespace lockstep::server::etcd
