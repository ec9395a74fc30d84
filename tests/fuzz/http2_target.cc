#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "net/proto/health.pb.h"
#include "server/shell/rpc/http2_connection.h"
#include "tests/fuzz/target.h"
#include "tests/server/shell/rpc/http2_client.h"

namespace lockstep::fuzz {
namespace {

using grpc::health::v1::HealthCheckRequest;
using server::Page;
using server::rpc::Call;
using server::rpc::CallReturn;
using server::rpc::Dependencies;
using server::rpc::Exchange;
using server::rpc::Http2Client;
using server::rpc::Http2Connection;

constexpr char kUnary[] = "/a.B/C";
constexpr char kEcho[] = "/a.B/D";

class Echo final : public Exchange {
 public:
  explicit Echo(server::rpc::Client* client) : client_(*client) {}
  void OnMessage(std::string message) override {
    HealthCheckRequest parsed;
    if (parsed.ParseFromString(message)) {
      client_.Send(parsed);
    } else {
      client_.Finish({.code = absl::StatusCode::kInternal, .text = message});
    }
  }
  void OnHalfClosed() override { client_.Finish({}); }

 private:
  server::rpc::Client& client_;
};

// Holds unary calls until RespondToAll() echoes their requests.
class Service final : public CallReturn {
 public:
  Service() {
    dependencies_.returns = this;
    dependencies_.message_bytes_max = 1 << 16;
    dependencies_.receiving_bytes_max = 1 << 17;
    dependencies_.streams_max = 200;
    dependencies_.methods[kUnary] =
        server::rpc::Unary<Call>([this](std::unique_ptr<Call> call) { Return(std::move(call)); });
    dependencies_.methods[kEcho] = {
        .open = [](server::rpc::Client* client) { return std::make_unique<Echo>(client); }};
    dependencies_.pages = [](const std::string& path) -> std::optional<Page> {
      return path == "/p" ? std::optional<Page>({"text/plain", "page"}) : std::nullopt;
    };
  }
  ~Service() override {
    CORE_ASSERT(dependencies_.usage->receiving_bytes == 0);
    CORE_ASSERT(dependencies_.usage->streams == 0);
  }

  void Return(std::unique_ptr<Call> call) override { waiting_.push_back(std::move(call)); }

  void RespondToAll(Http2Connection* connection) {
    for (std::unique_ptr<Call>& call : std::exchange(waiting_, {})) {
      call->Complete();
      if (call->request.size() % 2 == 0) {
        call->message = server::rpc::Framed(call->request);
      } else {
        call->status = {.code = absl::StatusCode::kAborted,
                        .text = call->request,
                        .detail_name = "detail-bin",
                        .detail = call->request};
      }
      connection->Respond(std::move(call));
    }
  }

  Dependencies* dependencies() { return &dependencies_; }

 private:
  Dependencies dependencies_;
  std::vector<std::unique_ptr<Call>> waiting_;
};

// The first byte selects the size of each read (low four bits) and which steps run (high four bits).
void ReadHttp2(std::string_view bytes) {
  if (bytes.empty()) {
    return;
  }
  const auto mode = static_cast<unsigned char>(bytes.front());
  bytes.remove_prefix(1);
  const std::size_t step = mode % 16 == 0 ? 1 << 16 : std::size_t{1} << (mode % 16);
  Service service;
  Instant now{1'000'000'000};
  Http2Connection connection(1, "client", service.dependencies());
  std::string output;
  bool alive = true;
  while (alive && !bytes.empty()) {
    alive = connection.Receive(bytes.substr(0, step), now);
    bytes.remove_prefix(std::min(step, bytes.size()));
    if ((mode & 16) == 0) {
      service.RespondToAll(&connection);
    }
    if ((mode & 32) == 0) {
      output.clear();
      connection.TakeOutput(&output, 1 << 12);
    }
    if ((mode & 64) != 0) {
      now = now + Seconds(7);
      connection.Tick(now);
    }
  }
  if ((mode & 128) != 0) {
    connection.Drain();
  }
  service.RespondToAll(&connection);
  output.clear();
  connection.TakeOutput(&output, 1 << 20);
}

std::vector<std::string> Http2Examples() {
  HealthCheckRequest message;
  message.set_service("x");
  const std::string framed = server::rpc::Framed(message.SerializeAsString());
  std::vector<std::string> examples;
  for (const char mode : {'\0', '\x03', '\x10', '\x60', '\x80'}) {
    Http2Client client;
    client.Call(kUnary, "1234", {{"grpc-timeout", "5S"}, {"some-bin", "YQ"}});
    client.Call(kUnary, "12345");
    client.Write(client.Open(kEcho), framed + framed, true);
    client.Write(client.Open("/p", {}, "GET", "text/plain"), "", true);
    client.Call("/none", "");
    std::string sent = client.Output();
    const std::int32_t cancelled = client.Call(kUnary, "");
    const std::int32_t open = client.Open(kEcho, {{"grpc-encoding", "gzip"}});
    client.Write(open, framed, false);
    sent += client.Output();
    client.Cancel(cancelled);
    client.GrantWindow(open, 100);
    nghttp2_submit_ping(client.session(), NGHTTP2_FLAG_NONE, nullptr);
    sent += client.Output();
    examples.push_back(mode + sent);
  }
  return examples;
}

}  // namespace

const Target kHttp2{"http2", ReadHttp2, Http2Examples};

}  // namespace lockstep::fuzz
