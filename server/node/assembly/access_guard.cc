#include "server/node/assembly/access_guard.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "server/node/etcd/errors.h"
#include "server/node/port/call_policy.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server {
namespace {

constexpr char kClaimed[] =
    "this node belongs to a second cluster at the address of another cluster's member, and does "
    "not serve clients: run 'lockstepctl doctor'";

constexpr char kKeysWithheld[] =
    "this member serves no keys, because its client port is less protected than the cluster that "
    "they come from: see 'lockstepctl status'";

rpc::Status KeysWithheld(Api api) {
  return api == Api::kNative ? ToStatus(net::NativeError(Reason::kMemberUnavailable, kKeysWithheld))
                             : ToStatus(absl::UnavailableError(kKeysWithheld));
}

absl::Status DiskStalled() { return etcd::Error(Reason::kDiskStalled, kDiskStalled); }

// Go's client logs in whenever it reopens a stream, so a login must outlast an election as the stream does.
void OutlastElections(const ServiceContext& node, rpc::Method& login) {
  login.serve = [&node, serve = std::move(login.serve)](std::unique_ptr<rpc::Call> call) {
    call->metadata.requires_leader = call->metadata.requires_leader && node.HasLostLeader();
    serve(std::move(call));
  };
}

}  // namespace

// Buffers a stream's messages until the replica has authorized the call, and lets the guard end the stream.
class AccessGuard::GuardedStream final : public rpc::Exchange {
 public:
  GuardedStream(AccessGuard* guard, rpc::Client* client, std::unique_ptr<rpc::Exchange> inner)
      : guard_(*guard),
        client_(*client),
        inner_(std::move(inner)),
        id_(guard->streams_.Add(this)) {}
  ~GuardedStream() override { guard_.streams_.Remove(id_); }
  GuardedStream(const GuardedStream&) = delete;
  GuardedStream& operator=(const GuardedStream&) = delete;

  std::uint64_t id() const { return id_; }

  void OnMessage(std::string message) override {
    constexpr std::size_t kBytesMax = 16 << 20;  // for a transport without flow control
    if (inner_ == nullptr) {
      return;
    }
    if (is_admitted_) {
      inner_->OnMessage(std::move(message));
    } else if (bytes_ += sizeof message + message.size(); bytes_ <= kBytesMax) {
      messages_.push_back(std::move(message));
    } else {
      Refuse(rpc::Resumable("too many requests wait for the check of its token"));
    }
  }
  void OnHalfClosed() override {
    is_half_closed_ = true;
    if (is_admitted_ && inner_ != nullptr) {
      inner_->OnHalfClosed();
    }
  }
  void OnWritable() override {
    if (inner_ != nullptr) {
      inner_->OnWritable();
    }
  }
  bool accepts_messages() const override {
    constexpr std::size_t kPauseBytes = 1 << 20;
    return inner_ == nullptr || (is_admitted_ ? inner_->accepts_messages() : bytes_ < kPauseBytes);
  }
  bool blocks_others() const override { return inner_ != nullptr && inner_->blocks_others(); }

  void Admit() {
    is_admitted_ = true;
    for (std::string& message : std::exchange(messages_, {})) {
      OnMessage(std::move(message));
    }
    if (is_half_closed_) {
      OnHalfClosed();
    }
  }
  void Refuse(const absl::Status& error) {
    inner_.reset();
    client_.Finish(ToStatus(error));
  }

  bool requires_leader = false;
  bool needs_entries = false;  // the stream waits for new log entries

 private:
  AccessGuard& guard_;
  rpc::Client& client_;
  std::unique_ptr<rpc::Exchange> inner_;  // null once the stream is refused
  const std::uint64_t id_;
  std::vector<std::string> messages_;
  std::size_t bytes_ = 0;
  bool is_half_closed_ = false;
  bool is_admitted_ = false;
};

// A token is checked even if authentication seems disabled: this member may not have applied AuthEnable yet. For
// kKnownToken (watches), the check only waits until this member has applied the token.
bool AccessGuard::NeedsAuthorization(Access access, const kv::Credentials& credentials) const {
  using Proof = kv::Credentials::Proof;
  return access != Access::kAny &&
         (credentials.proof == Proof::kToken || credentials.proof == Proof::kJwt ||
          (access != Access::kKnownToken && node_.dispatcher->auth_is_enabled()));
}

