// Writes what state.db holds as a database that an etcd can begin with: all keys with the history that is
// kept, all leases, users and roles. Sessions, tokens, alarms and members stay behind.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_EXPORT_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_EXPORT_H_

#include <cstddef>
#include <cstdint>
#include <functional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/node/base/file_system.h"
#include "storage/state_reader.h"

namespace lockstep::server {

// Is told the size of the file after about every `step_bytes`. An error ends the writing.
using GoOn = std::function<absl::Status(std::uint64_t bytes)>;

struct Exported {
  Revision revision;
  std::uint64_t records_checksum = 0;  // as bolt::Writer computes it
};

// Writes to an open file without content, and does not sync it. Memory is needed for a few pages, and for the
// ids of all leases.
absl::StatusOr<Exported> WriteEtcdDatabase(storage::StateReader* state, File* file,
                                           const GoOn& go_on, std::size_t step_bytes = 1 << 20);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_EXPORT_H_
