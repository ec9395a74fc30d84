// The model of etcd's Lease service.

#include <algorithm>
#include <cstdint>
#include <set>
#include <utility>

#include "server/node/rpc/method_table.h"
#include "sim/check/api/step.h"

namespace lockstep::sim {
namespace {
namespace lease_methods {

constexpr std::int64_t kSecondNs = 1'000'000'000;

void RequireAccess(ApiStep& step, Need::Kind kind, std::int64_t lease) {
  Needs needs = {{Need::kUser}};
  step.AddLeaseNeeds(kind, lease, needs);
  step.RequirePermission(needs);
}

// Returns the TTL of the lease, which the step must have granted or renewed.
std::int64_t ExpectStarted(ApiStep& step, std::int64_t id) {
  const std::optional<ModelStore::Lease> lease = step.after.Lease(id);
  step.Expect(lease.has_value() && lease->entry > step.before.index,
              "an entry during the call has started the lease's TTL");
  return lease.has_value() ? lease->time_to_live.ns / kSecondNs : 0;
}

void LeaseGrant(ApiStep& step, const pb::LeaseGrantRequest& request,
                pb::LeaseGrantResponse& response) {
  step.Require(request.ttl() <= 9'000'000'000, ApiError::kLeaseTtlTooLarge);
  step.RequirePermission({{Need::kUser}});
  step.RequireNoAlarm(kv::GrantLease());
  response.set_id(request.id() != 0 ? request.id() : step.Observed(response).id());
  step.Require(!step.before.Lease(response.id()).has_value(), ApiError::kLeaseExists);
  const std::int64_t granted = ExpectStarted(step, response.id());
  // etcd's minimum is one and a half election timeouts, rounded up.
  const Duration election = step.call.election_timeout;
  response.set_ttl(std::max(
      request.ttl(), election == Duration() ? granted : (election.ns * 3 / 2 - 1) / kSecondNs + 1));
  step.Expect(granted == response.ttl(), "the lease has that TTL");
}

void LeaseRevoke(ApiStep& step, const pb::LeaseRevokeRequest& request, pb::LeaseRevokeResponse&) {
  RequireAccess(step, Need::kWrite, request.id());
  step.RequireNoAlarm(kv::RevokeLease());
  step.Require(step.before.Lease(request.id()).has_value(), ApiError::kLeaseNotFound);
  step.Expect(!step.after.Lease(request.id()).has_value(),
              "an entry during the call has revoked the lease");
}

void LeaseKeepAlive(ApiStep& step, const pb::LeaseKeepAliveRequest& request,
                    pb::LeaseKeepAliveResponse& response) {
  RequireAccess(step, Need::kWrite, request.id());
  step.AllowLaterHeader(response);
  response.set_id(request.id());
  const std::optional<ModelStore::Lease> lease = step.before.Lease(request.id());
  // sim/check/kv/leases.cc checks the effect. As in etcd, the header has the member's own revision.
  response.set_ttl(lease.has_value() ? lease->time_to_live.ns / kSecondNs : 0);
  const auto oldest =
      static_cast<std::int64_t>(step.before.reference.RevisionAt(step.call.first_local).value);
  response.mutable_header()->set_revision(std::min(
      std::max(step.Observed(response).header().revision(), oldest), response.header().revision()));
}

void LeaseTimeToLive(ApiStep& step, const pb::LeaseTimeToLiveRequest& request,
                     pb::LeaseTimeToLiveResponse& response) {
  RequireAccess(step, Need::kRead, request.keys() ? request.id() : 0);
  response.set_id(request.id());
  response.set_ttl(-1);
  if (const std::optional<ModelStore::Lease> lease = step.after.Lease(request.id())) {
    // The member adds the time since its last entry, which sim/check/kv/reads.cc checks.
    // sim/check/kv/leases.cc checks the renewals in memory.
    const std::int64_t left = lease->time_to_live.ns;
    response.set_ttl(std::clamp<std::int64_t>(step.Observed(response).ttl(), 0, left / kSecondNs));
    response.set_grantedttl(lease->time_to_live.ns / kSecondNs);
    for (const std::string& key : step.after.KeysOf(request.keys() ? request.id() : 0)) {
      response.add_keys(key);
    }
  }
}

void LeaseLeases(ApiStep& step, const pb::LeaseLeasesRequest&, pb::LeaseLeasesResponse& response) {
  step.RequirePermission({{Need::kUser}});
  std::set<std::pair<ClusterTime, LeaseId>> by_expiry;
  for (const auto& [id, history] : step.after.reference.lease_history()) {
    if (const auto lease = step.after.Lease(static_cast<std::int64_t>(id.value))) {
      by_expiry.emplace(ModelStore::ExpiryOf(*lease), id);
    }
  }
  for (const auto& [expiry, id] : by_expiry) {
    RequireAccess(step, Need::kRead, static_cast<std::int64_t>(id.value));
    response.add_leases()->set_id(static_cast<std::int64_t>(id.value));
  }
  // The log does not determine the order. sim/check/kv/reads.cc checks it.
  const auto id_of = [](const pb::LeaseStatus& lease) { return lease.id(); };
  if (const auto& observed = step.Observed(response).leases();
      std::ranges::is_permutation(observed, response.leases(), {}, id_of, id_of)) {
    *response.mutable_leases() = observed;
  }
}

}  // namespace lease_methods
}  // namespace

std::vector<MethodModel> LeaseMethods() {
  return {
      {methods::kLeaseGrant.path, lease_methods::LeaseGrant},
      {methods::kLeaseRevoke.path, lease_methods::LeaseRevoke},
      {methods::kLeaseKeepAlive.path, lease_methods::LeaseKeepAlive},
      {methods::kLeaseTimeToLive.path, lease_methods::LeaseTimeToLive},
      {methods::kLeaseLeases.path, lease_methods::LeaseLeases},
  };
}

}  // namespace lockstep::sim
