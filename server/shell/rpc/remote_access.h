// Turns the standby-* settings into a transport and a login for the other cluster.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_REMOTE_ACCESS_H_
#define LOCKSTEP_SERVER_SHELL_RPC_REMOTE_ACCESS_H_

#include "absl/status/statusor.h"
#include "server/node/base/settings.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Reads the files. An error names the setting, and never quotes a file's contents.
absl::StatusOr<RemoteAccess> LoadRemoteAccess(const Settings& settings, bool uses_tls);

// Whether any of the settings needs https:// URLs.
bool HasRemoteTlsSettings(const Settings& settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_REMOTE_ACCESS_H_
