#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/election.pb.h"
#include "net/proto/etcd/lock.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/base/pick.h"
#include "sim/machine/rpc_port.h"
#include "sim/workload/requests/generator.h"
#include "sim/workload/requests/values.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

constexpr Property kElectionProperty = "etcd-api";

// Opens a blocking call. With authentication, it may present root's token instead of root's certificate.
class WaitingCall {
 public:
  WaitingCall(User& user, std::string_view method, const google::protobuf::Message& request)
      : user_(user), client_(user) {
    first_ = user.world.judge.reference().last_index();
    auth_revision_ = user.world.judge.reference().auth().revision;
    if (user.settings().auth != 0 && user.OneIn(2)) {
      // Waiters come in bursts, and a burst of logins is rightly logged as slow.
      user.process.Sleep(user.has_faults() ? Duration()
                                           : user.DrawTime(user.election_timeout() * 2));
      has_token_ = client_.LogIn("root", "usual");
    }
    start = user.Begin(user.DrawMember());
    stream = client_.Open(start.member, method);
    stream->Write(request.SerializeAsString());
    stream->CloseWrites();
  }

  // Records that the member has authorized the call. An earlier change of users may already have revoked the token.
  void NoteAccepted() {
    if (has_token_ && !std::exchange(is_accepted_, true)) {
      must_outlive_token_ = !client_.AnySince(first_, [this](const ModelAuth& auth) {
        return !auth.is_enabled || auth.revision != auth_revision_;
      });
    }
  }

  // Returns whether the call failed because of its token, which must not happen once it has been accepted.
  bool CheckOutlivesToken(const google::protobuf::Message& request) const {
    const net::CallStatus status = *stream->status();
    if (!has_token_ || !IsDenial(Classify(status, "/v3"))) {
      return false;
    }
    const bool has_excuse =
        !must_outlive_token_ || user_.MetOverload(start) || !user_.MustProgress(start);
    user_.Require(has_excuse, "permissions", start,
                  "\"" + status.text + "\" has ended the accepted call", request);
    return true;
  }

  CallStart start;
  std::unique_ptr<net::CallStream> stream;

 private:
  User& user_;
  ApiClient client_;
  Index first_;
  std::uint64_t auth_revision_ = 0;
  bool has_token_ = false;
  bool is_accepted_ = false;
  bool must_outlive_token_ = false;
};

// One call of Lock or Campaign. With `lease` 0, the server grants one.
class Waiter {
 public:
  Waiter(User& user, std::string name, std::int64_t lease)
      : user_(user), name_(std::move(name)), lease_(lease) {
    if (lease_ != 0) {
      key_ = absl::StrCat(name_, lease_ < 0 ? "/-" : "/", absl::Hex(lease_ < 0 ? -lease_ : lease_));
    }
  }

  // Returns whether the call succeeded.
  bool Wait(std::string_view method, const google::protobuf::Message& request, ApiError place_lost,
            google::protobuf::Message* response) {
    WaitingCall call(user_, method, request);
    start_ = call.start;
    std::unique_ptr<net::CallStream>& stream = call.stream;
    const Instant end =
        user_.process.Now() +
        (user_.OneIn(4) ? user_.DrawTime(user_.election_timeout() / Pick(user_.random, {1, 1, 100}))
                        : user_.election_timeout() * 30);
    while (!stream->status().has_value() && user_.process.Now() < end) {
      if (User::Read(*stream, std::min(end, user_.process.Now() + user_.election_timeout()),
                     response)) {
        return true;
      }
      CheckNoMissedWakeup();
      if (created_ > start_.revision && !stream->status().has_value()) {
        call.NoteAccepted();
      }
    }
    if (const std::optional<net::CallStatus> status = stream->status()) {
      const ApiError error = Classify(*status, "/v3");
      const bool has_cause =
          (error == place_lost && WasKeyDeleted()) ||
          (error == ApiError::kLeaseNotFound &&
           !user_.store().leases().contains({static_cast<std::uint64_t>(lease_)}));
      if (!has_cause && !call.CheckOutlivesToken(request)) {
        user_.CheckUnavailable(start_, *status, error, request);
      }
    } else {
      stream.reset();
      CheckLeavesQueue();
    }
    return false;
  }

