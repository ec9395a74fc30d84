// Which events of a story prove that its property is broken.

#ifndef LOCKSTEP_SIM_REPORT_PROOF_H_
#define LOCKSTEP_SIM_REPORT_PROOF_H_

#include <cstddef>
#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "sim/trace/event.h"

namespace lockstep::sim::story {

// Positions in `events`, each once, rising: read in order they tell what went wrong, and the last
// one is mostly where it broke. An operation stands for itself by its return, or by its call if it
// never returned. The revisions that the verdict names belong to it. If the evidence names no event,
// as that of an assertion, it is the last event before the verdict and the last events of the nodes
// and clients that the verdict names. Empty for a clean run, and for a story without an end.
std::vector<std::size_t> ProofOf(const std::vector<Event>& events);

// An application's latest notes, commands or revisions, from which the evidence of a failure is selected.
class ProofCandidates {
 public:
  void Add(const Evidence& evidence, std::string text);
  // Appends up to eight to `evidence`: the last two, and those that share the most words with `verdict`.
  void Select(const std::string& verdict, std::vector<Evidence>* evidence) const;

 private:
  std::deque<std::pair<Evidence, std::string>> latest_;  // newest first
};

}  // namespace lockstep::sim::story

#endif  // LOCKSTEP_SIM_REPORT_PROOF_H_
