#include "server/shell/http/http_server.h"

#include <microhttpd.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstring>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace lockstep::server {
namespace {

using Clock = std::chrono::steady_clock;

// Of silence. A monitor sends its request at once.
constexpr unsigned int kIdleSeconds = 5;
// The same for a client of the API, which may read slowly, and comes back.
constexpr unsigned int kApiIdleSeconds = 60;
// For all of a request's body.
constexpr std::chrono::seconds kBodyTime{60};
// Bodies that are being received, all together.
constexpr std::size_t kReceivingBytesMax = 256 << 20;

// The limit of open files comes first.
constexpr unsigned int kConnectionsMax = 1'000'000;
// For the headers of a request, and the buffers.
constexpr std::size_t kConnectionBytes = 64 << 10;
constexpr std::size_t kBlockBytes = 16 << 10;

constexpr std::uint64_t kWakeId = 0;
constexpr std::uint64_t kDaemonId = ~std::uint64_t{0};

// Without its body.
HttpRequest RequestOf(MHD_Connection* connection, const char* method, const char* path,
                      const std::string& peer) {
  const auto add = [](void* request, MHD_ValueKind, const char* name, const char* value) {
    static_cast<HttpRequest*>(request)->TakeHeader(absl::AsciiStrToLower(name),
                                                   value == nullptr ? "" : value);
    return MHD_YES;
  };
  HttpRequest request;
  request.method = method;
  request.path = path;
  request.peer = peer;
  MHD_get_connection_values(connection, MHD_HEADER_KIND, add, &request);
  return request;
}

// Empty if the request has none.
std::string HeaderOf(MHD_Connection* connection, const char* name) {
  const char* const value = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
  return value == nullptr ? "" : value;
}

int DescriptorOf(MHD_Connection* connection) {
  return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

// Takes `response`, which may be null.
MHD_Result Queue(const HttpApi& api, MHD_Connection* connection, int code, const char* type,
                 MHD_Response* response) {
  if (response == nullptr) {
    return MHD_NO;
  }
  MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
  if (code == MHD_HTTP_METHOD_NOT_ALLOWED) {
    MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD, OPTIONS");
  }
  for (const auto& [name, value] : api.CorsHeaders(HeaderOf(connection, MHD_HTTP_HEADER_ORIGIN))) {
    MHD_add_response_header(response, name.c_str(), value.c_str());
  }
  const MHD_Result queued =
      MHD_queue_response(connection, static_cast<unsigned int>(code), response);
  MHD_destroy_response(response);
  return queued;
}

MHD_Result Answer(const HttpApi& api, MHD_Connection* connection, const Page& page) {
  return Queue(api, connection, page.code, page.content_type.c_str(),
               MHD_create_response_from_buffer(
                   page.text.size(), const_cast<char*>(page.text.data()), MHD_RESPMEM_MUST_COPY));
}

}  // namespace

// From its first line until its client has the answer or is gone.
struct HttpServer::Request {
  HttpServer* server = nullptr;
  std::uint64_t id = 0;
  MHD_Connection* connection = nullptr;
  std::string query;  // with its question mark; empty if there is none
  Clock::time_point began;
  bool has_headers = false;
  bool is_for_api = false;

  std::string body;
  absl::Status received;
  std::unique_ptr<HttpAnswer> answer;
  std::unique_ptr<OpenResponse> open;  // has the connection
  bool was_handed_over = false;

  // The part that is being sent.
  std::string out;
  std::size_t sent = 0;
  bool is_last = false;

  bool is_suspended = false;
  int watched = -1;  // the connection's descriptor, while its end is waited for
  bool has_left = false;
};

struct HttpServer::Callbacks {
  static const Peer& PeerOf(const Request& request) {
    return request.server->peers_.at(DescriptorOf(request.connection));
  }

  static void* Begin(void* server, const char* target, MHD_Connection* connection) {
    HttpServer& self = *static_cast<HttpServer*>(server);
    auto request = std::make_unique<Request>();
    request->server = &self;
    request->id = ++self.last_request_;
    request->connection = connection;
    const char* const query = std::strchr(target, '?');
    request->query = query == nullptr ? "" : query;
    request->began = Clock::now();
    self.requests_.emplace(request->id, request.get());
    return request.release();
  }

  static void End(void* server, MHD_Connection*, void** request, MHD_RequestTerminationCode) {
    if (*request != nullptr) {
      static_cast<HttpServer*>(server)->End(
          static_cast<Request*>(std::exchange(*request, nullptr)));
    }
  }

