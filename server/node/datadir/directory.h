// Folders and small files that survive a power cut.

#ifndef LOCKSTEP_SERVER_NODE_DATADIR_DIRECTORY_H_
#define LOCKSTEP_SERVER_NODE_DATADIR_DIRECTORY_H_

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>

namespace lockstep::server {

// Each returns what went wrong, with the path in it; empty if nothing did.

// Makes `folder` and its parents where absent, durably.
std::string MakeFolder(const std::filesystem::path& folder);

// Makes sure that the names in `folder` survive a power cut, as they are now.
std::string SyncFolder(const std::filesystem::path& folder);

// Makes `bytes` all that `path` holds, durably. A crash leaves the old contents or the new ones.
std::string ReplaceFile(const std::filesystem::path& path, std::string_view bytes);

// Renames a file of one folder into another one of the same file system, durably.
std::string MoveFile(const std::filesystem::path& from, const std::filesystem::path& to);

// Removes a file, or a directory with its contents, durably. Succeeds if there is none.
std::string RemoveAll(const std::filesystem::path& path);

// False only if `path` is certainly absent. After an I/O error the caller goes on to use the file, and reports
// what that gives, instead of skipping it.
bool MayExist(const std::filesystem::path& path);

// Whether `path` is a symbolic link or a mount point, so that its contents may be on another volume.
bool IsLinkOrMountPoint(const std::filesystem::path& path);

// Of a database with all that lies beside it (storage/database_file.h); 0 for what is not there. Asks the file
// system, so that any thread may ask while another writes.
std::uint64_t DatabaseBytes(const std::filesystem::path& path);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_DATADIR_DIRECTORY_H_
