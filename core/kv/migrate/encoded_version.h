// A command and a session's row begin with the lowest cluster version that has all of their fields. Readers accept no
// other number, so it is part of the format. This file's source also defines kv::VersionOf().

#ifndef LOCKSTEP_CORE_KV_MIGRATE_ENCODED_VERSION_H_
#define LOCKSTEP_CORE_KV_MIGRATE_ENCODED_VERSION_H_

#include <cstdint>

#include "core/kv/types.h"

namespace lockstep::kv {

// `body_version` is the command's VersionOf().
std::uint32_t EncodedVersionOf(std::uint32_t body_version, bool has_credentials);
std::uint32_t EncodedVersionOf(const SessionRow& row);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MIGRATE_ENCODED_VERSION_H_
