#include "server/node/standby/change_gate.h"

#include <algorithm>
#include <tuple>

namespace lockstep::server::standby {
namespace {

constexpr Duration kGatherTime = Milliseconds(25);
// While the users differ, the standby's are read at the first interval, and the source's at the second.
constexpr Duration kOwnUsersInterval = Milliseconds(50);
constexpr Duration kSourceUsersInterval = Seconds(5);

// Whether `ours` has become `theirs`, or a later state, since it was `before`. Of all changes, only enabling
// authentication keeps the auth revision. That of etcd 3.4 is unknown, but then it has no users.
bool CoversUsers(const kv::AuthRow& ours, const kv::AuthRow& before, const kv::AuthRow& theirs) {
  return ours == theirs || (theirs.revision == 0 && !ours.is_enabled) ||
         (ours != before &&
          std::tie(ours.revision, ours.is_enabled) > std::tie(theirs.revision, theirs.is_enabled));
}

}  // namespace

absl::Status ChangeGate::AwaitUsers(Revision revision) {
  const Local& local = source_.local();
  while (revision > confirmed_) {
    gathers_until_ = local.node().Now() + kGatherTime;
    LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.State());
    const kv::AuthRow before = state.auth;
    LOCKSTEP_RETURN_IF_ERROR(source_.Refresh());
    LOCKSTEP_ASSIGN_OR_RETURN(const kv::AuthRow theirs, source_.AuthState());
    // The poll copies the users.
    const Instant asks_again = local.node().Now() + kSourceUsersInterval;
    while (!CoversUsers(state.auth, before, theirs) && local.node().Now() < asks_again) {
      LOCKSTEP_RETURN_IF_ERROR(local.Sleep(kOwnUsersInterval));
      LOCKSTEP_ASSIGN_OR_RETURN(state, local.State());
    }
    if (CoversUsers(state.auth, before, theirs)) {
      confirmed_ = std::max(revision, source_.revision());
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<kv::GrantLease>> ChangeGate::LearnLeases(
    const std::set<LeaseId>& leases) const {
  std::vector<kv::GrantLease> grants;
  if (leases.empty()) {
    return grants;
  }
  LOCKSTEP_ASSIGN_OR_RETURN(
      const std::vector<LeaseId> unknown,
      source_.local().Inspect([leases](const kv::Machine& machine) {
        std::vector<LeaseId> ids(leases.begin(), leases.end());
        std::erase_if(ids, [&machine](LeaseId id) { return machine.store().leases().Holds(id); });
        return ids;
      }));
  absl::StatusOr<LeaseTtls> ttls = source_.TimesToLive(unknown);
  if (!ttls.ok() && source_.is_native()) {
    LOCKSTEP_ASSIGN_OR_RETURN(LeaseList all, source_.Leases({}));  // it may be fenced
    ttls = std::move(all.ttls);
  }
  LOCKSTEP_RETURN_IF_ERROR(ttls.status());
  for (const LeaseId id : unknown) {
    if (const auto found = ttls->find(id); found != ttls->end()) {
      grants.push_back({id, found->second});
    }
  }
  return grants;
}

}  // namespace lockstep::server::standby
