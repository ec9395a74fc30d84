// The node's FileSystem on a simulated disk. Every call takes no virtual time, and fails once the disk's process is
// dead. There are no symbolic links, and permissions are stored but not enforced.

#ifndef LOCKSTEP_SIM_DISK_FILE_SYSTEM_H_
#define LOCKSTEP_SIM_DISK_FILE_SYSTEM_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/file_system.h"
#include "sim/disk/disk.h"
#include "sim/disk/vfs.h"
#include "storage/status.h"

namespace lockstep::sim {

class SimFileSystem final : public server::FileSystem {
 public:
  // `vfs` must outlive this. Files and locks count as handles of its disk.
  explicit SimFileSystem(const Vfs& vfs) : disk_(vfs.disk()), vfs_(vfs.name()) {}

  std::string vfs() const override { return vfs_; }

  absl::StatusOr<std::unique_ptr<server::File>> OpenForReading(const Path& path) override {
    std::unique_ptr<FileHandle> handle;
    const IoResult result =
        path.empty() ? IoResult::kNotFound : disk_.Open(path.native(), {}, handle);
    LOCKSTEP_RETURN_IF_ERROR(ToStatus(result, path));
    return std::make_unique<SimFile>(std::move(handle), path);
  }

  absl::StatusOr<std::unique_ptr<server::File>> Create(const Path& path,
                                                       std::uint32_t mode) override {
    const bool existed = disk_.Exists(path.native());
    std::unique_ptr<FileHandle> handle;
    LOCKSTEP_RETURN_IF_ERROR(ToStatus(disk_.Open(path.native(), {.create = true}, handle), path));
    LOCKSTEP_RETURN_IF_ERROR(existed ? ToStatus(handle->Truncate(0), path) : SetMode(path, mode));
    return std::make_unique<SimFile>(std::move(handle), path);
  }

  absl::Status Rename(const Path& from, const Path& to) override {
    return ToStatus(disk_.Rename(from.native(), to.native()), from);
  }

  absl::Status Remove(const Path& path) override {
    return ToStatus(disk_.Delete(path.native()), path);
  }

  absl::StatusOr<bool> RemoveRecursively(const Path& path) override {
    const absl::StatusOr<server::FileInfo> info = Stat(path);
    if (absl::IsNotFound(info.status())) {
      return false;
    }
    LOCKSTEP_RETURN_IF_ERROR(info.status());
    if (info->type == server::FileType::kDirectory) {
      LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> names, ListDirectory(path));
      for (const std::string& name : names) {
        LOCKSTEP_RETURN_IF_ERROR(RemoveRecursively(path / name).status());
      }
    }
    LOCKSTEP_RETURN_IF_ERROR(Remove(path));
    return true;
  }

  absl::Status MakeDirectory(const Path& path) override {
    return ToStatus(disk_.MakeDirectory(path.native()), path);
  }

  absl::StatusOr<std::vector<std::string>> ListDirectory(const Path& path) override {
    std::vector<std::string> names;
    LOCKSTEP_RETURN_IF_ERROR(ToStatus(disk_.ListDirectory(path.native(), names), path));
    return names;
  }

  absl::Status SyncDirectory(const Path& path) override {
    return ToStatus(path.empty() ? IoResult::kNotFound : disk_.SyncDirectory(path.native()), path);
  }

  std::unique_ptr<server::DirectoryLock> TryLockDirectory(const Path& path) override {
    std::unique_ptr<FileHandle> handle;
    if (disk_.Open((path / ".").native(), {}, handle) != IoResult::kOk || !handle->TryLock()) {
      return nullptr;
    }
    return std::make_unique<SimFile>(std::move(handle), path);
  }

  absl::StatusOr<server::FileInfo> Stat(const Path& path) override {
    server::FileInfo info;
    LOCKSTEP_RETURN_IF_ERROR(ToStatus(disk_.Stat(path.native(), info), path));
    return info;
  }

  absl::StatusOr<server::FileInfo> StatLink(const Path& path) override { return Stat(path); }
  bool IsMountPoint(const Path& path) override { return disk_.IsMountPoint(path.native()); }
  absl::StatusOr<std::uint64_t> FreeBytes(const Path& /*path*/) override { return disk_.room(); }

  std::uint32_t user() const override { return disk_.user().user; }

  absl::Status SetOwner(const Path& path, server::FileOwner owner) override {
    return ToStatus(disk_.SetAttributes(path.native(), owner, std::nullopt), path);
  }

  absl::Status SetMode(const Path& path, std::uint32_t mode) override {
    return ToStatus(disk_.SetAttributes(path.native(), std::nullopt, mode), path);
  }

  Duration BirthTime(const Path& path) override { return disk_.BirthTime(path.native()); }

 private:
  static absl::Status ToStatus(IoResult result, const std::string& path) {
    switch (result) {
      case IoResult::kOk:
        return absl::OkStatus();
      case IoResult::kFull:
        return absl::ResourceExhaustedError(path + ": No space left on device");
      case IoResult::kNotFound:
        return absl::NotFoundError(path + ": No such file or directory");
      case IoResult::kExists:
        return absl::AlreadyExistsError(path + ": File exists");
      case IoResult::kInvalid:
        return absl::InternalError(path + ": Invalid argument");
      case IoResult::kIoError:
        break;
    }
    return absl::InternalError(path + ": Input/output error");
  }

  class SimFile final : public server::File, public server::DirectoryLock {
   public:
    SimFile(std::unique_ptr<FileHandle> handle, std::string path)
        : handle_(std::move(handle)), path_(std::move(path)) {}

    absl::StatusOr<std::size_t> Read(std::uint64_t offset, char* to, std::size_t size) override {
      std::size_t count = 0;
      LOCKSTEP_RETURN_IF_ERROR(ToStatus(handle_->Read(offset, size, to, count), path_));
      return count;
    }
    absl::Status Write(std::uint64_t offset, std::string_view bytes) override {
      return bytes.empty() ? absl::OkStatus() : ToStatus(handle_->Write(offset, bytes), path_);
    }
    absl::Status WriteBack(std::uint64_t /*offset*/, std::uint64_t /*size*/) override {
      return ToStatus(handle_->WriteBack(), path_);
    }
    absl::Status Sync() override { return ToStatus(handle_->Sync(), path_); }
    absl::StatusOr<server::FileInfo> Stat() override {
      server::FileInfo info;
      LOCKSTEP_RETURN_IF_ERROR(ToStatus(handle_->Stat(info), path_));
      return info;
    }
    bool TryLockShared() override { return !handle_->is_locked(); }
    absl::Status Close() override {
      handle_.reset();
      return absl::OkStatus();
    }

   private:
    std::unique_ptr<FileHandle> handle_;
    const std::string path_;
  };

  Disk& disk_;
  const std::string vfs_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_DISK_FILE_SYSTEM_H_
