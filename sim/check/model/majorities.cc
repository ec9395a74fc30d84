#include "sim/check/model/majorities.h"

#include "absl/strings/str_cat.h"

namespace lockstep::sim {

std::string LacksMajority(const raft::Membership& membership,
                          const std::function<bool(NodeId)>& has) {
  const auto lacks = [&](bool leaving) {
    std::size_t voters = 0;
    std::size_t having = 0;
    for (const auto& [id, member] : membership.members) {
      if (leaving ? member.outgoing : member.voter) {
        ++voters;
        having += has(id) ? 1 : 0;
      }
    }
    return 2 * having > voters || (leaving && voters == 0)
               ? std::string()
               : absl::StrCat(having, " of ", voters,
                              leaving ? " voters that are leaving" : " voters");
  };
  // Calls `has` for every voter, because it may have side effects.
  const std::string of_voters = lacks(false);
  const std::string of_leaving = lacks(true);
  return of_voters.empty() ? of_leaving : of_voters;
}

}  // namespace lockstep::sim
