#include "server/node/standby/etcd_leases.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server::standby {
namespace {

constexpr std::size_t kRenewalsPerStream = 1000;
constexpr Duration kRenewalTimeout = Seconds(2);
// etcd raises a shorter TTL to its minimum, which is this with the default election timeout.
constexpr std::int64_t kEtcdTtlSecondsMin = 2;

std::int64_t WholeSeconds(Duration time) { return (time.ns - 1) / Seconds(1).ns + 1; }

}  // namespace

absl::Status EtcdLeaseRenewer::RenewDue(const Member& etcd) {
  const ServiceContext& node = etcd.local().node();
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<LeaseId> ids, etcd.LeaseIds());
  std::map<LeaseId, Instant> due;
  std::vector<LeaseId> renewed;
  for (const LeaseId id : ids) {
    const auto known = due_.find(id);
    if ((due[id] = known == due_.end() ? Instant() : known->second) <= node.Now()) {
      renewed.push_back(id);
    }
  }
  due_ = std::move(due);
  for (std::size_t first = 0; first < renewed.size(); first += kRenewalsPerStream) {
    const std::size_t end = std::min(first + kRenewalsPerStream, renewed.size());
    const Instant began = node.Now();
    const std::unique_ptr<net::CallStream> stream = etcd.Open(methods::kLeaseKeepAlive.path);
    for (std::size_t i = first; i < end; ++i) {
      pb::LeaseKeepAliveRequest request;
      request.set_id(Signed(renewed[i].value));
      stream->Write(request.SerializeAsString());
    }
    for (std::size_t i = first; i < end; ++i) {
      const absl::StatusOr<std::string> bytes = etcd.Receive(*stream, kRenewalTimeout);
      if (absl::IsDeadlineExceeded(bytes.status())) {
        return absl::UnavailableError(absl::StrCat(
            etcd.address(), ": etcd does not renew the lease ", absl::Hex(renewed[i].value),
            "; if that has expired behind the fence, restart etcd's leader, which resets all "
            "TTLs"));
      }
      LOCKSTEP_RETURN_IF_ERROR(bytes.status());
      pb::LeaseKeepAliveResponse response;
      response.ParseFromString(*bytes);
      // The ID may be granted again with a shorter TTL.
      const Duration pause = Seconds(std::clamp<std::int64_t>(response.ttl(), 0, 4)) / 4;
      due_[{static_cast<std::uint64_t>(response.id())}] = began + pause;
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> KeysOfEtcdLease(const Member& etcd, LeaseId lease) {
  pb::LeaseTimeToLiveRequest request;
  request.set_id(Signed(lease.value));
  request.set_keys(true);
  LOCKSTEP_ASSIGN_OR_RETURN(const auto response, etcd.Call<pb::LeaseTimeToLiveResponse>(
                                                     methods::kLeaseTimeToLive.path, request));
  std::vector<std::string> keys(response.keys().begin(), response.keys().end());
  std::ranges::sort(keys);
  return keys;
}

absl::StatusOr<Revision> RevokeEtcdLease(const Member& etcd, LeaseId lease) {
  pb::LeaseRevokeRequest request;
  request.set_id(Signed(lease.value));
  LOCKSTEP_ASSIGN_OR_RETURN(
      const auto response, etcd.Call<pb::LeaseRevokeResponse>(methods::kLeaseRevoke.path, request));
  return RevisionOf(response.header().revision());
}

absl::Status SetEtcdLease(const Member& etcd, LeaseId lease, Duration time_to_live,
                          LeaseTtls* known) {
  const std::int64_t seconds = time_to_live == Duration() ? 0 : WholeSeconds(time_to_live);
  if (const auto there = known->find(lease); there != known->end()) {
    const std::int64_t granted = WholeSeconds(there->second);
    if (seconds == granted ||
        (seconds != 0 && seconds < granted && granted <= kEtcdTtlSecondsMin)) {
      return absl::OkStatus();
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> keys, KeysOfEtcdLease(etcd, lease));
    if (!keys.empty()) {
      return absl::OkStatus();
    }
    LOCKSTEP_RETURN_IF_ERROR(RevokeEtcdLease(etcd, lease).status());
    known->erase(there);
  }
  if (seconds != 0) {
    pb::LeaseGrantRequest request;
    request.set_id(Signed(lease.value));
    request.set_ttl(seconds);
    LOCKSTEP_ASSIGN_OR_RETURN(
        const auto granted, etcd.Call<pb::LeaseGrantResponse>(methods::kLeaseGrant.path, request));
    (*known)[lease] = Seconds(granted.ttl());
  }
  return absl::OkStatus();
}

}  // namespace lockstep::server::standby
