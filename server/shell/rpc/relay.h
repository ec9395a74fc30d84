// Copies bytes between a client and an in-process HTTP/1.1 server that needs its own socket. The client's socket cannot
// be handed over: the gRPC server has consumed its first bytes, and terminates TLS.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_RELAY_H_
#define LOCKSTEP_SERVER_SHELL_RPC_RELAY_H_

#include <cstdint>
#include <string>

#include "server/shell/rpc/socket.h"

namespace lockstep::server::rpc {

// Buffers at most a few tens of kilobytes in each direction. Belongs to one thread.
class Relay {
 public:
  // Takes ownership of `inner`, the non-blocking end of a socket pair that leads to the server. `first` is the input
  // that was already read from the client.
  Relay(int inner, std::string first);

  int inner() const { return inner_.descriptor(); }

  // Copies a bounded amount in both directions. Returns false once the connection is finished.
  bool Pump(Socket& client);

  // Whether the client has sent data since the server last did.
  bool awaits_response() const { return awaits_response_; }
  // Whether the server has closed its end.
  bool server_ended() const { return server_ended_; }
  bool has_unsent_response() const { return !to_client_.buffer.empty(); }

  // Return the epoll events to wait for. If there are none, the socket must be removed from epoll.
  std::uint32_t client_events(const Socket& client) const;
  std::uint32_t inner_events() const;

 private:
  // One direction.
  struct Flow {
    std::string buffer;
    std::uint64_t bytes_copied = 0;
  };
  enum class End { kNone, kSender, kReceiver };

  // Returns which side has closed, if any.
  static End Copy(Socket& from, Socket& to, Flow* flow);

  Socket inner_;
  Flow to_inner_;
  Flow to_client_;
  bool client_ended_ = false;  // the client has half-closed
  bool server_ended_ = false;
  bool awaits_response_ = false;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_RELAY_H_
