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
#include <cerrno>
#include <chrono>
#include <cstring>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/shell/http/websocket.h"
#include "server/shell/rpc/socket.h"

namespace lockstep::server {
namespace {

Instant SteadyTime() {
  return {std::chrono::nanoseconds(std::chrono::steady_clock::now().time_since_epoch()).count()};
}

// The default idle timeout. A monitor sends its request immediately.
constexpr unsigned int kIdleSeconds = 5;
// An API client may read slowly, and reuses its connection.
constexpr unsigned int kApiIdleSeconds = 60;

// HttpLimits and the limit of open files come first.
constexpr unsigned int kConnectionsMax = 1'000'000;
// Limits accepts per iteration, so that evicted connections are closed as fast as new ones open.
constexpr std::size_t kAcceptsMax = 32;
// For the headers of a request, and the buffers.
constexpr std::size_t kPoolBytes = 64 << 10;
constexpr std::size_t kBlockBytes = 16 << 10;

constexpr std::uint64_t kWakeId = 0;
constexpr std::uint64_t kDaemonId = ~std::uint64_t{0};

// Returns the request without its body.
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

// Takes ownership of `response`, which may be null. `name` and `value` are an optional extra header.
MHD_Result QueueResponse(const HttpApi& api, MHD_Connection* connection, int code, const char* type,
                         MHD_Response* response, const char* name = nullptr,
                         const char* value = nullptr) {
  if (response == nullptr) {
    return MHD_NO;
  }
  auto headers = api.Headers(code, type, HeaderOf(connection, MHD_HTTP_HEADER_ORIGIN));
  headers.emplace_back(MHD_HTTP_HEADER_CONTENT_TYPE, type);
  if (name != nullptr) {
    headers.emplace_back(name, value);
  }
  for (const auto& header : headers) {
    MHD_add_response_header(response, header.first.c_str(), header.second.c_str());
  }
  const MHD_Result queued =
      MHD_queue_response(connection, static_cast<unsigned int>(code), response);
  MHD_destroy_response(response);
  return queued;
}

MHD_Result QueuePage(const HttpApi& api, MHD_Connection* connection, const Page& page,
                     const char* name = nullptr, const char* value = nullptr) {
  return QueueResponse(
      api, connection, page.code, page.content_type.c_str(),
      MHD_create_response_from_buffer(page.text.size(), const_cast<char*>(page.text.data()),
                                      MHD_RESPMEM_MUST_COPY),
      name, value);
}

// Returns `path` with single slashes if it has repeated ones, as after an endpoint that ends in a slash. Only
// for plain paths, which no browser can take for another host.
std::optional<std::string> RedirectionOf(std::string path) {
  if (!absl::StrContains(path, "//") ||
      path.find_first_not_of("/abcdefghijklmnopqrstuvwxyz0123456789_-") != std::string::npos) {
    return std::nullopt;
  }
  path.erase(
      std::unique(path.begin(), path.end(), [](char a, char b) { return a == '/' && b == '/'; }),
      path.end());
  return path;
}

// A browser cannot set a WebSocket's headers, but can offer the subprotocols "Bearer" and a token.
std::optional<std::string> TokenOfSubprotocols(MHD_Connection* connection) {
  const std::vector<std::string> offered =
      absl::StrSplit(HeaderOf(connection, "Sec-WebSocket-Protocol"), ',');
  if (absl::StripAsciiWhitespace(offered.front()) != "Bearer") {
    return std::nullopt;
  }
  return std::string(offered.size() > 1 ? absl::StripAsciiWhitespace(offered[1]) : "");
}

}  // namespace

// Exists from the request line until the response is sent or the client disconnects.
struct HttpServer::Request {
  HttpServer* server = nullptr;
  std::uint64_t id = 0;
  MHD_Connection* handle = nullptr;
  Connection* connection = nullptr;
  std::string query;  // with its question mark; empty if there is none
  Instant began;
  bool has_headers = false;
  bool is_for_api = false;
  bool is_for_page = false;  // it was submitted to the renderer

