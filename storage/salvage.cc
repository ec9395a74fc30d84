#include "storage/salvage.h"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <string_view>
#include <utility>
#include <variant>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/tables.h"
#include "core/kv/machine/hosted_machine.h"
#include "core/state_machine.h"
#include "storage/state/state_jobs.h"
#include "storage/status.h"

namespace lockstep::storage {
namespace {

using OperationKind = kv::OperationView::Kind;

// The placeholder has the value's size, on which the limits of replies depend.
std::string Placeholder(std::size_t bytes) { return std::string(bytes, '\xfe'); }

// Visits the operations of both branches, also those of nested transactions.
template <class Visit>
void ForEachOperation(const kv::TransactionView& transaction, const Visit& visit) {
  std::for_each(transaction.then.begin(), transaction.then.end(), visit);
  std::for_each(transaction.otherwise.begin(), transaction.otherwise.end(), visit);
  for (const kv::TransactionView& nested : transaction.nested) {
    ForEachOperation(nested, visit);
  }
}

// Whether the transaction's writes can depend on existing keys or revisions.
bool DependsOnKeys(const kv::TransactionView& transaction) {
  bool depends =
      !transaction.conditions.empty() || !transaction.nested.empty() || !transaction.ranges.empty();
  ForEachOperation(transaction, [&depends](const kv::OperationView& operation) {
    depends = depends || operation.keeps_value || operation.keeps_lease;
  });
  return depends;
}

}  // namespace

absl::Status Salvage::FindCorruptValues() {
  if (machine_.cache().has_all()) {
    return absl::OkStatus();  // they were verified when they were loaded
  }
  const auto note = [this](const kv::RowView& head, const absl::Status& why) {
    const std::optional<kv::KeyRowView> row = kv::ReadKeyRow(head);
    if (!row.has_value()) {
      return why;
    }
    corrupt_[head.id] = {.key = std::string(row->key),
                         .bytes = head.value_bytes,
                         .digest = head.digest,
                         .proven = std::nullopt};
    return absl::OkStatus();
  };
  LOCKSTEP_RETURN_IF_ERROR(
      state_.ReadKeyRows([](const kv::Row&) { return absl::OkStatus(); }, note));
  return CheckHostedRows();
}

absl::Status Salvage::CheckHostedRows() const {
  const kv::History& history = machine_.store().history();
  absl::Status status;
  const auto check_row = [&](const kv::Version& row) {
    if (corrupt_.contains(row.row_id())) {
      status = absl::DataLossError(absl::StrCat(
          "state.db: the value of \"", absl::CEscape(std::string(row.key->key())),
          "\" is corrupt, and the rows of a state machine cannot be salvaged in part"));
    }
    return status.ok();
  };
  history.Walk({std::string(kv::kMarkerPrefix), std::string(kv::kMarkersEnd)}, Revision(),
               [&](const kv::Version& marker) {
                 const std::string_view name = marker.key->key().substr(kv::kMarkerPrefix.size());
                 history.Walk({RowPrefixOf(name), RowsEndOf(name)}, Revision(), check_row);
                 return status.ok();
               });
  return status;
}

absl::Status Salvage::Apply(const raft::Entry& entry) {
  if (const std::optional<std::string> why = machine_.WhyNotAppliable(entry)) {
    return absl::FailedPreconditionError(*why);
  }
  const auto* const transact = std::get_if<kv::TransactView>(machine_.CommandOf(entry));
  if (corrupt_.empty() || transact == nullptr || !kv::CanWrite(transact->transaction)) {
    return Execute(entry);
  }
  const kv::TransactionView& transaction = transact->transaction;
  may_have_diverged_ = may_have_diverged_ || !IsDecidable(transaction);
  if (may_have_diverged_ && DependsOnKeys(transaction)) {
    MarkWritesUncertain(transaction);
  }

  // A put that keeps a corrupt value makes another corrupt version.
  const kv::History& history = machine_.store().history();
  std::vector<std::string> kept;
  ForEachOperation(transaction, [&](const kv::OperationView& operation) {
    const kv::Version* const version =
        operation.keeps_value ? history.Find(operation.key) : nullptr;
    if (version != nullptr && corrupt_.contains(version->row_id())) {
      kept.emplace_back(operation.key);
    }
  });
  LOCKSTEP_RETURN_IF_ERROR(Execute(entry));
  for (const std::string& key : kept) {
    const kv::Version* const version = history.Find(key);
    if (version != nullptr && version->has_value() &&
        version->value().view() == Placeholder(version->value_size())) {
      corrupt_.try_emplace(version->row_id(), CorruptValue{.key = key,
                                                           .bytes = version->value_size(),
                                                           .digest = std::nullopt,
                                                           .proven = std::nullopt});
    }
  }
  return absl::OkStatus();
}

// Applies the entry as a replica does, but loads values synchronously.
absl::Status Salvage::Execute(const raft::Entry& entry) {
  kv::Work work(machine_.store().history());
  auto task = machine_.Apply(entry, /*is_awaited=*/false, /*audit=*/nullptr, work);
  while (!task.is_done()) {
    const std::vector<std::uint64_t> rows = work.TakeMissing();
    LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<Bytes> loaded, LoadValues(rows));
    if (!work.Loaded(rows, loaded)) {
      return LostValueError();
    }
    work.Resume(kv::kUnlimited);
  }
  task.Take();
  return absl::OkStatus();
}

