// Decides who may use the peer port. Every call and stream passes here.
//
// A caller is a member if it proves a peer secret (secrets.h), or has a certificate that no client could have. Any other
// is a stranger, which may only:
//   - learn who the members are, from Forming.Look and a reduced Cluster.Status, as a node without data must;
//   - take part in a handover (handover.h);
//   - read the whole status and join, if the client port would let it do so without credentials.
//
// While a member may run an older release, callers without a proof are served as that release serves them.

#ifndef LOCKSTEP_SERVER_SHELL_PEERS_GATE_H_
#define LOCKSTEP_SERVER_SHELL_PEERS_GATE_H_

#include <functional>
#include <string>

#include "core/types.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/service_context.h"
#include "server/shell/peers/secrets.h"

namespace lockstep::server {

// Used on the peer port's thread. It must outlive the methods and streams.
class PeerGate {
 public:
  // `on_appeared` is called for a node that has opened a stream, and is not admitted yet.
  PeerGate(const ServiceContext* node, const PeerSecrets* secrets,
           std::function<void(NodeId)> on_appeared);

  // Wraps the methods. REQUIRES: all are unary.
  void Guard(rpc::Methods* methods) const;

  // Returns a function that says whether the messages of a new Raft stream may be delivered now. The answer changes
  // when a handover or an upgrade has finished. REQUIRES: called within rpc::Method::open.
  std::function<bool()> CheckOf(const rpc::Client& client) const;

 private:
  bool RequiresProof() const;
  // `caller` is as rpc::Call::peer.
  bool IsClientPortOpenTo(const std::string& caller) const;

  const ServiceContext& node_;
  const PeerSecrets& secrets_;
  const std::function<void(NodeId)> on_appeared_;
  const bool shares_client_ca_;  // a peer certificate may be that of a client
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_SHELL_PEERS_GATE_H_
