// The transport of a real client, on gRPC's library, and Client::Connect(), which creates it.

#include "net/shell/grpc_transport.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/completion_queue.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/support/byte_buffer.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "net/client.h"
#include "net/shell/call_status.h"
#include "net/shell/mutex.h"
#include "net/srv.h"
#include "net/system_environment.h"
#include "net/tls.h"
#include "net/transport.h"

namespace lockstep::net {
namespace {

constexpr Duration kCancelPollInterval = Milliseconds(50);
// Covers the TCP, TLS and HTTP/2 handshakes: several round trips, with possible packet loss.
constexpr Duration kHandshakeTimeoutMin = Seconds(5);

int ToMilliseconds(Duration duration) {
  return static_cast<int>(std::clamp<std::int64_t>(duration.ns / Milliseconds(1).ns, 1,
                                                   std::numeric_limits<int>::max()));
}

std::chrono::system_clock::time_point ToSystemTime(Instant instant) {
  return std::chrono::system_clock::now() +
         std::chrono::nanoseconds((instant - SystemEnvironment().Now()).ns);
}

std::chrono::system_clock::time_point NextPoll(Instant until) {
  return ToSystemTime(std::min(until, SystemEnvironment().Now() + kCancelPollInterval));
}

bool IsCancelled(const CallParameters& parameters) {
  return parameters.cancelled && parameters.cancelled();
}

grpc::ByteBuffer ToBuffer(std::string_view bytes) {
  const grpc::Slice slice(bytes.data(), bytes.size());
  return {&slice, 1};
}

std::string FromBuffer(const grpc::ByteBuffer& buffer) {
  std::string bytes;
  if (std::vector<grpc::Slice> slices; buffer.Dump(&slices).ok()) {
    bytes.reserve(buffer.Length());
    for (const grpc::Slice& slice : slices) {
      bytes.append(reinterpret_cast<const char*>(slice.begin()), slice.size());
    }
  }
  return bytes;
}

void Configure(const CallParameters& parameters, grpc::ClientContext* context) {
  if (parameters.deadline != Instant::Never()) {
    context->set_deadline(ToSystemTime(parameters.deadline));
  }
  for (const auto& [name, value] : parameters.headers) {
    context->AddMetadata(name, value);
  }
}

bool AwaitConnection(grpc::Channel& channel, const CallParameters& parameters) {
  constexpr auto kRetryGrace = std::chrono::milliseconds(10);
  const Instant end = std::min(parameters.deadline, parameters.connect_deadline);
  while (!IsCancelled(parameters)) {
    const grpc_connectivity_state state = channel.GetState(/*try_to_connect=*/true);
    if (state == GRPC_CHANNEL_READY) {
      return true;
    }
    // The channel is probably in backoff, and other nodes may respond sooner. But gRPC reports the same state while it
    // reconnects, and notices success only while a thread waits. Without this wait, a restarted node is found up to
    // five seconds late, by gRPC's background poll.
    if (state == GRPC_CHANNEL_TRANSIENT_FAILURE &&
        !channel.WaitForStateChange(state, std::chrono::system_clock::now() + kRetryGrace)) {
      return false;
    }
    if (state == GRPC_CHANNEL_SHUTDOWN || SystemEnvironment().Now() >= end) {
      return false;
    }
    channel.WaitForStateChange(state, NextPoll(end));
  }
  return false;
}

CallStatus NoConnection() {
  return {.code = absl::StatusCode::kUnavailable, .text = "no connection", .was_sent = false};
}

// A stream without a thread of its own: its operations complete while Read() waits.
class GrpcStream final : public CallStream {
 public:
  GrpcStream(const std::shared_ptr<grpc::Channel>& channel, std::string_view method,
             CallParameters parameters)
      : parameters_(std::move(parameters)), method_(method), stub_(channel) {
    if (!AwaitConnection(*channel, parameters_)) {
      status_ = NoConnection();
      return;
    }
    Configure(parameters_, &context_);
    stream_ = stub_.PrepareCall(&context_, method_, &queue_);
    is_writing_ = true;
    stream_->StartCall(&is_writing_);
  }
  ~GrpcStream() override {
    if (!status_) {
      context_.TryCancel();
      while (Read(Instant::Never())) {
      }
    }
    queue_.Shutdown();
    void* tag = nullptr;
    bool ok = false;
    while (queue_.Next(&tag, &ok)) {
    }
  }
  GrpcStream(const GrpcStream&) = delete;
  GrpcStream& operator=(const GrpcStream&) = delete;

