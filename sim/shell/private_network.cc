#include "sim/shell/private_network.h"

#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <fstream>
#include <string>
#include <system_error>

#include "absl/strings/str_cat.h"

namespace lockstep::sim {
namespace {

bool WriteSetting(const char* path, const std::string& text) {
  return static_cast<bool>(std::ofstream(path) << text << std::flush);
}

bool EnterUserNamespaceAndNetwork() {
  const std::string user = absl::StrCat(geteuid(), " ", geteuid(), " 1");
  const std::string group = absl::StrCat(getegid(), " ", getegid(), " 1");
  return unshare(CLONE_NEWUSER | CLONE_NEWNET) == 0 &&
         WriteSetting("/proc/self/setgroups", "deny") && WriteSetting("/proc/self/uid_map", user) &&
         WriteSetting("/proc/self/gid_map", group);
}

bool StartLoopback() {
  ifreq request{.ifr_ifrn = {"lo"},
                .ifr_ifru = {.ifru_flags = IFF_UP | IFF_LOOPBACK | IFF_RUNNING}};
  const int handle = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  const bool is_up = ioctl(handle, SIOCSIFFLAGS, &request) == 0;
  close(handle);
  return is_up;
}

bool TryToEnter() {
  return (unshare(CLONE_NEWNET) == 0 || EnterUserNamespaceAndNetwork()) && StartLoopback();
}

}  // namespace

void EnterPrivateNetwork() {
  if (!TryToEnter()) {
    throw std::system_error(errno, std::generic_category(), "cannot create a network namespace");
  }
}

bool CanEnterPrivateNetwork() {
  std::signal(SIGCHLD, SIG_DFL);  // an inherited SIG_IGN would discard the exit status
  const pid_t child = fork();
  if (child == 0) {
    _exit(TryToEnter() ? 0 : 1);
  }
  int status = 1;
  return child > 0 && waitpid(child, &status, 0) == child && status == 0;
}

}  // namespace lockstep::sim
