// Describes a heap for a verdict.

#ifndef LOCKSTEP_SIM_BASE_HEAP_REPORT_H_
#define LOCKSTEP_SIM_BASE_HEAP_REPORT_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "sim/base/heap.h"

namespace lockstep::sim {

// Returns a sentence with the block sizes that take the most memory, as a clue to their owners.
inline std::string DescribeLargestUses(const Heap& heap) {
  std::map<std::size_t, std::uint64_t> counts;
  for (const auto& generation : heap.CountBlocks()) {
    for (const auto& [size, count] : generation) {
      counts[size] += count;
    }
  }
  std::vector<std::pair<std::size_t, std::uint64_t>> uses(counts.begin(), counts.end());
  std::ranges::stable_sort(uses, std::greater(),
                           [](const auto& use) { return use.first * use.second; });
  uses.resize(std::min<std::size_t>(uses.size(), 12));
  std::string text = ". Its largest uses of memory are";
  for (const auto& [size, count] : uses) {
    absl::StrAppend(&text, " ", count, "x", size);
  }
  return text + " bytes";
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_HEAP_REPORT_H_
