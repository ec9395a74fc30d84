#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "server/shell/rpc/client_connection.h"
#include "tests/fuzz/target.h"
#include "tests/server/shell/rpc/http2_client.h"

namespace lockstep::fuzz {
namespace {

// Listens on loopback. Returns the descriptor and the port.
std::pair<int, std::uint16_t> ListenForClient() {
  const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof address;
  auto* const generic = reinterpret_cast<sockaddr*>(&address);
  CORE_ASSERT(bind(listener, generic, size) == 0 && listen(listener, 1) == 0 &&
              getsockname(listener, generic, &size) == 0);
  return {listener, ntohs(address.sin_port)};
}

// Sends `bytes` as the server's output to a connection with a unary and a streaming call. Neither may complete twice.
void ReadAsPeerClient(std::string_view bytes) {
  using server::rpc::ClientCall;
  static const std::pair<int, std::uint16_t> listener = ListenForClient();
  ClientCall unary;
  ClientCall stream;
  unary.SetRequest(std::string_view("request"));
  stream.KeepOpen({}, "wanted");
  int unary_ends = 0;
  int stream_ends = 0;
  const auto opened = server::rpc::ClientConnection::Open(
      {"127.0.0.1", listener.second}, Seconds(60), nullptr, [&](ClientCall& call) {
        CORE_ASSERT(++(&call == &unary ? unary_ends : stream_ends) == 1);
        CORE_ASSERT(call.error().empty() == call.status().ok());
        CORE_ASSERT(&call == &stream || !call.error().empty() ||
                    call.response().size() < bytes.size());
      });
  CORE_ASSERT(opened.ok());
  server::rpc::ClientConnection& connection = **opened;
  connection.Begin("/lockstep.v1.Cluster/Status", &unary);
  connection.Begin("/lockstep.v1.Peer/Exchange", &stream);
  CORE_ASSERT(connection.Flush().ok());

  const int server = accept4(listener.first, nullptr, nullptr, SOCK_CLOEXEC);
  CORE_ASSERT(send(server, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL) >= 0);
  shutdown(server, SHUT_WR);
  pollfd readable{connection.fd(), POLLIN, 0};
  while (connection.Receive().ok() && connection.Flush().ok()) {
    CORE_ASSERT(poll(&readable, 1, 60'000) == 1);
  }
  close(server);  // unread requests cause a reset, which leaves no port in TIME_WAIT
}

// HPACK's literal without indexing.
std::string LiteralHeader(const std::string& name, const std::string& value) {
  return std::string{0, static_cast<char>(name.size())} + name + static_cast<char>(value.size()) +
         value;
}

std::vector<std::string> ServerResponses() {
  using server::rpc::Frame;
  const std::string settings = Frame(4, 0, 0, "");
  const std::string head = LiteralHeader(":status", "200") + LiteralHeader("wanted", "1") +
                           LiteralHeader("content-type", "application/grpc");
  const std::string message = server::rpc::Framed("ok");
  return {settings + Frame(1, 4, 1, head) + Frame(1, 4, 3, head) + Frame(0, 0, 1, message) +
              Frame(0, 0, 3, message) + Frame(1, 5, 1, LiteralHeader("grpc-status", "0")),
          settings +
              Frame(1, 5, 1,
                    head + LiteralHeader("grpc-status", "14") +
                        LiteralHeader("grpc-message", "no%20leader")) +
              Frame(3, 0, 3, std::string("\0\0\0\7", 4)) +
              Frame(7, 0, 0, std::string(8, '\0') + "bye")};
}

}  // namespace

const Target kPeerClient{"peer-client", ReadAsPeerClient, ServerResponses};

}  // namespace lockstep::fuzz
