// The interface between the startup logic and its program: lockstepd (server/shell/daemon/launcher.h) or the simulator.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_LAUNCHER_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_LAUNCHER_H_

#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "net/transport.h"
#include "server/node/base/event_log.h"
#include "server/node/base/exit_codes.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/rpc/call.h"

namespace lockstep::server {

// Transports for calls to other members. The two ports of a node may have different TLS settings.
struct Transports {
  std::shared_ptr<net::Transport> peers;
  // Only for Status requests, which find addresses: it does not prove that the server is a member.
  std::shared_ptr<net::Transport> clients;
};

// The listeners of a bootstrapping node. They serve until this is destroyed.
class BootstrapPorts {
 public:
  virtual ~BootstrapPorts() = default;
};

class Launcher {
 public:
  virtual ~Launcher() = default;

  virtual Host host() = 0;
  virtual EventLog& log() = 0;
  // Whether the process was asked to exit. Thread-safe.
  virtual bool StopRequested() = 0;

  // Loads the certificates for outgoing calls.
  virtual std::variant<Transports, StartFailure> OpenTransports(const Settings& settings) = 0;

  // Whether anything listens at HOST:PORT.
  virtual bool AcceptsConnections(const std::string& address, Duration timeout) = 0;

  // Listens at the node's addresses while its cluster bootstraps or is forced. The peer port serves `peer_methods`; the
  // client port serves health checks. Without methods, the client port stays closed.
  virtual std::variant<std::unique_ptr<BootstrapPorts>, StartFailure> Listen(
      const Settings& settings, rpc::Methods peer_methods) = 0;

  // Opens the files and starts the node, which the launcher then owns.
  virtual std::optional<StartFailure> StartNode(const Settings& settings) = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_LAUNCHER_H_
