#include "server/shell/http/gateway.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/util/json_util.h>
#include <google/protobuf/util/type_resolver_util.h>
#include <pthread.h>

#include <algorithm>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "net/shell/mutex.h"
#include "server/node/base/text.h"
#include "server/node/etcd/errors.h"
#include "server/node/port/http_policy.h"
#include "server/node/rpc/call.h"
#include "server/node/rpc/method_table.h"
#include "server/node/rpc/request_cost.h"
#include "server/shell/driver/driver.h"
#include "server/shell/http/json_writer.h"

namespace lockstep::server::etcd {
namespace {

using absl::StatusCode;
using google::protobuf::util::TypeResolver;

constexpr char kTypeUrlPrefix[] = "type.googleapis.com";

// Messages that a client may send to a stream in one body.
constexpr std::size_t kMessagesMax = 1'000;
// Larger bodies are translated on the slow thread, so that they do not delay small ones.
constexpr std::size_t kLargeBodyBytes = HttpResponse::kSmallBodyBytes;
// So are a small body with many values, and a burst of a stream's requests.
constexpr std::ptrdiff_t kInlineValuesMax = 2'048;
constexpr std::size_t kInlineStreamBytesMax = 2 << 10;
// The overhead that is charged per message. It covers a small response.
constexpr std::size_t kMessageBytes = 256;
// A call that is charged less is small. A stream that reaches this charge is not read until its client has read the
// responses.
constexpr std::size_t kSmallCallBytes = 16 << 10;
// What protobuf's translator keeps for each object of a body.
constexpr std::uint64_t kTranslatedObjectBytes = 80;
// Limits the parser's error text, which may quote the body.
constexpr std::size_t kReasonBytesMax = 200;

// Returns "/kv/range" for "/v3/kv/range", or "" for a path outside the API.
std::string_view WithoutPrefix(std::string_view path) {
  for (const std::string_view prefix : {"/v3", "/v3beta"}) {
    if (path.substr(0, prefix.size()) == prefix && path.substr(prefix.size(), 1) == "/") {
      return path.substr(prefix.size());
    }
  }
  return {};
}

struct HttpStatus {
  int code;
  const char* name;
};

HttpStatus HttpStatusOf(StatusCode code) {
  switch (code) {
    case StatusCode::kOk:
      return {200, "OK"};
    case StatusCode::kInvalidArgument:
    case StatusCode::kFailedPrecondition:
    case StatusCode::kOutOfRange:
      return {400, "Bad Request"};
    case StatusCode::kUnauthenticated:
      return {401, "Unauthorized"};
    case StatusCode::kPermissionDenied:
      return {403, "Forbidden"};
    case StatusCode::kNotFound:
      return {404, "Not Found"};
    case StatusCode::kCancelled:
      return {408, "Request Timeout"};
    case StatusCode::kAlreadyExists:
    case StatusCode::kAborted:
      return {409, "Conflict"};
    case StatusCode::kResourceExhausted:
      return {429, "Too Many Requests"};
    case StatusCode::kUnimplemented:
      return {501, "Not Implemented"};
    case StatusCode::kUnavailable:
      return {503, "Service Unavailable"};
    case StatusCode::kDeadlineExceeded:
      return {504, "Gateway Timeout"};
    default:
      return {500, "Internal Server Error"};
  }
}

// Older clients look for the text under "error".
HttpResponse::Chunk ErrorChunk(const rpc::Status& error) {
  const std::string text = JsonString(error.text);
  return {.text = absl::StrCat("{\"error\":", text, ",\"code\":", static_cast<int>(error.code),
                               ",\"message\":", text, "}"),
          .code = HttpStatusOf(error.code).code};
}

// Returns the last line of a failed stream. Each etcd version uses some of these fields.
HttpResponse::Chunk ErrorLine(const rpc::Status& error) {
  const auto [http_code, http_name] = HttpStatusOf(error.code);
  const int code = static_cast<int>(error.code);
  return {.text = absl::StrCat("{\"error\":{\"grpc_code\":", code, ",\"http_code\":", http_code,
                               ",\"message\":", JsonString(error.text), ",\"http_status\":\"",
                               http_name, "\",\"code\":", code, "}}\n"),
          .code = http_code,
          .is_streamed = true};
}

HttpResponse::Chunk GatewayOverloaded() { return ErrorChunk(ToStatus(Error(Reason::kOverloaded))); }

class ErrorResponse final : public HttpResponse {
 public:
  explicit ErrorResponse(const absl::Status& error) : error_(ToStatus(error)) {}
  std::optional<Chunk> Next() override { return ErrorChunk(error_); }

