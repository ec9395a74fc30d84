// Bytes of a database's files and of those beside it, through its VFS and past SQLite: to learn what
// opening the database would find before SQLite touches, recovers or deletes anything, to copy them,
// to write them again as they are, and for files that are not SQLite's. Unlike any other way to open a database, closing such a file leaves
// the locks alone that this process has on it (sqlite.org/howtocorrupt.html, 2.2).

#ifndef LOCKSTEP_STORAGE_FILE_RAW_FILE_H_
#define LOCKSTEP_STORAGE_FILE_RAW_FILE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

struct sqlite3_file;
struct sqlite3_vfs;

namespace lockstep::storage {

class RawFile {
 public:
  enum class Kind { kDatabase, kJournal, kWal };
  enum class Access { kRead, kReadAndWrite };

  // Nullopt if there is no such file; some VFSs say so of an empty one too.
  static absl::StatusOr<std::optional<RawFile>> Open(const std::string& path,
                                                     const std::string& vfs, Kind kind,
                                                     Access access = Access::kRead);
  // Makes a file for writing; its name is durable with its first Sync(). With the default VFS all names in
  // its directory are durable on return: every start comes here, after SQLite has created its write-ahead logs.
  static absl::StatusOr<RawFile> Create(const std::string& path, const std::string& vfs);
  // Removes the file if there is one. That need not be durable.
  static absl::Status Delete(const std::string& path, const std::string& vfs);
  RawFile(RawFile&& other) noexcept;
  RawFile& operator=(RawFile&&) = delete;
  ~RawFile();

  std::uint64_t size_bytes() const { return size_bytes_; }  // when it was opened

  // The `count` bytes at `offset`, into `bytes`; fewer at the end of the file.
  absl::Status Read(std::uint64_t offset, std::size_t count, std::string* bytes) const;
  // The same, but all of them, also where the file was not as large when it was opened. DataLoss if it ends before.
  absl::Status ReadAll(std::uint64_t offset, std::size_t count, std::string* bytes) const;

  // REQUIRES: opened for writing. The first Sync() of a journal or a write-ahead log makes the
  // names in its folder durable, too.
  absl::Status Write(std::uint64_t offset, std::string_view bytes) const;
  absl::Status Truncate(std::uint64_t size) const;
  absl::Status Sync() const;

 private:
  RawFile(std::string path, const std::string& full_path, std::vector<std::uint64_t> file);
  static absl::StatusOr<RawFile> OpenAt(const std::string& path, const std::string& full_path,
                                        sqlite3_vfs* vfs, int flags);
  sqlite3_file* file() const;

  std::string path_;
  // What the VFS was given. It may look at it until the file is closed, to sync its folder.
  std::vector<char> name_;
  // SQLite's VFSs build their file object in memory of the caller, of a size they tell.
  std::vector<std::uint64_t> memory_;
  std::uint64_t size_bytes_ = 0;
};

}  // namespace lockstep::storage

#endif  // LOCKSTEP_STORAGE_FILE_RAW_FILE_H_
