#include "server/node/standby/held_leases.h"

#include <algorithm>
#include <vector>

#include "server/node/rpc/method_table.h"

namespace lockstep::server::standby {
namespace {

// etcd rounds the remaining time down to seconds, and a check may be late.
constexpr Duration kHeldLeaseMargin = Milliseconds(1500);
constexpr Duration kHeldLeasePauseMin = Milliseconds(100);

Duration TimeLeft(const kv::LeaseInfo& lease, ClusterTime now) {
  return {static_cast<std::int64_t>(std::max(lease.ends, now).value - now.value)};
}

Instant NextCheck(Instant now, Duration left) {
  return now + std::max((left - kHeldLeaseMargin) / 2, kHeldLeasePauseMin);
}

}  // namespace

absl::Status HeldLeases::Load(const Member& etcd) {
  LOCKSTEP_ASSIGN_OR_RETURN(std::vector<LeaseId> theirs, etcd.LeaseIds());
  std::ranges::sort(theirs);
  const Instant now = etcd.local().node().Now();
  LOCKSTEP_ASSIGN_OR_RETURN(
      const ReadResult ours,
      etcd.local().Read({.keys = {}, .consistency = Consistency::kSerializable, .leases = true}));
  std::set<std::pair<Instant, LeaseId>>& due = due_.emplace();
  for (const kv::LeaseInfo& lease : ours.leases) {
    if (std::ranges::binary_search(theirs, lease.lease)) {
      due.emplace(NextCheck(now, TimeLeft(lease, ours.now)), lease.lease);
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::optional<Instant>> HeldLeases::Check(const Member& etcd, LeaseId lease) {
  const Local& local = etcd.local();
  const Instant now = local.node().Now();
  pb::LeaseTimeToLiveRequest request;
  request.set_id(Signed(lease.value));
  LOCKSTEP_ASSIGN_OR_RETURN(const auto theirs, etcd.Call<pb::LeaseTimeToLiveResponse>(
                                                   methods::kLeaseTimeToLive.path, request));
  LOCKSTEP_ASSIGN_OR_RETURN(const ReadResult ours,
                            local.Read({.keys = {},
                                        .consistency = Consistency::kSerializable,
                                        .lease = lease,
                                        .without_keys = true}));
  if (theirs.ttl() < 0 || ours.leases.empty()) {
    return std::nullopt;
  }
  Duration left = TimeLeft(ours.leases.front(), ours.now);
  // In etcd's last second, the lease either ends before this one, or is renewed in time for the next check.
  if (theirs.ttl() > 0 && theirs.ttl() > (left - kHeldLeaseMargin).ns / Seconds(1).ns) {
    LOCKSTEP_RETURN_IF_ERROR(local.RenewLease(lease));
    left = ours.leases.front().time_to_live;
  }
  return NextCheck(now, left);
}

absl::StatusOr<bool> HeldLeases::RenewDue(const Member& etcd, Instant deadline) {
  if (!due_) {
    LOCKSTEP_RETURN_IF_ERROR(Load(etcd));
  }
  const ServiceContext& node = etcd.local().node();
  while (due_ && !due_->empty() && due_->begin()->first <= node.Now()) {
    if (node.Now() >= deadline) {
      return true;
    }
    const LeaseId lease = due_->begin()->second;
    LOCKSTEP_ASSIGN_OR_RETURN(const std::optional<Instant> next, Check(etcd, lease));
    due_->erase(due_->begin());
    if (next) {
      due_->emplace(*next, lease);
    }
  }
  return false;
}

}  // namespace lockstep::server::standby
