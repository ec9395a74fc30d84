// A stream socket, in plaintext or with TLS.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_SOCKET_H_
#define LOCKSTEP_SERVER_SHELL_RPC_SOCKET_H_

#include <openssl/ssl.h>
#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace lockstep::server::rpc {

// Returns the client's address in gRPC's format. Clients of a Unix socket have none, and differ by `id`.
std::string PeerOf(int connection, std::uint64_t id);
// Whether such an address is on loopback, or of a Unix socket.
bool IsLocalPeer(std::string_view peer);

// Never blocks. Belongs to one thread.
class Socket {
 public:
  static constexpr ssize_t kWouldBlock = -1;
  static constexpr ssize_t kClosed = -2;

  struct Free {
    void operator()(SSL* tls) const { SSL_free(tls); }
  };
  using Tls = std::unique_ptr<SSL, Free>;

  // Takes ownership of the non-blocking `descriptor`. `tls` is null for plaintext.
  Socket(int descriptor, Tls tls);
  ~Socket();

  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;

  int descriptor() const { return descriptor_; }
  bool is_tls() const { return tls_ != nullptr; }
  SSL* tls() const { return tls_.get(); }
  // False during the TLS handshake.
  bool is_established() const { return !is_tls() || SSL_is_init_finished(tls_.get()) != 0; }
  // Null if the other end has presented none.
  const X509* peer_certificate() const {
    return is_tls() ? SSL_get0_peer_certificate(tls_.get()) : nullptr;
  }

  // Returns the peer's certificate if it was verified, or else null.
  const X509* verified_certificate() const {
    const bool verifies = is_tls() && (SSL_get_verify_mode(tls_.get()) & SSL_VERIFY_PEER) != 0;
    return verifies && SSL_get_verify_result(tls_.get()) == X509_V_OK ? peer_certificate()
                                                                      : nullptr;
  }

  // Returns the positive number of bytes read, kWouldBlock or kClosed.
  ssize_t Read(char* to, std::size_t max);
  // Returns the positive number of bytes written, kWouldBlock or kClosed. REQUIRES: `bytes` is not empty.
  ssize_t Write(std::string_view bytes);

  // Half-closes the connection.
  void EndWriting();

  // Whether OpenSSL holds decrypted bytes, which epoll does not report.
  bool has_buffered_input() const { return tls_ != nullptr && SSL_pending(tls_.get()) > 0; }
  // Whether TLS waits for the socket to become writable, which can also happen in Read().
  bool waits_to_write() const { return waits_to_write_; }

  // Why TLS ended the connection; empty if it did not.
  const std::string& tls_error() const { return tls_error_; }

 private:
  ssize_t TranslateTlsResult(int result);

  const int descriptor_;
  const Tls tls_;
  bool waits_to_write_ = false;
  std::string tls_error_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_SOCKET_H_
