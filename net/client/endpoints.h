// The members that a client knows, and which of them it asks next.
//
// Not thread-safe.

#ifndef LOCKSTEP_NET_CLIENT_ENDPOINTS_H_
#define LOCKSTEP_NET_CLIENT_ENDPOINTS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/types.h"

namespace lockstep::net {

class Endpoints {
 public:
  explicit Endpoints(std::vector<std::string> addresses) : known_(std::move(addresses)) {}

  // The address to ask next; nullopt if none is known.
  std::optional<std::string> Current() const;

  // `address` did not help: if it is still the current one, the next becomes current.
  void Leave(const std::string& address);
  // As Leave(), and there was no connection: redirects to it are ignored for a while.
  void Miss(const std::string& address, Instant now);
  // How often all known members have failed in turn.
  std::uint64_t rounds() const { return rounds_; }

  // The leader is said to be at `address`, which becomes known and current. False if it is empty or was
  // unreachable lately: members may know each other by addresses that this client cannot reach.
  bool Follow(const std::string& address, Instant now);
  // Whether Follow() has failed lately, so that followers should forward writes.
  bool NeedsForwarding(Instant now) const { return forward_until_ && now < *forward_until_; }

  // Replaces the known addresses, and begins with the first.
  void Replace(const std::vector<std::string>& addresses);

 private:
  static constexpr std::size_t kKnownMax = 64;
  static constexpr Duration kMissedFor = Seconds(5);
  // Each new try of the leader's address may cost a connect timeout.
  static constexpr Duration kForwardFor = Seconds(30);

  std::vector<std::string> known_;
  std::size_t current_ = 0;
  std::map<std::string, Instant> missed_;
  std::optional<Instant> forward_until_;
  std::uint64_t rounds_ = 0;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_ENDPOINTS_H_
