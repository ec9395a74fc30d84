// The real client port of one simulated member: lockstepd's gRPC server and JSON gateway, with methods that turn each
// call into inputs of the simulation (sim/plan/recording.h). It exists while the member runs.

#ifndef LOCKSTEP_SIM_SHELL_FRONT_H_
#define LOCKSTEP_SIM_SHELL_FRONT_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include "server/shell/http/gateway.h"
#include "server/shell/http/http_server.h"
#include "server/shell/observe/metrics.h"
#include "server/shell/os/listener.h"
#include "server/shell/rpc/port.h"
#include "sim/program/program.h"
#include "sim/shell/wire.h"

namespace lockstep::sim {

// Throws std::runtime_error with the message of an error.
inline void ThrowIfError(const absl::Status& status) {
  if (!status.ok()) {
    throw std::runtime_error(std::string(status.message()));
  }
}

class Front {
 public:
  // The functions are called on other threads.
  struct Options {
    NodeId node;
    std::atomic<std::uint64_t>* last_call;  // both are shared by all members
    std::atomic<std::uint64_t>* last_connection;
    std::function<void(ProgramInput)> submit;
    // Returns the state of the member, without a status if it does not respond.
    std::function<server::NodeSample()> sample;
  };

  // Listens, and serves the paths of the member's `methods`. Throws std::runtime_error if that fails.
  Front(std::vector<std::unique_ptr<server::Listener>> listeners,
        const server::rpc::Methods& methods, Options options);
  // Closes all connections, as the exit of a process would.
  ~Front();
  Front(const Front&) = delete;
  Front& operator=(const Front&) = delete;

  // Stops listening, so that the port can be bound again before the slower destructor runs.
  void ReleasePorts() { listeners_.clear(); }
  // Sends GOAWAY, and waits up to `grace` for the clients to acknowledge it.
  void Drain(Duration grace) { port_->Drain(grace); }
  Wire& wire() { return wire_; }
  // Shared with the member, which still counts calls after the end of a run has closed its port.
  std::shared_ptr<server::Metrics> metrics() const { return metrics_; }
  void Send(std::vector<ProgramOutput> outputs);

 private:
  class Stream;

  server::HttpApi WithCancellation(server::HttpApi api);
  server::rpc::Method Forwarded(const std::string& path, const server::rpc::Method& simulated);
  ProgramInput NewCall(const std::string& path, const std::string& peer,
                       const server::rpc::CallMetadata& metadata);
  void Respond(const ProgramOutput& output);
  // Cancels the unary calls whose clients have left.
  void FindCancellations();

  const Options options_;
  const std::shared_ptr<server::Metrics> metrics_ = std::make_shared<server::Metrics>();
  Wire wire_;
  // These three belong to the port's thread. The maps are keyed by ProgramInput::call.
  Instant next_search_ = Instant::Never();  // for cancellations
  std::map<std::uint64_t, std::unique_ptr<server::rpc::Call>> calls_;
  std::map<std::uint64_t, server::rpc::Client*> streams_;
  std::unique_ptr<server::rpc::Port> port_;
  std::unique_ptr<server::etcd::Gateway> gateway_;
  std::unique_ptr<server::HttpServer> http_;
  std::vector<std::unique_ptr<server::Listener>> listeners_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_FRONT_H_
