#include "server/node/etcd/multi_step_call.h"

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {

void MultiStepCalls::Take(std::vector<WatchResponse> answers) {
  run_([this, answers = std::move(answers)] {
    for (const WatchResponse& answer : answers) {
      if (MultiStepCall* const call = open_.Find(answer.stream.value)) {
        call->Hear(answer);
      }
    }
  });
}

void MultiStepCalls::Order(RequestBody body) {
  Submit(std::move(body), kv::Credentials::Member(), /*client=*/1,
         [](const ReplyResult&, const ResponseBudget::Hold&) {});
}

void MultiStepCalls::OrderAs(kv::Credentials credentials, RequestBody body,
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

MultiStepCall::MultiStepCall(MultiStepCalls* all, rpc::Client* client)
    : all_(*all), client_(*client), id_(all->context_.dispatcher->NewWatchStream()) {
  all_.open_.Add(id_.value, this);
}

MultiStepCall::~MultiStepCall() {
  all_.open_.Remove(id_.value);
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
  if (const std::uint64_t taken = std::exchange(untaken_, 0); taken > 0) {
    node().dispatcher->WatchTaken(id_, taken);
  }
  if (!has_ended_) {
    OnClientWritable();
  }
}

void MultiStepCall::Ask(RequestBody body, Next next, Next if_left) {
  Try(
      std::move(body),
      [this, next = std::move(next)](const ReplyResult& reply) {
        if (const std::optional<absl::Status> error = ErrorOf(reply)) {
          Fail(*error);
        } else {
          next(reply);
        }
      },
      std::move(if_left));
}

void MultiStepCall::AskToRead(Read read, Next next) {
  // A replica lets each of them wait for a leader, so that there are few. With a stalled disk, it does not.
  constexpr int kRepeatsMax = 100;
  RequestBody body = read;
  Try(std::move(body),
      [this, read = std::move(read), next = std::move(next)](const ReplyResult& reply) {
        const auto* const refusal = std::get_if<Refusal>(&reply);
        if (refusal != nullptr && refusal->kind == RefusalKind::kNotLeader &&
            !refusal->is_disk_stalled && repeats_ < kRepeatsMax) {
          ++repeats_;
          AskToRead(read, next);
        } else if (const std::optional<absl::Status> error = ErrorOf(reply)) {
          Fail(*error);
        } else {
          next(reply);
        }
      });
}

void MultiStepCall::Try(RequestBody body, Next next, Next if_left) {
  const auto learn = [all = &all_, id = id_, next = std::move(next),
                      if_left = std::move(if_left)](const ReplyResult& reply) {
    const MultiStepCall* const call = all->open_.Find(id.value);
    if (call != nullptr && !call->has_ended_) {
      next(reply);
    } else if (if_left != nullptr) {
      if_left(reply);
    }
  };
  all_.Submit(std::move(body), RefreshCredentials(), ClientOf(client_.peer()),
              [all = &all_, learn](ReplyResult reply, ResponseBudget::Hold hold) {
                // A std::function can be copied, and so must be what it has.
                all->run_([learn, reply = std::move(reply),
                           held = std::make_shared<ResponseBudget::Hold>(std::move(hold))] {
                  learn(reply);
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
  AskToRead({.keys = {},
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

void MultiStepCall::Watch(CreateWatch create, News news) {
  has_watched_ = true;
  news_ = std::move(news);
  create.id = ++watch_;
  create.credentials = RefreshCredentials();
  node().dispatcher->Watch(id_, std::move(create), &all_);
}

void MultiStepCall::StopWatching() {
  if (std::exchange(news_, nullptr) != nullptr) {
    node().dispatcher->Watch(id_, CancelWatch{watch_}, &all_);
  }
}

void MultiStepCall::Hear(const WatchResponse& answer) {
  untaken_ += answer.bytes;
  // What is said of an earlier watch does not matter any more. `news` may end this one.
  if (const News news = has_ended_ ? nullptr : news_) {
    const auto* const events = std::get_if<WatchEvents>(&answer.said);
    const auto* const canceled = std::get_if<WatchCanceled>(&answer.said);
    if (events != nullptr && events->id == watch_) {
      news(events);
    } else if (canceled != nullptr && canceled->id == watch_) {
      news(nullptr);
    } else if (const auto* const refused = std::get_if<WatchRefused>(&answer.said)) {
      Fail(refused->reason == WatchRefused::Reason::kDenied
               ? ErrorOf(refused->denial)
               : absl::UnknownError("the keys cannot be watched"));
    }
  }
  if (IsWritable()) {
    OnWritable();
  }
}

void MultiStepCall::Succeed(const google::protobuf::MessageLite& answer) {
  if (!std::exchange(has_ended_, true)) {
    client_.Send(answer);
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
