#include "sim/load/load_client.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"

namespace lockstep::sim {
namespace {

std::string MethodPath(std::string_view method) {
  return (method.starts_with('/') ? "" : "/etcdserverpb.") + std::string(method);
}

}  // namespace

LoadClient::LoadClient(RpcNetwork& network, Process& process, std::string address,
                       std::uint64_t connection, Duration timeout, bool is_paused)
    : process_(process),
      address_(std::move(address)),
      timeout_(timeout),
      transport_(std::make_shared<SimTransport>(network, process,
                                                Caller{.client = 0,
                                                       .connection = connection,
                                                       .is_stalled = is_paused,
                                                       .keeps_messages_at_port = is_paused})) {}

net::CallStatus LoadClient::Try(std::string_view method, const Message& request,
                                Message* response) {
  const net::CallResult result = transport_->CallUntil(
      process_.Now() + timeout_, address_, MethodPath(method), request.SerializeAsString(), {});
  if (result.status.ok() && response != nullptr && !response->ParseFromString(result.response)) {
    throw Violation("response-format", response->GetTypeName() + " cannot be parsed");
  }
  return result.status;
}

void LoadClient::Call(std::string_view method, const Message& request, Message* response) {
  if (const net::CallStatus status = Try(method, request, response); !status.ok()) {
    throw Violation("progress", absl::StrCat("in the saturated phase, ", std::string(method),
                                             " failed at ", address_, ": ", status.text));
  }
}

void LoadClient::Abandon(std::string_view method, const Message& request, Duration time) {
  transport_->CallUntil(process_.Now() + time, address_, MethodPath(method),
                        request.SerializeAsString(), {});
}

std::unique_ptr<net::CallStream> LoadClient::Open(std::string_view method, const Message& request) {
  std::unique_ptr<net::CallStream> stream = transport_->Open(address_, MethodPath(method), {});
  stream->Write(request.SerializeAsString());
  return stream;
}

void LoadClient::Read(net::CallStream& stream, Message* response) {
  const std::optional<std::string> bytes = stream.Read(process_.Now() + timeout_);
  if (!bytes || !response->ParseFromString(*bytes)) {
    throw Violation(
        "progress",
        absl::StrCat("in the saturated phase, ", address_, " sent no ", response->GetTypeName(),
                     ": ", stream.status() ? stream.status()->text : "the stream is silent"));
  }
}

}  // namespace lockstep::sim
