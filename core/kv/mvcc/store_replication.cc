// The changes that a standby makes to its Store.

#include <optional>
#include <string_view>
#include <vector>

#include "core/assert.h"
#include "core/kv/mvcc/store.h"

namespace lockstep::kv {

void Store::Replicate(KeyRowView change, Work& work) {
  constexpr std::uint64_t kUnitsPerChange = 4;
  const Revision revision = change.id.revision;
  CORE_ASSERT(revision >= revision_);
  replicated_sub_ = revision == revision_ ? replicated_sub_ + 1 : history_.FirstIdOf(revision).sub;
  change.id.sub = replicated_sub_;
  revision_ = revision;
  if (const Version* const before = history_.Find(change.key);
      before != nullptr && before->lease() != LeaseId()) {
    leases_.Detach(before->lease(), before->key->key());
  }
  const Version* const added = history_.Replicate(change);
  if (change.lease != LeaseId()) leases_.Attach(change.lease, added->key->key());
  work.CountItem();
  work.Spend(kUnitsPerChange);
  work.SpendBytes(change.value.size());
}

void Store::EraseKey(std::string_view key, Work& work) {
  if (const Version* const current = history_.Find(key);
      current != nullptr && current->lease() != LeaseId()) {
    leases_.Detach(current->lease(), current->key->key());
  }
  work.Spend(1);
  history_.EraseWithVersions(key, work);
}

void Store::RemoveLeaseWithoutKeys(LeaseId lease) {
  if (leases_.Holds(lease) && leases_.KeysOf(lease).empty()) leases_.Erase(lease);
}

Task<> Store::RenewAllLeases(ClusterTime now, Work& work) {
  std::vector<LeaseId> all;
  all.reserve(leases_.size());
  leases_.ForEach([&all](LeaseId lease) {
    all.push_back(lease);
    return true;
  });
  for (const LeaseId lease : all) {
    co_await work.Pause();
    work.CountItem();
    leases_.Renew(lease, now);
  }
  co_return {};
}

}  // namespace lockstep::kv
