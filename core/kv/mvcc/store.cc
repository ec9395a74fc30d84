#include "core/kv/mvcc/store.h"

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "core/assert.h"
#include "core/kv/codec.h"
#include "core/kv/format/digest.h"
#include "core/kv/mvcc/selection.h"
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

// Only an entry, which has no revision to read at, is bound to the rules of its time.
bool HasSignedLeases(const Rules& rules, Revision read_at) {
  return rules.has_signed_leases || read_at != Revision();
}

// `version` is null for an absent key.
bool Compare(const Version* version, const ConditionView& condition, bool has_signed_leases) {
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
      if (has_signed_leases) {
        return Compare(static_cast<std::int64_t>(actual), condition.comparison,
                       static_cast<std::int64_t>(condition.number));
      }
      break;
  }
  return Compare(actual, condition.comparison, condition.number);
}

// What a put or a delete costs beyond finding its key.
constexpr std::uint64_t kChangeUnits = 3;

// Returns whether the operation counts. A read is executed only for a client that awaits its result.
bool CountOperation(OperationView::Kind kind, bool is_awaited, OperationCounts& counts) {
  using enum OperationView::Kind;
  if (kind == kPut) {
    ++counts.puts;
  } else if (kind == kDelete || kind == kDeleteRange) {
    ++counts.deletes;
  } else if (kind != kNested && is_awaited) {
    ++counts.ranges;
  } else {
    return false;
  }
  return true;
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
  return {.revision = first.revision, .sub = first.sub, .splits = !rules_.has_large_revisions};
}

std::optional<Store> Store::FromRows(const Summary& summary, const NextRow& next,
                                     const Contents& others, std::string* error) {
  if (summary.revision < Revision{1}) {
    *error = "the revision is 0";
    return std::nullopt;
  }
  std::optional<History> history = History::FromRows(summary.revision, others.history, next, error);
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
    *error = "a key is attached to a lease that does not exist";
    return std::nullopt;
  }
  return store;
}

void Store::Expect(TransactionView& transaction) const {
  for (OperationView& operation : transaction.then) {
    operation.hash = History::HashOf(operation.key);
    history_.PrefetchBucket(operation.hash);
  }
}

void Store::ExpectKeys(const TransactionView& transaction) const {
  for (const OperationView& operation : transaction.then) history_.PrefetchKey(operation.hash);
}

void Store::ExpectVersions(const TransactionView& transaction) const {
  for (const OperationView& operation : transaction.then) history_.PrefetchVersion(operation.hash);
}

// ---- Whether a transaction can be executed, and which way it takes

// All conditions see the state before the whole transaction.
Task<> Store::AddPath(const TransactionView& transaction, Path& path, Work& work) const {
  bool holds = true;
  for (const ConditionView& condition : transaction.conditions) {
    work.Spend(1);
    holds = co_await Holds(condition, work);
    if (!holds) break;
  }
  path.push_back(holds);
  if (transaction.nested.empty()) co_return {};
  for (const OperationView& operation : holds ? transaction.then : transaction.otherwise) {
    if (operation.kind == OperationView::Kind::kNested) {
      co_await work.Pause();
      co_await AddPath(transaction.nested[operation.index], path, work);
    }
  }
  co_return {};
}

std::optional<bool> Store::HoldsNow(const ConditionView& condition, Revision revision) const {
  const Version* const version = history_.FindAt(condition.key, revision);
  if (condition.target == Target::kValue && version != nullptr &&
      (!version->has_value() || version->is_compressed())) {
    return std::nullopt;
  }
  return Compare(version, condition, HasSignedLeases(rules_, revision));
}

Task<bool> Store::Holds(const ConditionView& condition, Work& work) const {
  const std::optional<bool> holds =
      condition.end.empty() ? HoldsNow(condition, work.revision()) : std::nullopt;
  return holds.has_value() ? Task<bool>(*holds) : HoldsForAll(condition, work);
}

