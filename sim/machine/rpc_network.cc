#include "sim/machine/rpc_network.h"

#include <algorithm>

#include "sim/base/heap.h"
#include "sim/machine/rpc_port.h"

namespace lockstep::sim {
namespace {

constexpr int kTransmissionsMax = 3;
constexpr Duration kCancelPollInterval = Milliseconds(50);

void ReportStage(const RpcConnection& connection, CallStage stage) {
  if (connection.caller.on_stage != nullptr && connection.reader != nullptr) {
    connection.caller.on_stage(stage);
  }
}

}  // namespace

std::string HostOfClient(std::size_t client) { return "10.0.1." + std::to_string(client + 1); }
std::string PeerAddressOf(NodeId id) { return "10.0.0." + std::to_string(id.value) + ":7101"; }
std::string ClientAddressOf(NodeId id) { return "10.0.0." + std::to_string(id.value) + ":7201"; }

const RpcPort* RpcNetwork::PortAt(const std::string& address) const {
  const auto found = ports_.find(WithIpAddress(address));
  return found == ports_.end() ? nullptr : found->second;
}

void RpcNetwork::Notify(const std::string& address, const std::shared_ptr<ClientSocket>& socket) {
  const auto found = ports_.find(WithIpAddress(address));
  if (found == ports_.end()) {
    socket->is_closed = true;
    return;
  }
  RpcPort* const port = found->second;
  port->process_.Post({}, [port, is_open = port->is_open_, socket] {
    if (*is_open) {
      port->Notify(socket);
    }
  });
}

std::optional<SimTime> RpcNetwork::Arrival(const Connection& connection, bool to_server) {
  if (connection->is_broken) {
    return std::nullopt;
  }
  const Caller& caller = connection->caller;
  const NodeId from = to_server ? caller.machine : connection->server;
  const NodeId to = to_server ? connection->server : caller.machine;
  SimTime& last = to_server ? connection->last_to_server : connection->last_to_client;
  const bool is_cut = caller.is_cut != nullptr && caller.is_cut(to_server);
  for (int losses = 0; !is_cut && losses < kTransmissionsMax; ++losses) {
    const std::optional<Duration> transit = caller.client.has_value()
                                                ? network_.ClientTransit(*caller.client)
                                                : network_.CallTransit(from, to, random_);
    if (transit.has_value()) {
      last = std::max(last, scheduler_.now() + *transit + keepalive_ / 20 * losses);
      return last;
    }
  }
  Break(connection);
  return std::nullopt;
}

void RpcNetwork::Break(const Connection& connection) {
  connection->is_broken = true;
  ReportStage(*connection, CallStage::kLost);
  const auto noticed = [this](SimTime last_frame) {
    return std::max(last_frame, scheduler_.now() + Duration{random_.Between(0, keepalive_.ns)});
  };
  scheduler_.Call(noticed(connection->last_to_client), [connection] {
    if (connection->reader != nullptr && !connection->end.has_value()) {
      connection->end = {.code = absl::StatusCode::kUnavailable,
                         .text = "connection timed out",
                         .was_sent = connection->has_left_client};
      connection->reader->NotifyAll();
    }
  });
  scheduler_.Call(noticed(connection->last_to_server), [this, connection] {
    if (const auto found = ports_.find(connection->address); found != ports_.end()) {
      RpcPort* const port = found->second;
      port->process_.Run([port, is_open = port->is_open_, id = connection->id] {
        if (*is_open) {
          port->Cancel(id);
        }
      });
    }
  });
}

void RpcNetwork::ToServer(const Connection& connection, std::function<void(RpcPort&)> deliver) {
  const std::optional<SimTime> arrival = Arrival(connection, /*to_server=*/true);
  if (!arrival.has_value()) {
    return;
  }
  const bool is_first = !std::exchange(connection->has_left_client, true);
  scheduler_.Call(*arrival, [this, connection, is_first, deliver = std::move(deliver)]() mutable {
    if (is_first) {
      ReportStage(*connection, CallStage::kArrived);
    }
    const auto found = ports_.find(connection->address);
    if (found == ports_.end()) {
      if (is_first) {
        EndAtClient(connection, {.code = absl::StatusCode::kUnavailable,
                                 .text = "connection refused",
                                 .was_sent = false});
      }
      return;
    }
    RpcPort* const port = found->second;
    if (is_first) {
      // The kernel accepts the connection for a paused process, and resets it if that dies.
      connection->server = port->machine();
      port->accepted_.emplace(connection->id, connection);
    }
    port->process_.Run([port, is_open = port->is_open_, deliver = std::move(deliver)] {
      if (*is_open) {
        ++port->network_.frames_;
        deliver(*port);
      }
    });
  });
}

void RpcNetwork::ToClient(const Connection& connection, std::function<void()> deliver) {
  const HeapScope unmeasured(nullptr);
  if (const std::optional<SimTime> arrival = Arrival(connection, /*to_server=*/false)) {
    scheduler_.Call(*arrival, [this, connection, deliver = std::move(deliver)] {
      if (connection->reader == nullptr) {
        network_.probes().Count(Probe::kLateReplyIgnored);
      } else if (!connection->end.has_value()) {
        deliver();
        connection->reader->NotifyAll();
      }
    });
  }
}

void RpcNetwork::EndAtClient(const Connection& connection, net::CallStatus status) {
  const HeapScope unmeasured(nullptr);
  ReportStage(*connection, CallStage::kResponded);
  ToClient(connection, [connection, status = std::move(status)] { connection->end = status; });
}

// The client's end of a call.
class RpcStream final : public net::CallStream {
 public:
  // With `only_request`, the call is unary.
  RpcStream(RpcNetwork& network, Process& process, const Caller& caller, const std::string& address,
            std::string_view method, const net::CallParameters& parameters,
            std::optional<std::string> only_request)
      : network_(network),
        process_(process),
        parameters_(parameters),
        monitor_(process.NewMonitor()),
        is_unary_(only_request.has_value()) {
    connection_->id = ++network_.last_connection_;
    connection_->caller = caller;
    connection_->address = WithIpAddress(address);
    connection_->reader = monitor_.get();
    if (const RpcPort* const port = network_.PortAt(address)) {
      connection_->server = port->machine();
    }
    if (!process_.alive()) {
      connection_->is_broken = true;
    }
    const std::optional<Duration> timeout =
        parameters.deadline == Instant::Never()
            ? std::nullopt
            : std::optional(parameters.deadline - process_.Now());
    network_.ToServer(connection_, [connection = connection_, path = std::string(method),
                                    headers = parameters.headers, timeout,
                                    request = std::move(only_request)](RpcPort& port) {
      port.Open(connection, path, headers, timeout);
      if (request.has_value()) {
        port.Receive(connection->id, *request);
        port.HalfClose(connection->id);
      }
    });
  }

