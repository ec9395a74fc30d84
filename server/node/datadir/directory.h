// Crash-safe operations on directories and small files.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_DIRECTORY_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_DIRECTORY_H_

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/node/base/file_system.h"

namespace lockstep::server {

// Durably creates `directory` and any missing parents. Also completes an interrupted earlier call.
absl::Status MakeDirectories(FileSystem& files, const std::filesystem::path& directory);

absl::StatusOr<std::string> ReadFile(FileSystem& files, const std::filesystem::path& path);

// Durably replaces the contents of `path` with `bytes`. A crash leaves the old contents or the new ones.
absl::Status ReplaceFile(FileSystem& files, const std::filesystem::path& path,
                         std::string_view bytes);

// Renames a file within one file system, durably.
absl::Status MoveFile(FileSystem& files, const std::filesystem::path& from,
                      const std::filesystem::path& to);

// Moves those of `names` that exist from the directory `from` to `to`, in order, each durably.
absl::Status MoveFiles(FileSystem& files, const std::vector<std::string>& names,
                       const std::filesystem::path& from, const std::filesystem::path& to);

// Removes a file, or a directory with its contents, durably. Succeeds if there is none.
absl::Status RemoveAll(FileSystem& files, const std::filesystem::path& path);

// Gives `path` the owner and mode of `model`, since a tool may run as another user than the node.
absl::Status CopyOwnerAndMode(FileSystem& files, const std::filesystem::path& model,
                              const std::filesystem::path& path);

absl::StatusOr<bool> Exists(FileSystem& files, const std::filesystem::path& path);

// Returns false only if `path` is certainly absent. Use it only where a wrong "true" is harmless: after an I/O error,
// the caller tries to use the file and reports that error, instead of skipping the file.
bool MayExist(FileSystem& files, const std::filesystem::path& path);

bool IsDirectory(FileSystem& files, const std::filesystem::path& path);

// Returns the sorted names in `directory` that start with `prefix`, or none if it cannot be listed.
std::vector<std::string> NamesWithPrefix(FileSystem& files, const std::filesystem::path& directory,
                                         std::string_view prefix);
// Whether `path` is a symbolic link or a mount point, so that its contents may be on another volume.
absl::StatusOr<bool> IsLinkOrMountPoint(FileSystem& files, const std::filesystem::path& path);

// Returns the size of a SQLite database and its companion files, such as its -wal file. Missing files count as 0.
// Safe to call while another thread writes them.
std::uint64_t DatabaseBytes(FileSystem& files, const std::filesystem::path& path);

// Returns "log.db" and "state.db", in this order, each followed by the names of its companion files.
// The value files that `directory` has come last.
absl::StatusOr<std::vector<std::string>> DatabaseFileNames(FileSystem& files,
                                                           const std::filesystem::path& directory);
// Returns the names of the value files (storage/state/value_file.h) in a data directory.
absl::StatusOr<std::vector<std::string>> ValueFileNames(FileSystem& files,
                                                        const std::filesystem::path& directory);

// Formats a time for use in file names: "20240131T235959.123Z".
std::string FormatTimestamp(Duration unix_time);
// Returns nullopt for any text that FormatTimestamp() does not return.
std::optional<Duration> ParseTimestamp(const std::string& text);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_DIRECTORY_H_