// Values that are only on disk are loaded and compared some at a time.
Task<bool> Store::HoldsForAll(const ConditionView& condition, Work& work) const {
  constexpr std::uint64_t kLoadsAtOnce = 4;
  const bool has_signed_leases = HasSignedLeases(rules_, work.revision());
  bool is_empty = true;
  bool holds = true;
  std::deque<Bytes> loaded;
  std::optional<std::string> next(condition.key);
  const auto compare = [&](const Version& version) {
    is_empty = false;
    if (condition.target != Target::kValue || version.has_value()) {
      const bool decompresses = condition.target == Target::kValue && version.is_compressed();
      work.SpendBytes(decompresses ? version.value_size() : condition.value.size());
      holds = Compare(&version, condition, has_signed_leases);
    } else if (work.missing_bytes() / kLoadsAtOnce < work.load_bytes() || loaded.empty()) {
      work.FetchValue(version, &loaded.emplace_back());
    } else {
      next = version.key->key();
    }
    return holds && !next.has_value();
  };
  while (holds && next.has_value()) {
    const std::string from = *std::exchange(next, std::nullopt);
    co_await history_.Walk(from, condition.end, work.revision(), work, compare);
    const std::uint64_t bytes = work.missing_bytes();
    work.Hold(bytes);
    co_await work.Load();
    for (; !loaded.empty(); loaded.pop_front()) {
      co_await work.Pause();
      work.CountItem();
      holds = holds && Compare(loaded.front().view(), condition.comparison, condition.value);
    }
    work.Release(bytes);
  }
  co_return is_empty ? Compare(nullptr, condition, has_signed_leases) : holds;
}

std::optional<Reason> Store::Refuses(const TransactionView& transaction, Path::const_iterator& path,
                                     Revision now) const {
  using Kind = OperationView::Kind;
  for (const OperationView& operation : *path++ ? transaction.then : transaction.otherwise) {
    std::optional<Reason> error;
    if (operation.kind == Kind::kNested) {
      error = Refuses(transaction.nested[operation.index], path, now);
    } else if (operation.kind == Kind::kRange) {
      error = Refuses(transaction.ranges[operation.index], now);
    } else if (operation.lease != LeaseId() && !leases_.Holds(operation.lease)) {
      error = Reason::kLeaseNotFound;
    } else if ((operation.keeps_value || operation.keeps_lease) &&
               history_.Find(operation.key) == nullptr) {
      error = Reason::kKeyNotFound;
    }
    if (error.has_value()) return error;
  }
  return std::nullopt;
}

std::optional<Reason> Store::Refuses(const Range& range, Revision now) const {
  if (now == Revision()) now = revision_;
  if (range.revision > now) return Reason::kFutureRevision;
  if (range.revision == Revision() || range.revision == now || history_.CanRead(range.revision)) {
    return std::nullopt;
  }
  return Reason::kCompacted;
}

bool Store::ReplyAlwaysFits(const TransactionView& transaction) const {
  // A key and its value came in one command.
  const std::size_t always_fit = reply_bytes_max_ / kCommandBytesMax;
  const std::size_t operations = std::max(transaction.then.size(), transaction.otherwise.size());
  if (transaction.is_plain) return operations <= always_fit;
  // AddReplySize() counts all that was put for each range, too.
  const auto has_no_end = [](const OperationView& operation) { return operation.end.empty(); };
  return operations <= always_fit / 2 && transaction.nested.empty() &&
         std::all_of(transaction.then.begin(), transaction.then.end(), has_no_end) &&
         std::all_of(transaction.otherwise.begin(), transaction.otherwise.end(), has_no_end) &&
         std::all_of(transaction.ranges.begin(), transaction.ranges.end(),
                     [](const Range& range) { return range.keys.end.empty(); });
}

// Operations see those before them: what they have put and deleted so far is followed, by its size.
Task<bool> Store::ReplyFits(const TransactionView& transaction, const Path& path,
                            Work& work) const {
  const bool may_select = rules_.counts_selected_keys;
  ReplySize size;
  Path::const_iterator next = path.begin();
  co_await AddReplySize(transaction, next, size, work);
  if (size.bytes > reply_bytes_max_ && may_select) {
    size = {.selects = true};
    next = path.begin();
    co_await AddReplySize(transaction, next, size, work);
  }
  co_return size.bytes <= reply_bytes_max_;
}

