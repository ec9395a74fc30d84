// Leases, waits for locks and streams that begin during the faults, and must work after them. One that reports its
// failure begins again. What must not happen is that it stays open and does nothing.

#include <memory>
#include <optional>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "net/client/lock.h"
#include "net/client/watcher.h"
#include "net/proto/etcd/election.pb.h"
#include "net/proto/etcd/lock.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/workload/requests/calls.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

// One attempt. It ends early, without a verdict, if a fault prevents its start or ends it.
class LastingAttempt {
 public:
  explicit LastingAttempt(User& user)
      : user_(user),
        client_(user),
        member_(user.DrawMember()),
        name_(absl::StrCat("b", user.UniqueLease())) {}

  void WaitForLock() {
    // The fields of LockRequest are the first two of CampaignRequest.
    const char* const method = user_.OneIn(2) ? methods::kLock.path : methods::kCampaign.path;
    v3lockpb::LockRequest request;
    request.set_name(name_);
    if (!PutHolder()) {
      return;
    }
    request.set_lease(GrantLongLease());
    const std::unique_ptr<net::CallStream> stream = Open(method, request);
    while (!IsTime() && !stream->status().has_value()) {
      user_.Require(!stream->Read(In(1)).has_value() || !user_.store().keys().contains(holder()),
                    kLockExclusion, user_.Begin(member_),
                    "another key holds the lock, but it has granted", request);
    }
    if (!stream->status().has_value() && BeginCheck() && DeleteHolder()) {
      Conclude(stream->Read(In(kStreamBound)).has_value() || stream->status().has_value(),
               "a wait for a lock", "the holder has left, and it still waits");
    }
  }

  void Observe() {
    v3electionpb::LeaderRequest request;
    request.set_name(name_);
    if (user_.OneIn(2) && !PutHolder()) {
      return;
    }
    const std::unique_ptr<net::CallStream> stream = Open(methods::kObserve.path, request);
    v3electionpb::LeaderResponse response;
    while (!IsTime() && !stream->status().has_value()) {
      User::Read(*stream, In(1), &response);
    }
    if (!stream->status().has_value() && BeginCheck() && PutHolder()) {
      while (response.kv().mod_revision() < written_ &&
             User::Read(*stream, In(kStreamBound), &response)) {
      }
      Conclude(response.kv().mod_revision() >= written_ || stream->status().has_value(),
               "an observer", "it does not get the new leader");
    }
  }

  void RenewOnStream() {
    pb::LeaseKeepAliveRequest request;
    request.set_id(GrantLongLease());
    CallStart sent = user_.Begin(member_);
    const std::unique_ptr<net::CallStream> stream =
        client_.Open(member_, methods::kLeaseKeepAlive.path);
    for (;; user_.process.Sleep(user_.DrawTime(user_.election_timeout() * 2))) {
      const bool is_last = IsTime();
      if (is_last && !BeginCheck()) {
        return;
      }
      sent.index = user_.world.judge.reference().last_index();
      stream->Write(request.SerializeAsString());
      const bool has_response = ReadRenewal(user_, client_, *stream, sent, request);
      if (is_last) {
        Conclude(has_response || stream->status().has_value(), "a keep-alive stream",
                 "a renewal gets no response");
      }
      if (is_last || !has_response) {
        return;
      }
    }
  }

  void KeepLeaseWithLibrary() {
    const auto granted = net::LeaseKeeper::Grant(&Library(), LibraryTtl());
    if (!granted.done()) {
      return;
    }
    const net::LeaseKeeper& lease = *granted.value();
    while (!IsTime() && !lease.lost()) {
      user_.process.Sleep(user_.election_timeout());
    }
    const Instant expiry = lease.expiry();
    const Instant bound = In(kLibraryBound) + lease.time_to_live() / 5;
    if (!lease.lost() && BeginCheck()) {
      while (lease.expiry() == expiry && !lease.lost() && user_.process.Now() < bound) {
        user_.process.Sleep(user_.election_timeout() / 2);
      }
      Conclude(lease.expiry() > expiry || lease.lost(), "a lease of the library",
               "it is not renewed");
    }
  }

  void WaitForLockWithLibrary() {
    if (!PutHolder()) {
      return;
    }
    bool has_returned = false;
    bool gives_up = false;
    const std::unique_ptr<net::Task> waiter = user_.process.Spawn("waiter", [&] {
      const auto lock = net::Lock::Acquire(
          &Library(), name_, {.ttl_seconds = LibraryTtl(), .cancelled = [&] { return gives_up; }});
      has_returned = true;
      if (lock.done()) {
        static_cast<void>(lock.value()->Release());
      }
    });
    const absl::Cleanup cancel = [&] { gives_up = true; };
    while (!IsTime() && !has_returned) {
      user_.process.Sleep(user_.election_timeout());
    }
    if (!has_returned && BeginCheck() && DeleteHolder()) {
      for (const Instant bound = In(kLibraryBound); !has_returned && user_.process.Now() < bound;) {
        user_.process.Sleep(user_.election_timeout() / 2);
      }
      // After the loss of a lease, the waiter queues behind its own earlier key.
      Conclude(
          has_returned ||
              KeysAt(user_.store(), {holder() + '\0', name_ + "0"}, check_.revision).size() > 1,
          "a wait of the library for a lock", "the holder has left, and it still waits");
    }
  }

