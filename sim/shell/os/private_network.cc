#include "sim/shell/os/private_network.h"

#include <net/if.h>
#include <net/route.h>
#include <netinet/in.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <bit>
#include <cerrno>
#include <csignal>
#include <cstdint>
#include <fstream>
#include <string>
#include <system_error>

#include "absl/strings/str_cat.h"

namespace lockstep::sim {
namespace {

constexpr std::uint32_t kOwnAddress = 0xC0000202;  // 192.0.2.2, which RFC 5737 reserves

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

sockaddr Ipv4(std::uint32_t address) {
  return std::bit_cast<sockaddr>(sockaddr_in{.sin_family = AF_INET, .sin_addr = {htonl(address)}});
}

bool AddRoute(int handle, std::uint32_t network, std::uint32_t mask, bool rejects) {
  std::string device = "lo";
  rtentry route{};
  route.rt_dst = Ipv4(network);
  route.rt_genmask = Ipv4(mask);
  route.rt_flags = RTF_UP | (rejects ? RTF_REJECT : 0);
  route.rt_dev = rejects ? nullptr : device.data();
  return ioctl(handle, SIOCADDRT, &route) == 0;
}

// Servers such as kube-apiserver take their own address from the default route, and do not start without one.
bool AddDefaultRoute(int handle) {
  ifreq address{.ifr_ifrn = {"lo:1"}, .ifr_ifru = {.ifru_addr = Ipv4(kOwnAddress)}};
  ifreq mask{.ifr_ifrn = {"lo:1"}, .ifr_ifru = {.ifru_netmask = Ipv4(~0U)}};
  bool succeeded = ioctl(handle, SIOCSIFADDR, &address) == 0 &&
                   ioctl(handle, SIOCSIFNETMASK, &mask) == 0 &&
                   AddRoute(handle, 0, 0, /*rejects=*/false);
  // These take precedence for all other hosts, so that a connection fails instead of hanging.
  for (std::uint32_t network = 1U << 31; succeeded && network >= 1U << 24; network >>= 1) {
    succeeded = AddRoute(handle, network, ~(network - 1), /*rejects=*/true);
  }
  return succeeded;
}

bool StartLoopback() {
  ifreq request{.ifr_ifrn = {"lo"},
                .ifr_ifru = {.ifru_flags = IFF_UP | IFF_LOOPBACK | IFF_RUNNING}};
  const int handle = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  const bool is_up = ioctl(handle, SIOCSIFFLAGS, &request) == 0 && AddDefaultRoute(handle);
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
