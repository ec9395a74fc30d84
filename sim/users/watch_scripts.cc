#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sim/trace/describe.h"
#include "sim/users/scripts.h"

namespace lockstep::sim {
namespace {

constexpr char kWatchProperty[] = "etcd watches match the model";

// Judges the responses on one stream.
class WatchStream {
 public:
  explicit WatchStream(User& user)
      : user_(user),
        start_(user.Begin(user.DrawMember())),
        stream_(user.Open(start_.member, "/etcdserverpb.Watch/Watch")) {}

  void Run() {
    const Instant end = user_.process.Now() + user_.DrawTime(user_.election_timeout() * 12);
    const Duration pause =
        user_.OneIn(3) ? user_.DrawTime(user_.election_timeout() / 2) : Duration();
    Create();
    while (user_.process.Now() < end && !stream_->status().has_value()) {
      if (pb::WatchResponse response; User::Read(
              *stream_, std::min(end, user_.process.Now() + user_.election_timeout()), &response)) {
        Check(response);
        user_.process.Sleep(pause);
      }
      SendSomething();
    }
    if (const std::optional<net::CallStatus>& status = stream_->status()) {
      user_.CheckUnavailable(start_, *status, Classify(*status), pb::WatchRequest());
    } else if (user_.MustProgress(start_)) {
      Drain();
    }
  }

 private:
  struct Watch {
    pb::WatchCreateRequest request;
    Revision next;                         // the first revision whose events are missing
    std::vector<mvccpb::Event> fragments;  // that have come of the next response
    bool is_cancelled = false;             // by the client
    bool is_compacted = false;
  };

  void Create() {
    pb::WatchRequest request;
    pb::WatchCreateRequest& create = *request.mutable_create_request();
    const kv::KeyRange keys = DrawKeys(user_, /*may_be_open=*/true);
    create.set_key(keys.key);
    create.set_range_end(keys.end);
    create.set_start_revision(user_.OneIn(2) ? user_.DrawRevision() : 0);
    create.set_progress_notify(user_.OneIn(2));
    for (const auto filter : {pb::WatchCreateRequest::NOPUT, pb::WatchCreateRequest::NODELETE}) {
      if (user_.OneIn(6)) {
        create.add_filters(filter);
      }
    }
    create.set_prev_kv(user_.OneIn(2));
    create.set_watch_id(user_.OneIn(3) ? user_.random.Between(1, 3) : 0);
    create.set_fragment(user_.OneIn(2));
    creating_.push_back(create);
    stream_->Write(request.SerializeAsString());
  }

  void SendSomething() {
    pb::WatchRequest request;
    const std::uint64_t kind = user_.random.Below(20);
    if (kind < 2 && watches_.size() + creating_.size() < 4) {
      Create();
    } else if (kind == 2) {
      request.mutable_progress_request();
      stream_->Write(request.SerializeAsString());
    } else if (kind == 3 && !watches_.empty() &&
               !std::exchange(watches_.begin()->second.is_cancelled, true)) {
      request.mutable_cancel_request()->set_watch_id(watches_.begin()->first);
      stream_->Write(request.SerializeAsString());
    }
  }

  // All that is committed now must arrive.
  void Drain() {
    const Revision committed = user_.store().revision();
    const auto is_complete = [&] {
      return creating_.empty() &&
             std::all_of(watches_.begin(), watches_.end(), [&](const auto& each) {
               return each.second.is_cancelled || each.second.is_compacted ||
                      ExpectedEvents(each.second, committed).empty();
             });
    };
    for (pb::WatchResponse response;
         !is_complete() && User::Read(*stream_, user_.Deadline(), &response);) {
      Check(response);
    }
    // At cluster version 1 there is no history, and a watch of the past waits for one.
    user_.Require(is_complete() || stream_->status().has_value() || !start_.has_latest_version ||
                      !user_.MustProgress(start_),
                  "streams make progress", start_, "a watch gets no more events",
                  watches_.empty() ? pb::WatchCreateRequest() : watches_.begin()->second.request);
  }

  void Check(const pb::WatchResponse& response) {
    if (response.created()) {
      CheckCreated(response);
      return;
    }
    if (response.watch_id() == -1) {
      for (auto& [id, watch] : watches_) {
        CheckProgress(watch, response);
      }
      return;
    }
    const auto found = watches_.find(response.watch_id());
    user_.Require(found != watches_.end(), kWatchProperty, start_, "the stream has no such watch",
                  response);
    Watch& watch = found->second;
    if (response.canceled() && response.compact_revision() != 0) {
      user_.Require(static_cast<std::uint64_t>(response.compact_revision()) >= watch.next.value,
                    kWatchProperty, start_, "the watch needs no compacted revision", response);
      watch.is_compacted = true;
    } else if (response.canceled()) {
      user_.Require(watch.is_cancelled, kWatchProperty, start_, "nobody has cancelled the watch",
                    response);
      watches_.erase(found);
    } else if (response.events().empty()) {
      CheckProgress(watch, response);
    } else {
      CheckEvents(watch, response);
    }
  }

