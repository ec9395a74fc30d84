// The peer secrets, by which members prove that they belong to their cluster.
//
// A node that has no secret generates one, and members hand each other all that they have (handover.h), so they need
// not agree on one. A proof has an HMAC for each secret of the sender, and is valid if the receiver shares any.

#ifndef LOCKSTEP_SERVER_SHELL_PEERS_SECRETS_H_
#define LOCKSTEP_SERVER_SHELL_PEERS_SECRETS_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "net/shell/mutex.h"
#include "net/transport.h"
#include "server/node/base/settings.h"

namespace lockstep::server {

// Returns 256 random bits as one line of text, without the line break.
std::string GenerateSecret();

// Thread-safe.
class PeerSecrets {
 public:
  // Reads peer-secret-file and the data directory's file. Fails if the first is unreadable or has no secret.
  static absl::StatusOr<std::shared_ptr<PeerSecrets>> Load(const Settings& settings);

  // `content` is the request, or for a stream the sender's introduction. A proof fits no other method or content.
  std::string Prove(std::string_view method, std::string_view content) const;
  bool Verify(std::string_view method, std::string_view content, std::string_view proof) const;

  // Returns the text of the data directory's file: one secret on each line. It omits those of peer-secret-file.
  std::string ToText() const;
  // Adds the secrets of another member's ToText(). Returns whether any was new.
  bool Merge(std::string_view text);
  // Returns ToText() as it was in the data directory at the start: empty if there was no file.
  const std::string& loaded() const { return loaded_; }

  // Whether callers need a proof. They do unless a member may run an older release, which has none to give.
  bool are_required() const;
  void SetClusterVersion(std::uint32_t version) { cluster_version_ = version; }
  // Records that a member has admitted this node without a proof, or has responded as an older release does.
  void NoteOlderRelease() { has_met_older_release_ = true; }

 private:
  std::set<std::string> configured_;  // from peer-secret-file
  std::string loaded_;
  std::atomic<std::uint32_t> cluster_version_ = 1;
  std::atomic<bool> has_met_older_release_ = false;

  mutable net::Mutex mutex_;
  std::set<std::string> shared_ ABSL_GUARDED_BY(mutex_);
};

// Adds a proof to each call of another transport.
class ProvingTransport final : public net::Transport {
 public:
  ProvingTransport(std::unique_ptr<net::Transport> inner,
                   std::shared_ptr<const PeerSecrets> secrets)
      : inner_(std::move(inner)), secrets_(std::move(secrets)) {}

  net::CallResult Call(const std::string& address, std::string_view method,
                       std::string_view request, const net::CallParameters& parameters) override;
  absl::StatusOr<std::vector<std::string>> LookUp(const std::string& service,
                                                  const std::string& domain,
                                                  Duration timeout) override {
    return inner_->LookUp(service, domain, timeout);
  }

 private:
  const std::unique_ptr<net::Transport> inner_;
  const std::shared_ptr<const PeerSecrets> secrets_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_SECRETS_H_
