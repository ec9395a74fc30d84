// A node's two SQLite files in a folder of the system.

#ifndef LOCKSTEP_SERVER_SHELL_OS_SQLITE_DISK_H_
#define LOCKSTEP_SERVER_SHELL_OS_SQLITE_DISK_H_

#include <optional>
#include <string>

#include "storage/node_store.h"
#include "storage/store_disk.h"

namespace lockstep::server {

class SqliteDisk final : public storage::StoreDisk {
 public:
  // The files of `store`, which must outlive this, are in `folder`.
  SqliteDisk(storage::NodeStore* store, std::string folder);

  DiskSpace Space() const override;

 private:
  const std::string folder_;
  const std::optional<std::string> log_link_target_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_SQLITE_DISK_H_
