#include "core/kv/machine/hosted_machine.h"

#include <algorithm>
#include <exception>
#include <new>
#include <stdexcept>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "core/kv/command/payload.h"
#include "core/kv/command/requests.h"

namespace lockstep::kv {
namespace {

constexpr std::size_t kPageRowsMax = 1024;

void CheckSize(const char* what, std::size_t bytes, std::size_t max) {
  if (bytes > max) {
    throw std::length_error(std::string(what) + " has " + std::to_string(bytes) +
                            " bytes, and the limit is " + std::to_string(max));
  }
}

bool Overlaps(const OperationView& write, std::string_view first, std::string_view end) {
  if (write.key >= end) return false;
  if (write.end.empty()) return write.key >= first;
  return write.end == kNoEnd || write.end > std::max(write.key, first);
}

// Calls the user's code, which returns a response.
template <class Call>
TransactionResult Guarded(const Call& call) {
  try {
    std::string response = call();
    CheckSize("the response", response.size(), kMachineResponseBytesMax);
    return InvocationResult(/*succeeded=*/true, std::move(response));
  } catch (const std::bad_alloc&) {
    throw;  // other members may have enough memory: this must not become a result
  } catch (const std::exception& exception) {
    constexpr std::size_t kReasonBytesMax = 500;
    return InvocationResult(/*succeeded=*/false,
                            std::string(exception.what()).substr(0, kReasonBytesMax));
  }
}

}  // namespace

void HostedMachine::SetType(const StateMachineType* type) {
  type_ = type;
  if (type != nullptr) rows_ = {RowPrefixOf(type->name), RowsEndOf(type->name)};
  Discard();
}

bool HostedMachine::IsWrittenBy(const TransactionView& transaction) const {
  const auto writes = [&](const OperationView& operation) {
    using Kind = OperationView::Kind;
    if (operation.kind == Kind::kNested) return IsWrittenBy(transaction.nested[operation.index]);
    if (operation.kind == Kind::kGet || operation.kind == Kind::kRange) return false;
    return Overlaps(operation, rows_.key, rows_.end) ||
           Overlaps(operation, kMarkerPrefix, kMarkersEnd);
  };
  return type_ != nullptr &&
         (std::any_of(transaction.then.begin(), transaction.then.end(), writes) ||
          std::any_of(transaction.otherwise.begin(), transaction.otherwise.end(), writes));
}

void HostedMachine::Discard() { instance_ = {.machine = nullptr, .next_key = rows_.key}; }

Task<TransactionResult> HostedMachine::Apply(std::string_view command, Store& store, Work& work) {
  co_await Load(store.history(), work);
  Transaction changes;
  TransactionResult result = Guarded([&] {
    std::string response = instance_.machine->Apply(command);
    changes = ToTransaction(instance_.machine->SaveRows());
    return response;
  });
  work.SpendBytes(command.size() + PayloadOf(result));
  if (result.succeeded) {
    if (const std::string marker = std::string(kMarkerPrefix) + type_->name;
        !changes.then.empty() && store.history().Find(marker) == nullptr) {
      changes.then.emplace_back(Put{marker, ""});
    }
    saved_bytes_ += PayloadOf(changes);
    const TransactionView view(changes);
    const Store::Mode mode{.may_refuse = false, .wants_results = false};
    TransactionResult stored;
    co_await store.Execute(view, mode, work, &stored);
  } else {
    Discard();
  }
  result.revision = store.revision();
  co_return std::move(result);
}

Task<TransactionResult> HostedMachine::Query(std::string_view query, const Store& store,
                                             Work& work) const {
  co_await Load(store.history(), work);
  TransactionResult result = Guarded([&] { return instance_.machine->Query(query); });
  result.revision = store.revision();
  work.SpendBytes(query.size() + PayloadOf(result));
  work.Hold(PayloadOf(result));
  co_return std::move(result);
}

Task<> HostedMachine::Load(const History& history, Work& work) const {
  if (instance_.is_loaded) return Done();
  if (instance_.machine == nullptr) instance_.machine = type_->make();
  return LoadPages(history, work);
}

Task<> HostedMachine::LoadPages(const History& history, Work& work) const {
  while (!instance_.is_loaded) {
    const std::string first = instance_.next_key;
    std::vector<KeyValue> page;
    page.reserve(kPageRowsMax);  // Work::Fill() keeps pointers into it
    std::uint64_t bytes = 0;
    bool is_full = false;
    const auto add = [&](const Version& version) {
      work.Fill(version, &page.emplace_back());
      bytes += version.value_size();
      is_full = page.size() == kPageRowsMax || bytes >= work.load_bytes();
      return !is_full;
    };
    co_await history.Walk(first, rows_.end, Revision(), work, add);
    co_await work.Load();
    for (const KeyValue& row : page) {
      co_await work.Pause();
      work.CountItem();
      LoadRow(row);
    }
    instance_.is_loaded |= !is_full;
  }
  co_return {};
}

void HostedMachine::LoadRow(const KeyValue& row) const {
  if (row.key < instance_.next_key) return;  // another task has loaded it
  const std::string key = row.key.substr(rows_.key.size());
  try {
    instance_.machine->LoadRow(key, row.value.view());
  } catch (const std::exception& exception) {
    // Members that have not restarted would go on, so this cannot be the result of a command.
    throw std::runtime_error("state machine " + type_->name + " cannot load its row \"" +
                             absl::CEscape(key) + "\": " + exception.what());
  }
  instance_.next_key = row.key + '\0';
}

Transaction HostedMachine::ToTransaction(RowChanges changes) const {
  Transaction transaction;
  std::size_t bytes = 0;
  for (auto& [key, value] : changes) {
    const std::size_t value_bytes = value.has_value() ? value->size() : 0;
    CheckSize("the key of a row", key.size(), kRowKeyBytesMax);
    CheckSize("the value of a row", value_bytes, kRowValueBytesMax);
    bytes += key.size() + value_bytes;
    if (value.has_value()) {
      transaction.then.emplace_back(Put{rows_.key + key, *std::move(value)});
    } else {
      transaction.then.emplace_back(Delete{rows_.key + key});
    }
  }
  CheckSize("the set of changed rows", bytes, kRowChangesBytesMax);
  return transaction;
}

}  // namespace lockstep::kv
