#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/pick.h"
#include "sim/machine/rpc_port.h"
#include "sim/trace/describe.h"
#include "sim/workload/requests/generator.h"
#include "sim/workload/scripts/resume_rules.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

constexpr Property kWatchProperty = "watch-events";
constexpr Property kResumptionProperty = "watch-resumption";

// An empty key stands for the smallest one.
kv::KeyRange WatchedKeys(const pb::WatchCreateRequest& request) {
  return {request.key().empty() ? std::string(1, '\0') : request.key(), request.range_end()};
}

// Returns the events that the watch must receive for revisions [next, last].
std::vector<mvccpb::Event> ExpectedEvents(const ModelStore& store,
                                          const pb::WatchCreateRequest& request, Revision next,
                                          Revision last) {
  std::vector<mvccpb::Event> events;
  if (last < next) {
    return events;
  }
  const kv::KeyRange keys = WatchedKeys(request);
  for (const ModelStore::Change& change : store.ChangesBetween(next.Previous(), last)) {
    const auto filter = change.key_value.has_value() ? pb::WatchCreateRequest::NOPUT
                                                     : pb::WatchCreateRequest::NODELETE;
    if (!ModelStore::IsIn(change.key, keys) || !store.IsKnown(change) ||
        std::find(request.filters().begin(), request.filters().end(), filter) !=
            request.filters().end()) {
      continue;
    }
    mvccpb::Event& event = events.emplace_back();
    event.set_type(change.key_value.has_value() ? mvccpb::Event::PUT : mvccpb::Event::DELETE);
    *event.mutable_kv() = ToProto(change.key_value.value_or(
        kv::KeyValue{.key = change.key, .mod_revision = change.id.revision}));
    const std::optional<kv::KeyValue> previous =
        store.Find(change.key, change.id.revision.Previous());
    // etcd omits prev_kv from the events of the revision that creates a key.
    if (request.prev_kv() && previous.has_value() &&
        event.kv().create_revision() != event.kv().mod_revision()) {
      *event.mutable_prev_kv() = ToProto(*previous);
    }
  }
  return events;
}

// Sends requests on one watch stream, and checks the responses.
class WatchStream {
 public:
  explicit WatchStream(User& user) : WatchStream(user, user.DrawMember()) {}
  WatchStream(User& user, NodeId member)
      : user_(user),
        start_(user.Begin(member)),
        stream_(user.Open(start_.member, methods::kWatch.path)) {}

  void Run() {
    const Instant end = user_.process.Now() + user_.DrawTime(user_.election_timeout() * 12);
    const Duration pause =
        user_.OneIn(3) ? user_.DrawTime(user_.election_timeout() / 2) : Duration();
    Create(Generate<pb::WatchCreateRequest>(user_));
    while (user_.process.Now() < end && !stream_->status().has_value()) {
      if (pb::WatchResponse response; User::Read(
              *stream_, std::min(end, user_.process.Now() + user_.election_timeout()), &response)) {
        Check(response);
        // Beside a stalled client, a slow one can exhaust a tiny budget for large events, and delay the others.
        user_.process.Sleep(user_.has_faults() || user_.settings().own_limits < 2 ? pause
                                                                                  : Duration());
      }
      SendRandomRequest();
    }
    if (!stream_->status().has_value() && user_.MustProgress(start_)) {
      Drain();
    }
    CheckEnding();
  }

  void Create(const pb::WatchCreateRequest& create) {
    pb::WatchRequest request;
    *request.mutable_create_request() = create;
    Send(request);
  }

  // Reads until the watches have caught up.
  void CatchUp() {
    Drain();
    CheckEnding();
  }

