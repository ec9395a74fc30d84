#include "server/tools/ctl/etcd_client.h"

#include <grpcpp/client_context.h>
#include <grpcpp/support/status.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <string_view>
#include <thread>
#include <utility>
#include <variant>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "core/kv/types.h"
#include "net/endpoints.h"
#include "net/grpc/call_status.h"
#include "net/proto/etcd/election.grpc.pb.h"
#include "net/proto/etcd/lock.grpc.pb.h"
#include "net/proto/etcd/rpc.grpc.pb.h"
#include "net/proto/kv.grpc.pb.h"
#include "net/status.h"

namespace lockstep::server::ctl {
namespace {

using Clock = std::chrono::steady_clock;
using net::ErrorKind;
using net::Repeated;

constexpr Duration kConnectTimeout = Milliseconds(500);
constexpr std::chrono::milliseconds kAskAgain(50);  // whether to give up
constexpr std::chrono::milliseconds kPauseMin(20);
constexpr std::chrono::milliseconds kPauseMax(500);
// Leases in one stream that wait for an answer.
constexpr std::size_t kRenewalsMax = 1000;

struct Meaning {
  std::string_view text;  // what the server's begins with, after "etcdserver: "
  ErrorKind kind;
  bool certain;
};

// The texts say more than the codes, which etcd gives to many things.
constexpr Meaning kMeanings[] = {
    {"no leader", ErrorKind::kNotLeader, true},
    {"leader changed", ErrorKind::kNotLeader, true},
    {"not capable", ErrorKind::kNotReady, true},
    {"rpc not supported for learner", ErrorKind::kNotReady, true},
    {"invalid auth token", ErrorKind::kNotReady, true},
    {"revision of auth store is old", ErrorKind::kNotReady, true},
    {"mvcc: database space exceeded", ErrorKind::kNoSpace, true},
    {"too many requests", ErrorKind::kOverloaded, true},
    {"server stopped", ErrorKind::kUnknown, false},
    {"request timed out", ErrorKind::kUnknown, false},
};

// Those that our own API has, too, and says in words of its own.
std::optional<kv::CommandError> CommandErrorOf(std::string_view text) {
  if (text == "mvcc: required revision has been compacted") return kv::CommandError::kCompacted;
  if (text == "mvcc: required revision is a future revision") {
    return kv::CommandError::kFutureRevision;
  }
  if (text == "requested lease not found") return kv::CommandError::kLeaseNotFound;
  if (text == "lease already exists") return kv::CommandError::kLeaseExists;
  if (text == "key not found") return kv::CommandError::kKeyNotFound;
  return std::nullopt;
}

// Whether a status of this code says that the request was looked at and refused.
bool IsRefusal(grpc::StatusCode code) {
  switch (code) {
    case grpc::StatusCode::INVALID_ARGUMENT:
    case grpc::StatusCode::NOT_FOUND:
    case grpc::StatusCode::ALREADY_EXISTS:
    case grpc::StatusCode::PERMISSION_DENIED:
    case grpc::StatusCode::UNAUTHENTICATED:
    case grpc::StatusCode::RESOURCE_EXHAUSTED:
    case grpc::StatusCode::FAILED_PRECONDITION:
    case grpc::StatusCode::OUT_OF_RANGE:
      return true;
    default:
      return false;
  }
}

// Makes a call whose end `start` reports, and cancels it once `give_up` says so.
grpc::Status CallPatiently(grpc::ClientContext* context, const EtcdClient::GiveUp& give_up,
                           const std::function<void(std::function<void(grpc::Status)>)>& start) {
  std::mutex mutex;
  std::condition_variable changed;
  std::optional<grpc::Status> ended;
  start([&](grpc::Status status) {
    const std::lock_guard<std::mutex> lock(mutex);
    ended = std::move(status);
    changed.notify_one();
  });
  std::unique_lock<std::mutex> lock(mutex);
  while (!changed.wait_for(lock, kAskAgain, [&ended] { return ended.has_value(); })) {
    if (give_up()) {
      lock.unlock();  // the call may complete on this thread
      context->TryCancel();
      lock.lock();
    }
  }
  return *ended;
}

}  // namespace

net::Error ErrorOfEtcd(const grpc::Status& status) {
  const std::string& whole = status.error_message();
  const std::string text(absl::StripPrefix(whole, "etcdserver: "));
  if (const std::optional<kv::CommandError> error = CommandErrorOf(text)) {
    return net::FromCommandError(*error);
  }
  if (text.size() < whole.size()) {
    for (const Meaning& meaning : kMeanings) {
      if (absl::StartsWith(text, absl::string_view(meaning.text.data(), meaning.text.size()))) {
        return {.kind = meaning.kind, .certain = meaning.certain, .text = text};
      }
    }
  }
  const grpc::StatusCode code = status.error_code();
  if (code == grpc::StatusCode::UNIMPLEMENTED) {
    return {.kind = ErrorKind::kUnreachable,
            .certain = true,
            .text =
                "nobody serves etcd's API there: it is not the port for clients, or the node "
                "runs an earlier release"};
  }
  if (IsRefusal(code)) {
    return {.kind = ErrorKind::kInvalid, .certain = true, .text = text};
  }
  return {.kind = code == grpc::StatusCode::DEADLINE_EXCEEDED ? ErrorKind::kDeadline
                                                              : ErrorKind::kUnknown,
          .certain = false,
          .text = text};
}

void RequireLeader(grpc::ClientContext* context) { context->AddMetadata("hasleader", "true"); }

class EtcdClient::Impl {
 public:
  explicit Impl(EtcdClientOptions options)
      : options_(std::move(options)),
        endpoints_(options_.endpoints, options_.tls, net::Endpoints::kPingsOfAnyServer) {}

