// Inspect.GetDiagnostics: a member's effective settings without secrets, and its metrics.

#ifndef LOCKSTEP_SERVER_SHELL_OBSERVE_DIAGNOSTICS_RPC_H_
#define LOCKSTEP_SERVER_SHELL_OBSERVE_DIAGNOSTICS_RPC_H_

#include <functional>
#include <string>

#include "server/node/runtime/unary_call.h"

namespace lockstep::server {

// `metrics` returns the text of /metrics. It runs on the port's thread for slow calls, and may wait.
Rpc DiagnosticsRpc(std::function<std::string()> metrics);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_OBSERVE_DIAGNOSTICS_RPC_H_
