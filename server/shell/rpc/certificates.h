// The certificates of a node's ports: takes up renewed ones, and says in time that one expires.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATES_H_
#define LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATES_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/node/base/event_log.h"
#include "server/node/base/settings.h"
#include "server/shell/rpc/port.h"
#include "server/shell/rpc/tls.h"

namespace lockstep::server {

// The TLS settings of every connection that a node opens. Null means plaintext.
struct OutgoingTls {
  // InvalidArgument names the file or setting that is wrong.
  static absl::StatusOr<OutgoingTls> Load(const Settings& settings);

  std::shared_ptr<const rpc::TlsClient> peers;
  // For Status requests to client ports, which find addresses. It trusts the clients' CA, so it does
  // not prove that the server is a member.
  std::shared_ptr<const rpc::TlsClient> clients;
};

class Certificates {
 public:
  // Reads the files that the settings name. InvalidArgument says which setting's is wrong, and why.
  // `log` must outlive the certificates.
  static absl::StatusOr<std::unique_ptr<Certificates>> Load(const Settings& settings,
                                                            EventLog* log);

  // As Load(), without keeping anything.
  static absl::Status Check(const Settings& settings) { return Load(settings, nullptr).status(); }

  // Makes the ports speak TLS, if the settings say so. The certificates must outlive them.
  void Secure(rpc::PortOptions* clients, rpc::PortOptions* peers);

  const OutgoingTls& outgoing() const { return outgoing_; }

  // To be called now and then, by one thread.
  void Look();

  // By the setting that names the file; negative once expired. Of a CA bundle, the certificate that lasts
  // longest counts. Certificates that the node renews itself are left out. Thread-safe.
  std::map<std::string, std::int64_t> SecondsUntilExpiry() const;

 private:
  struct Port {
    const char* setting;  // that names its certificate
    std::unique_ptr<rpc::TlsServer> tls;
    std::chrono::system_clock::time_point told = {};  // that it expires
    bool is_from_file = false;
  };

  explicit Certificates(EventLog* log) : log_(log) {}
  void Secure(Port& port, rpc::PortOptions* options);
  void ReadExpiries();

  EventLog* const log_;
  Port clients_{.setting = "cert-file", .tls = nullptr};
  Port peers_{.setting = "peer-cert-file", .tls = nullptr};
  bool verifies_peer_san_ = false;
  OutgoingTls outgoing_;
  std::chrono::steady_clock::time_point next_;
  std::map<std::string, std::string> other_files_;  // by setting: those that no port presents
  std::chrono::steady_clock::time_point next_read_;
  mutable std::mutex mutex_;
  std::map<std::string, std::int64_t>
      expiries_;  // of other_files_, in Unix time; guarded by mutex_
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATES_H_
