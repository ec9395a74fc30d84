#include "sim/history/linearizability_proof.h"

#include <algorithm>
#include <string>

namespace lockstep::sim::history {
namespace {

struct KeyAndValue {
  std::string key;
  Value value;
};

// Whether the operation set `key`, to `value` if that is present. A transaction of unknown outcome
// counts with its first branch.
bool Writes(const Operation& operation, const std::string& key, const Value& value = std::nullopt) {
  if (operation.outcome == Outcome::kFail || OnlyReads(operation)) return false;
  const bool ok = operation.outcome == Outcome::kOk;
  if (IsTransaction(operation)) {
    const std::vector<Step>& steps = ok ? ExecutedSteps(operation) : operation.steps;
    return std::ranges::any_of(steps, [&](const Step& step) {
      return step.kind != Step::Kind::kRead && step.key == key && (!value || step.value == value);
    });
  }
  if (operation.action == Action::kCas && ok && !operation.succeeded) return false;
  if (operation.action == Action::kDelete && value) return false;
  return operation.key == key && (!value || operation.value == value);
}

// Returns the values that the operation read or expected. REQUIRES: its outcome is kOk.
std::vector<KeyAndValue> ReadsOf(const Operation& operation) {
  if (!IsTransaction(operation)) {
    return {
        {operation.key, operation.action == Action::kCas ? operation.expected : operation.seen}};
  }
  std::vector<KeyAndValue> reads;
  for (const Condition& condition : operation.conditions) {
    reads.push_back({condition.key, condition.value});
  }
  const std::vector<Step>& steps = ExecutedSteps(operation);
  for (std::size_t i = 0; i < steps.size() && i < operation.results.size(); ++i) {
    reads.push_back({steps[i].key, operation.results[i].value});
  }
  return reads;
}

}  // namespace

std::vector<std::size_t> ProofOf(const History& history, const Violation& violation) {
  std::vector<std::size_t> proof = {violation.misplaced};
  const auto add = [&](std::size_t position) {
    if (std::ranges::find(proof, position) == proof.end()) {
      proof.push_back(position);
    }
  };
  for (const KeyAndValue& read : ReadsOf(history.operations[violation.misplaced])) {
    for (std::size_t i = 0; read.value.has_value() && i < history.operations.size(); ++i) {
      if (Writes(history.operations[i], read.key, read.value)) add(i);
    }
    const auto last =
        std::find_if(violation.prefix.rbegin(), violation.prefix.rend(),
                     [&](std::size_t i) { return Writes(history.operations[i], read.key); });
    if (last != violation.prefix.rend()) add(*last);
  }
  return proof;
}

}  // namespace lockstep::sim::history