  std::string body;
  absl::Status received;
  std::unique_ptr<HttpResponse> response;

  WebSocket::Serve serve;  // until the upgrade
  std::unique_ptr<WebSocket> websocket;
  MHD_UpgradeResponseHandle* upgrade = nullptr;

  Instant sending_since;  // if it is in sending_
  Instant last_progress;  // likewise

  // The chunk being sent.
  std::string out;
  std::size_t sent = 0;
  bool is_last = false;
  bool is_streamed = false;
  bool is_chunked = false;
  bool is_framed = false;  // `out` is a whole chunk, which bypasses libmicrohttpd's buffer

  bool is_suspended = false;
  bool is_polled = false;  // its descriptor is in epoll_
  bool client_closed = false;
};

struct HttpServer::Callbacks {
  static void OnConnection(void* server, MHD_Connection* connection, void**,
                           MHD_ConnectionNotificationCode what) {
    if (what == MHD_CONNECTION_NOTIFY_CLOSED) {
      static_cast<HttpServer*>(server)->Remove(DescriptorOf(connection));
    }
  }

  static void* Begin(void* server, const char* target, MHD_Connection* connection) {
    HttpServer& self = *static_cast<HttpServer*>(server);
    auto request = std::make_unique<Request>();
    request->server = &self;
    request->id = ++self.last_request_;
    request->handle = connection;
    request->connection = &self.connections_.at(DescriptorOf(connection));
    request->connection->request = request.get();
    self.policy_.SetEvictable(request->connection->id(), true);
    const char* const query = std::strchr(target, '?');
    request->query = query == nullptr ? "" : query;
    request->began = SteadyTime();
    self.requests_.emplace(request->id, request.get());
    return request.release();
  }

  static void End(void* server, MHD_Connection*, void** request, MHD_RequestTerminationCode) {
    if (*request != nullptr) {
      static_cast<HttpServer*>(server)->End(
          static_cast<Request*>(std::exchange(*request, nullptr)));
    }
  }

  static RequestSource SourceOf(const Request& request) {
    return {.origin = HeaderOf(request.handle, MHD_HTTP_HEADER_ORIGIN),
            .host = HeaderOf(request.handle, MHD_HTTP_HEADER_HOST),
            .fetch_site = HeaderOf(request.handle, "Sec-Fetch-Site"),
            .user_agent = HeaderOf(request.handle, MHD_HTTP_HEADER_USER_AGENT),
            .is_encrypted = request.connection->is_encrypted,
            .is_loopback = rpc::IsLocalPeer(request.connection->peer)};
  }

  static MHD_Result Handle(void* server, MHD_Connection* connection, const char* path,
                           const char* method, const char* version, const char* upload,
                           std::size_t* upload_size, void** seen) {
    HttpServer& self = *static_cast<HttpServer*>(server);
    Request& request = *static_cast<Request*>(*seen);
    if (request.connection->is_evicted) {
      return MHD_NO;
    }
    if (!std::exchange(request.has_headers, true)) {
      request.is_for_api = self.api_.Serves(path);
      if (request.is_for_api) {
        if (!self.policy_.BeginApiRequest(request.connection->id())) {
          self.limits_.on_refused();
          return MHD_NO;
        }
        MHD_set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, kApiIdleSeconds);
      }
      return MHD_YES;  // responding right after the headers would close the connection
    }
    if (*upload_size != 0) {
      // A page request's body is discarded, but must be read before the response.
      const std::string_view bytes(upload, std::exchange(*upload_size, 0));
      if (request.is_for_api) {
        self.TakeBody(request, bytes);
      }
      return MHD_YES;
    }
    if (const auto refusal = self.api_.origin_policy.Check(SourceOf(request))) {
      return QueuePage(self.api_, connection, {"text/plain", refusal->text, refusal->code});
    }
    const std::string_view name = method;
    if (name == MHD_HTTP_METHOD_OPTIONS) {
      return QueuePage(self.api_, connection, {"text/plain", ""});
    }
    if (const std::optional<std::string> clean = RedirectionOf(path)) {
      return QueuePage(self.api_, connection, {"text/plain", "", MHD_HTTP_TEMPORARY_REDIRECT},
                       MHD_HTTP_HEADER_LOCATION, (*clean + request.query).c_str());
    }
    if (request.is_for_api) {
      return absl::EqualsIgnoreCase(HeaderOf(connection, MHD_HTTP_HEADER_UPGRADE), "websocket")
                 ? AcceptWebSocket(request, path)
                 : RespondApi(request, path, method, version);
    }
    return RespondPage(request, path, name);
  }

