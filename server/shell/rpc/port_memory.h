// How ports use the memory ledger.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PORT_MEMORY_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PORT_MEMORY_H_

#include <cstdint>

#include "core/admission/ledger.h"

namespace lockstep::server {

// Returns a ledger without a limit, for the ports that have no replica, or that must work at the limit.
inline MemoryLedger* UnlimitedMemory() {
  static MemoryLedger* const ledger = new MemoryLedger();
  return ledger;
}

// A connection cannot wait for memory. It may take a little of what is lent to paused clients, who must then return it.
inline bool HasMemoryForConnection(const MemoryLedger& ledger) {
  constexpr auto kAccount = MemoryAccount::kConnections;
  return ledger.used(kAccount) < ledger.Attainable(kAccount) &&
         (ledger.Available(kAccount) > 0 || ledger.Excess() < ledger.budget().connection_overshoot);
}

inline bool LeavesMemoryForOtherHosts(const MemoryLedger& ledger) {
  constexpr auto kAccount = MemoryAccount::kConnections;
  return ledger.used(kAccount) < ledger.Attainable(kAccount) / 8 * 7;
}

// If not, MustCloseConnection() stays false however much the data grows.
inline bool MayHaveToCloseConnections(const MemoryLedger& ledger) {
  constexpr auto kAccount = MemoryAccount::kConnections;
  return ledger.has_limit() &&
         ledger.used(kAccount) > ledger.Minimum(kAccount) + ledger.budget().connection_overshoot;
}

inline bool MustCloseConnection(const MemoryLedger& ledger) {
  constexpr auto kAccount = MemoryAccount::kConnections;
  return ledger.used(kAccount) > ledger.Attainable(kAccount) + ledger.budget().connection_overshoot;
}

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PORT_MEMORY_H_
