#include "sim/oracles/transfer_rule.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

constexpr char kProperty[] = "leadership is handed over in order";

}  // namespace

void TransferRule::Took() const {
  if (began_.has_value()) {
    throw Violation(
        kProperty,
        absl::StrCat("node ", node_.value,
                     " appended a command, but must refuse commands during a leadership transfer"),
        {{.kind = Evidence::Kind::kSent, .node = node_}});
  }
}

void TransferRule::DoneWhatWasDue() const {
  if (began_.has_value() && latest_ >= *began_ + election_timeout_) {
    throw Violation(
        kProperty,
        absl::StrCat("node ", node_.value, " has been transferring leadership for ",
                     (latest_ - *began_).ns / 1000, " us, but must abort the transfer after ",
                     election_timeout_.ns / 1000, " us"),
        {{.kind = Evidence::Kind::kSent, .node = node_}});
  }
}

void TransferRule::Campaigns(Term term) const {
  if (asked_.Next() != term) {
    throw Violation(
        kProperty,
        absl::StrCat("node ", node_.value, " campaigned in term ", term.value,
                     " as the target of a leadership transfer, but ",
                     asked_ == Term()
                         ? "it received no TimeoutNow"
                         : absl::StrCat("its latest TimeoutNow is of term ", asked_.value)),
        {{.kind = Evidence::Kind::kSent, .node = node_}});
  }
}

}  // namespace lockstep::sim
