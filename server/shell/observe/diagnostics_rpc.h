// Inspect.GetDiagnostics: a member's effective settings without secrets, its metrics and its recent warnings.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_DIAGNOSTICS_RPC_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_DIAGNOSTICS_RPC_H_

#include <functional>
#include <string>

#include "server/node/runtime/unary_call.h"
#include "server/shell/observe/log.h"

namespace lockstep::server {

// `metrics` returns the text of /metrics. It runs on the port's thread for slow calls, and may wait.
// `log` must outlive the method.
Rpc DiagnosticsRpc(std::function<std::string()> metrics, const NodeLog* log);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_DIAGNOSTICS_RPC_H_
