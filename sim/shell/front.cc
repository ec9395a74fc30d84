#include "sim/shell/front.h"

#include <algorithm>
#include <chrono>
#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "net/status.h"
#include "server/node/rpc/method_table.h"
#include "server/shell/observe/health_pages.h"
#include "server/shell/rpc/reflection.h"

namespace lockstep::sim {
namespace {

// Both exceed the request limit, so that the member itself refuses a request that is too large.
constexpr std::size_t kFrontMessageBytesMax = 64 << 20;
constexpr std::size_t kJsonBodyBytesMax = 8 << 20;
constexpr std::size_t kHttpConnectionsMax = 10'000;
constexpr std::uint64_t kReservedDescriptors = 128;  // for the ports of members that restart
constexpr std::size_t kCallsSearchedEachTurn = 100;
constexpr Duration kSearchInterval = Milliseconds(10);  // with more calls

server::rpc::Status ServerStatusOf(const net::CallStatus& status) {
  return {.code = status.code,
          .text = status.text,
          .detail_name = status.detail.empty() ? std::string_view() : net::kErrorMetadataKey,
          .detail = status.detail};
}

// Ends with its client's connection, and then calls `on_end`. lockstepd still responds to a client that has half-closed,
// which hides that a client has timed out.
class WatchedResponse final : public server::HttpResponse {
 public:
  WatchedResponse(std::unique_ptr<HttpResponse> response, std::function<void()> on_end)
      : response_(std::move(response)), on_end_(std::move(on_end)) {}
  ~WatchedResponse() override { on_end_(); }
  WatchedResponse(const WatchedResponse&) = delete;
  WatchedResponse& operator=(const WatchedResponse&) = delete;

  std::optional<Chunk> Next() override { return response_->Next(); }
  bool ends_with_client() const override { return true; }

 private:
  const std::unique_ptr<HttpResponse> response_;
  const std::function<void()> on_end_;
};

}  // namespace

class Front::Stream final : public server::rpc::Exchange {
 public:
  Stream(Front& front, ProgramInput open, server::rpc::Client* client)
      : front_(front), call_(open.call) {
    front_.streams_[call_] = client;
    open.kind = ProgramInput::Kind::kOpen;
    front_.options_.submit(std::move(open));
  }
  ~Stream() override {
    if (front_.streams_.erase(call_) != 0) {
      front_.options_.submit({.kind = ProgramInput::Kind::kCancel, .call = call_});
    }
  }
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  void OnMessage(std::string message) override {
    front_.options_.submit(
        {.kind = ProgramInput::Kind::kSend, .call = call_, .data = std::move(message)});
  }
  void OnHalfClosed() override {
    front_.options_.submit({.kind = ProgramInput::Kind::kClose, .call = call_});
  }

