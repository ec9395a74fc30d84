// The default ledger of a port.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PORT_MEMORY_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PORT_MEMORY_H_

#include "core/admission/ledger.h"

namespace lockstep::server {

// Returns a ledger without a limit, for the ports that have no replica, or that must work at the limit.
inline MemoryLedger* UnlimitedMemory() {
  static MemoryLedger* const ledger = new MemoryLedger();
  return ledger;
}

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PORT_MEMORY_H_