  void WatchWithLibrary() {
    using Next = net::Watcher::Next;
    net::Watcher watcher(
        &Library(),
        {.keys = {{holder()}}, .start = static_cast<std::int64_t>(user_.store().revision().value)});
    Next next = Next::kNothing;
    while (!IsTime() && next == Next::kNothing) {
      next = watcher.Wait(user_.election_timeout());
    }
    if (next == Next::kNothing && BeginCheck() && PutHolder()) {
      for (const Instant bound = In(kLibraryBound);
           next == Next::kNothing && user_.process.Now() < bound;) {
        next = watcher.Wait(user_.election_timeout());
      }
      Conclude(next != Next::kNothing, "a watch of the library", "it gets no event");
    }
    if (next == Next::kEnded && watcher.error().cause != net::ErrorCause::kCompacted) {
      user_.Fail("watch-events",
                 "watched with the client library, which gave up: " + watcher.error().text);
    }
  }

  // A destructor must not block while the process may be killed.
  void Shutdown() {
    if (lease_ != 0) {
      pb::LeaseRevokeRequest revoke;
      revoke.set_id(lease_);
      client_.Call<pb::LeaseRevokeResponse>(methods::kLeaseRevoke.path, revoke);
    }
    if (library_ != nullptr) {
      library_->Shutdown();
    }
  }

 private:
  // In election timeouts. The library may first have to finish a call and a pause.
  static constexpr int kStreamBound = 4;
  static constexpr int kLibraryBound = 6;

  std::string holder() const { return name_ + "/"; }
  Instant In(int election_timeouts) {
    return user_.process.Now() + user_.election_timeout() * election_timeouts;
  }
  bool IsTime() const { return user_.world.liveness.is_active(); }
  std::int64_t LibraryTtl() const { return 1 + user_.election_timeout().ns * 30 / Seconds(1).ns; }

  // Its calls time out within most faults, so that its background tasks see errors.
  net::Client& Library() {
    net::ClientOptions options{.endpoints = {address_}};
    options.call_timeout = options.attempt_timeout = options.connect_timeout =
        user_.election_timeout();
    options.backoff_min = user_.election_timeout() / 10;
    options.backoff_max = user_.election_timeout() / 2;
    library_ = *net::Client::Create(
        options, &user_.process,
        std::shared_ptr<net::StreamingTransport>(std::shared_ptr<void>(), &user_.transport));
    return *library_;
  }

  std::unique_ptr<net::CallStream> Open(std::string_view method,
                                        const google::protobuf::Message& request) {
    std::unique_ptr<net::CallStream> stream = client_.Open(member_, method);
    stream->Write(request.SerializeAsString());
    stream->CloseWrites();
    return stream;
  }

  std::int64_t GrantLongLease() {
    lease_ = GrantLease(user_, 0, 3600);
    return lease_;
  }

  bool PutHolder() {
    pb::PutRequest put;
    put.set_key(holder());
    const auto called = client_.Call<pb::PutResponse>(methods::kPut.path, put);
    written_ = called.response.header().revision();
    return called.ok();
  }

  bool DeleteHolder() {
    pb::DeleteRangeRequest removal;
    removal.set_key(holder());
    return client_.Call<pb::DeleteRangeResponse>(methods::kDeleteRange.path, removal).ok();
  }

  // Returns whether the attempt must work from now on.
  bool BeginCheck() {
    check_ = user_.Begin(member_);
    return user_.MustProgress(check_) &&
           user_.node(member_).addresses().client.ToString() == address_;
  }

  void Conclude(bool works, const char* subject, const char* symptom) const {
    if (works) {
      user_.world.probes.Count(Probe::kClientOutlastedFaults);
    } else if (user_.MustProgress(check_) && (library_ == nullptr || !user_.MetOverload(check_))) {
      user_.Fail("progress", absl::StrCat("began ", subject, " on node ", member_.value,
                                          " before the liveness phase, in which ", symptom));
    }
  }

  User& user_;
  ApiClient client_;
  const NodeId member_;
  const std::string address_ = user_.node(member_).addresses().client.ToString();
  const std::string name_;  // of a queue that no other script uses
  std::unique_ptr<net::Client> library_;
  std::int64_t written_ = 0;  // the revision of the last PutHolder()
  std::int64_t lease_ = 0;
  CallStart check_;
};

}  // namespace

void RunLastingClient(User& user) {
  constexpr void (LastingAttempt::*kKinds[])() = {&LastingAttempt::WaitForLock,
                                                  &LastingAttempt::Observe,
                                                  &LastingAttempt::RenewOnStream,
                                                  &LastingAttempt::KeepLeaseWithLibrary,
                                                  &LastingAttempt::WaitForLockWithLibrary,
                                                  &LastingAttempt::WatchWithLibrary};
  const auto kind = kKinds[user.random.Below(std::size(kKinds))];
  ++user.world.lasting_checks;
  const absl::Cleanup done = [&user] { --user.world.lasting_checks; };
  for (; user.has_faults(); user.process.Sleep(user.election_timeout() / 2)) {
    LastingAttempt attempt(user);
    (attempt.*kind)();
    attempt.Shutdown();
  }
}

void HoldKeepAliveStream(User& user) {
  for (;; user.process.Sleep(user.election_timeout() * 2)) {
    const CallStart start = user.Begin(user.DrawMember());
    const std::unique_ptr<net::CallStream> stream =
        user.Open(start.member, methods::kLeaseKeepAlive.path);
    for (pb::LeaseKeepAliveResponse response; !stream->status().has_value();) {
      user.Require(!User::Read(*stream, user.Deadline(), &response), "etcd-api", start,
                   "a keep-alive response has no request", response);
    }
    const net::CallStatus& status = stream->status().value();
    user.CheckUnavailable(start, status, Classify(status), pb::LeaseKeepAliveRequest());
  }
}

}  // namespace lockstep::sim
