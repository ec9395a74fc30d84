#include "core/kv/machine/user_usage.h"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/kv/auth/limits.h"

namespace lockstep::kv {
namespace {

bool HasKeyLimits(const UserRow& user) {
  return user.limits.contains(Limit::kBytes) || user.limits.contains(Limit::kKeys);
}

void AddWritable(std::string_view role, const Auth& auth, std::vector<KeyInterval>& intervals) {
  if (role == kRoot) return intervals.push_back({});
  for (const auto& [begin, end] : auth.WritableBy(role)) intervals.push_back({begin, end});
}

std::vector<KeyInterval> WritableKeysOf(const UserRow& user, const Auth& auth) {
  std::vector<KeyInterval> intervals;
  for (const std::string& role : user.roles) AddWritable(role, auth, intervals);
  return user.roles.size() > 1 ? UnionOf(std::move(intervals)) : intervals;
}

}  // namespace

Task<> CountKeysOfUsers(const Auth& auth, Store& store, Work& work) {
  std::set<std::string_view> roles;
  std::vector<KeyInterval> intervals;
  for (const std::string& name : auth.limited_users()) {
    co_await work.Pause();
    const UserRow& user = *auth.FindUser(name);
    work.Spend(1 + user.roles.size());
    if (!HasKeyLimits(user)) continue;
    for (const std::string& role : user.roles) {
      if (roles.insert(role).second) AddWritable(role, auth, intervals);
    }
  }
  Task<RangeUsage> counting = RangeUsage::Of(std::move(intervals), store.history(), work);
  RangeUsage usage = co_await counting;
  store.SetUsage(std::move(usage));
  co_return {};
}

KeyUsage KeyUsageOf(const UserRow& user, const Auth& auth, const Store& store, Work& work) {
  if (!HasKeyLimits(user)) return {};
  const std::vector<KeyInterval> intervals = WritableKeysOf(user, auth);
  work.Spend(intervals.size());
  return store.history().usage().Sum(intervals);
}

std::uint64_t IndexedKeysOf(const UserRow& user, const Auth& auth, const Store& store) {
  std::uint64_t keys = 0;
  for (const auto& [begin, end] : WritableKeysOf(user, auth)) {
    keys +=
        store.history().CountWithDeleted({std::string(begin), std::string(end.value_or(kNoEnd))});
  }
  return keys;
}

std::uint64_t LeaseCountOf(const UserRow& user, const Store& store) {
  return store.leases().CountOf(LeaseOwnerOf(user.name));
}

Headroom HeadroomOf(const UserRow& user, const Auth& auth, const Store& store, Work& work) {
  const KeyUsage usage = KeyUsageOf(user, auth, store, work);
  const auto left = [&user](Limit limit, std::uint64_t used) {
    const std::uint64_t max = ValueOf(user.limits, limit);
    return max == kNoLimit ? kNoLimit : max - std::min(max, used);
  };
  return {.keys = left(Limit::kKeys, usage.keys), .bytes = left(Limit::kBytes, usage.bytes)};
}

}  // namespace lockstep::kv
