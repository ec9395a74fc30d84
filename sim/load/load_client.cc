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

void RequireLoadCall(const net::CallStatus& status, std::string_view method,
                     const std::string& address) {
  if (!status.ok()) {
    throw Violation("progress", absl::StrCat("in the saturated phase, ", std::string(method),
                                             " failed at ", address, ": ", status.text));
  }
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
  RequireLoadCall(Try(method, request, response), method, address_);
}

void LoadClient::Retry(std::string_view method, const Message& request, Duration patience) {
  const Instant end = process_.Now() + patience;
  net::CallStatus status = Try(method, request);
  for (; !status.ok() && process_.Now() < end; status = Try(method, request)) {
    process_.Sleep(patience / 100);
  }
  RequireLoadCall(status, method, address_);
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

LoadClient LoadClient::WithToken(const std::string& token) const {
  LoadClient client = *this;
  client.transport_ = std::make_shared<SimTransport>(*transport_);
  client.transport_->headers = {{"token", token}, {kCommonNameHeader, kNoCertificate}};
  return client;
}

etcdserverpb::RangeRequest ListRequest(const std::string& prefix, bool is_descending) {
  etcdserverpb::RangeRequest request;
  SetPrefix(prefix, &request)
      ->set_sort_order(is_descending ? etcdserverpb::RangeRequest::DESCEND
                                     : etcdserverpb::RangeRequest::NONE);
  return request;
}

etcdserverpb::TxnRequest WritingListRequest(const std::string& prefix) {
  etcdserverpb::TxnRequest request;
  request.add_success()->mutable_request_put()->set_key(kVisitPrefix);
  *request.add_success()->mutable_request_range() = ListRequest(prefix, false);
  return request;
}

etcdserverpb::TxnRequest HeavyPutRequest(const std::string& prefix, int times) {
  etcdserverpb::TxnRequest request;
  while (request.compare_size() < times) {
    etcdserverpb::Compare& compare = *SetPrefix(prefix, request.add_compare());
    compare.set_result(etcdserverpb::Compare::GREATER);
    compare.set_version(0);
  }
  request.add_success()->mutable_request_put()->set_key(absl::StrCat(kVisitPrefix, "heavy"));
  return request;
}

etcdserverpb::WatchRequest PrefixWatchRequest(const std::string& prefix, bool with_previous) {
  etcdserverpb::WatchRequest request;
  SetPrefix(prefix, request.mutable_create_request())->set_prev_kv(with_previous);
  return request;
}

std::string RandomValue(Random& random, const Settings& settings) {
  std::string value(static_cast<std::size_t>(settings.saturated_value_bytes), '\0');
  std::uint64_t bits = 0;
  for (char& byte : value) {
    bits = bits < 256 ? random.Next() : bits >> 8;
    byte = static_cast<char>(bits);
  }
  return value;
}

void CompactAllHistory(LoadClient& client) {
  etcdserverpb::PutRequest put;  // a compaction keeps the deletes of its own revision
  put.set_key(kVisitPrefix);
  etcdserverpb::PutResponse response;
  client.Call("KV/Put", put, &response);
  etcdserverpb::CompactionRequest compaction;
  compaction.set_revision(response.header().revision());
  client.Try("KV/Compact", compaction);  // the leader may have been quicker
}

}  // namespace lockstep::sim