Task<> Store::ReserveResult(const TransactionView& transaction, Work& work) const {
  Path path;
  co_await AddPath(transaction, path, work);
  Path::const_iterator next = path.begin();
  if (Refuses(transaction, next, work.revision()).has_value()) co_return {};
  ReplySize size{.selects = true};
  next = path.begin();
  co_await AddReplySize(transaction, next, size, work);
  co_await work.Reserve(size.bytes, size.keys);
  co_return {};
}

Task<> Store::AddReplySize(const TransactionView& transaction, Path::const_iterator& path,
                           ReplySize& size, Work& work) const {
  using Kind = OperationView::Kind;
  for (const OperationView& operation : *path++ ? transaction.then : transaction.otherwise) {
    if (size.bytes > reply_bytes_max_) break;
    work.Spend(1);
    if (operation.kind == Kind::kNested) {
      co_await work.Pause();
      co_await AddReplySize(transaction.nested[operation.index], path, size, work);
      continue;
    }
    if (operation.kind == Kind::kRange || operation.kind == Kind::kDeleteRange) {
      if (operation.without_previous) continue;
      const Range range = operation.kind == Kind::kRange ? transaction.ranges[operation.index]
                                                         : Range{RangeOf(operation)};
      Task<std::uint64_t> measuring =
          size.selects ? SelectedSizeOf(range, size, work) : SizeOf(range, work);
      const std::uint64_t bytes = co_await measuring;
      size.bytes += bytes + (size.selects ? 0 : size.put);
      continue;
    }
    const auto [value, is_first] = size.values.emplace(operation.key, 0);
    if (is_first) {
      const Version* const found = history_.FindAt(operation.key, work.revision());
      value->second = found == nullptr ? 0 : found->value_size();
    }
    if (!operation.without_previous) size.bytes += operation.key.size() + value->second;
    if (operation.kind == Kind::kGet || operation.keeps_value) continue;
    value->second = operation.value_size();
    size.put += operation.key.size() + operation.value_size();
  }
  co_return {};
}

// At least what a range would give before the transaction.
Task<std::uint64_t> Store::SizeOf(const Range& range, Work& work) const {
  if (range.count_only) co_return 0;
  std::uint64_t left = range.limit == 0 || NeedsFullScan(range) ? kUnlimited : range.limit;
  std::uint64_t bytes = 0;
  const auto add = [&](const Version& version) {
    bytes += version.key->key().size() + (range.keys_only ? 0 : version.value_size());
    return --left > 0 && bytes <= reply_bytes_max_;
  };
  const Revision revision = range.revision == Revision() ? work.revision() : range.revision;
  co_await history_.Walk(range.keys.key, range.keys.end, revision, work, add);
  co_return bytes;
}

// What a range returns before the transaction, and the keys in it that earlier operations have named.
Task<std::uint64_t> Store::SelectedSizeOf(const Range& range, ReplySize& before, Work& work) const {
  if (range.count_only) co_return 0;
  const Selection selection = co_await SelectKeys(history_, range, work);
  std::uint64_t bytes = selection.bytes;
  before.keys += selection.keys.size();
  const auto& [first, end] = range.keys;
  for (auto named = before.values.lower_bound(first); named != before.values.end(); ++named) {
    const auto& [key, value_bytes] = *named;
    if (end.empty() ? key != first : end != kNoEnd && key >= end) break;
    bytes += key.size() + (range.keys_only ? 0 : value_bytes);
  }
  co_return bytes;
}

// ---- Executing

