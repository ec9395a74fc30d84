// Leader election among clients: a lock whose holder publishes a value. Compatible with etcd's elections.

#ifndef LOCKSTEP_NET_CLIENT_ELECTION_H_
#define LOCKSTEP_NET_CLIENT_ELECTION_H_

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "core/types.h"
#include "net/client.h"
#include "net/client/lock.h"

namespace lockstep::net {

// Thread-safe.
class Election {
 public:
  // `client` must outlive the election.
  Election(Client* client, std::string name) : client_(*client), name_(std::move(name)) {}

  // Waits until this candidate leads. To resign, release the lock.
  Outcome<std::unique_ptr<Lock>> Campaign(std::string value, LockOptions options = {});
  // Publishes a new value. Returns false, and changes nothing, if `leadership` was lost.
  Outcome<bool> Proclaim(const Lock& leadership, const std::string& value,
                         CallOptions options = {});

  // Returns the leader's key and value, or nullopt if there is no candidate.
  Outcome<std::optional<mvccpb::KeyValue>> Leader(CallOptions options = {});
  // Like Leader(), but first waits up to `limit` until the leader or its value differs from `known`.
  Outcome<std::optional<mvccpb::KeyValue>> Observe(const std::optional<mvccpb::KeyValue>& known,
                                                   Duration limit);

 private:
  Client& client_;
  const std::string name_;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_ELECTION_H_
