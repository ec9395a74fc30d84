// The sockets of a simulated port. This takes the place of lockstepd's event loop and HTTP/1.1 server: it reports to the
// same rules (server/node/port/), and carries out their verdicts. Flow control is simulated, but HTTP/2's framing is not.

#ifndef LOCKSTEP_SIM_MACHINE_PORT_SOCKETS_H_
#define LOCKSTEP_SIM_MACHINE_PORT_SOCKETS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/admission/ledger.h"
#include "server/node/port/call_policy.h"
#include "server/node/port/connection_policy.h"
#include "server/node/port/connection_timeouts.h"
#include "server/node/port/http_policy.h"
#include "sim/base/process.h"
#include "sim/machine/client_socket.h"

namespace lockstep::sim {

// A client port's limits on a machine with this much memory. Its timeouts are a few seconds.
server::rpc::PortLimits SocketLimits(std::uint64_t memory_bytes);

// The port's end of a gRPC connection. Its calls share it.
struct PortConnection final : server::rpc::FlowControl {
  // A request message that is still with the client, at least in part.
  struct Input {
    std::string message;
    std::size_t bytes = 0;           // as the port sees it
    std::size_t withheld_bytes = 0;  // see SocketCall
    const server::rpc::CallAccount* account = nullptr;
    std::size_t sent = 0;
    std::size_t unacknowledged = 0;  // taken from its window
    std::size_t granted = 0;         // added to it
  };

  PortConnection(const server::rpc::PortLimits* limits, server::rpc::PortUsage* usage)
      : policy(limits, usage, this) {}
  void SetNarrowWindows(bool is_narrow) override { has_narrow_windows = is_narrow; }
  void GrantWindow(std::int32_t call, std::size_t bytes) override {
    if (const auto found = input.find(call); found != input.end()) {
      found->second.granted += bytes;
    }
  }

  server::rpc::CallPolicy policy;
  bool has_narrow_windows = false;

  // Only on a socket.
  std::int32_t socket = 0;
  bool is_anonymous = false;
  bool has_made_call = false;
  std::set<std::int32_t> calls;
  std::map<std::int32_t, Input> input;  // by call
};

class PortSockets {
 public:
  // The port's calls. Each method may end them.
  class Calls {
   public:
    // Called for each frame of a message of `message_bytes`. Returns false if the call has ended.
    virtual bool ReceiveFrame(std::int32_t call, std::size_t message_bytes, std::size_t bytes,
                              bool is_first) = 0;
    virtual void ReceiveMessage(std::int32_t call, std::string message) = 0;
    virtual void CheckTimeouts(std::int32_t call, bool are_buffers_full) = 0;
    virtual void Disconnect(std::int32_t call) = 0;

   protected:
    ~Calls() = default;
  };

  // The arguments must outlive it, and it the connections. REQUIRES: `memory` has a limit.
  PortSockets(Process& process, MemoryLedger& memory, Calls& calls);
  PortSockets(const PortSockets&) = delete;
  PortSockets& operator=(const PortSockets&) = delete;

  // Accepts a new socket, or notices what its client has changed.
  void Notify(const std::shared_ptr<ClientSocket>& client);
  // Null unless the socket is open, and carries gRPC.
  std::shared_ptr<PortConnection> Find(std::int32_t socket) const;
  // Called when a call of the socket has begun or ended, or has more input.
  void Wake(std::int32_t socket);
  void CloseAll();

  // The port's calls charge their requests here, independently of the rules' own counters.
  const MemoryMeter& request_meter() const { return request_meter_; }
  // Whether no socket is open, and the rules count nothing.
  bool IsEmpty() const;

 private:
  using Id = std::uint64_t;
  struct Socket {
    std::shared_ptr<ClientSocket> client;
    server::rpc::ConnectionTimer timer;
    MemoryHold charged;  // to the ledger
    ClientSocket::Protocol protocol = ClientSocket::Protocol::kNone;
    std::shared_ptr<PortConnection> connection = nullptr;
    std::size_t body_bytes = 0;
    bool is_paused = false;
    Instant next_send = {};
    std::int32_t next_call = 0;      // whose frame comes next
    std::size_t unacknowledged = 0;  // taken from the connection's window
  };

  void ScheduleTurn(Instant at);
  void Turn();
  void Accept(const std::shared_ptr<ClientSocket>& client);
  // These may close any socket.
  void Serve(Id id);
  void Identify(Id id);
  void ServeHttp(Id id);
  void AccountAnonymous(Id id);
  void Read(Id id, Socket& socket);
  // Returns the next call that has a frame to send, and the frame's size; 0 if there is none.
  std::size_t NextFrame(Socket& socket, std::int32_t* call) const;
  void CheckTimeouts();
  void Close(Id id);
  void Close(const std::vector<Id>& ids);
  static std::size_t BytesOf(const Socket& socket);
  // Throws Violation if the sockets take more memory than the machine has for them.
  void CheckMemory();

  Process& process_;
  const MemoryLedger& memory_;
  Calls& calls_;
  server::rpc::PortLimits limits_;
  server::rpc::PortUsage usage_;
  server::rpc::ConnectionPolicy policy_;
  server::rpc::HttpPolicy http_policy_;
  server::rpc::CheckSchedule checks_;

  std::map<Id, Socket> sockets_;
  std::set<Id> active_;  // they may have input
  Id last_id_ = 0;
  Instant next_turn_ = Instant::Never();
  MemoryMeter request_meter_;
  Instant next_memory_check_;
  std::optional<Instant> over_limit_since_;
  // Shared with posted functions, which may outlive this.
  const std::shared_ptr<bool> exists_ = std::make_shared<bool>();
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_PORT_SOCKETS_H_
