#include "sim/oracles/log_matching.h"

#include <algorithm>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void LogMatching::Appended(NodeId node, const LogShadow& log, Index first) {
  const auto fail = [&](Index index, const std::string& what, NodeId other = {}) {
    std::vector<Evidence> evidence = {
        {.kind = Evidence::Kind::kAppended, .node = node, .index = index}};
    if (other != NodeId()) {
      evidence.push_back({.kind = Evidence::Kind::kAppended,
                          .node = other,
                          .term = log.At(index)->entry.term,
                          .index = index});
    }
    throw Violation("log matching",
                    absl::StrCat("node ", node.value, " appended index ", index.value, " of term ",
                                 log.At(index)->entry.term.value, what),
                    evidence);
  };
  if (seen_.size() <= log.last_index().value) {
    seen_.resize(log.last_index().value + 1);
  }
  for (Index index = first; index <= log.last_index(); index = index.Next()) {
    const ShadowEntry& appended = *log.At(index);
    const Term term = appended.entry.term;
    const std::optional<Term> previous = log.TermAt(index.Previous());
    if (!previous.has_value()) {
      fail(index, absl::StrCat(", but its log has no entry at index ", index.Previous().value));
    }
    std::vector<Seen>& seen = seen_[index.value];
    const auto same = std::find_if(seen.begin(), seen.end(),
                                   [&](const Seen& other) { return other.term == term; });
    if (same == seen.end()) {
      seen.push_back({term, *previous, appended.hash, node});
      continue;
    }
    if (same->hash != appended.hash) {
      fail(index,
           absl::StrCat(", but node ", same->node.value,
                        " had appended different contents at that index and term"),
           same->node);
    }
    if (same->previous_term != *previous) {
      fail(
          index,
          absl::StrCat(" after an entry of term ", previous->value, ", but node ", same->node.value,
                       " had appended it after an entry of term ", same->previous_term.value),
          same->node);
    }
  }
}

}  // namespace lockstep::sim
