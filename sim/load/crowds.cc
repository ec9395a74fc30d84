#include "sim/load/crowds.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <vector>

#include "absl/strings/str_cat.h"
#include "sim/load/crowd.h"

namespace lockstep::sim {
namespace {

using SocketProtocol = ClientSocket::Protocol;
using CrowdSockets = std::vector<Crowd::Socket>;

constexpr std::size_t kCrowdGetBytes = 100;
constexpr char kCrowdHost[] = "crowd";
// Several checks of the timeouts, and the drift of the member's clock.
constexpr Duration kTimeoutSlack = Milliseconds(1500);

std::size_t DrawSize(Random& random, std::uint64_t low, std::uint64_t high) {
  return low + random.Below(high - low + 1);
}

std::size_t LargestRequest(const Crowd& crowd) { return crowd.memory_bytes() / 40; }

// Together they need one and a half times the machine's memory.
std::size_t TooMany(const Crowd& crowd, std::size_t bytes_of_each) {
  return crowd.memory_bytes() * 3 / 2 / bytes_of_each;
}

// They arrive in batches, each of which the port sees in one turn.
CrowdSockets ConnectMany(Crowd& crowd, std::size_t count, ClientSocket client,
                         std::size_t hosts = 1) {
  CrowdSockets sockets;
  while (sockets.size() < count) {
    const std::size_t host = sockets.size() % hosts;
    client.host = host == 0 ? kCrowdHost : absl::StrCat(kCrowdHost, host);
    sockets.push_back(crowd.Connect(client));
    if (sockets.size() % 32 == 0) {
      crowd.Settle();
    }
  }
  crowd.Settle();
  return sockets;
}

std::size_t CountOpen(const CrowdSockets& sockets) {
  return static_cast<std::size_t>(
      std::ranges::count_if(sockets, [](const Crowd::Socket& each) { return !each->is_closed; }));
}

void UploadOneAtATime(Crowd& crowd, Random& random) {
  const CrowdSockets sockets = ConnectMany(crowd, DrawSize(random, 32, 48), {});
  const Duration service_time = Milliseconds(random.Between(30, 60));
  for (const Crowd::Socket& socket : sockets) {
    crowd.Begin({.shape = {.socket = socket,
                           .request_bytes = LargestRequest(crowd) - DrawSize(random, 0, 20'000),
                           .service_time = service_time},
                 .repeats = true});
  }
  crowd.CheckRequest(kCrowdGetBytes);
  crowd.CheckRequest(LargestRequest(crowd));
  crowd.Wait(Milliseconds(500));
  std::uint64_t overtaken = sockets.size();
  for (int i = 0; i < 4; ++i) {
    const std::uint64_t before = crowd.completed();
    crowd.CheckRequest(20'000);
    overtaken = std::min(overtaken, crowd.completed() - before);
  }
  crowd.Require(overtaken < sockets.size() / 2, "fairness",
                absl::StrCat("each small upload waited for at least ", overtaken, " large ones"));
  crowd.AwaitRepeatedCalls();
}

void UploadConcurrently(Crowd& crowd, Random& random) {
  const CrowdSockets sockets = ConnectMany(crowd, random.Chance(1, 2) ? 1 : 3, {});
  const Duration service_time = Milliseconds(random.Between(0, 20));
  for (std::size_t i = 0; i < TooMany(crowd, LargestRequest(crowd)); ++i) {
    crowd.Begin({.shape = {.socket = sockets[i % sockets.size()],
                           .request_bytes = DrawSize(random, 20'000, LargestRequest(crowd)),
                           .service_time = service_time},
                 .repeats = true});
  }
  crowd.CheckRequest(kCrowdGetBytes);
  crowd.CheckRequest(LargestRequest(crowd));
  crowd.AwaitRepeatedCalls();
}

// Together they always exceed the budget of uploads.
void SendSlowRequests(Crowd& crowd, Random& random) {
  crowd.excuses_refusals = true;
  for (const Crowd::Socket& socket : ConnectMany(crowd, crowd.memory_bytes() / 128'000, {})) {
    crowd.Begin({.shape = {.socket = socket,
                           .request_bytes = DrawSize(random, 12'000, 16'000),
                           .service_time = Milliseconds(random.Between(500, 1500))},
                 .repeats = true});
  }
  crowd.Wait(Milliseconds(200));
  crowd.CheckRequest(kCrowdGetBytes);
  crowd.CheckRequest(LargestRequest(crowd));
}

void SendMuchOnOneConnection(Crowd& crowd, Random& random) {
  const Crowd::Socket socket = ConnectMany(crowd, 1, {}).front();
  const Duration service_time = Milliseconds(random.Between(700, 900));
  for (int i = 0; i < 220; ++i) {
    crowd.Begin({.shape = {.socket = socket,
                           .request_bytes = DrawSize(random, 14'000, 16'000),
                           .service_time = service_time},
                 .repeats = true});
  }
  for (int i = 0; i < 5; ++i) {
    crowd.Wait(service_time / 4);
    crowd.CheckRequest(2000);
  }
  const std::uint64_t before = crowd.completed();
  crowd.Wait(service_time * 5 / 4);
  crowd.Require(crowd.completed() > before, "progress", "its own calls have stopped");
}

// Incomplete requests take what larger ones have left of the port's buffers.
void FillLastBytes(Crowd& crowd) {
  for (std::size_t bytes = LargestRequest(crowd); bytes > kCrowdGetBytes / 4; bytes /= 2) {
    const Crowd::Socket socket = ConnectMany(crowd, 1, {}).front();
    crowd.Begin({.shape = {.socket = socket, .request_bytes = bytes, .withheld_bytes = 1}});
    crowd.Wait(Milliseconds(60));
  }
  crowd.CheckRequest(kCrowdGetBytes);
}

// Their calls may stay only as far as they take little from the others.
void Pause(Crowd& crowd, Random& random) {
  const std::uint64_t kind = random.Below(3);
  const std::size_t large = LargestRequest(crowd);
  crowd.excuses_refusals = kind == 0;
  const CrowdSockets sockets = ConnectMany(crowd, kind == 2 ? 1 : 24, {});
  const Crowd::Socket slow = crowd.Connect({.host = "slow", .pace = Milliseconds(200)});
  crowd.Settle();
  const Crowd::Call& slow_upload =
      crowd.Begin({.shape = {.socket = slow, .request_bytes = 120'000}});
  std::vector<const Crowd::Call*> calls;
  for (std::size_t i = 0; i < (kind == 2 ? crowd.limits().streams_max + 20 : sockets.size()); ++i) {
    const Crowd::Socket& socket = sockets[i % sockets.size()];
    const std::array<SocketCall, 3> shapes = {
        {{.socket = socket, .request_bytes = large, .withheld_bytes = DrawSize(random, 1, 9000)},
         {.socket = socket, .request_bytes = kCrowdGetBytes, .response_bytes = large},
         {.socket = socket, .request_bytes = kCrowdGetBytes, .withheld_bytes = 1}}};
    calls.push_back(&crowd.Begin({.shape = shapes.at(kind), .is_stream = kind == 0 && i % 4 == 0}));
  }
  const Instant end = crowd.now() + crowd.limits().read_timeouts.over_budget + kTimeoutSlack +
                      Seconds(kind == 0 ? 3 : 0);  // the uploads take turns first
  if (kind == 0) {
    crowd.Wait(Milliseconds(1500));
    FillLastBytes(crowd);
  }
  while (crowd.now() < end) {
    crowd.Wait(Seconds(1));
    crowd.CheckRequest(kCrowdGetBytes);
  }
  const auto left = static_cast<std::size_t>(std::ranges::count_if(
      calls, [](const Crowd::Call* call) { return call->stream != nullptr; }));
  crowd.Require(
      left <= calls.size() / 2, "resource-bounds",
      absl::StrCat(left, " of their ", calls.size(), " calls have outlasted the timeout"));
  crowd.AwaitEnd(slow_upload, "a slow upload");
  crowd.excuses_refusals = false;
  crowd.CheckRequest(large);
}

void ConnectAndStay(Crowd& crowd, Random& random) {
  const std::size_t hosts = random.Chance(1, 2) ? 1 : 5;
  const CrowdSockets sockets = ConnectMany(crowd, TooMany(crowd, 32 << 10), {}, hosts);
  crowd.Require(CountOpen(sockets) > sockets.size() / 8, "fairness",
                absl::StrCat("only ", CountOpen(sockets), " connections were admitted"));
  if (hosts == 1) {
    crowd.CheckNewcomer();
  }
  // Silent connections, and monitors that never leave, must not keep another monitor out.
  const std::size_t admitted = CountOpen(sockets);
  const SocketProtocol late =
      random.Chance(1, 2) ? SocketProtocol::kNone : SocketProtocol::kMonitor;
  ConnectMany(crowd, sockets.size() / 2, {.protocol = late}, hosts);
  crowd.CheckMonitor(kCrowdHost);
  crowd.CheckRequest(kCrowdGetBytes);
  crowd.Wait(kTimeoutSlack);
  crowd.Require(CountOpen(sockets) > admitted * 3 / 4, "fairness",
                "connections were closed for newer ones");
  for (const Crowd::Socket& socket : sockets) {
    socket->buffer_bytes = 80 << 10;  // as after a large response
  }
  const Crowd::Socket monitor =
      crowd.CheckMonitor(late == SocketProtocol::kNone ? "monitor" : kCrowdHost);
  crowd.Wait(kTimeoutSlack);
  crowd.Require(!monitor->is_closed, "fairness", "a monitor lost its connection");
  crowd.Require(CountOpen(sockets) > admitted / 5, "fairness",
                "far more connections were closed than the memory requires");
  crowd.CheckRequest(kCrowdGetBytes);
}

void StayAnonymous(Crowd& crowd, Random& random) {
  ClientSocket handshake{
      .host = "newcomer", .protocol = SocketProtocol::kNone, .is_anonymous = true};
  const Crowd::Socket newcomer = crowd.Connect(handshake);
  handshake.buffer_bytes = DrawSize(random, 20'000, 100'000);
  const CrowdSockets sockets =
      ConnectMany(crowd, TooMany(crowd, handshake.buffer_bytes), handshake);
  crowd.Require(CountOpen(sockets) * handshake.buffer_bytes <= crowd.memory_bytes() / 4,
                "machine-limits", "they hold over a quarter of the memory");
  newcomer->protocol = SocketProtocol::kGrpc;
  newcomer->is_anonymous = false;
  crowd.Notify(newcomer);
  crowd.CheckMonitor(kCrowdHost);
  crowd.CheckRequest(LargestRequest(crowd));
  // A user's connection no longer counts with them, even if it is the oldest of their host.
  const Crowd::Socket user = ConnectMany(crowd, 1, handshake).front();
  user->protocol = SocketProtocol::kGrpc;
  user->is_anonymous = false;
  crowd.Notify(user);
  crowd.Settle();
  ConnectMany(crowd, sockets.size() / 4, handshake);
  crowd.Require(!newcomer->is_closed && !user->is_closed, "fairness",
                "a client with credentials was disconnected");
  const Crowd::Socket stranger = ConnectMany(crowd, 1, {.is_anonymous = true}).front();
  crowd.AwaitEnd(crowd.Begin({.shape = {.socket = stranger, .request_bytes = 20'000}}),
                 "an anonymous request");
}

void UseJson(Crowd& crowd, Random& random) {
  constexpr std::size_t kJsonBytes = 128 << 10;
  const Crowd::Socket watcher = ConnectMany(crowd, 1, {.protocol = SocketProtocol::kJson}).front();
  const std::size_t body_bytes = random.Chance(1, 2) ? 0 : 2 * LargestRequest(crowd);
  ConnectMany(crowd, TooMany(crowd, kJsonBytes),
              {.protocol = SocketProtocol::kJson, .body_bytes = body_bytes});
  crowd.Wait(kTimeoutSlack);
  // Each uses its monitor's connection for a watch.
  for (std::size_t i = 0; i < TooMany(crowd, kJsonBytes) / 2; ++i) {
    const Crowd::Socket monitor = crowd.CheckMonitor(kCrowdHost);
    monitor->protocol = SocketProtocol::kJson;
    crowd.Notify(monitor);
  }
  crowd.Wait(kTimeoutSlack);
  crowd.Require(!watcher->is_closed, "fairness", "a JSON watcher lost its connection");
  crowd.CheckNewcomer();
  crowd.CheckRequest(kCrowdGetBytes);
}

// The member needs none of their memory, so only the timeouts of connections apply.
void FallSilent(Crowd& crowd, Random& /*random*/) {
  const server::rpc::PortLimits& limits = crowd.limits();
  const Instant began = crowd.now();
  const auto wait_until = [&](Duration time) { crowd.Wait(began + time - crowd.now()); };
  const Crowd::Socket silent =
      crowd.Connect({.host = kCrowdHost, .protocol = SocketProtocol::kNone});
  const Crowd::Socket vanished = crowd.Connect({.host = kCrowdHost, .responds_to_pings = false});
  const Crowd::Socket paused = crowd.Connect({.host = kCrowdHost, .responds_to_pings = false});
  crowd.Settle();
  const Crowd::Call& incomplete =
      crowd.Begin({.shape = {.socket = paused, .request_bytes = 30'000, .withheld_bytes = 1}});
  const Crowd::Call& unread = crowd.Begin(
      {.shape = {.socket = paused, .request_bytes = kCrowdGetBytes, .response_bytes = 30'000}});
  wait_until(limits.preface_timeout * 3 / 4);
  crowd.Require(!silent->is_closed, "fairness", "a new connection was closed early");
  wait_until(limits.preface_timeout + kTimeoutSlack);
  crowd.Require(silent->is_closed && vanished->is_closed, "resource-bounds",
                "a connection without any call has outlasted its timeout");
  wait_until(limits.pause_timeout * 9 / 10);
  crowd.Require(incomplete.stream != nullptr && unread.stream != nullptr, "fairness",
                "a paused client lost a call, although the member has memory");
  wait_until(limits.keepalive_interval + limits.pause_timeout + kTimeoutSlack * 2);
  crowd.Require(paused->is_closed, "resource-bounds",
                "a client that never responds has outlasted its timeout");
  crowd.CheckRequest(kCrowdGetBytes);
}

struct CrowdKind {
  const char* name;
  void (*act)(Crowd&, Random&);
};

constexpr std::array<CrowdKind, 9> kCrowdKinds = {{
    {"many connections that each upload", &UploadOneAtATime},
    {"connections with many concurrent uploads", &UploadConcurrently},
    {"many slow requests", &SendSlowRequests},
    {"a connection with many requests", &SendMuchOnOneConnection},
    {"paused clients", &Pause},
    {"too many connections", &ConnectAndStay},
    {"anonymous clients", &StayAnonymous},
    {"JSON clients", &UseJson},
    {"silent clients", &FallSilent},
}};

}  // namespace

void CrowdPort(RpcNetwork& network, Process& process, const std::string& address,
               std::uint64_t memory_bytes, Random random) {
  for (const CrowdKind& kind : kCrowdKinds) {
    Crowd crowd(network, process, address, memory_bytes, kind.name);
    kind.act(crowd, random);
    crowd.Leave();
  }
}

}  // namespace lockstep::sim