Task<std::optional<Reason>> Store::Execute(const TransactionView& transaction, Mode mode,
                                           Work& work, TransactionResult* result) {
  const Revision before = work.revision() == Revision() ? revision_ : work.revision();
  Path path;
  if (transaction.conditions.empty() && transaction.nested.empty()) {
    path.push_back(true);
  } else {
    co_await AddPath(transaction, path, work);
  }
  if (mode.may_refuse && !transaction.is_plain) {
    Path::const_iterator next = path.begin();
    if (const auto error = Refuses(transaction, next, before)) co_return error;
  }
  if (mode.may_refuse && !ReplyAlwaysFits(transaction)) {
    const bool fits = co_await ReplyFits(transaction, path, work);
    if (!fits) co_return Reason::kReplyTooLarge;
  }
  if (mode.headroom != Headroom()) {
    Task<std::optional<Reason>> checking =
        CheckGrowth(transaction, path, mode.headroom, history_, work);
    const std::optional<Reason> limit = co_await checking;
    if (limit.has_value()) co_return limit;
  }
  Execution execution{work, path.begin(), BeginChanges(), before};
  co_await ExecuteBranch(transaction, execution, result, mode.wants_results);
  if (execution.changes.count > 0) revision_ = execution.changes.revision;
  counts_.transactions += execution.operations > 1 ? 1 : 0;
  co_await work.Load();
  co_return std::nullopt;
}

TransactionResult Store::Execute(const TransactionView& transaction, bool wants_results) {
  Work work(history_);
  TransactionResult result;
  Execute(transaction, {.may_refuse = false, .wants_results = wants_results}, work, &result).Take();
  return result;
}

Task<> Store::ExecuteBranch(const TransactionView& transaction, Execution& execution,
                            TransactionResult* result, bool wants_results) {
  const bool succeeded = *execution.path++;
  counts_.ranges += transaction.conditions.size();
  const auto& branch = succeeded ? transaction.then : transaction.otherwise;
  if (wants_results) result->results.reserve(branch.size());
  for (const OperationView& operation : branch) {
    if (&operation != branch.data()) co_await execution.work.Pause();
    OperationResult* const to = wants_results ? &result->results.emplace_back() : nullptr;
    execution.work.Spend(1);
    co_await Execute(operation, transaction, execution, to);
  }
  if (result != nullptr) {
    result->succeeded = succeeded;
    result->revision = execution.changes.count > 0 ? execution.changes.revision : execution.before;
  }
  co_return {};
}

Task<> Store::Execute(const OperationView& operation, const TransactionView& transaction,
                      Execution& execution, OperationResult* result) {
  Work& work = execution.work;
  execution.operations += CountOperation(operation.kind, result != nullptr, counts_) ? 1 : 0;
  switch (operation.kind) {
    case OperationView::Kind::kGet:
      if (result != nullptr) Find(operation.key, work, &result->emplace<GetResult>().found);
      break;
    case OperationView::Kind::kPut: {
      PutResult* put = result == nullptr ? nullptr : &result->emplace<PutResult>();
      put = operation.without_previous ? nullptr : put;
      // A key that is to keep something was there before the transaction, which may have deleted it since.
      if (operation.keeps_value && history_.Find(operation.key) != nullptr) {
        return PutKeptValue(operation, execution, put);
      }
      Put(operation, transaction.source, execution, put);
      break;
    }
    case OperationView::Kind::kDelete: {
      const Version* const found = history_.Find(History::HashedKey{operation.key, operation.hash});
      DeleteResult* const removal = result == nullptr ? nullptr : &result->emplace<DeleteResult>();
      if (found == nullptr) break;
      if (removal != nullptr) work.Fill(*found, &removal->previous.emplace());
      work.Spend(kChangeUnits);
      Delete(*found, execution.changes);
      break;
    }
    case OperationView::Kind::kRange:
      if (result == nullptr) break;
      return Select(history_, transaction.ranges[operation.index], work,
                    &result->emplace<RangeResult>());
    case OperationView::Kind::kDeleteRange:
      return DeleteRange(operation, execution,
                         result == nullptr ? nullptr : &result->emplace<DeleteRangeResult>());
    case OperationView::Kind::kNested:
      return ExecuteBranch(
          transaction.nested[operation.index], execution,
          result == nullptr ? nullptr : &result->emplace<NestedResult>().result.emplace_back(),
          result != nullptr);
  }
  return Done();
}

