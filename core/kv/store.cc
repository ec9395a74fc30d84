#include "core/kv/store.h"

#include <algorithm>
#include <map>
#include <utility>

#include "core/assert.h"
#include "core/kv/codec.h"
#include "core/kv/digest.h"
#include "core/kv/selection.h"
#include "core/raft/membership.h"

namespace lockstep::kv {
namespace {

template <class T>
bool Compare(const T& actual, Comparison comparison, const T& expected) {
  switch (comparison) {
    case Comparison::kEqual:
      return actual == expected;
    case Comparison::kNotEqual:
      return actual != expected;
    case Comparison::kLess:
      return actual < expected;
    case Comparison::kGreater:
      return actual > expected;
  }
  CORE_ASSERT(false);
}

// `version` is null for an absent key.
bool Compare(const Version* version, const ConditionView& condition, std::uint32_t rules) {
  std::uint64_t actual = 0;
  switch (condition.target) {
    case Target::kValue:
      return version != nullptr &&
             Compare(version->value().view(), condition.comparison, condition.value);
    case Target::kVersion:
      actual = version == nullptr ? 0 : version->version();
      break;
    case Target::kCreateRevision:
      actual = version == nullptr ? 0 : version->create_revision().value;
      break;
    case Target::kModRevision:
      actual = version == nullptr ? 0 : version->revision().value;
      break;
    case Target::kLease:
      actual = version == nullptr ? 0 : version->lease().value;
      if (rules >= raft::kRulesWithSignedLeases) {
        return Compare(static_cast<std::int64_t>(actual), condition.comparison,
                       static_cast<std::int64_t>(condition.number));
      }
      break;
  }
  return Compare(actual, condition.comparison, condition.number);
}

KeyRange RangeOf(const OperationView& operation) {
  return {std::string(operation.key), std::string(operation.end)};
}

}  // namespace

RowId Store::Changes::Next() {
  if (splits && sub > kRowSubMax) {
    revision = revision.Next();
    sub = 0;
  }
  ++count;
  return {revision, sub++};
}

Store::Changes Store::BeginChanges() const {
  const RowId first = history_.FirstIdOf(revision_.Next());
  return {.revision = first.revision,
          .sub = first.sub,
          .splits = rules_ < raft::kRulesWithLargeRevisions};
}

std::optional<Store> Store::FromRows(const Summary& summary, std::size_t keys, const NextRow& next,
                                     const Contents& others, std::string* error) {
  if (summary.revision < Revision{1}) {
    *error = "the revision is 0";
    return std::nullopt;
  }
  std::optional<History> history =
      History::FromRows(summary.revision, others.history, keys, next, error);
  if (!history.has_value()) return std::nullopt;
  std::optional<Leases> leases = Leases::FromRows(summary, others.leases, error);
  if (!leases.has_value()) return std::nullopt;

  Store store;
  store.revision_ = summary.revision;
  store.history_ = *std::move(history);
  store.leases_ = *std::move(leases);
  store.stored_history_ = others.history;
  bool has_all_leases = true;
  store.history_.Walk({{}, std::string(kNoEnd)}, {}, [&](const Version& version) {
    const LeaseId lease = version.lease();
    if (lease == LeaseId()) return true;
    has_all_leases = store.leases_.Holds(lease);
    if (has_all_leases) store.leases_.Attach(lease, version.key->key());
    return has_all_leases;
  });
  if (!has_all_leases) {
    *error = "a key hangs on a lease that is not there";
    return std::nullopt;
  }
  return store;
}

void Store::Expect(TransactionView& transaction) const {
  for (OperationView& operation : transaction.then) {
    operation.hash = History::HashOf(operation.key);
    history_.Expect(operation.hash);
  }
}

void Store::ExpectKeys(const TransactionView& transaction) const {
  for (const OperationView& operation : transaction.then) history_.ExpectKey(operation.hash);
}

void Store::ExpectVersions(const TransactionView& transaction) const {
  for (const OperationView& operation : transaction.then) history_.ExpectVersion(operation.hash);
}

// ---- Whether a transaction can be executed, and which way it takes

Store::Path Store::PathOf(const TransactionView& transaction) const {
  Path path;
  AddPath(transaction, path);
  return path;
}

// All conditions see the state before the whole transaction.
void Store::AddPath(const TransactionView& transaction, Path& path) const {
  const bool holds = Succeeds(transaction);
  path.push_back(holds);
  if (transaction.nested.empty()) return;
  for (const OperationView& operation : holds ? transaction.then : transaction.otherwise) {
    if (operation.kind == OperationView::Kind::kNested) {
      AddPath(transaction.nested[operation.more], path);
    }
  }
}

bool Store::Succeeds(const TransactionView& transaction) const {
  return std::all_of(transaction.conditions.begin(), transaction.conditions.end(),
                     [this](const ConditionView& condition) { return Holds(condition); });
}

bool Store::Holds(const ConditionView& condition) const {
  if (condition.end.empty()) return Compare(history_.Find(condition.key), condition, rules_);
  bool is_empty = true;
  bool holds = true;
  history_.Walk({std::string(condition.key), std::string(condition.end)}, {},
                [&](const Version& version) {
                  is_empty = false;
                  holds = Compare(&version, condition, rules_);
                  return holds;
                });
  return is_empty ? Compare(nullptr, condition, rules_) : holds;
}

std::optional<CommandError> Store::Refuses(const TransactionView& transaction) const {
  if (!transaction.is_plain) {
    const Path path = PathOf(transaction);
    auto next = path.begin();
    if (const auto error = Refuses(transaction, next)) return error;
  }
  return ReplyFits(transaction) ? std::nullopt : std::optional(CommandError::kReplyTooLarge);
}

std::optional<CommandError> Store::Refuses(const TransactionView& transaction,
                                           Path::const_iterator& path) const {
  using Kind = OperationView::Kind;
  for (const OperationView& operation : *path++ ? transaction.then : transaction.otherwise) {
    std::optional<CommandError> error;
    if (operation.kind == Kind::kNested) {
      error = Refuses(transaction.nested[operation.more], path);
    } else if (operation.kind == Kind::kRange) {
      error = Refuses(transaction.ranges[operation.more]);
    } else if (operation.lease != LeaseId() && !leases_.Holds(operation.lease)) {
      error = CommandError::kLeaseNotFound;
    } else if ((operation.keeps_value || operation.keeps_lease) &&
               history_.Find(operation.key) == nullptr) {
      error = CommandError::kKeyNotFound;
    }
    if (error.has_value()) return error;
  }
  return std::nullopt;
}

std::optional<CommandError> Store::Refuses(const Range& range) const {
  if (range.revision > revision_) return CommandError::kFutureRevision;
  if (range.revision == Revision() || range.revision == revision_ ||
      history_.CanRead(range.revision)) {
    return std::nullopt;
  }
  return CommandError::kCompacted;
}

// Operations see those before them: what they have put and deleted so far is followed, by its size.
bool Store::ReplyFits(const TransactionView& transaction) const {
  // A key and its value came in one command.
  const std::size_t always_fit = reply_bytes_max_ / kCommandBytesMax;
  if (transaction.is_plain &&
      std::max(transaction.then.size(), transaction.otherwise.size()) <= always_fit) {
    return true;
  }
  const Path path = PathOf(transaction);
  const auto fits = [&](bool selects) {
    auto next = path.begin();
    ReplySize size{.selects = selects};
    AddReplySize(transaction, next, size);
    return size.bytes <= reply_bytes_max_;
  };
  return fits(false) || (rules_ >= raft::kRulesWithSelectedSize && fits(true));
}

void Store::AddReplySize(const TransactionView& transaction, Path::const_iterator& path,
                         ReplySize& size) const {
  using Kind = OperationView::Kind;
  for (const OperationView& operation : *path++ ? transaction.then : transaction.otherwise) {
    if (size.bytes > reply_bytes_max_) return;
    if (operation.kind == Kind::kNested) {
      AddReplySize(transaction.nested[operation.more], path, size);
      continue;
    }
    if (operation.kind == Kind::kRange || operation.kind == Kind::kDeleteRange) {
      if (operation.without_previous) continue;
      const Range range = operation.kind == Kind::kRange ? transaction.ranges[operation.more]
                                                         : Range{RangeOf(operation)};
      size.bytes += size.selects ? SelectedSizeOf(range, size) : size.put + SizeOf(range);
      continue;
    }
    const auto [value, is_first] = size.values.emplace(operation.key, 0);
    if (is_first) {
      const Version* const found = history_.Find(operation.key);
      value->second = found == nullptr ? 0 : found->value_size();
    }
    if (!operation.without_previous) size.bytes += operation.key.size() + value->second;
    if (operation.kind == Kind::kGet || operation.keeps_value) continue;
    value->second = operation.value.size();
    size.put += operation.key.size() + operation.value.size();
  }
}

// At least what a range would give before the transaction.
std::uint64_t Store::SizeOf(const Range& range) const {
  if (range.count_only) return 0;
  std::uint64_t left = range.limit == 0 || NeedsAll(range) ? history_.size() : range.limit;
  std::uint64_t bytes = 0;
  history_.Walk(range.keys, range.revision, [&](const Version& version) {
    bytes += version.key->key().size() + (range.keys_only ? 0 : version.value_size());
    return --left > 0 && bytes <= reply_bytes_max_;
  });
  return bytes;
}

// What a range returns before the transaction, and the keys in it that earlier operations have named.
std::uint64_t Store::SelectedSizeOf(const Range& range, const ReplySize& before) const {
  if (range.count_only) return 0;
  std::uint64_t bytes = 0;
  bool more = false;
  for (const Version* version :
       Choose(history_, range, history_.Count(range.keys, range.revision), more)) {
    bytes += version->key->key().size() + (range.keys_only ? 0 : version->value_size());
  }
  const auto& [first, end] = range.keys;
  for (auto named = before.values.lower_bound(first); named != before.values.end(); ++named) {
    const auto& [key, value_bytes] = *named;
    if (end.empty() ? key != first : end != kNoEnd && key >= end) break;
    bytes += key.size() + (range.keys_only ? 0 : value_bytes);
  }
  return bytes;
}

// ---- Executing

TransactionResult Store::Execute(const TransactionView& transaction, bool wants_results) {
  const Path path = PathOf(transaction);
  auto next = path.begin();
  Changes changes = BeginChanges();
  TransactionResult result = Execute(transaction, wants_results, next, changes);
  if (changes.count > 0) revision_ = changes.revision;
  result.revision = revision_;
  return result;
}

TransactionResult Store::Execute(const TransactionView& transaction, bool wants_results,
                                 Path::const_iterator& path, Changes& changes) {
  TransactionResult result;
  result.succeeded = *path++;
  const auto& branch = result.succeeded ? transaction.then : transaction.otherwise;
  if (wants_results) result.results.reserve(branch.size());
  for (const OperationView& operation : branch) {
    Execute(operation, transaction, path, changes,
            wants_results ? &result.results.emplace_back() : nullptr);
  }
  result.revision = changes.count > 0 ? changes.revision : revision_;
  return result;
}

// `result` may be null: what there was before costs time.
void Store::Execute(const OperationView& operation, const TransactionView& transaction,
                    Path::const_iterator& path, Changes& changes, OperationResult* result) {
  switch (operation.kind) {
    case OperationView::Kind::kGet:
      if (result != nullptr) *result = GetResult{Find(operation.key)};
      return;
    case OperationView::Kind::kPut: {
      PutResult* const put = result == nullptr ? nullptr : &result->emplace<PutResult>();
      Put(operation, transaction.source, changes, operation.without_previous ? nullptr : put);
      return;
    }
    case OperationView::Kind::kDelete: {
      const History::Place at{operation.key, operation.hash};
      const Version* const found = history_.Find(at);
      DeleteResult* const removal = result == nullptr ? nullptr : &result->emplace<DeleteResult>();
      if (found == nullptr) return;
      if (removal != nullptr) removal->previous = found->ToKeyValue();
      Delete(*found, at, changes);
      return;
    }
    case OperationView::Kind::kRange:
      if (result != nullptr) *result = Select(transaction.ranges[operation.more]);
      return;
    case OperationView::Kind::kDeleteRange: {
      const bool wants_previous = result != nullptr && !operation.without_previous;
      DeleteRangeResult removal = Delete(RangeOf(operation), wants_previous, changes);
      if (result != nullptr) *result = std::move(removal);
      return;
    }
    case OperationView::Kind::kNested: {
      TransactionResult nested =
          Execute(transaction.nested[operation.more], result != nullptr, path, changes);
      if (result != nullptr) *result = NestedResult{{std::move(nested)}};
      return;
    }
  }
}

void Store::Put(const OperationView& put, const Bytes* source, Changes& changes,
                PutResult* result) {
  const History::Place at{put.key, put.hash};
  const bool needs_before =
      result != nullptr || leases_.size() > 0 || put.keeps_value || put.keeps_lease;
  const Version* const before = needs_before ? history_.Find(at) : nullptr;
  if (result != nullptr && before != nullptr) result->previous = before->ToKeyValue();
  // A key that is to keep something was there before the transaction, which may have deleted it since.
  const LeaseId old_lease = before == nullptr ? LeaseId() : before->lease();
  const LeaseId lease = put.keeps_lease ? old_lease : put.lease;
  const bool keeps_value = put.keeps_value && before != nullptr;

  if (keeps_value) kept_value_bytes_ += before->value_size();
  const Version* const now =
      history_.Put(at, changes.Next(), keeps_value ? before->value().view() : put.value,
                   keeps_value ? &before->value() : source, lease);
  if (lease == old_lease) return;
  if (old_lease != LeaseId()) leases_.Detach(old_lease, now->key->key());
  if (lease != LeaseId()) leases_.Attach(lease, now->key->key());
}

void Store::Delete(const Version& version, const History::Place& at, Changes& changes) {
  if (const LeaseId lease = version.lease(); lease != LeaseId()) {
    leases_.Detach(lease, version.key->key());
  }
  history_.Delete(at, changes.Next());
}

DeleteRangeResult Store::Delete(const KeyRange& keys, bool wants_previous, Changes& changes) {
  DeleteRangeResult result;
  std::vector<std::string> found;  // a delete may free the key itself
  history_.Walk(keys, {}, [&](const Version& version) {
    if (wants_previous) result.previous.push_back(version.ToKeyValue());
    found.emplace_back(version.key->key());
    return true;
  });
  for (const std::string& key : found) Delete(*history_.Find(key), {key}, changes);
  result.deleted = found.size();
  return result;
}

CommandResult Store::Execute(const Compact& command) {
  if (command.advances && command.revision <= kAdvanceRevisionMax) {
    if (command.revision <= history_.compacted()) return Compacted{revision_};
    revision_ = std::max(revision_, command.revision);
  }
  if (command.revision > revision_) return CommandError::kFutureRevision;
  const bool is_first = command.revision == Revision() && history_.compacted() == Revision();
  if (!is_first) {
    if (command.revision <= history_.compacted()) return CommandError::kCompacted;
    if (history_.keeps_history()) {
      history_.Compact(command.revision);
    } else {
      KeepHistory();  // release 0.2 recovered data of 0.1 without a history, and aborted here
    }
  }
  return Compacted{revision_};
}

// ---- Leases

CommandResult Store::Execute(const GrantLease& command, Index number, ClusterTime now) {
  const std::optional<LeaseId> lease = leases_.Grant(number, command, now);
  if (!lease.has_value()) return CommandError::kLeaseExists;
  return LeaseGranted{*lease, command.time_to_live, revision_};
}

CommandResult Store::Execute(const RevokeLease& command) {
  if (!leases_.Holds(command.lease)) return CommandError::kLeaseNotFound;
  End(command.lease);
  return LeaseRevoked{revision_};
}

CommandResult Store::Execute(const RenewLease& command, ClusterTime now) {
  if (!leases_.Renew(command.lease, now)) return CommandError::kLeaseNotFound;
  return LeaseRenewed{leases_.Find(command.lease)->time_to_live, revision_};
}

void Store::EndLeases(ClusterTime now) {
  while (const std::optional<LeaseId> lease = leases_.Due(now)) End(*lease);
}

void Store::End(LeaseId lease) {
  Changes changes = BeginChanges();
  while (!leases_.KeysOf(lease).empty()) {
    const std::string key(*leases_.KeysOf(lease).begin());
    Delete(*history_.Find(key), {key}, changes);
  }
  if (changes.count > 0) revision_ = changes.revision;
  leases_.End(lease);
}

// ---- Reading

std::optional<KeyValue> Store::Find(std::string_view key) const {
  const Version* const found = history_.Find(key);
  return found == nullptr ? std::nullopt : std::optional(found->ToKeyValue());
}

std::variant<RangeResult, CommandError> Store::Read(const Range& range) const {
  if (const std::optional<CommandError> error = Refuses(range)) return *error;
  return Select(range);
}

std::variant<TransactionResult, CommandError> Store::Read(const Transaction& transaction) const {
  const TransactionView view(transaction);
  CORE_ASSERT(!CanWrite(view));
  if (const std::optional<CommandError> error = Refuses(view)) return *error;
  return const_cast<Store*>(this)->Execute(view);  // which changes nothing
}

RangeResult Store::Select(const Range& range) const {
  RangeResult result;
  result.count = history_.Count(range.keys, range.revision);
  if (range.count_only) return result;

  const std::vector<const Version*> chosen = Choose(history_, range, result.count, result.more);
  result.found.reserve(chosen.size());
  for (const Version* version : chosen) {
    result.found.push_back(version->ToKeyValue(!range.keys_only));
  }
  return result;
}

// ---- Rows

void Store::TakeOthersDelta(Index last, Delta& delta) {
  const std::optional<HistoryRow> history = history_.Kept();
  if (history.has_value() && history != stored_history_) {
    (stored_history_.has_value() ? delta.changed : delta.added).push_back(ToRow(*history));
    stored_history_ = history;
  }
  leases_.TakeDelta(last, delta);
}

std::uint64_t Store::digest() const {
  const std::optional<HistoryRow> history = history_.Kept();
  return history_.digest() + leases_.digest() + (history.has_value() ? DigestOf(*history) : 0);
}

}  // namespace lockstep::kv
