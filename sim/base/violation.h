// The exception that a run throws when a property does not hold, and its evidence.

#ifndef LOCKSTEP_SIM_BASE_VIOLATION_H_
#define LOCKSTEP_SIM_BASE_VIOLATION_H_

#include <cstdint>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "core/types.h"
#include "sim/base/property.h"

namespace lockstep::sim {

// Identifies a trace event that supports a violation, so that the report can highlight it (sim/report/proof.h finds the
// event). Fields that the kind does not use are zero.
struct Evidence {
  enum class Kind : std::uint8_t {
    kLed = 1,    // `node` became leader of `term`; node 0 matches any node
    kVoted,      // `node` adopted `term` and voted in it; term 0 matches its last vote
    kAppended,   // `node` put the entry at `index` into its log; of `term`, if that is not 0
    kCommitted,  // the commit index of `node` reached `index`
    kApplied,    // `node` had applied `index`
    kStored,     // the last writes that `node` began or completed
    kStarted,    // the last start of `node`, and its last crash
    kSent,       // the last message that `node` sent
    kResponded,  // the last response of `node`, and its request
    kOperation,  // the operation at position `operation` of the clients' history
    kCall,       // the call with the number `operation` (TraceRecorder::NextCall), and its end
    kNote,       // the free-text trace event with the number `operation`
    kRevision,   // the committed entry that made the revision `operation`
    kExecuted,   // the effect of the committed entry at `index` on the data
    kWatch,  // the creation and the last two responses of `watch` on stream `operation` of `node`
  };
  Kind kind = Kind::kLed;
  NodeId node{};
  Term term{};
  Index index{};
  std::uint64_t operation = 0;
  std::int64_t watch = 0;

  friend bool operator==(const Evidence&, const Evidence&) = default;
};

inline Evidence RevisionEvidence(Revision revision) {
  return {.kind = Evidence::Kind::kRevision, .operation = revision.value};
}

inline Evidence CallEvidence(std::uint64_t call) {
  return {.kind = Evidence::Kind::kCall, .operation = call};
}

// Reports a broken property. The run stops immediately, because later events prove nothing.
class Violation : public std::runtime_error {
 public:
  // The most relevant evidence comes first.
  Violation(Property property, const std::string& text, std::vector<Evidence> evidence = {})
      : std::runtime_error(text), property_(property.id()), evidence_(std::move(evidence)) {}
  // Creates a violation of a property that an application defines.
  static Violation OfApplication(std::string property, const std::string& text,
                                 std::vector<Evidence> evidence = {}) {
    Violation violation("assertion", text, std::move(evidence));
    violation.property_ = std::move(property);
    return violation;
  }

  const std::string& property() const { return property_; }
  const std::vector<Evidence>& evidence() const { return evidence_; }

 private:
  std::string property_;
  std::vector<Evidence> evidence_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_BASE_VIOLATION_H_