  // Returns the key. Its create revision is the fencing token.
  kv::KeyValue CheckHolds(const pb::ResponseHeader& header, const std::string& key,
                          const google::protobuf::Message& response) const {
    const Revision revision = user_.CheckHeader(start_, header, true);
    const std::optional<kv::KeyValue> first = FirstInQueue(user_, name_, revision);
    if (!first.has_value() || first->key != key) {
      FailAsSecondHolder(user_, name_, key, revision);
    }
    kv::KeyValue held = *first;
    user_.Require(held.lease != LeaseId() &&
                      (lease_ == 0 ||
                       (key == key_ && held.lease.value == static_cast<std::uint64_t>(lease_))),
                  kLockExclusion, start_, "the key does not expire with the caller's lease",
                  response);
    user_.world.probes.Count(held.create_revision.value <
                                     static_cast<std::uint64_t>(header.revision())
                                 ? Probe::kLockAcquiredAfterWaiting
                                 : Probe::kLockAcquired);
    return held;
  }

  const CallStart& start() const { return start_; }

 private:
  std::optional<kv::KeyValue> OwnKey() const {
    return user_.store().Find(key_, user_.store().revision());
  }

  // Whether the key was deleted during the call. Any key of the queue counts if the server has chosen the lease.
  bool WasKeyDeleted() const {
    return std::ranges::any_of(
        user_.store().ChangesBetween(start_.revision, user_.store().revision()),
        [this](const ModelStore::Change& change) {
          return !change.key_value &&
                 (key_.empty() ? change.key.starts_with(name_ + "/") : change.key == key_);
        });
  }

  // REQUIRES: created_ is known.
  bool HasPredecessor() const {
    const std::optional<kv::KeyValue> first = FirstInQueue(user_, name_, user_.store().revision());
    return first.has_value() && first->create_revision < created_;
  }

  Evidence LastChangeInQueue() const {
    Revision last;
    for (const ModelStore::Change& change :
         user_.store().ChangesBetween(created_, turn_revision_)) {
      last = change.key.starts_with(name_ + "/") ? change.id.revision : last;
    }
    return RevisionEvidence(last);
  }

  void CheckNoMissedWakeup() {
    if (const std::optional<kv::KeyValue> own = OwnKey()) {
      created_ = own->create_revision;
    }
    if (created_ == Revision() || HasPredecessor()) {
      return;
    }
    if (turn_revision_ == Revision()) {
      turn_revision_ = user_.store().revision();
    }
    const SimTime now = user_.world.scheduler.now();
    turn_since_ = std::min(turn_since_, now);
    const SimTime long_ago = now - user_.election_timeout() * 8;
    if (turn_since_ <= long_ago && user_.MustProgress(start_)) {
      user_.Fail("lock-progress",
                 absl::StrCat("still waits on node ", start_.member.value, " for ", name_,
                              ", but nobody has been ahead of its key ", key_, " for ",
                              (now - turn_since_).ns / Milliseconds(1).ns, " ms"),
                 {RevisionEvidence(created_), LastChangeInQueue()});
    }
  }

  // The key of a caller who has left would block the queue for as long as its lease is renewed.
  void CheckLeavesQueue() {
    user_.process.Sleep(user_.election_timeout() / 4);
    if (const std::optional<kv::KeyValue> own = OwnKey()) {
      created_ = own->create_revision;  // the entry may have been in flight
    }
    // The lock may have been acquired before the cancellation, or the key may be that of an earlier call.
    if (created_ <= start_.revision || !HasPredecessor()) {
      return;
    }
    user_.world.probes.Count(Probe::kLockWaitAbandoned);
    user_.process.Sleep(user_.election_timeout() * 3);
    if (OwnKey().has_value() && !user_.MetOverload(start_) && user_.MustProgress(start_)) {
      user_.Fail("lock-progress",
                 absl::StrCat("canceled its wait on node ", start_.member.value, " for ", name_,
                              ", but its key ", key_, " is still in the queue"),
                 {RevisionEvidence(created_)});
    }
  }