 private:
  const rpc::Status error_;
};

// Splits `body` into at most `max` concatenated JSON values. An unterminated remainder becomes the last value.
std::vector<std::string_view> SplitValues(std::string_view body, std::size_t max) {
  std::vector<std::string_view> values;
  std::size_t begin = std::string_view::npos;
  std::size_t depth = 0;
  bool in_string = false;
  for (std::size_t i = 0; i < body.size() && values.size() < max; ++i) {
    const char next = body[i];
    if (begin == std::string_view::npos) {
      if (next == ' ' || next == '\t' || next == '\r' || next == '\n') {
        continue;
      }
      begin = i;
    }
    if (in_string) {
      i += next == '\\' ? 1 : 0;
      in_string = next != '"';
    } else if (next == '"') {
      in_string = true;
    } else if (next == '{' || next == '[') {
      ++depth;
    } else if ((next == '}' || next == ']') && depth > 0 && --depth == 0) {
      values.push_back(body.substr(begin, i + 1 - begin));
      begin = std::string_view::npos;
    }
  }
  if (begin != std::string_view::npos) {
    values.push_back(body.substr(begin));
  }
  return values;
}

// protobuf limits only the depth of objects, and allocates for each level of arrays.
constexpr std::ptrdiff_t kArrayDepthMax = 100;

struct Shape {
  std::ptrdiff_t object_depth = 0;
  std::ptrdiff_t array_depth = 0;
  std::uint64_t objects = 0;
  std::uint64_t longest_list = 0;  // of objects
};

Shape ShapeOf(std::string_view json) {
  struct List {
    std::ptrdiff_t object_depth = 0;
    std::uint64_t objects = 0;
  };
  Shape shape;
  std::ptrdiff_t object_depth = 0;
  std::vector<List> open;
  char quote = 0;  // protobuf also accepts single quotes
  for (std::size_t i = 0; i < json.size() && shape.array_depth <= kArrayDepthMax; ++i) {
    const char next = json[i];
    if (quote != 0) {
      i += next == '\\' ? 1 : 0;
      quote = next == quote ? '\0' : quote;
    } else if (next == '"' || next == '\'') {
      quote = next;
    } else if (next == '{') {
      ++shape.objects;
      if (!open.empty() && open.back().object_depth == object_depth) {
        shape.longest_list = std::max(shape.longest_list, ++open.back().objects);
      }
      shape.object_depth = std::max(shape.object_depth, ++object_depth);
    } else if (next == '}') {
      --object_depth;
    } else if (next == '[') {
      open.push_back({.object_depth = object_depth});
      shape.array_depth = std::max(shape.array_depth, std::ssize(open));
    } else if (next == ']' && !open.empty()) {
      open.pop_back();
    }
  }
  return shape;
}

absl::StatusOr<std::string> ReadJson(TypeResolver* types, const std::string& type,
                                     std::string_view json, std::uint64_t operations_max,
                                     MemoryLedger& ledger) {
  // protobuf prints 64 levels of messages: a deeper transaction would execute and get no response. Each
  // nested one is two objects, and the request with its innermost operation three more.
  constexpr int kNestingMax = 30;
  const Shape shape = ShapeOf(json);
  if (type.ends_with(".TxnRequest") && shape.object_depth > 2 * kNestingMax + 3) {
    return absl::InvalidArgumentError(absl::StrCat("transactions are nested more than ",
                                                   kNestingMax, " deep; use gRPC for deeper ones"));
  }
  if (shape.array_depth > kArrayDepthMax) {
    return absl::InvalidArgumentError(absl::StrCat(
        "invalid JSON request body: arrays are nested more than ", kArrayDepthMax, " deep"));
  }
  MemoryHold translating;
  if (shape.objects > rpc::kDecodedOperationsMin) {
    if (operations_max != 0 && shape.longest_list > operations_max) {
      return Error(Reason::kTooManyOperations);
    }
    const std::uint64_t bytes = shape.objects * kTranslatedObjectBytes;
    if (!rpc::HasMemoryToDecode(ledger, bytes)) {
      return rpc::NoMemoryToDecode(ledger, bytes);
    }
    translating = MemoryHold(ledger.meter(MemoryAccount::kRequests), bytes);
  }
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  std::string message;
  const auto read = google::protobuf::util::JsonToBinaryString(
      types, type, {json.data(), json.size()}, &message, options);
  if (!read.ok()) {
    // Keep only the first line; the others show the position.
    const std::string_view why(read.message().data(),
                               std::min<std::size_t>(read.message().size(), kReasonBytesMax));
    return absl::InvalidArgumentError(
        absl::StrCat("invalid JSON request body: ", std::string(why.substr(0, why.find('\n')))));
  }
  return message;
}

}  // namespace

// Carries one call's responses to the HTTP server's thread. Thread-safe.
class Gateway::Outbox {
 public:
  Outbox(std::function<void()> wake, const Route& route)
      : route_(route), wake_(std::move(wake)), charged_(*route.pending) {}
  Outbox(const Outbox&) = delete;
  Outbox& operator=(const Outbox&) = delete;

