#include "sim/check/api/step.h"

#include <algorithm>
#include <iterator>
#include <set>

namespace lockstep::sim {

ApiState ApiState::After(const Reference& reference, Index index) {
  return {reference, index, reference.RevisionAt(index), reference.ScalarsAt(index).time};
}

ApiState ApiState::Before(const Reference& reference, Index index) {
  return {reference, index.Previous(), reference.SenderAt(index).revision_after_expiries,
          reference.ScalarsAt(index).time};
}

const ModelAuth& ApiState::auth() const {
  return std::prev(reference.auth_history().upper_bound(index))->second;
}

std::optional<ModelStore::Lease> ApiState::Lease(std::int64_t id) const {
  return reference.LeaseAt({static_cast<std::uint64_t>(id)}, index);
}

std::vector<std::string> ApiState::KeysOf(std::int64_t lease) const {
  if (!Lease(lease).has_value()) {
    return {};
  }
  const ModelStore& store = reference.store();
  const LeaseId id{static_cast<std::uint64_t>(lease)};
  const std::vector<std::string> latest = store.KeysOf(id);
  std::set<std::string> keys(latest.begin(), latest.end());
  for (const ModelStore::Change& change : store.ChangesBetween(revision, store.revision())) {
    keys.insert(change.key);
  }
  std::erase_if(keys, [&](const std::string& key) {
    return store.Find(key, revision).value_or(kv::KeyValue()).lease != id;
  });
  return {keys.begin(), keys.end()};
}

bool ApiStep::Require(bool holds, ApiError otherwise) {
  if (ok() && !holds) {
    Allow(otherwise);
    error = otherwise;
  }
  return ok();
}

void ApiStep::Allow(ApiError possible) {
  allows_observed_error |=
      ok() && possible != ApiError::kNone && std::ranges::count(call.errors, possible) > 0;
}

void ApiStep::Expect(bool holds, const char* what) {
  if (!holds && flaw == nullptr) {
    flaw = what;
  }
}

void ApiStep::RequirePermission(const Needs& needs) {
  const ModelAuth::Error denial = before.auth().Denies(call.sender, needs);
  Require(!denial, ToApiError(denial));
}

void ApiStep::RequireLocalPermission(Need::Kind kind) {
  const std::map<Index, ModelAuth>& history = before.reference.auth_history();
  bool was_permitted = false;
  ModelAuth::Error denial;
  for (auto each = std::prev(history.upper_bound(call.first_local)); each != history.end();
       ++each) {
    denial = each->second.Denies(call.sender, {{kind}});
    Allow(ToApiError(denial));
    was_permitted = was_permitted || !denial;
  }
  Require(was_permitted, ToApiError(denial));
}

void ApiStep::AddLeaseNeeds(Need::Kind kind, std::int64_t lease, Needs& needs) const {
  if (before.auth().is_enabled) {
    for (const std::string& key : before.KeysOf(lease)) {
      needs.push_back({kind, {key}, /*is_via_lease=*/true});
    }
  }
}

void ApiStep::RequireNoAlarm(const kv::Command& command) {
  const ModelAuth::Error refusal = before.auth().AlarmRefuses(command);
  Require(!refusal, ToApiError(refusal));
}

void ApiStep::RequireReadable(std::int64_t revision) {
  const Revision wanted{static_cast<std::uint64_t>(revision)};
  Require(wanted <= before.revision, ApiError::kFutureRevision);
  Require(wanted == before.revision || wanted >= before.compacted(), ApiError::kCompacted);
  if (ok() && !store().CanRead(wanted)) {
    Allow(ApiError::kCompacted);  // a compaction may overtake a read that pauses
  }
}

void ApiStep::RequireLeader() {
  if (call.leader == NodeId()) {
    Allow(ApiError::kNotLeader);
  } else {
    Require(call.leader == call.member, ApiError::kNotLeader);
  }
}

}  // namespace lockstep::sim
