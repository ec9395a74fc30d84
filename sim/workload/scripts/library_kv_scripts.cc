// Writes, paginated reads and watches through the client library.

#include <algorithm>
#include <deque>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/client/watcher.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/pick.h"
#include "sim/trace/describe.h"
#include "sim/workload/requests/generator.h"
#include "sim/workload/scripts/library_client.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

constexpr Property kExactlyOnce = "exactly-once";
constexpr Property kLibrary = "client-library";
constexpr Property kResumes = "watch-events";

ApiError ApiErrorOf(net::ErrorCause cause) {
  switch (cause) {
    case net::ErrorCause::kCompacted:
      return ApiError::kCompacted;
    case net::ErrorCause::kFutureRevision:
      return ApiError::kFutureRevision;
    case net::ErrorCause::kLeaseNotFound:
      return ApiError::kLeaseNotFound;
    case net::ErrorCause::kKeyNotFound:
      return ApiError::kKeyNotFound;
    case net::ErrorCause::kResponseTooLarge:
      return ApiError::kResponseTooLarge;
    default:
      return ApiError::kTransport;  // needs no explanation
  }
}

// One write. It puts a unique value into one of the keys "c-*", by which its executions are counted.
class LibraryWrite {
 public:
  LibraryWrite(User& user, LibraryClient& library)
      : user_(user),
        library_(library),
        client_(library.client()),
        key_(absl::StrCat("c-", user.random.Below(2))),
        value_(user.UniqueValue()),
        starts_(library.Begin()),
        losses_(library.losses()) {
    user.world.values_put_once.insert(value_);
  }

  void Run() {
    // Some calls time out or are canceled while an attempt is in flight.
    if (user_.OneIn(8)) {
      const Duration timeout =
          user_.DrawTime(user_.election_timeout() / Pick(user_.random, {1, 50}));
      if (user_.OneIn(2)) {
        options_.timeout = timeout;
      } else {
        options_.cancelled = [this, end = user_.process.Now() + timeout] {
          return user_.process.Now() >= end;
        };
      }
    }
    switch (user_.random.Below(9)) {
      case 0:
        return Put();
      case 1:
        return PutConditionally();
      case 2:
        return Transact();
      case 3:
        return PutWithLease();
      case 4:
        return Delete();
      default:
        return Txn();
    }
  }

 private:
  template <class Function>
  auto Send(const char* action, const Function& call, bool may_be_invalid = false) {
    return library_.Traced(action, key_, call,
                           {.gives_up = options_.timeout.has_value(),
                            .cancels = options_.cancelled != nullptr,
                            .may_be_invalid = may_be_invalid});
  }

  // Returns whether the write succeeded.
  bool CheckOutcome(const std::optional<net::Error>& error) {
    if (!error.has_value() && library_.losses() > losses_) {
      user_.world.probes.Count(Probe::kLibraryWriteRetried);
    }
    if (error.has_value() && error->certain) {
      user_.world.refused_values.insert(value_);
    }
    return !error.has_value();
  }

  void CheckPut(bool was_put, Revision revision) {
    if (!was_put) {
      user_.world.refused_values.insert(value_);
      return;
    }
    const bool is_committed =
        revision > starts_.front().revision && revision <= user_.store().revision();
    const std::optional<kv::KeyValue> found =
        is_committed ? user_.store().Find(key_, revision) : std::nullopt;
    Require(user_,
            found.has_value() && found->value.view() == value_ && found->mod_revision == revision,
            kExactlyOnce,
            absl::StrCat("a put of ", key_, " was reported as done at revision ", revision.value,
                         ", but that revision is not the one of this put"),
            {RevisionEvidence(revision)});
  }

  void Put() {
    const bool without_previous = user_.OneIn(4);
    const net::Outcome<net::PutReply> put = Send("Put", [&] {
      return client_.Put(key_, value_, options_, {.without_previous = without_previous});
    });
    if (CheckOutcome(put.error())) {
      CheckPut(true, put.value().revision);
      Require(user_,
              (without_previous && !put.value().previous.has_value()) ||
                  put.value().previous == user_.store().Find(key_, put.value().revision.Previous()),
              kExactlyOnce,
              absl::StrCat("a put of ", key_, " at revision ", put.value().revision.value,
                           " returned another previous value than the key had"),
              {RevisionEvidence(put.value().revision)});
    }
  }

