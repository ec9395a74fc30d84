// The certificates of a node's client and peer ports: reloads renewed files, and warns before a certificate expires.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATES_H_
#define LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATES_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/shell/mutex.h"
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
  // Reads the files that the settings name. InvalidArgument names the setting and the cause. `log` must outlive the
  // result.
  static absl::StatusOr<std::unique_ptr<Certificates>> Load(const Settings& settings,
                                                            EventLog* log);

  // Returns the status that Load() would.
  static absl::Status Check(const Settings& settings) { return Load(settings, nullptr).status(); }

  // Enables TLS on each port that is configured for it. This object must outlive the ports.
  void ConfigureTls(rpc::PortOptions* clients, rpc::PortOptions* peers);

  const OutgoingTls& outgoing() const { return outgoing_; }

  // Reloads changed files and logs expiry warnings. Call it periodically, from one thread.
  void Poll();

  // Returns the remaining validity by setting name; negative once expired. In a CA bundle, the latest expiry counts.
  // Omits auto-tls certificates. Thread-safe.
  std::map<std::string, std::int64_t> SecondsUntilExpiry() const;

 private:
  struct Port {
    const char* setting;  // the setting that names the certificate file
    std::unique_ptr<rpc::TlsServer> tls;
    std::chrono::system_clock::time_point warned_at = {};  // the last expiry warning
    bool is_from_file = false;
  };

  explicit Certificates(EventLog* log) : log_(log) {}
  void ConfigurePort(Port& port, rpc::PortOptions* options);
  void ReadExpiries();

  EventLog* const log_;
  Port clients_{.setting = "cert-file", .tls = nullptr};
  Port peers_{.setting = "peer-cert-file", .tls = nullptr};
  bool verifies_peer_san_ = false;
  OutgoingTls outgoing_;
  std::chrono::steady_clock::time_point next_reload_;
  std::map<std::string, std::string> other_files_;   // files that no port presents, by setting
  std::chrono::steady_clock::time_point next_read_;  // of other_files_
  mutable net::Mutex mutex_;
  // Unix times for other_files_.
  std::map<std::string, std::int64_t> expiries_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATES_H_
