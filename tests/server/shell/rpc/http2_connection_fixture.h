// A test fixture that connects an Http2Connection to a client in memory.

#ifndef LOCKSTEP_TESTS_SERVER_SHELL_RPC_HTTP2_CONNECTION_FIXTURE_H_
#define LOCKSTEP_TESTS_SERVER_SHELL_RPC_HTTP2_CONNECTION_FIXTURE_H_

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "net/proto/health.pb.h"
#include "server/shell/rpc/http2_connection.h"
#include "tests/server/shell/rpc/http2_client.h"

namespace lockstep::server::rpc {

// Returns a serialized protobuf message that holds `text`.
inline std::string Message(const std::string& text) {
  grpc::health::v1::HealthCheckRequest message;
  message.set_service(text);
  return message.SerializeAsString();
}

inline constexpr char kUnary[] = "/test.Test/Unary";
inline constexpr char kEcho[] = "/test.Test/Echo";

// Echoes each message, and aborts with "end" when the client half-closes. `open` counts the live instances.
class Echo final : public Exchange {
 public:
  Echo(Client* client, int* open) : client_(*client), open_(*open) { ++open_; }
  ~Echo() override { --open_; }
  void OnMessage(std::string message) override {
    grpc::health::v1::HealthCheckRequest parsed;
    ASSERT_TRUE(parsed.ParseFromString(message));
    client_.Send(parsed);
  }
  void OnHalfClosed() override {
    client_.Finish({.code = absl::StatusCode::kAborted, .text = "end"});
  }

 private:
  Client& client_;
  int& open_;
};

// Calls of kUnary wait in `served_` until the test responds to them.
class Http2ConnectionTest : public ::testing::Test, public CallReturn {
 protected:
  Http2ConnectionTest() {
    dependencies_.returns = this;
    dependencies_.message_bytes_max = 1 << 20;
    dependencies_.receiving_bytes_max = 3 << 20;
    dependencies_.methods[kUnary] =
        Unary<Call>([this](std::unique_ptr<Call> call) { served_.push_back(std::move(call)); });
    dependencies_.methods[kEcho] = {
        .open = [this](Client* client) { return std::make_unique<Echo>(client, &open_echoes_); }};
    dependencies_.pages = [](const std::string& target) -> std::optional<Page> {
      return target.substr(0, target.find('?')) == "/page"
                 ? std::optional<Page>({"text/plain", "hello"})
                 : std::nullopt;
    };
    connection_ = std::make_unique<Http2Connection>(7, "ipv4:10.0.0.1:1", &dependencies_);
  }

  void Return(std::unique_ptr<Call> call) override {
    call->Complete();
    connection_->Respond(std::move(call));
  }

  // Moves bytes in both directions until there are none. Returns false once the server wants to close.
  bool Pump() {
    for (bool moved = true; moved;) {
      const std::string request = client_.Output();
      alive_ = (request.empty() || connection_->Receive(request, now_)) && alive_;
      std::string response;
      connection_->TakeOutput(&response, 1 << 20);
      client_.Input(response);
      moved = !request.empty() || !response.empty();
    }
    return alive_;
  }

  // Responds to the oldest waiting call.
  void RespondToNext(const std::string& text = "response") {
    ASSERT_FALSE(served_.empty());
    std::unique_ptr<Call> call = std::move(served_.front());
    served_.erase(served_.begin());
    grpc::health::v1::HealthCheckRequest message;
    message.set_service(text);
    call->SetMessage(message);
    Return(std::move(call));
  }

  std::string StatusOf(std::int32_t stream) {
    return client_.response(stream).headers["grpc-status"];
  }
  std::string StatusTextOf(std::int32_t stream) {
    return client_.response(stream).headers["grpc-message"];
  }

  Dependencies dependencies_;
  std::vector<std::unique_ptr<Call>> served_;
  int open_echoes_ = 0;
  Instant now_{1'000'000'000};
  bool alive_ = true;
  Http2Client client_;
  std::unique_ptr<Http2Connection> connection_;
};

}  // namespace lockstep::server::rpc

#endif  // LOCKSTEP_TESTS_SERVER_SHELL_RPC_HTTP2_CONNECTION_FIXTURE_H_
