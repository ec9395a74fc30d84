#include "server/shell/rpc/client_connection.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <cstring>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "storage/status.h"

namespace lockstep::server::rpc {
namespace {

constexpr std::int32_t kStreamWindow = 1 << 22;
constexpr std::int32_t kConnectionWindow = 1 << 26;
constexpr std::size_t kWriteSize = 1 << 17;
// The largest request buffer that an open call keeps for reuse.
constexpr std::size_t kRequestBytesKept = 4 << 20;
constexpr Duration kCancelPollInterval = Milliseconds(50);

std::string StatusName(int status) {
  return status >= 0 && status <= static_cast<int>(absl::StatusCode::kUnauthenticated)
             ? absl::StatusCodeToString(static_cast<absl::StatusCode>(status))
             : absl::StrCat("status ", status);
}

// Decodes the %XX escapes of grpc-message.
std::string PercentDecoded(std::string_view text) {
  std::string decoded;
  for (std::size_t i = 0; i < text.size(); ++i) {
    unsigned byte = 0;
    if (text[i] == '%' && i + 2 < text.size() &&
        std::from_chars(&text[i + 1], &text[i + 1] + 2, byte, 16).ptr == &text[i + 1] + 2) {
      decoded.push_back(static_cast<char>(byte));
      i += 2;
    } else {
      decoded.push_back(text[i]);
    }
  }
  return decoded;
}

// Whether `body` is exactly one uncompressed message. This client never offers compression.
bool IsOneMessage(const std::string& body) {
  std::array<char, Prefix::kBytes> bytes;
  if (body.size() < bytes.size()) {
    return false;
  }
  std::copy_n(body.begin(), bytes.size(), bytes.begin());
  const Prefix prefix = Prefix::Read(bytes);
  return !prefix.compressed && prefix.length == body.size() - bytes.size();
}

nghttp2_nv Header(std::string_view name, std::string_view value) {
  // nghttp2 does not modify the strings.
  return {reinterpret_cast<std::uint8_t*>(const_cast<char*>(name.data())),
          reinterpret_cast<std::uint8_t*>(const_cast<char*>(value.data())), name.size(),
          value.size(), NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE};
}

constexpr char kRefused[] = "lockstep/connection-refused";  // a status payload key

constexpr char kNeedsHttp2[] = "peers and gRPC clients need HTTP/2, also through a proxy";

// A close by the server gives different errors, depending on the operation in progress.
std::string SystemError(int number) {
  return number == ECONNRESET || number == EPIPE ? "the server closed the connection"
                                                 : std::strerror(number);
}

// Returns 0 or an errno.
int ConnectWithin(int fd, const sockaddr* address, socklen_t size, Duration timeout,
                  const std::function<bool()>& cancelled) {
  if (connect(fd, address, size) == 0) {
    return 0;
  }
  if (errno != EINPROGRESS) {
    return errno;
  }
  pollfd writable{fd, POLLOUT, 0};
  while (poll(&writable, 1,
              static_cast<int>(std::clamp(timeout, Duration{0}, kCancelPollInterval).ns /
                               1'000'000)) <= 0) {
    timeout.ns -= kCancelPollInterval.ns;
    if (timeout.ns <= 0) {
      return ETIMEDOUT;
    }
    if (cancelled != nullptr && cancelled()) {
      return ECANCELED;
    }
  }
  int error = 0;
  socklen_t length = sizeof(error);
  getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &length);
  return error;
}

// Returns a connected, non-blocking socket.
absl::StatusOr<int> Connect(const Address& address, Duration timeout,
                            const std::function<bool()>& cancelled) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  const int failed =
      getaddrinfo(address.host.c_str(), std::to_string(address.port).c_str(), &hints, &found);
  if (failed != 0) {
    return absl::UnavailableError(absl::StrCat(address.ToString(), ": ", gai_strerror(failed)));
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(found, &freeaddrinfo);
  int error = 0;
  for (const addrinfo* one = found; one != nullptr; one = one->ai_next) {
    const int fd = socket(one->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
      error = errno;
      continue;
    }
    error = ConnectWithin(fd, one->ai_addr, one->ai_addrlen, timeout, cancelled);
    if (error == 0) {
      const int yes = 1;
      setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
      return fd;
    }
    close(fd);
  }
  absl::Status status =
      absl::UnavailableError(absl::StrCat(address.ToString(), ": ", SystemError(error)));
  if (error == ECONNREFUSED) {
    status.SetPayload(kRefused, absl::Cord());
  }
  return status;
}

}  // namespace

