// The state that a PortLoop keeps for each connection.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PORT_CONNECTION_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PORT_CONNECTION_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "server/node/port/connection_timeouts.h"
#include "server/shell/rpc/port_loop.h"
#include "server/shell/rpc/relay.h"

namespace lockstep::server::rpc {

struct PortLoop::Connection {
  // Charged for the objects of a connection, and for those of OpenSSL before its first read.
  static constexpr std::size_t kConnectionBytes = 2 << 10;
  static constexpr std::size_t kTlsConnectionBytes = 16 << 10;

  Connection(std::uint64_t number, int descriptor, std::string address, Socket::Tls tls,
             Instant now)
      : id(number), socket(descriptor, std::move(tls)), peer(std::move(address)), timer(now) {}

  // Without `http2`.
  std::size_t CountBytes() const {
    return (socket.is_tls() ? kTlsConnectionBytes : kConnectionBytes) +
           static_cast<std::size_t>(std::max<std::int64_t>(tls_bytes, 0)) + first.capacity() +
           unsent.capacity();
  }

  const std::uint64_t id;
  Socket socket;
  const std::string peer;
  ConnectionTimer timer;
  std::size_t read_since_sent = 0;
  std::uint32_t watched = 0;
  std::uint32_t inner_watched = 0;

  std::string first;  // input before the protocol is known
  std::unique_ptr<Http2Connection> http2;
  std::unique_ptr<Relay> relay;

  std::string unsent;
  bool verifying = false;      // it is in verifying_
  bool awaits_upload = false;  // the policy has paused it
  bool is_scheduled = false;   // it is in scheduled_, backlogged_ or anonymous_turns_
  bool is_accounted = false;   // the policy counts it as anonymous
  std::int64_t tls_bytes = 0;  // memory that OpenSSL has kept from reads
  MemoryHold memory;
  bool closing = false;     // linger once all output is sent
  std::size_t skipped = 0;  // bytes discarded since Linger()
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PORT_CONNECTION_H_
