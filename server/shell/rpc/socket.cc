#include "server/shell/rpc/socket.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <openssl/err.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <climits>
#include <utility>

#include "absl/strings/str_cat.h"

namespace lockstep::server::rpc {

std::string PeerOf(int connection, std::uint64_t id) {
  sockaddr_storage address{};
  socklen_t length = sizeof(address);
  if (getpeername(connection, reinterpret_cast<sockaddr*>(&address), &length) != 0) {
    return "unknown";
  }
  if (address.ss_family == AF_UNIX) {
    return absl::StrCat("unix:", id);
  }
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (address.ss_family == AF_INET6) {
    const auto& v6 = reinterpret_cast<const sockaddr_in6&>(address);
    if (IN6_IS_ADDR_V4MAPPED(&v6.sin6_addr)) {
      inet_ntop(AF_INET, &v6.sin6_addr.s6_addr[12], text.data(), text.size());
      return absl::StrCat("ipv4:", text.data(), ":", ntohs(v6.sin6_port));
    }
    inet_ntop(AF_INET6, &v6.sin6_addr, text.data(), text.size());
    return absl::StrCat("ipv6:%5B", text.data(), "%5D:", ntohs(v6.sin6_port));
  }
  const auto& v4 = reinterpret_cast<const sockaddr_in&>(address);
  inet_ntop(AF_INET, &v4.sin_addr, text.data(), text.size());
  return absl::StrCat("ipv4:", text.data(), ":", ntohs(v4.sin_port));
}

bool IsLocalPeer(std::string_view peer) {
  return peer.starts_with("ipv4:127.") || peer.starts_with("ipv6:%5B::1%5D") ||
         peer.starts_with("unix:");
}

Socket::Socket(int descriptor, Tls tls) : descriptor_(descriptor), tls_(std::move(tls)) {}

Socket::~Socket() { close(descriptor_); }

ssize_t Socket::Read(char* to, std::size_t max) {
  if (tls_ != nullptr) {
    ERR_clear_error();
    return TranslateTlsResult(
        SSL_read(tls_.get(), to, static_cast<int>(std::min<std::size_t>(max, INT_MAX))));
  }
  const ssize_t bytes = recv(descriptor_, to, max, 0);
  if (bytes > 0) {
    return bytes;
  }
  return bytes < 0 && (errno == EAGAIN || errno == EINTR) ? kWouldBlock : kClosed;
}

ssize_t Socket::Write(std::string_view bytes) {
  if (tls_ != nullptr) {
    ERR_clear_error();
    return TranslateTlsResult(SSL_write(
        tls_.get(), bytes.data(), static_cast<int>(std::min<std::size_t>(bytes.size(), INT_MAX))));
  }
  const ssize_t written = send(descriptor_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
  if (written > 0) {
    return written;
  }
  return errno == EAGAIN || errno == EINTR ? kWouldBlock : kClosed;
}

void Socket::EndWriting() {
  if (is_tls() && is_established() && tls_error_.empty()) {
    SSL_shutdown(tls_.get());  // sends close_notify unless the socket is full
    ERR_clear_error();
  }
  shutdown(descriptor_, SHUT_WR);
}

ssize_t Socket::TranslateTlsResult(int result) {
  waits_to_write_ = false;
  if (result > 0) {
    return result;
  }
  switch (SSL_get_error(tls_.get(), result)) {
    case SSL_ERROR_WANT_READ:
      return kWouldBlock;
    case SSL_ERROR_WANT_WRITE:
      waits_to_write_ = true;
      return kWouldBlock;
    case SSL_ERROR_SSL: {
      const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
      tls_error_ = reason != nullptr ? reason : "TLS connection error";
      if (ERR_GET_REASON(ERR_peek_last_error()) == SSL_R_CERTIFICATE_VERIFY_FAILED) {
        const long verdict = SSL_get_verify_result(tls_.get());
        tls_error_.append(": ").append(
            verdict == X509_V_ERR_APPLICATION_VERIFICATION
                ? "its common name or host name is not among the allowed ones"
                : X509_verify_cert_error_string(verdict));
      }
      return kClosed;
    }
    default:
      return kClosed;
  }
}

}  // namespace lockstep::server::rpc