  void Delete() {
    const net::Outcome<net::DeleteReply> deleted =
        Send("Delete", [&] { return client_.Delete(key_, options_); });
    if (CheckOutcome(deleted.error())) {
      const auto& [revision, previous] = deleted.value();
      Require(
          user_,
          revision >= starts_.front().revision && revision <= user_.store().revision() &&
              !user_.store().Find(key_, revision).has_value() &&
              (!previous.has_value() || previous == user_.store().Find(key_, revision.Previous())),
          kExactlyOnce,
          absl::StrCat("a delete of ", key_, " was reported as done at revision ", revision.value,
                       ", but the committed data differs"),
          {RevisionEvidence(revision)});
    }
  }

  void PutConditionally() {
    const std::optional<kv::KeyValue> now = user_.store().Find(key_, user_.store().revision());
    const net::Outcome<net::ConditionalReply> put =
        Send(now.has_value() ? "CompareAndSet" : "PutIfAbsent", [&] {
          return now.has_value()
                     ? client_.CompareAndSet(key_, std::string(now->value.view()), value_, options_)
                     : client_.PutIfAbsent(key_, value_, options_);
        });
    if (CheckOutcome(put.error())) {
      CheckPut(put.value().succeeded, put.value().revision);
      const Revision before =
          put.value().succeeded ? put.value().revision.Previous() : put.value().revision;
      const std::optional<kv::KeyValue> found = user_.store().Find(key_, before);
      const bool holds =
          found.has_value() ? now.has_value() && found->value == now->value : !now.has_value();
      Require(user_, put.value().succeeded == holds && (holds || put.value().current == found),
              kLibrary, "a conditional put of " + key_ + " has the wrong result");
    }
  }

  void Transact() {
    constexpr kv::Target kTargets[] = {kv::Target::kValue, kv::Target::kVersion,
                                       kv::Target::kCreateRevision, kv::Target::kModRevision};
    constexpr kv::Comparison kComparisons[] = {kv::Comparison::kEqual, kv::Comparison::kNotEqual,
                                               kv::Comparison::kLess, kv::Comparison::kGreater};
    kv::Condition condition{
        .key = key_,
        .target = kTargets[user_.random.Below(std::size(kTargets))],
        .comparison = kComparisons[user_.random.Below(std::size(kComparisons))]};
    const std::optional<kv::KeyValue> now = user_.store().Find(key_, user_.store().revision());
    if (condition.target == kv::Target::kValue) {
      condition.value = now.has_value() && user_.OneIn(2) ? std::string(now->value.view()) : value_;
    } else {
      condition.number = ModelStore::NumberOf(now, condition.target) + user_.random.Below(2);
    }
    const kv::Put put{.key = key_, .value = value_, .without_previous = user_.OneIn(2)};
    const net::Outcome<kv::TransactionResult> done = Send("Transact", [&] {
      const kv::Delete other{key_ == "c-0" ? "c-1" : "c-0"};
      return client_.Transact({.conditions = {condition},
                               .then = {other, put},
                               .otherwise = {kv::Get{key_}, other, put}},
                              options_);
    });
    if (CheckOutcome(done.error())) {
      CheckPut(true, done.value().revision);
      const kv::TransactionResult& result = done.value();
      const std::optional<kv::KeyValue> found =
          user_.store().Find(key_, result.revision.Previous());
      Require(
          user_,
          result.succeeded == ModelStore::Holds(condition, found) &&
              (result.succeeded || std::get<kv::GetResult>(result.results.front()).found == found),
          kLibrary, "a transaction on " + key_ + " has the wrong result");
    }
  }

  void PutWithLease() {
    pb::PutRequest request;
    request.set_key(key_);
    request.set_value(value_);
    request.set_lease(user_.OneIn(2) ? user_.DrawLease() : 0);
    const net::Outcome<pb::PutResponse> put =
        Send("Put", [&] { return client_.Put(request, options_); });
    if (CheckOutcome(put.error())) {
      CheckPut(true, {static_cast<std::uint64_t>(put.value().header().revision())});
    }
  }

