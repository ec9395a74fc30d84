#include "sim/machine/launcher.h"

#include <utility>

#include "absl/status/statusor.h"
#include "net/status.h"
#include "net/transport.h"
#include "sim/machine/rpc_network.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

class JoinTransport final : public net::Transport {
 public:
  explicit JoinTransport(Machine& machine)
      : transport_(machine.world.calls, machine.process(), {.machine = machine.number}),
        in_doubt_(machine.joins_in_doubt) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    const bool joins = method == "/lockstep.v1.Cluster/JoinCluster";
    in_doubt_ += joins ? 1 : 0;  // before the call: the process may be killed in it
    net::CallResult result = transport_.Call(address, method, request, parameters);
    if (joins && (result.status.ok() || net::ErrorOf(result.status).certain)) {
      --in_doubt_;
    }
    return result;
  }

  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override {
    return transport_.LookUp(service, domain, timeout);
  }

 private:
  SimTransport transport_;
  std::uint64_t& in_doubt_;
};

class SimBootstrapPorts final : public server::BootstrapPorts {
 public:
  SimBootstrapPorts(Machine& machine, server::rpc::Methods methods)
      : port_(machine.world.calls, machine.process(),
              {.machine = machine.number,
               .address = machine.addresses.peer.ToString(),
               .methods = std::move(methods)}) {}

 private:
  RpcPort port_;
};

}  // namespace

std::variant<server::Transports, server::StartFailure> SimLauncher::OpenTransports(
    const server::Settings&) {
  machine_.owner.BeforeFirstCall();
  const auto transport = std::make_shared<JoinTransport>(machine_);
  return server::Transports{.peers = transport, .clients = transport};
}

std::variant<std::unique_ptr<server::BootstrapPorts>, server::StartFailure> SimLauncher::Listen(
    const server::Settings&, server::rpc::Methods peer_methods) {
  return std::unique_ptr<server::BootstrapPorts>(
      std::make_unique<SimBootstrapPorts>(machine_, std::move(peer_methods)));
}

void SimLauncher::Write(server::LogLevel level, std::string_view event,
                        const std::vector<server::Field>& fields) {
  if (level >= server::LogLevel::kWarning) {
    machine_.listeners.Notify(&NodeListener::Warns, event, fields);
  }
  if (event == "formed") {
    machine_.world.probes.Count(Probe::kBootstrapDecided);
  } else if (event == "forming-state" && fields.front().value() == "accepted") {
    machine_.world.probes.Count(Probe::kBootstrapAccepted);
  } else if (event == "forming-state" && fields.front().value() == "abandoned") {
    machine_.world.probes.Count(Probe::kBootstrapAbandoned);
  } else if (event == "data-damaged") {
    machine_.world.probes.Count(Probe::kRepairBegun);
  }
}

}  // namespace lockstep::sim