  // Called until the page is ready.
  static MHD_Result RespondPage(Request& request, const char* path, std::string_view method) {
    HttpServer& self = *request.server;
    if (!std::exchange(request.is_for_page, true)) {
      self.renderer_->Submit(request.id, path + request.query);
    }
    const std::shared_ptr<const Page> page = self.renderer_->Find(request.id);
    if (page == nullptr) {
      Suspend(request);
      return MHD_YES;
    }
    self.Evict(self.policy_.SetExtraBytes(request.connection->id(), page->text.size()));
    if (request.connection->is_evicted) {
      return MHD_NO;
    }
    if (page->code != MHD_HTTP_NOT_FOUND && method != MHD_HTTP_METHOD_GET &&
        method != MHD_HTTP_METHOD_HEAD) {
      return QueuePage(
          self.api_, request.handle,
          {"text/plain", "only GET and HEAD are allowed\n", MHD_HTTP_METHOD_NOT_ALLOWED});
    }
    // The renderer keeps the page until the request ends.
    return QueueResponse(
        self.api_, request.handle, page->code, page->content_type.c_str(),
        MHD_create_response_from_buffer(page->text.size(), const_cast<char*>(page->text.data()),
                                        MHD_RESPMEM_PERSISTENT));
  }

  static MHD_Result AcceptWebSocket(Request& request, const char* path) {
    HttpServer& self = *request.server;
    MHD_Connection* const connection = request.handle;
    self.ReleaseBody(request);
    const std::string key = HeaderOf(connection, "Sec-WebSocket-Key");
    if (key.empty() || HeaderOf(connection, "Sec-WebSocket-Version") != "13") {
      return QueuePage(
          self.api_, connection,
          {"text/plain", "only WebSocket version 13 is supported\n", MHD_HTTP_BAD_REQUEST},
          "Sec-WebSocket-Version", "13");
    }
    // If there are several tokens, the first counts.
    HttpRequest head = RequestOf(connection, "POST", path, request.connection->peer);
    const std::optional<std::string> offered = TokenOfSubprotocols(connection);
    if (offered && !offered->empty()) {
      head.TakeHeader("authorization", *offered);
    }
    const char* const cookie = MHD_lookup_connection_value(connection, MHD_COOKIE_KIND, "token");
    if (cookie != nullptr && self.api_.origin_policy.AllowsCookie(SourceOf(request))) {
      head.TakeHeader("authorization", cookie);
    }
    head.has_more = true;
    request.serve = [&self, id = request.id, head = std::move(head)](std::string body) mutable {
      head.body = std::move(body);
      return self.api_.serve(std::move(head), [&self, id] { self.Wake(id); });
    };

    MHD_Response* const response = MHD_create_response_for_upgrade(&Upgrade, nullptr);
    if (response == nullptr) {
      return MHD_NO;
    }
    MHD_add_response_header(response, MHD_HTTP_HEADER_UPGRADE, "websocket");
    MHD_add_response_header(response, "Sec-WebSocket-Accept", WebSocket::AcceptKey(key).c_str());
    if (offered) {
      MHD_add_response_header(response, "Sec-WebSocket-Protocol", "Bearer");
    }
    const MHD_Result queued =
        MHD_queue_response(connection, MHD_HTTP_SWITCHING_PROTOCOLS, response);
    MHD_destroy_response(response);
    return queued;
  }

