// The client's end of a simulated TCP connection to a port (port_sockets.h).

#ifndef LOCKSTEP_SIM_MACHINE_CLIENT_SOCKET_H_
#define LOCKSTEP_SIM_MACHINE_CLIENT_SOCKET_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "core/types.h"

namespace lockstep::sim {

// The client changes the first group of fields, and then calls RpcNetwork::Notify().
struct ClientSocket {
  enum class Protocol : std::uint8_t {
    kNone,  // it is silent, or in its TLS handshake
    kGrpc,
    kMonitor,  // a request for metrics over HTTP/1.1
    kJson,     // a watch over HTTP/1.1, or else an incomplete body
  };
  std::string host;
  Protocol protocol = Protocol::kGrpc;
  bool is_anonymous = false;
  bool responds_to_pings = true;
  std::size_t buffer_bytes = 32 << 10;  // what the connection takes at the port
  std::size_t body_bytes = 0;           // of kJson
  Duration pace = {};  // if set, the client sends only a few kilobytes at this interval
  bool has_left = false;

  // Set by the port.
  std::uint64_t id = 0;
  bool is_accepted = false;  // the port has responded to its first bytes
  bool is_closed = false;
};

// Makes a call on a socket larger and slower than it is, so that few real bytes reach the port's limits.
struct SocketCall {
  std::shared_ptr<ClientSocket> socket = nullptr;
  std::size_t request_bytes = 0;   // the size that the port sees
  std::size_t withheld_bytes = 0;  // the end of the request, which the client never sends
  std::size_t response_bytes = 0;  // added to a response that the client does not read
  Duration service_time = {};      // before the method gets the request
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_CLIENT_SOCKET_H_
