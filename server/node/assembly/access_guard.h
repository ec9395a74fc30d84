// Wraps all methods of a port, and resolves each call's credentials. The replica checks them with every request. For a
// method that submits no request, the guard has the replica authorize the call first.
//
// While another cluster claims the node's address, only diagnostics are served. While the client port is less protected
// than the source of the data, only methods that reveal and change no keys are.
//
// The guard also sends etcd's clients to another member: those that require a leader (Go's WithRequireLeader()) while
// this member has none, and those whose streams need new entries while its disk is stalled.

#ifndef LOCKSTEP_SERVER_NODE_ASSEMBLY_ACCESS_GUARD_H_
#define LOCKSTEP_SERVER_NODE_ASSEMBLY_ACCESS_GUARD_H_

#include <cstdint>
#include <functional>
#include <optional>

#include "server/node/auth/authenticator.h"
#include "server/node/etcd/call.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/unary_call.h"

namespace lockstep::server {

// Used only on the thread of one event loop. It must outlive the methods.
class AccessGuard {
 public:
  // The arguments must outlive this.
  AccessGuard(const ServiceContext* node, Authenticator* authenticator)
      : node_(*node), authenticator_(*authenticator) {}

  // `run` queues a task for that thread. Only with `checks_leader` can a call require a leader.
  // REQUIRES: each method has a row.
  void GuardClientPort(rpc::Methods* methods, etcd::RunOnPort run, bool checks_leader = false);
  // A caller is a member if it has a verified certificate, or the port has given it a member's credentials. Others need
  // root's token to change the membership or the leader.
  void GuardPeerPort(rpc::Methods* methods);
  // Ends the loop's streams, for a node whose address has been claimed.
  void EndStreams();
  // Ends the loop's streams, for a member that has begun to withhold keys.
  void OnKeysWithheld();
  // Ends the streams that require a leader. Called after a long time without one.
  void OnLeaderLost();
  // While stalled, streams with methods::kNeedsEntries are ended and refused.
  void SetStalled(bool is_stalled);

 private:
  class GuardedStream;

  bool NeedsAuthorization(Access access, const kv::Credentials& credentials) const;
  // Calls `next` on the loop's thread with the replica's reply.
  void Authorize(Access access, kv::Credentials credentials, Instant deadline,
                 std::function<void(const ReplyResult&)> next);
  // Returns a refusal if this member cannot serve the method now.
  std::optional<rpc::Status> CheckAvailable(Api api, const methods::Row& row,
                                            bool lacks_leader) const;
  // Makes the method refuse all calls while this member withholds keys.
  void GuardKeys(Api api, rpc::Method& method);
  void GuardUnary(const methods::Row& row, bool checks_leader, rpc::Method& method);
  void GuardStream(const methods::Row& row, bool checks_leader, rpc::Method& method);

  const ServiceContext& node_;
  Authenticator& authenticator_;
  etcd::RunOnPort run_;
  etcd::OpenStreams<GuardedStream> streams_;
  bool is_stalled_ = false;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ASSEMBLY_ACCESS_GUARD_H_