  void Write(std::string_view request) override {
    unwritten_.emplace_back(request);
    WriteNext();
  }
  void CloseWrites() override {
    unwritten_.emplace_back(std::nullopt);
    WriteNext();
  }

  std::optional<std::string> Read(Instant until) override {
    while (!status_) {
      if (!has_ended_ && !std::exchange(is_reading_, true)) {
        stream_->Read(&response_, &is_reading_);
      }
      if (IsCancelled(parameters_)) {
        context_.TryCancel();
      }
      void* tag = nullptr;
      bool ok = false;
      if (queue_.AsyncNext(&tag, &ok, NextPoll(until)) != grpc::CompletionQueue::GOT_EVENT) {
        if (SystemEnvironment().Now() >= until) {
          break;
        }
      } else if (tag == &is_writing_) {
        is_writing_ = !ok;  // after a failure, nothing more may be written
        WriteNext();
      } else if (tag == &end_) {
        status_ = CallStatusOf(end_, context_);
      } else if (ok) {
        is_reading_ = false;
        return FromBuffer(response_);
      } else {
        has_ended_ = true;
        stream_->Finish(&end_, &end_);
      }
    }
    return std::nullopt;
  }

  const std::optional<CallStatus>& status() const override { return status_; }

 private:
  void WriteNext() {
    if (status_ || has_ended_ || is_writing_ || unwritten_.empty()) {
      return;
    }
    is_writing_ = true;
    if (const std::optional<std::string>& request = unwritten_.front()) {
      stream_->Write(ToBuffer(*request), &is_writing_);
    } else {
      stream_->WritesDone(&is_writing_);
    }
    unwritten_.pop_front();
  }

  const CallParameters parameters_;
  const std::string method_;
  grpc::GenericStub stub_;
  grpc::CompletionQueue queue_;
  grpc::ClientContext context_;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> stream_;
  std::deque<std::optional<std::string>> unwritten_;  // nullopt: the end of the requests
  // The addresses of these three are the tags of their operations.
  bool is_writing_ = false;
  bool is_reading_ = false;
  grpc::Status end_;
  grpc::ByteBuffer response_;
  bool has_ended_ = false;  // no response will come
  std::optional<CallStatus> status_;
};

// Passes the status of a unary call from gRPC's callback to the caller.
class PendingStatus {
 public:
  void Set(grpc::Status status) {
    const MutexLock lock(mutex_);
    status_ = std::move(status);
    changed_.NotifyOne();  // under the mutex, since the waiter destroys this object
  }

  // Returns nullopt on timeout.
  std::optional<grpc::Status> Take(Duration timeout) {
    const auto deadline = CondVar::Clock::now() + std::chrono::nanoseconds(timeout.ns);
    const MutexLock lock(mutex_);
    while (!status_ && changed_.WaitUntil(mutex_, deadline)) {
    }
    return std::exchange(status_, std::nullopt);
  }

