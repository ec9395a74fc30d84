// PortLoop: reports facts to the rules of server/node/port/, and carries out their verdicts.

#include <linux/sockios.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "server/shell/rpc/port_connection.h"
#include "server/shell/rpc/port_loop.h"
#include "server/shell/rpc/port_state.h"

namespace lockstep::server::rpc {
namespace {

std::size_t UnacknowledgedBytes(int connection) {
  int bytes = 0;
  return ioctl(connection, SIOCOUTQ, &bytes) == 0 ? static_cast<std::size_t>(bytes) : 0;
}

}  // namespace

bool PortLoop::Identify(Connection& connection, bool is_monitor) {
  const std::uint64_t id = connection.id;
  std::optional<std::uint64_t> refused;
  {
    const net::MutexLock lock(port_.mutex);
    refused = port_.policy.Identify(id, is_monitor);
  }
  if (refused) {
    Refuse(*refused);
  }
  return refused != id;
}

void PortLoop::Refuse(std::uint64_t id) {
  WithConnection(id, [](PortLoop& loop, Connection& connection) {
    loop.options_.on_refused();
    loop.Close(connection);
  });
}

std::size_t PortLoop::ReadableBytes(Connection& connection) {
  if (connection.awaits_upload) {
    return 0;
  }
  std::size_t upload_bytes = connection.http2 == nullptr ? 0 : connection.http2->upload_bytes();
  if (upload_bytes > 0 && IsAnonymous(connection)) {
    upload_bytes = 0;
  }
  const net::MutexLock lock(port_.mutex);
  const std::size_t bytes = port_.policy.ReadableBytes(connection.id, upload_bytes);
  connection.awaits_upload = bytes == 0;
  return bytes;
}

void PortLoop::UpdateLimits() {
  const net::MutexLock lock(port_.mutex);
  port_.policy.UpdateLimits(&dependencies_);
}

void PortLoop::StartUploadTurns() {
  std::vector<std::uint64_t> started;
  {
    const net::MutexLock lock(port_.mutex);
    started = port_.policy.StartTurns(now_);
    has_waiting_uploads_ = port_.policy.has_paused();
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
    port_.policy.EndAnonymity(connection.id);
    return;
  }
  connection.memory.Resize(connection.CountBytes() +
                           (connection.http2 != nullptr ? connection.http2->CountBytes() : 0));
  std::vector<std::uint64_t> excess;
  {
    const net::MutexLock lock(port_.mutex);
    excess = port_.policy.SetAnonymousBytes(connection.id, connection.memory.bytes());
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

void PortLoop::AccountCalls(Connection& connection) {
  constexpr std::size_t kStepBytes = 64 << 10;
  if (connection.is_accounted || connection.http2 == nullptr) {
    return;
  }
  const std::size_t bytes = connection.CountBytes() + connection.http2->lasting_bytes();
  const std::size_t charged = connection.memory.bytes();
  if (std::max(bytes, charged) - std::min(bytes, charged) >= kStepBytes) {
    connection.memory.Resize(bytes);
    UpdateLimits();
  }
}

void PortLoop::Tick() {
  Instant next = Instant::Never();
  std::vector<std::uint64_t> expired;
  for (auto& [id, connection] : connections_) {
    if (const std::optional<Instant> due = CheckTimeouts(*connection)) {
      next = std::min(next, *due);
    } else {
      expired.push_back(id);
    }
  }
  for (const std::uint64_t id : expired) {
    Close(*connections_.at(id));
  }
  checks_.OnChecked(now_, next);
  bool sheds = false;
  {
    const net::MutexLock lock(port_.mutex);
    sheds = port_.policy.BeginShedding(now_, checks_.interval());
  }
  if (sheds) {
    Shed();
  }
}

std::optional<Instant> PortLoop::CheckTimeouts(Connection& connection) {
  using Phase = ConnectionFacts::Phase;
  Http2Connection* const http2 = connection.http2.get();
  ConnectionFacts facts;
  if (connection.timer.is_lingering()) {
    facts.phase = Phase::kLingering;
  } else if (http2 != nullptr) {
    facts = {.phase = Phase::kHttp2,
             .is_socket_full = !connection.unsent.empty(),
             .is_established = http2->is_established(),
             .has_calls = !http2->idle(),
             .is_paused = connection.awaits_upload};
  } else if (connection.relay != nullptr) {
    facts = {.phase = connection.relay->server_ended() ? Phase::kHttp1Ended : Phase::kHttp1,
             .is_socket_full = connection.relay->has_unsent_response()};
  }
  const ConnectionTimer::Verdict verdict = connection.timer.Check(
      options_, facts, [&] { return UnacknowledgedBytes(connection.socket.descriptor()); }, now_);
  if (verdict.closes) {
    return std::nullopt;
  }
  if (http2 == nullptr) {
    return verdict.next_check;
  }
  const Instant next_of_calls = http2->Tick(now_);
  if (!connection.is_accounted) {
    if (connection.unsent.empty()) {
      connection.unsent.shrink_to_fit();
    }
    connection.memory.Resize(connection.CountBytes() + http2->lasting_bytes());
  }
  if (verdict.pings) {
    http2->Ping();
  }
  ScheduleWrite(connection);
  return std::min(verdict.next_check, next_of_calls);
}

void PortLoop::Shed() {
  while (true) {
    std::optional<std::uint64_t> id;
    {
      const net::MutexLock lock(port_.mutex);
      id = port_.policy.NextToShed();
    }
    if (!id) {
      return;
    }
    if (PortLoop& loop = port_.LoopOf(*id); &loop != this) {
      loop.Run([&loop] { loop.Shed(); });
      return;
    }
    Refuse(*id);
  }
}

}  // namespace lockstep::server::rpc
