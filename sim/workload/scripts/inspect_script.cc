// Calls the methods behind `lockstepctl usage` and `top`, and compares them with the model and the client's own calls.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "net/proto/inspect.pb.h"
#include "server/node/rpc/method_table.h"
#include "sim/workload/scripts/scripts.h"

namespace lockstep::sim {
namespace {

constexpr Property kInspection = "inspection";
using UsageByName = std::map<std::string, v1::Usage>;

UsageByName ModelUsage(const ModelStore& store, const std::string& prefix, Revision revision,
                       Revision compacted) {
  UsageByName keys;
  for (const ModelStore::Change& change : store.ChangesBetween({}, revision)) {
    if (!change.key.starts_with(prefix)) {
      continue;
    }
    const v1::Usage old = std::exchange(keys[change.key], {});
    v1::Usage& usage = keys[change.key];
    if (change.key_value) {
      usage.set_keys(1);
      usage.set_live_bytes(change.key.size() + change.key_value->value.size());
      usage.set_writes(change.key_value->version);
    }
    if (change.id.revision > compacted) {
      const std::uint64_t tombstones = change.key_value ? 0 : 1;
      usage.set_history_versions(old.history_versions() + old.keys() + tombstones);
      usage.set_history_bytes(old.history_bytes() + old.live_bytes() +
                              tombstones * change.key.size());
    }
  }
  return keys;
}

// Whether `reported` is the sum of the keys that have its name as their prefix or, with `is_key`, as their name.
bool IsSumOf(const UsageByName& keys, const v1::Usage& reported, bool is_key) {
  for (const auto field : {&v1::Usage::keys, &v1::Usage::live_bytes, &v1::Usage::history_versions,
                           &v1::Usage::history_bytes, &v1::Usage::writes}) {
    std::uint64_t sum = 0;
    for (auto key = keys.lower_bound(reported.name());
         key != keys.end() &&
         (is_key ? key->first == reported.name() : key->first.starts_with(reported.name()));
         ++key) {
      sum += (key->second.*field)();
    }
    if (sum != (reported.*field)()) {
      return false;
    }
  }
  return true;
}

template <class Response>
bool HasInspected(const User& user, const Called<Response>& called,
                  const google::protobuf::Message& request) {
  if (!called.ok()) {
    const bool is_overloaded = called.status.code == absl::StatusCode::kResourceExhausted;
    user.CheckUnavailable(called.start, called.status,
                          is_overloaded ? ApiError::kTooManyRequests : ApiError::kTimedOut,
                          request);
  }
  return called.ok() && !user.node(called.start.member).has_foreign_identity() &&
         !user.world.judge.promises_are_void();
}

void CheckUsage(User& user) {
  v1::UsageRequest request;
  request.set_prefix(user.DrawKey().substr(0, user.random.Below(3)));
  request.set_limit(static_cast<std::uint32_t>(user.random.Below(4)));
  request.set_separators(user.OneIn(2) ? "" : user.DrawKey());
  request.set_by_keys(user.OneIn(2));
  const auto called =
      user.Call<v1::UsageResponse>(user.DrawMember(), methods::kGetUsage.path, request);
  if (!HasInspected(user, called, request)) {
    return;
  }
  const v1::UsageResponse& usage = called.response;
  const auto require = [&](bool holds, const char* what) {
    user.Require(holds, kInspection, called.start, what, usage);
  };
  const ModelStore& store = user.store();
  require(usage.revision() <= store.revision().value, "the revision is not committed");
  if (usage.approximate()) {
    require(store.compacted().value > usage.compact_revision(),
            "the usage is approximate without a compaction");
    return;
  }
  const UsageByName keys =
      ModelUsage(store, request.prefix(), {usage.revision()}, {usage.compact_revision()});
  require(usage.total().name() == request.prefix() && IsSumOf(keys, usage.total(), false),
          "the total differs from the model");
  for (const auto* const list :
       {&usage.prefixes(), &usage.largest_keys(), &usage.most_rewritten_keys()}) {
    for (const v1::Usage& row : *list) {
      const bool is_cut = row.name().size() == 1024;
      require(IsSumOf(keys, row, list != &usage.prefixes() && !is_cut),
              "a row differs from the model");
    }
  }
  const std::uint64_t largest =
      usage.largest_keys().empty() ? 0 : usage.largest_keys(0).live_bytes();
  require(std::ranges::all_of(
              keys, [largest](const auto& key) { return key.second.live_bytes() <= largest; }),
          "the largest key is missing");
}

void CheckActivity(User& user) {
  const NodeId member = user.DrawMember();
  pb::RangeRequest get;
  get.set_key(user.DrawKey());
  const auto got = user.Call<pb::RangeResponse>(member, methods::kRange.path, get);
  const v1::ActivityRequest request;
  const auto called = user.Call<v1::ActivityResponse>(member, methods::kGetActivity.path, request);
  if (!HasInspected(user, called, request) || !got.ok() || !user.MustProgress(got.start)) {
    return;
  }
  const bool is_counted = std::ranges::any_of(called.response.rows(), [&](const v1::Activity& row) {
    return row.operation() == "get" && get.key().starts_with(row.prefix()) && row.requests() > 0 &&
           row.received_bytes() >= get.ByteSizeLong() &&
           row.sent_bytes() >= got.response.ByteSizeLong();
  });
  user.Require(is_counted, kInspection, called.start, "the preceding get is missing",
               called.response);
}

}  // namespace

void InspectUsage(User& user) {
  CheckUsage(user);
  CheckActivity(user);
}

}  // namespace lockstep::sim