void AccessGuard::Authorize(Access access, kv::Credentials credentials, Instant deadline,
                            std::function<void(const ReplyResult&)> next) {
  using Kind = kv::AuthQuery::Kind;
  node_.dispatcher->Submit(
      {.body = Read{.keys = {},
                    .consistency = Consistency::kSerializable,
                    .auth = kv::AuthQuery{access == Access::kRoot ? Kind::kRequireRoot
                                                                  : Kind::kRequireUser}},
       .deadline = std::min(deadline, node_.Now() + node_.thresholds.request_timeout),
       .done = [this, next = std::move(next)](
                   ReplyResult reply,
                   const MemoryHold&) { run_([next, reply = std::move(reply)] { next(reply); }); },
       .waits_for_leader = true,
       .credentials = std::move(credentials)});
}

std::optional<rpc::Status> AccessGuard::CheckAvailable(Api api, const methods::Row& row,
                                                       bool lacks_leader) const {
  if (lacks_leader) {
    return ToStatus(etcd::Error(Reason::kNoLeader));
  }
  if (row.Has(methods::kNeedsEntries) && is_stalled_) {
    return ToStatus(DiskStalled());
  }
  if (!row.Has(methods::kDiagnostic) && node_.directory->is_claimed()) {
    return api == Api::kNative ? ToStatus(net::NativeError(Reason::kMemberUnavailable, kClaimed))
                               : ToStatus(absl::UnavailableError(kClaimed));
  }
  return std::nullopt;
}

void AccessGuard::EndStreams() {
  streams_.ForEach([](GuardedStream& stream) { stream.Refuse(absl::UnavailableError(kClaimed)); });
}

void AccessGuard::OnKeysWithheld() {
  streams_.ForEach(
      [](GuardedStream& stream) { stream.Refuse(absl::UnavailableError(kKeysWithheld)); });
}

void AccessGuard::GuardKeys(Api api, rpc::Method& method) {
  if (method.open == nullptr) {
    method.serve = [this, api, serve = std::move(method.serve)](std::unique_ptr<rpc::Call> call) {
      if (node_.dispatcher->withholds_keys()) {
        rpc::Refuse(std::move(call), KeysWithheld(api));
      } else {
        serve(std::move(call));
      }
    };
    return;
  }
  method.open = [this, api, open = std::move(method.open)](
                    rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
    if (node_.dispatcher->withholds_keys()) {
      client->Finish(KeysWithheld(api));
      return nullptr;
    }
    return open(client);
  };
}

void AccessGuard::OnLeaderLost() {
  streams_.ForEach([this](GuardedStream& stream) {
    if (stream.requires_leader && node_.HasLostLeader()) {
      stream.Refuse(etcd::Error(Reason::kNoLeader));
    }
  });
}

void AccessGuard::SetStalled(bool is_stalled) {
  is_stalled_ = is_stalled;
  streams_.ForEach([is_stalled](GuardedStream& stream) {
    if (is_stalled && stream.needs_entries) {
      stream.Refuse(DiskStalled());
    }
  });
}

void AccessGuard::GuardUnary(const methods::Row& row, bool checks_leader, rpc::Method& method) {
  method.serve = [this, &row, api = ApiOf(row.path), checks_leader, access = row.access,
                  serve = std::move(method.serve)](std::unique_ptr<rpc::Call> call) {
    const bool lacks_leader =
        checks_leader && call->metadata.requires_leader && !node_.dispatcher->has_leader();
    if (const std::optional<rpc::Status> refusal = CheckAvailable(api, row, lacks_leader)) {
      return rpc::Refuse(std::move(call), *refusal);
    }
    call->credentials = authenticator_.Resolve(call->metadata);
    if (!NeedsAuthorization(access, call->credentials)) {
      serve(std::move(call));
      return;
    }
    const auto waiting = std::make_shared<std::unique_ptr<rpc::Call>>(std::move(call));
    Authorize(access, (*waiting)->credentials, (*waiting)->deadline,
              [this, api, serve, waiting](const ReplyResult& reply) {
                if (const std::optional<rpc::Status> error = ErrorOf(reply, api, node_)) {
                  rpc::Refuse(std::move(*waiting), *error);
                } else {
                  serve(std::move(*waiting));
                }
              });
  };
}

