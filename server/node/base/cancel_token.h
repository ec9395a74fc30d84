// Lets a request that may wait for long learn that its client has left.

#ifndef LOCKSTEP_SERVER_NODE_BASE_CANCEL_TOKEN_H_
#define LOCKSTEP_SERVER_NODE_BASE_CANCEL_TOKEN_H_

#include <memory>
#include <optional>

namespace lockstep::server {

// Copies share their state.
class CancelToken {
 public:
  // For the transport, before the token is copied. It is canceled when the result is destroyed.
  std::shared_ptr<void> Attach() {
    std::shared_ptr<void> client = std::make_shared<char>();
    client_ = client;
    return client;
  }

  // Always false with a transport that does not attach. Any thread.
  bool is_canceled() const { return client_ && client_->expired(); }

 private:
  std::optional<std::weak_ptr<void>> client_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_CANCEL_TOKEN_H_