absl::StatusOr<std::vector<Bytes>> Salvage::LoadValues(const std::vector<std::uint64_t>& rows) {
  std::vector<std::uint64_t> intact;
  std::copy_if(rows.begin(), rows.end(), std::back_inserter(intact),
               [this](std::uint64_t row) { return !corrupt_.contains(row); });
  LOCKSTEP_ASSIGN_OR_RETURN(std::vector<Bytes> loaded, state_.LoadValues(intact));
  std::vector<Bytes> values;
  auto next = loaded.begin();
  for (const std::uint64_t row : rows) {
    const auto corrupt = corrupt_.find(row);
    values.push_back(corrupt == corrupt_.end() ? std::move(*next++)
                                               : corrupt->second.proven.value_or(
                                                     Bytes(Placeholder(corrupt->second.bytes))));
  }
  return values;
}

bool Salvage::IsDecidable(const kv::TransactionView& transaction) {
  bool is_decidable = true;
  for (const kv::ConditionView& condition : transaction.conditions) {
    if (condition.target == kv::Target::kValue) {
      machine_.store().history().Walk({std::string(condition.key), std::string(condition.end)},
                                      Revision(), [&](const kv::Version& version) {
                                        is_decidable =
                                            is_decidable && IsDecidable(condition, version);
                                        return is_decidable;
                                      });
    }
  }
  return is_decidable &&
         std::all_of(transaction.nested.begin(), transaction.nested.end(),
                     [this](const kv::TransactionView& nested) { return IsDecidable(nested); });
}

// The row's digest shows whether its value equals the condition's.
bool Salvage::IsDecidable(const kv::ConditionView& condition, const kv::Version& version) {
  const auto found = corrupt_.find(version.row_id());
  if (found == corrupt_.end() || found->second.proven.has_value()) {
    return true;
  }
  CorruptValue& corrupt = found->second;
  const kv::KeyRowView if_equal{.id = version.id(),
                                .key = corrupt.key,
                                .create_revision = version.create_revision(),
                                .version = version.version(),
                                .lease = version.lease(),
                                .value = condition.value};
  const bool has_equal_size = condition.value.size() == corrupt.bytes;
  if (has_equal_size && kv::DigestOf(if_equal) == corrupt.digest) {
    corrupt.proven = Bytes::Copy(condition.value);
    machine_.cache().Trim(0);  // it may hold the placeholder
    return true;
  }
  const bool is_unequal = !has_equal_size || (corrupt.digest.has_value() &&
                                              condition.value != Placeholder(corrupt.bytes));
  return is_unequal && (condition.comparison == kv::Comparison::kEqual ||
                        condition.comparison == kv::Comparison::kNotEqual);
}

void Salvage::MarkWritesUncertain(const kv::TransactionView& transaction) {
  ForEachOperation(transaction, [this](const kv::OperationView& operation) {
    if (operation.kind == OperationKind::kPut) {
      uncertain_.emplace(operation.key);
    } else if (operation.kind == OperationKind::kDelete ||
               operation.kind == OperationKind::kDeleteRange) {
      machine_.store().history().Walk({std::string(operation.key), std::string(operation.end)},
                                      Revision(), [this](const kv::Version& version) {
                                        uncertain_.emplace(version.key->key());
                                        return true;
                                      });
    }
  });
}

Salvage::Result Salvage::Finish() const {
  std::set<std::string_view> keys;
  for (const auto& [row, corrupt] : corrupt_) {
    keys.insert(corrupt.key);
  }
  Result result;
  result.losses.uncertain = uncertain_;
  for (const std::string_view key : keys) {
    const std::vector<const kv::Version*> versions = machine_.store().history().VersionsOf(key);
    // A history must have no gaps, and a recovery compacts it anyway.
    for (const kv::Version* version : versions) {
      const bool is_current = version == versions.back();
      if (is_current && !corrupt_.contains(version->row_id())) {
        break;
      }
      result.dropped_rows.push_back(version->row_id());
      result.dropped_digest += version->digest();
      if (is_current) {
        result.losses.lost.emplace(key);
        result.losses.uncertain.erase(std::string(key));
      }
    }
  }
  return result;
}

}  // namespace lockstep::storage