void AccessGuard::GuardStream(const methods::Row& row, bool checks_leader, rpc::Method& method) {
  method.open =
      [this, &row, api = ApiOf(row.path), checks_leader, access = row.access,
       open = std::move(method.open)](rpc::Client* client) -> std::unique_ptr<rpc::Exchange> {
    const bool requires_leader = checks_leader && client->Header("hasleader") == "true";
    // Clients reconnect just when a member starts or an election begins, and a refusal closes their watches.
    const bool outlasts_elections = row.Has(methods::kNeedsEntries);
    const bool lacks_leader =
        requires_leader &&
        (outlasts_elections ? node_.HasLostLeader() : !node_.dispatcher->has_leader());
    if (const std::optional<rpc::Status> refusal = CheckAvailable(api, row, lacks_leader)) {
      client->Finish(*refusal);
      return nullptr;
    }
    client->credentials = [this, metadata = client->Metadata()] {
      return authenticator_.Resolve(metadata);
    };
    std::unique_ptr<rpc::Exchange> inner = open(client);
    kv::Credentials credentials = client->credentials();
    if (inner == nullptr || (access == Access::kAny && row.Has(methods::kDiagnostic))) {
      return inner;
    }
    auto stream = std::make_unique<GuardedStream>(this, client, std::move(inner));
    stream->requires_leader = requires_leader;
    stream->needs_entries = row.Has(methods::kNeedsEntries);
    if (!NeedsAuthorization(access, credentials)) {
      stream->Admit();
      return stream;
    }
    Authorize(access, std::move(credentials), Instant::Never(),
              [this, access, id = stream->id()](const ReplyResult& reply) {
                GuardedStream* const open_stream = streams_.Find(id);
                if (open_stream == nullptr) {
                  return;
                }
                // Here, a CommandResult is always a denial. A watch is denied in a response, as its client expects.
                const bool is_denied = std::holds_alternative<kv::CommandResult>(reply);
                if (const std::optional<absl::Status> error = ErrorOf(reply);
                    error && !(access == Access::kKnownToken && is_denied)) {
                  open_stream->Refuse(access == Access::kKnownToken
                                          ? rpc::Resumable(std::string(error->message()))
                                          : *error);
                } else {
                  open_stream->Admit();
                }
              });
    return stream;
  };
}

void AccessGuard::GuardClientPort(rpc::Methods* methods, etcd::RunOnPort run, bool checks_leader) {
  run_ = std::move(run);
  for (auto& [path, method] : *methods) {
    const methods::Row& row = methods::RowAt(path);
    CORE_ASSERT(!row.Has(methods::kPeersOnly));
    method.access = row.access;
    if (method.open == nullptr) {
      GuardUnary(row, checks_leader, method);
      if (&row == &methods::kAuthenticate) {
        OutlastElections(node_, method);
      }
    } else {
      GuardStream(row, checks_leader, method);
    }
    if (!row.Has(methods::kWithoutKeys)) {
      GuardKeys(ApiOf(path), method);
    }
  }
}

void AccessGuard::GuardPeerPort(rpc::Methods* methods) {
  for (auto& [path, method] : *methods) {
    method.serve = [this, path = path,
                    serve = std::move(method.serve)](std::unique_ptr<rpc::Call> call) {
      // A new node must join the cluster that claims this address, not this node's.
      if (const std::optional<rpc::Status> refusal =
              CheckAvailable(Api::kNative, methods::kNativeJoinCluster, /*lacks_leader=*/false);
          refusal && path == methods::kNativeJoinCluster.path) {
        return rpc::Refuse(std::move(call), *refusal);
      }
      call->metadata.common_name = nullptr;
      const bool is_member = node_.verifies_peers || call->credentials == kv::Credentials::Member();
      call->credentials =
          is_member ? kv::Credentials::Member() : authenticator_.Resolve(call->metadata);
      serve(std::move(call));
    };
  }
}

}  // namespace lockstep::server