  // Creates `watches`, and reads until the client must, or randomly decides to, switch members. A slow client seldom
  // reads during the faults. Returns the stream.
  std::unique_ptr<net::CallStream> RunLasting(const std::vector<pb::WatchCreateRequest>& watches,
                                              bool is_slow) {
    is_lasting_ = true;
    for (const pb::WatchCreateRequest& create : watches) {
      Create(create);
    }
    const LivenessPhase& liveness = user_.world.liveness;
    // After the faults the client stays, since switching would hide a stream that is stuck.
    while (!stream_->status().has_value() &&
           (user_.has_faults() ? !user_.OneIn(100) : IsOnHealthyMember())) {
      const Instant turn = user_.process.Now() + user_.election_timeout() / 2;
      if (is_slow && user_.has_faults() && !user_.OneIn(20)) {
        user_.process.Sleep(user_.election_timeout() / 2);
      }
      for (pb::WatchResponse response;
           user_.process.Now() < turn && User::Read(*stream_, turn, &response);) {
        Check(response);
      }
      if (user_.has_faults()) {
        SendRandomRequest();
      } else if (liveness.is_active() && !liveness.Covers(checked_.time) &&
                 liveness.Covers(user_.world.scheduler.now())) {
        checked_ = user_.Begin(start_.member);
        Send(Generate<pb::WatchRequest>(user_));
        Drain();
      }
    }
    CheckEnding();
    return std::move(stream_);
  }

  // Whether it has just sent its request of the liveness phase, which may create a watch of old revisions.
  bool HasNewRequest() const {
    return checked_.time != start_.time &&
           user_.world.scheduler.now() < checked_.time + user_.election_timeout() / 5;
  }

  // Returns the requests that resume these watches on another stream.
  std::vector<pb::WatchCreateRequest> Resumptions() const {
    std::vector<pb::WatchCreateRequest> requests;
    for (const Creation& each : creating_) {
      requests.push_back(each.request);
    }
    for (const auto& [id, watch] : watches_) {
      if (!watch.is_cancelled && !watch.is_compacted) {
        requests.emplace_back(watch.request)
            .set_start_revision(static_cast<std::int64_t>(watch.next.value));
      }
    }
    return requests;
  }

 private:
  struct Watch {
    pb::WatchCreateRequest request;
    Revision next;  // the first revision whose events are missing
    ResumePoints resume;
    std::vector<mvccpb::Event> fragments;  // received so far for the next response
    bool is_cancelled = false;             // by the client
    bool is_compacted = false;
  };

  struct Creation {
    pb::WatchCreateRequest request;
    std::vector<std::int64_t> cancels = {};  // sent before the next creation
  };

  bool IsOnHealthyMember() const {
    return user_.world.liveness.IsTarget(start_.member) &&
           !user_.node(start_.member).has_foreign_identity() &&
           user_.world.judge.committed_membership().Find(user_.node(start_.member).id()) != nullptr;
  }

  void Send(const pb::WatchRequest& request) {
    if (request.has_create_request()) {
      creating_.push_back({request.create_request()});
    } else if (request.has_cancel_request() && creating_.empty()) {
      NoteCancel(request.cancel_request().watch_id());
    } else if (request.has_cancel_request()) {
      creating_.back().cancels.push_back(request.cancel_request().watch_id());
    }
    stream_->Write(request.SerializeAsString());
  }

  // A member ignores an unknown ID.
  void NoteCancel(std::int64_t id) {
    if (const auto found = watches_.find(id); found != watches_.end()) {
      found->second.is_cancelled = true;
    }
  }

  void Cancel(std::int64_t id) {
    pb::WatchRequest request;
    request.mutable_cancel_request()->set_watch_id(id);
    Send(request);
  }

  void SendRandomRequest() {
    if (is_half_closed_ || !user_.OneIn(4)) {
      return;
    }
    if (!is_lasting_ && user_.OneIn(10)) {  // the watches go on
      is_half_closed_ = true;
      stream_->CloseWrites();
    } else if (const auto request = Generate<pb::WatchRequest>(user_);
               !request.has_create_request() || watches_.size() + creating_.size() < 4) {
      Send(request);
    }
  }

