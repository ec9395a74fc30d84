// Gives every member the peer secrets (secrets.h) of all others, and keeps them in the data directory.
//
// A member is whoever responds at an address that the member list or the settings have for it. So a node that lacks the secrets, such as one
// that was down during an upgrade, needs no operator:
//
//   1. It sends a random number to a member's address (Handover.Ask).
//   2. That member dials the address that it has for the node, and sends the number and its secrets (Handover.Give).
//   3. The number shows the node who is calling, and it responds with its own secrets.
//
// Neither side gives a secret to, or takes one from, a caller that merely claims to be a member.

#ifndef LOCKSTEP_SERVER_SHELL_PEERS_HANDOVER_H_
#define LOCKSTEP_SERVER_SHELL_PEERS_HANDOVER_H_

#include <atomic>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "net/proto/forming.pb.h"
#include "net/shell/mutex.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/polling_task.h"
#include "server/node/runtime/service_context.h"
#include "server/shell/peers/secrets.h"

namespace lockstep::server {

class SecretHandover {
 public:
  // Both must outlive this.
  SecretHandover(const ServiceContext* node, PeerSecrets* secrets);
  ~SecretHandover() { Stop(); }
  SecretHandover(const SecretHandover&) = delete;
  SecretHandover& operator=(const SecretHandover&) = delete;

  // Registers the two methods, which must not be called after this object is destroyed.
  void AddTo(rpc::Methods* methods);

  // Starts the task. `on_learned` is called on any thread when a caller may have become admissible.
  // REQUIRES: the methods have not been called yet.
  void Start(std::function<void()> on_learned);
  // Ends the task.
  void Stop();

 private:
  // This node's requests to one address.
  struct Request {
    std::string nonce = GenerateSecret();
    bool is_settled =
        false;  // the node there has all secrets of this one, or runs an older release
    Instant due;
    Duration backoff;
  };

  // The port's thread:
  absl::StatusOr<v1::AskResponse> ServeAsk(const v1::AskRequest& request);
  absl::StatusOr<v1::GiveResponse> ServeGive(const v1::GiveRequest& request);

  // The task. These return the time of the next attempt.
  Instant Poll();
  Instant Ask(const std::string& address);
  Instant Store();
  void Give(const std::vector<std::string>& addresses, const std::string& nonce);
  net::CallParameters NewCall() const;

  void Learn(const std::string& text);

  const ServiceContext& node_;
  PeerSecrets& secrets_;
  std::function<void()> on_learned_;
  std::string stored_;  // the file's text; owned by the task
  std::atomic<bool> is_stopping_ = false;

  net::Mutex mutex_;
  std::map<std::string, Request> requests_ ABSL_GUARDED_BY(mutex_);  // by address
  std::map<NodeId, std::string> askers_ ABSL_GUARDED_BY(mutex_);     // with their nonces

  ChangeSignal changes_;
  std::optional<PollingTask> task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_HANDOVER_H_
