// Writes what state.db holds as a database that an etcd can begin with: all keys with the history that is
// kept, and all leases. Sessions and members stay behind.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_EXPORT_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_EXPORT_H_

#include <cstdint>
#include <functional>

#include "absl/status/status.h"
#include "storage/state_reader.h"

namespace lockstep::server {

// Told about once a MiB how large the file is. An error ends the writing.
using GoOn = std::function<absl::Status(std::uint64_t bytes)>;

// Writes to an open file without content, and does not sync it. Memory is needed for a few pages, and for the
// ids of all leases.
absl::Status WriteEtcdDatabase(storage::StateReader* state, int file, const GoOn& go_on);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_EXPORT_H_
