#include "sim/check/model/memory_need.h"

#include <optional>
#include <string>
#include <variant>

namespace lockstep::sim {
namespace {

// These figures are those of docs/reference/memory.md.
constexpr std::uint64_t kReturnedKeyBytes = 200;
constexpr std::uint64_t kIndexedKeyBytes = 200;

// A quarter of the limit must be attainable beside a small index, and a 64th always.
std::uint64_t GuaranteedResponseBytes(const ModelStore& store, std::uint64_t memory_bytes) {
  std::uint64_t index_bytes = 0;
  for (const ModelStore::Change& change : store.changes()) {
    index_bytes += KeyMemoryOf(change.key.size());
  }
  return memory_bytes / (index_bytes < memory_bytes / 8 ? 4 : 64);
}

struct MemoryNeed {
  std::uint64_t BytesOf(const kv::KeyRange& keys) const {
    std::uint64_t bytes = 0;
    for (auto each = store.keys().lower_bound(keys.key);
         each != store.keys().end() && ModelStore::IsIn(each->first, keys); ++each) {
      bytes += kReturnedKeyBytes + each->first.size() + each->second.value.size();
    }
    return bytes;
  }
  void Add(const kv::Get& get) { returned += BytesOf({get.key, {}}); }
  void Add(const kv::Delete& removal) { returned += BytesOf({removal.key, {}}); }
  void Add(const kv::Put& put) {
    returned += put.without_previous ? 0 : BytesOf({put.key, {}});
    copied += put.keeps_value ? BytesOf({put.key, {}}) : 0;
  }
  void Add(const kv::Range& range) { returned += range.count_only ? 0 : BytesOf(range.keys); }
  void Add(const kv::DeleteRange& removal) {
    returned += removal.without_previous ? 0 : BytesOf(removal.keys);
  }
  void Add(const kv::Nested& nested) { Add(nested.transaction.front()); }
  void Add(const kv::Transaction& transaction) {
    for (const auto* branch : {&transaction.then, &transaction.otherwise}) {
      for (const kv::Operation& operation : *branch) {
        std::visit([this](const auto& each) { Add(each); }, operation);
      }
    }
  }
  void Add(const Read& read) {
    for (const std::string& key : read.keys) {
      returned += BytesOf({key, {}});
    }
    if (read.range.has_value()) {
      Add(*read.range);
    }
    if (read.transaction.has_value()) {
      Add(*read.transaction);
    }
    returned *= read.is_buffered ? 2 : 1;
  }

  const ModelStore& store;
  std::uint64_t returned = 0;
  std::uint64_t copied = 0;
};

}  // namespace

std::uint64_t KeyMemoryOf(std::uint64_t length) { return kIndexedKeyBytes + length * 9 / 4; }

bool MayExceedMemory(const Request& request, const ModelStore& store, std::uint64_t memory_bytes) {
  if (memory_bytes == 0) {
    return false;
  }
  MemoryNeed need{store};
  if (const auto* read = std::get_if<Read>(&request.body)) {
    need.Add(*read);
    if (read->memory_bytes_max != 0 && need.returned > read->memory_bytes_max) {
      return true;  // the server then reads it in pages
    }
  } else if (const auto* transact = std::get_if<kv::Transact>(&request.body)) {
    need.Add(transact->transaction);
  }
  return need.copied > memory_bytes / 32 ||
         need.returned > GuaranteedResponseBytes(store, memory_bytes);
}

bool MayExceedMemory(Revision revision, const ModelStore& store, std::uint64_t memory_bytes) {
  if (memory_bytes == 0 || revision > store.revision()) {
    return false;
  }
  std::uint64_t bytes = 0;
  for (const ModelStore::Change& change : store.ChangesBetween(revision.Previous(), revision)) {
    for (const auto& each : {change.key_value, store.Find(change.key, revision.Previous())}) {
      bytes += kReturnedKeyBytes + change.key.size() + (each ? each->value.size() : 0);
    }
  }
  return bytes > GuaranteedResponseBytes(store, memory_bytes);
}

}  // namespace lockstep::sim