 private:
  Front& front_;
  const std::uint64_t call_;
};

Front::Front(std::vector<std::unique_ptr<server::Listener>> listeners,
             const server::rpc::Methods& methods, Options options)
    : options_(std::move(options)),
      wire_([this](int connection) { port_->Serve(connection); }, options_.last_connection),
      listeners_(std::move(listeners)) {
  server::rpc::PortOptions port;
  for (const auto& [path, method] : methods) {
    port.methods[path] = Forwarded(path, method);
  }
  gateway_ = std::make_unique<server::etcd::Gateway>(
      port.methods, [this](std::function<void()> task) { port_->Run(std::move(task)); },
      kHttpConnectionsMax);
  port.methods.merge(server::rpc::ReflectionMethods());
  port.api = gateway_->Api(kJsonBodyBytesMax);
  metrics_->AddMethods(port.methods);
  port.pages = [this](const std::string& target) -> std::optional<server::Page> {
    const server::NodeSample sample = options_.sample();
    if (target.substr(0, target.find('?')) == "/metrics") {
      return server::Page{"text/plain; version=0.0.4; charset=utf-8", metrics_->Describe(sample)};
    }
    return server::HealthPage(target, sample.status, /*cluster_matches=*/true);
  };
  port.message_bytes_max = kFrontMessageBytesMax;
  port.keepalive_interval = {};  // the program may stand still in a debugger
  port.after_turn = [this] {
    gateway_->ExpireStreams();
    FindCancellations();
  };
  port.next_deadline = [this] { return std::min(gateway_->next_expiry(), next_search_); };
  port.serve_http = [this](int connection, const std::string& peer, bool, bool) {
    http_->Serve(connection, peer);
  };
  auto http = server::HttpServer::Start(
      port.pages, WithCancellation(port.api),
      {.connections_bytes_max = kHttpConnectionsMax * server::HttpLimits::kConnectionBytes});
  ThrowIfError(http.status());
  http_ = *std::move(http);
  port_ = std::make_unique<server::rpc::Port>(std::move(port));
  for (const std::unique_ptr<server::Listener>& listener : listeners_) {
    const absl::Status status =
        listener->Start(kReservedDescriptors, [this](int connection) { wire_.Accept(connection); });
    if (!status.ok()) {
      ReleasePorts();
      port_->Stop({});  // its thread uses the gateway, which is destroyed first
      ThrowIfError(status);
    }
  }
}

Front::~Front() {
  ReleasePorts();
  wire_.Close();  // first, since a process that crashes sends no GOAWAY
  port_->Stop({});
  http_.reset();
  for (auto& [number, call] : calls_) {
    options_.submit({.kind = ProgramInput::Kind::kCancel, .call = number});
    server::rpc::Call::Return(std::move(call));
  }
}

// A connection of HTTP/1.1 has one call at a time, so its address identifies the call.
server::HttpApi Front::WithCancellation(server::HttpApi api) {
  api.serve = [this, serve = api.serve](server::HttpRequest request, std::function<void()> wake) {
    const auto cancel = [this, peer = request.peer] {
      for (const auto& [number, call] : calls_) {
        if (*call->peer == peer) {
          options_.submit({.kind = ProgramInput::Kind::kCancel, .call = number});
        }
      }
    };
    std::unique_ptr<server::HttpResponse> response = serve(std::move(request), std::move(wake));
    if (!response->ends_with_client()) {
      response = std::make_unique<WatchedResponse>(std::move(response),
                                                   [this, cancel] { port_->Run(cancel); });
    }
    return response;
  };
  return api;
}

server::rpc::Method Front::Forwarded(const std::string& path,
                                     const server::rpc::Method& simulated) {
  server::rpc::Method method{.message_bytes_max = simulated.message_bytes_max,
                             .operations_max = simulated.operations_max};
  if (simulated.open != nullptr) {
    method.open = [this, path](server::rpc::Client* client) {
      return std::make_unique<Stream>(*this, NewCall(path, client->peer(), client->Metadata()),
                                      client);
    };
    return method;
  }
  method.make = [] { return std::make_unique<server::rpc::Call>(); };
  method.serve = [this, path](std::unique_ptr<server::rpc::Call> call) {
    ProgramInput input = NewCall(path, *call->peer, call->metadata);
    input.data = std::move(call->request);
    if (call->deadline != Instant::Never()) {
      // Virtual time runs slightly ahead, and the client's own timer should fire first.
      input.timeout =
          Microseconds(std::clamp(call->deadline - call->began, Duration(), kForever).ns / 1000) +
          Milliseconds(20);
    }
    calls_[input.call] = std::move(call);
    options_.submit(std::move(input));
  };
  return method;
}

ProgramInput Front::NewCall(const std::string& path, const std::string& peer,
                            const server::rpc::CallMetadata& metadata) {
  ProgramInput input{.call = ++*options_.last_call, .node = options_.node, .method = path};
  // The port numbers the peers of Unix sockets in the order in which it got them.
  if (std::uint64_t nth = 0; absl::SimpleAtoi(peer.substr(peer.rfind(':') + 1), &nth)) {
    input.connection = wire_.ConnectionAt(nth);
  }
  if (metadata.requires_leader) {
    input.headers.emplace_back("hasleader", "true");
  }
  if (metadata.retries_elsewhere) {
    input.headers.emplace_back(net::kNoWaitHeader, "true");
  }
  if (metadata.resumes_from_creation && path == methods::kWatch.path) {
    input.headers.emplace_back("user-agent", "grpc-java");  // stands for all such clients
  }
  if (!metadata.token.empty()) {
    input.headers.emplace_back("token", metadata.token);
  }
  return input;
}

void Front::Send(std::vector<ProgramOutput> outputs) {
  port_->Run([this, outputs = std::move(outputs)] {
    for (const ProgramOutput& output : outputs) {
      Respond(output);
    }
  });
}

void Front::Respond(const ProgramOutput& output) {
  if (const auto call = calls_.extract(output.call)) {
    call.mapped()->status = ServerStatusOf(output.end.value());
    if (output.response.has_value()) {
      server::rpc::AppendMessage(*output.response, &call.mapped()->message);
    }
    server::rpc::Call::Return(std::move(call.mapped()));
  } else if (const auto stream = streams_.find(output.call); stream == streams_.end()) {
    return;
  } else if (output.end.has_value()) {
    streams_.extract(stream).mapped()->Finish(ServerStatusOf(*output.end));
  } else {
    stream->second->SendBytes(output.response.value());
  }
}

void Front::FindCancellations() {
  const Instant now = {
      std::chrono::nanoseconds(std::chrono::steady_clock::now().time_since_epoch()).count()};
  const bool has_many = calls_.size() > kCallsSearchedEachTurn;
  if (has_many && next_search_ != Instant::Never() && now < next_search_) {
    return;
  }
  next_search_ = has_many ? now + kSearchInterval : Instant::Never();
  for (const auto& [number, call] : calls_) {
    if (call->cancellation.is_canceled()) {
      call->cancellation = {};
      options_.submit({.kind = ProgramInput::Kind::kCancel, .call = number});
    }
  }
}

}  // namespace lockstep::sim