  // All events committed so far must arrive, followed by a response to a progress request.
  void Drain() {
    const Revision committed = user_.store().revision();
    const auto is_complete = [&] {
      return creating_.empty() && std::ranges::all_of(watches_, [&](const auto& each) {
               return !each.second.is_cancelled &&
                      (each.second.is_compacted || EventsDue(each.second, committed).empty());
             });
    };
    // Other unread streams may each delay it until they are reset. Progress notifications do not extend this time.
    const Duration patience = user_.election_timeout() * 100;
    Instant until = user_.process.Now() + patience;
    for (pb::WatchResponse response;
         !is_complete() && User::Read(*stream_, user_.Deadline(), &response);) {
      Check(response);
      if (!response.events().empty() || response.created() || response.canceled()) {
        until = user_.process.Now() + patience;
      } else if (user_.process.Now() > until) {
        user_.Require(!user_.world.causes.IsFaultFree(patience / 2, user_.world.scheduler.now()),
                      "progress", start_, "a stream lacks events, and gets only", response);
        break;
      }
    }
    user_.Require(is_complete() || stream_->status().has_value() || !user_.MustProgress(checked_),
                  "progress", start_, "a stream lacks events or responses, with the watch",
                  watches_.empty() ? pb::WatchCreateRequest() : watches_.begin()->second.request);
    AwaitProgress(committed, is_complete);
  }

  // A stream that has all events up to `committed` must get a response to a progress request.
  void AwaitProgress(Revision committed, absl::FunctionRef<bool()> is_complete) {
    const auto is_active = [committed](const auto& each) {
      const Watch& watch = each.second;
      return !watch.is_cancelled && !watch.is_compacted && watch.next <= committed.Next();
    };
    // As etcd does, a member ignores a progress request while a watch of the stream is behind.
    for (int left = 4; !is_half_closed_ && is_complete() && !watches_.empty() &&
                       std::ranges::all_of(watches_, is_active) && progress_ < committed;
         --left) {
      user_.Require(left > 0 || stream_->status().has_value() || !user_.MustProgress(checked_),
                    "progress", start_, "progress requests get no response beside",
                    watches_.begin()->second.request);
      if (left == 0) {
        break;
      }
      RequestProgress();
      const Instant until = user_.process.Now() + user_.election_timeout() / 2;
      for (pb::WatchResponse response; progress_ < committed && user_.process.Now() < until &&
                                       User::Read(*stream_, until, &response);) {
        Check(response);
      }
    }
  }

  void RequestProgress() {
    pb::WatchRequest request;
    request.mutable_progress_request();
    stream_->Write(request.SerializeAsString());
  }

  void Check(const pb::WatchResponse& response) {
    if (response.created()) {
      user_.Require(!creating_.empty(), kWatchProperty, start_, "no create request is pending",
                    response);
      const Creation creation = std::move(creating_.front());
      creating_.pop_front();
      CheckCreated(creation.request, response);
      for (const std::int64_t id : creation.cancels) {
        NoteCancel(id);
      }
      return;
    }
    // A response is of one kind, and has no field of another.
    user_.Require(
        response.cancel_reason().empty() &&
            (response.canceled() ? response.events().empty() : response.compact_revision() == 0) &&
            (!response.fragment() || !response.events().empty()),
        "response-format", start_, "these fields do not belong together", response);
    if (response.watch_id() == -1) {
      user_.world.probes.Count(Probe::kWatchProgressRequested);
      progress_ = user_.CheckHeader(start_, response.header(), false);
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
      // The node's checker knows whether its history was replaced.
      const bool may_be_replaced =
          user_.world.judge.reference().WasInactiveSince({}) ||
          IsOfOldCluster(watch.next, {static_cast<std::uint64_t>(response.compact_revision())},
                         user_.store());
      user_.Require(may_be_replaced ||
                        static_cast<std::uint64_t>(response.compact_revision()) >= watch.next.value,
                    kWatchProperty, start_, "the watch needs no compacted revision", response);
      watch.is_compacted = true;
      if (is_lasting_ && !watch.is_cancelled) {  // restart at the compaction revision
        user_.world.probes.Count(Probe::kWatchOfCompacted);
        Cancel(found->first);
        watch.request.set_start_revision(response.compact_revision());
        Create(watch.request);
      }
    } else if (response.canceled()) {
      user_.Require(watch.is_cancelled, kWatchProperty, start_, "nobody has cancelled the watch",
                    response);
      watches_.erase(found);
    } else if (response.events().empty()) {
      user_.world.probes.Count(Probe::kWatchGotProgress);
      CheckProgress(watch, response);
    } else {
      CheckEvents(watch, response);
    }
  }

