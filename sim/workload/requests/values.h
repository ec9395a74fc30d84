// Draws the keys, values and numbers of generated requests: mostly ordinary ones, and sometimes extreme ones.

#ifndef LOCKSTEP_SIM_WORKLOAD_REQUESTS_VALUES_H_
#define LOCKSTEP_SIM_WORKLOAD_REQUESTS_VALUES_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "sim/workload/user/user.h"

namespace lockstep::sim {

// A value of at least this size is unique in the run.
inline constexpr std::size_t kUniqueValueBytesMin = 4;

std::string DrawBytes(User& user, std::size_t size);
// Returns an empty key, or one with the user's prefix.
std::string DrawAnyKey(User& user);
std::string DrawRangeEnd(User& user, const std::string& key);
// Returns text, arbitrary bytes, or bytes that resemble a format in which the product stores values.
std::string DrawValue(User& user);
// No result is a revision above 1 to which a store may advance.
std::int64_t DrawBoundary(User& user);

// These pick from a few, so that callers conflict.
std::string DrawUserName(User& user);
std::string DrawRoleName(User& user);
std::string DrawPassword(User& user);
std::string DrawOneOf(User& user, std::initializer_list<std::string_view> choices);

// The only user to whom this script may give limits.
inline std::string TenantName(const User& user) { return "tenant" + std::to_string(user.number); }

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_REQUESTS_VALUES_H_
