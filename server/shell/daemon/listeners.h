// The listening sockets of one of a node's ports: for clients, peers or monitors (metrics scrapers).

#ifndef LOCKSTEP_SERVER_SHELL_DAEMON_LISTENERS_H_
#define LOCKSTEP_SERVER_SHELL_DAEMON_LISTENERS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "server/node/base/address.h"
#include "server/node/base/contact.h"
#include "server/node/base/start_failure.h"
#include "server/shell/os/listener.h"

namespace lockstep::server {

// The file descriptors that each port leaves free. The priority is: the node's files, peers, monitors, clients.
inline constexpr std::uint64_t kKeptFromClients = 96;
inline constexpr std::uint64_t kKeptFromMonitors = 64;
inline constexpr std::uint64_t kKeptFromPeers = 32;

class Listeners {
 public:
  // `setting` names the port in errors.
  Listeners(const char* setting, std::uint64_t kept_descriptors)
      : setting_(setting), kept_descriptors_(kept_descriptors) {}

  // Binds `first`, and the others of `urls`. Sets `first` to the address that was bound.
  std::optional<StartFailure> Bind(Address* first, const std::vector<Url>& urls);
  // Passes each connection to `serve`, until Stop(). `is_plaintext`: its URL says so, whatever the port's TLS
  // settings are.
  std::optional<StartFailure> Start(
      const std::function<void(int connection, bool is_plaintext)>& serve);
  void Stop();

  // Returns the total of connections refused for lack of descriptors. Also valid after Stop().
  std::uint64_t refused() const;
  StartFailure CannotListen(const absl::Status& why) const;

 private:
  const char* const setting_;
  const std::uint64_t kept_descriptors_;
  struct Bound {
    std::unique_ptr<Listener> listener;
    bool is_plaintext = false;
  };
  std::vector<Bound> listeners_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_DAEMON_LISTENERS_H_
