#include "server/tools/ctl/import_guard.h"

#include <set>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "net/shell/grpc_transport.h"
#include "server/node/base/protection.h"
#include "server/node/rpc/method_table.h"
#include "server/shell/rpc/tls_probe.h"

namespace lockstep::server::ctl {
namespace {

constexpr Duration kMemberStatusTimeout = Seconds(3);

absl::StatusOr<v1::ClientPort> ProbeClientPort(const std::string& address, net::TlsFiles files) {
  files.takes_any_certificate = true;  // a member's own address need not be in its certificate
  const auto tls = rpc::TlsClient::Load(files);
  return tls.ok() ? rpc::ProbeTls(address, **tls, [] { return false; }) : tls.status();
}

// Returns all that any endpoint requires. One that cannot be probed counts as requiring all that it is offered.
v1::Protection StrongestPort(const net::ClientOptions& options) {
  v1::Protection strongest;
  strongest.set_tls(options.tls.enabled);
  if (!options.tls.enabled || options.tls.cert_file.empty()) {
    return strongest;
  }
  bool has_responded = false;
  for (const std::string& address : options.endpoints) {
    if (const absl::StatusOr<v1::ClientPort> port = ProbeClientPort(address, options.tls);
        port.ok()) {
      has_responded = true;
      strongest.MergeFrom(ProtectionOf(*port));
    }
  }
  strongest.set_client_certificates(strongest.client_certificates() || !has_responded);
  return strongest;
}

// Returns what all members require, as far as they respond.
v1::Protection WeakestPort(const ImportGuard::Cluster& cluster) {
  if (!cluster.client->options().tls.enabled) {
    return {};
  }
  std::set<std::string> addresses(cluster.client->options().endpoints.begin(),
                                  cluster.client->options().endpoints.end());
  if (const auto members = cluster.client->Members({.timeout = kMemberStatusTimeout});
      members.done()) {
    for (const v1::Member& member : members.value().members()) {
      addresses.insert(member.client_address());
    }
  }
  std::vector<v1::ClientPort> ports;
  for (const std::string& address : addresses) {
    const absl::StatusOr<v1::ClientPort> probed =
        ProbeClientPort(address, cluster.client->options().tls);
    if (absl::IsFailedPrecondition(probed.status())) {
      return {};  // it listens, but not for TLS
    }
    if (probed.ok()) {
      // Only the member itself knows its other listeners.
      const auto status = cluster.client->Status(address, {.timeout = kMemberStatusTimeout});
      ports.push_back(status.done() && status.value().has_client_port()
                          ? status.value().client_port()
                          : *probed);
    }
  }
  v1::Protection weakest = ports.empty() ? v1::Protection() : ProtectionOf(ports.front());
  for (const v1::ClientPort& port : ports) {
    const v1::Protection its = ProtectionOf(port);
    weakest.set_tls(weakest.tls() && its.tls());
    weakest.set_client_certificates(weakest.client_certificates() && its.client_certificates());
  }
  return weakest;
}

net::Outcome<etcdserverpb::MemberListResponse> MembersOf(const ImportGuard::Cluster& cluster) {
  net::Caller caller(cluster.client->options(), &cluster.client->environment(),
                     net::MakeGrpcTransport(cluster.client->options()));
  net::Caller::Call call(caller, {}, net::Caller::Route::kAnyMember);
  return caller.Invoke<etcdserverpb::MemberListResponse>(
      call, {methods::kMemberList.path, net::Idempotency::kReadOnly},
      etcdserverpb::MemberListRequest());
}

// Makes a call without a login. A method that the cluster lacks fails at once.
template <class Response>
net::Outcome<Response> CallWithoutUser(ImportGuard::Cluster& cluster, std::string_view path,
                                       const google::protobuf::MessageLite& request) {
  if (cluster.anonymous == nullptr) {
    net::ClientOptions options = cluster.client->options();
    options.user = options.password = "";
    cluster.anonymous = std::make_unique<net::Caller>(options, &cluster.client->environment(),
                                                      net::MakeGrpcTransport(options));
  }
  const auto is_final = [](const net::Error& error) {
    return error.cause == net::ErrorCause::kUnimplemented;
  };
  net::Caller::Call call(*cluster.anonymous, {}, net::Caller::Route::kAnyMember);
  return cluster.anonymous->Invoke<Response>(call, {path, net::Idempotency::kReadOnly, is_final},
                                             request);
}

// Returns the error if it does not say whether the cluster has authentication.
template <class Response>
net::Outcome<bool> WasDenied(const net::Outcome<Response>& outcome) {
  if (outcome.Is(net::ErrorCause::kUnauthenticated) ||
      outcome.Is(net::ErrorCause::kPermissionDenied)) {
    return true;
  }
  if (outcome.done() || outcome.Is(net::ErrorCause::kAuthNotEnabled)) {
    return false;
  }
  return *outcome.error();
}

// A read is cheapest, but a certificate may name a user. etcd 3.4 has no AuthStatus, and may log the failed login.
net::Outcome<bool> HasAuthentication(ImportGuard::Cluster& cluster) {
  namespace etcd = etcdserverpb;
  if (const net::TlsFiles& tls = cluster.client->options().tls;
      !tls.enabled || tls.cert_file.empty()) {
    etcd::RangeRequest read;
    read.set_key(std::string(1, '\0'));
    read.set_count_only(true);
    return WasDenied(CallWithoutUser<etcd::RangeResponse>(cluster, methods::kRange.path, read));
  }
  const auto status = CallWithoutUser<etcd::AuthStatusResponse>(cluster, methods::kAuthStatus.path,
                                                                etcd::AuthStatusRequest());
  if (!status.Is(net::ErrorCause::kUnimplemented)) {
    return status.done() ? status.value().enabled() : WasDenied(status);
  }
  etcd::AuthenticateRequest login;
  login.set_name("lockstepctl-import-probe");
  return WasDenied(
      CallWithoutUser<etcd::AuthenticateResponse>(cluster, methods::kAuthenticate.path, login));
}

}  // namespace

net::Outcome<std::string> ImportGuard::FindLacking() {
  if (!required_) {
    v1::Protection required = StrongestPort(source_.client->options());
    if (required.tls()) {
      offered_ = WeakestPort(target_);
      const auto theirs = MembersOf(source_);
      const auto ours = MembersOf(target_);
      if (!theirs.done() || !ours.done()) {
        return *(theirs.done() ? ours : theirs).error();
      }
      required.set_peer_tls(EncryptsPeers(theirs.value()));
      offered_.set_peer_tls(!ExposesPeers(ours.value()));
    }
    required_ = required;
  }
  if (!required_->authentication()) {
    const net::Outcome<bool> theirs = HasAuthentication(source_);
    if (!theirs.done()) {
      return *theirs.error();
    }
    required_->set_authentication(theirs.value());
  }
  if (required_->authentication() && !offered_.authentication()) {
    const net::Outcome<bool> ours = HasAuthentication(target_);
    if (!ours.done()) {
      return *ours.error();
    }
    offered_.set_authentication(ours.value());
  }
  return LackingProtection(*required_, offered_);
}

std::optional<net::Error> ImportGuard::Check() {
  const net::Outcome<std::string> lacking = FindLacking();
  if (!lacking.done() || lacking.value().empty()) {
    return lacking.error();
  }
  return net::InvalidError(absl::StrCat(
      "the source requires ", lacking.value(),
      ", but not every member of this cluster does: secure it first (security.md), or add "
      "--allow-unprotected, if the keys may be exposed"));
}

}  // namespace lockstep::server::ctl