  User& user_;
  const std::string name_;
  const std::int64_t lease_;
  std::string key_;  // empty if the server chooses the lease
  CallStart start_;
  Revision created_;        // create revision of the key; 0: not seen yet
  Revision turn_revision_;  // when the key became first in the queue; 0: not yet
  SimTime turn_since_ = SimTime::Never();
};

// A client of one queue. It makes a random sequence of generated calls, which name that queue and its keys.
class QueueClient {
 public:
  QueueClient(User& user, bool campaigns)
      : user_(user),
        campaigns_(campaigns),
        name_(QueueName(user, campaigns ? "election" : "lock")) {}

  void Run() {
    DrawLease();
    Enter(campaigns_);
    for (std::uint64_t left = user_.random.Below(4); left > 0; --left) {
      if (leader_.key().empty() || user_.OneIn(4)) {
        Enter(campaigns_ != user_.OneIn(4));
      } else if (user_.OneIn(campaigns_ ? 4 : 2)) {
        EvictAnyone();
      } else {
        user_.OneIn(2) ? Proclaim() : ProclaimConcurrently();
      }
    }
    if (leader_.key().empty()) {
      return;
    }
    user_.process.Sleep(user_.DrawTime(user_.election_timeout() * (user_.OneIn(4) ? 5 : 1)));
    if (!user_.OneIn(8)) {  // otherwise the lease has to expire
      Release(leader_);
    }
  }

 private:
  void DrawLease() {
    if (user_.OneIn(20)) {
      lease_ = user_.UniqueLease();  // a lease that does not exist
    } else if (!user_.OneIn(6)) {
      const std::int64_t id =
          user_.OneIn(2) ? 0 : user_.UniqueLease() * user_.random.Between(-1, 1);
      lease_ = GrantLease(
          user_, id, user_.random.Between(1, 3) + user_.election_timeout().ns * 6 / Seconds(1).ns);
    }
  }

  template <class Request>
  Request GenerateEntry() {
    auto request = Generate<Request>(user_);
    request.set_name(name_);
    request.set_lease(lease_);
    return request;
  }

  // Calls Lock or Campaign. The lease may have a key in the queue already, which may be the first.
  void Enter(bool campaigns) {
    if (has_entered_ && lease_ == 0) {
      return;  // each call would leave a key behind
    }
    const bool is_repeated = std::exchange(has_entered_, true);
    Waiter waiter(user_, name_, lease_);
    if (!campaigns) {
      v3lockpb::LockResponse response;
      if (waiter.Wait(methods::kLock.path, GenerateEntry<v3lockpb::LockRequest>(),
                      ApiError::kSessionExpired, &response)) {
        leader_ = LeaderKeyOf(waiter.CheckHolds(response.header(), response.key(), response));
      }
      return;
    }
    auto request = GenerateEntry<v3electionpb::CampaignRequest>();
    request.set_value(user_.UniqueValue());
    v3electionpb::CampaignResponse response;
    if (!waiter.Wait(methods::kCampaign.path, request, ApiError::kNotElected, &response)) {
      return;
    }
    const kv::KeyValue key =
        waiter.CheckHolds(response.header(), response.leader().key(), response);
    leader_ = LeaderKeyOf(key);
    // An earlier call with an unknown outcome may have replaced the value again.
    const bool has_value =
        key.value.view() == request.value() ||
        (is_repeated && std::ranges::any_of(
                            user_.store().ChangesBetween(waiter.start().revision, key.mod_revision),
                            [&](const ModelStore::Change& change) {
                              return change.key == key.key && change.key_value &&
                                     change.key_value->value.view() == request.value();
                            }));
    user_.Require(has_value && response.leader().SerializeAsString() == leader_.SerializeAsString(),
                  kElectionProperty, waiter.start(), "the key is " + ToText(ToProto(key)),
                  response);
  }

  v3electionpb::LeaderKey LeaderKeyOf(const kv::KeyValue& key) const {
    v3electionpb::LeaderKey leader;
    leader.set_name(name_);
    leader.set_key(key.key);
    leader.set_rev(static_cast<std::int64_t>(key.create_revision.value));
    leader.set_lease(static_cast<std::int64_t>(key.lease.value));
    return leader;
  }

