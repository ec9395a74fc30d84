#include "net/client/lock.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "net/client/caller.h"
#include "net/client/watcher.h"

namespace lockstep::net {
namespace {

namespace pb = etcdserverpb;

constexpr Duration kLockPollInterval = Milliseconds(50);

pb::Compare CreatedAt(const std::string& key, std::int64_t revision) {
  pb::Compare compare;
  compare.set_key(key);
  compare.set_target(pb::Compare::CREATE);
  compare.set_create_revision(revision);
  return compare;
}

}  // namespace

pb::RangeRequest HolderRequest(const std::string& name) {
  static_assert('/' + 1 == '0');
  pb::RangeRequest request;
  request.set_key(name + "/");
  request.set_range_end(name + "0");
  request.set_sort_target(pb::RangeRequest::CREATE);
  request.set_sort_order(pb::RangeRequest::ASCEND);
  request.set_limit(1);
  return request;
}

Outcome<std::unique_ptr<Lock>> Lock::Acquire(Client* client, const std::string& name,
                                             const LockOptions& options) {
  Environment& environment = client->environment();
  std::optional<Instant> queued_at;
  const auto is_cancelled = [&] { return options.cancelled && options.cancelled(); };
  const auto is_late = [&] {
    return options.wait && queued_at && environment.Now() - *queued_at >= *options.wait;
  };
  while (true) {
    Outcome<std::unique_ptr<LeaseKeeper>> lease =
        LeaseKeeper::Grant(client, options.ttl_seconds, {.cancelled = options.cancelled});
    if (const std::optional<Error> error = lease.error()) {
      return *error;
    }
    queued_at = queued_at.value_or(environment.Now());
    std::unique_ptr<Lock> lock(new Lock(client, name, std::move(lease.value())));
    const StopConditions stop{[&] { return is_cancelled() || lock->lease().lost(); }, is_late};
    std::optional<Error> error = lock->Enqueue(options.value, stop);
    if (!error) {
      error = lock->AwaitTurn(stop);
    }
    if (!error) {
      return lock;
    }
    const bool was_lost = lock->lease().lost() || error->cause == ErrorCause::kLeaseNotFound ||
                          error->cause == ErrorCause::kKeyNotFound;
    lock->Release();
    if (is_cancelled()) {
      return NotDone{ErrorKind::kClosed, "the call was cancelled"};
    }
    if (is_late()) {
      return NotDone{ErrorKind::kDeadline, "timed out while another client holds it"};
    }
    if (!was_lost) {
      return NotDone{error->kind, error->text, error->cause};
    }
    if (options.on_requeue) {
      options.on_requeue(
          UnknownError("the lease was not renewed in time or was revoked, or the key was deleted"));
    }
  }
}

Lock::Lock(Client* client, std::string name, std::unique_ptr<LeaseKeeper> lease)
    : client_(*client),
      name_(std::move(name)),
      lease_(std::move(lease)),
      key_(absl::StrCat(name_, "/", absl::Hex(static_cast<std::uint64_t>(lease_->id())))) {}

Lock::~Lock() {
  try {
    if (!lease_->lost()) {
      Release();
    }
  } catch (...) {
    // A simulated process was killed in the call, and its next wait throws again. The lease expires.
  }
}

pb::Compare Lock::IsHeld() const { return CreatedAt(key_, create_revision_); }

Outcome<bool> Lock::Release(CallOptions options) { return lease_->Revoke(std::move(options)); }

std::optional<Error> Lock::Enqueue(const std::string& value, const StopConditions& stop) {
  pb::TxnRequest request;
  *request.add_compare() = CreatedAt(key_, 0);
  pb::PutRequest& put = *request.add_success()->mutable_request_put();
  put.set_key(key_);
  put.set_value(value);
  put.set_lease(lease_->id());
  request.add_failure()->mutable_request_range()->set_key(key_);
  const Outcome<pb::TxnResponse> outcome = Persist(request, stop);
  if (!outcome.done()) {
    return outcome.error();
  }
  const pb::TxnResponse& response = outcome.value();
  if (response.succeeded()) {
    create_revision_ = response.header().revision();
  } else if (const pb::RangeResponse& found = response.responses(0).response_range();
             found.kvs_size() == 1) {
    create_revision_ = found.kvs(0).create_revision();  // an earlier attempt has created it
  } else {
    return MalformedResponseError();
  }
  lease_->RequireKey(key_);
  return std::nullopt;
}

std::optional<Error> Lock::AwaitTurn(const StopConditions& stop) {
  pb::TxnRequest request;
  *request.add_compare() = IsHeld();
  pb::RangeRequest& predecessor = *request.add_success()->mutable_request_range();
  predecessor = HolderRequest(name_);
  predecessor.set_sort_order(pb::RangeRequest::DESCEND);
  predecessor.set_max_create_revision(create_revision_ - 1);
  predecessor.set_keys_only(true);
  // Only the first read may outlast the wait, so that a free lock is acquired however short that is.
  const StopConditions waiting{[&] { return stop.is_cancelled() || stop.is_late(); }, stop.is_late};
  Environment& environment = client_.environment();
  for (bool is_first = true;; is_first = false) {
    const Outcome<pb::TxnResponse> outcome = Persist(request, is_first ? stop : waiting);
    if (!outcome.done()) {
      return outcome.error();
    }
    const pb::TxnResponse& response = outcome.value();
    if (!response.succeeded()) {
      return FromRejection(Reason::kKeyNotFound);
    }
    const std::int64_t revision = response.header().revision();
    if (const pb::RangeResponse& ahead = response.responses(0).response_range();
        !ahead.kvs().empty()) {
      AwaitDeletion(ahead.kvs(0).key(), revision, waiting);
    } else if (!lease_->lost() &&
               lease_->expiry() - environment.Now() > lease_->time_to_live() / 4) {
      fencing_token_ = revision;
      return std::nullopt;
    } else {
      environment.Sleep(kLockPollInterval);  // too little time is left to work: wait for a renewal
    }
  }
}

void Lock::AwaitDeletion(const std::string& key, std::int64_t after, const StopConditions& stop) {
  Watcher watcher(&client_, {.keys = {{key}}, .start = after + 1});
  Environment& environment = client_.environment();
  // The wait is limited because a member can have a leader and yet be stalled.
  const Instant end = environment.Now() + lease_->time_to_live();
  Watcher::Next next = Watcher::Next::kNothing;
  while (next == Watcher::Next::kNothing && !stop.is_cancelled() && environment.Now() < end) {
    next = watcher.Wait(kLockPollInterval);
  }
  if (next == Watcher::Next::kEnded) {
    environment.Sleep(kLockPollInterval);
  }
}

Outcome<pb::TxnResponse> Lock::Persist(const pb::TxnRequest& request, const StopConditions& stop) {
  while (true) {
    Outcome<pb::TxnResponse> outcome =
        client_.Txn(request, {.cancelled = stop.is_cancelled}, {.idempotent = true});
    if (outcome.done()) {
      const pb::TxnResponse& response = outcome.value();
      if (response.responses_size() !=
          (response.succeeded() ? request.success_size() : request.failure_size())) {
        return MalformedResponseError();
      }
    }
    const std::optional<Error> error = outcome.error();
    if (!error || error->kind == ErrorKind::kInvalid || error->kind == ErrorKind::kNoSpace ||
        error->kind == ErrorKind::kClosed || stop.is_late()) {
      return outcome;
    }
  }
}

}  // namespace lockstep::net