Task<> Store::PutKeptValue(const OperationView& put, Execution& execution, PutResult* result) {
  Bytes value;
  execution.work.FetchValue(*history_.Find(put.key), &value);
  co_await execution.work.Load();
  kept_value_bytes_ += value.size();
  OperationView with_value = put;
  with_value.value = value.view();
  with_value.is_compressed = false;
  Put(with_value, &value, execution, result);
  co_return {};
}

void Store::Put(const OperationView& put, const Bytes* source, Execution& execution,
                PutResult* result) {
  const History::HashedKey at{put.key, put.hash};
  const bool needs_before = result != nullptr || leases_.size() > 0 || put.keeps_lease;
  const Version* const before = needs_before ? history_.Find(at) : nullptr;
  if (result != nullptr && before != nullptr) {
    execution.work.Fill(*before, &result->previous.emplace());
  }
  const LeaseId old_lease = before == nullptr ? LeaseId() : before->lease();
  const LeaseId lease = put.keeps_lease ? old_lease : put.lease;

  execution.work.Spend(kChangeUnits);
  execution.work.SpendBytes(put.value_size());
  const Version* const now =
      history_.Put(at, execution.changes.Next(), put.value, source, lease, put.is_compressed);
  if (lease == old_lease) return;
  if (old_lease != LeaseId()) leases_.Detach(old_lease, now->key->key());
  if (lease != LeaseId()) leases_.Attach(lease, now->key->key());
}

void Store::Delete(const Version& version, Changes& changes) {
  if (const LeaseId lease = version.lease(); lease != LeaseId()) {
    leases_.Detach(lease, version.key->key());
  }
  history_.Delete(*version.key, changes.Next());
}

Task<> Store::DeleteRange(const OperationView& removal, Execution& execution,
                          DeleteRangeResult* result) {
  Work& work = execution.work;
  std::vector<const Key*> found;
  const auto collect = [&found](const Version& version) {
    found.push_back(version.key);
    return true;
  };
  co_await history_.Walk(removal.key, removal.end, Revision(), work, collect);
  const bool wants_previous =
      result != nullptr && !removal.without_previous && work.MayAddToResult(0, found.size());
  if (result != nullptr) result->deleted = found.size();
  if (wants_previous) result->previous.reserve(found.size());
  for (const Key* const key : found) {
    co_await work.Pause();
    work.CountItem();
    work.Spend(kChangeUnits);
    if (wants_previous) work.Fill(*key->newest, &result->previous.emplace_back());
    Delete(*key->newest, execution.changes);
  }
  co_return {};
}

CommandResult Store::Execute(const Compact& command) {
  const Revision limit = history_.awaits_skip() ? Revision{kRevisionMax} : kAdvanceRevisionMax;
  if (command.advances && command.revision <= limit) {
    history_.EndAwaitedSkip();
    if (command.revision <= history_.compacted()) return Compacted{revision_};
    revision_ = std::max(revision_, command.revision);
  }
  if (command.revision > revision_) return Reason::kFutureRevision;
  const bool is_first = command.revision == Revision() && history_.compacted() == Revision();
  if (!is_first) {
    if (command.revision <= history_.compacted()) return Reason::kCompacted;
    if (history_.keeps_history()) {
      history_.Compact(command.revision);
    } else {
      KeepHistory();  // a recovery by an old release may have left the state without one
    }
  }
  return Compacted{revision_};
}

// ---- Leases

CommandResult Store::Execute(const GrantLease& command, Index number, ClusterTime now) {
  const std::optional<LeaseId> lease = leases_.Grant(number, command, now);
  if (!lease.has_value()) return Reason::kLeaseExists;
  ++counts_.granted_leases;
  return LeaseGranted{*lease, command.time_to_live, revision_};
}

Task<CommandResult> Store::Execute(const RevokeLease& command, Work& work) {
  if (!leases_.Holds(command.lease)) co_return Reason::kLeaseNotFound;
  co_await End(command.lease, work);
  co_return LeaseRevoked{revision_};
}

