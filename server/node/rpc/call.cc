#include "server/node/rpc/call.h"

#include "absl/strings/str_cat.h"
#include "core/assert.h"

namespace lockstep::server::rpc {

Prefix Prefix::Read(const std::array<char, kBytes>& bytes) {
  Prefix prefix{.compressed = bytes[0] != 0, .length = 0};
  for (std::size_t i = 1; i < kBytes; ++i) {
    prefix.length = prefix.length << 8 | static_cast<unsigned char>(bytes[i]);
  }
  return prefix;
}

void Prefix::Write(char* bytes) const {
  bytes[0] = compressed ? 1 : 0;
  for (std::size_t i = 1; i < kBytes; ++i) {
    bytes[i] = static_cast<char>(length >> 8 * (kBytes - 1 - i));
  }
}

void AppendMessage(const google::protobuf::MessageLite& message, std::string* bytes) {
  const std::size_t offset = bytes->size();
  const std::size_t size = message.ByteSizeLong();
  bytes->resize(offset + Prefix::kBytes + size);
  char* const begin = bytes->data() + offset;
  Prefix{.compressed = false, .length = static_cast<std::uint32_t>(size)}.Write(begin);
  message.SerializeWithCachedSizesToArray(reinterpret_cast<std::uint8_t*>(begin + Prefix::kBytes));
}

void AppendMessage(std::string_view message, std::string* bytes) {
  const std::size_t offset = bytes->size();
  bytes->resize(offset + Prefix::kBytes);
  Prefix{.compressed = false, .length = static_cast<std::uint32_t>(message.size())}.Write(
      bytes->data() + offset);
  bytes->append(message);
}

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
