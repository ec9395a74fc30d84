#include "core/kv/selection.h"

#include <algorithm>

#include "core/assert.h"

namespace lockstep::kv {
namespace {

bool IsWithin(Revision revision, Revision min, Revision max) {
  return revision >= min && (max == Revision() || revision <= max);
}

bool Passes(const Version& version, const Range& range) {
  return IsWithin(version.revision(), range.mod_revision_min, range.mod_revision_max) &&
         IsWithin(version.create_revision(), range.create_revision_min, range.create_revision_max);
}

// `versions` are in the order of their keys, which breaks ties. With a limit, only the first `limit` are sorted.
void Sort(std::vector<const Version*>& versions, const Range& range) {
  const auto less = [target = range.target](const Version* a, const Version* b) {
    switch (target) {
      case SortTarget::kKey:
        return a->key->key() < b->key->key();
      case SortTarget::kVersion:
        return a->version() < b->version();
      case SortTarget::kCreateRevision:
        return a->create_revision() < b->create_revision();
      case SortTarget::kModRevision:
        return a->revision() < b->revision();
      case SortTarget::kValue:
        return a->value().view() < b->value().view();
    }
    CORE_ASSERT(false);
  };
  const bool descends = range.order == SortOrder::kDescending;
  if (range.target == SortTarget::kKey) {
    if (descends) std::reverse(versions.begin(), versions.end());
  } else if (range.limit != 0 && range.limit < versions.size()) {
    std::partial_sort(versions.begin(), versions.begin() + static_cast<std::ptrdiff_t>(range.limit),
                      versions.end(), [&less, descends](const Version* a, const Version* b) {
                        if (less(a, b)) return !descends;
                        return less(b, a) ? descends : a->key->key() < b->key->key();
                      });
  } else if (descends) {
    std::stable_sort(versions.begin(), versions.end(),
                     [&less](const Version* a, const Version* b) { return less(b, a); });
  } else {
    std::stable_sort(versions.begin(), versions.end(), less);
  }
}

}  // namespace

bool NeedsAll(const Range& range) {
  const bool has_bounds =
      range.mod_revision_min != Revision() || range.mod_revision_max != Revision() ||
      range.create_revision_min != Revision() || range.create_revision_max != Revision();
  return range.order != SortOrder::kNone || has_bounds;
}

// Without an order, a limit cuts before it is sorted by what is no key, as etcd does it.
std::vector<const Version*> Choose(const History& history, const Range& range, std::uint64_t count,
                                   bool& more) {
  const bool is_by_key = range.target == SortTarget::kKey && range.order != SortOrder::kDescending;
  const bool needs_all = range.limit == 0 || (NeedsAll(range) && !is_by_key);
  std::vector<const Version*> chosen;
  chosen.reserve(needs_all ? count : std::min(count, range.limit + 1));
  history.Walk(range.keys, range.revision, [&](const Version& version) {
    if (Passes(version, range)) chosen.push_back(&version);
    return needs_all || chosen.size() <= range.limit;
  });
  Sort(chosen, range);
  more = range.limit != 0 && chosen.size() > range.limit;
  if (more) chosen.resize(range.limit);
  return chosen;
}

}  // namespace lockstep::kv
