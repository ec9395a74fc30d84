// Http2Connection: an anonymous connection (server/node/port/call_policy.h). Input stops after the headers of a call until
// its credentials are checked.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "server/shell/rpc/http2_connection.h"
#include "server/shell/rpc/http2_stream.h"

namespace lockstep::server::rpc {
namespace {

// A header of a few bytes can stand for 4 KiB, so a turn is limited by frames and not by bytes.
constexpr int kAnonymousPiecesPerTurn = 64;

// Charged for the objects of a stream and its call.
constexpr std::size_t kAnonymousStreamBytes = 8 << 10;

// These methods bound their own work.
bool NeedsNoUser(std::string_view path) {
  return path.starts_with("/grpc.") || path == kLoginMethod || path.ends_with("/auth/authenticate");
}

bool IsTokenHeader(std::string_view name) { return name == "token" || name == "authorization"; }

Status TooManyAnonymousCalls() {
  return {.code = absl::StatusCode::kResourceExhausted, .text = "etcdserver: too many requests"};
}

class CredentialCheck final : public Call {
 public:
  explicit CredentialCheck(std::shared_ptr<void> ticket) : ticket_(std::move(ticket)) {}

 private:
  const std::shared_ptr<void> ticket_;
};

}  // namespace

bool Http2Connection::is_anonymous() const {
  return !has_credentials_ && dependencies_.anonymous.requires_credentials();
}

std::size_t Http2Connection::CountBytes() const {
  std::size_t bytes = static_cast<std::size_t>(session_bytes_) + input_.capacity();
  for (const auto& [id, stream] : streams_) {
    // A method may keep the last message.
    bytes += stream->prefix.compressed
                 ? kAnonymousMessageBytesMax
                 : std::min<std::size_t>(stream->prefix.length, kAnonymousMessageBytesMax);
    // Buffers grow by doubling, and a request may be copied when it is parsed.
    bytes += kAnonymousStreamBytes + 2 * stream->header_bytes +
             4 * stream->account.receiving_bytes + stream->out.capacity() + stream->unencoded_bytes;
  }
  return bytes;
}

std::size_t Http2Connection::NextPieceBytes(int pieces_taken) const {
  if (is_paused()) {
    return 0;
  }
  return !is_anonymous()                          ? std::string_view::npos
         : pieces_taken < kAnonymousPiecesPerTurn ? filter_.bytes_to_boundary()
                                                  : 0;
}

void Http2Connection::CheckCredentials(Stream& stream) {
  const std::string_view path = stream.api_request ? stream.api_request->path : stream.method_path;
  if (path.empty() || dependencies_.anonymous.check == nullptr || NeedsNoUser(path)) {
    // Drop the token, or each such call could cost a signature verification.
    const auto is_token = [](const auto& header) { return IsTokenHeader(header.first); };
    stream.metadata.token.clear();
    std::erase_if(stream.headers, is_token);
    if (stream.api_request) {
      std::erase_if(stream.api_request->metadata, is_token);
    }
    BeginCall(stream);
    return;
  }
  std::shared_ptr<void> ticket = policy_.TakeCheckTicket();
  if (ticket == nullptr) {
    stream.account.denial = TooManyAnonymousCalls();
    BeginCall(stream);
    return;
  }
  auto check = std::make_unique<CredentialCheck>(std::move(ticket));
  check->metadata = stream.is_exchange() ? stream.Metadata() : stream.metadata;
  if (stream.api_request) {
    for (const auto& [name, value] : stream.api_request->metadata) {
      check->metadata.AddHeader(name, value);
    }
  }
  if (check->metadata.token.size() > kAnonymousMessageBytesMax) {
    check->metadata.token = std::string("-");  // equally invalid, but smaller
  }
  check->peer = peer_;
  check->began = now_;
  check->deadline = stream.timeout ? now_ + *stream.timeout : Instant::Never();
  if (!check->metadata.waits_for_leader()) {
    check->deadline = std::min(check->deadline, now_ + Seconds(1));
  }
  check->origin = {dependencies_.returns, id_, kCheckOrigin};
  checking_stream_ = stream.id;
  dependencies_.anonymous.check(path, std::move(check));
}

void Http2Connection::EndCheck(Status verdict) {
  has_credentials_ = verdict.ok() && is_anonymous();
  Stream* const stream = Find(std::exchange(checking_stream_, 0));
  if (stream == nullptr || stream->ignores_input) {
    return;
  }
  stream->account.denial = std::move(verdict);
  BeginCall(*stream);
  if (stream->half_closed) {
    EndRequest(*stream);
  }
}

Status Http2Connection::AdmitAnonymous(const Stream& stream, std::size_t bytes) {
  if (!is_anonymous()) {
    return {};
  }
  SharedUsage& usage = *dependencies_.usage;
  const net::MutexLock lock(usage.mutex);
  return policy_.AdmitAnonymous(
      stream.account,
      {.bytes = bytes,
       .metadata_bytes = stream.metadata_bytes(),
       .is_watch = stream.is_exchange() && stream.method->access == Access::kKnownToken,
       .opens_stream = stream.exchange == nullptr,
       .is_first = stream.messages == 0},
      usage.denied_requests, now_);
}

}  // namespace lockstep::server::rpc
