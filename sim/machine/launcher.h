// The server::Launcher of a simulated process: its clock, disk, calls and bootstrap port.

#ifndef LOCKSTEP_SIM_MACHINE_LAUNCHER_H_
#define LOCKSTEP_SIM_MACHINE_LAUNCHER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "server/node/base/event_log.h"
#include "server/node/membership/launcher.h"
#include "sim/base/probes.h"
#include "sim/base/process.h"
#include "sim/machine/rpc_network.h"

namespace lockstep::sim {

class SimLauncher final : public server::Launcher, private server::EventLog {
 public:
  struct Machine {
    NodeId id;
    std::string peer_address;
    Process& process;
    server::FileSystem& files;
    RpcNetwork& calls;
    ProbeCounts& probes;
    // Counts the JoinCluster requests that were sent and got no response.
    std::uint64_t& joins_in_doubt;
    // Called before the process contacts other machines. It may block.
    std::function<void()> before_calls;
    std::function<std::optional<server::StartFailure>(const server::Settings&)> start_node;
  };

  // REQUIRES: everything that `machine` names outlives this.
  explicit SimLauncher(Machine machine) : machine_(std::move(machine)) {}

  server::Host host() override { return {machine_.process, machine_.files}; }
  server::EventLog& log() override { return *this; }
  bool StopRequested() override { return !machine_.process.alive(); }
  std::variant<server::Transports, server::StartFailure> OpenTransports(
      const server::Settings& settings) override;
  std::variant<std::unique_ptr<server::BootstrapPorts>, server::StartFailure> Listen(
      const server::Settings& settings, server::rpc::Methods peer_methods) override;
  std::optional<server::StartFailure> StartNode(const server::Settings& settings) override {
    return machine_.start_node(settings);
  }

 private:
  // Some events are probes. The others are discarded.
  void SetNode(NodeId) override {}
  void SetContext(Term, Role) override {}
  void Write(server::LogLevel level, std::string_view event,
             const std::vector<server::Field>& fields) override;
  void WriteLimited(server::LogLevel, const std::string&, Duration, std::string_view,
                    std::vector<server::Field>) override {}

  const Machine machine_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_LAUNCHER_H_