  static MHD_Result Handle(void* server, MHD_Connection* connection, const char* path,
                           const char* method, const char* version, const char* upload,
                           std::size_t* upload_size, void** seen) {
    HttpServer& self = *static_cast<HttpServer*>(server);
    Request& request = *static_cast<Request*>(*seen);
    if (!std::exchange(request.has_headers, true)) {
      request.is_for_api = self.api_.Serves(path);
      if (request.is_for_api) {
        MHD_set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, kApiIdleSeconds);
      }
      return MHD_YES;  // only the headers are here: an answer now would end the connection
    }
    if (*upload_size != 0) {
      // Of a page nobody wants it; an answer has to wait for its end.
      const std::string_view bytes(upload, std::exchange(*upload_size, 0));
      return !request.is_for_api || self.TakeBody(request, bytes) ? MHD_YES : MHD_NO;
    }
    if (request.was_handed_over) {
      return MHD_NO;  // it has had its response
    }
    if (!PeerOf(request).is_encrypted &&
        !self.api_.AllowsHost(HeaderOf(connection, MHD_HTTP_HEADER_HOST))) {
      return Answer(self.api_, connection,
                    {"text/plain", "this Host is not allowed: use TLS, or see --host-whitelist\n",
                     MHD_HTTP_MISDIRECTED_REQUEST});
    }
    const std::string_view name = method;
    if (name == MHD_HTTP_METHOD_OPTIONS) {
      return Answer(self.api_, connection, {"text/plain", ""});
    }
    if (request.is_for_api) {
      return absl::EqualsIgnoreCase(HeaderOf(connection, MHD_HTTP_HEADER_UPGRADE), "websocket")
                 ? AcceptWebSocket(request, path)
                 : AnswerApi(request, path, method,
                             /*takes_chunks=*/std::strcmp(version, MHD_HTTP_VERSION_1_0) != 0);
    }
    if (name != MHD_HTTP_METHOD_GET && name != MHD_HTTP_METHOD_HEAD) {
      return Answer(self.api_, connection,
                    {"text/plain", "only GET and HEAD are allowed\n", MHD_HTTP_METHOD_NOT_ALLOWED});
    }
    if (const std::optional<Page> page = self.pages_(path + request.query)) {
      return Answer(self.api_, connection, *page);
    }
    return Answer(self.api_, connection, {"text/plain", "not found\n", MHD_HTTP_NOT_FOUND});
  }

  static MHD_Result AcceptWebSocket(Request& request, const char* path) {
    HttpServer& self = *request.server;
    const std::string key = HeaderOf(request.connection, "Sec-WebSocket-Key");
    if (key.empty() || HeaderOf(request.connection, "Sec-WebSocket-Version") != "13") {
      return Answer(
          self.api_, request.connection,
          {"text/plain", "only WebSocket version 13 is supported\n", MHD_HTTP_BAD_REQUEST});
    }
    // Browsers let any page open one, and leave the decision to the server.
    if (const std::string origin = HeaderOf(request.connection, MHD_HTTP_HEADER_ORIGIN);
        !origin.empty() && !self.api_.Allows(origin)) {
      return Answer(self.api_, request.connection,
                    {"text/plain", "this origin is not allowed: see --cors\n", MHD_HTTP_FORBIDDEN});
    }
    const auto serve = [&self, id = request.id,
                        head = RequestOf(request.connection, "POST", path,
                                         PeerOf(request).address)](std::string body) {
      HttpRequest whole = head;
      whole.body = std::move(body);
      whole.has_more = true;
      return self.api_.serve(std::move(whole), [&self, id] { self.Wake(id); });
    };
    self.HandOver(request, RespondByWebSocket(DescriptorOf(request.connection), key, serve));
    return MHD_YES;
  }

