// Helpers that build the text and the evidence of a Violation.

#ifndef LOCKSTEP_SIM_BASE_FAIL_H_
#define LOCKSTEP_SIM_BASE_FAIL_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "core/types.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

// Each identifies a trace event for the report to highlight: when::Led(node, term) is that node's election.
namespace when {
using enum Evidence::Kind;
inline Evidence Led(NodeId node, Term term) { return {kLed, node, term}; }
inline Evidence Voted(NodeId node, Term term = {}) { return {kVoted, node, term}; }
inline Evidence Appended(NodeId node, Index index, Term term = {}) {
  return {kAppended, node, term, index};
}
inline Evidence Committed(NodeId node, Index index) { return {kCommitted, node, {}, index}; }
inline Evidence Applied(NodeId node, Index index) { return {kApplied, node, {}, index}; }
inline Evidence Executed(Index index) { return {kExecuted, {}, {}, index}; }
inline Evidence Stored(NodeId node) { return {kStored, node}; }
inline Evidence Started(NodeId node) { return {kStarted, node}; }
inline Evidence Sent(NodeId node) { return {kSent, node}; }
}  // namespace when

template <class Word>
const Word& Unwrapped(const Word& word) {
  return word;
}
template <class Tag>
std::uint64_t Unwrapped(const Ordinal<Tag>& number) {
  return number.value;
}

// absl::StrCat() that also takes IDs, terms, indexes and revisions.
template <class... Words>
std::string Sentence(const Words&... words) {
  return absl::StrCat(Unwrapped(words)...);
}

// Throws Violation with the text "node N " and `words`.
template <class... Words>
[[noreturn]] void Fail(Property property, const std::vector<Evidence>& evidence, NodeId node,
                       const Words&... words) {
  throw Violation(property, Sentence("node ", node, " ", words...), evidence);
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_FAIL_H_
