#include "server/node/etcd/key_queue.h"

#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {
namespace {

// Formats like Go's %x: a negative number has a sign.
std::string LeaseHex(std::int64_t lease) {
  const auto number = static_cast<std::uint64_t>(lease);
  return lease < 0 ? absl::StrCat("-", absl::Hex(-number)) : absl::StrCat(absl::Hex(number));
}

kv::Condition IsCreatedAt(const std::string& key, Revision revision) {
  return {.key = key, .target = kv::Target::kCreateRevision, .number = revision.value};
}

kv::Range KeyOnly(const std::string& key) { return {.keys = {key}, .keys_only = true}; }

const std::vector<kv::KeyValue>& FoundBy(const kv::OperationResult& result) {
  return std::get<kv::RangeResult>(result).found;
}

const kv::TransactionResult& ResultOf(const ReplyResult& reply) {
  return std::get<kv::TransactionResult>(std::get<kv::CommandResult>(reply));
}

// Returns the key's create revision, given the result of CreateKey()'s transaction.
Revision CreateRevisionOf(const kv::TransactionResult& entered) {
  return entered.succeeded ? entered.revision
                           : FoundBy(entered.results.front()).front().create_revision;
}

// Cleans up after a put with an unknown outcome. The oldest key stays: an earlier call may hold the lock with it.
void LeaveUnlessFirst(MultiStepCalls* calls, const kv::Credentials& credentials,
                      const std::string& name, const std::string& key) {
  kv::Range oldest = OldestOf(name);
  oldest.keys_only = true;
  kv::Transaction query;
  query.then.emplace_back(KeyOnly(key));
  query.then.emplace_back(std::move(oldest));
  calls->SubmitDetachedAs(
      credentials, Read{.keys = {}, .transaction = std::move(query)},
      [calls, credentials, key](const ReplyResult& reply) {
        if (ErrorOf(reply)) {
          return;  // the key expires with its lease
        }
        const auto& results = std::get<ReadResult>(reply).transaction.results;
        const std::vector<kv::KeyValue>& own = FoundBy(results.front());
        if (!own.empty() &&
            own.front().create_revision != FoundBy(results.back()).front().create_revision) {
          calls->SubmitDetachedAs(credentials, LeaveQueue(key, own.front().create_revision),
                                  [](const ReplyResult&) {});
        }
      });
}

}  // namespace

kv::KeyRange QueueKeys(const std::string& name) {
  static_assert('/' + 1 == '0');
  return {name + "/", name + "0"};
}

kv::Range OldestOf(const std::string& name) {
  return {.keys = QueueKeys(name),
          .limit = 1,
          .order = kv::SortOrder::kAscending,
          .target = kv::SortTarget::kCreateRevision};
}

kv::Transact LeaveQueue(const std::string& key, Revision created) {
  kv::Transact leave;
  leave.transaction.conditions.push_back(IsCreatedAt(key, created));
  leave.transaction.then.emplace_back(kv::DeleteRange{.keys = {key}, .without_previous = true});
  return leave;
}

QueueCall::~QueueCall() {
  if (created_ != Revision() && !has_acquired_) {
    calls().SubmitDetached(LeaveQueue(key_, created_));
  }
}

void QueueCall::Enter(std::string name, std::int64_t lease, std::string value, bool sets_value) {
  name_ = std::move(name);
  lease_ = lease;
  if (lease != 0) {
    CreateKey(std::move(value), sets_value);
    return;
  }
  Submit(kv::GrantLease{{}, node().thresholds.default_lock_ttl},
         [this, value = std::move(value), sets_value](const ReplyResult& reply) {
           const auto& granted = std::get<kv::LeaseGranted>(std::get<kv::CommandResult>(reply));
           lease_ = static_cast<std::int64_t>(granted.lease.value);
           CreateKey(value, sets_value);
         });
}

void QueueCall::CreateKey(std::string value, bool sets_value) {
  key_ = absl::StrCat(name_, "/", LeaseHex(lease_));
  kv::Transact enter;
  kv::Transaction& transaction = enter.transaction;
  transaction.conditions.push_back(IsCreatedAt(key_, {}));
  kv::Put put{.key = key_,
              .value = std::move(value),
              .without_previous = true,
              .lease = {static_cast<std::uint64_t>(lease_)}};
  transaction.otherwise.emplace_back(KeyOnly(key_));
  if (sets_value) {
    kv::Transaction update;
    update.conditions.push_back({.key = key_, .value = put.value});
    update.otherwise.emplace_back(put);
    transaction.otherwise.emplace_back(kv::Nested{{std::move(update)}});
  }
  transaction.then.emplace_back(std::move(put));
  kv::Range oldest = OldestOf(name_);
  oldest.keys_only = true;
  transaction.then.emplace_back(oldest);
  transaction.otherwise.emplace_back(std::move(oldest));

  Submit(
      std::move(enter),
      [this](const ReplyResult& reply) {
        const kv::TransactionResult& entered = ResultOf(reply);
        created_ = CreateRevisionOf(entered);
        if (FoundBy(entered.results.back()).front().create_revision == created_) {
          Acquire(entered.revision);
        } else {
          OutliveToken([this] { CheckPosition(); });
        }
      },
      [calls = &calls(), name = name_, key = key_,
       credentials = RefreshCredentials()](const ReplyResult& reply) {
        if (ErrorOf(reply)) {
          const auto* const refusal = std::get_if<Refusal>(&reply);
          if (refusal != nullptr && refusal->kind == RefusalKind::kUnknown) {
            LeaveUnlessFirst(calls, credentials, name, key);
          }
        } else if (const kv::TransactionResult& entered = ResultOf(reply); entered.succeeded) {
          calls->SubmitDetached(LeaveQueue(key, CreateRevisionOf(entered)));
        }
      });
}

void QueueCall::CheckPosition() {
  kv::Transaction query;
  query.then.emplace_back(KeyOnly(key_));
  query.then.emplace_back(kv::Range{.keys = QueueKeys(name_),
                                    .limit = 1,
                                    .order = kv::SortOrder::kDescending,
                                    .target = kv::SortTarget::kCreateRevision,
                                    .create_revision_max = created_.Previous(),
                                    .keys_only = true});
  SubmitRead({.keys = {}, .transaction = std::move(query)}, [this](const ReplyResult& reply) {
    const auto& read = std::get<ReadResult>(reply);
    const std::vector<kv::KeyValue>& own = FoundBy(read.transaction.results.front());
    const std::vector<kv::KeyValue>& before = FoundBy(read.transaction.results.back());
    if (own.empty() || own.front().create_revision != created_) {
      Fail(KeyLostError());
    } else if (before.empty()) {
      Acquire(read.revision);
    } else {
      Watch({.keys = {before.front().key}, .start = read.revision.Next(), .without_puts = true},
            [this](const WatchEvents*) {
              StopWatching();
              CheckPosition();
            });
    }
  });
}

void QueueCall::Acquire(Revision now) {
  has_acquired_ = true;
  OnAcquired(now);
}

}  // namespace lockstep::server::etcd