CommandResult Store::Execute(const RenewLease& command, ClusterTime now) {
  if (!leases_.Renew(command.lease, now)) return Reason::kLeaseNotFound;
  return LeaseRenewed{leases_.Find(command.lease)->time_to_live, revision_};
}

CommandResult Store::Execute(const RecordRenewals& command, ClusterTime now, Work& work) {
  for (const auto& [lease, time] : command.renewals) {
    if (const LeaseRow* const row = leases_.Find(lease); row != nullptr && row->renewed < time) {
      leases_.Renew(lease, std::min(time, now));
    }
  }
  work.Spend(command.renewals.size());
  return LeaseRenewed{Duration(), revision_};
}

Task<CommandResult> Store::Execute(const ExpireLeases& command, ClusterTime now, Work& work) {
  for (const LeaseId lease : command.leases) {
    co_await work.Pause();
    work.CountItem();
    const LeaseRow* const row = leases_.Find(lease);
    if (row == nullptr || Leases::ExpiryOf(*row).at > now) continue;
    ++counts_.expired_leases;
    co_await End(lease, work);
  }
  co_return LeaseRevoked{revision_};
}

Task<> Store::EndLeases(ClusterTime now, Work& work) {
  while (const std::optional<LeaseId> lease = leases_.FirstExpired(now)) {
    co_await work.Pause();
    work.CountItem();
    ++counts_.expired_leases;
    co_await End(*lease, work);
  }
  co_return {};
}

Task<> Store::End(LeaseId lease, Work& work) {
  Changes changes = BeginChanges();
  while (!leases_.KeysOf(lease).empty()) {
    co_await work.Pause();
    work.CountItem();
    work.Spend(kChangeUnits);
    Delete(*history_.Find(*leases_.KeysOf(lease).begin()), changes);
    ++counts_.deletes;
  }
  if (changes.count > 0) revision_ = changes.revision;
  ++counts_.ended_leases;
  leases_.Erase(lease);
  co_return {};
}

// ---- Reading

std::optional<KeyValue> Store::Find(std::string_view key) const {
  const Version* const found = history_.Find(key);
  return found == nullptr ? std::nullopt : std::optional(found->ToKeyValue());
}

void Store::Find(std::string_view key, Work& work, std::optional<KeyValue>* found) const {
  if (const Version* const version = history_.FindAt(key, work.revision())) {
    work.Hold(key.size() + version->value_size());
    work.Fill(*version, &found->emplace());
  }
}

std::variant<RangeResult, Reason> Store::Read(const Range& range) const {
  if (const std::optional<Reason> error = Refuses(range)) return *error;
  Work work(history_);
  RangeResult result;
  Select(history_, range, work, &result).Take();
  CORE_ASSERT(work.missing_bytes() == 0);
  return result;
}

std::variant<TransactionResult, Reason> Store::Read(const Transaction& transaction) const {
  Work work(history_);
  TransactionResult result;
  if (const std::optional<Reason> error = Read(transaction, work, &result).Take()) {
    return *error;
  }
  return result;
}

Task<std::optional<Reason>> Store::Read(const TransactionView& transaction, Work& work,
                                        TransactionResult* result) const {
  CORE_ASSERT(!CanWrite(transaction));
  return const_cast<Store*>(this)->Execute(transaction, {}, work, result);  // which changes nothing
}

// ---- Rows

void Store::TakeOthersDelta(Index last, Delta& delta) {
  const std::optional<HistoryRow> history = history_.ToHistoryRow();
  if (history.has_value() && history != stored_history_) {
    (stored_history_.has_value() ? delta.changed : delta.added).push_back(ToRow(*history));
    stored_history_ = history;
  }
  leases_.TakeDelta(last, delta);
}

std::uint64_t Store::digest() const {
  const std::optional<HistoryRow> history = history_.ToHistoryRow();
  return history_.digest() + leases_.digest() + (history.has_value() ? DigestOf(*history) : 0);
}

}  // namespace lockstep::kv
