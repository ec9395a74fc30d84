// The certificates of a node's client and peer ports: reloads renewed files, and warns before handshakes fail.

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
#include "net/proto/cluster.pb.h"
#include "net/shell/mutex.h"
#include "server/node/base/event_log.h"
#include "server/node/base/settings.h"
#include "server/shell/rpc/certificate_checks.h"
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

  // Returns the error of Load(), or else the warnings that a node would log, as "SETTING: REASON".
  static absl::StatusOr<std::vector<std::string>> Check(const Settings& settings);

  // Enables TLS on each port that is configured for it. This object must outlive the ports.
  void ConfigureTls(rpc::PortOptions* clients, rpc::PortOptions* peers);

  const OutgoingTls& outgoing() const { return outgoing_; }

  // Whether there is any certificate. If not, Poll() has nothing to do.
  bool has_tls() const {
    return clients_.tls != nullptr || peers_.tls != nullptr || standby_ != nullptr;
  }
  // Reloads changed files and logs warnings. Call it periodically, from one thread.
  void Poll();

  // Returns the state of each file. Omits auto-tls certificates. Thread-safe.
  std::vector<v1::CertificateExpiry> Describe() const;

 private:
  struct Port {
    const char* setting;  // the setting that names the certificate file
    std::unique_ptr<rpc::TlsServer> tls;
  };
  struct FileState {
    rpc::Expiry expiry;
    std::string rejection;  // why the other side will reject the certificate in use
    absl::Status refusal;   // why this file, or one that is used with it, cannot be loaded
  };
  using FileStates = std::map<std::string, FileState>;  // by setting
  // What was last logged about a file.
  struct Logged {
    std::string rejection;
    std::int64_t renewal_due = 0;
    std::int64_t expiry_warning_at = 0;
  };

  Certificates(const Settings& settings, EventLog* log) : settings_(settings), log_(log) {}
  void ConfigurePort(Port& port, rpc::PortOptions* options);
  // Updates states_, and returns a copy.
  FileStates Inspect();
  // Returns whether it logged a rejection.
  bool LogWarnings(const FileStates& states);

  const Settings settings_;
  EventLog* const log_;
  Port clients_{.setting = "cert-file", .tls = nullptr};
  Port peers_{.setting = "peer-cert-file", .tls = nullptr};
  bool verifies_peer_san_ = false;
  OutgoingTls outgoing_;
  std::shared_ptr<const rpc::TlsClient> standby_;  // null without standby-cert-file
  std::chrono::steady_clock::time_point next_inspection_;
  std::map<std::string, Logged> logged_;  // by setting
  mutable net::Mutex mutex_;
  FileStates states_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_CERTIFICATES_H_