void ClientCall::SetRequest(const google::protobuf::MessageLite& message) {
  request_.clear();
  AddRequest(message);
}

void ClientCall::SetRequest(std::string_view serialized) {
  request_.clear();
  AppendMessage(serialized, &request_);
}

void ClientCall::SetTimeout(Duration timeout) {
  // The header has at most eight digits.
  headers_["grpc-timeout"] =
      absl::StrCat(std::clamp<std::int64_t>(timeout.ns / 1'000'000, 1, 99'999'999), "m");
}

absl::Status ClientCall::status() const {
  if (grpc_status_ > 0) {
    return {static_cast<absl::StatusCode>(grpc_status_), grpc_message_};
  }
  return error_.empty() ? absl::OkStatus() : absl::UnavailableError(error_);
}

void ClientCall::AddRequest(const google::protobuf::MessageLite& message) {
  AppendMessage(message, &request_);
}

void ClientCall::AddRequest(std::string_view serialized) { AppendMessage(serialized, &request_); }

void ClientCall::DeliverMessages() {
  std::size_t consumed = 0;
  std::array<char, Prefix::kBytes> bytes;
  while (response_.size() - consumed >= bytes.size()) {
    std::copy_n(response_.data() + consumed, bytes.size(), bytes.begin());
    const std::size_t length = Prefix::Read(bytes).length;
    if (response_.size() - consumed - bytes.size() < length) {
      break;
    }
    on_message_(std::string_view(response_).substr(consumed + bytes.size(), length));
    consumed += bytes.size() + length;
  }
  response_.erase(0, consumed);
}

struct ClientConnection::Callbacks {
  static ClientCall* CallOf(nghttp2_session* session, std::int32_t stream) {
    return static_cast<ClientCall*>(nghttp2_session_get_stream_user_data(session, stream));
  }

  static ssize_t ReadRequest(nghttp2_session*, std::int32_t, std::uint8_t* buffer,
                             std::size_t length, std::uint32_t* flags, nghttp2_data_source* source,
                             void*) {
    ClientCall& call = *static_cast<ClientCall*>(source->ptr);
    const std::size_t size = std::min(length, call.request_.size() - call.sent_);
    if (call.is_open_ && !call.has_unsent()) {
      return NGHTTP2_ERR_DEFERRED;
    }
    std::memcpy(buffer, call.request_.data() + call.sent_, size);
    call.sent_ += size;
    if (!call.has_unsent() && !call.is_open_) {
      *flags |= NGHTTP2_DATA_FLAG_EOF;
    } else if (!call.has_unsent() && call.request_.capacity() > kRequestBytesKept) {
      std::string().swap(call.request_);
      call.sent_ = 0;
    }
    return static_cast<ssize_t>(size);
  }

  static int OnHeader(nghttp2_session* session, const nghttp2_frame* frame,
                      const std::uint8_t* name, std::size_t name_size, const std::uint8_t* value,
                      std::size_t value_size, std::uint8_t, void*) {
    auto* const call = CallOf(session, frame->hd.stream_id);
    if (call == nullptr) {
      return 0;
    }
    const std::string_view key(reinterpret_cast<const char*>(name), name_size);
    const std::string_view text(reinterpret_cast<const char*>(value), value_size);
    if (key == "grpc-status") {
      const auto [end, error] =
          std::from_chars(text.data(), text.data() + text.size(), call->grpc_status_);
      if (error != std::errc() || end != text.data() + text.size()) {
        call->grpc_status_ = -1;
      }
    } else if (key == "grpc-message") {
      call->error_ = PercentDecoded(text);
    } else if (key == ":status" && text != "200") {
      call->http_status_ = text;
    } else if (key == call->wanted_name_) {
      call->wanted_value_ = text;
    }
    return 0;
  }

  static int OnData(nghttp2_session* session, std::uint8_t, std::int32_t stream,
                    const std::uint8_t* data, std::size_t size, void*) {
    if (auto* const call = CallOf(session, stream); call != nullptr && !call->is_open_) {
      call->response_.append(reinterpret_cast<const char*>(data), size);
      if (call->on_message_ != nullptr) {
        call->DeliverMessages();
      }
    }
    return 0;
  }