  void Proclaim() {
    auto request = Generate<v3electionpb::ProclaimRequest>(user_);
    *request.mutable_leader() = leader_;
    request.mutable_leader()->set_rev(leader_.rev() - (user_.OneIn(5) ? 1 : 0));
    request.mutable_leader()->set_lease(user_.OneIn(4) ? 0 : leader_.lease());
    ApiClient(user_).Call<v3electionpb::ProclaimResponse>(methods::kProclaim.path, request);
  }

  // A member applies these together, so its observers get them in one batch.
  void ProclaimConcurrently() {
    v3electionpb::ProclaimRequest request;
    *request.mutable_leader() = leader_;
    ApiClient client(user_);
    const NodeId member = user_.DrawMember();
    std::vector<std::unique_ptr<net::CallStream>> calls;
    for (std::int64_t left = user_.random.Between(2, 5); left > 0; --left) {
      request.set_value(user_.UniqueValue());
      calls.push_back(client.Open(member, methods::kProclaim.path));
      calls.back()->Write(request.SerializeAsString());
      calls.back()->CloseWrites();
    }
    const Instant end = user_.process.Now() + user_.election_timeout() * 4;
    v3electionpb::ProclaimResponse response;
    for (const std::unique_ptr<net::CallStream>& call : calls) {
      User::Read(*call, end, &response);
    }
  }

  // Deletes the key of the holder or of a waiter.
  void EvictAnyone() {
    const std::vector<kv::KeyValue> keys =
        KeysAt(user_.store(), {name_ + "/", name_ + "0"}, user_.store().revision());
    if (!keys.empty()) {
      const kv::KeyValue& key = keys[user_.random.Below(keys.size())];
      user_.world.disturbed_leases.insert(key.lease);
      Release(LeaderKeyOf(key));
    }
  }

  void Release(const v3electionpb::LeaderKey& leader) {
    if (campaigns_ == user_.OneIn(8)) {
      auto request = Generate<v3lockpb::UnlockRequest>(user_);
      request.set_key(leader.key());
      ApiClient(user_).Call<v3lockpb::UnlockResponse>(methods::kUnlock.path, request);
    } else {
      auto request = Generate<v3electionpb::ResignRequest>(user_);
      *request.mutable_leader() = leader;
      request.mutable_leader()->set_rev(leader.rev() - (user_.OneIn(8) ? 1 : 0));
      ApiClient(user_).Call<v3electionpb::ResignResponse>(methods::kResign.path, request);
    }
  }

  User& user_;
  const bool campaigns_;  // it mostly uses the Election service, or else the Lock service
  const std::string name_;
  std::int64_t lease_ = 0;
  bool has_entered_ = false;
  v3electionpb::LeaderKey leader_;  // empty until it has been the first in the queue
};

bool IsElectedAt(const User& user, const std::string& name, const mvccpb::KeyValue& key,
                 std::int64_t revision) {
  const std::optional<kv::KeyValue> first =
      FirstInQueue(user, name, {static_cast<std::uint64_t>(revision)});
  return first.has_value() && ToProto(*first).SerializeAsString() == key.SerializeAsString();
}

}  // namespace

std::int64_t GrantLease(User& user, std::int64_t id, std::int64_t ttl) {
  pb::LeaseGrantRequest request;
  request.set_id(id);
  request.set_ttl(ttl);
  return ApiClient(user)
      .Call<pb::LeaseGrantResponse>(methods::kLeaseGrant.path, request)
      .response.id();
}

std::optional<kv::KeyValue> FirstInQueue(const User& user, const std::string& name,
                                         Revision revision) {
  const std::vector<kv::KeyValue> keys = KeysAt(user.store(), {name + "/", name + "0"}, revision);
  const auto first =
      std::ranges::min_element(keys, [](const kv::KeyValue& a, const kv::KeyValue& b) {
        return a.create_revision < b.create_revision;
      });
  return first == keys.end() ? std::nullopt : std::optional(*first);
}

Evidence LastChangeOf(const User& user, const std::string& key) {
  const std::vector<ModelStore::Change>& changes = user.store().changes();
  const auto last = std::find_if(changes.rbegin(), changes.rend(),
                                 [&](const ModelStore::Change& each) { return each.key == key; });
  return RevisionEvidence(last == changes.rend() ? Revision() : last->id.revision);
}