  template <class Response>
  using Call = std::function<grpc::Status(const Member& member, grpc::ClientContext* context,
                                          Response* response)>;
  template <class Response>
  using Wait = std::function<void(const Member& member, grpc::ClientContext* context,
                                  Response* response, std::function<void(grpc::Status)> ended)>;

  template <class Response>
  net::Outcome<Response> Ask(Repeated repeated, const Call<Response>& call) {
    Response response;
    const std::optional<Failure> failure = Repeat(
        repeated, options_.timeout, [] { return false; },
        [&](const Member& member, grpc::ClientContext* context) {
          response = Response();
          return call(member, context, &response);
        });
    return failure ? As<Response>(*failure) : net::Outcome<Response>(std::move(response));
  }

  // For a call that is answered when it is the caller's turn.
  template <class Response>
  net::Outcome<Response> AwaitTurn(const GiveUp& give_up, const Wait<Response>& wait) {
    Response response;
    const std::optional<Failure> failure =
        Repeat(Repeated::kActsAgain, std::nullopt, give_up,
               [&](const Member& member, grpc::ClientContext* context) {
                 RequireLeader(context);
                 const grpc::Status status =
                     CallPatiently(context, give_up, [&](std::function<void(grpc::Status)> ended) {
                       wait(member, context, &response, std::move(ended));
                     });
                 if (status.ok() || ErrorOfEtcd(status).kind == ErrorKind::kInvalid) {
                   return status;
                 }
                 // Even "no leader" may come after the key was created, so the call is never repeated.
                 return grpc::Status(grpc::StatusCode::UNKNOWN,
                                     absl::StrCat(member.address, ": ", status.error_message()));
               });
    return failure ? As<Response>(*failure) : net::Outcome<Response>(std::move(response));
  }

  std::optional<Member> Connected();
  void Follow(const std::string& address) { endpoints_.Follow(address); }
  void Leave(const Member& member) { endpoints_.Leave(*endpoints_.At(member.address)); }
  std::optional<net::Error> Introduce(const Member& member, grpc::ClientContext* context);

 private:
  using Failure = std::variant<net::NotDone, net::Unknown>;
  using Send = std::function<grpc::Status(const Member& member, grpc::ClientContext* context)>;

  template <class Response>
  static net::Outcome<Response> As(const Failure& failure) {
    return std::visit([](const auto& why) { return net::Outcome<Response>(why); }, failure);
  }

