// Lets a long-running request detect that its client has disconnected.

#ifndef LOCKSTEP_SERVER_NODE_BASE_CANCEL_TOKEN_H_
#define LOCKSTEP_SERVER_NODE_BASE_CANCEL_TOKEN_H_

#include <memory>
#include <optional>

namespace lockstep::server {

// Copies share their state.
class CancelToken {
 public:
  // The transport calls this before the token is copied. Destroying the result cancels the token.
  std::shared_ptr<void> Attach() {
    std::shared_ptr<void> client = std::make_shared<char>();
    client_ = client;
    return client;
  }

  // Always false if the transport has not called Attach(). Thread-safe.
  bool is_canceled() const { return client_ && client_->expired(); }

 private:
  std::optional<std::weak_ptr<void>> client_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_CANCEL_TOKEN_H_
