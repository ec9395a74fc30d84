// Files and directories as deterministic code sees them, at the level of system calls. Programs pass
// SystemFileSystem() (server/shell/os/system_host.h), and the simulator passes a simulated disk.
//
// No change is durable until it is synced: contents need File::Sync(), and names need SyncDirectory(). The sequences
// that survive a power cut are in server/node/datadir/directory.h.
//
// An error's message is "PATH: the system's reason". Its code is NotFound, AlreadyExists, ResourceExhausted (the
// disk is full) or Internal.

#ifndef LOCKSTEP_SERVER_NODE_BASE_FILE_SYSTEM_H_
#define LOCKSTEP_SERVER_NODE_BASE_FILE_SYSTEM_H_

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "net/environment.h"

namespace lockstep::server {

enum class FileType : std::uint8_t { kRegular, kDirectory, kSymbolicLink, kOther };

struct FileOwner {
  std::uint32_t user = 0;
  std::uint32_t group = 0;

  friend bool operator==(const FileOwner&, const FileOwner&) = default;
};

struct FileInfo {
  FileType type = FileType::kRegular;
  std::uint64_t size = 0;
  Duration modified;  // since 1970
  FileOwner owner;
  std::uint32_t mode = 0;   // the permission bits
  std::uint64_t inode = 0;  // 0 if unknown
};

// An open file, for one task at a time. The destructor closes it.
class File {
 public:
  virtual ~File() = default;

  // Returns how many bytes were read: fewer than `size` only at the end of the file.
  virtual absl::StatusOr<std::size_t> Read(std::uint64_t offset, char* to, std::size_t size) = 0;
  virtual absl::Status Write(std::uint64_t offset, std::string_view bytes) = 0;
  // Writes this range back to the disk in small steps, so that the syncs of the Raft log do not wait behind all of it.
  // Makes nothing durable. After an error the file has lost data, even if Sync() succeeds.
  virtual absl::Status WriteBack(std::uint64_t offset, std::uint64_t size) = 0;
  virtual absl::Status Sync() = 0;
  virtual absl::StatusOr<FileInfo> Stat() = 0;
  // Takes a shared lock until the file is closed. False only if another process holds an exclusive one.
  virtual bool TryLockShared() = 0;
  // Some file systems report write errors only now. REQUIRES: no call follows.
  virtual absl::Status Close() = 0;
};

// Held until it is destroyed, or until the process ends.
class DirectoryLock {
 public:
  virtual ~DirectoryLock() = default;
};

// Thread-safe.
class FileSystem {
 public:
  using Path = std::filesystem::path;

  virtual ~FileSystem() = default;

  // The SQLite VFS through which storage/ reaches the same files. Empty: the default one.
  virtual std::string vfs() const = 0;

  virtual absl::StatusOr<std::unique_ptr<File>> OpenForReading(const Path& path) = 0;
  // Opens for writing, and truncates an existing file.
  virtual absl::StatusOr<std::unique_ptr<File>> Create(const Path& path, std::uint32_t mode) = 0;

  // Replaces a file at `to` atomically.
  virtual absl::Status Rename(const Path& from, const Path& to) = 0;
  // Removes a file or an empty directory.
  virtual absl::Status Remove(const Path& path) = 0;
  // Removes a file, or a directory with its contents. Not atomic. False: there was none.
  virtual absl::StatusOr<bool> RemoveRecursively(const Path& path) = 0;

  virtual absl::Status MakeDirectory(const Path& path) = 0;
  // Returns the names of the directory's entries, sorted.
  virtual absl::StatusOr<std::vector<std::string>> ListDirectory(const Path& path) = 0;
  // Returns PermissionDenied if this user may not open the directory.
  virtual absl::Status SyncDirectory(const Path& path) = 0;
  // Takes an exclusive advisory lock. Returns null if the lock is held or the directory cannot be opened.
  virtual std::unique_ptr<DirectoryLock> TryLockDirectory(const Path& path) = 0;

  // Also returns NotFound if a component of the path is not a directory.
  virtual absl::StatusOr<FileInfo> Stat(const Path& path) = 0;
  // As Stat(), but does not follow a symbolic link at `path`.
  virtual absl::StatusOr<FileInfo> StatLink(const Path& path) = 0;
  // Returns false if unknown.
  virtual bool IsMountPoint(const Path& path) = 0;
  // Returns the bytes available to an unprivileged user on the file system that holds `path`.
  virtual absl::StatusOr<std::uint64_t> FreeBytes(const Path& path) = 0;

  // Returns the user ID that owns the files this process creates.
  virtual std::uint32_t user() const = 0;
  // Does not follow a symbolic link at `path`.
  virtual absl::Status SetOwner(const Path& path, FileOwner owner) = 0;
  virtual absl::Status SetMode(const Path& path, std::uint32_t mode) = 0;

  // Returns when the file was created, or 0 if unknown. A rename keeps this time, and `cp -a` cannot.
  virtual Duration BirthTime(const Path& path) = 0;
};

// The machine that a node or a tool runs on: real (server/shell/os/system_host.h) or simulated.
struct Host {
  net::Environment& environment;
  FileSystem& files;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_FILE_SYSTEM_H_
