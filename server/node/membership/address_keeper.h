// Keeps the addresses of members right when machines move.
//
// While a member cannot be reached, it asks where the settings say that members are (`discover`,
// `join`, `discovery-srv`), and those that are connected. It tells the directory who has answered,
// and whom they reach where.
//
// Once in the life of a node, when there is a leader, it compares where the node is reached with
// what the cluster's list says, and has the leader put that right, as `lockstepctl member update`
// does. Only a node's own word about itself counts, so that settings that disagree about a third
// node change nothing; and it is given once, so that what an operator changes later stands until
// the next start.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_ADDRESS_KEEPER_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_ADDRESS_KEEPER_H_

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "core/raft/membership_change.h"
#include "net/proto/cluster.pb.h"
#include "server/node/base/settings.h"
#include "server/node/runtime/peer_directory.h"
#include "server/shell/driver/driver.h"
#include "server/node/base/event_log.h"
#include "server/shell/peers/transport.h"
#include "server/shell/rpc/certificates.h"
#include "server/shell/rpc/client_connection.h"

namespace lockstep::server {

class AddressKeeper {
 public:
  // All must outlive the keeper, which has a thread of its own.
  AddressKeeper(const Settings* settings, const OutgoingTls* tls, Incarnation incarnation,
                Driver* driver, PeerTransport* transport, PeerDirectory* directory, EventLog* log);
  // Ends a call that is under way.
  ~AddressKeeper();

  AddressKeeper(const AddressKeeper&) = delete;
  AddressKeeper& operator=(const AddressKeeper&) = delete;

 private:
  // What the list is to say of this node; what is not set is right as it is.
  struct Correction {
    std::optional<std::string> peer;
    std::optional<std::string> client;
    bool pending = false;  // nobody has said yet where this node is reached
    std::string doubt;     // why the list stays as it is although the settings say something else
  };
  // Where to ask for members: at a peer address, or at one for clients.
  struct Place {
    std::string address;
    bool is_peer = false;
  };

  // Which one of a node's ports an address is of: they may have different certificates.
  enum class Port : std::uint8_t { kPeers, kClients };

  void Run();
  // False if the keeper is to end.
  bool Sleep(std::chrono::milliseconds duration);
  bool stopping();

  // ---- Others
  // True if all members are connected.
  bool LookForMembers();
  std::vector<Place> PlacesToAsk() const;

  // ---- This node
  // True if there is nothing more to do in this life.
  bool PutRight();
  Correction FindCorrection(const raft::Member& listed);
  void FindPeerAddress(const std::string& listed, Correction* correction);
  void FindClientAddress(const std::string& listed, const std::string& peer,
                         Correction* correction);
  // At which addresses the other members that are connected to this node reach it.
  std::set<std::string> ReachedAt();
  // Empty if the leader has done it, else why not.
  std::string Update(const Status& status, const Correction& correction);
  std::string UpdateAsLeader(const raft::MemberUpdate& update);

  // Whether this node itself answers at `address`.
  bool IsSelf(const std::string& address, Port port);
  std::optional<v1::StatusResponse> AskStatus(const std::string& address, Port port);
  rpc::InvokeOptions OptionsFor(Port port, std::chrono::milliseconds timeout);

  const Settings& settings_;
  const Incarnation incarnation_;
  Driver& driver_;
  PeerTransport& transport_;
  PeerDirectory& directory_;
  EventLog& log_;
  const OutgoingTls& tls_;

  int tries_ = 0;  // of the thread, to have the list put right

  std::mutex mutex_;
  std::condition_variable changed_;
  bool stop_ = false;  // guarded by mutex_
  std::thread thread_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_ADDRESS_KEEPER_H_
