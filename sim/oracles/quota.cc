#include "sim/oracles/quota.h"

#include <cstdint>
#include <string>
#include <variant>

#include "core/kv/machine.h"
#include "core/kv/types.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/base/violation.h"

namespace lockstep::sim {

void CheckQuota(const Replica& replica, std::uint64_t quota) {
  // What a key costs beside its value, at least and at most.
  constexpr std::uint64_t kOverheadMin = 56;
  constexpr std::uint64_t kOverheadMax = 104;
  const auto all = std::get<kv::RangeResult>(
      replica.machine().Read(kv::Range{.keys = {"", std::string(kv::kNoEnd)}}));
  std::uint64_t values = 0;
  for (const kv::KeyValue& each : all.found) {
    values += each.value.size();
  }
  const bool is_full = values + all.count * kOverheadMin >= quota;
  const bool has_space = values + all.count * kOverheadMax < quota - quota / 16;
  const Status status = replica.GetStatus(Instant{});
  if (status.short_of_space ? has_space : is_full) {
    throw Violation("the quota follows the data",
                    "node " + std::to_string(status.id.value) +
                        (status.short_of_space ? " refuses" : " accepts") + " more data with " +
                        std::to_string(all.count) + " keys, " + std::to_string(values) +
                        " bytes of values and a quota of " + std::to_string(quota),
                    {{.kind = Evidence::Kind::kApplied,
                      .node = status.id,
                      .index = status.summary.applied_index}});
  }
}

}  // namespace lockstep::sim
