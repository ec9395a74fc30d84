// Gives the server's startup code a simulated clock, disk, RPC transport and bootstrap port.

#ifndef LOCKSTEP_SIM_MACHINE_LAUNCHER_H_
#define LOCKSTEP_SIM_MACHINE_LAUNCHER_H_

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "server/node/base/event_log.h"
#include "server/node/membership/launcher.h"
#include "sim/machine/machine.h"

namespace lockstep::sim {

class SimLauncher final : public server::Launcher, private server::EventLog {
 public:
  // `machine` must outlive this.
  explicit SimLauncher(Machine& machine) : machine_(machine) {}

  server::Host host() override { return {machine_.process(), machine_.files}; }
  server::EventLog& log() override { return *this; }
  bool StopRequested() override { return !machine_.process().alive(); }
  std::variant<server::Transports, server::StartFailure> OpenTransports(
      const server::Settings& settings) override;
  std::variant<std::unique_ptr<server::BootstrapPorts>, server::StartFailure> Listen(
      const server::Settings& settings, server::rpc::Methods peer_methods) override;
  std::optional<server::StartFailure> StartNode(const server::Settings& settings) override {
    return machine_.owner.StartNode(settings);
  }

 private:
  // Passes warnings and errors to the machine's listeners. Counts some events for coverage.
  void SetNode(NodeId) override {}
  void SetContext(Term, Role) override {}
  void Write(server::LogLevel level, std::string_view event,
             const std::vector<server::Field>& fields) override;
  void WriteLimited(server::LogLevel level, const std::string&, Duration, std::string_view event,
                    std::vector<server::Field> fields) override {
    Write(level, event, fields);
  }

  Machine& machine_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_LAUNCHER_H_
