// gRPC calls in the simulated world, from a SimTransport to the rpc::Methods that a process serves. It takes
// the place of sockets and HTTP/2, and nothing else.
//
// Each call is delivered independently, on its own RpcConnection, even if the server is told that calls share a
// connection (Caller::connection). Its frames arrive in order. A lost frame is retransmitted; after three losses the
// connection is broken, which each end notices at a time of its own. Calls on a ClientSocket then share the port's end of
// that socket, which reads them only as the port's rules allow.

#ifndef LOCKSTEP_SIM_MACHINE_RPC_NETWORK_H_
#define LOCKSTEP_SIM_MACHINE_RPC_NETWORK_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/random.h"
#include "net/transport.h"
#include "sim/base/process.h"
#include "sim/base/scheduler.h"
#include "sim/machine/client_socket.h"
#include "sim/machine/network.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {

// Return the default addresses of machine `id`.
std::string PeerAddressOf(NodeId id);
std::string ClientAddressOf(NodeId id);
std::string HostOfClient(std::size_t client);

// Simulates the certificate that a client presents. Without this header, the common name is root.
inline constexpr char kCommonNameHeader[] = "simulated-common-name";
inline constexpr char kNoCertificate[] = "-";

enum class CallStage : std::uint8_t { kArrived, kResponded, kLost };

// The source of calls: a simulated client (by index), a machine, or else an operator.
struct Caller {
  std::optional<std::size_t> client = {};
  NodeId machine = {};
  // Servers treat a client's calls with the same number as calls on one connection.
  std::uint64_t connection = 0;
  bool is_stalled = false;  // it reads nothing, and its flow-control window is empty
  std::function<void(CallStage)> on_stage = nullptr;  // for the trace
  // With `is_stalled`: the messages of its streams stay in the port's memory, as they do in lockstepd.
  bool keeps_messages_at_port = false;
  SocketCall on_socket = {};                             // each call has one request message
  std::function<bool(bool to_server)> is_cut = nullptr;  // for the link from another cluster
};

struct RpcConnection;
class RpcPort;

class RpcNetwork {
 public:
  using LookUp = std::function<absl::StatusOr<std::vector<std::string>>(const std::string& service,
                                                                        const std::string& domain)>;
  using Observer = std::function<void(std::string_view method, std::string_view request)>;

  // A broken connection is noticed within `keepalive`. REQUIRES: the first three arguments outlive this.
  RpcNetwork(Scheduler& scheduler, Network& network, Trace& trace, const Random& random,
             Duration keepalive)
      : scheduler_(scheduler),
        network_(network),
        trace_(trace),
        random_(random),
        keepalive_(keepalive) {}

  // Sets the DNS resolver. Without one, every lookup fails.
  void SetLookUp(LookUp look_up) { look_up_ = std::move(look_up); }
  // `observer` sees each request that reaches a method.
  void Observe(Observer observer) { observer_ = std::move(observer); }
  // Counts the frames that servers have received.
  std::uint64_t frames() const { return frames_; }
  // Returns null if no port listens at `address`.
  const RpcPort* PortAt(const std::string& address) const;
  // Connects `socket`, or tells the port that its client has changed it. REQUIRES: the port has a memory limit.
  void Notify(const std::string& address, const std::shared_ptr<ClientSocket>& socket);

 private:
  friend class RpcPort;
  friend class RpcStream;
  friend class SimTransport;
  using Connection = std::shared_ptr<RpcConnection>;

  // Calls `deliver` when the frame arrives, unless the connection breaks.
  void ToServer(const Connection& connection, std::function<void(RpcPort&)> deliver);
  void ToClient(const Connection& connection, std::function<void()> deliver);
  std::optional<SimTime> Arrival(const Connection& connection, bool to_server);
  void Break(const Connection& connection);
  void EndAtClient(const Connection& connection, net::CallStatus status);

  Scheduler& scheduler_;
  Network& network_;
  Trace& trace_;
  Random random_;
  const Duration keepalive_;
  LookUp look_up_;
  Observer observer_;
  std::map<std::string, RpcPort*> ports_;  // by address
  std::uint64_t last_connection_ = 0;
  std::uint64_t frames_ = 0;
};

// The state of a call that both ends share.
struct RpcConnection {
  std::uint64_t id = 0;
  Caller caller;
  std::string address;
  NodeId server;  // the machine at `address` when the call began; 0: none
  SimTime last_to_server;
  SimTime last_to_client;
  bool is_broken = false;
  bool has_left_client = false;  // the first frame was sent

  // The client's end.
  net::Monitor* reader = nullptr;  // wakes the task that awaits responses; null once it has left
  std::deque<std::string> responses;
  std::optional<net::CallStatus> end;  // set once the call has ended
};

// The client transport of one process. Only that process's tasks may use it.
class SimTransport final : public net::StreamingTransport {
 public:
  SimTransport(RpcNetwork& network, Process& process, const Caller& caller)
      : network_(network), process_(process), caller_(caller) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override {
    return CallUntil(Instant::Never(), address, method, request, parameters);
  }
  // Cancels the call at `until`. Unlike a deadline, that time is not sent to the server.
  net::CallResult CallUntil(Instant until, const std::string& address, std::string_view method,
                            std::string_view request, const net::CallParameters& parameters);
  std::unique_ptr<net::CallStream> Open(const std::string& address, std::string_view method,
                                        const net::CallParameters& parameters) override;
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override;

  std::vector<std::pair<std::string, std::string>> headers;  // added to each call

 private:
  net::CallParameters WithHeaders(net::CallParameters parameters) const {
    parameters.headers.insert(parameters.headers.end(), headers.begin(), headers.end());
    return parameters;
  }

  RpcNetwork& network_;
  Process& process_;
  const Caller caller_;
};

// Whether any server responds at `address` before the deadline.
inline bool Reaches(net::Transport& transport, const std::string& address, Instant deadline) {
  return transport.Call(address, "/lockstep.v0.Absent/Method", "", {.deadline = deadline})
             .status.code == absl::StatusCode::kUnimplemented;
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_RPC_NETWORK_H_
