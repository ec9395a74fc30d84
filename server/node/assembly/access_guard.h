// Stands before all methods of a port, and gives each call its credentials. The replica checks them with every
// request that it gets. For a method that a member serves without one, the guard asks it first.
//
// While another cluster claims the node's address (server/node/membership/identity.h), it admits only diagnostics.

#ifndef LOCKSTEP_SERVER_NODE_ASSEMBLY_ACCESS_GUARD_H_
#define LOCKSTEP_SERVER_NODE_ASSEMBLY_ACCESS_GUARD_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "server/node/auth/authenticator.h"
#include "server/node/etcd/streams.h"
#include "server/node/rpc/call.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Belongs to the thread of its port, and must outlive the methods.
class AccessGuard {
 public:
  // `node` must outlive this.
  explicit AccessGuard(const ServiceContext* node) : node_(*node), authenticator_(node) {}

  // `run` queues a task for the port's thread.
  void GuardClientPort(rpc::Methods* methods, etcd::RunOnPort run);
  // A caller with a verified certificate is a member. Others need root's token for a change.
  void GuardPeerPort(rpc::Methods* methods);
  // Ends the client port's streams, for a node whose address has been claimed.
  void EndStreams();

 private:
  class Held;
  enum class Need : std::uint8_t;

  static Need NeedOf(std::string_view path);
  bool MustAsk(Need need, const kv::Credentials& credentials) const;
  // Calls `next` on the port's thread with the replica's verdict.
  void Ask(Need need, kv::Credentials credentials, Instant deadline,
           std::function<void(const ReplyResult&)> next);
  // Nullopt unless the node's address is claimed and the method is none of the diagnostics.
  std::optional<rpc::Status> RefusalForClaim(std::string_view path) const;
  void GuardUnary(const std::string& path, rpc::Method& method);
  void GuardStream(const std::string& path, rpc::Method& method);

  const ServiceContext& node_;
  Authenticator authenticator_;
  etcd::RunOnPort run_;
  etcd::OpenStreams<Held> held_;
  std::uint64_t last_held_ = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ASSEMBLY_ACCESS_GUARD_H_
