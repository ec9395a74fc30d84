#include "core/kv/mvcc/leases.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "core/assert.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/tables.h"

namespace lockstep::kv {
namespace {

// Clients treat lease IDs as signed.
constexpr std::uint64_t kLeaseIdMax = std::numeric_limits<std::int64_t>::max();

bool HasLowerNumber(const LeaseRow& a, const LeaseRow& b) { return a.number < b.number; }

}  // namespace

std::optional<Leases> Leases::FromRows(const Summary& summary, const std::vector<LeaseRow>& rows,
                                       std::string* error) {
  Leases leases;
  leases.delta_number_ = summary.applied_index;
  Index last;
  for (const LeaseRow& row : rows) {
    const char* why = nullptr;
    if (row.number <= last || row.number > summary.applied_index) {
      why = "is out of order, or newer than the state";
    } else if (row.lease == LeaseId() || leases.Holds(row.lease)) {
      why = "has a missing or duplicate ID";
    } else if (row.time_to_live <= Duration() || row.renewed > summary.time) {
      why = "has invalid times";
    }
    if (why != nullptr) {
      *error = "lease row " + std::to_string(row.number.value) + " " + why;
      return std::nullopt;
    }
    last = row.number;
    leases.Add(row);
  }
  return leases;
}

Leases::Lease& Leases::At(LeaseId lease) const {
  Lease* const found = Lookup(lease);
  CORE_ASSERT(found != nullptr);
  return *found;
}

std::uint64_t Leases::CountOf(std::uint64_t owner) const {
  const auto found = counts_.find(owner);
  return found == counts_.end() ? 0 : found->second;
}

void Leases::Uncount(std::uint64_t owner) {
  if (owner != 0 && --counts_.at(owner) == 0) counts_.erase(owner);
}

void Leases::Add(const LeaseRow& row) {
  index_.Insert(const_cast<Lease*>(&*leases_.insert(Lease{.row = row, .keys = {}}).first));
  if (row.owner != 0) ++counts_[row.owner];
  expiries_.insert(ExpiryOf(row));
  digest_ += DigestOf(row);
}

Leases::Expiry Leases::ExpiryOf(const LeaseRow& row) {
  const std::uint64_t left = std::numeric_limits<std::uint64_t>::max() - row.renewed.value;
  const auto time_to_live = static_cast<std::uint64_t>(row.time_to_live.ns);
  return {{row.renewed.value + std::min(time_to_live, left)}, row.lease};
}

std::optional<LeaseId> Leases::Grant(Index number, const GrantLease& command, ClusterTime now) {
  LeaseId lease = command.lease;
  if (lease == LeaseId()) {
    // The ID looks random, but is the same on all replicas.
    Hasher hasher(number.value);
    do {
      lease = {hasher.Number(now.value).Finish() & kLeaseIdMax};
    } while (lease == LeaseId() || Holds(lease));
  } else if (Holds(lease)) {
    return std::nullopt;
  }
  Add({.number = number,
       .lease = lease,
       .time_to_live = command.time_to_live,
       .renewed = now,
       .owner = command.owner});
  MarkChanged(At(lease));
  return lease;
}

const LeaseRow* Leases::Find(LeaseId lease) const {
  const Lease* const found = Lookup(lease);
  return found == nullptr ? nullptr : &found->row;
}

bool Leases::Renew(LeaseId lease, ClusterTime now) {
  Lease* const found = Lookup(lease);
  if (found == nullptr) return false;
  SetTimes(*found, found->row.time_to_live, now);
  return true;
}

void Leases::SetTerms(const GrantLease& terms) {
  Lease& changed = At(terms.lease);
  digest_ -= DigestOf(changed.row);
  Uncount(std::exchange(changed.row.owner, terms.owner));
  if (terms.owner != 0) ++counts_[terms.owner];
  digest_ += DigestOf(changed.row);
  SetTimes(changed, terms.time_to_live, changed.row.renewed);
}

void Leases::SetTimes(Lease& lease, Duration time_to_live, ClusterTime renewed) {
  expiries_.erase(ExpiryOf(lease.row));
  digest_ -= DigestOf(lease.row);
  lease.row.time_to_live = time_to_live;
  lease.row.renewed = renewed;
  digest_ += DigestOf(lease.row);
  expiries_.insert(expiries_.end(), ExpiryOf(lease.row));
  MarkChanged(lease);
}

void Leases::MarkChanged(Lease& lease) {
  if (!lease.is_changed) changed_.push_back(lease.row.lease);
  lease.is_changed = true;
}

void Leases::Erase(LeaseId lease) {
  Lease& erased = At(lease);
  CORE_ASSERT(erased.keys.empty());
  const LeaseRow& row = erased.row;
  Uncount(row.owner);
  expiries_.erase(ExpiryOf(row));
  digest_ -= DigestOf(row);
  if (row.number <= delta_number_) removed_.push_back(row.number);
  index_.Erase(&erased);
  leases_.erase(leases_.find(erased));
}

void Leases::Attach(LeaseId lease, std::string_view key) {
  Lease& holder = At(lease);
  if (!holder.keys.insert(key).second) return;
  ++key_count_;
  holder.key_bytes += key.size();
}

void Leases::Detach(LeaseId lease, std::string_view key) {
  Lease& holder = At(lease);
  if (holder.keys.erase(key) == 0) return;
  --key_count_;
  holder.key_bytes -= key.size();
}

const Leases::Keys& Leases::KeysOf(LeaseId lease) const { return At(lease).keys; }

std::optional<LeaseId> Leases::FirstExpired(ClusterTime now) const {
  const bool is_due = !expiries_.empty() && expiries_.begin()->at <= now;
  return is_due ? std::optional(expiries_.begin()->lease) : std::nullopt;
}

std::optional<ClusterTime> Leases::NextExpiry() const {
  return expiries_.empty() ? std::nullopt : std::optional(expiries_.begin()->at);
}

std::optional<Leases::Expiry> Leases::ExpiryAfter(const Expiry& expiry) const {
  const auto next = expiries_.upper_bound(expiry);
  return next == expiries_.end() ? std::nullopt : std::optional(*next);
}

Task<> Leases::Describe(LeaseId lease, bool with_keys, Work& work,
                        std::vector<LeaseInfo>* to) const {
  if (!Holds(lease)) co_return {};
  const Lease& described = At(lease);
  to->push_back({.lease = lease,
                 .time_to_live = described.row.time_to_live,
                 .ends = ExpiryOf(described.row).at,
                 .owner = described.row.owner});
  if (!with_keys) co_return {};
  work.Hold(described.key_bytes);
  co_await work.ReserveMemory(described.keys.size() * kElementMemoryBytes);
  to->back().keys.reserve(described.keys.size());
  for (const std::string_view key : described.keys) {
    co_await work.Pause();
    work.CountItem();
    to->back().keys.emplace_back(key);
  }
  co_return {};
}

Task<> Leases::List(Work& work, std::vector<LeaseInfo>* to) const {
  co_await work.ReserveMemory(leases_.size() * kElementMemoryBytes);
  to->reserve(leases_.size());
  for (const Expiry& expiry : expiries_) {
    co_await work.Pause();
    work.CountItem();
    const LeaseRow& row = At(expiry.lease).row;
    to->push_back({.lease = row.lease,
                   .time_to_live = row.time_to_live,
                   .ends = expiry.at,
                   .owner = row.owner});
  }
  co_return {};
}

std::vector<LeaseRow> Leases::Rows() const {
  std::vector<LeaseRow> rows;
  rows.reserve(leases_.size());
  for (const Lease& lease : leases_) rows.push_back(lease.row);
  std::sort(rows.begin(), rows.end(), HasLowerNumber);
  return rows;
}

void Leases::TakeDelta(Index last, Delta& delta) {
  std::sort(removed_.begin(), removed_.end());
  for (const Index number : std::exchange(removed_, {})) {
    delta.removed.push_back(RowIdOf(Table::kLeases, number.value));
  }
  std::vector<LeaseRow> rows;
  for (const LeaseId lease : std::exchange(changed_, {})) {
    Lease* const found = Lookup(lease);
    // The ID may have been granted again since.
    if (found == nullptr || !found->is_changed) continue;
    found->is_changed = false;
    rows.push_back(found->row);
  }
  std::sort(rows.begin(), rows.end(), HasLowerNumber);
  for (const LeaseRow& row : rows) {
    (row.number > delta_number_ ? delta.added : delta.changed).push_back(ToRow(row));
  }
  delta_number_ = last;
}

}  // namespace lockstep::kv