  void CheckCreated(const pb::WatchCreateRequest& request, const pb::WatchResponse& response) {
    const Revision revision = user_.CheckHeader(start_, response.header(), false);
    const kv::KeyRange keys = WatchedKeys(request);
    pb::WatchResponse expected;
    *expected.mutable_header() = response.header();
    expected.set_created(true);
    if (request.start_revision() < 0) {
      expected.set_cancel_reason("etcdserver: " + Describe(ApiError::kCompacted));
    } else if (!ModelStore::IsIn(keys.key, keys)) {
      expected.set_cancel_reason("mvcc: watcher range is empty");
    } else if (request.watch_id() != 0 && watches_.contains(request.watch_id())) {
      expected.set_cancel_reason("mvcc: duplicate watch ID provided on the WatchStream");
    }
    expected.set_canceled(!expected.cancel_reason().empty());
    expected.set_watch_id(expected.canceled() ? -1 : request.watch_id());
    if (expected.watch_id() == 0) {
      while (watches_.contains(next_id_)) {
        ++next_id_;
      }
      expected.set_watch_id(next_id_++);
    }
    if (response.SerializeAsString() != expected.SerializeAsString()) {
      user_.Require(false, kWatchProperty, start_,
                    "it responds " + ToText(response) + " instead of " + ToText(expected) + " to",
                    request);
    }
    if (response.canceled()) {
      return;
    }
    const Revision next = request.start_revision() == 0
                              ? revision.Next()
                              : Revision{static_cast<std::uint64_t>(request.start_revision())};
    ResumePoints resume(request.start_revision());
    resume.Update(response);
    watches_.emplace(response.watch_id(),
                     Watch{.request = request, .next = next, .resume = resume});
    if (user_.has_user_agent()) {
      CheckResumption(watches_.at(response.watch_id()), "if it came right after `created`");
    }
  }

