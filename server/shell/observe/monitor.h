// Looks at a node a few times a second for what nobody reports by himself: connections to other
// members that came or went, messages that were not listened to, and whether there is a leader.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/shell/driver/driver.h"
#include "server/shell/observe/log.h"
#include "server/shell/os/repeated.h"
#include "server/shell/peers/service.h"
#include "server/shell/peers/transport.h"
#include "server/shell/rpc/certificates.h"

namespace lockstep::server {

class Monitor {
 public:
  // What the monitor's thread asks and tells.
  struct Callbacks {
    std::function<std::uint64_t()> refused_connections;  // how many, ever
    // Each is called when the answer changes. Whether there is a leader now, of this node's cluster: no at
    // first.
    std::function<void(bool)> set_serving;
    // The same, but only three election timeouts without one count: yes at first.
    std::function<void(bool)> set_has_leader;
  };

  // All must outlive the monitor.
  Monitor(const Settings* settings, Driver* driver, PeerTransport* transport,
          PeerService* peer_service, NodeLog* log, Certificates* certificates, Callbacks callbacks);

 private:
  void Look();
  void LookAtLinks();
  void LookAtRejections();
  void LookAtConnections();
  void LookAtLeader();
  void LookAtSessions(const Status& status);
  void LookForTroubles(const Status& status);

  // What is known of the connection to a peer.
  struct Link {
    std::chrono::steady_clock::time_point since;  // it has been a peer
    bool connected = false;
    bool told = false;  // that it is connected, or that it cannot be reached
    std::uint64_t dropped = 0;
  };

  const Settings* const settings_;
  const std::chrono::nanoseconds election_timeout_;
  Driver* const driver_;
  PeerTransport* const transport_;
  PeerService* const peer_service_;
  NodeLog* const log_;
  Certificates* const certificates_;
  const Callbacks callbacks_;

  // Of the thread.
  std::map<NodeId, Link> links_;
  std::map<std::string, std::chrono::steady_clock::time_point> troubles_;  // when told, by event
  std::optional<std::chrono::steady_clock::time_point> leaderless_since_;
  std::uint64_t rejected_ = 0;
  std::uint64_t refused_ = 0;
  bool serving_ = false;
  bool has_leader_ = true;
  bool many_sessions_ = false;

  Repeated thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_MONITOR_H_