  // Counts `bytes` of requests until the client has taken all responses so far. False if they do not fit.
  bool Charge(std::size_t bytes) {
    const net::MutexLock lock(mutex_);
    const bool is_small = charged_.bytes() + bytes < kSmallCallBytes;
    if (!rpc::AdmitsJsonRequest(*route_.ledger, route_.pending->charged_bytes(),
                                route_.pending_bytes_max, is_small)) {
      return false;
    }
    charged_.Resize(charged_.bytes() + bytes);
    return true;
  }
  void Refund(std::size_t bytes) {
    const net::MutexLock lock(mutex_);
    RefundLocked(std::min(bytes, charged_.bytes()));
  }
  // See rpc::Client::AwaitDelivery().
  bool AwaitDelivery() {
    const net::MutexLock lock(mutex_);
    writable_bytes_ = 0;
    awaits_writable_ = bytes_ > 0;
    return awaits_writable_;
  }
  std::size_t charged() const {
    const net::MutexLock lock(mutex_);
    return charged_.bytes();
  }

  // Bodies queued for the slow thread. Later ones must follow them there, to stay in order.
  std::atomic<int> queued_bodies = 0;
  // The last result of Exchange::blocks_others(), which only the port's thread may call.
  std::atomic<bool> blocks_others = false;

  // Discards all further output.
  void Close() {
    const net::MutexLock lock(mutex_);
    wake_ = nullptr;
  }
  bool is_closed() const {
    const net::MutexLock lock(mutex_);
    return wake_ == nullptr;
  }

  void Wake() {
    const net::MutexLock lock(mutex_);
    if (wake_ != nullptr) {
      wake_();
    }
  }

  // Queues output that is already JSON.
  void PutChunk(HttpResponse::Chunk chunk) {
    const net::MutexLock lock(mutex_);
    if (wake_ != nullptr) {
      chunk_ = std::move(chunk);
      wake_();
    }
  }
  std::optional<HttpResponse::Chunk> TakeChunk() {
    const net::MutexLock lock(mutex_);
    return std::exchange(chunk_, std::nullopt);
  }

  void PutCall(std::unique_ptr<rpc::Call> call) {
    const net::MutexLock lock(mutex_);
    if (wake_ != nullptr) {
      RefundLocked(charged_.bytes());
      call_ = std::move(call);
      wake_();
    }
  }
  // Returns null while the call is in flight.
  std::unique_ptr<rpc::Call> TakeCall() {
    const net::MutexLock lock(mutex_);
    return std::move(call_);
  }

