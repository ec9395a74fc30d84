#include "net/client/watcher.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/client/caller.h"
#include "net/status.h"
#include "net/transport.h"

namespace lockstep::net {
namespace {

namespace pb = etcdserverpb;

constexpr Method kWatch = {"/etcdserverpb.Watch/Watch", Idempotency::kReadOnly};
constexpr Duration kPause = Milliseconds(100);
// How long a connected member may be silent before it has created the watch.
constexpr Duration kCreateTimeout = Seconds(5);
constexpr Duration kLimitMax = Seconds(std::int64_t{100} * 365 * 24 * 3600);

}  // namespace

Watcher::Watcher(Client* client, const WatchOptions& options)
    : caller_(*client->caller_), with_previous_(options.with_previous) {
  for (const kv::KeyRange& keys : options.keys) {
    positions_.push_back({.keys = keys, .next = options.start, .had = 0, .skip = 0});
  }
  if (positions_.empty()) {
    End(InvalidError("keys is empty"));
  }
}

Watcher::~Watcher() = default;

Watcher::Next Watcher::Wait(Duration limit) {
  Environment& environment = caller_.environment();
  const Instant end = environment.Now() + std::min(limit, kLimitMax);
  events_.clear();
  while (!ended_) {
    if (stream_ == nullptr) {
      Open();
    }
    if (stream_ != nullptr) {
      Receive(end);
    }
    if (!events_.empty()) {
      return Next::kEvents;
    }
    if (!ended_ && environment.Now() >= end) {
      return Next::kNothing;
    }
  }
  return Next::kEnded;
}

void Watcher::Open() {
  Caller::Call call(caller_, {.timeout = caller_.options().attempt_timeout},
                    Caller::Route::kAnyMember);
  call.SkipQueue();
  const std::optional<Error> error =
      caller_.Retry(call, kWatch, [this](const std::string& address, CallParameters parameters) {
        parameters.deadline = Instant::Never();
        address_ = address;
        stream_ = caller_.Open(address, kWatch.path, parameters, /*needs_leader=*/true);
        const std::optional<CallStatus>& status = stream_->status();
        return status ? std::optional(ErrorOfEtcd(*status)) : std::nullopt;
      });
  if (error) {
    stream_ = nullptr;
    last_error_ = "no member can be reached: " + error->text;
    if (error->kind != ErrorKind::kDeadline) {
      End(*error);
    }
    return;
  }
  heard_at_ = caller_.environment().Now();
  by_id_.clear();
  for (Position& position : positions_) {
    position.skip = position.had;
    pb::WatchRequest request;
    pb::WatchCreateRequest& create = *request.mutable_create_request();
    create.set_key(position.keys.key);
    create.set_range_end(position.keys.end);
    create.set_start_revision(position.next);
    create.set_prev_kv(with_previous_);
    // Progress notifications keep an idle watch from resuming at a compacted revision.
    create.set_progress_notify(true);
    create.set_fragment(true);
    stream_->Write(request.SerializeAsString());
  }
}

void Watcher::Receive(Instant until) {
  const Instant give_up_at = member_.empty() ? heard_at_ + kCreateTimeout : Instant::Never();
  const std::optional<std::string> bytes = stream_->Read(std::min(until, give_up_at));
  const Instant now = caller_.environment().Now();
  if (bytes) {
    heard_at_ = now;
    pb::WatchResponse response;
    if (response.ParseFromString(*bytes)) {
      Take(&response);
    } else {
      Lose(MalformedResponseError());
    }
  } else if (const std::optional<CallStatus>& status = stream_->status()) {
    Lose(status->ok() ? UnknownError("the member closed the watch stream") : ErrorOfEtcd(*status));
  } else if (now >= give_up_at) {
    Lose(UnknownError("timed out creating the watch"));
  }
}

void Watcher::Lose(Error error) {
  caller_.Abandon(address_, &error);
  stream_ = nullptr;
  member_.clear();
  last_error_ = absl::StrCat(address_, ": ", error.text);
  // A watch that resumes may still count towards its user's limit, until the member notices the lost connection.
  if (error.kind == ErrorKind::kInvalid || (error.kind == ErrorKind::kNoSpace && begun_ == 0)) {
    End(error);
  } else {
    caller_.environment().Sleep(kPause);
  }
}

void Watcher::TakeCancellation(const pb::WatchResponse& response) {
  if (const std::int64_t compacted = response.compact_revision(); compacted != 0) {
    const auto found = by_id_.find(response.watch_id());
    const std::int64_t next = found == by_id_.end() ? from_ : positions_[found->second].next;
    End(InvalidError(absl::StrCat("the history before revision ", compacted,
                                  " was compacted, and the watch needs it from ", next,
                                  " on: read the keys again and watch from that revision"),
                     ErrorCause::kCompacted));
    return;
  }
  Lose(ErrorOfCancelReason(response.cancel_reason()));
}

void Watcher::Take(pb::WatchResponse* response) {
  const std::int64_t revision = response->header().revision();
  if (response->canceled()) {
    TakeCancellation(*response);
    return;
  }
  if (response->created()) {
    const std::size_t number = by_id_.size();  // responses arrive in request order
    if (number == positions_.size()) {
      Lose(MalformedResponseError());
      return;
    }
    Position& position = positions_[number];
    by_id_[response->watch_id()] = number;
    if (position.next == 0) {
      position.next = revision + 1;
    }
    if (by_id_.size() == positions_.size()) {
      member_ = address_;
      ++begun_;
      from_ = std::min_element(positions_.begin(), positions_.end(),
                               [](const Position& a, const Position& b) { return a.next < b.next; })
                  ->next;
    }
    return;
  }
  const auto found = by_id_.find(response->watch_id());
  if (found == by_id_.end()) {
    return;
  }
  Position& position = positions_[found->second];
  if (!response->events().empty()) {
    TakeEvents(&position, response);
  } else if (revision >= position.next) {  // a progress notification
    position.next = revision + 1;
    position.had = position.skip = 0;
  }
}

void Watcher::TakeEvents(Position* position, pb::WatchResponse* response) {
  for (mvccpb::Event& event : *response->mutable_events()) {
    const std::int64_t revision = event.kv().mod_revision();
    if (revision == position->next && position->skip > 0) {
      --position->skip;
      continue;
    }
    if (revision != position->next) {
      position->next = revision;
      position->had = position->skip = 0;
    }
    ++position->had;
    events_.push_back(std::move(event));
  }
  if (!response->fragment()) {
    ++position->next;
    position->had = position->skip = 0;
  }
}

void Watcher::End(Error error) {
  ended_ = true;
  error_ = std::move(error);
  stream_ = nullptr;
}

}  // namespace lockstep::net
