// A node's storage on the real file system. Adds the measurement of free space to StoreDisk, which reads and writes the
// databases.

#ifndef LOCKSTEP_SERVER_SHELL_OS_SQLITE_DISK_H_
#define LOCKSTEP_SERVER_SHELL_OS_SQLITE_DISK_H_

#include <optional>
#include <string>

#include "storage/node_store.h"
#include "storage/store_disk.h"

namespace lockstep::server {

class SqliteDisk final : public storage::StoreDisk {
 public:
  // `store` has its files in `data_dir`, and must outlive this object.
  SqliteDisk(storage::NodeStore* store, std::string data_dir);

  DiskSpace Space() const override;

 private:
  const std::string data_dir_;
  const std::optional<std::string> log_link_target_;  // the Raft log's file in wal-dir, if set
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_SQLITE_DISK_H_