  void CheckProgress(Watch& watch, const pb::WatchResponse& response) {
    const Revision revision = user_.CheckHeader(start_, response.header(), false);
    if (!watch.is_compacted) {
      if (const std::vector<mvccpb::Event> due = EventsDue(watch, revision); !due.empty()) {
        const KeyChange missed = KeyChangeOf(due.front());
        Fail(watch, {absl::StrCat("missed ", Describe(missed),
                                  ": it got a progress notification of revision ", revision.value,
                                  " without that event"),
                     {RevisionEvidence(missed.revision)}});
      }
      user_.Require(watch.fragments.empty(), kWatchProperty, start_,
                    "a progress notification comes between fragments", response);
      watch.next = std::max(watch.next, revision.Next());
      watch.resume.Update(response);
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
    user_.world.probes.Count(events.size() >= 100 ? Probe::kWatchGotManyEvents
                                                  : Probe::kWatchGotEvents);
    const std::vector<mvccpb::Event> expected = EventsDue(watch, revision);
    const auto matches = [this](const mvccpb::Event& event, mvccpb::Event model) {
      if (!event.has_prev_kv() &&
          !user_.store().CanRead({static_cast<std::uint64_t>(event.kv().mod_revision() - 1)})) {
        model.clear_prev_kv();
      }
      return event.SerializeAsString() == model.SerializeAsString();
    };
    const auto [got, due] =
        std::mismatch(events.begin(), events.end(), expected.begin(), expected.end(), matches);
    if (got != events.end() || due != expected.end()) {
      Fail(watch, Mismatch(due == expected.end() ? std::nullopt : std::optional(KeyChangeOf(*due)),
                           got == events.end() ? std::nullopt : std::optional(KeyChangeOf(*got)),
                           watch.next));
    }
    watch.next = revision.Next();
    watch.resume.Update(response);
  }

  // Once the member has ended the stream, each client library must be able to resume without a gap.
  void CheckEnding() const {
    const std::optional<net::CallStatus>& status = stream_->status();
    if (!status.has_value()) {
      return;
    }
    const ApiError error = Classify(*status);
    if (status->text != kStreamReset) {  // the port checks its resets
      user_.CheckUnavailable(start_, *status, error, pb::WatchRequest());
    }
    user_.Require(
        LibrariesResumeAfter(*status) || (error == ApiError::kNoLeader && user_.required_leader()),
        kResumptionProperty, start_,
        "client libraries do not resume after \"" + status->text + "\"", pb::WatchRequest());
    if (status->text == "connection timed out" && !user_.has_user_agent()) {
      return;  // an unknown library gets etcd's `created`, and the network may break after it
    }
    for (const auto& [id, watch] : watches_) {
      CheckResumption(watch, status->text);
    }
  }

  void CheckResumption(const Watch& watch, const std::string& ending) const {
    for (const auto& [library, next] : watch.resume.ByLibrary()) {
      const auto skipped = EventsDue(
          watch,
          std::min(user_.store().revision(), Revision{static_cast<std::uint64_t>(next - 1)}));
      if (!skipped.empty() && !watch.is_compacted && !watch.is_cancelled) {
        user_.Fail(
            kResumptionProperty,
            absl::StrCat("watched on node ", start_.member.value, ", and after the stream's end (",
                         ending, ") ", library, " would resume at revision ", next, " without ",
                         Describe(KeyChangeOf(skipped.front()))));
      }
    }
  }

  [[noreturn]] void Fail(const Watch& watch, const WatchMismatch& mismatch) const {
    user_.Fail(kWatchProperty,
               absl::StrCat("watched ",
                            Describe(kv::KeyRange{watch.request.key(), watch.request.range_end()}),
                            " on node ", start_.member.value, " and ", mismatch.text),
               mismatch.evidence);
  }

  std::vector<mvccpb::Event> EventsDue(const Watch& watch, Revision last) const {
    return ExpectedEvents(user_.store(), watch.request, watch.next, last);
  }

  User& user_;
  const CallStart start_;
  CallStart checked_ = start_;  // from when Drain() requires progress
  std::unique_ptr<net::CallStream> stream_;
  std::deque<Creation> creating_;
  std::int64_t next_id_ = 0;  // for a watch without one
  std::map<std::int64_t, Watch> watches_;
  Revision progress_;  // revision of the last response to a progress request
  bool is_lasting_ = false;
  bool is_half_closed_ = false;
};

// A get must overtake the unread lists on its connection. The lists must not time out, and must be released when their
// client disconnects.
void CheckWithUnreadLists(User& user) {
  user.process.Sleep(user.election_timeout() / 10);
  const CallStart start = user.Begin(user.DrawMember());
  const auto port = [&] {
    return user.world.calls.PortAt(user.node(start.member).addresses().client.ToString());
  };
  if (!user.MustProgress(start) || port() == nullptr) {
    return;
  }
  const std::set<std::uint64_t> abandoned = port()->AbandonedReads();
  pb::RangeRequest get;
  get.set_key("k0");
  // The lists may occupy all request slots of their connection.
  if (!user.world.causes.TouchedAny(Cause::kOverload, SimTime())) {
    const auto called = user.Call<pb::RangeResponse>(start.member, methods::kRange.path, get);
    if (!called.ok()) {
      user.CheckUnavailable(called, get);
    }
  }
  user.process.Sleep(user.election_timeout());
  if (!user.MustProgress(start) || port() == nullptr) {
    return;
  }
  if (user.world.liveness.Covers(port()->last_timeout())) {
    user.Fail("progress", absl::StrCat("had a list time out on node ", start.member.value,
                                       ", but it has no deadline"));
  }
  for (const std::uint64_t call : port()->AbandonedReads()) {
    if (abandoned.contains(call)) {
      user.Fail("resource-bounds",
                absl::StrCat("sees that node ", start.member.value,
                             " still holds a read whose client left an election timeout ago"));
    }
  }
}

// The keys of ResumeWatches() are w/GROUP/NUMBER. Group 0 has most of the changes.
constexpr std::uint64_t kWatchedGroups = 40;

std::string GroupPrefix(std::uint64_t group) { return absl::StrCat("w/", 100 + group, "/"); }

pb::TxnRequest ChangesOfGroups(User& user) {
  pb::TxnRequest txn;
  if (user.OneIn(5)) {
    const std::uint64_t group = user.random.Below(kWatchedGroups);
    pb::DeleteRangeRequest& range = *txn.add_success()->mutable_request_delete_range();
    range.set_key(GroupPrefix(group));
    range.set_range_end(GroupPrefix(group + 1 + user.random.Below(4)));
    return txn;
  }
  for (std::uint64_t number = user.random.Below(100); txn.success_size() < 100; ++number) {
    pb::PutRequest& put = *txn.add_success()->mutable_request_put();
    put.set_key(
        absl::StrCat(GroupPrefix(user.OneIn(10) ? user.random.Below(kWatchedGroups) : 0), number));
    put.set_value(absl::StrCat(user.UniqueLease()));
  }
  return txn;
}

// Most ranges are quiet, and overlap with others.
pb::WatchCreateRequest WatchOfGroups(User& user, Revision first, Revision last) {
  auto watch = Generate<pb::WatchCreateRequest>(user);
  const std::uint64_t group = user.OneIn(100) ? 0 : 1 + user.random.Below(kWatchedGroups);
  watch.set_key(GroupPrefix(group));
  watch.set_range_end(GroupPrefix(group + (user.OneIn(8) ? 1 + user.random.Below(10) : 1)));
  watch.clear_watch_id();
  watch.set_start_revision(static_cast<std::int64_t>(
      first.value + (user.OneIn(4) ? user.random.Below(last.value - first.value + 1) : 0)));
  return watch;
}

}  // namespace

