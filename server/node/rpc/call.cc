#include "server/node/rpc/call.h"

#include "absl/strings/str_cat.h"
#include "core/assert.h"
#include "server/node/rpc/wire.h"

namespace lockstep::server::rpc {

void Call::SetMessage(const google::protobuf::MessageLite& response,
                      std::unique_ptr<MessageTail> rest) {
  message.clear();
  AppendMessage(response, &message);
  if (rest != nullptr && rest->bytes() > 0) {
    const std::size_t length = message.size() - Prefix::kBytes + rest->bytes();
    Prefix{.compressed = false, .length = static_cast<std::uint32_t>(length)}.Write(message.data());
    tail = std::move(rest);
    ContinueMessage(&message);
  }
}

void Call::ContinueMessage(std::string* to) {
  tail->AppendPiece(to);
  if (tail->bytes() == 0) {
    tail.reset();
  }
}

void Client::BeginMessage(std::size_t bytes) {
  CORE_ASSERT(announced_bytes_ == 0);
  announced_bytes_ = bytes;
}

void Client::SendPart(std::unique_ptr<MessageTail> part) {
  while (part->bytes() > 0) {
    part->AppendPiece(&collected_);
  }
  CORE_ASSERT(collected_.size() <= announced_bytes_);
  if (collected_.size() == announced_bytes_) {
    announced_bytes_ = 0;
    SendBytes(std::exchange(collected_, {}));
  }
}

std::unique_ptr<Exchange> Continue(Call& call, Client* client) {
  client->credentials = [credentials = call.credentials] { return credentials; };
  return call.continuation(client);
}

absl::Status MessageTooLarge(std::size_t bytes, std::size_t max) {
  return absl::ResourceExhaustedError(
      absl::StrCat("grpc: received message larger than max (", bytes, " vs. ", max, ")"));
}

void Refuse(std::unique_ptr<Call> call, const Status& status) {
  call->status = status;
  Call::Return(std::move(call));
}

}  // namespace lockstep::server::rpc
