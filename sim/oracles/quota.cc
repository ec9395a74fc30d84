#include "sim/oracles/quota.h"

#include <cstdint>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "core/kv/machine.h"
#include "core/kv/types.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void CheckQuota(const Replica& replica, std::uint64_t quota) {
  // What a key costs beside its value, at least and at most.
  constexpr std::uint64_t kOverheadMin = 64;
  constexpr std::uint64_t kOverheadMax = 80;
  const kv::History& history = replica.machine().store().history();
  std::uint64_t keys = 0;
  std::uint64_t values = 0;
  history.Walk({"", std::string(kv::kNoEnd)}, {}, [&](const kv::Version& version) {
    ++keys;
    values += version.value_size();
    return true;
  });
  const bool is_full = values + keys * kOverheadMin >= quota;
  const bool has_space = values + keys * kOverheadMax < quota - quota / 16;
  const Status status = replica.GetStatus(Instant{});
  if (status.short_of_space ? has_space : is_full) {
    throw Violation(
        "the quota follows the data",
        absl::StrCat("node ", status.id.value, " ", status.short_of_space ? "refuses" : "accepts",
                     " more data, but its ", keys, " keys with ", values, " bytes of values ",
                     status.short_of_space ? "are well below" : "reach", " its quota of ", quota,
                     " bytes"),
        {{.kind = Evidence::Kind::kApplied,
          .node = status.id,
          .index = status.summary.applied_index}});
  }
}

}  // namespace lockstep::sim
