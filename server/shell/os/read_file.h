// Files that people hand in, whole or not at all: what cannot be read is never taken for empty.

#ifndef LOCKSTEP_SERVER_SHELL_OS_READ_FILE_H_
#define LOCKSTEP_SERVER_SHELL_OS_READ_FILE_H_

#include <string>

#include "absl/status/statusor.h"

namespace lockstep::server {

// All bytes of a file. InvalidArgument has the form "PATH: the system's reason".
absl::StatusOr<std::string> ReadFile(const std::string& path);

// All that standard input gives until its end. InvalidArgument has the form "standard input: ...".
absl::StatusOr<std::string> ReadStandardInput();

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_READ_FILE_H_
