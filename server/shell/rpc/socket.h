// The bytes of one TCP connection, in the clear or through TLS.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_SOCKET_H_
#define LOCKSTEP_SERVER_SHELL_RPC_SOCKET_H_

#include <openssl/ssl.h>
#include <sys/types.h>

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

namespace lockstep::server::rpc {

// Never blocks. Belongs to one thread.
class Socket {
 public:
  static constexpr ssize_t kLater = -1;   // nothing now; the system will tell when
  static constexpr ssize_t kClosed = -2;  // for good

  struct Free {
    void operator()(SSL* tls) const { SSL_free(tls); }
  };
  using Tls = std::unique_ptr<SSL, Free>;

  // Owns `descriptor`, which does not block. `tls` is null for a connection in the clear.
  Socket(int descriptor, Tls tls);
  ~Socket();

  Socket(const Socket&) = delete;
  Socket& operator=(const Socket&) = delete;

  int descriptor() const { return descriptor_; }
  bool is_tls() const { return tls_ != nullptr; }
  // False during the TLS handshake.
  bool is_established() const { return !is_tls() || SSL_is_init_finished(tls_.get()) != 0; }
  // Null if the other end has presented none.
  const X509* peer_certificate() const {
    return is_tls() ? SSL_get0_peer_certificate(tls_.get()) : nullptr;
  }

  // The same if it was verified; null otherwise.
  const X509* verified_certificate() const {
    const bool verifies = is_tls() && (SSL_get_verify_mode(tls_.get()) & SSL_VERIFY_PEER) != 0;
    return verifies && SSL_get_verify_result(tls_.get()) == X509_V_OK ? peer_certificate()
                                                                      : nullptr;
  }

  // How many bytes were read, above 0, or kLater or kClosed.
  ssize_t Read(char* to, std::size_t max);
  // How many bytes were taken, above 0, or kLater or kClosed. REQUIRES: `bytes` is not empty.
  ssize_t Write(std::string_view bytes);

  // Tells the other end that nothing more comes.
  void EndWriting();

  // Bytes are here that the system will not tell of.
  bool holds_bytes() const { return tls_ != nullptr && SSL_pending(tls_.get()) > 0; }
  // TLS waits for room to write, although it was asked to read.
  bool waits_to_write() const { return waits_to_write_; }

  // Why TLS ended the connection; empty if it did not.
  const std::string& tls_error() const { return tls_error_; }

 private:
  ssize_t Judge(int result);

  const int descriptor_;
  const Tls tls_;
  bool waits_to_write_ = false;
  std::string tls_error_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_SOCKET_H_
