// Carries a client's bytes to a server in this process that wants a socket of its own, and back.
// The port has read the first bytes by the time it knows what they are, and TLS ends there.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_RELAY_H_
#define LOCKSTEP_SERVER_SHELL_RPC_RELAY_H_

#include <cstdint>
#include <string>

#include "server/shell/rpc/socket.h"

namespace lockstep::server::rpc {

// Holds at most some ten kilobytes in each direction. Belongs to one thread.
class Relay {
 public:
  // Owns `inner`, which does not block: the near end of a pair whose other end the server has.
  // `first` was read already.
  Relay(int inner, std::string first);

  int inner() const { return inner_.descriptor(); }

  // Moves some of what can be moved. False once both are done with each other.
  bool Pump(Socket& client);

  // The client has asked something since the server last said something.
  bool owes_answer() const { return owes_answer_; }
  // The server has said all, and the client has not ended yet.
  bool server_ended() const { return server_ended_; }
  // The client has not taken what is there for it.
  bool holds_answer() const { return !to_client_.held.empty(); }

  // What to wait for next, as epoll's events. None: this socket has nothing to tell, and must not be
  // watched.
  std::uint32_t client_events(const Socket& client) const;
  std::uint32_t inner_events() const;

 private:
  // One direction.
  struct Flow {
    std::string held;
    std::uint64_t carried = 0;
  };
  enum class End { kNone, kSender, kReceiver };

  // Which of the two is gone, if one is.
  static End Move(Socket& from, Socket& to, Flow* flow);

  Socket inner_;
  Flow to_inner_;
  Flow to_client_;
  bool client_ended_ = false;  // sends no more
  bool server_ended_ = false;
  bool owes_answer_ = false;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_RELAY_H_