 private:
  Mutex mutex_;
  CondVar changed_;
  std::optional<grpc::Status> status_ ABSL_GUARDED_BY(mutex_);
};

// Uses gRPC's callback API, whose threads also notice immediately when an idle connection closes.
CallResult CallOn(const std::shared_ptr<grpc::Channel>& channel, std::string_view method,
                  std::string_view request, const CallParameters& parameters) {
  const std::string path(method);
  grpc::GenericStub stub(channel);
  grpc::ClientContext context;
  Configure(parameters, &context);
  const grpc::ByteBuffer sent = ToBuffer(request);
  grpc::ByteBuffer received;
  PendingStatus pending;
  stub.UnaryCall(&context, path, grpc::StubOptions(), &sent, &received,
                 [&pending](grpc::Status result) { pending.Set(std::move(result)); });
  std::optional<grpc::Status> status;
  while (!(status = pending.Take(kCancelPollInterval))) {
    if (IsCancelled(parameters)) {
      context.TryCancel();
    }
  }
  return {CallStatusOf(*status, context), FromBuffer(received)};
}

// Returns ": REASON", or "". gRPC reveals why a channel has failed only in the status of a call, which such a channel
// fails immediately.
std::string DescribeChannelFailure(const std::shared_ptr<grpc::Channel>& channel) {
  if (channel->GetState(/*try_to_connect=*/false) != GRPC_CHANNEL_TRANSIENT_FAILURE) {
    return "";
  }
  const std::string error = CallOn(channel, "/grpc.health.v1.Health/Check", "",
                                   {.deadline = SystemEnvironment().Now() + kCancelPollInterval})
                                .status.text;
  constexpr std::string_view kMark = "last error: ";
  const std::size_t found = error.find(kMark);
  return found == std::string::npos ? "" : ": " + error.substr(found + kMark.size());
}

// Its deadlines are on the clock of SystemEnvironment(). REQUIRES: Check(options.tls) was OK.
class GrpcTransport final : public StreamingTransport {
 public:
  explicit GrpcTransport(const ClientOptions& options)
      : credentials_(MakeCredentials(options.tls)),
        uses_tls_(options.tls.enabled),
        dns_server_(options.dns.server) {
    // A proxy in the environment is meant for downloads.
    arguments_.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    arguments_.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, ToMilliseconds(options.keepalive_interval));
    arguments_.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, ToMilliseconds(options.keepalive_timeout));
    arguments_.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
    arguments_.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
    // Despite its name, how long one attempt to connect may take.
    arguments_.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS,
                      ToMilliseconds(std::max(options.connect_timeout, kHandshakeTimeoutMin)));
    arguments_.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 500);
    arguments_.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, 1000);
    // A range response may exceed gRPC's default of 4 MiB. The server limits its own responses.
    arguments_.SetMaxReceiveMessageSize(-1);
    // Clients of one process do not share a connection.
    arguments_.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  }

  CallResult Call(const std::string& address, std::string_view method, std::string_view request,
                  const CallParameters& parameters) override {
    const std::shared_ptr<grpc::Channel> channel = ChannelTo(address);
    if (!AwaitConnection(*channel, parameters)) {
      CallStatus status = NoConnection();
      if (uses_tls_) {  // a failed handshake would look like a stopped server
        status.text += DescribeChannelFailure(channel);
      }
      return {status};
    }
    return CallOn(channel, method, request, parameters);
  }

  std::unique_ptr<CallStream> Open(const std::string& address, std::string_view method,
                                   const CallParameters& parameters) override {
    return std::make_unique<GrpcStream>(ChannelTo(address), method, parameters);
  }

  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override {
    return LookUpService(service, domain, {.server = dns_server_, .timeout = timeout});
  }

 private:
  std::shared_ptr<grpc::Channel> ChannelTo(const std::string& address) {
    const MutexLock lock(mutex_);
    std::shared_ptr<grpc::Channel>& channel = channels_[address];
    if (channel == nullptr) {
      channel = grpc::CreateCustomChannel(address, credentials_, arguments_);
    }
    return channel;
  }

  const std::shared_ptr<grpc::ChannelCredentials> credentials_;
  const bool uses_tls_;
  const std::string dns_server_;
  grpc::ChannelArguments arguments_;
  Mutex mutex_;
  std::map<std::string, std::shared_ptr<grpc::Channel>> channels_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace

std::shared_ptr<StreamingTransport> MakeGrpcTransport(const ClientOptions& options) {
  return std::make_shared<GrpcTransport>(options);
}

absl::StatusOr<std::unique_ptr<Client>> Client::Connect(ClientOptions options) {
  absl::Status status;
  if (!options.discovery_srv.empty()) {
    status.Update(CheckDomain(options.discovery_srv));
  }
  if (!options.dns.server.empty()) {
    status.Update(CheckDnsServer(options.dns.server));
  }
  status.Update(Check(options.tls));
  if (!status.ok()) {
    return status;
  }
  auto transport = MakeGrpcTransport(options);
  return Create(std::move(options), &SystemEnvironment(), std::move(transport));
}

}  // namespace lockstep::net