void FailAsSecondHolder(const User& user, const std::string& name, const std::string& key,
                        Revision revision) {
  const std::string got =
      absl::StrCat("acquired ", name, " with key ", key, " at revision ", revision.value, ", but ");
  const std::optional<kv::KeyValue> first = FirstInQueue(user, name, revision);
  if (!first.has_value()) {
    user.Fail(kLockExclusion, got + "that key was not in the queue", {LastChangeOf(user, key)});
  }
  user.Fail(kLockExclusion,
            absl::StrCat(got, first->key, ", created at revision ", first->create_revision.value,
                         ", held it at that revision"),
            {RevisionEvidence(first->create_revision), LastChangeOf(user, first->key),
             LastChangeOf(user, key), RevisionEvidence(revision)});
}

std::string QueueName(const User& user, const char* kind) {
  return absl::StrCat("a-", kind, user.operation.keys.front());
}

void TakeLock(User& user) { QueueClient(user, /*campaigns=*/false).Run(); }

void Campaign(User& user) { QueueClient(user, /*campaigns=*/true).Run(); }

void ObserveElection(User& user) {
  v3electionpb::LeaderRequest request;
  request.set_name(QueueName(user, "election"));
  ApiClient(user).Call<v3electionpb::LeaderResponse>(methods::kLeader.path, request);
  WaitingCall call(user, methods::kObserve.path, request);
  const CallStart& start = call.start;
  const std::unique_ptr<net::CallStream>& stream = call.stream;
  const Instant end = user.process.Now() + user.DrawTime(user.election_timeout() * 12);
  mvccpb::KeyValue last;
  for (v3electionpb::LeaderResponse response; User::Read(*stream, end, &response);
       last = response.kv()) {
    const mvccpb::KeyValue& key = response.kv();
    call.NoteAccepted();
    user.CheckHeader(start, response.header(), false);
    const bool was_elected = IsElectedAt(user, request.name(), key, response.header().revision()) ||
                             IsElectedAt(user, request.name(), key, key.mod_revision());
    const bool is_in_order = std::pair(last.create_revision(), last.mod_revision()) <=
                             std::pair(key.create_revision(), key.mod_revision());
    user.Require(was_elected && is_in_order, kElectionProperty, start,
                 "after " + ToText(last) + " an observer gets", response);
    // An observer whose watch is compacted, or falls behind, continues at the current value.
    const bool may_skip = std::cmp_greater(user.store().compacted().value, last.mod_revision()) ||
                          user.Met(Cause::kUnreadEvents, start);
    user.Require(key.create_revision() != last.create_revision() || key.key() != last.key() ||
                     key.version() <= last.version() + 1 || may_skip,
                 kElectionProperty, start,
                 "an observer has missed the value after " + ToText(last) + " in", response);
    user.world.probes.Count(Probe::kElectionObserved);
  }
  if (const std::optional<net::CallStatus>& status = stream->status()) {
    // The port checks its resets.
    if (!call.CheckOutlivesToken(request) && status->text != kStreamReset) {
      user.CheckUnavailable(start, *status, Classify(*status, "/v3"), request);
    }
    return;
  }
  // A leader that has been elected for two election timeouts must have been reported.
  const Revision revision = user.store().revision();
  const std::optional<kv::KeyValue> elected = FirstInQueue(user, request.name(), revision);
  const auto is_reported = [&] {
    return !elected.has_value() ||
           static_cast<std::uint64_t>(last.mod_revision()) >= elected->mod_revision.value;
  };
  const Instant deadline = user.process.Now() + user.election_timeout() * 2;
  for (v3electionpb::LeaderResponse response;
       !is_reported() && User::Read(*stream, deadline, &response);) {
    last = response.kv();
  }
  user.Require(is_reported() || stream->status().has_value() ||
                   FirstInQueue(user, request.name(), user.store().revision()) != elected ||
                   !user.MustProgress(start),
               "progress", start, "an observer has not got the current leader, but only", last);
}

}  // namespace lockstep::sim
