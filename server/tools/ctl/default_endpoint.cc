#include "server/tools/ctl/default_endpoint.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <string>

#include "absl/strings/str_cat.h"

namespace lockstep::server::ctl {
namespace {

constexpr std::uint16_t kDefaultClientPort = 7201;

bool DefaultPortRefuses() {
  const int probe = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (probe < 0) {
    return false;
  }
  const timeval timeout{.tv_sec = 1};  // connect() blocks while a listener's backlog is full
  const sockaddr_in address{.sin_family = AF_INET,
                            .sin_port = htons(kDefaultClientPort),
                            .sin_addr = {htonl(INADDR_LOOPBACK)}};
  const bool refuses =
      setsockopt(probe, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) == 0 &&
      connect(probe, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0 &&
      errno == ECONNREFUSED;
  close(probe);
  return refuses;
}

}  // namespace

std::string DefaultEndpoint() { return absl::StrCat("127.0.0.1:", kDefaultClientPort); }

std::string DefaultEndpointAdvice() {
  if (!DefaultPortRefuses()) {
    return "";
  }
  return absl::StrCat("lockstepctl: nothing listens at the default address, ", DefaultEndpoint(),
                      R"(.
  If your node uses etcd's port, add --endpoints 127.0.0.1:2379.
  If it runs elsewhere, add --endpoints HOST:PORT or set LOCKSTEP_ENDPOINTS.
  If you have none, start 'lockstepd etcd' and add --endpoints 127.0.0.1:2379.
)");
}

}  // namespace lockstep::server::ctl
