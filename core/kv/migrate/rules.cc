#include "core/kv/migrate/rules.h"

#include "core/kv/migrate/versions.h"

namespace lockstep::kv {

Rules RulesOf(std::uint32_t cluster_version) {
  return {.bounds_sessions = cluster_version >= kRulesWithOwners,
          .bounds_replies = cluster_version >= kRulesWithOwners,
          .keeps_history = cluster_version >= kRulesWithHistory,
          .has_large_revisions = cluster_version >= kRulesWithLargeRevisions,
          .has_signed_leases = cluster_version >= kRulesWithSignedLeases,
          .counts_selected_keys = cluster_version >= kRulesWithSelectedSize,
          .has_credentials = cluster_version >= kRulesWithAuth,
          .expires_leases_by_command = cluster_version >= kRulesWithRenewalsInMemory,
          .has_lease_owners = cluster_version >= kRulesWithUserLimits};
}

}  // namespace lockstep::kv