  void Txn() {
    pb::TxnRequest request = Generate<pb::TxnRequest>(user_);
    for (pb::RequestOp* const operation : {request.add_success(), request.add_failure()}) {
      operation->mutable_request_put()->set_key(key_);
      operation->mutable_request_put()->set_value(value_);
    }
    const net::Outcome<pb::TxnResponse> done = Send(
        "Txn", [&] { return client_.Txn(request, options_); }, /*may_be_invalid=*/true);
    Called<pb::TxnResponse> called{.start = starts_.front()};
    if (CheckOutcome(done.error())) {
      called.response = done.value();
    } else if (const net::NotDone* const refused = done.not_done()) {
      called.status = {.code = absl::StatusCode::kInvalidArgument, .text = refused->reason};
      called.error = ApiErrorOf(refused->cause);
    } else {
      return;
    }
    ApiClient(user_).Check(called.start, called.status,
                           {methods::kTxn.path, request, called.response, {called.error}});
  }

  User& user_;
  LibraryClient& library_;
  net::Client& client_;
  const std::string key_;
  const std::string value_;
  const std::vector<CallStart> starts_;
  const std::uint64_t losses_;
  net::CallOptions options_;
};

void GetNatively(User& user, LibraryClient& library) {
  net::Client& client = library.client();
  net::ReadOptions read{.consistency = static_cast<Consistency>(user.random.Between(1, 4))};
  if (read.consistency == Consistency::kBoundedStaleness) {
    read.max_age = user.election_timeout();
  }
  const Revision oldest =
      read.consistency == Consistency::kLinearizable ? user.store().revision() : Revision();
  const std::vector<std::string> keys = {"c-0", "c-1"};
  const net::Outcome<net::GetReply> got =
      library.Traced("Get", "c-0, c-1", [&] { return client.Get(keys, {}, read); });
  if (got.done()) {
    const Revision revision = got.value().revision;
    Require(user,
            revision >= oldest && revision <= user.store().revision() &&
                got.value().keys == std::vector{user.store().Find(keys[0], revision),
                                                user.store().Find(keys[1], revision)},
            kLibrary,
            absl::StrCat("a get shows other data than that of revision ", revision.value,
                         ", or is stale"));
  }
}

// Calls one of the native methods that write no key.
void CallNativeMethod(User& user, LibraryClient& library) {
  net::Client& client = library.client();
  const std::uint64_t choice = user.random.Below(6);
  if (choice == 0) {
    const Revision wanted = user.store().revision().Next();
    const net::Outcome<Revision> reached =
        library.Traced("AdvanceRevision", "", [&] { return client.AdvanceRevision(wanted); });
    Require(user,
            !reached.done() ||
                (reached.value() >= wanted && reached.value() <= user.store().revision()),
            kLibrary, "the revision was not advanced");
  } else if (choice == 1) {
    const net::Outcome<v1::MembersResponse> members =
        library.Traced("Members", "", [&] { return client.Members(); });
    Require(user, !members.done() || members.value().cluster_id() != 0, kLibrary,
            "the member list names no cluster");
  } else if (choice == 2) {
    const net::Outcome<v1::SessionsResponse> sessions =
        library.Traced("Sessions", "", [&] { return client.Sessions(); });
    Require(
        user,
        !sessions.done() || sessions.value().header().revision() <= user.store().revision().value,
        kLibrary, "the sessions are listed at a revision that is not committed");
  } else {
    GetNatively(user, library);
  }
}

// The events that a watch of one range has yet to receive.
class PendingEvents {
 public:
  PendingEvents(const User& user, kv::KeyRange keys, std::int64_t from)
      : user_(user),
        keys_(std::move(keys)),
        seen_{static_cast<std::uint64_t>(from - 1)},
        next_(seen_.Next()) {}

  bool Covers(const mvccpb::Event& event) const {
    return ModelStore::IsIn(event.kv().key(), keys_);
  }

  void Consume(const mvccpb::Event& event) {
    if (!NextRevision().has_value()) {
      Fail(Mismatch(std::nullopt, KeyChangeOf(event), next_));
    }
    const ModelStore::Change& change = pending_.front();
    const mvccpb::KeyValue expected = ToProto(change.key_value.value_or(
        kv::KeyValue{.key = change.key, .mod_revision = change.id.revision}));
    if ((event.type() == mvccpb::Event::PUT) != change.key_value.has_value() ||
        event.kv().SerializeAsString() != expected.SerializeAsString()) {
      Fail(Mismatch(KeyChangeOf(change), KeyChangeOf(event), next_));
    }
    next_ = change.id.revision;
    pending_.pop_front();
  }

