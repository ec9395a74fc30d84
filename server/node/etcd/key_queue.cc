#include "server/node/etcd/key_queue.h"

#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {
namespace {

// As Go writes a number in hexadecimal digits: a negative one has a sign.
std::string Digits(std::int64_t lease) {
  const auto number = static_cast<std::uint64_t>(lease);
  return lease < 0 ? absl::StrCat("-", absl::Hex(-number)) : absl::StrCat(absl::Hex(number));
}

kv::Condition IsMadeAt(const std::string& key, Revision revision) {
  return {.key = key, .target = kv::Target::kCreateRevision, .number = revision.value};
}

// A key alone, without its value.
kv::Range Alone(const std::string& key) { return {.keys = {key}, .keys_only = true}; }

const std::vector<kv::KeyValue>& FoundBy(const kv::OperationResult& result) {
  return std::get<kv::RangeResult>(result).found;
}

const kv::TransactionResult& ResultOf(const ReplyResult& reply) {
  return std::get<kv::TransactionResult>(std::get<kv::CommandResult>(reply));
}

// When the key was made that `entered`, the result of MakeKey()'s transaction, tells of.
Revision MadeAt(const kv::TransactionResult& entered) {
  return entered.succeeded ? entered.revision
                           : FoundBy(entered.results.front()).front().create_revision;
}

// For a key that may or may not have been created. The first key may be that of an earlier call, which holds the lock.
void LeaveUnlessFirst(MultiStepCalls* all, const kv::Credentials& credentials,
                      const std::string& name, const std::string& key) {
  kv::Range oldest = OldestOf(name);
  oldest.keys_only = true;
  kv::Transaction look;
  look.then.emplace_back(Alone(key));
  look.then.emplace_back(std::move(oldest));
  all->OrderAs(credentials, Read{.keys = {}, .transaction = std::move(look)},
               [all, credentials, key](const ReplyResult& reply) {
                 if (ErrorOf(reply)) {
                   return;  // the key expires with its lease
                 }
                 const auto& results = std::get<ReadResult>(reply).transaction.results;
                 const std::vector<kv::KeyValue>& own = FoundBy(results.front());
                 if (!own.empty() && own.front().create_revision !=
                                         FoundBy(results.back()).front().create_revision) {
                   all->OrderAs(credentials, LeaveQueue(key, own.front().create_revision),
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
  leave.transaction.conditions.push_back(IsMadeAt(key, created));
  leave.transaction.then.emplace_back(kv::DeleteRange{.keys = {key}, .without_previous = true});
  return leave;
}

QueueCall::~QueueCall() {
  if (created_ != Revision() && !had_turn_) {
    all().Order(LeaveQueue(key_, created_));
  }
}

void QueueCall::Enter(std::string name, std::int64_t lease, std::string value, bool sets_value) {
  name_ = std::move(name);
  lease_ = lease;
  if (lease != 0) {
    MakeKey(std::move(value), sets_value);
    return;
  }
  Ask(kv::GrantLease{{}, node().thresholds.default_lock_ttl},
      [this, value = std::move(value), sets_value](const ReplyResult& reply) {
        const auto& granted = std::get<kv::LeaseGranted>(std::get<kv::CommandResult>(reply));
        lease_ = static_cast<std::int64_t>(granted.lease.value);
        MakeKey(value, sets_value);
      });
}

void QueueCall::MakeKey(std::string value, bool sets_value) {
  key_ = absl::StrCat(name_, "/", Digits(lease_));
  kv::Transact enter;
  kv::Transaction& transaction = enter.transaction;
  transaction.conditions.push_back(IsMadeAt(key_, {}));
  kv::Put put{.key = key_,
              .value = std::move(value),
              .without_previous = true,
              .lease = {static_cast<std::uint64_t>(lease_)}};
  transaction.otherwise.emplace_back(Alone(key_));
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

  Ask(
      std::move(enter),
      [this](const ReplyResult& reply) {
        const kv::TransactionResult& entered = ResultOf(reply);
        created_ = MadeAt(entered);
        if (FoundBy(entered.results.back()).front().create_revision == created_) {
          TakeTurn(entered.revision);
        } else {
          OutliveToken([this] { Look(); });
        }
      },
      [all = &all(), name = name_, key = key_,
       credentials = RefreshCredentials()](const ReplyResult& reply) {
        if (ErrorOf(reply)) {
          const auto* const refusal = std::get_if<Refusal>(&reply);
          if (refusal != nullptr && refusal->kind == RefusalKind::kUnknown) {
            LeaveUnlessFirst(all, credentials, name, key);
          }
        } else if (const kv::TransactionResult& entered = ResultOf(reply); entered.succeeded) {
          all->Order(LeaveQueue(key, MadeAt(entered)));
        }
      });
}

void QueueCall::Look() {
  kv::Transaction look;
  look.then.emplace_back(Alone(key_));
  look.then.emplace_back(kv::Range{.keys = QueueKeys(name_),
                                   .limit = 1,
                                   .order = kv::SortOrder::kDescending,
                                   .target = kv::SortTarget::kCreateRevision,
                                   .create_revision_max = created_.Previous(),
                                   .keys_only = true});
  AskToRead({.keys = {}, .transaction = std::move(look)}, [this](const ReplyResult& reply) {
    const auto& read = std::get<ReadResult>(reply);
    const std::vector<kv::KeyValue>& own = FoundBy(read.transaction.results.front());
    const std::vector<kv::KeyValue>& before = FoundBy(read.transaction.results.back());
    if (own.empty() || own.front().create_revision != created_) {
      Fail(PlaceLost());
    } else if (before.empty()) {
      TakeTurn(read.revision);
    } else {
      Watch({.keys = {before.front().key}, .start = read.revision.Next(), .without_puts = true},
            [this](const WatchEvents*) {
              StopWatching();
              Look();
            });
    }
  });
}

void QueueCall::TakeTurn(Revision now) {
  had_turn_ = true;
  OnTurn(now);
}

}  // namespace lockstep::server::etcd