  // Called until there is a first part.
  static MHD_Result AnswerApi(Request& request, const char* path, const char* method,
                              bool takes_chunks) {
    HttpServer& self = *request.server;
    if (request.answer == nullptr) {
      self.receiving_bytes_ -= request.body.size();
      HttpRequest whole = RequestOf(request.connection, method, path, PeerOf(request).address);
      whole.body = std::exchange(request.body, {});
      whole.received.Update(request.received);
      request.answer =
          self.api_.serve(std::move(whole), [&self, id = request.id] { self.Wake(id); });
      if (request.answer->ends_with_client()) {
        self.WatchForEnd(request);
      }
    }
    std::optional<HttpAnswer::Part> first = request.answer->Next();
    if (!first && request.has_left) {
      return MHD_NO;
    }
    if (!first) {
      self.Suspend(request);
      return MHD_YES;
    }
    if (!first->is_last && takes_chunks && request.answer->is_endless()) {
      const auto cors = self.api_.CorsHeaders(HeaderOf(request.connection, MHD_HTTP_HEADER_ORIGIN));
      self.HandOver(request, RespondInChunks(DescriptorOf(request.connection), cors, *first,
                                             std::move(request.answer)));
      return MHD_YES;
    }
    const char* const type = "application/json";
    if (first->is_last && first->text.size() <= kBlockBytes) {
      return Answer(self.api_, request.connection, {type, std::move(first->text), first->code});
    }
    request.out = std::move(first->text);
    request.is_last = first->is_last;
    return Queue(
        self.api_, request.connection, first->code, type,
        MHD_create_response_from_callback(request.is_last ? request.out.size() : MHD_SIZE_UNKNOWN,
                                          kBlockBytes, &Fill, &request, nullptr));
  }

  // Writes at most `room` bytes of an answer in parts.
  static ssize_t Fill(void* of, std::uint64_t, char* to, std::size_t room) {
    Request& request = *static_cast<Request*>(of);
    while (request.sent == request.out.size()) {
      if (request.is_last) {
        return MHD_CONTENT_READER_END_OF_STREAM;
      }
      std::optional<HttpAnswer::Part> next = request.answer->Next();
      if (!next && request.has_left) {
        return MHD_CONTENT_READER_END_OF_STREAM;
      }
      if (!next) {
        request.server->Suspend(request);
        return 0;
      }
      request.out = std::move(next->text);
      request.sent = 0;
      request.is_last = next->is_last;
    }
    const std::size_t filled = request.out.copy(to, room, request.sent);
    request.sent += filled;
    return static_cast<ssize_t>(filled);
  }
};

HttpServer::HttpServer(Pages pages, HttpApi api) : pages_(std::move(pages)), api_(std::move(api)) {}

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Start(Pages pages, HttpApi api) {
  std::unique_ptr<HttpServer> server(new HttpServer(std::move(pages), std::move(api)));
  server->epoll_ = epoll_create1(EPOLL_CLOEXEC);
  server->wake_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  server->daemon_ = MHD_start_daemon(
      MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME, 0, nullptr, nullptr,
      &Callbacks::Handle, server.get(), MHD_OPTION_URI_LOG_CALLBACK, &Callbacks::Begin,
      server.get(), MHD_OPTION_NOTIFY_COMPLETED, &Callbacks::End, server.get(),
      MHD_OPTION_CONNECTION_TIMEOUT, kIdleSeconds, MHD_OPTION_CONNECTION_LIMIT, kConnectionsMax,
      MHD_OPTION_CONNECTION_MEMORY_LIMIT, kConnectionBytes, MHD_OPTION_END);
  const MHD_DaemonInfo* const polled =
      server->daemon_ == nullptr ? nullptr
                                 : MHD_get_daemon_info(server->daemon_, MHD_DAEMON_INFO_EPOLL_FD);
  epoll_event wake{.events = EPOLLIN, .data = {.u64 = kWakeId}};
  epoll_event ready{.events = EPOLLIN, .data = {.u64 = kDaemonId}};
  if (polled == nullptr || epoll_ctl(server->epoll_, EPOLL_CTL_ADD, server->wake_, &wake) != 0 ||
      epoll_ctl(server->epoll_, EPOLL_CTL_ADD, polled->epoll_fd, &ready) != 0) {
    return absl::FailedPreconditionError("the HTTP server did not start");
  }
  server->thread_ = std::thread([self = server.get()] { self->Loop(); });
  return server;
}

void HttpServer::Serve(int connection, std::string peer, bool is_encrypted) {
  const std::lock_guard<std::mutex> lock(mutex_);
  accepted_.emplace(connection, Peer{std::move(peer), is_encrypted});
  WakeLocked();
}

void HttpServer::Wake(std::uint64_t request) {
  const std::lock_guard<std::mutex> lock(mutex_);
  woken_.push_back(request);
  WakeLocked();
}

void HttpServer::WakeLocked() const { eventfd_write(wake_, 1); }

HttpServer::~HttpServer() {
  if (thread_.joinable()) {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      stopping_ = true;
      WakeLocked();
    }
    thread_.join();
  }
  if (daemon_ != nullptr) {
    MHD_stop_daemon(daemon_);
  }
  for (const auto& [connection, peer] : accepted_) {
    close(connection);
  }
  for (const int descriptor : {epoll_, wake_}) {
    if (descriptor >= 0) {
      close(descriptor);
    }
  }
}

