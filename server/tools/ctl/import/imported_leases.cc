#include "server/tools/ctl/import/imported_leases.h"

#include <algorithm>
#include <cstddef>

#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"

namespace lockstep::server::ctl {
namespace {

constexpr std::int64_t kTtlOfExpiredLease = 5;  // seconds

Duration RenewalInterval(std::int64_t ttl) {
  return Milliseconds(std::min<std::int64_t>(ttl, 3600) * 1000 / 3);
}

}  // namespace

std::vector<std::int64_t> ImportedLeases::ids() const {
  std::vector<std::int64_t> all;
  for (const auto& [id, lease] : leases_) {
    all.push_back(id);
  }
  return all;
}

std::optional<net::Error> ImportedLeases::Add(std::int64_t lease, std::int64_t ttl) {
  if (Contains(lease)) {
    return std::nullopt;
  }
  const Instant now = target_.environment().Now();
  const net::Outcome<std::vector<std::int64_t>> renewed = target_.LeaseKeepAlive({lease});
  if (!renewed.done()) {
    return renewed.error();
  }
  std::int64_t ttl_in_target = renewed.value().front();
  const bool exists = ttl_in_target > 0;
  if (exists && ttl_in_target < ttl) {
    return net::InvalidError(
        absl::StrCat("the target already has lease ", LeaseDigits(lease), " with a TTL of ",
                     ttl_in_target, " s instead of ", ttl,
                     " s, so its keys would expire early: revoke it there and import again"));
  }
  if (!exists) {
    ttl_in_target = ttl > 0 ? ttl : kTtlOfExpiredLease;
    etcdserverpb::LeaseGrantRequest request;
    request.set_id(lease);
    request.set_ttl(ttl_in_target);
    if (std::optional<net::Error> error = target_.LeaseGrant(request).error()) {
      return error;
    }
  }
  leases_[lease] = {.due = now + RenewalInterval(ttl_in_target), .ttl = ttl, .granted = !exists};
  return std::nullopt;
}

std::optional<net::Error> ImportedLeases::Update(std::int64_t lease, std::int64_t ttl) {
  const auto found = leases_.find(lease);
  if (found == leases_.end() || found->second.ttl == ttl) {
    return Add(lease, ttl);
  }
  const bool granted = found->second.granted;
  leases_.erase(found);
  if (granted) {
    expired_ = true;
    if (std::optional<net::Error> error = Revoke(lease)) {
      return error;
    }
  }
  return Add(lease, ttl);
}

std::optional<net::Error> ImportedLeases::Remove(std::int64_t lease) {
  const auto removed = leases_.extract(lease);
  if (!removed || !removed.mapped().granted) {
    return std::nullopt;
  }
  etcdserverpb::LeaseTimeToLiveRequest request;
  request.set_id(lease);
  request.set_keys(true);
  const net::Outcome<etcdserverpb::LeaseTimeToLiveResponse> copy = target_.LeaseTimeToLive(request);
  if (!copy.done() || !copy.value().keys().empty()) {
    return copy.error();
  }
  return Revoke(lease);
}

std::optional<net::Error> ImportedLeases::Revoke(std::int64_t lease) {
  const std::optional<net::Error> error = target_.LeaseRevoke(lease).error();
  return error && error->cause == net::ErrorCause::kLeaseNotFound ? std::nullopt : error;
}

std::optional<net::Error> ImportedLeases::Renew(Instant due_by) {
  if (next_scan_ && due_by < *next_scan_) {
    return std::nullopt;
  }
  const Instant now = target_.environment().Now();
  next_scan_ = now + Milliseconds(100);
  std::vector<std::int64_t> due;
  for (const auto& [id, lease] : leases_) {
    if (lease.due <= due_by) {
      due.push_back(id);
    }
  }
  // Renew in chunks, so that each chunk gets the whole timeout.
  while (!due.empty()) {
    const std::vector<std::int64_t> chunk(due.size() > 1000 ? due.end() - 1000 : due.begin(),
                                          due.end());
    due.resize(due.size() - chunk.size());
    const net::Outcome<std::vector<std::int64_t>> ttls = target_.LeaseKeepAlive(chunk);
    if (!ttls.done()) {
      return ttls.error();
    }
    for (std::size_t i = 0; i < chunk.size(); ++i) {
      if (const std::int64_t ttl = ttls.value()[i]; ttl > 0) {
        leases_[chunk[i]].due = now + RenewalInterval(ttl);
      } else {
        leases_.erase(chunk[i]);
        expired_ = true;
      }
    }
  }
  return std::nullopt;
}

}  // namespace lockstep::server::ctl