  void PutMessage(std::string message) {
    const net::MutexLock lock(mutex_);
    if (wake_ != nullptr) {
      bytes_ += message.size();
      awaits_writable_ = awaits_writable_ || bytes_ > rpc::Client::kWritableBelowBytes;
      messages_.push_back(std::move(message));
      wake_();
    }
  }
  void PutEnd(rpc::Status status) {
    const net::MutexLock lock(mutex_);
    if (wake_ != nullptr) {
      end_ = std::move(status);
      wake_();
    }
  }
  std::size_t bytes() const {
    const net::MutexLock lock(mutex_);
    return bytes_;
  }

  struct Taken {
    std::optional<std::string> message;
    std::optional<rpc::Status> end;  // if there is no message left
    bool became_writable = false;    // the stream's handler needs OnWritable()
  };
  // A message counts as unread until the next call, which follows when it is sent.
  Taken Take() {
    const net::MutexLock lock(mutex_);
    bytes_ -= std::exchange(taken_bytes_, 0);
    Taken taken;
    taken.became_writable = bytes_ <= writable_bytes_ && std::exchange(awaits_writable_, false);
    if (messages_.empty()) {
      blocks_others = false;
      taken.end = end_;
      return taken;
    }
    taken_bytes_ = taken.message.emplace(std::move(messages_.front())).size();
    messages_.pop_front();
    RefundLocked(messages_.empty() ? charged_.bytes() : 0);
    return taken;
  }

 private:
  void RefundLocked(std::size_t bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    charged_.Resize(charged_.bytes() - bytes);
  }

  const Route& route_;
  mutable net::Mutex mutex_;
  std::function<void()> wake_ ABSL_GUARDED_BY(mutex_);
  MemoryHold charged_ ABSL_GUARDED_BY(mutex_);
  std::size_t writable_bytes_ ABSL_GUARDED_BY(mutex_) = rpc::Client::kWritableBelowBytes;
  std::optional<HttpResponse::Chunk> chunk_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<rpc::Call> call_ ABSL_GUARDED_BY(mutex_);
  std::deque<std::string> messages_ ABSL_GUARDED_BY(mutex_);
  std::size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;  // the size of messages_, plus taken_bytes_
  std::size_t taken_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  bool awaits_writable_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<rpc::Status> end_ ABSL_GUARDED_BY(mutex_);
};

class Gateway::UnaryResponse final : public HttpResponse {
 public:
  UnaryResponse(Gateway* gateway, const Route* route, HttpRequest request,
                std::function<void()> wake)
      : gateway_(*gateway),
        route_(*route),
        outbox_(std::make_shared<Outbox>(std::move(wake), *route)) {
    std::string body = std::exchange(request.body, {});
    gateway_.ParseBody(
        route_, std::move(body), outbox_,
        [gateway, method = route_.method, outbox = outbox_,
         head = std::move(request)](Messages requests) {
          gateway->run_([method, outbox, head, message = std::move(requests.front())] {
            Begin(*method, head, message, outbox);
          });
        });
  }
  ~UnaryResponse() override { outbox_->Close(); }

  std::optional<Chunk> Next() override {
    if (std::unique_ptr<rpc::Call> call = outbox_->TakeCall()) {
      served_ = std::move(call);
      const bool is_large = served_->is_slow();
      const auto translate = [types = gateway_.types_.get(), &route = route_, call = served_] {
        return Translate(types, route, *call);
      };
      if (!is_large) {
        return translate();
      }
      gateway_.slow_work_.Put([outbox = outbox_, translate] { outbox->PutChunk(translate()); });
    }
    return outbox_->TakeChunk();
  }
  bool blocks_others() const override { return served_ != nullptr && served_->blocks_others(); }

 private:
  // Receives one completed call, and deletes itself.
  class OneShotReturn final : public rpc::CallReturn {
   public:
    explicit OneShotReturn(std::shared_ptr<Outbox> outbox) : outbox_(std::move(outbox)) {}
    void Return(std::unique_ptr<rpc::Call> call) override {
      const std::unique_ptr<OneShotReturn> self(this);
      outbox_->PutCall(std::move(call));
    }

   private:
    const std::shared_ptr<Outbox> outbox_;
  };

