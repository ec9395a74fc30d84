// The cluster version that introduced each rule and each part of a command. Only this directory and tests include this.
// Release 0.1 has version 1, 0.2 has 4, 0.3 has 5, 0.4 has 6 and 0.5 has 7.

#ifndef LOCKSTEP_CORE_KV_MIGRATE_VERSIONS_H_
#define LOCKSTEP_CORE_KV_MIGRATE_VERSIONS_H_

#include <cstdint>

namespace lockstep::kv {

inline constexpr std::uint32_t kRulesWithOwners = 2;
inline constexpr std::uint32_t kRulesWithHistory = 4;
inline constexpr std::uint32_t kRulesWithAdvance = 5;
inline constexpr std::uint32_t kRulesWithLargeRevisions = 5;
inline constexpr std::uint32_t kRulesWithSignedLeases = 5;
inline constexpr std::uint32_t kRulesWithSelectedSize = 5;
inline constexpr std::uint32_t kRulesWithAuth = 5;
inline constexpr std::uint32_t kRulesWithInvocations = 5;
inline constexpr std::uint32_t kRulesWithCompressedValues = 6;
inline constexpr std::uint32_t kRulesWithRenewalsInMemory = 7;
inline constexpr std::uint32_t kRulesWithStandby = 7;
inline constexpr std::uint32_t kRulesWithUserLimits = 8;

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MIGRATE_VERSIONS_H_
