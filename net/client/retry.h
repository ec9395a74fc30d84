// The client's retry policy: which requests may be sent again, after which errors, and to which member.

#ifndef LOCKSTEP_NET_CLIENT_RETRY_H_
#define LOCKSTEP_NET_CLIENT_RETRY_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/types.h"
#include "net/error.h"

namespace lockstep::net {

// The effect of sending a request more than once.
enum class Idempotency : std::uint8_t {
  kReadOnly,       // a read: its outcome is never unknown
  kDeduplicated,   // a numbered write: the cluster executes it once, and repeats the response
  kIdempotent,     // a second execution changes nothing
  kNotIdempotent,  // must not be sent again once it may have been executed
};

enum class RetryAction : std::uint8_t {
  kFail,            // return the error
  kRetry,           // after a backoff, without changing the endpoint
  kRetryElsewhere,  // at the leader, if the error names it, or at another member
};

// `maybe_done` is true if this attempt or an earlier one may have been executed.
RetryAction ChooseRetryAction(Idempotency idempotency, const Error& error, bool maybe_done);

// Tracks the member addresses that a client knows, and chooses the one to try next.
//
// Not thread-safe.
class Endpoints {
 public:
  explicit Endpoints(std::vector<std::string> addresses) : known_(std::move(addresses)) {}

  // Returns the address to try next, or nullopt if none is known.
  std::optional<std::string> Current() const;

  // Moves on to the next address, if `address` is still the current one.
  void MarkFailed(const std::string& address);
  // Like MarkFailed(), and also ignores redirects to `address` for a while.
  void MarkUnreachable(const std::string& address, Instant now);
  // How often all known members have failed in turn.
  std::uint64_t rounds() const { return rounds_; }

  // Follows a redirect: adds `address` and makes it current. Returns false if it is empty or was recently unreachable,
  // since members may know each other by addresses that this client cannot reach.
  bool Follow(const std::string& address, Instant now);
  // Whether Follow() has failed lately, so that followers should forward writes.
  bool NeedsForwarding(Instant now) const { return forward_until_ && now < *forward_until_; }

  // Replaces the known addresses, and begins with the first.
  void Replace(const std::vector<std::string>& addresses);

 private:
  static constexpr std::size_t kKnownMax = 64;
  static constexpr Duration kUnreachableFor = Seconds(5);
  // Each new try of the leader's address may cost a connect timeout.
  static constexpr Duration kForwardFor = Seconds(30);

  std::vector<std::string> known_;
  std::size_t current_ = 0;
  std::map<std::string, Instant> unreachable_at_;
  std::optional<Instant> forward_until_;
  std::uint64_t rounds_ = 0;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_RETRY_H_
