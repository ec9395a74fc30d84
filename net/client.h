// The C++ client of a cluster: finds a member that works, retries what was lost, and executes each
// write exactly once. Watches, leases, locks and elections are built on it, in net/client/.
//
// Writes carry (session, sequence), and a repeated one the same: whichever node executed it, and
// however many of its replies were lost, it had its effect once. The session opens itself with the
// first write. Reads are linearizable unless asked for otherwise.
//
// Every call ends by its deadline, with one of three outcomes that are never mixed up: done,
// certainly not done, unknown.
//
// All functions block and are thread-safe; calls of several threads share one session and run at
// the same time, up to ClientOptions::calls_in_flight_max. No function may be called from a gRPC
// callback.

#ifndef LOCKSTEP_NET_CLIENT_H_
#define LOCKSTEP_NET_CLIENT_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "core/kv/codec.h"
#include "core/kv/types.h"
#include "core/request_limits.h"
#include "core/types.h"
#include "net/environment.h"
#include "net/error.h"
#include "net/proto/cluster.pb.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/proto/inspect.pb.h"
#include "net/proto/kv.pb.h"
#include "net/proto/limits.pb.h"
#include "net/srv.h"
#include "net/tls.h"

namespace lockstep::net {

class Caller;
class SessionWriter;
class StreamingTransport;

// The longest request that a client sends: none that is longer fits a cluster's log. What a cluster
// accepts is less (lockstep::Limits).
inline constexpr std::uint64_t kRequestBytesMax = kv::kCommandBytesMax;

// How long ~Client() tries to give its session back.
inline constexpr Duration kCloseSessionTimeout = Milliseconds(500);

struct ClientOptions {
  // Client addresses ("host:port") of some members, at least one. Others are learnt from answers.
  std::vector<std::string> endpoints;
  // Or a domain whose SRV records name them (net/srv.h); `endpoints` must then be empty. It is
  // looked up by the first call, and again when none of the nodes that are known has helped, at
  // most once a second: members may have moved.
  std::string discovery_srv;
  DnsOptions dns;
  // How connections to the nodes are encrypted, if they are.
  TlsFiles tls;
  // Of a call as a whole, with all its attempts.
  Duration call_timeout = Milliseconds(10'000);
  // Of one attempt, after which another node is asked. Within a call, it doubles each time that it
  // expires.
  Duration attempt_timeout = Milliseconds(2'000);
  // How long a call waits for a connection to one node before it asks another. The handshake itself
  // goes on for at least five seconds.
  Duration connect_timeout = Milliseconds(1'000);
  // Between attempts: doubles from min to max, less a random part of up to a half.
  Duration backoff_min = Milliseconds(20);
  Duration backoff_max = Milliseconds(500);
  // How long the cluster remembers this client's replies after its last write, unless the client
  // ends in order.
  Duration session_time_to_live = Seconds(300);
  // For the people who list the cluster's sessions: the program's name, UTF-8, at most 100 bytes.
  std::string name;
  // Further calls wait for their turn, within their deadline.
  std::uint64_t calls_in_flight_max = 64;
  // A connection with calls in flight is pinged at this interval, and closed if no response comes
  // within the timeout. etcd closes connections that ping more often than every five seconds.
  Duration keepalive_interval = Seconds(6);
  Duration keepalive_timeout = Seconds(4);
  // The client logs in whenever it needs a token. An empty user sends none: a certificate may name the user.
  std::string user = {};
  std::string password = {};
};

// Of a read. Any member serves each of them.
struct ReadOptions {
  Consistency consistency = Consistency::kLinearizable;
  Duration max_age{};  // of kBoundedStaleness, at least a millisecond then; else 0
};

// Of a put.
struct PutOptions {
  bool without_previous = false;  // PutReply::previous may stay empty, which costs less
};

struct CallOptions {
  std::optional<Duration> timeout = {};  // instead of ClientOptions::call_timeout
  // If set, polled at least every 50 ms. True ends the call with kClosed. It must not call the client.
  std::function<bool()> cancelled = nullptr;
};

struct TxnOptions {
  // A second execution changes nothing, so that it is retried also on a server without sessions.
  bool idempotent = false;
};

// The size of pages adapts to the size of the keys and values.
struct PageOptions {
  std::int64_t first_page_keys = 100;
  std::uint64_t page_bytes = 1 << 20;  // approximately
};
struct PagesRead {
  std::int64_t revision = 0;  // of all pages
  std::int64_t keys = 0;      // how many were read
  std::int64_t count = 0;     // all keys of the range, whatever the request's limit and filters
  bool more = false;          // the request's limit has left keys out
};

// It certainly had no effect, and will have none.
struct NotDone {
  ErrorKind kind = ErrorKind::kUnreachable;
  std::string reason;
  ErrorCause cause = ErrorCause::kUnspecified;
};
// It may have had its effect, or may yet have it, once.
struct Unknown {
  ErrorKind kind = ErrorKind::kUnknown;
  std::string reason;
  ErrorCause cause = ErrorCause::kUnspecified;
};

template <class T>
class Outcome {
 public:
  Outcome(T value) : state_(std::move(value)) {}              // NOLINT: the natural conversion
  Outcome(NotDone not_done) : state_(std::move(not_done)) {}  // NOLINT
  Outcome(Unknown unknown) : state_(std::move(unknown)) {}    // NOLINT
  // Not done if the error is certain, else unknown.
  Outcome(const Error& error) : state_(Unknown{error.kind, error.text, error.cause}) {  // NOLINT
    if (error.certain) {
      state_ = NotDone{error.kind, error.text, error.cause};
    }
  }

  bool done() const { return std::holds_alternative<T>(state_); }
  // REQUIRES: done().
  const T& value() const { return std::get<T>(state_); }
  T& value() { return std::get<T>(state_); }
  // Null unless that is the outcome.
  const NotDone* not_done() const { return std::get_if<NotDone>(&state_); }
  const Unknown* unknown() const { return std::get_if<Unknown>(&state_); }
  // Either of the two; nullopt if done().
  std::optional<Error> error() const {
    if (const NotDone* const why = not_done()) {
      return Error{.kind = why->kind, .certain = true, .text = why->reason, .cause = why->cause};
    }
    if (const Unknown* const why = unknown()) {
      return Error{.kind = why->kind, .certain = false, .text = why->reason, .cause = why->cause};
    }
    return std::nullopt;
  }
  // Whether it has failed for this cause.
  bool Is(ErrorCause cause) const {
    const std::optional<Error> why = error();
    return why && why->cause == cause;
  }

 private:
  std::variant<T, NotDone, Unknown> state_;
};

// The revision is the store's: after a write, as of a read, which shows the data of that revision.
struct GetReply {
  Revision revision;
  std::vector<std::optional<kv::KeyValue>> keys;  // in the order asked
};
struct PutReply {
  Revision revision;
  std::optional<kv::KeyValue> previous;
};
struct DeleteReply {
  Revision revision;
  std::optional<kv::KeyValue> previous;  // what was deleted
};
// Of PutIfAbsent and CompareAndSet.
struct ConditionalReply {
  Revision revision;
  bool succeeded = false;
  std::optional<kv::KeyValue> current;  // what is there instead, if it did not succeed
};

// Of Apply and Query.
struct MachineReply {
  Revision revision;
  std::string response;
};

class Client {
 public:
  // Checks the options; connections are made by the first call. InvalidArgument names the option.
  static absl::StatusOr<std::unique_ptr<Client>> Connect(ClientOptions options);
  // The same on another clock and network (net/transport.h). `environment` must outlive the client.
  // The options for TLS, keepalives and the name server are the transport's concern.
  static absl::StatusOr<std::unique_ptr<Client>> Create(
      ClientOptions options, Environment* environment,
      std::shared_ptr<StreamingTransport> transport);

  // Calls Shutdown().
  ~Client();

  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  // ---- Single keys

  // Reads one or several keys as of one moment. A read has no effect, so it is never unknown.
  Outcome<GetReply> Get(const std::string& key, CallOptions options = {}, ReadOptions read = {});
  Outcome<GetReply> Get(const std::vector<std::string>& keys, CallOptions options = {},
                        ReadOptions read = {});

  Outcome<PutReply> Put(const std::string& key, const std::string& value, CallOptions options = {},
                        PutOptions put = {});
  Outcome<DeleteReply> Delete(const std::string& key, CallOptions options = {});
  Outcome<ConditionalReply> PutIfAbsent(const std::string& key, const std::string& value,
                                        CallOptions options = {});
  // `expected` nullopt: the key must be absent.
  Outcome<ConditionalReply> CompareAndSet(const std::string& key,
                                          const std::optional<std::string>& expected,
                                          const std::string& value, CallOptions options = {});
  // Gets, puts and deletes of single keys, on conditions of single keys. A transaction with a range, a
  // lease, `keeps_value`, `keeps_lease` or a nested transaction is not done (kInvalid): Txn() takes those.
  Outcome<kv::TransactionResult> Transact(const kv::Transaction& transaction,
                                          CallOptions options = {});

  // ---- A state machine that was built into the nodes (docs/develop/library.md), by its name
  //
  // If it throws an exception, the outcome is not done (kInvalid).

  // Executes a command exactly once.
  Outcome<MachineReply> Apply(const std::string& machine, const std::string& command,
                              CallOptions options = {});
  Outcome<MachineReply> Query(const std::string& machine, const std::string& query,
                              CallOptions options = {}, ReadOptions read = {});

  // ---- Ranges and transactions, in the messages of etcd's API (net/proto/etcd/rpc.proto)
  //
  // These and the leases also work with etcd and with Lockstep 0.2, which have no sessions for them.
  // There, a write that may have been executed is not retried: its outcome is unknown.

  Outcome<etcdserverpb::RangeResponse> Range(const etcdserverpb::RangeRequest& request,
                                             CallOptions options = {});
  // Reads a range of any size: `take` gets it page by page, all at one revision. If it returns false,
  // the outcome is kClosed. `options` apply to each page. A range that is not sorted by key is one page.
  // Pages aim at PageOptions::page_bytes, but are requested by key count. Where large values follow small ones, a page
  // may be as large as the server allows, at most 2 GiB. A page refused as too large is retried with fewer keys.
  Outcome<PagesRead> RangePages(
      etcdserverpb::RangeRequest request,
      const std::function<bool(const etcdserverpb::RangeResponse& page)>& take,
      CallOptions options = {}, PageOptions pages = {});
  Outcome<etcdserverpb::PutResponse> Put(const etcdserverpb::PutRequest& request,
                                         CallOptions options = {});
  Outcome<etcdserverpb::DeleteRangeResponse> DeleteRange(
      const etcdserverpb::DeleteRangeRequest& request, CallOptions options = {});
  Outcome<etcdserverpb::TxnResponse> Txn(const etcdserverpb::TxnRequest& request,
                                         CallOptions options = {}, TxnOptions txn = {});
  // Also done, with an empty response, if a retry finds the revision compacted.
  Outcome<etcdserverpb::CompactionResponse> Compact(const etcdserverpb::CompactionRequest& request,
                                                    CallOptions options = {});

  // ---- Leases. LeaseKeeper (net/client/lease_keeper.h) renews one in the background.

  // Also done if a retry finds that the lease exists. Without an ID the client draws one, and the
  // outcome is never unknown: a lease whose ID nobody learns just expires.
  Outcome<etcdserverpb::LeaseGrantResponse> LeaseGrant(etcdserverpb::LeaseGrantRequest request,
                                                       CallOptions options = {});
  // Also done, with an empty response, if a retry finds the lease gone.
  Outcome<etcdserverpb::LeaseRevokeResponse> LeaseRevoke(std::int64_t lease,
                                                         CallOptions options = {});
  Outcome<etcdserverpb::LeaseTimeToLiveResponse> LeaseTimeToLive(
      const etcdserverpb::LeaseTimeToLiveRequest& request, CallOptions options = {});
  Outcome<etcdserverpb::LeaseLeasesResponse> LeaseLeases(CallOptions options = {});
  // Renews each lease once, and returns their TTLs in seconds, in the same order; 0: it is gone. Does
  // not count towards calls_in_flight_max.
  Outcome<std::vector<std::int64_t>> LeaseKeepAlive(const std::vector<std::int64_t>& leases,
                                                    CallOptions options = {});

  // ---- Users and roles (docs/reference/auth.md)
  //
  // A change that may have been made is not sent again, unless a second one changes nothing.

  Outcome<etcdserverpb::AuthEnableResponse> AuthEnable(CallOptions options = {});
  Outcome<etcdserverpb::AuthDisableResponse> AuthDisable(CallOptions options = {});
  Outcome<etcdserverpb::AuthStatusResponse> AuthStatus(CallOptions options = {});
  // Without a password, the user can only show a certificate.
  Outcome<etcdserverpb::AuthUserAddResponse> UserAdd(const std::string& user,
                                                     const std::optional<std::string>& password,
                                                     CallOptions options = {});
  Outcome<etcdserverpb::AuthUserDeleteResponse> UserDelete(const std::string& user,
                                                           CallOptions options = {});
  Outcome<etcdserverpb::AuthUserChangePasswordResponse> UserChangePassword(
      const std::string& user, const std::string& password, CallOptions options = {});
  Outcome<etcdserverpb::AuthUserGrantRoleResponse> UserGrantRole(const std::string& user,
                                                                 const std::string& role,
                                                                 CallOptions options = {});
  Outcome<etcdserverpb::AuthUserRevokeRoleResponse> UserRevokeRole(const std::string& user,
                                                                   const std::string& role,
                                                                   CallOptions options = {});
  Outcome<etcdserverpb::AuthUserGetResponse> UserGet(const std::string& user,
                                                     CallOptions options = {});
  Outcome<etcdserverpb::AuthUserListResponse> UserList(CallOptions options = {});
  Outcome<etcdserverpb::AuthRoleAddResponse> RoleAdd(const std::string& role,
                                                     CallOptions options = {});
  Outcome<etcdserverpb::AuthRoleDeleteResponse> RoleDelete(const std::string& role,
                                                           CallOptions options = {});
  Outcome<etcdserverpb::AuthRoleGrantPermissionResponse> RoleGrantPermission(
      const std::string& role, const authpb::Permission& permission, CallOptions options = {});
  Outcome<etcdserverpb::AuthRoleRevokePermissionResponse> RoleRevokePermission(
      const std::string& role, const kv::KeyRange& keys, CallOptions options = {});
  Outcome<etcdserverpb::AuthRoleGetResponse> RoleGet(const std::string& role,
                                                     CallOptions options = {});
  Outcome<etcdserverpb::AuthRoleListResponse> RoleList(CallOptions options = {});

  // The limits of users (net/proto/limits.proto). An empty `user` stands for all that have limits. With an `endpoint`,
  // that member responds from its own state.
  Outcome<v1::SetLimitsResponse> SetLimits(const v1::SetLimitsRequest& request,
                                           CallOptions options = {});
  Outcome<v1::GetLimitsResponse> GetLimits(const std::string& user,
                                           const std::string& endpoint = {},
                                           CallOptions options = {});

  // ---- Administration

  // Passes one member's snapshot, a file in etcd's format, to `take` piece by piece. If it returns
  // false, the outcome is kClosed. The timeout is for reaching a member; the transfer has none and is
  // not retried. Returns the size in bytes. A member that may lack acknowledged writes refuses, unless
  // `allows_stale` is set.
  Outcome<std::uint64_t> Snapshot(const std::function<bool(std::string_view piece)>& take,
                                  CallOptions options = {}, bool allows_stale = false);

  // Raises the store's revision to `at_least` if it is lower, and compacts all history before
  // `at_least`. No key changes. Idempotent. Returns the store's revision. A cluster that cannot do it
  // fails at once, with kNotReady or the cause kUnimplemented.
  Outcome<Revision> AdvanceRevision(Revision at_least, CallOptions options = {});

  // All sessions of the cluster, and how many there can be.
  Outcome<v1::SessionsResponse> Sessions(CallOptions options = {});
  // Ends the session of some client, which is told so with its next write: it opens another, and
  // what it was about to repeat is unknown. Returns whether there was such a session.
  Outcome<bool> CloseSession(SessionId session, CallOptions options = {});

  // The members, as some node knows them.
  Outcome<v1::MembersResponse> Members(CallOptions options = {});

  // Changes of the membership. What certainly was not done and may be done later (ErrorKind's
  // kNotReady among others) is tried again until the time is over. The one that may have been done
  // is not sent again, but for JoinCluster, which may be repeated.
  Outcome<v1::JoinClusterResponse> JoinCluster(const v1::JoinClusterRequest& request,
                                               CallOptions options = {});
  Outcome<v1::MembersResponse> LeaveCluster(NodeId node, CallOptions options = {});
  Outcome<v1::MembersResponse> Promote(NodeId learner, CallOptions options = {});
  Outcome<v1::MembersResponse> Demote(NodeId voter, CallOptions options = {});
  Outcome<v1::MembersResponse> Replace(NodeId leaving, NodeId learner, CallOptions options = {});
  Outcome<v1::MembersResponse> UpdateMember(const v1::UpdateMemberRequest& request,
                                            CallOptions options = {});
  // To the best voter for it if `target` is 0. Returns who leads now, likely.
  Outcome<NodeId> TransferLeadership(NodeId target, CallOptions options = {});

  // What the node at `endpoint` says of itself. Asks no other, and once only.
  Outcome<v1::StatusResponse> Status(const std::string& endpoint, CallOptions options = {});
  // Like Status(), for the methods of net/proto/inspect.proto.
  Outcome<v1::UsageResponse> Usage(const std::string& endpoint, const v1::UsageRequest& request,
                                   CallOptions options = {});
  Outcome<v1::ActivityResponse> Activity(const std::string& endpoint, CallOptions options = {});
  Outcome<v1::DiagnosticsResponse> Diagnostics(const std::string& endpoint,
                                               CallOptions options = {});

  // Cancels running calls, which end as kClosed (unknown, if they may have been sent), and refuses
  // later ones.
  void Close();
  // As Close(), and waits for the calls that are still running. Then it closes its session, if the node
  // that it asked last responds within kCloseSessionTimeout.
  void Shutdown();

  const ClientOptions& options() const;
  // Has the clock of all deadlines.
  Environment& environment() const;

 private:
  friend class Watcher;

  explicit Client(std::unique_ptr<Caller> caller);

  const std::unique_ptr<Caller> caller_;
  const std::unique_ptr<SessionWriter> writer_;
};

}  // namespace lockstep::net

#endif  // LOCKSTEP_NET_CLIENT_H_
