#include "server/shell/rpc/tls_probe.h"

#include <openssl/ssl.h>
#include <poll.h>

#include <chrono>
#include <memory>

#include "server/node/base/address.h"
#include "server/shell/rpc/client_connection.h"
#include "storage/status.h"

namespace lockstep::server::rpc {
namespace {

constexpr int kHandshakeSeconds = 3;
constexpr int kHandshakePollMs = 50;

template <class Object>
std::string EncodeDer(const Object* object, int (*encode)(const Object*, unsigned char**)) {
  unsigned char* bytes = nullptr;
  const int size = encode(object, &bytes);
  std::string der = size > 0 ? std::string(bytes, bytes + size) : std::string();
  OPENSSL_free(bytes);
  return der;
}

// OpenSSL calls this only if the server has asked for a certificate.
int NoteCertificateRequest(SSL* session, void* argument) {
  auto* const port = static_cast<v1::ClientPort*>(argument);
  port->set_requires_certificates(SSL_get_certificate(session) != nullptr);
  const STACK_OF(X509_NAME)* const names = SSL_get0_peer_CA_list(session);
  for (int i = 0; i < sk_X509_NAME_num(names); ++i) {
    port->add_client_ca_names(DerOf(sk_X509_NAME_value(names, i)));
  }
  return 1;
}

}  // namespace

std::string DerOf(const X509* certificate) { return EncodeDer(certificate, &i2d_X509); }
std::string DerOf(const X509_NAME* name) { return EncodeDer(name, &i2d_X509_NAME); }

absl::StatusOr<v1::ClientPort> ProbeTls(const std::string& address, const TlsClient& tls,
                                        const std::function<bool()>& is_canceled) {
  v1::ClientPort port;
  port.set_tls(true);
  LOCKSTEP_ASSIGN_OR_RETURN(const Address parsed, ParseAddress(address));
  LOCKSTEP_ASSIGN_OR_RETURN(
      const std::unique_ptr<ClientConnection> connection,
      ClientConnection::Open(
          parsed, Seconds(kHandshakeSeconds), &tls, [](ClientCall&) {}, is_canceled));
  const Socket& socket = connection->socket();
  SSL_set_cert_cb(socket.tls(), &NoteCertificateRequest, &port);
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(kHandshakeSeconds);
  while (true) {
    absl::Status status = connection->Flush();
    status = status.ok() ? connection->Receive() : status;
    if (!status.ok()) {
      return absl::FailedPreconditionError(status.message());
    }
    if (socket.is_established()) {
      break;
    }
    if (is_canceled() || std::chrono::steady_clock::now() >= deadline) {
      return absl::UnavailableError(address + ": the TLS handshake has timed out");
    }
    pollfd ready{connection->fd(), POLLIN, 0};
    if (connection->blocked()) {
      ready.events |= POLLOUT;
    }
    poll(&ready, 1, kHandshakePollMs);
  }
  const STACK_OF(X509)* const chain = SSL_get_peer_cert_chain(socket.tls());
  for (int i = 0; i < sk_X509_num(chain); ++i) {
    port.add_chain(DerOf(sk_X509_value(chain, i)));
  }
  return port;
}

}  // namespace lockstep::server::rpc
