// Keeps a node's data from other users: files have mode 0600, and directories 0700.

#ifndef LOCKSTEP_SERVER_SHELL_OS_PRIVATE_FILES_H_
#define LOCKSTEP_SERVER_SHELL_OS_PRIVATE_FILES_H_

#include <sys/types.h>

#include <filesystem>

namespace lockstep::server {

// Makes all that the process creates from now on private. REQUIRES: no other thread runs.
void MakeNewFilesPrivate();

// Returns `mode` under the operator's umask, for what holds no data and may be shared with a group: log files and
// sockets.
mode_t SharedMode(mode_t mode);

// Makes a node's files in its data-dir or wal-dir private, and the directory too unless it holds other files. Skips
// what this user may not change, such as the root of a Kubernetes volume.
void MakeDataPrivate(const std::filesystem::path& directory);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_PRIVATE_FILES_H_