  static void Upgrade(void*, MHD_Connection*, void* user_data, const char* received,
                      std::size_t size, MHD_socket descriptor, MHD_UpgradeResponseHandle* upgrade) {
    Request& request = *static_cast<Request*>(user_data);
    request.upgrade = upgrade;
    request.websocket = std::make_unique<WebSocket>(
        descriptor, std::string(received, received + size), std::move(request.serve));
    request.server->Wake(request.id);
  }

  // Called until the first chunk is ready.
  static MHD_Result RespondApi(Request& request, const char* path, const char* method,
                               std::string_view version) {
    HttpServer& self = *request.server;
    if (request.response == nullptr) {
      HttpRequest whole = RequestOf(request.handle, method, path, request.connection->peer);
      whole.body = self.ReleaseBody(request);
      whole.received.Update(request.received);
      self.policy_.SetEvictable(request.connection->id(), false);
      request.response =
          self.api_.serve(std::move(whole), [&self, id = request.id] { self.Wake(id); });
      if (request.response->ends_with_client()) {
        self.Await(request, 0);
      }
    }
    const std::optional<int> code = TakeChunk(request);
    if (!code && request.client_closed) {
      return MHD_NO;
    }
    if (!code) {
      Suspend(request);
      return MHD_YES;
    }
    const char* const type = "application/json";
    if (!request.is_streamed && request.out.size() <= kBlockBytes) {
      return QueuePage(self.api_, request.handle, {type, std::move(request.out), *code});
    }
    self.SetSending(request, true);
    request.is_chunked = request.is_streamed && version != MHD_HTTP_VERSION_1_0;
    // libmicrohttpd allocates the block, but fills chunks in its pool.
    return QueueResponse(self.api_, request.handle, *code, type,
                         MHD_create_response_from_callback(
                             request.is_streamed ? MHD_SIZE_UNKNOWN : request.out.size(),
                             request.is_chunked ? 1 : kBlockBytes, &Fill, &request, nullptr));
  }

  // Moves the next chunk to `request.out` and returns its status, or nullopt if none is ready.
  static std::optional<int> TakeChunk(Request& request) {
    std::optional<HttpResponse::Chunk> chunk = request.response->Next();
    chunk ? request.out.swap(chunk->text) : std::string().swap(request.out);
    request.sent = 0;
    request.is_framed = false;
    if (!chunk) {
      return std::nullopt;
    }
    request.is_last = chunk->is_last;
    if (std::exchange(request.is_streamed, chunk->is_streamed) != chunk->is_streamed ||
        chunk->is_last) {
      // A client may leave an open stream unread for as long as the port permits.
      MHD_set_connection_option(request.handle, MHD_CONNECTION_OPTION_TIMEOUT,
                                chunk->is_last ? kApiIdleSeconds : 0U);
    }
    request.server->policy_.SetEvictable(request.connection->id(), chunk->is_last);
    return chunk->code;
  }

  // Writes at most `capacity` bytes of the response. Each call yields one HTTP chunk.
  static ssize_t Fill(void* user_data, std::uint64_t, char* to, std::size_t capacity) {
    Request& request = *static_cast<Request*>(user_data);
    while (request.sent == request.out.size()) {
      if (request.is_last) {
        return MHD_CONTENT_READER_END_OF_STREAM;
      }
      const bool has_chunk = TakeChunk(request).has_value();
      request.server->SetSending(request, has_chunk);
      if (!has_chunk) {
        if (request.client_closed) {
          return MHD_CONTENT_READER_END_OF_STREAM;
        }
        Suspend(request);
        return 0;
      }
    }
    if (request.is_framed || (request.is_chunked && request.out.size() > capacity)) {
      return SendLargeChunk(request);
    }
    const std::size_t filled = request.out.copy(to, capacity, request.sent);
    request.sent += filled;
    request.last_progress = SteadyTime();
    return static_cast<ssize_t>(filled);
  }

