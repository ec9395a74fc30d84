// Starts a member on this machine: with its sockets, certificates and files.

#ifndef LOCKSTEP_SERVER_SHELL_DAEMON_LAUNCHER_H_
#define LOCKSTEP_SERVER_SHELL_DAEMON_LAUNCHER_H_

#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <variant>

#include "server/node/membership/launcher.h"
#include "server/shell/daemon/node.h"
#include "server/shell/observe/log.h"
#include "server/shell/os/system_host.h"

namespace lockstep::server {

class SystemLauncher final : public Launcher {
 public:
  // `log` must outlive the launcher and the node. `endings` are called when the node must stop: after a disk failure,
  // its removal, or a divergence of its data.
  SystemLauncher(NodeLog* log, NodeEndings endings, std::function<bool()> stop_requested)
      : log_(*log), endings_(std::move(endings)), stop_requested_(std::move(stop_requested)) {}

  Host host() override { return SystemHost(); }
  EventLog& log() override { return log_; }
  bool StopRequested() override { return stop_requested_(); }
  std::variant<Transports, StartFailure> OpenTransports(const Settings& settings) override;
  bool AcceptsConnections(const std::string& address, Duration timeout) override;
  std::variant<std::unique_ptr<BootstrapPorts>, StartFailure> Listen(
      const Settings& settings, rpc::Methods peer_methods) override;
  std::optional<StartFailure> StartNode(const Settings& settings) override;

  // Null unless StartNode() has succeeded.
  std::unique_ptr<Node> TakeNode() { return std::move(node_); }

 private:
  NodeLog& log_;
  const NodeEndings endings_;
  const std::function<bool()> stop_requested_;
  std::unique_ptr<Node> node_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_DAEMON_LAUNCHER_H_
