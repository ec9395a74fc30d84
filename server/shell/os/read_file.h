// Reads whole input files. A read error is never mistaken for the end of the file.

#ifndef LOCKSTEP_SERVER_SHELL_OS_READ_FILE_H_
#define LOCKSTEP_SERVER_SHELL_OS_READ_FILE_H_

#include <string>

#include "absl/status/statusor.h"

namespace lockstep::server {

// Returns the file's contents, or InvalidArgument of the form "PATH: cause".
absl::StatusOr<std::string> ReadFile(const std::string& path);

// Returns all of standard input, or InvalidArgument of the form "standard input: cause".
absl::StatusOr<std::string> ReadStandardInput();

// As above, but the bytes must be text: see DecodeText().
absl::StatusOr<std::string> ReadTextFile(const std::string& path);
absl::StatusOr<std::string> ReadTextFromStandardInput();

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OS_READ_FILE_H_
