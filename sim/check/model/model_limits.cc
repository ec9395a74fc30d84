#include "sim/check/model/model_limits.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/auth/limits.h"
#include "core/kv/machine/user_usage.h"

namespace lockstep::sim {
namespace {

bool CountsFor(const std::string& user, const ModelAuth& auth, const std::string& key) {
  return auth.users.at(user).roles.contains(kv::kRoot) || auth.Covers(user, {Need::kWrite, {key}});
}

std::uint64_t LeasesOf(const std::string& user, const ModelStore& store) {
  return static_cast<std::uint64_t>(std::ranges::count_if(store.leases(), [&](const auto& each) {
    return each.second.owner == kv::LeaseOwnerOf(user);
  }));
}

// How far a replica has erased compacted versions is not part of the model.
std::uint64_t HistoryBytesOf(const std::string& user, const ModelAuth& auth,
                             const kv::History& history) {
  constexpr std::uint64_t kVersionBytes = 64;
  std::uint64_t bytes = 0;
  for (auto at = history.KeysFrom({}); !at.AtEnd(); at.Next()) {
    const std::string key(at.entry()->key());
    if (!CountsFor(user, auth, key)) {
      continue;
    }
    for (const kv::Version* const version : history.VersionsOf(key)) {
      bytes +=
          version == history.Find(key) ? 0 : key.size() + version->value_size() + kVersionBytes;
    }
  }
  return bytes;
}

}  // namespace

std::uint64_t ModelUseOf(kv::Limit limit, const std::string& user, const ModelAuth& auth,
                         const ModelStore::Keys& keys) {
  std::uint64_t used = 0;
  for (const auto& [key, key_value] : keys) {
    if (CountsFor(user, auth, key)) {
      used += limit == kv::Limit::kBytes ? key.size() + key_value.value.size() : 1;
    }
  }
  return used;
}

std::optional<Reason> LimitRefuses(const kv::Command& command, const std::string& user,
                                   const ModelAuth& auth, const ModelStore& store) {
  if (!auth.is_enabled || !auth.users.contains(user) || auth.users.at(user).limits.empty()) {
    return std::nullopt;
  }
  const kv::UserLimits& limits = auth.users.at(user).limits;
  if (const auto* const grant = std::get_if<kv::GrantLease>(&command)) {
    const bool is_refused = !store.leases().contains(grant->lease) &&
                            LeasesOf(user, store) >= ValueOf(limits, kv::Limit::kLeases);
    return is_refused ? std::optional(Reason::kLeasesLimit) : std::nullopt;
  }
  const auto& transact = std::get<kv::Transact>(command);
  ModelStore changed = store;
  changed.Execute(transact.transaction);
  for (const auto& [limit, reason] : {std::pair(kv::Limit::kBytes, Reason::kBytesLimit),
                                      std::pair(kv::Limit::kKeys, Reason::kKeysLimit)}) {
    const std::uint64_t before = ModelUseOf(limit, user, auth, store.keys());
    const std::uint64_t after = ModelUseOf(limit, user, auth, changed.keys());
    if (transact.invocation.has_value() ? before >= ValueOf(limits, limit)
                                        : after > std::max(before, ValueOf(limits, limit))) {
      return reason;
    }
  }
  return std::nullopt;
}

std::string UsageDifference(const kv::Machine& machine, const ModelAuth& auth,
                            const ModelStore& store) {
  kv::Work work(machine.store().history());
  for (const auto& [name, user] : auth.users) {
    if (user.limits.empty()) {
      continue;
    }
    const kv::UserRow& row = *machine.auth().FindUser(name);
    if (kv::LeaseCountOf(row, machine.store()) != LeasesOf(name, store)) {
      return absl::StrCat(kv::LeaseCountOf(row, machine.store()), " leases of user ", name);
    }
    if (!user.limits.contains(kv::Limit::kBytes) && !user.limits.contains(kv::Limit::kKeys)) {
      continue;
    }
    const kv::KeyUsage held = kv::KeyUsageOf(row, machine.auth(), machine.store(), work);
    if (held != kv::KeyUsage{ModelUseOf(kv::Limit::kKeys, name, auth, store.keys()),
                             ModelUseOf(kv::Limit::kBytes, name, auth, store.keys()),
                             HistoryBytesOf(name, auth, machine.store().history())}) {
      return absl::StrCat(held.keys, " keys, ", held.bytes, " bytes and ", held.history_bytes,
                          " bytes of history for user ", name);
    }
  }
  return "";
}

}  // namespace lockstep::sim