  // On the port's thread.
  static void Begin(const rpc::Method& method, const HttpRequest& head, const std::string& request,
                    const std::shared_ptr<Outbox>& outbox) {
    std::unique_ptr<rpc::Call> call = method.make();
    call->request = request;
    call->peer = std::make_shared<const std::string>(head.peer);
    call->began = Driver::Now();
    call->deadline = head.timeout ? call->began + *head.timeout : Instant::Never();
    for (const auto& [name, value] : head.metadata) {
      call->metadata.AddHeader(name, value);
    }
    call->origin.to = new OneShotReturn(outbox);
    call->counted.emplace(method.counts);
    method.serve(std::move(call));
  }

  static Chunk Translate(TypeResolver* types, const Route& route, rpc::Call& call) {
    call.Complete();
    if (!call.status.ok()) {
      return ErrorChunk(call.status);
    }
    const std::string message = std::exchange(call.message, {});
    const std::unique_ptr<rpc::MessageTail> tail = std::move(call.tail);
    // As the replica does for a read, this reserves twice the message for its JSON.
    const auto reserve = [&call, usual = 2 * call.built.bytes()](std::size_t further) {
      if (call.is_repeatable()) {
        return call.built.TryResize(usual + further);
      }
      call.built.Resize(usual + further);
      return true;
    };
    absl::StatusOr<std::string> json =
        WriteJson(types, route.response, std::string_view(message).substr(rpc::Prefix::kBytes),
                  tail.get(), reserve);
    return json.ok() ? Chunk{.text = *std::move(json)} : ErrorChunk(ToStatus(json.status()));
  }

  Gateway& gateway_;
  const Route& route_;
  const std::shared_ptr<Outbox> outbox_;
  std::shared_ptr<rpc::Call> served_;  // holds its resources until the response is sent
};

// The gRPC side of a streaming call. Belongs to the port's thread.
class Gateway::Stream final : public rpc::Client {
 public:
  Stream(Gateway* gateway, std::uint64_t stream_id, std::shared_ptr<Outbox> outbox,
         const HttpRequest& head)
      : gateway_(*gateway),
        stream_id_(stream_id),
        outbox_(std::move(outbox)),
        peer_(head.peer),
        metadata_(head.metadata) {}

  void Open(const rpc::Method& method) {
    counted_.emplace(method.counts);
    exchange_ = method.open(this);
  }

  void Receive(const Messages& messages, bool has_more) {
    for (const std::string& message : messages) {
      if (exchange_ != nullptr && !has_ended_) {
        exchange_->OnMessage(message);
      }
    }
    if (exchange_ != nullptr && !has_ended_ && !has_more) {
      exchange_->OnHalfClosed();
    }
  }

  void Expire() {
    exchange_.reset();
    Finish({.code = StatusCode::kDeadlineExceeded, .text = "context deadline exceeded"});
  }

  void OnWritable() {
    if (exchange_ != nullptr && !has_ended_) {
      exchange_->OnWritable();
    }
  }

  void UpdateBlocksOthers() {
    outbox_->blocks_others = exchange_ != nullptr && exchange_->blocks_others();
  }

  bool converts_messages() const override { return true; }
  const std::string& peer() const override { return peer_; }
  std::string_view Header(std::string_view name) const override {
    const auto found = metadata_.find(name);
    return found == metadata_.end() ? std::string_view() : found->second;
  }
  // Response metadata is not sent over HTTP.
  void SetHeader(std::string_view, std::string_view) override {}
  void Send(const google::protobuf::MessageLite& message) override {
    SendBytes(message.SerializeAsString());
  }
  void SendBytes(std::string_view message) override {
    if (!has_ended_) {
      outbox_->PutMessage(std::string(message));
    }
  }
  void Finish(rpc::Status status) override {
    if (std::exchange(has_ended_, true)) {
      return;
    }
    counted_->End(status);
    outbox_->PutEnd(std::move(status));
    if (outbox_->bytes() != 0) {
      return;  // the exchange holds the memory of these responses until the HTTP side ends
    }
    // Deferred, because the caller is the exchange that this destroys.
    gateway_.run_(
        [gateway = &gateway_, stream_id = stream_id_] { gateway->streams_.erase(stream_id); });
  }
  std::size_t waiting_bytes() const override { return outbox_->bytes(); }
  bool AwaitDelivery() override { return outbox_->AwaitDelivery(); }

