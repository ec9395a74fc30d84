// What the event loops of one port share, so that each limit applies to the port as a whole. Internal to Port.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PORT_STATE_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PORT_STATE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "net/shell/mutex.h"
#include "server/shell/os/mailbox.h"
#include "server/shell/rpc/anonymous.h"
#include "server/shell/rpc/port.h"
#include "server/shell/rpc/port_loop.h"
#include "server/shell/rpc/upload_queue.h"

namespace lockstep::server::rpc {

struct PortState {
  explicit PortState(const PortOptions& options)
      : uploads(options.upload_budget_bytes),
        request_memory(options.memory->meter(MemoryAccount::kRequests)) {}

  // Connection IDs are unique within the port, ascend with time, and identify the loop.
  std::uint64_t NewConnectionId(std::size_t loop) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    return ++accepted * loops.size() + loop;
  }
  PortLoop& LoopOf(std::uint64_t connection) const { return *loops[connection % loops.size()]; }

  const std::shared_ptr<PortUsage> usage = std::make_shared<PortUsage>();
  Mailbox<std::unique_ptr<Call>> slow_calls;  // see Call::is_slow()

  // No other lock is taken while this one is held, and no callback is called.
  net::Mutex mutex;
  std::uint64_t accepted ABSL_GUARDED_BY(mutex) = 0;
  std::set<std::uint64_t> connections ABSL_GUARDED_BY(mutex);
  // No entry is 0.
  absl::flat_hash_map<std::string, std::size_t> connections_by_host ABSL_GUARDED_BY(mutex);
  Instant next_excess_closing ABSL_GUARDED_BY(mutex);
  AnonymousMemory anonymous_memory ABSL_GUARDED_BY(mutex);
  UploadQueue uploads ABSL_GUARDED_BY(mutex);
  MemoryHold request_memory ABSL_GUARDED_BY(mutex);

  std::vector<std::unique_ptr<PortLoop>> loops;  // complete before any of them starts
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PORT_STATE_H_
