#include "server/node/assembly/access_guard.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "server/node/etcd/errors.h"
#include "server/node/native/call.h"

namespace lockstep::server {
namespace {

constexpr char kClaimed[] =
    "this node belongs to a second cluster at the address of another cluster's member, and does "
    "not serve clients: run 'lockstepctl doctor'";

bool IsDiagnostic(std::string_view path) {
  return path == "/lockstep.v1.Cluster/Status" || path == "/lockstep.v1.Cluster/Members" ||
         path.starts_with("/grpc.health.v1.Health/");
}

}  // namespace

enum class AccessGuard::Need : std::uint8_t {
  kNothing,     // the method is public, or the replica checks its requests
  kKnownToken,  // the replica checks, but cannot wait until a new token is applied
  kUser,
  kRoot,
};

// A method that is not listed requires root.
AccessGuard::Need AccessGuard::NeedOf(std::string_view path) {
  static constexpr std::pair<std::string_view, Need> kPrefixes[] = {
      {"/etcdserverpb.KV/", Need::kNothing},
      {"/lockstep.v1.Kv/", Need::kNothing},
      {"/etcdserverpb.Lease/", Need::kNothing},
      {"/etcdserverpb.Watch/", Need::kKnownToken},
      {"/v3lockpb.Lock/", Need::kNothing},
      {"/v3electionpb.Election/", Need::kNothing},
      {"/grpc.health.v1.Health/", Need::kNothing},
      // These are checked before the password is hashed.
      {"/etcdserverpb.Auth/UserAdd", Need::kRoot},
      {"/etcdserverpb.Auth/UserChangePassword", Need::kRoot},
      {"/etcdserverpb.Auth/", Need::kNothing},
      {"/etcdserverpb.Maintenance/Status", Need::kUser},
      {"/etcdserverpb.Maintenance/Alarm", Need::kUser},
      {"/etcdserverpb.Cluster/MemberList", Need::kUser},
      {"/lockstep.v1.Cluster/Status", Need::kUser},
      {"/lockstep.v1.Cluster/Members", Need::kUser},
  };
  for (const auto& [prefix, need] : kPrefixes) {
    if (path.starts_with(prefix)) {
      return need;
    }
  }
  return Need::kRoot;
}

// Buffers a stream's messages until the replica has authorized the call.
class AccessGuard::GuardedStream final : public rpc::Exchange {
 public:
  GuardedStream(AccessGuard* guard, rpc::Client* client, std::unique_ptr<rpc::Exchange> inner)
      : guard_(*guard), client_(*client), inner_(std::move(inner)), id_(++guard->last_stream_) {
    guard_.streams_.Add(id_, this);
  }
  ~GuardedStream() override { guard_.streams_.Remove(id_); }
  GuardedStream(const GuardedStream&) = delete;
  GuardedStream& operator=(const GuardedStream&) = delete;

  std::uint64_t id() const { return id_; }

  void OnMessage(std::string message) override {
    constexpr std::size_t kBytesMax = 16 << 20;
    if (inner_ == nullptr) {
      return;
    }
    if (is_released_) {
      inner_->OnMessage(std::move(message));
    } else if (bytes_ += sizeof message + message.size(); bytes_ <= kBytesMax) {
      messages_.push_back(std::move(message));
    } else {
      Refuse(etcd::TooManyRequests());
    }
  }
  void OnHalfClosed() override {
    is_half_closed_ = true;
    if (is_released_ && inner_ != nullptr) {
      inner_->OnHalfClosed();
    }
  }
  void OnWritable() override {
    if (inner_ != nullptr) {
      inner_->OnWritable();
    }
  }
  bool takes_more() const override { return inner_ == nullptr || inner_->takes_more(); }

  void Release() {
    is_released_ = true;
    for (std::string& message : std::exchange(messages_, {})) {
      OnMessage(std::move(message));
    }
    if (is_half_closed_) {
      OnHalfClosed();
    }
  }
  void Refuse(const absl::Status& error) {
    inner_.reset();
    client_.Finish(etcd::ToStatus(error));
  }

