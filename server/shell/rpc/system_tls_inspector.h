// The TlsInspector of a real node, on OpenSSL.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_SYSTEM_TLS_INSPECTOR_H_
#define LOCKSTEP_SERVER_SHELL_RPC_SYSTEM_TLS_INSPECTOR_H_

#include <memory>

#include "server/node/base/settings.h"
#include "server/node/base/tls_inspector.h"

namespace lockstep::server {

// It reads the files of `settings` at each call. `settings` must outlive it.
std::shared_ptr<const TlsInspector> NewTlsInspector(const Settings& settings);

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_SYSTEM_TLS_INSPECTOR_H_
