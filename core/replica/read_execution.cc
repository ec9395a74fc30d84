#include "core/replica/read_execution.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/command/payload.h"
#include "core/kv/mvcc/selection.h"

namespace lockstep {
namespace {

// Postpones the expiries in `result` by the renewals in memory, and sorts the leases again. Heapsort can pause after each
// lease, and needs no second copy.
kv::Task<> AddRenewals(const kv::Leases& leases, const RenewalTable& renewals, ClusterTime known,
                       kv::Work& work, ReadResult* result) {
  const auto expires_first = [](const kv::LeaseInfo& a, const kv::LeaseInfo& b) {
    return kv::Leases::Expiry{a.ends, a.lease} < kv::Leases::Expiry{b.ends, b.lease};
  };
  std::vector<kv::LeaseInfo>& all = result->leases;
  bool is_sorted = true;
  for (auto each = all.begin(); each != all.end(); ++each) {
    co_await work.Pause();
    work.Spend(1);
    each->ends = std::max(known, renewals.ExpiryOf(*leases.Find(each->lease)));
    is_sorted = is_sorted && (each == all.begin() || expires_first(*std::prev(each), *each));
  }
  if (is_sorted) {
    co_return {};
  }
  for (auto end = all.begin(); end != all.end();) {
    co_await work.Pause();
    work.Spend(1);
    std::push_heap(all.begin(), ++end, expires_first);
  }
  for (auto end = all.end(); end != all.begin(); --end) {
    co_await work.Pause();
    work.Spend(1);
    std::pop_heap(all.begin(), end, expires_first);
  }
  co_return {};
}

// The size of an ID or a count in a response.
constexpr std::uint64_t kNumberPayloadBytes = 8;

std::uint64_t PayloadOfStrings(const std::vector<std::string>& strings) {
  std::uint64_t bytes = 0;
  for (const std::string& each : strings) {
    bytes += each.size();
  }
  return bytes;
}

std::uint64_t PayloadOfSessions(const std::vector<kv::SessionInfo>& sessions) {
  std::uint64_t bytes = 0;
  for (const auto& [id, owner, time_to_live, idle, replies, reply_bytes] : sessions) {
    bytes += 5 * kNumberPayloadBytes + owner.size();
  }
  return bytes;
}

std::uint64_t PayloadOfLeases(const std::vector<kv::LeaseInfo>& leases) {
  std::uint64_t bytes = 0;
  for (const auto& [lease, time_to_live, ends, keys, owner] : leases) {
    bytes += kNumberPayloadBytes + PayloadOfStrings(keys);  // a list has only the IDs
  }
  return bytes;
}

std::uint64_t PayloadOfAuth(const kv::AuthInfo& info) {
  const auto& [is_enabled, revision, names, permissions, password_hash, usage] = info;
  std::uint64_t bytes = PayloadOfStrings(names) + (password_hash ? password_hash->size() : 0);
  for (const auto& [key, end, type] : permissions) {
    bytes += key.size() + end.size();
  }
  for (const auto& [user, limits, history_bytes] : usage) {
    bytes += (1 + 3 * limits.size()) * kNumberPayloadBytes;  // `names` has the user
  }
  return bytes;
}

}  // namespace

kv::Task<std::optional<Reason>> ExecuteRead(const Read& read, ClusterTime lease_expiry,
                                            const kv::Machine& machine,
                                            const RenewalTable& renewals, const UserLimiter& users,
                                            kv::Work& work, ReadResult* result) {
  const kv::Store& store = machine.store();
  std::optional<Reason> error;
  work.CountItem();
  if (read.auth) {
    const kv::Auth::ResultSize size = machine.auth().SizeOfResult(*read.auth);
    work.Spend(size.strings);
    co_await work.ReserveMemory(size.bytes + size.strings * kv::kElementMemoryBytes);
    error = machine.auth().Read(*read.auth, &result->auth);
    if (read.auth->kind == kv::AuthQuery::Kind::kLimits) {
      for (const std::string& user : result->auth.names) {
        co_await work.Pause();
        work.CountItem();
        result->auth.usage.push_back(users.UsageOf(user, work));
      }
    }
    co_return error;
  }
  if (read.range) {
    error = store.Refuses(*read.range, work.revision());
    if (!error) {
      co_await kv::Select(store.history(), *read.range, work, &result->range);
    }
  } else if (read.transaction) {
    const kv::TransactionView transaction(*read.transaction);
    error = co_await store.Read(transaction, work, &result->transaction);
  } else if (read.query) {
    kv::TransactionResult queried = co_await machine.hosted().Query(read.query->input, store, work);
    result->transaction = std::move(queried);
  } else if (read.sessions) {
    // Like the response to a query, this list has a fixed bound. It is dropped if it must wait for its memory.
    result->sessions = machine.ListSessions();
    const std::uint64_t count = result->sessions.size();
    work.Spend(count);
    co_await work.ReserveMemory(PayloadOfSessions(result->sessions) +
                                2 * count * kv::kElementMemoryBytes);
  } else if (read.leases) {
    co_await store.leases().List(work, &result->leases);
  } else if (read.lease) {
    co_await store.leases().Describe(*read.lease, !read.without_keys, work, &result->leases);
  }
  if (!result->leases.empty()) {
    co_await AddRenewals(store.leases(), renewals, lease_expiry, work, result);
  }
  result->keys.reserve(read.keys.size());
  for (const std::string& key : read.keys) {
    work.Spend(1);
    store.Find(key, work, &result->keys.emplace_back());
  }
  co_await work.Load();
  co_return error;
}

std::uint64_t PayloadOf(const ReadResult& result) {
  // A new field does not compile until it is counted here. ExecuteRead() must reserve its memory.
  const auto& [revision, keys, path, sessions, range, transaction, leases, now, auth] = result;
  std::uint64_t bytes = PayloadOfSessions(sessions) + kv::PayloadOf(range.found) +
                        kv::PayloadOf(transaction) + PayloadOfLeases(leases) + PayloadOfAuth(auth);
  for (const std::optional<kv::KeyValue>& key_value : keys) {
    bytes += kv::PayloadOf(key_value);
  }
  return bytes;
}

}  // namespace lockstep