  ~RpcStream() override { Leave(); }
  RpcStream(const RpcStream&) = delete;
  RpcStream& operator=(const RpcStream&) = delete;

  void Write(std::string_view request) override {
    Send([id = connection_->id, bytes = std::string(request)](RpcPort& port) {
      port.Receive(id, bytes);
    });
  }

  void CloseWrites() override {
    Send([id = connection_->id](RpcPort& port) { port.HalfClose(id); });
  }

  std::optional<std::string> Read(Instant until) override {
    const net::MonitorLock lock(*monitor_);
    while (!status_.has_value()) {
      if (!connection_->responses.empty()) {
        return TakeResponse();
      }
      const Instant now = process_.Now();
      const Instant deadline = connection_->has_left_client
                                   ? parameters_.deadline
                                   : std::min(parameters_.deadline, parameters_.connect_deadline);
      if (connection_->end.has_value()) {
        status_ = connection_->end;
      } else if (now >= deadline) {
        GiveUp(connection_->has_left_client ? absl::StatusCode::kDeadlineExceeded
                                            : absl::StatusCode::kUnavailable,
               "deadline exceeded");
      } else if (parameters_.cancelled != nullptr && parameters_.cancelled()) {
        GiveUp(absl::StatusCode::kCancelled, "cancelled");
      } else if (now >= until) {
        break;
      } else {
        const Instant poll =
            parameters_.cancelled == nullptr ? Instant::Never() : now + kCancelPollInterval;
        if (!monitor_->Wait(std::min({until, deadline, poll})) && !process_.alive()) {
          GiveUp(absl::StatusCode::kCancelled, "the process was killed");
        }
      }
    }
    return std::nullopt;
  }

  const std::optional<net::CallStatus>& status() const override { return status_; }

 private:
  void Send(std::function<void(RpcPort&)> deliver) {
    if (connection_->reader != nullptr && !connection_->end.has_value()) {
      network_.ToServer(connection_, std::move(deliver));
    }
  }

  std::string TakeResponse() {
    std::string response = std::move(connection_->responses.front());
    connection_->responses.pop_front();
    if (!is_unary_) {
      Send([id = connection_->id, bytes = response.size()](RpcPort& port) {
        port.Acknowledge(id, bytes);
      });
    }
    return response;
  }

  void GiveUp(absl::StatusCode code, const char* text) {
    status_ = {.code = code, .text = text, .was_sent = connection_->has_left_client};
    Leave();
  }

  void Leave() {
    Send([id = connection_->id](RpcPort& port) { port.Cancel(id); });
    connection_->reader = nullptr;
  }

  RpcNetwork& network_;
  Process& process_;
  const net::CallParameters parameters_;
  const std::unique_ptr<net::Monitor> monitor_;
  const bool is_unary_;
  const RpcNetwork::Connection connection_ = std::make_shared<RpcConnection>();
  std::optional<net::CallStatus> status_;
};

net::CallResult SimTransport::CallUntil(Instant until, const std::string& address,
                                        std::string_view method, std::string_view request,
                                        const net::CallParameters& parameters) {
  RpcStream stream(network_, process_, caller_, address, method, WithHeaders(parameters),
                   std::string(request));
  net::CallResult result;
  while (std::optional<std::string> response = stream.Read(until)) {
    result.response = *std::move(response);
  }
  result.status = stream.status().value_or(
      net::CallStatus{.code = absl::StatusCode::kCancelled, .text = "no response"});
  return result;
}

std::unique_ptr<net::CallStream> SimTransport::Open(const std::string& address,
                                                    std::string_view method,
                                                    const net::CallParameters& parameters) {
  return std::make_unique<RpcStream>(network_, process_, caller_, address, method,
                                     WithHeaders(parameters), std::nullopt);
}

absl::StatusOr<std::vector<std::string>> SimTransport::LookUp(const std::string& service,
                                                              const std::string& domain, Duration) {
  process_.Sleep(Milliseconds(1));
  if (network_.look_up_ == nullptr) {
    return absl::NotFoundError(service + "." + domain + ": no such name");
  }
  return network_.look_up_(service, domain);
}

}  // namespace lockstep::sim
