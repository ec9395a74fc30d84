// Accesses a field of a ReplicaConfig, or of a struct nested in it, by a pointer to a member. Tables of settings name
// their targets this way: &raft::Config::heartbeat_interval.

#ifndef LOCKSTEP_CORE_BASE_CONFIG_FIELD_H_
#define LOCKSTEP_CORE_BASE_CONFIG_FIELD_H_

#include "core/replica.h"

namespace lockstep {

// `Config` is ReplicaConfig, const or not.
template <class Config, class Field>
auto& ConfigField(Config& config, Field ReplicaConfig::*field) {
  return config.*field;
}
template <class Config, class Field>
auto& ConfigField(Config& config, Field raft::Config::*field) {
  return config.raft.*field;
}
template <class Config, class Field>
auto& ConfigField(Config& config, Field Limits::*field) {
  return config.limits.*field;
}

template <class Config, class Field>
auto& ConfigField(Config& config, Field kv::Bounds::*field) {
  return config.bounds.*field;
}

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_BASE_CONFIG_FIELD_H_
