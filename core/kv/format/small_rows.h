// Rows of tables that change rarely, as bytes: their digest, and what the next checkpoint must store.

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
  // Resumes from rows that are stored.
  explicit SmallRows(std::vector<Row> stored);

  void Put(Row row);
  // REQUIRES: it is there.
  void Erase(std::uint64_t id);

  // Append by ID, ascending: all rows, or what has changed since the last delta.
  void AddTo(std::vector<Row>& rows) const;
  void TakeDelta(Delta& delta);

  std::uint64_t digest() const { return digest_; }

 private:
  std::map<std::uint64_t, Row> rows_;
  std::map<std::uint64_t, bool> changed_;  // whether an earlier delta has stored it
  std::uint64_t digest_ = 0;
};

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_FORMAT_SMALL_ROWS_H_
