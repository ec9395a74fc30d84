// Keeps a port's requests and connections within the memory ledger.

#include "server/shell/rpc/port_memory.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "server/shell/rpc/port.h"
#include "server/shell/rpc/port_connection.h"

namespace lockstep::server::rpc {

bool Port::AwaitsUploadTurn(Connection& connection) {
  if (!connection.awaits_upload && connection.http2 != nullptr && !IsAnonymous(connection)) {
    connection.awaits_upload =
        !uploads_.TryRead(connection.id, connection.http2->large_request_bytes(),
                          dependencies_.receiving_bytes + dependencies_.serving_bytes);
  }
  return connection.awaits_upload;
}

void Port::StartUploadTurns() {
  // A buffer grows by doubling, and a request is copied when it is parsed.
  request_memory_.Resize(2 * (dependencies_.receiving_bytes + dependencies_.serving_bytes));
  const MemoryLedger& memory = *options_.memory;
  const std::uint64_t held = request_memory_.bytes();
  const std::uint64_t allowed =
      held - std::min(held, memory.Excess()) + memory.Available(MemoryAccount::kRequests);
  // Turns begin well before requests are refused.
  uploads_.SetBudget(std::clamp<std::uint64_t>(allowed / 8, 1, options_.upload_budget_bytes),
                     options_.message_bytes_max);
  dependencies_.receiving_bytes_max =
      std::min(options_.receiving_bytes_max,
               std::max<std::size_t>(
                   {allowed / 2, options_.upload_budget_bytes, 2 * options_.message_bytes_max}));
  // Incomplete requests leave a minimum for those that can be served.
  dependencies_.serving_bytes_max =
      std::max(allowed / 2 - std::min(allowed / 2, dependencies_.receiving_bytes),
               std::min(options_.upload_budget_bytes, options_.served.bytes));
  for (const std::uint64_t id : uploads_.StartTurns(dependencies_.serving_bytes, now_)) {
    if (const auto found = connections_.find(id); found != connections_.end()) {
      found->second->awaits_upload = false;
      unread_.push_back(id);
    }
  }
}

void Port::Account(Connection& connection) {
  connection.is_accounted = IsAnonymous(connection);
  if (!connection.is_accounted) {
    anonymous_memory_.Remove(connection.id);
    return;
  }
  connection.memory.Resize(connection.CountBytes() +
                           (connection.http2 != nullptr ? connection.http2->CountBytes() : 0));
  anonymous_memory_.Set(connection.id, connection.host(), connection.memory.bytes());
  // Anonymous clients must leave memory for the connections of users.
  const std::vector<std::uint64_t> excess = anonymous_memory_.Excess(
      std::min<std::uint64_t>(dependencies_.anonymous.bytes_max,
                              options_.memory->Attainable(MemoryAccount::kConnections) / 3));
  for (const std::uint64_t id : excess) {
    Close(*connections_.at(id));
  }
  if (!excess.empty()) {
    dependencies_.anonymous.on_closed(excess.size());
  }
}

void Port::CloseExcessConnections() {
  if (!MustCloseConnection(*options_.memory)) {
    return;
  }
  std::vector<std::uint64_t> ids;
  ids.reserve(connections_.size());
  for (const auto& [id, connection] : connections_) {
    ids.push_back(id);
  }
  std::ranges::sort(ids);
  // The server for HTTP/1.1 releases its part later, so one tick closes at most half.
  for (const std::size_t kept = (ids.size() + 1) / 2;
       ids.size() > kept && MustCloseConnection(*options_.memory); ids.pop_back()) {
    options_.on_refused();
    Close(*connections_.at(ids.back()));
  }
}

}  // namespace lockstep::server::rpc