  // HTTP/2 keeps a stream until both sides have ended it, but a call is over once the server has.
  static void OnResponseFrame(nghttp2_session* session, const nghttp2_frame_hd& frame) {
    auto* const call = CallOf(session, frame.stream_id);
    if (call == nullptr || !call->is_open_) {
      return;
    }
    call->accepted_ = (frame.flags & NGHTTP2_FLAG_END_STREAM) == 0 && call->http_status_.empty();
    if (!call->accepted_) {
      nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame.stream_id, NGHTTP2_NO_ERROR);
    }
  }

  static int OnFrame(nghttp2_session* session, const nghttp2_frame* frame, void* user) {
    if (static_cast<ClientConnection*>(user)->has_open_call_) {
      if (frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) {
        OnResponseFrame(session, frame->hd);
      }
    } else if (frame->hd.type == NGHTTP2_GOAWAY) {
      const nghttp2_goaway& goaway = frame->goaway;
      const std::string text(reinterpret_cast<const char*>(goaway.opaque_data),
                             goaway.opaque_data_len);
      static_cast<ClientConnection*>(user)->goaway_reason_ = absl::StrCat(
          "the server is closing the connection (", nghttp2_http2_strerror(goaway.error_code),
          text.empty() ? "" : ": ", text, ")");
    }
    return 0;
  }

  static int OnClose(nghttp2_session* session, std::int32_t stream, std::uint32_t code,
                     void* user) {
    auto* const call = CallOf(session, stream);
    if (call == nullptr) {
      return 0;
    }
    call->stream_ = 0;
    SetFinalError(code, call);
    static_cast<ClientConnection*>(user)->on_call_ended_(*call);
    return 0;
  }

  // Sets the error of a call whose stream was closed with `code`.
  static void SetFinalError(std::uint32_t code, ClientCall* call) {
    if (call->grpc_status_ > 0) {
      call->grpc_message_ = call->error_;
      call->error_ = absl::StrCat(StatusName(call->grpc_status_), call->error_.empty() ? "" : ": ",
                                  call->error_);
    } else if (!call->error_.empty() && call->grpc_status_ < 0) {
      return;  // cancelled
    } else if (!call->http_status_.empty()) {
      call->error_ = absl::StrCat("HTTP status ", call->http_status_,
                                  " instead of a gRPC response; ", kNeedsHttp2);
    } else if (code != NGHTTP2_NO_ERROR) {
      call->error_ =
          absl::StrCat("the server reset the stream (", nghttp2_http2_strerror(code), ")");
    } else if (call->grpc_status_ < 0) {
      call->error_ = "the response has no gRPC status";
    } else if (call->is_open_) {
      call->error_ = "the server has ended the call";
    } else {
      const bool is_complete =
          call->on_message_ != nullptr ? call->response_.empty() : IsOneMessage(call->response_);
      call->error_ = is_complete ? "" : "the response is truncated";
    }
  }

  static nghttp2_session_callbacks* Make() {
    nghttp2_session_callbacks* callbacks = nullptr;
    nghttp2_session_callbacks_new(&callbacks);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, &OnHeader);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, &OnData);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, &OnFrame);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, &OnClose);
    return callbacks;
  }
};

bool ClientConnection::IsRefused(const absl::Status& status) {
  return status.GetPayload(kRefused).has_value();
}

absl::StatusOr<std::unique_ptr<ClientConnection>> ClientConnection::Open(
    const Address& address, Duration timeout, const TlsClient* tls, OnCallEnded ended,
    const std::function<bool()>& cancelled) {
  LOCKSTEP_ASSIGN_OR_RETURN(const int fd, Connect(address, timeout, cancelled));
  Socket::Tls session = tls == nullptr ? nullptr : tls->Start(fd, address.host);
  if (tls != nullptr && session == nullptr) {
    close(fd);
    return absl::UnavailableError(absl::StrCat(address.ToString(), ": cannot start TLS"));
  }
  return std::unique_ptr<ClientConnection>(
      new ClientConnection(fd, std::move(session), address, std::move(ended)));
}

