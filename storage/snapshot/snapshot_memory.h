// Estimates the memory that a snapshot will take once it is installed, so that the replica can reserve it.

#ifndef LOCKSTEP_STORAGE_SNAPSHOT_SNAPSHOT_MEMORY_H_
#define LOCKSTEP_STORAGE_SNAPSHOT_SNAPSHOT_MEMORY_H_

#include <cstdint>
#include <optional>

#include "core/kv/format/tables.h"
#include "core/kv/mvcc/history.h"
#include "core/kv/rows.h"

namespace lockstep::storage {

class SnapshotMemory {
 public:
  // Each version counts as a key of its own.
  void Add(const kv::Row& row) {
    const std::optional<kv::KeyRowView> key =
        row.id < kv::kKeyRowsEnd ? kv::ReadKeyRow({row.id, row.content}) : std::nullopt;
    bytes_ += kv::History::GrowthOfPut(key ? key->key.size() : row.content.size());
    ++rows_;
  }

  // `rows` includes those that an earlier process has received.
  std::uint64_t Estimate(std::uint64_t rows) const {
    return rows_ == 0 ? 0 : bytes_ / rows_ * rows;
  }

 private:
  std::uint64_t rows_ = 0;
  std::uint64_t bytes_ = 0;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_SNAPSHOT_SNAPSHOT_MEMORY_H_
