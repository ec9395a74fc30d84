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
  // `client` must outlive it.
  Election(Client* client, std::string name) : client_(*client), name_(std::move(name)) {}

  // Waits until this candidate leads. To resign, release the lock.
  Outcome<std::unique_ptr<Lock>> Campaign(std::string value, LockOptions options = {});
  // Publishes another value. False: `leadership` was lost, and nothing has changed.
  Outcome<bool> Proclaim(const Lock& leadership, const std::string& value,
                         CallOptions options = {});

  // The leader's key and value; nullopt if there is no candidate.
  Outcome<std::optional<mvccpb::KeyValue>> Leader(CallOptions options = {});
  // As Leader(), once the leader or its value is not `known` any more, or after `limit`.
  Outcome<std::optional<mvccpb::KeyValue>> Observe(const std::optional<mvccpb::KeyValue>& known,
                                                   Duration limit);

 private:
  Client& client_;
  const std::string name_;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_ELECTION_H_