ClientConnection::ClientConnection(int fd, Socket::Tls tls, const Address& address,
                                   OnCallEnded ended)
    : socket_(fd, std::move(tls)), name_(address.ToString()), on_call_ended_(std::move(ended)) {
  static nghttp2_session_callbacks* const callbacks = Callbacks::Make();
  nghttp2_option* options = nullptr;
  nghttp2_option_new(&options);
  nghttp2_option_set_no_closed_streams(options, 1);
  nghttp2_session_client_new2(&session_, callbacks, this, options);
  nghttp2_option_del(options);
  const std::array<nghttp2_settings_entry, 2> settings = {
      nghttp2_settings_entry{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kStreamWindow},
      nghttp2_settings_entry{NGHTTP2_SETTINGS_ENABLE_PUSH, 0}};
  nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings.data(), settings.size());
  nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0, kConnectionWindow);
}

ClientConnection::~ClientConnection() { nghttp2_session_del(session_); }

void ClientConnection::Begin(std::string_view path, ClientCall* call) {
  call->sent_ = 0;
  call->response_.clear();
  call->http_status_.clear();
  call->grpc_status_ = -1;
  call->error_.clear();
  call->accepted_ = false;
  has_open_call_ = has_open_call_ || call->is_open_;
  absl::InlinedVector<nghttp2_nv, 8> headers = {
      Header(":method", "POST"), Header(":scheme", socket_.is_tls() ? "https" : "http"),
      Header(":path", path),     Header(":authority", name_),
      Header("te", "trailers"),  Header("content-type", "application/grpc")};
  for (const auto& [name, value] : call->headers_) {
    headers.push_back(Header(name, value));
  }
  nghttp2_data_provider body{};
  body.source.ptr = call;
  body.read_callback = &Callbacks::ReadRequest;
  call->stream_ =
      nghttp2_submit_request(session_, nullptr, headers.data(), headers.size(), &body, call);
  if (call->stream_ < 0) {
    goaway_reason_ = nghttp2_strerror(call->stream_);  // e.g., stream IDs are exhausted
  }
}

void ClientConnection::Send(const google::protobuf::MessageLite& request, ClientCall* call) {
  call->SetRequest(request);
  call->sent_ = 0;
  // This fails, and is not needed, if nghttp2 has not asked for more since the last request.
  nghttp2_session_resume_data(session_, call->stream_);
}

void ClientConnection::Ping() { nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, nullptr); }

void ClientConnection::Cancel(ClientCall* call, const std::string& why) {
  call->grpc_status_ = -1;
  call->error_ = why;
  nghttp2_submit_rst_stream(session_, NGHTTP2_FLAG_NONE, call->stream_, NGHTTP2_CANCEL);
}

absl::Status ClientConnection::ConnectionError(const std::string& why) const {
  return absl::UnavailableError(
      absl::StrCat(name_, ": ", goaway_reason_.empty() ? why : goaway_reason_));
}

absl::Status ClientConnection::ClosedError() const {
  if (!socket_.tls_error().empty()) {
    const bool refuses_http2 = socket_.tls_error().ends_with("no application protocol");
    return ConnectionError(absl::StrCat("TLS: ", socket_.tls_error(),
                                        refuses_http2 ? absl::StrCat("; ", kNeedsHttp2) : ""));
  }
  // A server that rejects the client's certificate may close before its alert arrives.
  return ConnectionError(SystemError(ECONNRESET) +
                         (socket_.is_tls() && received_bytes_ == 0
                              ? "; the server may require a client certificate, or reject this one"
                              : ""));
}

absl::Status ClientConnection::Receive() {
  std::array<char, 1 << 18> buffer;
  absl::Status status;
  do {
    const ssize_t size = socket_.Read(buffer.data(), buffer.size());
    if (size == Socket::kWouldBlock) {
      break;
    }
    status = size < 0 ? ClosedError() : Consume(buffer.data(), static_cast<std::size_t>(size));
  } while (status.ok() && socket_.has_buffered_input());
  return status;
}

