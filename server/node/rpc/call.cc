#include "server/node/rpc/call.h"

#include "server/node/rpc/wire.h"

namespace lockstep::server::rpc {

void Call::SetMessage(const google::protobuf::MessageLite& answer,
                      std::unique_ptr<MessageTail> rest) {
  message.clear();
  AppendMessage(answer, &message);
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

}  // namespace lockstep::server::rpc
