// Opens a node's data directory at a start.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_NODE_FILES_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_NODE_FILES_H_

#include <cstdint>
#include <memory>
#include <variant>

#include "core/stored_state.h"
#include "server/node/base/event_log.h"
#include "server/node/base/exit_codes.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "storage/node_store.h"
#include "storage/sqlite/page_size.h"

namespace lockstep::server {

struct OpenedFiles {
  std::unique_ptr<DirectoryLock> wal_lock;  // null without wal-dir; must outlive `store`
  storage::NodeStore store;
  StoredState stored;  // for Replica::Start()
};

// Creates the directory and the databases at a first start, refuses data that is marked as differing from its peers',
// moves the Raft log to wal-dir, and consumes the record of a graceful shutdown. `page_bytes` is SQLite's page size.
// `data` selects how much is read: by default, values are verified only in a small database.
std::variant<OpenedFiles, StartFailure> OpenNodeFiles(
    const Host& host, const Settings& settings, EventLog* log,
    std::uint64_t page_bytes = storage::kPageBytesDefault,
    storage::Data data = storage::Data::kIndexIfLarge);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_NODE_FILES_H_
