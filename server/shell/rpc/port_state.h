// What the event loops of one port share, so that each limit applies to the port as a whole. Internal to Port.

#ifndef LOCKSTEP_SERVER_SHELL_RPC_PORT_STATE_H_
#define LOCKSTEP_SERVER_SHELL_RPC_PORT_STATE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "net/shell/mutex.h"
#include "server/node/port/connection_policy.h"
#include "server/shell/os/mailbox.h"
#include "server/shell/rpc/port.h"
#include "server/shell/rpc/port_loop.h"

namespace lockstep::server::rpc {

struct PortState {
  explicit PortState(const PortOptions& options) : policy(options, options.memory, usage.get()) {}

  // Connection IDs are unique within the port, ascend with time, and identify the loop.
  std::uint64_t NewConnectionId(std::size_t loop) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    return ++accepted * loops.size() + loop;
  }
  PortLoop& LoopOf(std::uint64_t connection) const { return *loops[connection % loops.size()]; }

  const std::shared_ptr<SharedUsage> usage = std::make_shared<SharedUsage>();
  Mailbox<std::unique_ptr<Call>> slow_calls;  // see Call::is_slow()

  // No other lock is taken while this one is held, and no callback is called.
  net::Mutex mutex;
  std::uint64_t accepted ABSL_GUARDED_BY(mutex) = 0;
  ConnectionPolicy policy ABSL_GUARDED_BY(mutex);

  std::vector<std::unique_ptr<PortLoop>> loops;  // complete before any of them starts
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_SERVER_SHELL_RPC_PORT_STATE_H_
