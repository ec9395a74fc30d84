// Keeps the addresses of members correct when machines move.
//
// While a member is unreachable, it queries the addresses in the settings (`discover`, `join`, `discovery-srv`)
// and the connected members, and records the addresses that they report in the PeerDirectory, from which peers are
// dialed.
//
// Once per process, when there is a leader, it compares the node's own addresses with the member list, and has
// the leader correct the list, as `lockstepctl member update` does. A node corrects only its own entry, so that
// settings that disagree about a third node change nothing. It does so once, so that an operator's later change
// stands until the next start. Clients' requests wait for that (Dispatcher::SetListed()), unless the entry is known to be
// right, or cannot be corrected within some seconds.
//
// A member is listed at the peer address that it is configured to advertise. Without one, it is listed as `discover` or
// the SRV records spell its address.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_ADDRESS_KEEPER_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_ADDRESS_KEEPER_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/raft/membership_change.h"
#include "net/environment.h"
#include "net/proto/cluster.pb.h"
#include "net/transport.h"
#include "server/node/base/event_log.h"
#include "server/node/base/settings.h"
#include "server/node/runtime/polling_task.h"
#include "server/node/runtime/service_context.h"
#include "server/node/runtime/tasks.h"

namespace lockstep::server {

class AddressKeeper {
 public:
  // Both must outlive the keeper, which has a task of its own.
  AddressKeeper(const ServiceContext* node, EventLog* log);
  // Cancels a call in flight.
  ~AddressKeeper() { stop_.Set(); }

  AddressKeeper(const AddressKeeper&) = delete;
  AddressKeeper& operator=(const AddressKeeper&) = delete;

 private:
  // The changes to this node's entry in the member list. Unset fields are already correct.
  struct Correction {
    std::optional<std::string> peer;
    std::optional<std::string> client;
    bool pending =
        false;  // undecided: no peer has reported where it reaches this node, or no probe succeeded
    std::string error;  // why the entry stays unchanged although the settings differ
  };
  // A peer or client address to query for members.
  struct Endpoint {
    std::string address;
    bool is_peer = false;
  };

  // The two ports of a node may have different certificates.
  enum class Port : std::uint8_t { kPeers, kClients };

  // Returns the time of the next call, in case the directory does not change.
  Instant Poll();

  // ---- Other members
  std::set<NodeId> DisconnectedPeers() const;
  void DiscoverMembers();
  std::vector<Endpoint> EndpointsToQuery() const;
  // Returns the result of DiscoverPeers(), or no addresses if it fails.
  std::vector<std::string> DiscoveredPeers() const;
  // Resolves the peers' addresses if they have changed, and sets the directory's aliases. Returns false if that failed.
  bool UpdateAliases();

  // ---- This node
  // Returns true if no further attempt is needed until the next start.
  bool CorrectOwnEntry();
  // Whether the settings alone show that `listed` needs no correction.
  bool MatchesSettings(const raft::Member& listed) const;
  // Lets clients' requests pass if the entry is right, or they have waited long enough.
  void ServeIfDue(const Status& status, const raft::Member& listed);
  Correction FindCorrection(const raft::Member& listed);
  void FindPeerAddress(const std::string& listed, Correction* correction);
  void FindClientAddress(const std::string& listed, const std::string& peer,
                         Correction* correction);
  // Returns the addresses at which the connected members reach this node.
  std::set<std::string> ReachedAt();
  // Asks the leader to apply the correction. Returns an error message, which is empty on success.
  std::string Update(const Status& status, const Correction& correction);
  std::string UpdateAsLeader(const raft::MemberUpdate& update);

  // Whether this node itself responds at `address`.
  bool IsSelf(const std::string& address, Port port);
  std::optional<v1::StatusResponse> GetStatus(const std::string& address, Port port);
  net::CallParameters NewCall(Duration timeout);

  const ServiceContext& node_;
  const Settings& settings_;
  EventLog& log_;

  std::vector<PeerTarget> resolved_peers_;  // as of the last successful UpdateAliases()

  Duration discovery_interval_;
  Instant next_discovery_;

  bool is_correct_ = false;  // this node's entry needs no further try
  Instant next_try_;
  Instant serves_at_ = Instant::Never();  // even if the entry is not corrected by then
  int tries_ = 0;                         // to correct the member list
  Index tried_at_index_;                  // of the configuration at the last try

  StopSignal stop_;
  PollingTask task_;  // declared last, because it uses the other members
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_ADDRESS_KEEPER_H_
