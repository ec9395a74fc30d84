#include "sim/disk/file_system.h"

#include <cstddef>
#include <optional>
#include <string_view>
#include <utility>

#include "storage/status.h"

namespace lockstep::sim {
namespace {

absl::Status ToStatus(IoResult result, const std::string& path) {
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

}  // namespace

absl::StatusOr<std::unique_ptr<server::File>> SimFileSystem::OpenForReading(const Path& path) {
  std::unique_ptr<FileHandle> handle;
  const IoResult result =
      path.empty() ? IoResult::kNotFound : disk_.Open(path.native(), {}, handle);
  LOCKSTEP_RETURN_IF_ERROR(ToStatus(result, path));
  return std::make_unique<SimFile>(std::move(handle), path);
}

absl::StatusOr<std::unique_ptr<server::File>> SimFileSystem::Create(const Path& path,
                                                                    std::uint32_t mode) {
  const bool existed = disk_.Exists(path.native());
  std::unique_ptr<FileHandle> handle;
  LOCKSTEP_RETURN_IF_ERROR(ToStatus(disk_.Open(path.native(), {.create = true}, handle), path));
  LOCKSTEP_RETURN_IF_ERROR(existed ? ToStatus(handle->Truncate(0), path) : SetMode(path, mode));
  return std::make_unique<SimFile>(std::move(handle), path);
}

absl::Status SimFileSystem::Rename(const Path& from, const Path& to) {
  return ToStatus(disk_.Rename(from.native(), to.native()), from);
}

absl::Status SimFileSystem::Remove(const Path& path) {
  return ToStatus(disk_.Delete(path.native()), path);
}

absl::StatusOr<bool> SimFileSystem::RemoveRecursively(const Path& path) {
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

absl::Status SimFileSystem::MakeDirectory(const Path& path) {
  return ToStatus(disk_.MakeDirectory(path.native()), path);
}

absl::StatusOr<std::vector<std::string>> SimFileSystem::ListDirectory(const Path& path) {
  std::vector<std::string> names;
  LOCKSTEP_RETURN_IF_ERROR(ToStatus(disk_.ListDirectory(path.native(), names), path));
  return names;
}

absl::Status SimFileSystem::SyncDirectory(const Path& path) {
  return ToStatus(path.empty() ? IoResult::kNotFound : disk_.SyncDirectory(path.native()), path);
}

std::unique_ptr<server::DirectoryLock> SimFileSystem::TryLockDirectory(const Path& path) {
  std::unique_ptr<FileHandle> handle;
  if (disk_.Open((path / ".").native(), {}, handle) != IoResult::kOk || !handle->TryLock()) {
    return nullptr;
  }
  return std::make_unique<SimFile>(std::move(handle), path);
}

absl::StatusOr<server::FileInfo> SimFileSystem::Stat(const Path& path) {
  server::FileInfo info;
  LOCKSTEP_RETURN_IF_ERROR(ToStatus(disk_.Stat(path.native(), info), path));
  return info;
}

absl::Status SimFileSystem::SetOwner(const Path& path, server::FileOwner owner) {
  return ToStatus(disk_.SetAttributes(path.native(), owner, std::nullopt), path);
}

absl::Status SimFileSystem::SetMode(const Path& path, std::uint32_t mode) {
  return ToStatus(disk_.SetAttributes(path.native(), std::nullopt, mode), path);
}

}  // namespace lockstep::sim
