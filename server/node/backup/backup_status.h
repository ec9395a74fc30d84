// The status of a node's scheduled backups.

#ifndef LOCKSTEP_SERVER_NODE_BACKUP_BACKUP_STATUS_H_
#define LOCKSTEP_SERVER_NODE_BACKUP_BACKUP_STATUS_H_

#include <cstdint>
#include <optional>
#include <string>

#include "core/types.h"

namespace lockstep::server {

// A backup file, as its name describes it.
struct BackupFile {
  std::string name;
  Duration time;  // since 1970; the backup has every write that was acknowledged earlier
  Revision revision;
  std::uint64_t bytes = 0;  // known once it is verified
};

struct BackupStatus {
  Duration interval;
  std::optional<BackupFile> newest;  // the newest verified one
  Duration age;                      // of `newest`
  std::uint64_t failures = 0;        // since the start of the process
  std::string error;                 // of the last attempt; empty if it succeeded
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BACKUP_BACKUP_STATUS_H_
