#include "core/kv/format/small_rows.h"

#include <utility>

#include "core/assert.h"
#include "core/kv/format/digest.h"

namespace lockstep::kv {

SmallRows::SmallRows(std::vector<Row> stored) {
  for (Row& row : stored) Put(std::move(row));
  changed_.clear();
}

void SmallRows::Put(Row row) {
  const auto [found, is_new] = rows_.try_emplace(row.id);
  changed_.emplace(row.id, !is_new);
  digest_ += DigestOf(row) - (is_new ? 0 : DigestOf(found->second));
  found->second = std::move(row);
}

void SmallRows::Erase(std::uint64_t id) {
  const auto erased = rows_.extract(id);
  CORE_ASSERT(!erased.empty());
  digest_ -= DigestOf(erased.mapped());
  if (const bool is_stored = changed_.emplace(id, true).first->second; !is_stored)
    changed_.erase(id);
}

void SmallRows::AddTo(std::vector<Row>& rows) const {
  for (const auto& [id, row] : rows_) rows.push_back(row);
}

void SmallRows::TakeDelta(Delta& delta) {
  for (const auto& [id, is_stored] : std::exchange(changed_, {})) {
    if (const auto found = rows_.find(id); found == rows_.end()) {
      delta.removed.push_back(id);
    } else {
      (is_stored ? delta.changed : delta.added).push_back(found->second);
    }
  }
}

}  // namespace lockstep::kv
