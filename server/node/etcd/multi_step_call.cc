#include "server/node/etcd/multi_step_call.h"

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {

void Errands::Take(std::vector<WatchAnswer> answers) {
  run_([this, answers = std::move(answers)] {
    for (const WatchAnswer& answer : answers) {
      if (Errand* const errand = open_.Find(answer.stream.value)) {
        errand->Hear(answer);
      }
    }
  });
}

void Errands::Order(RequestBody body) {
  Submit(std::move(body), [](const ReplyResult&, const AnswerBytes::Hold&) {});
}

void Errands::Submit(RequestBody body, ReplyCallback done) {
  std::vector<Driver::ClientRequest> one;
  one.push_back({.body = std::move(body),
                 .deadline = Driver::Now() + kRequestTimeout,
                 .done = std::move(done),
                 .forwards = true});
  context_.driver->Submit(std::move(one));
}

Errand::Errand(Errands* all, rpc::Client* client)
    : all_(*all), client_(*client), id_(all->context_.driver->NewWatchStream()) {
  all_.open_.Add(id_.value, this);
}

Errand::~Errand() {
  all_.open_.Remove(id_.value);
  if (has_watched_) {
    node().driver->EndWatch(id_);
  }
}

void Errand::OnMessage(std::string message) {
  if (std::exchange(has_begun_, true)) {
    Fail({absl::StatusCode::kUnimplemented, "this method takes one message, and there are more"});
  } else if (const absl::Status size = CheckSize(message.size(), node()); !size.ok()) {
    Fail(size);
  } else {
    Start(message);
  }
}

void Errand::OnHalfClosed() {
  if (!has_begun_) {
    Fail({absl::StatusCode::kUnimplemented, "this method takes one message, and there is none"});
  }
}

void Errand::OnRoom() {
  if (const std::uint64_t taken = std::exchange(untaken_, 0); taken > 0) {
    node().driver->WatchTaken(id_, taken);
  }
  if (!has_ended_) {
    OnClientHasRoom();
  }
}

void Errand::Ask(RequestBody body, Next next, Next if_left) {
  Try(
      std::move(body),
      [this, next = std::move(next)](const ReplyResult& reply) {
        if (const std::optional<absl::Status> error = ErrorOf(reply)) {
          Fail(*error);
        } else {
          next(reply);
        }
      },
      [if_left = std::move(if_left)](const ReplyResult& reply) {
        if (if_left != nullptr && !ErrorOf(reply)) {
          if_left(reply);
        }
      });
}

void Errand::AskToRead(Read read, Next next) {
  // A replica lets each of them wait for a leader, so that there are few.
  constexpr int kRepeatsMax = 100;
  RequestBody body = read;
  Try(std::move(body), [this, read = std::move(read),
                        next = std::move(next)](const ReplyResult& reply) {
    const auto* const refusal = std::get_if<Refusal>(&reply);
    if (refusal != nullptr && refusal->kind == RefusalKind::kNotLeader && repeats_ < kRepeatsMax) {
      ++repeats_;
      AskToRead(read, next);
    } else if (const std::optional<absl::Status> error = ErrorOf(reply)) {
      Fail(*error);
    } else {
      next(reply);
    }
  });
}

void Errand::Try(RequestBody body, Next next, Next if_left) {
  const auto learn = [all = &all_, id = id_, next = std::move(next),
                      if_left = std::move(if_left)](const ReplyResult& reply) {
    const Errand* const errand = all->open_.Find(id.value);
    if (errand != nullptr && !errand->has_ended_) {
      next(reply);
    } else if (if_left != nullptr) {
      if_left(reply);
    }
  };
  all_.Submit(std::move(body), [all = &all_, learn](ReplyResult reply, AnswerBytes::Hold hold) {
    // A std::function can be copied, and so must be what it has.
    all->run_([learn, reply = std::move(reply),
               held = std::make_shared<AnswerBytes::Hold>(std::move(hold))] { learn(reply); });
  });
}

void Errand::Watch(CreateWatch create, News news) {
  has_watched_ = true;
  news_ = std::move(news);
  create.id = ++watch_;
  node().driver->Watch(id_, std::move(create), &all_);
}

void Errand::StopWatching() {
  if (std::exchange(news_, nullptr) != nullptr) {
    node().driver->Watch(id_, CancelWatch{watch_}, &all_);
  }
}

void Errand::Hear(const WatchAnswer& answer) {
  untaken_ += answer.bytes;
  // What is said of an earlier watch does not matter any more. `news` may end this one.
  if (const News news = has_ended_ ? nullptr : news_) {
    const auto* const events = std::get_if<WatchEvents>(&answer.said);
    const auto* const canceled = std::get_if<WatchCanceled>(&answer.said);
    if (events != nullptr && events->id == watch_) {
      news(events);
    } else if (canceled != nullptr && canceled->id == watch_) {
      news(nullptr);
    } else if (std::holds_alternative<WatchRefused>(answer.said)) {
      Fail({absl::StatusCode::kUnknown, "the keys cannot be watched"});
    }
  }
  if (HasRoom()) {
    OnRoom();
  }
}

void Errand::Succeed(const google::protobuf::MessageLite& answer) {
  if (!std::exchange(has_ended_, true)) {
    client_.Send(answer);
    client_.Finish({});
  }
}

void Errand::Fail(const absl::Status& error) {
  if (!std::exchange(has_ended_, true)) {
    client_.Finish(StatusOf(error));
  }
}

rpc::Status Errand::StatusOf(const absl::Status& error) const { return ToStatus(error); }

rpc::Status ClientErrand::StatusOf(const absl::Status& error) const {
  return {.code = absl::StatusCode::kUnknown, .text = std::string(error.message())};
}

}  // namespace lockstep::server::etcd
