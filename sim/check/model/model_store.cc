#include "sim/check/model/model_store.h"

#include <algorithm>
#include <iterator>
#include <limits>

#include "absl/algorithm/container.h"
#include "core/kv/format/digest.h"
#include "core/raft/membership.h"

namespace lockstep::sim {
namespace {

using kv::KeyValue;
using kv::SortOrder;
using kv::SortTarget;
using kv::Target;

bool IsWithin(Revision revision, Revision min, Revision max) {
  return revision >= min && (max == Revision() || revision <= max);
}

bool HasBounds(const kv::Range& range) {
  return range.mod_revision_min != Revision() || range.mod_revision_max != Revision() ||
         range.create_revision_min != Revision() || range.create_revision_max != Revision();
}

bool IsLess(const KeyValue& a, const KeyValue& b, SortTarget target) {
  switch (target) {
    case SortTarget::kKey:
      return a.key < b.key;
    case SortTarget::kVersion:
      return a.version < b.version;
    case SortTarget::kCreateRevision:
      return a.create_revision < b.create_revision;
    case SortTarget::kModRevision:
      return a.mod_revision < b.mod_revision;
    case SortTarget::kValue:
      return a.value.view() < b.value.view();
  }
  return false;
}

// Returns the key after `put`. `old` is nullopt also if the same transaction has deleted the key (types.h).
KeyValue AfterPut(const kv::Put& put, const std::optional<KeyValue>& old, Revision revision) {
  KeyValue key_value{.key = put.key,
                     .value = Bytes(put.value),
                     .create_revision = revision,
                     .mod_revision = revision,
                     .version = 1,
                     .lease = put.lease};
  if (old.has_value()) {
    key_value.create_revision = old->create_revision;
    key_value.version = old->version + 1;
    key_value.value = put.keeps_value ? old->value : key_value.value;
    key_value.lease = put.keeps_lease ? old->lease : key_value.lease;
  }
  return key_value;
}

}  // namespace

bool ModelStore::IsIn(const std::string& key, const kv::KeyRange& range) {
  if (range.end.empty()) {
    return key == range.key;
  }
  return key >= range.key && (range.end == kv::kNoEnd || key < range.end);
}

void ModelStore::BeginWith(const kv::Contents& contents, Revision revision) {
  for (const kv::KeyRow& row : contents.keys) {
    next_ = row.id;
    Add(row.key_value.key,
        row.key_value.version == 0 ? std::nullopt : std::optional(row.key_value));
  }
  for (const kv::LeaseRow& row : contents.leases) {
    leases_[row.lease] = {row.time_to_live, row.renewed, row.number, row.owner};
  }
  revision_ = revision;
  keeps_history_ = contents.history.has_value();
  compacted_ = contents.history.value_or(kv::HistoryRow()).compacted;
}

void ModelStore::KeepHistory() {
  if (!std::exchange(keeps_history_, true) && revision_ > Revision{1}) {
    history_start_ = revision_;
    compacted_ = revision_;
  }
}

// ---- Reading

std::optional<KeyValue> ModelStore::Find(const std::string& key) const {
  const auto found = keys_.find(key);
  return found == keys_.end() ? std::nullopt : std::optional(found->second);
}

std::optional<KeyValue> ModelStore::Find(const std::string& key, Revision revision) const {
  const auto found = changes_of_.find(key);
  if (found == changes_of_.end()) {
    return std::nullopt;
  }
  const auto later = std::upper_bound(found->second.begin(), found->second.end(), revision,
                                      [this](Revision wanted, std::size_t position) {
                                        return wanted < changes_[position].id.revision;
                                      });
  return later == found->second.begin() ? std::nullopt : changes_[*std::prev(later)].key_value;
}

ModelStore::Keys ModelStore::At(Revision revision) const {
  Keys keys;
  for (const auto& [key, positions] : changes_of_) {
    if (std::optional<KeyValue> found = Find(key, revision)) {
      keys.emplace(key, *std::move(found));
    }
  }
  return keys;
}

std::span<const ModelStore::Change> ModelStore::ChangesBetween(Revision after,
                                                               Revision last) const {
  const auto above = [this](Revision revision) {
    return std::upper_bound(
        changes_.begin(), changes_.end(), revision,
        [](Revision wanted, const Change& change) { return wanted < change.id.revision; });
  };
  return after < last ? std::span(above(after), above(last)) : std::span<const Change>();
}

std::variant<kv::RangeResult, Reason> ModelStore::Read(const kv::Range& range) const {
  if (range.revision > revision_) {
    return Reason::kFutureRevision;
  }
  if (range.revision != Revision() && !CanRead(range.revision)) {
    return Reason::kCompacted;
  }
  return Select(range, revision_);
}

kv::RangeResult ModelStore::Select(const kv::Range& range, Revision revision) const {
  const Revision at = range.revision == Revision() ? revision : range.revision;
  std::vector<KeyValue> keys;
  for (auto each = changes_of_.lower_bound(range.keys.key);
       each != changes_of_.end() && IsIn(each->first, range.keys); ++each) {
    if (std::optional<KeyValue> found = Find(each->first, at)) {
      keys.push_back(*std::move(found));
    }
  }
  return Arrange(range, std::move(keys));
}

kv::RangeResult ModelStore::Arrange(const kv::Range& range, std::vector<KeyValue> keys) {
  kv::RangeResult result;
  result.count = keys.size();
  if (range.count_only) {
    return result;
  }
  std::erase_if(keys, [&range](const KeyValue& each) {
    return !IsWithin(each.mod_revision, range.mod_revision_min, range.mod_revision_max) ||
           !IsWithin(each.create_revision, range.create_revision_min, range.create_revision_max);
  });
  result.more = range.limit > 0 && keys.size() > range.limit;
  // Without an order or a filter, etcd reads one key beyond the limit and sorts only those.
  if (result.more && range.order == SortOrder::kNone && !HasBounds(range)) {
    keys.resize(range.limit + 1);
  }
  std::stable_sort(keys.begin(), keys.end(), [&range](const KeyValue& a, const KeyValue& b) {
    return range.order == SortOrder::kDescending ? IsLess(b, a, range.target)
                                                 : IsLess(a, b, range.target);
  });
  if (result.more) {
    keys.resize(range.limit);
  }
  if (range.keys_only) {
    for (KeyValue& each : keys) {
      each.value = {};
    }
  }
  result.found = std::move(keys);
  return result;
}

// ---- Transactions

std::uint64_t ModelStore::NumberOf(const std::optional<KeyValue>& found, Target target) {
  if (!found.has_value()) {
    return 0;
  }
  if (target == Target::kVersion) {
    return found->version;
  }
  if (target == Target::kCreateRevision) {
    return found->create_revision.value;
  }
  return target == Target::kLease ? found->lease.value : found->mod_revision.value;
}

bool ModelStore::Holds(const kv::Condition& condition, const std::optional<KeyValue>& found) {
  int order = 0;
  if (condition.target == Target::kValue) {
    if (!found.has_value()) {
      return false;
    }
    order = found->value.view().compare(condition.value);
  } else {
    const std::uint64_t number = NumberOf(found, condition.target);
    order = number < condition.number ? -1 : number > condition.number ? 1 : 0;
    const bool signs_differ = (number ^ condition.number) >> 63 != 0;
    if (signs_differ && condition.target == Target::kLease) {
      order = -order;
    }
  }
  switch (condition.comparison) {
    case kv::Comparison::kEqual:
      return order == 0;
    case kv::Comparison::kNotEqual:
      return order != 0;
    case kv::Comparison::kLess:
      return order < 0;
    case kv::Comparison::kGreater:
      return order > 0;
  }
  return false;
}

bool ModelStore::Succeeds(const kv::Transaction& transaction, Revision revision) const {
  return absl::c_all_of(transaction.conditions, [&](const kv::Condition& condition) {
    const std::vector<KeyValue> found =
        Select(kv::Range{.keys = {condition.key, condition.end}}, revision).found;
    const auto holds = [&](const std::optional<KeyValue>& key) { return Holds(condition, key); };
    return found.empty() ? holds(std::nullopt) : absl::c_all_of(found, holds);
  });
}

kv::TransactionResult ModelStore::Select(const kv::Transaction& transaction,
                                         Revision revision) const {
  kv::TransactionResult result;
  result.revision = revision;
  result.succeeded = Succeeds(transaction, revision);
  for (const kv::Operation& each : result.succeeded ? transaction.then : transaction.otherwise) {
    if (const auto* get = std::get_if<kv::Get>(&each)) {
      result.results.emplace_back(kv::GetResult{Find(get->key, revision)});
    } else if (const auto* range = std::get_if<kv::Range>(&each)) {
      result.results.emplace_back(Select(*range, revision));
    } else {
      result.results.emplace_back(
          kv::NestedResult{{Select(std::get<kv::Nested>(each).transaction.front(), revision)}});
    }
  }
  return result;
}

void ModelStore::Flatten(const kv::Transaction& transaction, Operations& operations) const {
  for (const kv::Operation& each :
       Succeeds(transaction) ? transaction.then : transaction.otherwise) {
    if (const auto* nested = std::get_if<kv::Nested>(&each)) {
      Flatten(nested->transaction.front(), operations);
    } else {
      operations.push_back(&each);
    }
  }
}

std::uint64_t ModelStore::EstimateReply(const Operations& operations, bool selects) const {
  std::uint64_t bytes = 0;
  std::uint64_t written = 0;
  std::map<std::string, std::uint64_t> named;  // the size of each value so far
  const auto add_range = [&](kv::Range range) {
    if (!selects) {
      const bool needs_all = range.order != SortOrder::kNone || HasBounds(range);
      range = {.keys = range.keys,
               .revision = range.revision,
               .limit = needs_all ? 0 : range.limit,
               .keys_only = range.keys_only,
               .count_only = range.count_only};
      bytes += written;
    }
    for (const KeyValue& each : Select(range, revision_).found) {
      bytes += each.key.size() + each.value.size();
    }
    for (const auto& [key, value_bytes] : named) {
      if (selects && !range.count_only && IsIn(key, range.keys)) {
        bytes += key.size() + (range.keys_only ? 0 : value_bytes);
      }
    }
  };
  const auto add_key = [&](const std::string& key, bool is_returned,
                           std::optional<std::uint64_t> new_bytes) {
    const std::optional<KeyValue> found = Find(key);
    std::uint64_t& value_bytes =
        named.emplace(key, found.has_value() ? found->value.size() : 0).first->second;
    bytes += is_returned ? key.size() + value_bytes : 0;
    if (new_bytes.has_value()) {
      value_bytes = *new_bytes;
      written += key.size() + value_bytes;
    }
  };
  for (const kv::Operation* each : operations) {
    if (const auto* get = std::get_if<kv::Get>(each)) {
      add_key(get->key, true, std::nullopt);
    } else if (const auto* put = std::get_if<kv::Put>(each)) {
      add_key(put->key, !put->without_previous,
              put->keeps_value ? std::nullopt : std::optional<std::uint64_t>(put->value.size()));
    } else if (const auto* removal = std::get_if<kv::Delete>(each)) {
      add_key(removal->key, true, 0);
    } else if (const auto* range = std::get_if<kv::Range>(each)) {
      add_range(*range);
    } else if (const auto& removals = std::get<kv::DeleteRange>(*each);
               !removals.without_previous) {
      add_range({.keys = removals.keys});
    }
  }
  return bytes;
}

std::optional<Reason> ModelStore::Refuses(const Operations& operations) const {
  for (const kv::Operation* each : operations) {
    if (const auto* range = std::get_if<kv::Range>(each)) {
      const auto read = Read(*range);
      if (const auto* refusal = std::get_if<Reason>(&read)) {
        return *refusal;
      }
    } else if (const auto* put = std::get_if<kv::Put>(each)) {
      if (put->lease != LeaseId() && !leases_.contains(put->lease)) {
        return Reason::kLeaseNotFound;
      }
      if ((put->keeps_value || put->keeps_lease) && !keys_.contains(put->key)) {
        return Reason::kKeyNotFound;
      }
    }
  }
  const bool reply_fits = !bounds_replies() ||
                          EstimateReply(operations, false) <= reply_bytes_max_ ||
                          EstimateReply(operations, true) <= reply_bytes_max_;
  return reply_fits ? std::nullopt : std::optional(Reason::kReplyTooLarge);
}

kv::CommandResult ModelStore::Execute(const kv::Transaction& transaction) {
  Operations operations;
  Flatten(transaction, operations);
  if (const std::optional<Reason> error = Refuses(operations)) {
    return *error;
  }
  Begin();
  kv::TransactionResult result = Perform(transaction);
  End();
  return result;
}

void ModelStore::Add(const std::string& key, std::optional<KeyValue> key_value) {
  if (const auto before = keys_.find(key); before != keys_.end()) {
    keys_of_[before->second.lease].erase(key);
  }
  if (key_value.has_value()) {
    keys_[key] = *key_value;
    keys_of_[key_value->lease].insert(key);
  } else {
    keys_.erase(key);
  }
  changes_of_[key].push_back(changes_.size());
  changes_.push_back({next_, key, std::move(key_value)});
  ++next_.sub;
}

void ModelStore::Replicate(Revision revision, const std::string& key,
                           std::optional<KeyValue> key_value) {
  if (std::exchange(revision_, revision) != revision) {
    next_ = {revision, 0};
  }
  Add(key, std::move(key_value));
}

void ModelStore::Erase(const std::string& key) {
  if (keys_.contains(key)) {
    Begin();
    Add(key, std::nullopt);
    changes_.back().is_erasure = true;
  }
}

bool ModelStore::MayErase(const std::string& key) const {
  const auto found = changes_of_.find(key);
  const Change* const last = found == changes_of_.end() ? nullptr : &changes_[found->second.back()];
  return last == nullptr || last->is_erasure || last->id.revision <= compacted_;
}

void ModelStore::End() {
  if (next_.sub > 0) {
    revision_ = next_.revision;
  }
}

kv::TransactionResult ModelStore::Perform(const kv::Transaction& transaction) {
  kv::TransactionResult result;
  result.succeeded = Succeeds(transaction);
  for (const kv::Operation& each : result.succeeded ? transaction.then : transaction.otherwise) {
    result.results.push_back(Perform(each));
  }
  result.revision = next_.sub > 0 ? next_.revision : revision_;
  return result;
}

kv::OperationResult ModelStore::Perform(const kv::Operation& operation) {
  if (const auto* get = std::get_if<kv::Get>(&operation)) {
    return kv::GetResult{Find(get->key)};
  }
  if (const auto* range = std::get_if<kv::Range>(&operation)) {
    // A range sees the transaction's earlier changes, which belong to the next revision.
    return Select(*range, next_.revision);
  }
  if (const auto* put = std::get_if<kv::Put>(&operation)) {
    const std::optional<KeyValue> old = Find(put->key);
    Add(put->key, AfterPut(*put, old, next_.revision));
    return kv::PutResult{put->without_previous ? std::nullopt : old};
  }
  if (const auto* removal = std::get_if<kv::Delete>(&operation)) {
    const std::optional<KeyValue> old = Find(removal->key);
    if (old.has_value()) {
      Add(removal->key, std::nullopt);
    }
    return kv::DeleteResult{old};
  }
  if (const auto* removals = std::get_if<kv::DeleteRange>(&operation)) {
    const std::vector<KeyValue> old =
        Select(kv::Range{.keys = removals->keys}, next_.revision).found;
    for (const KeyValue& each : old) {
      Add(each.key, std::nullopt);
    }
    return kv::DeleteRangeResult{
        .deleted = old.size(),
        .previous = removals->without_previous ? std::vector<KeyValue>() : old};
  }
  return kv::NestedResult{{Perform(std::get<kv::Nested>(operation).transaction.front())}};
}

// ---- History and leases

kv::CommandResult ModelStore::Execute(const kv::Compact& command) {
  if (command.advances && command.revision <= kv::kAdvanceRevisionMax) {
    revision_ = std::max(revision_, command.revision);
    compacted_ = std::max(compacted_, command.revision);
    return kv::Compacted{revision_};
  }
  if (command.revision > revision_) {
    return Reason::kFutureRevision;
  }
  const bool is_first = command.revision == Revision() && compacted_ == Revision();
  if (!is_first && command.revision <= compacted_) {
    return Reason::kCompacted;
  }
  compacted_ = command.revision;
  return kv::Compacted{revision_};
}

kv::CommandResult ModelStore::Execute(const kv::GrantLease& command, Index index, ClusterTime now) {
  LeaseId lease = command.lease;
  if (lease == LeaseId()) {
    // Any free ID is valid, but the model must choose the same one as the replicas.
    kv::Hasher hasher(index.value + number_offset);
    do {
      lease = {hasher.Number(now.value).Finish() & std::numeric_limits<std::int64_t>::max()};
    } while (lease == LeaseId() || leases_.count(lease) != 0);
  }
  if (!leases_.emplace(lease, Lease{command.time_to_live, now, index, command.owner}).second) {
    return Reason::kLeaseExists;
  }
  return kv::LeaseGranted{lease, command.time_to_live, revision_};
}

kv::CommandResult ModelStore::Execute(const kv::RevokeLease& command) {
  if (leases_.count(command.lease) == 0) {
    return Reason::kLeaseNotFound;
  }
  DeleteLease(command.lease);
  return kv::LeaseRevoked{revision_};
}

kv::CommandResult ModelStore::Execute(const kv::RenewLease& command, Index index, ClusterTime now) {
  const auto found = leases_.find(command.lease);
  if (found == leases_.end()) {
    return Reason::kLeaseNotFound;
  }
  found->second.renewed = now;
  found->second.entry = index;
  return kv::LeaseRenewed{found->second.time_to_live, revision_};
}

kv::CommandResult ModelStore::Execute(const kv::RecordRenewals& command, ClusterTime now) {
  for (const auto& [id, time] : command.renewals) {
    if (const auto found = leases_.find(id); found != leases_.end()) {
      found->second.renewed = std::clamp(time, found->second.renewed, now);
    }
  }
  return kv::LeaseRenewed{Duration(), revision_};
}

ClusterTime ModelStore::ExpiryOf(const Lease& lease) {
  return {lease.renewed.value + static_cast<std::uint64_t>(lease.time_to_live.ns)};
}

std::string ModelStore::FirstKeyOf(LeaseId lease) const {
  const auto found = keys_of_.find(lease);
  return found == keys_of_.end() || found->second.empty() ? "" : *found->second.begin();
}

std::vector<std::string> ModelStore::KeysOf(LeaseId lease) const {
  const auto found = keys_of_.find(lease);
  return found == keys_of_.end() ? std::vector<std::string>()
                                 : std::vector(found->second.begin(), found->second.end());
}

void ModelStore::DeleteLease(LeaseId lease) {
  Begin();
  for (const std::string& key : KeysOf(lease)) {
    Add(key, std::nullopt);
  }
  End();
  leases_.erase(lease);
}

std::vector<std::pair<LeaseId, ModelStore::Lease>> ModelStore::ExpireLeases(
    const std::vector<LeaseId>& candidates, ClusterTime now) {
  std::vector<std::pair<LeaseId, Lease>> expired;
  for (const LeaseId lease : candidates) {
    if (leases_.contains(lease) && ExpiryOf(leases_.at(lease)) <= now) {
      expired.emplace_back(lease, leases_.at(lease));
      DeleteLease(lease);
    }
  }
  return expired;
}

}  // namespace lockstep::sim