void HttpServer::Loop() {
  pthread_setname_np(pthread_self(), "pages");
  while (TakeArrivals()) {
    MHD_run(daemon_);
    MHD_UNSIGNED_LONG_LONG rest = 0;
    const int wait = MHD_get_timeout(daemon_, &rest) == MHD_YES
                         ? static_cast<int>(std::min<MHD_UNSIGNED_LONG_LONG>(rest, 60'000))
                         : -1;
    std::array<epoll_event, 64> events;
    const int ready = epoll_wait(epoll_, events.data(), static_cast<int>(events.size()), wait);
    for (int i = 0; i < ready; ++i) {
      // A copy: epoll_event is packed, so a reference to its field would be misaligned.
      const std::uint64_t id = events[static_cast<std::size_t>(i)].data.u64;
      const auto found = requests_.find(id);
      if (found != requests_.end()) {
        found->second->has_left |=
            (events[static_cast<std::size_t>(i)].events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
        Continue(*found->second);
      }
    }
  }
  // The server for HTTP does not end while any is suspended.
  for (const auto& [id, request] : requests_) {
    Resume(*request);
  }
}

bool HttpServer::TakeArrivals() {
  eventfd_t count = 0;
  eventfd_read(wake_, &count);
  std::map<int, Peer> accepted;
  std::vector<std::uint64_t> woken;
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    if (stopping_) {
      return false;
    }
    accepted.swap(accepted_);
    woken.swap(woken_);
  }
  for (auto& [connection, peer] : accepted) {
    peers_[connection] = std::move(peer);
    Add(connection);
  }
  for (const std::uint64_t id : woken) {
    if (const auto found = requests_.find(id); found != requests_.end()) {
      Continue(*found->second);
    }
  }
  return true;
}

void HttpServer::Add(int connection) {
  // No page depends on who asks, and a connection need not come from the network.
  sockaddr_in nobody{};
  nobody.sin_family = AF_INET;
  MHD_add_connection(daemon_, connection, reinterpret_cast<sockaddr*>(&nobody), sizeof(nobody));
}

bool HttpServer::TakeBody(Request& request, std::string_view bytes) {
  if (Clock::now() - request.began > kBodyTime) {
    return false;
  }
  if (request.received.ok() && request.body.size() + bytes.size() > api_.body_bytes_max) {
    request.received = absl::ResourceExhaustedError(
        absl::StrCat("the request body exceeds the limit of ", api_.body_bytes_max, " bytes"));
  } else if (request.received.ok() && receiving_bytes_ + bytes.size() > kReceivingBytesMax) {
    request.received = absl::ResourceExhaustedError("too many requests");
  }
  if (request.received.ok()) {
    request.body.append(bytes);
    receiving_bytes_ += bytes.size();
  } else {
    receiving_bytes_ -= std::exchange(request.body, {}).size();
  }
  return true;
}

void HttpServer::HandOver(Request& request, std::unique_ptr<OpenResponse> response) {
  request.open = std::move(response);
  request.was_handed_over = true;
  Suspend(request);
  if (request.watched < 0) {
    WatchForEnd(request);
  }
  Wake(request.id);
}

void HttpServer::Continue(Request& request) {
  if (request.open != nullptr && request.open->Pump(request.has_left)) {
    epoll_event next{.events = request.open->events() | EPOLLONESHOT, .data = {.u64 = request.id}};
    if (epoll_ctl(epoll_, EPOLL_CTL_MOD, request.watched, &next) == 0) {
      return;
    }
  }
  request.open.reset();
  Resume(request);
}

void HttpServer::Suspend(Request& request) {
  request.is_suspended = true;
  MHD_suspend_connection(request.connection);
}

void HttpServer::Resume(Request& request) {
  if (std::exchange(request.is_suspended, false)) {
    MHD_resume_connection(request.connection);
  }
}

void HttpServer::WatchForEnd(Request& request) {
  const int descriptor = DescriptorOf(request.connection);
  epoll_event end{.events = EPOLLRDHUP | EPOLLONESHOT, .data = {.u64 = request.id}};
  if (epoll_ctl(epoll_, EPOLL_CTL_ADD, descriptor, &end) == 0) {
    request.watched = descriptor;
  }
}

void HttpServer::End(Request* request) {
  if (request->watched >= 0) {
    epoll_ctl(epoll_, EPOLL_CTL_DEL, request->watched, nullptr);
  }
  receiving_bytes_ -= request->body.size();
  requests_.erase(request->id);
  delete request;
}

}  // namespace lockstep::server
