// The encoding and the validity of a user's limits. Commands, rows and backups all carry this encoding.

#ifndef LOCKSTEP_CORE_KV_AUTH_LIMITS_H_
#define LOCKSTEP_CORE_KV_AUTH_LIMITS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/kv/auth_types.h"

namespace lockstep::kv {

// Returns a UserLimits message of command.proto, which is empty without limits.
std::string EncodeLimits(const UserLimits& limits);
// Returns nullopt if the bytes are malformed.
std::optional<UserLimits> DecodeLimits(std::string_view bytes);

// Returns why the user must not get these limits, or an empty string.
std::string ValidateLimits(std::string_view user, const UserLimits& limits);

// Returns the LeaseRow::owner for a user's leases. It depends only on the name, so it is equal in a restored cluster and
// in a standby. It is 0 for root, who cannot have limits.
std::uint64_t LeaseOwnerOf(std::string_view user);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_AUTH_LIMITS_H_