  Instant deadline = Instant::Never();

 private:
  Gateway& gateway_;
  const std::uint64_t stream_id_;
  const std::shared_ptr<Outbox> outbox_;
  const std::string peer_;
  const HttpMetadata metadata_;
  bool has_ended_ = false;
  std::optional<rpc::CountedCall> counted_;
  std::unique_ptr<rpc::Exchange> exchange_;  // last, so that it is destroyed first
};

// The HTTP side of a streaming call: one JSON line per message, or plain JSON for a single response.
class Gateway::StreamResponse final : public HttpResponse {
 public:
  StreamResponse(Gateway* gateway, const Route* route, HttpRequest request,
                 std::function<void()> wake)
      : gateway_(*gateway),
        route_(*route),
        stream_id_(++gateway->last_stream_),
        is_long_lived_(route->row->Has(methods::kEndless) || request.has_more),
        outbox_(std::make_shared<Outbox>(std::move(wake), *route)) {
    gateway_.open_watches_ += is_long_lived_ ? 1 : 0;
    std::string body = std::exchange(request.body, {});
    gateway_.ParseBody(
        route_, std::move(body), outbox_,
        [gateway, method = route_.method, stream_id = stream_id_, outbox = outbox_,
         head = std::move(request)](Messages requests) {
          gateway->run_([gateway, method, stream_id, outbox, head, requests = std::move(requests)] {
            gateway->Begin(*method, stream_id, outbox, head, requests);
          });
        });
  }

  ~StreamResponse() override {
    gateway_.open_watches_ -= is_long_lived_ ? 1 : 0;
    outbox_->Close();
    gateway_.run_(
        [gateway = &gateway_, stream_id = stream_id_] { gateway->streams_.erase(stream_id); });
  }

  void Send(std::string body) override {
    if (!route_.client_streaming) {
      return;
    }
    gateway_.ParseBody(route_, std::move(body), outbox_,
                       [gateway = &gateway_, stream_id = stream_id_](Messages requests) {
                         gateway->WithStream(stream_id,
                                             [requests = std::move(requests)](Stream& stream) {
                                               stream.Receive(requests, /*has_more=*/true);
                                             });
                       });
  }

  std::optional<Chunk> Next() override {
    if (std::optional<Chunk> chunk = outbox_->TakeChunk()) {
      is_translating_ = false;
      return chunk;
    }
    if (is_translating_) {
      return std::nullopt;
    }
    Outbox::Taken taken = outbox_->Take();
    if (taken.became_writable) {
      gateway_.WithStream(stream_id_, &Stream::OnWritable);
    }
    if (taken.message) {
      const bool is_large = taken.message->size() >= kLargeBodyBytes;
      auto translate = [types = gateway_.types_.get(), &route = route_,
                        message = *std::move(taken.message)] {
        return Translate(types, route, message);
      };
      if (!is_large) {
        return translate();
      }
      is_translating_ = true;
      gateway_.slow_work_.Put(
          [outbox = outbox_, translate = std::move(translate)] { outbox->PutChunk(translate()); });
      return std::nullopt;
    }
    if (!taken.end) {
      return std::nullopt;
    }
    if (taken.end->ok()) {
      return Chunk{.text = "", .is_streamed = route_.server_streaming};
    }
    return route_.server_streaming ? ErrorLine(*taken.end) : ErrorChunk(*taken.end);
  }
  bool ends_with_client() const override { return true; }
  bool blocks_others() const override {
    gateway_.WithStream(stream_id_, &Stream::UpdateBlocksOthers);  // for the next call
    return outbox_->blocks_others;
  }
  bool accepts_messages() const override {
    return outbox_->queued_bodies == 0 && outbox_->charged() < kSmallCallBytes;
  }

