#include "server/shell/os/read_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "core/base/parsing.h"
#include "core/base/status_macros.h"

namespace lockstep::server {
namespace {

absl::Status ReadError(const std::string& name) {
  return absl::InvalidArgumentError(absl::StrCat(name, ": ", std::strerror(errno)));
}

// Avoids iostreams, which report a read error like the end of the file.
absl::StatusOr<std::string> ReadToEnd(int descriptor, const std::string& name) {
  std::string text;
  char buffer[1 << 16];
  while (true) {
    const ssize_t count = read(descriptor, buffer, sizeof(buffer));
    if (count > 0) {
      text.append(buffer, static_cast<std::size_t>(count));
    } else if (count == 0) {
      return text;
    } else if (errno != EINTR) {
      return ReadError(name);
    }
  }
}

}  // namespace

absl::StatusOr<std::string> ReadFile(const std::string& path) {
  const int descriptor = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) {
    return ReadError(path);
  }
  absl::StatusOr<std::string> text = ReadToEnd(descriptor, path);
  close(descriptor);
  return text;
}

absl::StatusOr<std::string> ReadStandardInput() {
  return ReadToEnd(STDIN_FILENO, "standard input");
}

absl::StatusOr<std::string> ReadTextFile(const std::string& path) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, ReadFile(path));
  return DecodeText(bytes, path);
}

absl::StatusOr<std::string> ReadTextFromStandardInput() {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::string bytes, ReadStandardInput());
  return DecodeText(bytes, "standard input");
}

}  // namespace lockstep::server
