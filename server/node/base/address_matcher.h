// Decides whether two peer addresses belong to the same member. Every decision about identity compares them here.

#ifndef LOCKSTEP_SERVER_NODE_BASE_ADDRESS_MATCHER_H_
#define LOCKSTEP_SERVER_NODE_BASE_ADDRESS_MATCHER_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "core/types.h"
#include "net/environment.h"
#include "server/node/base/address.h"

namespace lockstep::server {

// Use one matcher for each decision: it resolves each host once, so its results are consistent. Its functions may block
// on DNS.
class AddressMatcher {
 public:
  // A start waits for a second name server. A running node has the timeout of its other calls, so that it can stop.
  static constexpr Duration kTimeoutAtStart = Seconds(15);
  static constexpr Duration kTimeoutWhileRunning = Seconds(1);

  // `timeout` limits all lookups together.
  AddressMatcher(net::Environment& environment, Duration timeout)
      : environment_(environment), time_left_(timeout) {}

  // Whether the ports are equal, and the hosts are equal, a name and one of its IP addresses, or a name with and without
  // its search domain. Other names differ even if they share an IP address: members may be behind one proxy that routes
  // by name, and a stale record of one pod may have the address of another.
  bool IsSame(const std::string& one, const std::string& other);

  // Like IsSame(), but accepts any two names that share an IP address. etcd compares its own flags in this way.
  bool ResolveAlike(const Address& one, const Address& other);

  // Not OK if a lookup has failed temporarily. A result of false may then be wrong.
  const absl::Status& status() const { return status_; }

 private:
  const std::vector<std::string>& Resolve(const std::string& host);

  net::Environment& environment_;
  Duration time_left_;
  std::map<std::string, std::vector<std::string>> resolved_;
  absl::Status status_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_BASE_ADDRESS_MATCHER_H_