 private:
  AccessGuard& guard_;
  rpc::Client& client_;
  std::unique_ptr<rpc::Exchange> inner_;  // null once the stream is refused
  const std::uint64_t id_;
  std::vector<std::string> messages_;
  std::size_t bytes_ = 0;
  bool is_half_closed_ = false;
  bool is_released_ = false;
};

// A token is checked even if authentication seems disabled: this member may not have applied AuthEnable yet.
bool AccessGuard::NeedsAuthorization(Need need, const kv::Credentials& credentials) const {
  using Proof = kv::Credentials::Proof;
  return need != Need::kNothing &&
         (credentials.proof == Proof::kToken || credentials.proof == Proof::kJwt ||
          (need != Need::kKnownToken && node_.dispatcher->auth_is_enabled()));
}

void AccessGuard::Authorize(Need need, kv::Credentials credentials, Instant deadline,
                            std::function<void(const ReplyResult&)> next) {
  using Kind = kv::AuthQuery::Kind;
  node_.dispatcher->Submit(
      {.body = Read{.keys = {},
                    .consistency = Consistency::kSerializable,
                    .auth = kv::AuthQuery{need == Need::kRoot ? Kind::kRequireRoot
                                                              : Kind::kRequireUser}},
       .deadline = std::min(deadline, node_.Now() + node_.thresholds.request_timeout),
       .done =
           [this, next = std::move(next)](ReplyResult reply, const ResponseBudget::Hold&) {
             run_([next, reply = std::move(reply)] { next(reply); });
           },
       .waits_for_leader = true,
       .credentials = std::move(credentials)});
}

std::optional<rpc::Status> AccessGuard::RefusalForClaim(std::string_view path) const {
  if (!node_.directory->is_claimed() || IsDiagnostic(path)) {
    return std::nullopt;
  }
  return path.starts_with("/lockstep.")
             ? StatusOf({.kind = net::ErrorKind::kNotLeader, .certain = true, .text = kClaimed})
             : etcd::ToStatus(absl::UnavailableError(kClaimed));
}

void AccessGuard::EndStreams() {
  streams_.ForEach([](GuardedStream& stream) { stream.Refuse(absl::UnavailableError(kClaimed)); });
}

void AccessGuard::GuardUnary(const std::string& path, rpc::Method& method) {
  method.serve = [this, path, need = NeedOf(path), is_native = path.starts_with("/lockstep."),
                  serve = std::move(method.serve)](std::unique_ptr<rpc::Call> call) {
    if (const std::optional<rpc::Status> refusal = RefusalForClaim(path)) {
      return rpc::Refuse(std::move(call), *refusal);
    }
    call->credentials = authenticator_.Resolve(call->metadata);
    if (!NeedsAuthorization(need, call->credentials)) {
      serve(std::move(call));
      return;
    }
    const auto waiting = std::make_shared<std::unique_ptr<rpc::Call>>(std::move(call));
    Authorize(need, (*waiting)->credentials, (*waiting)->deadline,
              [this, is_native, serve, waiting](const ReplyResult& reply) {
                if (const std::optional<net::Error> error =
                        is_native ? ErrorOf(node_, reply) : std::nullopt) {
                  rpc::Refuse(std::move(*waiting), StatusOf(*error));
                } else if (const std::optional<absl::Status> status = etcd::ErrorOf(reply)) {
                  rpc::Refuse(std::move(*waiting), etcd::ToStatus(*status));
                } else {
                  serve(std::move(*waiting));
                }
              });
  };
}

void AccessGuard::GuardStream(const std::string& path, rpc::Method& method) {
  method.open = [this, path, need = NeedOf(path), open = std::move(method.open)](
                    rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
    if (const std::optional<rpc::Status> refusal = RefusalForClaim(path)) {
      client->Finish(*refusal);
      return nullptr;
    }
    client->credentials = [this, metadata = client->Metadata()] {
      return authenticator_.Resolve(metadata);
    };
    std::unique_ptr<rpc::Exchange> inner = open(client);
    kv::Credentials credentials = client->credentials();
    if (inner == nullptr || IsDiagnostic(path)) {
      return inner;
    }
    auto stream = std::make_unique<GuardedStream>(this, client, std::move(inner));
    if (!NeedsAuthorization(need, credentials)) {
      stream->Release();
      return stream;
    }
    Authorize(need, std::move(credentials), Instant::Never(),
              [this, need, id = stream->id()](const ReplyResult& reply) {
                GuardedStream* const open_stream = streams_.Find(id);
                if (open_stream == nullptr) {
                  return;
                }
                // A watch is denied in a response, as its client expects.
                const bool has_verdict = std::holds_alternative<kv::CommandResult>(reply);
                if (const std::optional<absl::Status> error = etcd::ErrorOf(reply);
                    error && !(need == Need::kKnownToken && has_verdict)) {
                  open_stream->Refuse(*error);
                } else {
                  open_stream->Release();
                }
              });
    return stream;
  };
}

void AccessGuard::GuardClientPort(rpc::Methods* methods, etcd::RunOnPort run) {
  run_ = std::move(run);
  for (auto& [path, method] : *methods) {
    if (method.open == nullptr) {
      GuardUnary(path, method);
    } else {
      GuardStream(path, method);
    }
  }
}

void AccessGuard::GuardPeerPort(rpc::Methods* methods) {
  for (auto& [path, method] : *methods) {
    method.serve = [this, path = path,
                    serve = std::move(method.serve)](std::unique_ptr<rpc::Call> call) {
      // A new node must join the cluster that claims this address, not this node's.
      if (const std::optional<rpc::Status> refusal = RefusalForClaim(path);
          refusal && path == "/lockstep.v1.Cluster/JoinCluster") {
        return rpc::Refuse(std::move(call), *refusal);
      }
      call->metadata.common_name = nullptr;
      call->credentials =
          node_.verifies_peers ? kv::Credentials::Member() : authenticator_.Resolve(call->metadata);
      serve(std::move(call));
    };
  }
}

}  // namespace lockstep::server