KeyChange KeyChangeOf(const mvccpb::Event& event) {
  return {event.type() == mvccpb::Event::DELETE,
          event.kv().key(),
          {static_cast<std::uint64_t>(event.kv().mod_revision())}};
}

void WatchKeys(User& user) { WatchStream(user).Run(); }

void ResumeWatches(User& user) {
  const NodeId member = user.DrawMember();
  const Revision first = user.store().revision();
  for (std::int64_t left = Pick(user.random, {3, 10, 20}); left > 0; --left) {
    const pb::TxnRequest txn = ChangesOfGroups(user);
    const auto called = user.Call<pb::TxnResponse>(member, methods::kTxn.path, txn);
    if (!called.ok()) {
      user.CheckUnavailable(called, txn);
      break;
    }
  }
  std::deque<WatchStream> streams;
  for (std::int64_t left = Pick(user.random, {2, 10}); left > 0; --left) {
    WatchStream& stream = streams.emplace_back(user, member);
    for (int i = 0; i < 20; ++i) {
      stream.Create(WatchOfGroups(user, first, user.store().revision()));
    }
  }
  for (; !streams.empty(); streams.pop_front()) {
    streams.front().CatchUp();
  }
}

void WatchUntilKilled(User& user) {
  user.key_prefix = user.OneIn(2) ? 'k' : 's';
  const bool is_slow = user.OneIn(3);
  // With 20 watches, a slow client soon exceeds its limit of unread bytes.
  std::vector<pb::WatchCreateRequest> watches(user.OneIn(4) ? 20 : 1 + user.random.Below(3));
  std::generate(watches.begin(), watches.end(),
                [&user] { return Generate<pb::WatchCreateRequest>(user); });
  std::optional<WatchStream> stream;
  user.world.watchers[user.number] = [&](Revision revision) -> std::string {
    for (const pb::WatchCreateRequest& watch : stream->Resumptions()) {
      const Revision next{static_cast<std::uint64_t>(watch.start_revision())};
      if (next == Revision() || !user.store().keeps_history() || stream->HasNewRequest()) {
        continue;
      }
      if (const auto due = ExpectedEvents(user.store(), watch, next, revision); !due.empty()) {
        return absl::StrCat("a watch of client ", user.operation.client, " waits for ",
                            Describe(KeyChangeOf(due.front())), "\n");
      }
    }
    return "";
  };
  const absl::Cleanup unregister = [&user] { user.world.watchers.erase(user.number); };

  // Streams that stay open and are never read must delay no other client. With the tiny budgets of own_limits they
  // may, until the port resets them.
  std::vector<std::unique_ptr<net::CallStream>> abandoned;
  for (;; user.world.probes.Count(Probe::kWatchResumed)) {
    std::unique_ptr<net::CallStream> left = stream.emplace(user).RunLasting(watches, is_slow);
    if (abandoned.size() < 4 && user.settings().own_limits < 2 && user.OneIn(2)) {
      abandoned.push_back(std::move(left));
    }
    left.reset();
    watches = stream->Resumptions();
    user.process.Sleep(user.DrawTime(user.election_timeout() / (user.has_faults() ? 2 : 20)));
  }
}

