// A node's two SQLite files in a folder of the system.

#ifndef LOCKSTEP_SERVER_SHELL_OS_SQLITE_DISK_H_
#define LOCKSTEP_SERVER_SHELL_OS_SQLITE_DISK_H_

#include <atomic>
#include <cstdint>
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
  void SetStateFreeBytes(std::uint64_t bytes) override { state_free_bytes_ = bytes; }

  const std::string folder_;
  const std::optional<std::string> log_link_target_;
  std::atomic<std::uint64_t> state_free_bytes_ = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_SQLITE_DISK_H_
