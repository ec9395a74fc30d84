#include "sim/shell/control.h"

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "net/shell/mutex.h"
#include "server/node/base/text.h"
#include "sim/cli/commands.h"
#include "sim/shell/front.h"

namespace lockstep::sim {
namespace {

class ControlResponse final : public server::HttpResponse {
 public:
  explicit ControlResponse(std::function<void()> wake) { SetWake(std::move(wake)); }
  ~ControlResponse() override {
    SetWake([] {});
  }
  ControlResponse(const ControlResponse&) = delete;
  ControlResponse& operator=(const ControlResponse&) = delete;

  // The result may outlive this.
  ControlPort::Respond Responder() const {
    return [state = state_](const std::string& error) {
      const net::MutexLock lock(state->mutex);
      state->chunk =
          error.empty()
              ? Chunk{.text = "{}\n"}
              : Chunk{.text = "{\"error\":" + server::JsonString(error) + "}\n", .code = 400};
      state->wake();
    };
  }

  std::optional<Chunk> Next() override {
    const net::MutexLock lock(state_->mutex);
    return state_->chunk;
  }

 private:
  struct State {
    net::Mutex mutex;
    std::function<void()> wake ABSL_GUARDED_BY(mutex);
    std::optional<Chunk> chunk ABSL_GUARDED_BY(mutex);
  };

  void SetWake(std::function<void()> wake) {
    const net::MutexLock lock(state_->mutex);
    state_->wake = std::move(wake);
  }

  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace

ControlPort::ControlPort(std::unique_ptr<server::Listener> listener, Handler handler)
    : listener_(std::move(listener)) {
  server::HttpApi api{.body_bytes_max = 64 << 10};
  api.serves = [](const std::string& path) {
    return path == "/inject" || path == "/advance" || path == "/heal" || path == "/settle";
  };
  api.serve = [handler = std::move(handler)](const server::HttpRequest& request,
                                             std::function<void()> wake) {
    auto response = std::make_unique<ControlResponse>(std::move(wake));
    if (request.method != "POST" || !request.received.ok()) {
      response->Responder()(request.received.ok() ? "the method must be POST"
                                                  : std::string(request.received.message()));
    } else {
      handler(request.path.substr(1), std::string(absl::StripAsciiWhitespace(request.body)),
              response->Responder());
    }
    return response;
  };
  auto http = server::HttpServer::Start([](const std::string&) { return std::nullopt; }, api);
  ThrowIfError(http.status());
  http_ = *std::move(http);
  ThrowIfError(listener_->Start(0, [this](int connection) { http_->Serve(connection); }));
}

void CallControlPort(const std::string& url, const std::string& verb, const std::string& argument) {
  absl::string_view rest = absl::StripSuffix(url, "/");
  std::uint32_t port = 0;
  if (!(absl::ConsumePrefix(&rest, "http://127.0.0.1:") ||
        absl::ConsumePrefix(&rest, "http://localhost:")) ||
      !absl::SimpleAtoi(rest, &port) || port > 65'535) {
    throw UsageError("--url: expected http://127.0.0.1:PORT, not '" + url + "'");
  }
  const sockaddr_in address{.sin_family = AF_INET,
                            .sin_port = htons(static_cast<std::uint16_t>(port)),
                            .sin_addr = {htonl(INADDR_LOOPBACK)}};
  const std::string request = absl::StrCat(
      "POST /", verb, " HTTP/1.0\r\nContent-Length: ", argument.size(), "\r\n\r\n", argument);
  const int connection = socket(AF_INET, SOCK_STREAM, 0);
  const absl::Cleanup closer = [connection] { close(connection); };
  if (connect(connection, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0 ||
      send(connection, request.data(), request.size(), MSG_NOSIGNAL) != std::ssize(request)) {
    throw UsageError(url + ": " + std::strerror(errno));
  }
  std::string response(256 << 10, '\0');
  response.resize(static_cast<std::size_t>(
      std::max<ssize_t>(recv(connection, response.data(), response.size(), MSG_WAITALL), 0)));
  const auto body = nlohmann::json::parse(
      response.substr(std::min(response.find("\r\n\r\n"), response.size())), nullptr,
      /*allow_exceptions=*/false);
  if (body.contains("error") && body["error"].is_string()) {
    throw UsageError(body["error"].get<std::string>());
  }
  if (!body.is_object() || !body.empty()) {
    throw UsageError(url + " is not the control port of a served cluster");
  }
}

}  // namespace lockstep::sim
