// Parts of a whole state: what snapshots are sent and kept in. All nodes that hold the same state
// have its rows in the same order, that of their ids. A part begins after the row whose id is its
// offset.

#ifndef LOCKSTEP_CORE_KV_FORMAT_PART_H_
#define LOCKSTEP_CORE_KV_FORMAT_PART_H_

#include <cstdint>
#include <optional>
#include <string>

#include "core/kv/rows.h"
#include "core/raft/message.h"

namespace lockstep::kv {

// The rows of `image`, which follow `offset` in a state of its summary and membership; `last` if no
// others follow them. REQUIRES: there are some, or `last`.
raft::SnapshotPart EncodePart(const Image& image, std::uint64_t offset, bool last);

// The rows of a part, with the summary and membership of the whole state. Nullopt, with `error`
// saying why, for anything that EncodePart() cannot have made. Whether the parts fit together is
// Machine::FromImage()'s to check.
std::optional<Image> DecodePart(const raft::SnapshotPart& part, std::string* error);

}  // namespace lockstep::kv

#endif  // LOCKSTEP_CORE_KV_FORMAT_PART_H_
