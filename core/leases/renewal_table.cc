#include "core/leases/renewal_table.h"

#include <algorithm>
#include <cstdint>

#include "core/kv/mvcc/leases.h"

namespace lockstep {

ClusterTime RenewalTable::ExpiryOf(const kv::LeaseRow& row) const {
  kv::LeaseRow latest = row;
  latest.renewed =
      std::max(row.renewed, std::min(unknown_until_.value_or(ClusterTime()), WindowEndOf(row)));
  if (const auto found = by_lease_.find(row.lease); found != by_lease_.end()) {
    latest.renewed = std::max(latest.renewed, found->second);
  }
  return kv::Leases::ExpiryOf(latest).at;
}

ClusterTime RenewalTable::WindowEndOf(const kv::LeaseRow& row) const {
  return {row.renewed.value + static_cast<std::uint64_t>(window_.ns)};
}

void RenewalTable::Begin(Term term, ClusterTime unknown_until) {
  term_ = term;
  until_ = current_at_ = logged_until_ = ClusterTime();
  unknown_until_ = unknown_until;
  by_lease_.clear();
  by_time_.clear();
}

ClusterTime RenewalTable::Extend(ClusterTime now) {
  return until_ = current_at_ = std::max(now, until_.Next());
}

void RenewalTable::Add(const LeaseRenewal& renewal) {
  const auto [found, is_new] = by_lease_.try_emplace(renewal.lease, renewal.time);
  if (!is_new) {
    if (found->second >= renewal.time) {
      return;
    }
    by_time_.erase({std::exchange(found->second, renewal.time), renewal.lease});
  }
  by_time_.insert(by_time_.end(), {renewal.time, renewal.lease});
}

std::vector<LeaseRenewal> RenewalTable::ByLease(LeaseId lease, std::size_t count) const {
  std::vector<LeaseRenewal> renewals;
  for (auto each = by_lease_.upper_bound(lease); each != by_lease_.end() && renewals.size() < count;
       ++each) {
    renewals.push_back({each->first, each->second});
  }
  return renewals;
}

raft::Renewals RenewalTable::ChunkAfter(ClusterTime after, std::size_t count) const {
  raft::Renewals chunk{.term = term_,
                       .after = after,
                       .until = after,
                       .unknown_until = unknown_until_,
                       .logged_until = logged_until_,
                       .configuration = configuration_};
  auto each = by_time_.lower_bound({after.Next(), LeaseId()});
  // Times of different terms may be equal, and the next chunk begins after `until`.
  for (; each != by_time_.end() && (chunk.renewals.size() < count || each->first == chunk.until);
       ++each) {
    chunk.renewals.push_back({each->second, each->first});
    chunk.until = each->first;
  }
  chunk.is_last = each == by_time_.end();
  if (chunk.is_last) {
    chunk.until = std::max(chunk.until, until_);
  }
  return chunk;
}

void RenewalTable::Continue(const raft::Renewals& chunk) {
  if (chunk.after > (chunk.term == term_ ? until_ : ClusterTime()) || !chunk.unknown_until) {
    return;
  }
  if (chunk.term != term_) {
    const bool was_complete = unknown_until_.has_value();
    Begin(chunk.term, *chunk.unknown_until);
    unknown_until_ = was_complete ? unknown_until_ : std::nullopt;
  }
  for (const LeaseRenewal& renewal : chunk.renewals) {
    Add(renewal);
  }
  until_ = std::max(until_, chunk.until);
  logged_until_ = std::max(logged_until_, chunk.logged_until);
  if (chunk.is_last) {
    current_at_ = std::max(current_at_, chunk.until);
    unknown_until_ = chunk.unknown_until;
    configuration_ = std::max(configuration_, chunk.configuration);
  }
}

void RenewalTable::Trim() {
  constexpr int kFreedAtOnce = 1024;
  for (int i = 0; i < kFreedAtOnce && MayTrim(); ++i) {
    by_lease_.erase(by_time_.begin()->second);
    by_time_.erase(by_time_.begin());
  }
}

}  // namespace lockstep
