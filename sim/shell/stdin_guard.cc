#include "sim/shell/stdin_guard.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <string>

#include "sim/cli/commands.h"
#include "sim/shell/os/descriptor.h"

namespace lockstep::sim {

void StopWithStdin() {
  // On a terminal, O_ASYNC would outlast this process.
  if (struct stat status = {}; fstat(STDIN_FILENO, &status) != 0 ||
                               !(S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode))) {
    throw UsageError("--stop-with-stdin needs a pipe on standard input");
  }
  const int input = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0);  // stays open until the exit
  const Descriptor null(open("/dev/null", O_RDONLY | O_CLOEXEC));
  if (input < 0 || !null.is_open() || dup2(null.get(), STDIN_FILENO) < 0 ||
      fcntl(input, F_SETOWN, getpid()) != 0 || fcntl(input, F_SETSIG, SIGTERM) != 0 ||
      fcntl(input, F_SETFL, O_ASYNC) != 0) {
    throw UsageError(std::string("--stop-with-stdin: ") + std::strerror(errno));
  }
  if (pollfd earlier{input, POLLIN, 0}; poll(&earlier, 1, 0) > 0) {
    std::raise(SIGTERM);
  }
}

}  // namespace lockstep::sim
