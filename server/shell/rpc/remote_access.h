// Turns the standby-* settings into a transport and a login for the other cluster.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_REMOTE_ACCESS_H_
#define LOCKSTEP_SERVER_SHELL_RPC_REMOTE_ACCESS_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/node/base/settings.h"
#include "server/node/runtime/service_context.h"
#include "server/shell/rpc/tls.h"

namespace lockstep::server {

// Reads the files. An error names the setting, and never quotes a file's contents.
absl::StatusOr<RemoteAccess> LoadRemoteAccess(const Settings& settings,
                                              const std::vector<std::string>& addresses,
                                              bool uses_tls);

// Reads the TLS files alone. Returns null unless `uses_tls`.
absl::StatusOr<std::shared_ptr<const rpc::TlsClient>> LoadRemoteTls(const Settings& settings,
                                                                    bool uses_tls);

// Opens a TCP connection, and closes it.
bool AcceptsConnections(const std::string& address, Duration timeout);

// Whether any of the settings needs https:// URLs.
bool HasRemoteTlsSettings(const Settings& settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_REMOTE_ACCESS_H_
