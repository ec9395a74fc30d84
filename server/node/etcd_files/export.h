// Writes what state.db holds as a database that an etcd can begin with: all keys with the history that is
// kept, all leases, users and roles. Sessions, tokens, alarms and members stay behind.

#ifndef LOCKSTEP_SERVER_NODE_ETCD_FILES_EXPORT_H_
#define LOCKSTEP_SERVER_NODE_ETCD_FILES_EXPORT_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "storage/snapshot/state_reader.h"

namespace lockstep::server {

// Takes the next bytes of the database, and how many follow them. An error ends the export.
using ExportSink = std::function<absl::Status(std::string_view bytes, std::uint64_t remaining)>;

struct Exported {
  Revision revision;
  std::string hash;  // the database's SHA-256, which follows it in a snapshot file
};

// Streams the database from its first byte to its last, about `step_bytes` at a time. Its first pages describe the
// rest, so a pass over the index lays it out before. `check` is called after each step of both passes; its error ends
// the export. Memory is needed for a step, and for the IDs of all leases.
absl::StatusOr<Exported> WriteEtcdDatabase(storage::StateReader* state, const ExportSink& sink,
                                           const std::function<absl::Status()>& check,
                                           std::size_t step_bytes = 1 << 20);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_EXPORT_H_
