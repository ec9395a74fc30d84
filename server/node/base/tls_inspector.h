// What a standby needs to know about the certificates of the two clusters. The shell implements it.

#ifndef LOCKSTEP_SERVER_NODE_BASE_TLS_INSPECTOR_H_
#define LOCKSTEP_SERVER_NODE_BASE_TLS_INSPECTOR_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "net/proto/cluster.pb.h"

namespace lockstep::server {

// A reason why clients of one cluster would fail at another.
struct ClientObstacle {
  // The values of `standby switchover --accept`.
  static constexpr char kTls[] = "tls";
  static constexpr char kServerCa[] = "server-ca";
  static constexpr char kServerNames[] = "server-names";
  static constexpr char kClientCa[] = "client-ca";
  static constexpr char kKeys[] = "keys";

  std::string kind;
  std::string text;
};

// Thread-safe.
class TlsInspector {
 public:
  virtual ~TlsInspector() = default;

  // Adds the certificates of this member's client port.
  virtual void AddOwnCertificates(v1::ClientPort* port) const = 0;
  // Makes a handshake with the member of the other cluster at HOST:PORT, by the standby-* settings.
  virtual absl::StatusOr<v1::ClientPort> Probe(const std::string& address,
                                               const std::function<bool()>& is_canceled) const = 0;
  // Returns why clients of the ports `from` would fail at `to`. REQUIRES: all have TLS.
  virtual std::vector<ClientObstacle> Compare(const std::vector<v1::ClientPort>& from,
                                              const v1::ClientPort& to) const = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_TLS_INSPECTOR_H_
