#include "server/shell/rpc/pooled_transport.h"

#include <poll.h>

#include <algorithm>
#include <deque>
#include <optional>

#include "absl/strings/escaping.h"
#include "net/srv.h"
#include "net/status.h"
#include "net/system_environment.h"
#include "server/node/base/address.h"
#include "server/shell/rpc/client_connection.h"
#include "storage/status.h"

namespace lockstep::server::rpc {
namespace {

constexpr Duration kStreamPollInterval = Milliseconds(50);

Instant SystemNow() { return net::SystemEnvironment().Now(); }

}  // namespace

struct PooledTransport::Connection {
  bool has_call_ended = false;
  std::unique_ptr<ClientConnection> http2;
};

class PooledTransport::Stream final : public net::CallStream {
 public:
  Stream(PooledTransport* transport, std::string address, std::string_view method,
         net::CallParameters parameters)
      : transport_(*transport),
        address_(std::move(address)),
        method_(method),
        parameters_(std::move(parameters)) {
    call_.WantHeader(net::kErrorMetadataKey);
    call_.Listen([this](std::string_view message) { messages_.emplace_back(message); });
    for (const auto& [name, value] : parameters_.headers) {
      call_.SetHeader(name, value);
    }
    absl::StatusOr<std::unique_ptr<Connection>> connection = transport_.Take(address_, parameters_);
    if (connection.ok()) {
      connection_ = *std::move(connection);
    } else {
      reported_ = end_ = StatusOf(connection.status(), /*was_sent=*/false);
    }
  }

  void Write(std::string_view request) override {
    if (!has_begun_) {
      call_.AddRequest(request);
    } else if (!end_) {
      Fail(absl::UnimplementedError("a request cannot follow the first read"));
    }
  }
  void CloseWrites() override {}

  std::optional<std::string> Read(Instant until) override {
    if (!end_ && !std::exchange(has_begun_, true)) {
      if (parameters_.deadline != Instant::Never()) {
        call_.SetTimeout(parameters_.deadline - SystemNow());
      }
      connection_->has_call_ended = false;
      connection_->http2->Begin(method_, &call_);
    }
    while (messages_.empty() && !end_) {
      if (const absl::Status status = Exchange(until); !status.ok()) {
        Fail(status);
      } else if (SystemNow() >= until) {
        break;
      }
    }
    if (messages_.empty()) {
      reported_ = end_;
      return std::nullopt;
    }
    std::string message = std::move(messages_.front());
    messages_.pop_front();
    return message;
  }

  const std::optional<net::CallStatus>& status() const override { return reported_; }

 private:
  static net::CallStatus StatusOf(const absl::Status& status, bool was_sent) {
    return {.code = status.code(), .text = std::string(status.message()), .was_sent = was_sent};
  }

  void Fail(const absl::Status& status) {
    end_ = StatusOf(status, connection_->http2->has_sent());
    connection_ = nullptr;
  }

  // Sends, waits a little, and receives. The socket is read only on demand, which slows a server that is faster.
  absl::Status Exchange(Instant until) {
    ClientConnection& http2 = *connection_->http2;
    if (parameters_.cancelled != nullptr && parameters_.cancelled()) {
      return absl::CancelledError(address_ + ": cancelled");
    }
    LOCKSTEP_RETURN_IF_ERROR(http2.Flush());
    const Instant now = SystemNow();
    const Instant deadline = std::min(
        parameters_.deadline, http2.has_sent() ? Instant::Never() : parameters_.connect_deadline);
    if (now >= deadline) {
      return absl::DeadlineExceededError(address_ + ": timed out");
    }
    const Duration wait =
        std::clamp(std::min(until, deadline), now, now + kStreamPollInterval) - now;
    pollfd ready{http2.fd(), POLLIN, 0};
    if (http2.blocked()) {
      ready.events |= POLLOUT;
    }
    poll(&ready, 1, static_cast<int>((wait.ns + 999'999) / 1'000'000));
    const absl::Status received = http2.Receive();
    if (!connection_->has_call_ended) {
      return received;
    }
    end_ = StatusOf(call_.status(), /*was_sent=*/true);
    if (!absl::Base64Unescape(call_.wanted_header(), &end_->detail)) {
      end_->detail.clear();
    }
    if (received.ok()) {
      transport_.Return(address_, std::move(connection_));
    }
    return absl::OkStatus();
  }

  PooledTransport& transport_;
  const std::string address_;
  const std::string method_;
  const net::CallParameters parameters_;
  std::deque<std::string> messages_;
  ClientCall call_;
  std::unique_ptr<Connection> connection_;  // declared after the call that it points to
  bool has_begun_ = false;
  std::optional<net::CallStatus> end_;
  std::optional<net::CallStatus> reported_;  // end_, once all messages are read
};

PooledTransport::PooledTransport(std::shared_ptr<const TlsClient> tls) : tls_(std::move(tls)) {}
PooledTransport::~PooledTransport() = default;

absl::StatusOr<std::unique_ptr<PooledTransport::Connection>> PooledTransport::Take(
    const std::string& address, const net::CallParameters& parameters) {
  {
    const net::MutexLock lock(mutex_);
    for (auto& idle = idle_[address]; !idle.empty();) {
      std::unique_ptr<Connection> connection = std::move(idle.back());
      idle.pop_back();
      if (connection->http2->Receive().ok()) {  // the server has not closed it
        return connection;
      }
    }
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const Address parsed, ParseAddress(address));
  auto connection = std::make_unique<Connection>();
  LOCKSTEP_ASSIGN_OR_RETURN(
      connection->http2,
      ClientConnection::Open(
          parsed, std::min(parameters.deadline, parameters.connect_deadline) - SystemNow(),
          tls_.get(), [opened = connection.get()](ClientCall&) { opened->has_call_ended = true; },
          parameters.cancelled));
  return connection;
}

void PooledTransport::Return(const std::string& address, std::unique_ptr<Connection> connection) {
  const net::MutexLock lock(mutex_);
  idle_[address].push_back(std::move(connection));
}

net::CallResult PooledTransport::Call(const std::string& address, std::string_view method,
                                      std::string_view request,
                                      const net::CallParameters& parameters) {
  Stream stream(this, address, method, parameters);
  stream.Write(request);
  std::string response;
  while (std::optional<std::string> message = stream.Read(Instant::Never())) {
    response = *std::move(message);
  }
  return {.status = stream.status().value_or(net::CallStatus{.code = absl::StatusCode::kUnknown}),
          .response = std::move(response)};
}

std::unique_ptr<net::CallStream> PooledTransport::Open(const std::string& address,
                                                       std::string_view method,
                                                       const net::CallParameters& parameters) {
  return std::make_unique<Stream>(this, address, method, parameters);
}

absl::StatusOr<std::vector<std::string>> PooledTransport::LookUp(const std::string& service,
                                                                 const std::string& domain,
                                                                 Duration timeout) {
  return net::LookUpService(service, domain, {.server = {}, .timeout = timeout});
}

}  // namespace lockstep::server::rpc
