#include "core/replica/read_execution.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "core/kv/command/payload.h"
#include "core/kv/mvcc/selection.h"

namespace lockstep {
namespace {

// Postpones the expiries in `result` by the renewals in memory, and sorts the leases again.
kv::Task<> AddRenewals(const kv::Leases& leases, const RenewalTable& renewals, ClusterTime known,
                       kv::Work& work, ReadResult* result) {
  std::map<kv::Leases::Expiry, kv::LeaseInfo> sorted;
  for (kv::LeaseInfo& lease : result->leases) {
    co_await work.Pause();
    work.Spend(1);
    lease.ends = std::max(known, renewals.ExpiryOf(*leases.Find(lease.lease)));
    sorted.emplace(kv::Leases::Expiry{lease.ends, lease.lease}, std::move(lease));
  }
  for (kv::LeaseInfo& lease : result->leases) {
    co_await work.Pause();
    work.Spend(1);
    lease = std::move(sorted.extract(sorted.begin()).mapped());
  }
  co_return {};
}

}  // namespace

kv::Task<std::optional<Reason>> ExecuteRead(const Read& read, ClusterTime lease_expiry,
                                            const kv::Machine& machine,
                                            const RenewalTable& renewals, kv::Work& work,
                                            ReadResult* result) {
  const kv::Store& store = machine.store();
  std::optional<Reason> error;
  work.CountItem();
  if (read.auth) {
    co_return machine.auth().Read(*read.auth, &result->auth);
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
    result->sessions = machine.ListSessions();
    work.Spend(result->sessions.size());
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
  std::uint64_t bytes = kv::PayloadOf(result.range.found) + kv::PayloadOf(result.transaction);
  for (const std::optional<kv::KeyValue>& key_value : result.keys) {
    bytes += kv::PayloadOf(key_value);
  }
  return bytes;
}

}  // namespace lockstep
