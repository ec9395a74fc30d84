#include "tests/support/http.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstdint>
#include <cstring>

namespace lockstep::e2e {

Connection::Connection(int port) : socket_(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  sockaddr generic{};
  std::memcpy(&generic, &address, sizeof(generic));
  connected_ = connect(socket_, &generic, sizeof(generic)) == 0;
}

Connection::~Connection() { close(socket_); }

std::string Connection::Ask(const std::string& text) const {
  std::string answer;
  if (connected_ && write(socket_, text.data(), text.size()) == static_cast<ssize_t>(text.size())) {
    char buffer[65536];
    for (ssize_t n = 0; (n = read(socket_, buffer, sizeof(buffer))) > 0;) {
      answer.append(buffer, static_cast<std::size_t>(n));
    }
  }
  return answer;
}

std::string HttpGet(int port, const std::string& path) {
  return Connection(port).Ask("GET " + path +
                              " HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
}

}  // namespace lockstep::e2e
