#include "server/node/port/http_policy.h"

#include <algorithm>

#include "server/node/port/call_policy.h"

namespace lockstep::server::rpc {
namespace {

// An incomplete body of this age is dropped for newer ones if memory is short.
constexpr Duration kBodyGrace = Seconds(2);
// A body up to this size counts as part of its connection.
constexpr std::size_t kOwnBodyBytes = 16 << 10;

}  // namespace

HttpPolicy::HttpPolicy(std::size_t connections_bytes_max, std::size_t receiving_bytes_max,
                       MemoryLedger* memory)
    : connections_bytes_max_(connections_bytes_max),
      receiving_bytes_max_(receiving_bytes_max),
      memory_(*memory),
      connection_meter_(&memory->meter(MemoryAccount::kConnections)),
      body_meter_(&memory->meter(MemoryAccount::kRequests)) {}

std::vector<HttpPolicy::Id> HttpPolicy::Open(Id id, bool is_monitor) {
  connections_[id] = {
      .memory = MemoryHold(is_monitor ? monitor_meter_ : connection_meter_, kConnectionBytes),
      .is_monitor = is_monitor};
  SetEvictable(id, true);
  return Evict();
}

bool HttpPolicy::BeginApiRequest(Id id) {
  const auto found = connections_.find(id);
  if (found == connections_.end() || !found->second.is_monitor) {
    return true;
  }
  if (IsOverBudget()) {
    return false;
  }
  SetEvictable(id, false);
  found->second = {.memory = MemoryHold(connection_meter_, kConnectionBytes)};
  SetEvictable(id, true);
  return true;
}

void HttpPolicy::Close(Id id) {
  SetEvictable(id, false);
  connections_.erase(id);
}

std::vector<HttpPolicy::Id> HttpPolicy::SetExtraBytes(Id id, std::size_t bytes) {
  Resize(id, bytes);
  return Evict();
}

void HttpPolicy::Resize(Id id, std::size_t extra_bytes) {
  if (const auto found = connections_.find(id); found != connections_.end()) {
    found->second.memory.Resize(kConnectionBytes + extra_bytes);
  }
}

void HttpPolicy::SetEvictable(Id id, bool is_evictable) {
  const auto found = connections_.find(id);
  if (found == connections_.end()) {
    return;
  }
  Connection& connection = found->second;
  if (connection.evictable) {
    EvictableLike(connection).erase(*connection.evictable);
    connection.evictable.reset();
  }
  if (is_evictable) {
    std::list<Id>& evictable = EvictableLike(connection);
    connection.evictable = evictable.insert(evictable.end(), id);
  }
}

bool HttpPolicy::IsEvictable(Id id) const {
  const auto found = connections_.find(id);
  return found != connections_.end() && found->second.evictable.has_value();
}

bool HttpPolicy::IsOverBudget() const {
  return connection_meter_.charged_bytes() >
         std::min<std::uint64_t>(
             connections_bytes_max_,
             Budget::HttpConnections(memory_.Attainable(MemoryAccount::kConnections)));
}

std::vector<HttpPolicy::Id> HttpPolicy::Evict() {
  // A small budget is left to clients too.
  const std::uint64_t reserve =
      std::min<std::uint64_t>(memory_.budget().monitor_reserve, connections_bytes_max_ / 8);
  std::vector<Id> evicted;
  while (IsOverBudget()) {
    const bool exceeds_reserve = monitors_.size() > 1 && monitor_meter_.charged_bytes() > reserve;
    const std::list<Id>& victims = exceeds_reserve ? monitors_ : evictable_clients_;
    if (victims.empty()) {
      break;
    }
    evicted.push_back(victims.front());
    Close(evicted.back());
  }
  return evicted;
}

// Progress shows only when the socket's buffer drains, so all responses get the longer timeout of streams.
bool HttpPolicy::MustEndResponse(Duration idle, Duration behind, bool blocks_others) const {
  return CheckUnreadCall({}, {.idle = idle,
                              .is_stream = true,
                              .blocks_others = blocks_others,
                              .is_overdrawn = memory_.IsOverdrawn(),
                              .behind = behind})
      .has_value();
}

std::vector<HttpPolicy::Id> HttpPolicy::ReceiveBody(Id request, std::size_t bytes, Instant began,
                                                    Instant now) {
  if (bytes > kOwnBodyBytes) {
    bodies_[request] = {.memory = MemoryHold(body_meter_, bytes), .began = began};
  }
  std::vector<Id> dropped;
  while (body_meter_.charged_bytes() > receiving_bytes_max_ && bodies_.size() > 1) {
    const auto& [oldest, body] = *bodies_.begin();
    dropped.push_back(now - body.began > kBodyGrace ? oldest : bodies_.rbegin()->first);
    ReleaseBody(dropped.back());
  }
  return dropped;
}

// Anybody can send them, since credentials are checked after the translation.
bool AdmitsJsonRequest(const MemoryLedger& memory, std::uint64_t pending_bytes,
                       std::uint64_t pending_bytes_max, bool is_small) {
  const std::uint64_t bytes_max = std::min(
      pending_bytes_max, Budget::JsonRequests(memory.Attainable(MemoryAccount::kRequests)));
  return pending_bytes < (is_small ? 2 : 1) * bytes_max;
}

}  // namespace lockstep::server::rpc
