// Directories and small files that survive a power cut.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_DIRECTORY_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_DIRECTORY_H_

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/types.h"
#include "server/node/base/file_system.h"

namespace lockstep::server {

// Creates `directory` and its parents where absent, durably. Finishes a call that was cut off.
absl::Status MakeDirectories(FileSystem& files, const std::filesystem::path& directory);

absl::StatusOr<std::string> ReadFile(FileSystem& files, const std::filesystem::path& path);

// Makes `bytes` all that `path` holds, durably. A crash leaves the old contents or the new ones.
absl::Status ReplaceFile(FileSystem& files, const std::filesystem::path& path,
                         std::string_view bytes);

// Renames a file within one file system, durably.
absl::Status MoveFile(FileSystem& files, const std::filesystem::path& from,
                      const std::filesystem::path& to);

// Removes a file, or a directory with its contents, durably. Succeeds if there is none.
absl::Status RemoveAll(FileSystem& files, const std::filesystem::path& path);

// Gives `path` the owner and mode of `model`: whoever runs a command need not be who runs the node.
absl::Status MakeLike(FileSystem& files, const std::filesystem::path& model,
                      const std::filesystem::path& path);

absl::StatusOr<bool> Exists(FileSystem& files, const std::filesystem::path& path);

// False only if `path` is certainly absent. Only for callers to whom "true" is harmless: after an I/O error the caller goes on to use the file, and reports
// what that gives, instead of skipping it.
bool MayExist(FileSystem& files, const std::filesystem::path& path);

bool IsDirectory(FileSystem& files, const std::filesystem::path& path);

// Whether `path` is a symbolic link or a mount point, so that its contents may be on another volume.
absl::StatusOr<bool> IsLinkOrMountPoint(FileSystem& files, const std::filesystem::path& path);

// The size of a database and its companion files (storage/sqlite/database_file.h). Missing files count as 0. Any thread
// may ask while another writes.
std::uint64_t DatabaseBytes(FileSystem& files, const std::filesystem::path& path);

// For the names of files and directories: "20240131T235959.123Z".
std::string FormatTimestamp(Duration unix_time);
// Nullopt for any text that FormatTimestamp() does not return.
std::optional<Duration> ParseTimestamp(const std::string& text);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_DIRECTORY_H_
