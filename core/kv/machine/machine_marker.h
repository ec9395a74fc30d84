// The marker key records which user-defined state machine owns rows (the keys that hold its data) in a store. It is
// written with the first row, so snapshots and backups carry it. A program without that state machine must not serve
// the store, because it would let clients change the rows.

#ifndef LOCKSTEP_CORE_KV_MACHINE_MACHINE_MARKER_H_
#define LOCKSTEP_CORE_KV_MACHINE_MACHINE_MARKER_H_

#include <string_view>

namespace lockstep::kv {

// The name of the state machine follows, and the value is empty. No client can put such a key.
inline constexpr std::string_view kMarkerPrefix = "lockstep/.state-machine/";
inline constexpr std::string_view kMarkersEnd = "lockstep/.state-machine0";

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_MACHINE_MACHINE_MARKER_H_
