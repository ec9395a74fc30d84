// Exports state.db as a database that etcd can start from: all keys with their retained history, and all leases, users
// and roles. Sessions, tokens, alarms and members are not exported.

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

// Receives the next bytes of the database, and the number that remain. An error aborts the export.
using ExportSink = std::function<absl::Status(std::string_view bytes, std::uint64_t remaining)>;

struct Exported {
  Revision revision;
  std::string hash;  // the database's SHA-256, which follows it in a snapshot file
};

// Streams the database sequentially, about `step_bytes` at a time. Its first pages describe the rest, so a first pass
// over the keys computes the layout. `check` is called after each step of both passes; an error aborts the export.
// Memory is needed for one step, and for the IDs of all leases.
absl::StatusOr<Exported> WriteEtcdDatabase(storage::StateReader* state, const ExportSink& sink,
                                           const std::function<absl::Status()>& check,
                                           std::size_t step_bytes = 1 << 20);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ETCD_FILES_EXPORT_H_