absl::Status ClientConnection::Consume(const char* bytes, std::size_t size) {
  // HTTP/2 begins with a short SETTINGS frame. An older server rejects the preface with a status line, or only a page.
  const std::string_view input(bytes, size);
  if (received_bytes_ == 0 && (input.starts_with("HTTP/") || input.starts_with('<'))) {
    return ConnectionError(absl::StrCat("the server speaks HTTP/1, but ", kNeedsHttp2));
  }
  received_bytes_ += size;
  const ssize_t taken =
      nghttp2_session_mem_recv(session_, reinterpret_cast<const std::uint8_t*>(bytes), size);
  if (taken < 0) {
    return ConnectionError(
        absl::StrCat("HTTP/2 protocol error (", nghttp2_strerror(static_cast<int>(taken)), ")"));
  }
  const bool over = !goaway_reason_.empty() || nghttp2_session_want_read(session_) == 0;
  return over ? ConnectionError("HTTP/2 protocol error") : absl::OkStatus();
}

absl::Status ClientConnection::Flush() {
  if (!goaway_reason_.empty()) {
    return ConnectionError("");
  }
  for (;;) {
    const std::uint8_t* piece = nullptr;
    ssize_t size = 0;
    while (unsent_.size() < kWriteSize && (size = nghttp2_session_mem_send(session_, &piece)) > 0) {
      unsent_.append(reinterpret_cast<const char*>(piece), static_cast<std::size_t>(size));
    }
    if (size < 0) {
      return ConnectionError(nghttp2_strerror(static_cast<int>(size)));
    }
    if (unsent_.empty()) {
      return absl::OkStatus();
    }
    const ssize_t written = socket_.Write(unsent_);
    // A TLS write that does not complete may still have sent some records.
    has_sent_ = has_sent_ || written > 0 || socket_.is_established();
    if (written < 0) {
      return written == Socket::kWouldBlock ? absl::OkStatus() : ClosedError();
    }
    unsent_.erase(0, static_cast<std::size_t>(written));
  }
}

CallOutcome RunCall(const Address& address, std::string_view path, const InvokeOptions& options,
                    ClientCall* call) {
  bool ended = false;
  const auto start = std::chrono::steady_clock::now();
  const Duration connect_timeout =
      std::min(options.timeout, options.connect_timeout.value_or(options.timeout));
  const absl::StatusOr<std::unique_ptr<ClientConnection>> opened = ClientConnection::Open(
      address, connect_timeout, options.tls, [&ended](ClientCall&) { ended = true; },
      options.cancelled);
  const absl::Status cancelled =
      absl::CancelledError(absl::StrCat(address.ToString(), ": cancelled"));
  if (!opened.ok()) {
    return {options.cancelled() ? cancelled : opened.status()};
  }
  ClientConnection& connection = **opened;
  connection.Begin(path, call);
  while (!ended) {
    if (options.cancelled()) {
      return {cancelled, connection.has_sent()};
    }
    if (const absl::Status status = connection.Flush(); !status.ok()) {
      return {status, connection.has_sent()};
    }
    const Duration elapsed{(std::chrono::steady_clock::now() - start) /
                           std::chrono::nanoseconds(1)};
    const Duration left = (connection.has_sent() ? options.timeout : connect_timeout) - elapsed;
    if (left.ns <= 0) {
      return {absl::DeadlineExceededError(absl::StrCat(address.ToString(), ": timed out")),
              connection.has_sent()};
    }
    pollfd ready{connection.fd(), POLLIN, 0};
    if (connection.blocked()) {
      ready.events |= POLLOUT;
    }
    poll(&ready, 1, static_cast<int>(std::min(left, kCancelPollInterval).ns / 1'000'000) + 1);
    if (const absl::Status status = connection.Receive(); !status.ok() && !ended) {
      return {status, connection.has_sent()};
    }
  }
  return {absl::OkStatus(), true};
}

absl::StatusOr<std::string> CallUnary(const Address& address, std::string_view path,
                                      const google::protobuf::MessageLite& request,
                                      Duration timeout, const TlsClient* tls) {
  ClientCall call;
  call.SetRequest(request);
  if (const absl::Status status =
          RunCall(address, path, {.timeout = timeout, .tls = tls}, &call).status;
      !status.ok()) {
    return absl::UnavailableError(status.message());
  }
  if (!call.error().empty()) {
    return absl::UnavailableError(absl::StrCat(address.ToString(), ": ", call.error()));
  }
  return std::string(call.response());
}

}  // namespace lockstep::server::rpc
