// Derives the requests of any method from its schema. Each aims at the large collections of allocations_test.cc.

#ifndef LOCKSTEP_TESTS_SIM_WORLD_REQUEST_VARIANTS_H_
#define LOCKSTEP_TESTS_SIM_WORLD_REQUEST_VARIANTS_H_

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace lockstep::sim {

// The name of a user with many roles, of a role with many permissions, and of an election with many candidates.
inline constexpr char kLargeName[] = "large";
// The range of the many keys. They all have this lease.
inline constexpr char kLargeKeys[] = "large/";
inline constexpr char kLargeKeysEnd[] = "large0";
inline constexpr std::int64_t kLargeLease = 7;

struct RequestVariant {
  std::string change;  // describes how it differs from the first variant
  std::shared_ptr<const google::protobuf::Message> request;
};

// The first variant names the large collections. Each other one also sets one flag, enumerator, number or member of a
// oneof, at any depth, or has very many operations.
std::vector<RequestVariant> VariantsOf(const google::protobuf::Descriptor* type);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_TESTS_SIM_WORLD_REQUEST_VARIANTS_H_