  // Returns nullopt if all committed events have been received.
  std::optional<Revision> NextRevision() {
    const ModelStore& store = user_.store();
    if (seen_ < store.revision()) {
      for (const ModelStore::Change& change : store.ChangesBetween(seen_, store.revision())) {
        if (ModelStore::IsIn(change.key, keys_) && store.IsKnown(change)) {
          pending_.push_back(change);
        }
      }
      seen_ = store.revision();
    }
    return pending_.empty() ? std::nullopt : std::optional(pending_.front().id.revision);
  }

 private:
  [[noreturn]] void Fail(const WatchMismatch& mismatch) const {
    user_.Fail(kResumes,
               "watched " + Describe(keys_) + " with the client library and " + mismatch.text,
               mismatch.evidence);
  }

  const User& user_;
  const kv::KeyRange keys_;
  Revision seen_;
  Revision next_;  // no event of an earlier revision is due
  std::deque<ModelStore::Change> pending_;
};

class LibraryWatch {
 public:
  LibraryWatch(User& user, LibraryClient& library, net::WatchOptions options)
      : user_(user),
        library_(library),
        options_(std::move(options)),
        watcher_(&library.client(), options_) {}

  void Run() {
    const Instant end = user_.process.Now() + user_.DrawTime(user_.election_timeout() * 30);
    if (!ReceiveUntil(end, [] { return false; })) {
      return;
    }
    const std::vector<CallStart> starts = library_.Begin();
    const auto is_complete = [&] {
      return watcher_.from() != 0 && std::ranges::all_of(expected_, [&](PendingEvents& one) {
               const std::optional<Revision> next = one.NextRevision();
               return !next.has_value() || *next > starts.front().revision;
             });
    };
    if (ReceiveUntil(user_.process.Now() + user_.election_timeout() * 12,
                     [&] { return is_complete() || !library_.IsHealthy(starts); })) {
      Require(user_, is_complete() || !library_.IsHealthy(starts), kResumes,
              "committed changes do not arrive");
    }
  }

 private:
  // Returns false if the watch has ended.
  template <class Condition>
  bool ReceiveUntil(Instant end, const Condition& condition) {
    while (user_.process.Now() < end && !condition()) {
      if (watcher_.Wait(user_.election_timeout()) == net::Watcher::Next::kEnded) {
        CheckEnd();
        return false;
      }
      if (expected_.empty() && watcher_.from() != 0) {
        for (const kv::KeyRange& keys : options_.keys) {
          expected_.emplace_back(user_, keys,
                                 options_.start != 0 ? options_.start : watcher_.from());
        }
      }
      Check(watcher_.events());
    }
    return true;
  }

  void Check(const std::vector<mvccpb::Event>& events) {
    if (events.empty()) {
      return;
    }
    if (expected_.empty()) {  // the first range has events before the second was created
      for (const kv::KeyRange& keys : options_.keys) {
        expected_.emplace_back(user_, keys, options_.start);
      }
    }
    for (const mvccpb::Event& event : events) {
      const auto range = std::ranges::find_if(
          expected_, [&](const PendingEvents& one) { return one.Covers(event); });
      Require(user_, range != expected_.end(), kResumes, "nobody watches " + ToText(event));
      range->Consume(event);
    }
    if (watcher_.begun() > 1) {
      user_.world.probes.Count(Probe::kLibraryWatchResumed);
    }
  }

  void CheckEnd() const {
    const net::Error& error = watcher_.error();
    const auto from = static_cast<std::uint64_t>(std::max(watcher_.from(), options_.start));
    const bool was_compacted =
        user_.store().compacted().value > from || !user_.store().keeps_history();
    Require(user_, error.cause == net::ErrorCause::kCompacted && was_compacted, kResumes,
            "the watch has ended: " + error.text);
  }

  User& user_;
  LibraryClient& library_;
  const net::WatchOptions options_;
  net::Watcher watcher_;
  std::deque<PendingEvents> expected_;  // by range, once the start is known
};

}  // namespace