 private:
  static Chunk Translate(TypeResolver* types, const Route& route, const std::string& message) {
    absl::StatusOr<std::string> json = WriteJson(types, route.response, message);
    if (!route.server_streaming) {
      return json.ok() ? Chunk{.text = *json} : ErrorChunk(ToStatus(json.status()));
    }
    return json.ok() ? Chunk{.text = std::move(json->insert(0, "{\"result\":").append("}\n")),
                             .is_last = false,
                             .is_streamed = true}
                     : ErrorLine(ToStatus(json.status()));
  }

  Gateway& gateway_;
  const Route& route_;
  const std::uint64_t stream_id_;
  const bool is_long_lived_;
  const std::shared_ptr<Outbox> outbox_;
  bool is_translating_ = false;  // the slow thread is translating the next message
};

Gateway::Gateway(const rpc::Methods& methods, RunOnPort run, std::size_t watches_max,
                 std::size_t pending_bytes_max, MemoryLedger* ledger)
    : methods_(methods),
      run_(std::move(run)),
      types_(google::protobuf::util::NewTypeResolverForDescriptorPool(
          kTypeUrlPrefix, google::protobuf::DescriptorPool::generated_pool())),
      watches_max_(watches_max) {
  const auto type = [](const google::protobuf::Descriptor* message) {
    return absl::StrCat(kTypeUrlPrefix, "/", message->full_name());
  };
  // A stream may never respond, and must not use up the budget of the other calls.
  const auto call_budget = std::make_shared<MemoryMeter>(&ledger->meter(MemoryAccount::kRequests));
  const auto stream_budget =
      std::make_shared<MemoryMeter>(&ledger->meter(MemoryAccount::kRequests));
  for (const methods::Row* const row : methods::kAll) {
    Route route{.row = row};
    if (const auto found = methods_.find(row->path); found != methods_.end()) {
      const google::protobuf::MethodDescriptor& described = methods::DescriptorOf(*row);
      route.method = &found->second;
      route.request = type(described.input_type());
      route.response = type(described.output_type());
      route.client_streaming = described.client_streaming();
      route.server_streaming = described.server_streaming();
      route.pending = route.client_streaming ? stream_budget : call_budget;
      route.pending_bytes_max = pending_bytes_max;
      route.ledger = ledger;
    }
    for (const std::string_view path : row->routes) {
      if (!path.empty()) {
        routes_.emplace(path, route);
      }
    }
  }
  slow_thread_ = std::thread([this] {
    pthread_setname_np(pthread_self(), "json-long");
    std::vector<std::function<void()>> tasks;
    while (slow_work_.TakeAll(std::nullopt, &tasks)) {
      for (std::function<void()>& task : tasks) {
        std::exchange(task, nullptr)();  // frees its body, which no longer counts in a budget
      }
      tasks.clear();
    }
  });
}

Gateway::~Gateway() {
  slow_work_.Close();
  slow_thread_.join();
}

bool Gateway::Serves(const std::string& path) { return !WithoutPrefix(path).empty(); }

HttpApi Gateway::Api(std::size_t body_bytes_max) {
  return {.serves = &Serves,
          .serve =
              [this](HttpRequest request, std::function<void()> wake) {
                return Serve(std::move(request), std::move(wake));
              },
          .body_bytes_max = body_bytes_max};
}

std::unique_ptr<HttpResponse> Gateway::Serve(HttpRequest request, std::function<void()> wake) {
  const auto fail = [](StatusCode code, std::string_view text) {
    return std::make_unique<ErrorResponse>(absl::Status(code, {text.data(), text.size()}));
  };
  const auto found = routes_.find(WithoutPrefix(request.path));
  if (found == routes_.end()) {
    return fail(StatusCode::kNotFound, "Not Found");
  }
  const Route& route = found->second;
  if (request.method != "POST") {
    return fail(StatusCode::kUnimplemented, "Method Not Allowed");
  }
  if (route.method == nullptr) {
    return fail(StatusCode::kUnimplemented,
                absl::StrCat("unknown method ", std::string(route.row->name()), " for service ",
                             std::string(route.row->service())));
  }
  if (!request.received.ok()) {
    return std::make_unique<ErrorResponse>(request.received);
  }
  if (route.method->open == nullptr) {
    return std::make_unique<UnaryResponse>(this, &route, std::move(request), std::move(wake));
  }
  request.has_more = request.has_more && route.client_streaming;
  if ((route.row->Has(methods::kEndless) || request.has_more) && open_watches_ >= watches_max_) {
    return std::make_unique<ErrorResponse>(Error(
        StatusCode::kResourceExhausted,
        "too many watches over HTTP: raise open-files-max and memory-bytes-max, or use gRPC"));
  }
  return std::make_unique<StreamResponse>(this, &route, std::move(request), std::move(wake));
}

void Gateway::ParseBody(const Route& route, std::string body, std::shared_ptr<Outbox> outbox,
                        std::function<void(Messages)> done) {
  const bool is_large = body.size() >= kLargeBodyBytes;
  const std::size_t count =
      route.client_streaming && !is_large ? SplitValues(body, kMessagesMax).size() : 1;
  const std::size_t charged = count * kMessageBytes + body.size();
  if (!outbox->Charge(charged)) {
    outbox->PutChunk(GatewayOverloaded());
    return;
  }
  const bool is_slow = is_large || outbox->queued_bodies > 0 ||
                       (route.client_streaming && outbox->charged() > kInlineStreamBytesMax) ||
                       std::count_if(body.begin(), body.end(), [](char c) {
                         return c == ',' || c == '{';
                       }) > kInlineValuesMax;
  auto read = [types = types_.get(), &route, charged, body = std::move(body), outbox,
               done = std::move(done)] {
    std::vector<std::string_view> values =
        SplitValues(body, route.client_streaming ? kMessagesMax + 1 : 1);
    if (!route.client_streaming) {
      // An empty body means an empty message. Values after the first are ignored.
      values.resize(1, "{}");
    }
    if (values.size() > kMessagesMax) {
      outbox->Refund(charged);
      outbox->PutChunk(GatewayOverloaded());
      return;
    }
    Messages messages;
    std::size_t bytes = 0;
    for (const std::string_view value : values) {
      absl::StatusOr<std::string> message =
          ReadJson(types, route.request, value, route.method->operations_max, *route.ledger);
      if (!message.ok()) {
        outbox->Refund(charged);
        outbox->PutChunk(ErrorChunk(ToStatus(message.status())));
        return;
      }
      bytes += kMessageBytes + message->size();
      messages.push_back(*std::move(message));
    }
    if (bytes <= charged) {
      outbox->Refund(charged - bytes);
    } else if (!outbox->Charge(bytes - charged)) {
      outbox->PutChunk(GatewayOverloaded());
      return;
    }
    done(std::move(messages));
  };
  if (is_slow) {
    ++outbox->queued_bodies;
    slow_work_.Put([read = std::move(read), outbox = std::move(outbox)] {
      read();
      --outbox->queued_bodies;
      outbox->Wake();
    });
  } else {
    read();
  }
}

void Gateway::Begin(const rpc::Method& method, std::uint64_t stream,
                    const std::shared_ptr<Outbox>& outbox, const HttpRequest& head,
                    const Messages& requests) {
  if (outbox->is_closed()) {
    return;  // the task that erases the stream may already have run
  }
  Stream& opened =
      *streams_.emplace(stream, std::make_unique<Stream>(this, stream, outbox, head)).first->second;
  if (head.timeout) {
    opened.deadline = Driver::Now() + *head.timeout;
    next_expiry_ = std::min(next_expiry_, opened.deadline);
  }
  opened.Open(method);
  opened.Receive(requests, head.has_more);
}

void Gateway::ExpireStreams() {
  if (next_expiry_ == Instant::Never() || Driver::Now() < next_expiry_) {
    return;
  }
  const Instant now = Driver::Now();
  next_expiry_ = Instant::Never();
  for (const auto& [stream_id, stream] : streams_) {
    if (stream->deadline <= now) {
      stream->Expire();
    } else {
      next_expiry_ = std::min(next_expiry_, stream->deadline);
    }
  }
}

void Gateway::WithStream(std::uint64_t stream, std::function<void(Stream&)> action) {
  run_([this, stream, action = std::move(action)] {
    if (const auto found = streams_.find(stream); found != streams_.end()) {
      action(*found->second);
    }
  });
}

}  // namespace lockstep::server::etcd
