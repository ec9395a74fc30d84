// Keeps a port's requests and connections within the memory ledger.

#include "server/shell/rpc/port_memory.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "server/shell/rpc/port_connection.h"
#include "server/shell/rpc/port_loop.h"
#include "server/shell/rpc/port_state.h"

namespace lockstep::server::rpc {

bool PortLoop::AwaitsUploadTurn(Connection& connection) {
  if (!connection.awaits_upload && connection.http2 != nullptr &&
      connection.http2->large_request_bytes() > 0 && !IsAnonymous(connection)) {
    const net::MutexLock lock(port_.mutex);
    connection.awaits_upload = !port_.uploads.TryRead(
        connection.id, connection.http2->large_request_bytes(), port_.usage->request_bytes());
  }
  return connection.awaits_upload;
}

void PortLoop::UpdateRequestBudget() {
  const MemoryLedger& memory = *options_.memory;
  const net::MutexLock lock(port_.mutex);
  // A buffer grows by doubling, and a request is copied when it is parsed.
  const std::uint64_t held = 2 * port_.usage->request_bytes();
  port_.request_memory.Resize(held);
  const std::uint64_t allowed =
      held - std::min(held, memory.Excess()) + memory.Available(MemoryAccount::kRequests);
  // Turns begin well before requests are refused.
  port_.uploads.SetBudget(std::clamp<std::uint64_t>(allowed / 8, 1, options_.upload_budget_bytes),
                          options_.message_bytes_max);
  dependencies_.receiving_bytes_max =
      std::min(options_.receiving_bytes_max,
               std::max<std::size_t>(
                   {allowed / 2, options_.upload_budget_bytes, 2 * options_.message_bytes_max}));
  // Incomplete requests leave a minimum for those that can be served.
  dependencies_.serving_bytes_max =
      std::max(allowed / 2 - std::min<std::size_t>(allowed / 2, port_.usage->receiving_bytes),
               std::min(options_.upload_budget_bytes, options_.served.bytes));
}

void PortLoop::StartUploadTurns() {
  std::vector<std::uint64_t> started;
  {
    const net::MutexLock lock(port_.mutex);
    started = port_.uploads.StartTurns(port_.usage->serving_bytes, now_);
    has_waiting_uploads_ = port_.uploads.has_waiting();
  }
  for (const std::uint64_t id : started) {
    WithConnection(id, [](PortLoop& loop, Connection& connection) {
      connection.awaits_upload = false;
      loop.unread_.push_back(connection.id);
    });
  }
}

void PortLoop::Account(Connection& connection) {
  connection.is_accounted = IsAnonymous(connection);
  if (!connection.is_accounted) {
    const net::MutexLock lock(port_.mutex);
    port_.anonymous_memory.Remove(connection.id);
    return;
  }
  connection.memory.Resize(connection.CountBytes() +
                           (connection.http2 != nullptr ? connection.http2->CountBytes() : 0));
  std::vector<std::uint64_t> excess;
  {
    const net::MutexLock lock(port_.mutex);
    port_.anonymous_memory.Set(connection.id, connection.host(), connection.memory.bytes());
    // Anonymous clients must leave memory for the connections of users.
    excess = port_.anonymous_memory.Excess(
        std::min<std::uint64_t>(dependencies_.anonymous.bytes_max,
                                options_.memory->Attainable(MemoryAccount::kConnections) / 3));
    for (const std::uint64_t id : excess) {
      port_.anonymous_memory.Remove(id);  // now, so that no other loop picks it too
    }
  }
  for (const std::uint64_t id : excess) {
    WithConnection(id, [](PortLoop& loop, Connection& picked) {
      if (picked.is_accounted) {  // else it has just presented credentials
        loop.Close(picked);
      }
    });
  }
  if (!excess.empty()) {
    dependencies_.anonymous.on_closed(excess.size());
  }
}

void PortLoop::CloseExcessConnections() {
  if (!MustCloseConnection(*options_.memory)) {
    return;
  }
  // The server for HTTP/1.1 releases its part later, so all loops together close at most half in one tick.
  std::size_t kept = 0;
  {
    const net::MutexLock lock(port_.mutex);
    if (now_ < port_.next_excess_closing) {
      return;
    }
    port_.next_excess_closing = now_ + tick_ / (options_.memory->IsOverdrawn() ? 10 : 2);
    kept = (port_.connections.size() + 1) / 2;
  }
  CloseNewestConnections(kept);
}

void PortLoop::CloseNewestConnections(std::size_t kept) {
  while (MustCloseConnection(*options_.memory)) {
    std::uint64_t newest = 0;
    {
      const net::MutexLock lock(port_.mutex);
      if (port_.connections.size() <= kept) {
        return;
      }
      newest = *port_.connections.rbegin();
    }
    if (PortLoop& loop = port_.LoopOf(newest); &loop != this) {
      loop.Run([&loop, kept] { loop.CloseNewestConnections(kept); });
      return;
    }
    options_.on_refused();
    Close(*connections_.at(newest));
  }
}

}  // namespace lockstep::server::rpc
