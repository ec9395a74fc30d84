// Holds the encoded rows of tables that change rarely, and tracks their digest and the changes for the next checkpoint.

#ifndef LOCKSTEP_CORE_KV_FORMAT_SMALL_ROWS_H_
#define LOCKSTEP_CORE_KV_FORMAT_SMALL_ROWS_H_

#include <cstdint>
#include <map>
#include <vector>

#include "core/kv/rows.h"

namespace lockstep::kv {

class SmallRows {
 public:
  SmallRows() = default;
  // Starts from rows that are already on disk.
  explicit SmallRows(std::vector<Row> stored);

  void Put(Row row);
  // REQUIRES: the row exists.
  void Erase(std::uint64_t id);

  // REQUIRES: the row exists.
  const Row& At(std::uint64_t id) const { return rows_.at(id); }

  // AddTo() appends all rows, and TakeDelta() the changes since its last call, both sorted by ID.
  void AddTo(std::vector<Row>& rows) const;
  void TakeDelta(Delta& delta);

  std::uint64_t digest() const { return digest_; }

 private:
  std::map<std::uint64_t, Row> rows_;
  std::map<std::uint64_t, bool> changed_;  // by ID; true if an earlier delta stored the row
  std::uint64_t digest_ = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_FORMAT_SMALL_ROWS_H_