  // libmicrohttpd would split a chunk that exceeds its buffer, and many clients parse each chunk as one message. It has
  // sent all earlier chunks when it calls Fill(), so this one goes straight to the socket.
  static ssize_t SendLargeChunk(Request& request) {
    if (!std::exchange(request.is_framed, true)) {
      request.out = absl::StrCat(absl::Hex(request.out.size()), "\r\n", request.out, "\r\n");
    }
    const ssize_t taken = send(request.connection->descriptor, request.out.data() + request.sent,
                               request.out.size() - request.sent, MSG_NOSIGNAL);
    if (taken < 0 && errno != EAGAIN && errno != EINTR) {
      return MHD_CONTENT_READER_END_WITH_ERROR;
    }
    request.sent += static_cast<std::size_t>(std::max<ssize_t>(taken, 0));
    Suspend(request);
    request.server->Await(request, EPOLLOUT);
    return 0;
  }
};

HttpServer::HttpServer(Pages pages, HttpApi api, HttpLimits limits)
    : api_(std::move(api)),
      limits_(std::move(limits)),
      renderer_(std::make_unique<PageRenderer>(std::move(pages),
                                               [this](std::uint64_t id) { Wake(id); })) {}

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Start(Pages pages, HttpApi api,
                                                              HttpLimits limits) {
  std::unique_ptr<HttpServer> server(
      new HttpServer(std::move(pages), std::move(api), std::move(limits)));
  server->epoll_ = epoll_create1(EPOLL_CLOEXEC);
  server->wake_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  server->daemon_ = MHD_start_daemon(
      MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME | MHD_ALLOW_UPGRADE, 0,
      nullptr, nullptr, &Callbacks::Handle, server.get(), MHD_OPTION_URI_LOG_CALLBACK,
      &Callbacks::Begin, server.get(), MHD_OPTION_NOTIFY_COMPLETED, &Callbacks::End, server.get(),
      MHD_OPTION_NOTIFY_CONNECTION, &Callbacks::OnConnection, server.get(),
      MHD_OPTION_CONNECTION_TIMEOUT, kIdleSeconds, MHD_OPTION_CONNECTION_LIMIT, kConnectionsMax,
      MHD_OPTION_CONNECTION_MEMORY_LIMIT, kPoolBytes, MHD_OPTION_END);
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

void HttpServer::Serve(int connection, std::string peer, bool is_encrypted, bool is_monitor) {
  if (peer.empty()) {
    peer = rpc::PeerOf(connection, 0);
  }
  const net::MutexLock lock(mutex_);
  accepted_.push_back({.descriptor = connection,
                       .peer = std::move(peer),
                       .is_encrypted = is_encrypted,
                       .is_monitor = is_monitor});
  WakeLocked();
}

void HttpServer::Wake(std::uint64_t request) {
  const net::MutexLock lock(mutex_);
  woken_.push_back(request);
  WakeLocked();
}

void HttpServer::WakeLocked() const { eventfd_write(wake_, 1); }

HttpServer::~HttpServer() {
  if (thread_.joinable()) {
    {
      const net::MutexLock lock(mutex_);
      stopping_ = true;
      WakeLocked();
    }
    thread_.join();
  }
  if (daemon_ != nullptr) {
    MHD_stop_daemon(daemon_);
  }
  renderer_.reset();
  for (const Connection& connection : accepted_) {
    close(connection.descriptor);
  }
  for (const int descriptor : {epoll_, wake_}) {
    if (descriptor >= 0) {
      close(descriptor);
    }
  }
}

void HttpServer::Loop() {
  pthread_setname_np(pthread_self(), "pages");
  while (ProcessInbox()) {
    MHD_run(daemon_);
    Evict(policy_.Evict());
    EndBlockingResponses();
    MHD_UNSIGNED_LONG_LONG rest = 0;
    const int wait = MHD_get_timeout(daemon_, &rest) == MHD_YES
                         ? static_cast<int>(std::min<MHD_UNSIGNED_LONG_LONG>(
                               rest, sending_.empty() ? 60'000 : 100))
                         : (sending_.empty() ? -1 : 100);
    std::array<epoll_event, 64> events;
    const int ready = epoll_wait(epoll_, events.data(), static_cast<int>(events.size()), wait);
    for (int i = 0; i < ready; ++i) {
      // A copy: epoll_event is packed, so a reference to its field would be misaligned.
      const std::uint64_t id = events[static_cast<std::size_t>(i)].data.u64;
      const auto found = requests_.find(id);
      if (found != requests_.end()) {
        if ((events[static_cast<std::size_t>(i)].events & EPOLLOUT) != 0) {
          found->second->last_progress = SteadyTime();
        }
        found->second->client_closed |=
            (events[static_cast<std::size_t>(i)].events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
        Continue(*found->second);
      }
    }
  }
  // libmicrohttpd does not stop while a connection is suspended or upgraded.
  for (const auto& [id, request] : requests_) {
    request->connection->is_evicted = true;
    Continue(*request);
  }
}

void HttpServer::SetSending(Request& request, bool is_sending) {
  if (!is_sending) {
    sending_.erase(request.id);
  } else if (sending_.emplace(request.id, &request).second) {
    request.sending_since = request.last_progress = SteadyTime();
  }
}

void HttpServer::EndBlockingResponses() {
  if (sending_.empty() || SteadyTime() < next_timeout_update_) {
    return;
  }
  const Instant now = SteadyTime();
  next_timeout_update_ = now + Milliseconds(100);
  for (const auto& [id, request] : sending_) {
    if (policy_.MustEndResponse(now - request->last_progress, now - request->sending_since,
                                request->websocket != nullptr
                                    ? request->websocket->blocks_others()
                                    : request->response->blocks_others())) {
      // It fails only for a connection that has ended, which libmicrohttpd closes too.
      static_cast<void>(shutdown(request->connection->descriptor, SHUT_RDWR));
    }
  }
}

bool HttpServer::ProcessInbox() {
  eventfd_t count = 0;
  eventfd_read(wake_, &count);
  std::vector<Connection> accepted;
  std::vector<std::uint64_t> woken;
  {
    const net::MutexLock lock(mutex_);
    if (stopping_) {
      return false;
    }
    for (; !accepted_.empty() && accepted.size() < kAcceptsMax; accepted_.pop_front()) {
      accepted.push_back(std::move(accepted_.front()));
    }
    if (!accepted_.empty()) {
      WakeLocked();
    }
    woken.swap(woken_);
  }
  for (Connection& connection : accepted) {
    Add(std::move(connection));
  }
  std::sort(woken.begin(), woken.end());
  woken.erase(std::unique(woken.begin(), woken.end()), woken.end());
  for (const std::uint64_t id : woken) {
    if (const auto found = requests_.find(id); found != requests_.end()) {
      Continue(*found->second);
    }
  }
  return true;
}

void HttpServer::Add(Connection accepted) {
  const int descriptor = accepted.descriptor;
  std::vector<rpc::HttpPolicy::Id> evicted = policy_.Open(accepted.id(), accepted.is_monitor);
  const bool is_refused = std::erase(evicted, accepted.id()) != 0;
  Evict(evicted);
  if (is_refused) {
    close(descriptor);
    limits_.on_refused();
    return;
  }
  connections_[descriptor] = std::move(accepted);
  // No page depends on the client's address, and a relayed connection has none.
  sockaddr_in dummy_address{};
  dummy_address.sin_family = AF_INET;
  if (MHD_add_connection(daemon_, descriptor, reinterpret_cast<sockaddr*>(&dummy_address),
                         sizeof(dummy_address)) != MHD_YES) {
    Remove(descriptor);
  }
}

void HttpServer::Remove(int descriptor) {
  if (const auto found = connections_.find(descriptor); found != connections_.end()) {
    policy_.Close(found->second.id());
    connections_.erase(found);
  }
}

void HttpServer::Evict(const std::vector<rpc::HttpPolicy::Id>& connections) {
  for (const rpc::HttpPolicy::Id id : connections) {
    Connection& victim = connections_.at(static_cast<int>(id));
    victim.is_evicted = true;
    shutdown(victim.descriptor, SHUT_RDWR);
    if (victim.request != nullptr) {
      victim.request->client_closed = true;
      Continue(*victim.request);
    }
  }
}

void HttpServer::TakeBody(Request& request, std::string_view bytes) {
  if (!request.received.ok()) {
    return;
  }
  if (request.body.size() + bytes.size() > api_.body_bytes_max) {
    request.received = absl::ResourceExhaustedError(
        absl::StrCat("the request body exceeds the limit of ", api_.body_bytes_max, " bytes"));
    ReleaseBody(request);
    return;
  }
  request.body.append(bytes);
  for (const std::uint64_t id :
       policy_.ReceiveBody(request.id, request.body.size(), request.began, SteadyTime())) {
    Request& victim = *requests_.at(id);
    victim.received = absl::ResourceExhaustedError("too many requests");
    ReleaseBody(victim);
  }
}

std::string HttpServer::ReleaseBody(Request& request) {
  policy_.ReleaseBody(request.id);
  return std::exchange(request.body, {});
}

void HttpServer::Continue(Request& request) {
  if (request.websocket == nullptr) {
    if (std::exchange(request.is_suspended, false)) {
      MHD_resume_connection(request.handle);
    }
    if (request.is_framed && !request.client_closed) {
      Await(request, 0);  // waiting for EPOLLOUT replaced the wait for a hang-up
    }
    return;
  }
  WebSocket& websocket = *request.websocket;
  Connection& connection = *request.connection;
  // Input from a client that has closed is still read, unless the call accepts no more.
  if (connection.is_evicted || !websocket.Pump() ||
      (request.client_closed && websocket.events() == 0)) {
    SetSending(request, false);
    request.websocket.reset();
    MHD_upgrade_action(request.upgrade, MHD_UPGRADE_ACTION_CLOSE);
    return;
  }
  if (websocket.has_call() == policy_.IsEvictable(connection.id())) {
    policy_.SetEvictable(connection.id(), !websocket.has_call());
  }
  SetSending(request, websocket.events() == EPOLLOUT);
  Await(request, websocket.events());
  Evict(policy_.SetExtraBytes(connection.id(), websocket.input_bytes()));  // may end this WebSocket
}

void HttpServer::Suspend(Request& request) {
  request.is_suspended = true;
  MHD_suspend_connection(request.handle);
}

void HttpServer::Await(Request& request, std::uint32_t events) {
  epoll_event next{.events = events | (request.client_closed ? 0U : EPOLLRDHUP) | EPOLLONESHOT,
                   .data = {.u64 = request.id}};
  const int change = request.is_polled ? EPOLL_CTL_MOD : EPOLL_CTL_ADD;
  request.is_polled |= epoll_ctl(epoll_, change, request.connection->descriptor, &next) == 0;
}

void HttpServer::End(Request* request) {
  Connection& connection = *request->connection;
  if (request->is_polled) {
    epoll_ctl(epoll_, EPOLL_CTL_DEL, connection.descriptor, nullptr);
  }
  if (request->is_for_page) {
    renderer_->Remove(request->id);
  }
  SetSending(*request, false);
  connection.request = nullptr;
  policy_.ReleaseExtraBytes(connection.id());
  policy_.SetEvictable(connection.id(), true);
  ReleaseBody(*request);
  requests_.erase(request->id);
  delete request;
}

}  // namespace lockstep::server
