// The clients of one crowd (crowds.h), and the checks that hold for every crowd.

#ifndef LOCKSTEP_SIM_LOAD_CROWD_H_
#define LOCKSTEP_SIM_LOAD_CROWD_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "net/transport.h"
#include "server/node/port/port_limits.h"
#include "sim/base/process.h"
#include "sim/base/property.h"
#include "sim/machine/client_socket.h"
#include "sim/machine/rpc_network.h"

namespace lockstep::sim {

// The methods block, and throw Violation.
class Crowd {
 public:
  using Socket = std::shared_ptr<ClientSocket>;

  struct Call {
    SocketCall shape;
    bool is_stream = false;
    bool repeats = false;  // the client sends it again whenever it has ended

    std::unique_ptr<net::CallStream> stream = nullptr;  // null once it has ended
    Instant began = {};
    net::CallStatus status = {};
  };

  // Connects a well-behaved user. `name` describes the crowd in violations.
  Crowd(RpcNetwork& network, Process& process, std::string address, std::uint64_t memory_bytes,
        std::string name);

  std::uint64_t memory_bytes() const { return memory_bytes_; }
  const server::rpc::PortLimits& limits() const { return limits_; }
  Instant now() const { return process_.Now(); }
  // The repeated calls that have succeeded.
  std::uint64_t completed() const { return completed_; }

  // Whether the crowd may fill the port's buffers, so that requests of over a kilobyte are refused.
  bool excuses_refusals = false;

  // These do not wait for the port.
  Socket Connect(ClientSocket client);
  void Notify(const Socket& socket) { network_.Notify(address_, socket); }
  const Call& Begin(Call call);

  // Lets the clients run for `time`, or until the port has seen what they have done.
  void Wait(Duration time);
  void Settle() { Wait(Milliseconds(20)); }
  void AwaitEnd(const Call& call, std::string_view what);
  // Ends the repetition of calls, and waits for them.
  void AwaitRepeatedCalls();

  // The user sends a request of this size.
  void CheckRequest(std::size_t bytes);
  // A monitor on `host` connects, and must get a response.
  Socket CheckMonitor(const std::string& host);
  // A client on a host without connections must be admitted.
  void CheckNewcomer();

  // All clients disconnect. The port must then hold nothing.
  void Leave();

  void Require(bool holds, Property property, std::string_view otherwise) const;

 private:
  void Send(Call& call);
  void Poll();
  void CheckStatus(const Call& call) const;
  void Disconnect(const Socket& socket);

  RpcNetwork& network_;
  Process& process_;
  const std::string address_;
  const std::uint64_t memory_bytes_;
  const server::rpc::PortLimits limits_;
  const std::string name_;
  std::vector<Socket> sockets_;
  std::deque<Call> calls_;
  std::uint64_t completed_ = 0;
  Socket user_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_LOAD_CROWD_H_
