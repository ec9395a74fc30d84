// Charges each call of the client port to the memory ledger before its handler runs, by the cost in its method's row.
// All transports pass through it. docs/internals/memory.md gives the reasons for its rules.
//
// A unary call counts in kRequests until its response is encoded. A transaction that does not fit waits undecoded.
// A stream may last for days, so it counts in kConnections, and is refused if it does not fit.
// What either builds outside the replica counts in its method's pool (server/node/rpc/built_memory.h).

#ifndef LOCKSTEP_SERVER_NODE_ASSEMBLY_CALL_GATE_H_
#define LOCKSTEP_SERVER_NODE_ASSEMBLY_CALL_GATE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "core/admission/ledger.h"
#include "net/environment.h"
#include "server/node/etcd/call.h"
#include "server/node/rpc/call.h"

namespace lockstep::server {

// One gate serves all event loops. It must outlive the methods.
class CallGate {
 public:
  // `ledger` and `environment` must outlive all calls. `operations_max` is transaction-operations-max.
  CallGate(MemoryLedger* ledger, net::Environment* environment, std::uint64_t operations_max);

  // Wraps the methods of the loop for which `run` queues a task. REQUIRES: each has a row; no loop runs yet.
  void Guard(rpc::Methods* methods, const etcd::RunOnPort& run);
  // Fails the waiting calls. Later ones do not wait, and no task is queued after this.
  void Stop();

 private:
  struct Entrance;
  class ChargedStream;
  class TransactionQueue;

  void Serve(const std::shared_ptr<const Entrance>& entrance, std::unique_ptr<rpc::Call> call);

  MemoryLedger& ledger_;
  const std::uint64_t operations_max_;
  const std::shared_ptr<TransactionQueue> transactions_;
  // By method.
  std::map<std::string, MemoryMeter> streams_;
  std::map<std::string, rpc::BuiltMemory::Pool> built_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ASSEMBLY_CALL_GATE_H_
