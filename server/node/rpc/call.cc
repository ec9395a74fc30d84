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

void Call::TakeRequestOf(Call& other) {
  request = std::move(other.request);
  peer = other.peer;
  metadata = other.metadata;
  credentials = other.credentials;
  began = other.began;
  deadline = other.deadline;
  origin = other.origin;
  if (other.counted) {
    counted.emplace(*std::move(other.counted));
  }
}

// With a plain call in its place, since the method's own kind expects to have been served.
void Refuse(std::unique_ptr<Call> call, const Status& status) {
  auto refused = std::make_unique<Call>();
  refused->TakeRequestOf(*call);
  refused->status = status;
  Call::Return(std::move(refused));
}

}  // namespace lockstep::server::rpc
