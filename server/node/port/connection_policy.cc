#include "server/node/port/connection_policy.h"

#include <algorithm>
#include <deque>
#include <queue>
#include <utility>

namespace lockstep::server::rpc {
namespace {

// Charged for a new connection, until its transport has counted its buffers.
constexpr std::size_t kNewConnectionBytes = 32 << 10;
constexpr std::size_t kLargeConnectionBytes = 256 << 10;

// For what may begin an upload that must wait.
constexpr std::size_t kShortReadBytes = 4 << 10;
// A turn expires, so that a slow client does not block the others.
constexpr Duration kTurnTimeout = Milliseconds(250);
// A turn that has read this much may be renewed.
constexpr std::size_t kTurnProgressBytes = 16 << 10;

constexpr MemoryAccount kConnectionAccount = MemoryAccount::kConnections;

}  // namespace

ConnectionPolicy::ConnectionPolicy(const PortLimits& limits, MemoryLedger* memory,
                                   const PortUsage* usage)
    : limits_(limits),
      memory_(*memory),
      usage_(*usage),
      reserved_max_(
          std::max<std::size_t>(memory->budget().monitor_reserve / kNewConnectionBytes, 1)),
      request_memory_(memory->meter(MemoryAccount::kRequests)),
      upload_budget_(limits.upload_budget_bytes) {}

// A connection cannot wait for memory. It may take a little of what is lent to paused clients, who must then return it.
bool ConnectionPolicy::HasMemoryFor(bool is_greedy) const {
  const std::uint64_t used = memory_.used(kConnectionAccount);
  const std::uint64_t attainable = memory_.Attainable(kConnectionAccount);
  if (is_greedy && used + kNewConnectionBytes >= Budget::GreedyHost(attainable)) {
    return false;
  }
  return used < attainable && (memory_.Available(kConnectionAccount) > 0 ||
                               memory_.Excess() < memory_.budget().connection_overshoot);
}

ConnectionPolicy::Admission ConnectionPolicy::Open(Id id, const std::string& host) {
  const auto others = connections_by_host_.find(host);
  const bool is_greedy =
      others != connections_by_host_.end() && 2 * (others->second + 1) > connections_.size() + 1;
  const bool is_reserved = !HasMemoryFor(is_greedy);
  connections_.emplace(id, Connection{.host = host});
  ++connections_by_host_[host];
  return {.memory = MemoryHold(memory_.meter(kConnectionAccount), kNewConnectionBytes),
          .is_greedy = is_greedy,
          .is_reserved = is_reserved,
          .displaced = is_reserved ? Reserve(id) : std::nullopt};
}

std::optional<ConnectionPolicy::Id> ConnectionPolicy::Reserve(Id id) {
  Connection& connection = connections_.at(id);
  connection.is_reserved = true;
  std::set<Id>& reserve = ReserveFor(connection.kind);
  std::optional<Id> displaced;
  if (reserve.size() == reserved_max_) {
    displaced = reserve.extract(reserve.begin()).value();
  }
  reserve.insert(id);
  return displaced;
}

std::optional<ConnectionPolicy::Id> ConnectionPolicy::Identify(Id id, bool is_monitor) {
  Connection& connection = connections_.at(id);
  connection.kind = is_monitor ? Kind::kMonitor : Kind::kClient;
  if (!connection.is_reserved) {
    return std::nullopt;
  }
  const bool has_place = reserved_unidentified_.erase(id) != 0;
  return has_place && is_monitor ? Reserve(id) : id;
}

void ConnectionPolicy::Close(Id id) {
  const Connection& connection = connections_.at(id);
  if (--connections_by_host_.at(connection.host) == 0) {
    connections_by_host_.erase(connection.host);
  }
  if (connection.is_paused) {
    paused_.TakeIf([id](const Turn& turn) { return turn.connection == id; });
  }
  ReserveFor(connection.kind).erase(id);
  turns_.erase(id);
  EndAnonymity(id);
  connections_.erase(id);
}

std::vector<ConnectionPolicy::Id> ConnectionPolicy::SetAnonymousBytes(Id id, std::size_t bytes) {
  anonymous_bytes_ += bytes - std::exchange(anonymous_[id], bytes);
  const std::size_t bytes_max =
      std::min<std::uint64_t>(limits_.anonymous_bytes_max,
                              Budget::AnonymousConnections(memory_.Attainable(kConnectionAccount)));
  if (anonymous_bytes_ <= bytes_max) {
    return {};
  }
  // Somewhat more than needed, so that the scan is rare.
  std::vector<Id> excess = PickAnonymous(anonymous_bytes_ - bytes_max + bytes_max / 8);
  for (const Id picked : excess) {
    EndAnonymity(picked);  // now, so that no other loop picks it too
  }
  return excess;
}

void ConnectionPolicy::EndAnonymity(Id id) {
  if (const auto removed = anonymous_.extract(id)) {
    anonymous_bytes_ -= removed.mapped();
  }
}

std::vector<ConnectionPolicy::Id> ConnectionPolicy::PickAnonymous(std::size_t bytes_to_free) const {
  struct Host {
    std::size_t bytes = 0;
    std::deque<Id> connections;  // in the order of closing
  };
  std::map<std::string_view, Host> hosts;
  for (const bool takes_large : {true, false}) {
    for (const auto& [id, bytes] : anonymous_) {
      if ((bytes >= kLargeConnectionBytes) == takes_large) {
        Host& host = hosts[connections_.at(id).host];
        host.bytes += bytes;
        host.connections.push_back(id);
      }
    }
  }
  std::priority_queue<std::pair<std::size_t, std::string_view>> by_bytes;
  for (const auto& [name, host] : hosts) {
    by_bytes.emplace(host.bytes, name);
  }
  std::vector<Id> picked;
  for (std::size_t freed = 0; freed < bytes_to_free;) {
    const auto [host_bytes, name] = by_bytes.top();
    by_bytes.pop();
    std::deque<Id>& connections = hosts[name].connections;
    picked.push_back(connections.front());
    connections.pop_front();
    const std::size_t bytes = anonymous_.at(picked.back());
    freed += bytes;
    by_bytes.emplace(host_bytes - bytes, name);
  }
  return picked;
}

bool ConnectionPolicy::MustShed() const {
  return memory_.used(kConnectionAccount) >
         memory_.Attainable(kConnectionAccount) + memory_.budget().connection_overshoot;
}

bool IsMonitorRequest(std::string_view first_bytes) {
  if (!first_bytes.starts_with("GET ") && !first_bytes.starts_with("HEAD ")) {
    return false;
  }
  const std::string_view target = first_bytes.substr(first_bytes.find(' ') + 1);
  return target.starts_with("/metrics") || target.starts_with("/health") ||
         target.starts_with("/livez") || target.starts_with("/readyz");
}

bool MayHaveToShed(const MemoryLedger& memory) {
  return memory.has_limit() &&
         memory.used(kConnectionAccount) >
             memory.Minimum(kConnectionAccount) + memory.budget().connection_overshoot;
}

// The server for HTTP/1.1 releases its part later, so all loops together close at most half at a time.
bool ConnectionPolicy::BeginShedding(Instant now, Duration interval) {
  if (!MustShed() || now < next_shedding_) {
    return false;
  }
  next_shedding_ = now + interval / (memory_.IsOverdrawn() ? 10 : 2);
  kept_ = (connections_.size() + 1) / 2;
  return true;
}

std::optional<ConnectionPolicy::Id> ConnectionPolicy::NextToShed() {
  if (!MustShed() || connections_.size() <= kept_) {
    return std::nullopt;
  }
  for (auto newest = connections_.rbegin(); newest != connections_.rend(); ++newest) {
    const auto& [id, connection] = *newest;
    if (connection.is_reserved) {
      continue;
    }
    if (connection.kind == Kind::kClient || ReserveFor(connection.kind).size() == reserved_max_) {
      return id;
    }
    Reserve(id);
  }
  return std::nullopt;
}

void ConnectionPolicy::UpdateLimits(PortLimits* limits) {
  // A buffer grows by doubling, and a request is copied when it is parsed.
  const std::uint64_t held = 2 * usage_.request_bytes();
  request_memory_.Resize(held);
  const std::uint64_t excess = memory_.Excess();
  const std::uint64_t allowed =
      held - std::min(held, excess) + memory_.Available(MemoryAccount::kRequests);
  const std::size_t allowed_bytes = allowed / 2;
  upload_budget_ =
      std::clamp<std::uint64_t>(Budget::UploadTurns(allowed), 1, limits_.upload_budget_bytes);
  limits->receiving_bytes_max = std::min(
      limits_.receiving_bytes_max,
      std::max({allowed_bytes, limits_.upload_budget_bytes, 2 * limits_.message_bytes_max}));
  // Incomplete requests leave a minimum for those that can be served.
  limits->serving_bytes_max =
      std::max(allowed_bytes - std::min(allowed_bytes, usage_.receiving_bytes.load()),
               std::min(limits_.upload_budget_bytes, limits_.served.bytes));
  limits->is_memory_overdrawn = excess > 0 && memory_.IsOverdrawn();
  limits->lacks_call_memory = MayHaveToShed(memory_) && (limits->is_memory_overdrawn || MustShed());
}

std::size_t ConnectionPolicy::ReadableBytes(Id id, std::size_t upload_bytes) {
  if ((paused_.empty() && usage_.request_bytes() <= upload_budget_) || turns_.contains(id)) {
    return kReadBytesMax;
  }
  if (upload_bytes == 0) {
    return kShortReadBytes;
  }
  if (!std::exchange(connections_.at(id).is_paused, true)) {
    // A connection with many uploads leaves most of the budget to the others. A turn is still long enough for one, or
    // the parts of all waiting uploads would add up.
    paused_.PushBack(
        id,
        {.connection = id,
         .bytes = std::min(upload_bytes, std::max(upload_budget_ / 4, limits_.message_bytes_max))});
  }
  return 0;
}

void ConnectionPolicy::OnRead(Id id, std::size_t bytes, bool has_upload) {
  const auto found = turns_.find(id);
  if (found == turns_.end()) {
    return;
  }
  Turn& turn = found->second;
  turn.bytes_read += bytes;
  if (turn.bytes_read >= turn.bytes || !has_upload) {
    turns_.erase(found);
  }
}

std::vector<ConnectionPolicy::Id> ConnectionPolicy::StartTurns(Instant now) {
  // Each expired turn leaves a part of an upload. On a slow link these would add up until uploads are refused.
  if (usage_.receiving_bytes > 2 * upload_budget_) {
    for (auto& [id, turn] : turns_) {
      if (turn.expires <= now &&
          turn.bytes_read >= turn.bytes_read_at_renewal + kTurnProgressBytes) {
        turn.bytes_read_at_renewal = turn.bytes_read;
        turn.expires = now + kTurnTimeout;
      }
    }
  }
  std::erase_if(turns_, [now](const auto& each) { return each.second.expires <= now; });
  std::vector<Id> started;
  if (paused_.empty()) {
    return started;
  }
  std::size_t reserved = 0;
  for (const auto& [id, turn] : turns_) {
    reserved += turn.bytes;
  }
  // Responses may leave no budget, and smaller requests may use all of it. Neither takes the uploads' minimum.
  const std::size_t minimum = std::min<std::uint64_t>(
      Budget::UploadTurns(memory_.budget().requests), limits_.upload_budget_bytes);
  while (!paused_.empty() && (reserved + usage_.serving_bytes < upload_budget_ ||
                              reserved + usage_.serving_upload_bytes < minimum)) {
    Turn turn =
        paused_.TakeFirst([](const auto&, const Turn& next) { return std::optional(next.bytes); })
            .value();
    turn.expires = now + kTurnTimeout;
    reserved += turn.bytes;
    turns_[turn.connection] = turn;
    connections_.at(turn.connection).is_paused = false;
    started.push_back(turn.connection);
  }
  return started;
}

}  // namespace lockstep::server::rpc