  void CheckCreated(const pb::WatchResponse& response) {
    user_.Require(!creating_.empty(), kWatchProperty, start_, "nobody has created a watch",
                  response);
    const pb::WatchCreateRequest request = std::move(creating_.front());
    creating_.pop_front();
    const Revision revision = user_.CheckHeader(start_, response.header(), false);
    const bool is_empty = !request.range_end().empty() && request.range_end() != kv::kNoEnd &&
                          request.range_end() <= request.key();
    const bool is_taken = request.watch_id() != 0 && watches_.contains(request.watch_id());
    user_.Require(response.canceled() == (is_empty || is_taken), kWatchProperty, start_,
                  ToText(response) + " is the wrong response to", request);
    if (response.canceled()) {
      return;
    }
    const Revision next = request.start_revision() == 0
                              ? revision.Next()
                              : Revision{static_cast<std::uint64_t>(request.start_revision())};
    const bool is_new =
        watches_.emplace(response.watch_id(), Watch{.request = request, .next = next}).second;
    user_.Require(is_new && (request.watch_id() == 0 || request.watch_id() == response.watch_id()),
                  kWatchProperty, start_, "the watch has the wrong ID", response);
  }

  void CheckProgress(Watch& watch, const pb::WatchResponse& response) {
    const Revision revision = user_.CheckHeader(start_, response.header(), false);
    if (!watch.is_compacted) {
      if (const std::vector<mvccpb::Event> due = ExpectedEvents(watch, revision); !due.empty()) {
        const KeyChange missed = KeyChangeOf(due.front());
        Fail(watch, {absl::StrCat("missed ", Describe(missed),
                                  ": it got a progress notification of revision ", revision.value,
                                  " without that event"),
                     {RevisionEvidence(missed.revision)}});
      }
      user_.Require(watch.fragments.empty(), kWatchProperty, start_,
                    "a progress notification comes between fragments", response);
      watch.next = std::max(watch.next, revision.Next());
    }
  }

  void CheckEvents(Watch& watch, const pb::WatchResponse& response) {
    const Revision revision = user_.CheckHeader(start_, response.header(), false);
    watch.fragments.insert(watch.fragments.end(), response.events().begin(),
                           response.events().end());
    if (response.fragment()) {
      user_.Require(watch.request.fragment(), kWatchProperty, start_,
                    "the watch accepts no fragments", response);
      user_.world.probes.Count(Probe::kWatchResponseFragmented);
      return;
    }
    const std::vector<mvccpb::Event> events = std::exchange(watch.fragments, {});
    const std::vector<mvccpb::Event> expected = ExpectedEvents(watch, revision);
    const auto matches = [this](const mvccpb::Event& event, mvccpb::Event model) {
      if (!event.has_prev_kv() &&
          !user_.store().CanRead({static_cast<std::uint64_t>(event.kv().mod_revision() - 1)})) {
        model.clear_prev_kv();
      }
      return event.SerializeAsString() == model.SerializeAsString();
    };
    // A cluster that was upgraded has no history of its first revisions.
    const auto [got, due] =
        std::mismatch(events.begin(), events.end(), expected.begin(), expected.end(), matches);
    if (user_.settings().upgrade == 0 && (got != events.end() || due != expected.end())) {
      Fail(watch, Mismatch(due == expected.end() ? std::nullopt : std::optional(KeyChangeOf(*due)),
                           got == events.end() ? std::nullopt : std::optional(KeyChangeOf(*got)),
                           watch.next));
    }
    watch.next = revision.Next();
  }

  [[noreturn]] void Fail(const Watch& watch, const WatchMismatch& mismatch) const {
    user_.Fail(kWatchProperty,
               absl::StrCat("watched ",
                            Describe(kv::KeyRange{watch.request.key(), watch.request.range_end()}),
                            " on node ", start_.member.value, " and ", mismatch.text),
               mismatch.evidence);
  }

  std::vector<mvccpb::Event> ExpectedEvents(const Watch& watch, Revision last) const {
    std::vector<mvccpb::Event> events;
    if (last < watch.next) {
      return events;
    }
    const pb::WatchCreateRequest& request = watch.request;
    for (const PlainStore::Change& change :
         user_.store().ChangesBetween(watch.next.Previous(), last)) {
      const auto filter = change.made.has_value() ? pb::WatchCreateRequest::NOPUT
                                                  : pb::WatchCreateRequest::NODELETE;
      if (!PlainStore::IsIn(change.key, {request.key(), request.range_end()}) ||
          !user_.store().IsKnown(change) ||
          std::find(request.filters().begin(), request.filters().end(), filter) !=
              request.filters().end()) {
        continue;
      }
      mvccpb::Event& event = events.emplace_back();
      event.set_type(change.made.has_value() ? mvccpb::Event::PUT : mvccpb::Event::DELETE);
      *event.mutable_kv() = ToProto(change.made.value_or(
          kv::KeyValue{.key = change.key, .mod_revision = change.id.revision}));
      const std::optional<kv::KeyValue> previous =
          user_.store().Find(change.key, change.id.revision.Previous());
      // etcd gives none with the event that creates a key.
      if (request.prev_kv() && previous.has_value() && event.kv().version() != 1) {
        *event.mutable_prev_kv() = ToProto(*previous);
      }
    }
    return events;
  }

  User& user_;
  const CallStart start_;
  const std::unique_ptr<net::CallStream> stream_;
  std::deque<pb::WatchCreateRequest> creating_;
  std::map<std::int64_t, Watch> watches_;
};

}  // namespace

KeyChange KeyChangeOf(const mvccpb::Event& event) {
  return {event.type() == mvccpb::Event::DELETE,
          event.kv().key(),
          {static_cast<std::uint64_t>(event.kv().mod_revision())}};
}

void WatchKeys(User& user) { WatchStream(user).Run(); }

}  // namespace lockstep::sim
