// The certificates of a node's ports: takes up renewed ones, and says in time that one expires.

#ifndef LOCKSTEP_SERVER_CERTIFICATES_H_
#define LOCKSTEP_SERVER_CERTIFICATES_H_

#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "net/tls.h"
#include "server/log.h"
#include "server/rpc/port.h"
#include "server/rpc/tls.h"
#include "server/settings/settings.h"

namespace lockstep::server {

// How this node opens connections to others: to where they listen for peers, and to where they
// listen for clients.
net::TlsFiles FilesToPeers(const Settings& settings);
net::TlsFiles FilesToClientPorts(const Settings& settings);

class Certificates {
 public:
  // Reads the files that the settings name. InvalidArgument says which setting's is wrong, and why.
  // `log` must outlive the certificates.
  static absl::StatusOr<std::unique_ptr<Certificates>> Load(const Settings& settings, NodeLog* log);

  // Makes the ports speak TLS, if the settings say so. The certificates must outlive them.
  void Secure(rpc::PortOptions* clients, rpc::PortOptions* peers);

  // For the connections that this node opens to its peers; null if they are in the clear.
  std::shared_ptr<const rpc::TlsClient> to_peers() const { return to_peers_; }

  // To be called now and then, by one thread.
  void Look();

 private:
  struct Port {
    const char* setting;  // that names its certificate
    std::unique_ptr<rpc::TlsServer> tls;
    std::chrono::system_clock::time_point told = {};  // that it expires
  };

  explicit Certificates(NodeLog* log) : log_(*log) {}
  void Secure(Port& port, rpc::PortOptions* options);

  NodeLog& log_;
  Port clients_{.setting = "cert-file", .tls = nullptr};
  Port peers_{.setting = "peer-cert-file", .tls = nullptr};
  std::shared_ptr<const rpc::TlsClient> to_peers_;
  std::chrono::steady_clock::time_point next_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_CERTIFICATES_H_