  // Sends until there is an answer (nullopt) or the outcome is another one. One attempt takes at most
  // half of the time if it may be repeated.
  std::optional<Failure> Repeat(Repeated repeated, std::optional<Duration> timeout,
                                const GiveUp& give_up, const Send& send);

  const EtcdClientOptions options_;
  net::Endpoints endpoints_;
  std::mutex mutex_;
  std::string token_;  // guarded by mutex_; empty: to be asked for
};

std::optional<EtcdClient::Member> EtcdClient::Impl::Connected() {
  const std::shared_ptr<net::Endpoints::Node> node = endpoints_.Current();
  if (net::Endpoints::Connect(*node, std::min(kConnectTimeout, options_.timeout),
                              [] { return false; })) {
    return Member{node->address, node->channel};
  }
  endpoints_.Miss(*node);
  return std::nullopt;
}

std::optional<net::Error> EtcdClient::Impl::Introduce(const Member& member,
                                                      grpc::ClientContext* context) {
  if (options_.user.empty()) {
    return std::nullopt;
  }
  const std::lock_guard<std::mutex> lock(mutex_);
  if (token_.empty()) {
    grpc::ClientContext asking;
    asking.set_deadline(std::chrono::system_clock::now() +
                        std::chrono::nanoseconds(options_.timeout.ns));
    pb::AuthenticateRequest request;
    request.set_name(options_.user);
    request.set_password(options_.password);
    pb::AuthenticateResponse response;
    const grpc::Status status =
        pb::Auth::NewStub(member.channel)->Authenticate(&asking, request, &response);
    if (!status.ok()) {
      net::Error error = ErrorOfEtcd(status);
      error.certain = true;  // of what was to follow
      return error;
    }
    token_ = response.token();
  }
  context->AddMetadata("token", token_);
  return std::nullopt;
}

std::optional<EtcdClient::Impl::Failure> EtcdClient::Impl::Repeat(Repeated repeated,
                                                                  std::optional<Duration> timeout,
                                                                  const GiveUp& give_up,
                                                                  const Send& send) {
  const auto deadline = Clock::now() + std::chrono::nanoseconds(timeout.value_or(Duration()).ns);
  std::string last_error;
  bool maybe_done = false;
  const auto end = [&](const net::Error& error) -> Failure {
    if (maybe_done) {
      return net::Unknown{error.kind, error.text};
    }
    return net::NotDone{error.kind, error.text};
  };
  for (auto pause = kPauseMin;; pause = std::min(pause * 2, kPauseMax)) {
    if (give_up()) {
      return end({.kind = ErrorKind::kClosed, .text = "interrupted"});
    }
    const std::chrono::nanoseconds left = deadline - Clock::now();
    if (timeout && left.count() <= 0) {
      return end({.kind = ErrorKind::kDeadline,
                  .text = absl::StrCat("the time was over (last: ", last_error, ")")});
    }
    const std::string address = endpoints_.Current()->address;
    std::optional<net::Error> error;
    if (const std::optional<Member> connected = Connected(); !connected) {
      error = {.kind = ErrorKind::kUnreachable, .certain = true, .text = "no connection"};
    } else {
      grpc::ClientContext context;
      if (timeout) {
        const std::chrono::nanoseconds half(timeout->ns / 2);
        context.set_deadline(std::chrono::system_clock::now() +
                             (repeated == Repeated::kActsAgain ? left : std::min(left, half)));
      }
      error = Introduce(*connected, &context);
      if (!error) {
        const grpc::Status status = send(*connected, &context);
        if (status.ok()) {
          return std::nullopt;
        }
        error = ErrorOfEtcd(status);
      }
      if (error->kind == ErrorKind::kNotReady) {
        const std::lock_guard<std::mutex> lock(mutex_);
        token_.clear();
      }
      Leave(*connected);
    }
    last_error =
        absl::StrCat(address, ": ", std::string(net::Name(error->kind)), ": ", error->text);
    maybe_done = maybe_done || (repeated != Repeated::kHasNoEffect && !error->certain);
    if (error->kind == ErrorKind::kNoSpace ||
        net::AfterError(repeated, *error, maybe_done) == net::Next::kEnd) {
      return end(*error);
    }
    std::this_thread::sleep_for(pause);
  }
}

EtcdClient::EtcdClient(EtcdClientOptions options)
    : impl_(std::make_unique<Impl>(std::move(options))) {}

EtcdClient::~EtcdClient() = default;

std::optional<EtcdClient::Member> EtcdClient::Connected() { return impl_->Connected(); }

void EtcdClient::Leave(const Member& member) { impl_->Leave(member); }

std::optional<net::Error> EtcdClient::Introduce(const Member& member,
                                                grpc::ClientContext* context) {
  return impl_->Introduce(member, context);
}

net::Outcome<pb::RangeResponse> EtcdClient::Range(const pb::RangeRequest& request) {
  return impl_->Ask<pb::RangeResponse>(
      Repeated::kHasNoEffect, [&](auto& member, auto* context, auto* got) {
        return pb::KV::NewStub(member.channel)->Range(context, request, got);
      });
}

net::Outcome<pb::PutResponse> EtcdClient::Put(const pb::PutRequest& request) {
  return impl_->Ask<pb::PutResponse>(
      Repeated::kActsAgain, [&](auto& member, auto* context, auto* got) {
        return pb::KV::NewStub(member.channel)->Put(context, request, got);
      });
}

net::Outcome<pb::DeleteRangeResponse> EtcdClient::DeleteRange(
    const pb::DeleteRangeRequest& request) {
  return impl_->Ask<pb::DeleteRangeResponse>(
      Repeated::kActsAgain, [&](auto& member, auto* context, auto* got) {
        return pb::KV::NewStub(member.channel)->DeleteRange(context, request, got);
      });
}

net::Outcome<pb::TxnResponse> EtcdClient::Txn(const pb::TxnRequest& request, Repeated repeated) {
  return impl_->Ask<pb::TxnResponse>(repeated, [&](auto& member, auto* context, auto* got) {
    return pb::KV::NewStub(member.channel)->Txn(context, request, got);
  });
}

net::Outcome<pb::CompactionResponse> EtcdClient::Compact(const pb::CompactionRequest& request) {
  return impl_->Ask<pb::CompactionResponse>(
      Repeated::kActsAgain, [&](auto& member, auto* context, auto* got) {
        return pb::KV::NewStub(member.channel)->Compact(context, request, got);
      });
}

net::Outcome<bool> EtcdClient::AdvanceRevision(std::int64_t at_least) {
  v1::AdvanceRevisionRequest request;
  request.set_revision(static_cast<std::uint64_t>(at_least));
  return impl_->Ask<bool>(Repeated::kChangesNothing, [&](auto& member, auto* context, bool* done) {
    v1::AdvanceRevisionResponse response;
    const grpc::Status status =
        v1::Kv::NewStub(member.channel)->AdvanceRevision(context, request, &response);
    *done = status.ok();
    if (status.ok() || status.error_code() == grpc::StatusCode::UNIMPLEMENTED) {
      return grpc::Status::OK;
    }
    const net::Error error = net::ErrorOf(net::CallStatusOf(status, *context));
    if (error.kind == ErrorKind::kNotReady) {
      return grpc::Status::OK;  // the cluster version is too low
    }
    if (!error.leader_address.empty()) {
      impl_->Follow(error.leader_address);
    }
    return error.kind == ErrorKind::kInvalid
               ? status
               : grpc::Status(grpc::StatusCode::UNAVAILABLE, error.text);
  });
}

net::Outcome<pb::LeaseGrantResponse> EtcdClient::LeaseGrant(const pb::LeaseGrantRequest& request) {
  // One that was granted and not heard of ends by itself, if the server chose its id.
  const Repeated repeated = request.id() == 0 ? Repeated::kHasNoEffect : Repeated::kChangesNothing;
  net::Outcome<pb::LeaseGrantResponse> outcome =
      impl_->Ask<pb::LeaseGrantResponse>(repeated, [&](auto& member, auto* context, auto* got) {
        return pb::Lease::NewStub(member.channel)->LeaseGrant(context, request, got);
      });
  if (outcome.unknown() != nullptr && outcome.unknown()->kind == ErrorKind::kInvalid) {
    pb::LeaseGrantResponse granted;  // it exists: by the attempt that was not heard of
    granted.set_id(request.id());
    granted.set_ttl(request.ttl());
    return granted;
  }
  return outcome;
}

net::Outcome<pb::LeaseRevokeResponse> EtcdClient::LeaseRevoke(std::int64_t lease) {
  pb::LeaseRevokeRequest request;
  request.set_id(lease);
  net::Outcome<pb::LeaseRevokeResponse> outcome = impl_->Ask<pb::LeaseRevokeResponse>(
      Repeated::kChangesNothing, [&](auto& member, auto* context, auto* got) {
        return pb::Lease::NewStub(member.channel)->LeaseRevoke(context, request, got);
      });
  if (outcome.unknown() != nullptr && outcome.unknown()->kind == ErrorKind::kInvalid) {
    return pb::LeaseRevokeResponse();  // it is gone: by the attempt that was not heard of
  }
  return outcome;
}

net::Outcome<pb::LeaseTimeToLiveResponse> EtcdClient::LeaseTimeToLive(
    const pb::LeaseTimeToLiveRequest& request) {
  return impl_->Ask<pb::LeaseTimeToLiveResponse>(
      Repeated::kHasNoEffect, [&](auto& member, auto* context, auto* got) {
        return pb::Lease::NewStub(member.channel)->LeaseTimeToLive(context, request, got);
      });
}

net::Outcome<pb::LeaseLeasesResponse> EtcdClient::LeaseLeases() {
  return impl_->Ask<pb::LeaseLeasesResponse>(
      Repeated::kHasNoEffect, [&](auto& member, auto* context, auto* got) {
        return pb::Lease::NewStub(member.channel)->LeaseLeases(context, {}, got);
      });
}

net::Outcome<std::vector<std::int64_t>> EtcdClient::LeaseKeepAlive(
    const std::vector<std::int64_t>& leases) {
  using Left = std::vector<std::int64_t>;
  if (leases.empty()) {
    return Left();
  }
  return impl_->Ask<Left>(Repeated::kHasNoEffect, [&](auto& member, auto* context, Left* left) {
    RequireLeader(context);
    const auto stream = pb::Lease::NewStub(member.channel)->LeaseKeepAlive(context);
    pb::LeaseKeepAliveRequest request;
    pb::LeaseKeepAliveResponse response;
    for (bool open = true; open && left->size() < leases.size();) {
      const std::size_t end = std::min(left->size() + kRenewalsMax, leases.size());
      for (std::size_t i = left->size(); open && i < end; ++i) {
        request.set_id(leases[i]);
        open = stream->Write(request);
      }
      while (open && left->size() < end && (open = stream->Read(&response))) {
        left->push_back(response.ttl());
      }
    }
    const bool has_all = left->size() == leases.size();
    if (has_all) {
      context->TryCancel();
    }
    const grpc::Status status = stream->Finish();
    return has_all       ? grpc::Status::OK
           : status.ok() ? grpc::Status(grpc::StatusCode::UNAVAILABLE, "it has not answered")
                         : status;
  });
}

net::Outcome<v3lockpb::LockResponse> EtcdClient::Lock(const v3lockpb::LockRequest& request,
                                                      const GiveUp& give_up) {
  return impl_->AwaitTurn<v3lockpb::LockResponse>(
      give_up, [&](auto& member, auto* context, auto* response, auto ended) {
        v3lockpb::Lock::NewStub(member.channel)->async()->Lock(context, &request, response, ended);
      });
}

net::Outcome<v3electionpb::CampaignResponse> EtcdClient::Campaign(
    const v3electionpb::CampaignRequest& request, const GiveUp& give_up) {
  return impl_->AwaitTurn<v3electionpb::CampaignResponse>(
      give_up, [&](auto& member, auto* context, auto* response, auto ended) {
        v3electionpb::Election::NewStub(member.channel)
            ->async()
            ->Campaign(context, &request, response, ended);
      });
}

}  // namespace lockstep::server::ctl
