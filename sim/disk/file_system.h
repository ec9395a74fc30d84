// The node's FileSystem on a simulated disk. Every call takes no virtual time, and fails once the disk's process is
// dead. There are no symbolic links, and permissions are stored but not enforced.

#ifndef LOCKSTEP_SIM_DISK_FILE_SYSTEM_H_
#define LOCKSTEP_SIM_DISK_FILE_SYSTEM_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"
#include "sim/disk/disk.h"
#include "sim/disk/vfs.h"

namespace lockstep::sim {

class SimFileSystem final : public server::FileSystem {
 public:
  // `vfs` must outlive this. Files and locks count as handles of its disk.
  explicit SimFileSystem(const Vfs& vfs) : disk_(vfs.disk()), vfs_(vfs.name()) {}

  std::string vfs() const override { return vfs_; }

  absl::StatusOr<std::unique_ptr<server::File>> OpenForReading(const Path& path) override;
  absl::StatusOr<std::unique_ptr<server::File>> Create(const Path& path,
                                                       std::uint32_t mode) override;

  absl::Status Rename(const Path& from, const Path& to) override;
  absl::Status Remove(const Path& path) override;
  absl::StatusOr<bool> RemoveRecursively(const Path& path) override;

  absl::Status MakeDirectory(const Path& path) override;
  absl::StatusOr<std::vector<std::string>> ListDirectory(const Path& path) override;
  absl::Status SyncDirectory(const Path& path) override;
  std::unique_ptr<server::DirectoryLock> TryLockDirectory(const Path& path) override;

  absl::StatusOr<server::FileInfo> Stat(const Path& path) override;
  absl::StatusOr<server::FileInfo> StatLink(const Path& path) override { return Stat(path); }
  bool IsMountPoint(const Path& path) override { return disk_.IsMountPoint(path.native()); }
  absl::StatusOr<std::uint64_t> FreeBytes(const Path& /*path*/) override { return disk_.room(); }

  std::uint32_t user() const override { return disk_.user().user; }
  absl::Status SetOwner(const Path& path, server::FileOwner owner) override;
  absl::Status SetMode(const Path& path, std::uint32_t mode) override;

 private:
  Disk& disk_;
  const std::string vfs_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DISK_FILE_SYSTEM_H_