void WriteWithLibrary(User& user) {
  LibraryClient library(user);
  {
    // The writers share one session.
    std::vector<std::unique_ptr<net::Task>> writers;
    for (std::int64_t left = Pick(user.random, {1, 1, 3}); left > 0; --left) {
      writers.push_back(user.process.Spawn("writer", [&user, &library] {
        for (std::int64_t writes = user.random.Between(1, 4); writes > 0; --writes) {
          user.RunTask([&] { LibraryWrite(user, library).Run(); });
          user.process.Sleep(user.OneIn(3) ? user.DrawTime(user.election_timeout() * 4)
                                           : Duration());
        }
      }));
    }
  }
  if (user.OneIn(2)) {
    CallNativeMethod(user, library);
  }
  library.Shutdown();
}

void ReadPagesWithLibrary(User& user) {
  LibraryClient library(user);
  pb::RangeRequest request = Generate<pb::RangeRequest>(user);
  const bool is_paged = !user.OneIn(4);
  if (is_paged) {
    request.set_key("u");
    request.set_range_end("v");
    request.set_sort_target(pb::RangeRequest::KEY);
  }
  const net::PageOptions sizes{
      .first_page_keys = user.random.Between(1, 2),
      .page_bytes = static_cast<std::uint64_t>(Pick(user.random, {1, 1 << 20}))};
  const std::vector<CallStart> starts = library.Begin();
  Called<pb::RangeResponse> called{.start = starts.front()};
  int pages = 0;
  const bool is_invalid =
      request.key().empty() ||
      std::max(request.key().size(), request.range_end().size()) > kApiKeyBytesMax ||
      !pb::RangeRequest::SortOrder_IsValid(request.sort_order()) ||
      !pb::RangeRequest::SortTarget_IsValid(request.sort_target());
  const net::Outcome<net::PagesRead> read = library.Traced(
      "RangePages", request.key(),
      [&] {
        return library.client().RangePages(
            request,
            [&](const pb::RangeResponse& page) {
              if (pages++ == 0) {
                *called.response.mutable_header() = page.header();
              }
              called.response.mutable_kvs()->MergeFrom(page.kvs());
              user.process.Sleep(user.OneIn(2) ? user.DrawTime(user.election_timeout())
                                               : Duration());
              return true;
            },
            {}, sizes);
      },
      {.may_be_invalid = is_invalid});
  const std::int64_t revision =
      request.revision() > 0 ? request.revision() : called.response.header().revision();
  if (read.done()) {
    Require(user,
            read.value().revision == revision && read.value().keys == called.response.kvs_size(),
            kLibrary, "the summary differs from the pages");
    called.response.set_count(read.value().count);
    called.response.set_more(read.value().more);
    if (pages > 1) {
      user.world.probes.Count(Probe::kLibraryReadSeveralPages);
    }
  } else if (pages > 0 && read.Is(net::ErrorCause::kCompacted)) {
    Require(user, !user.store().CanRead({static_cast<std::uint64_t>(revision)}), kLibrary,
            "the revision was not compacted");
    return;
  } else {
    called.status = {.code = absl::StatusCode::kInvalidArgument, .text = read.not_done()->reason};
    Require(user,
            !is_paged || user.store().reply_bytes_max() < ScriptKeyBytes(user.settings()) ||
                !read.Is(net::ErrorCause::kResponseTooLarge),
            kLibrary, "a page was too large, and no smaller one was requested");
    called.error = ApiErrorOf(read.not_done()->cause);
  }
  ApiClient(user).Check(called.start, called.status,
                        {methods::kRange.path, request, called.response, {called.error}});
}

void WatchWithLibrary(User& user) {
  LibraryClient library(user);
  // One range has the keys of both kinds of writers, so that revisions have several events.
  net::WatchOptions options{.keys = {{"c-", "v"}}, .with_previous = user.OneIn(2)};
  if (user.OneIn(2)) {
    options.start = user.DrawRevision();
    if (user.OneIn(2)) {
      options.keys = {{"c-", "c."}, {"u", "v"}};
    }
  }
  LibraryWatch(user, library, options).Run();
}

}  // namespace lockstep::sim