void RunStalledClient(User& user) {
  SimTransport transport(
      user.world.calls, user.process,
      {.client = user.operation.client, .connection = user.number, .is_stalled = true});
  pb::RangeRequest list;
  list.set_key("k");
  list.set_range_end("v");
  pb::WatchRequest watch;
  watch.mutable_create_request()->set_key("k");
  watch.mutable_create_request()->set_range_end("v");
  watch.mutable_create_request()->set_prev_kv(true);
  const auto open = [&](std::string_view method, const google::protobuf::Message& request) {
    std::unique_ptr<net::CallStream> call =
        transport.Open(user.node(user.DrawMember()).addresses().client.ToString(), method, {});
    call->Write(request.SerializeAsString());
    return call;
  };
  // A write that changes nothing. Its call often outlasts the port's timeout.
  pb::TxnRequest write;
  write.add_success()->mutable_request_delete_range()->set_key(kKeyOfUnreadWrites);
  *write.add_success()->mutable_request_range() = list;
  std::unique_ptr<net::CallStream> unread_write;
  // One watch stream, since two can exhaust a tiny budget for large events (docs/reference/memory.md).
  std::unique_ptr<net::CallStream> watches;
  std::deque<std::unique_ptr<net::CallStream>> calls;
  for (;; user.process.Sleep(user.DrawTime(user.election_timeout() * 4))) {
    if (watches == nullptr || user.OneIn(4)) {
      watches.reset();
      user.process.Sleep(user.election_timeout() / 10);
      watches = open(methods::kWatch.path, watch);
    }
    if (user.has_faults() && (unread_write == nullptr || user.OneIn(16))) {
      unread_write = open(methods::kTxn.path, write);
      unread_write->CloseWrites();
    }
    for (std::int64_t left = Pick(user.random, {1, 4, 16}); left > 0; --left) {
      list.set_serializable(user.OneIn(2));
      calls.push_back(user.OneIn(40)  ? open(methods::kSnapshot.path, pb::SnapshotRequest())
                      : user.OneIn(4) ? open(methods::kRangeStream.path, list)
                                      : open(methods::kRange.path, list));
      calls.back()->CloseWrites();
      user.world.probes.Count(Probe::kResponseNotRead);
    }
    while (calls.size() > 24) {
      calls.erase(calls.begin() + user.random.Between(0, 24));
    }
    if (user.world.liveness.is_active()) {
      CheckWithUnreadLists(user);
    }
  }
}

}  // namespace lockstep::sim
