// Wraps all methods of a port, and resolves each call's credentials. The replica checks them with every request. For a
// method that submits no request, the guard has the replica authorize the call first.
//
// While another cluster claims the node's address (server/node/membership/identity.h), only diagnostics are served.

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

// Used only on the port's thread. It must outlive the methods.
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
  class GuardedStream;
  enum class Need : std::uint8_t;

  static Need NeedOf(std::string_view path);
  bool NeedsAuthorization(Need need, const kv::Credentials& credentials) const;
  // Calls `next` on the port's thread with the replica's verdict.
  void Authorize(Need need, kv::Credentials credentials, Instant deadline,
                 std::function<void(const ReplyResult&)> next);
  // Returns a refusal if the node's address is claimed and `path` is not a diagnostic method.
  std::optional<rpc::Status> RefusalForClaim(std::string_view path) const;
  void GuardUnary(const std::string& path, rpc::Method& method);
  void GuardStream(const std::string& path, rpc::Method& method);

  const ServiceContext& node_;
  Authenticator authenticator_;
  etcd::RunOnPort run_;
  etcd::OpenStreams<GuardedStream> streams_;
  std::uint64_t last_stream_ = 0;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_ASSEMBLY_ACCESS_GUARD_H_
