#include "server/shell/peers/handover.h"

#include <openssl/crypto.h>

#include <algorithm>
#include <cstddef>
#include <filesystem>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/etcd_files/checksums.h"
#include "server/node/rpc/invoke.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server {
namespace {

constexpr Duration kHandoverPause = Milliseconds(5);
constexpr Duration kHandoverTimeout = Seconds(2);
constexpr Duration kHandoverBackoffMin = Milliseconds(100);
constexpr Duration kHandoverBackoffMax = Seconds(5);
constexpr std::size_t kHandoverBytesMax = 64 << 10;

template <class Request, class Serve>
rpc::Method HandoverMethod(Serve serve) {
  rpc::Method method = rpc::Unary<rpc::Call>([serve](std::unique_ptr<rpc::Call> call) {
    Request request;
    if (!request.ParseFromString(call->request)) {
      call->status = {.code = absl::StatusCode::kInvalidArgument, .text = "malformed request"};
    } else if (const auto response = serve(request); response.ok()) {
      call->SetMessage(*response);
    } else {
      call->status = {.code = response.status().code(),
                      .text = std::string(response.status().message())};
    }
    rpc::Call::Return(std::move(call));
  });
  method.message_bytes_max = kHandoverBytesMax;
  return method;
}

}  // namespace

SecretHandover::SecretHandover(const ServiceContext* node, PeerSecrets* secrets)
    : node_(*node), secrets_(*secrets), stored_(secrets->loaded()), changes_(*node->environment) {}

void SecretHandover::AddTo(rpc::Methods* methods) {
  (*methods)[methods::kHandoverAsk.path] =
      HandoverMethod<v1::AskRequest>(std::bind_front(&SecretHandover::ServeAsk, this));
  (*methods)[methods::kHandoverGive.path] =
      HandoverMethod<v1::GiveRequest>(std::bind_front(&SecretHandover::ServeGive, this));
}

void SecretHandover::Start(std::function<void()> on_learned) {
  on_learned_ = std::move(on_learned);
  task_.emplace(*node_.environment, "peer-secrets", kHandoverPause,
                std::vector{&node_.directory->changes(), &changes_}, [this] { return Poll(); });
}

void SecretHandover::Stop() {
  is_stopping_ = true;
  task_.reset();
}

absl::StatusOr<v1::AskResponse> SecretHandover::ServeAsk(const v1::AskRequest& request) {
  const NodeId asker{request.node_id()};
  if (ClusterId{request.cluster_id()} != node_.settings->cluster_id() ||
      (node_.directory->PeerAddressOf(asker).empty() && !node_.settings->members.contains(asker))) {
    return absl::NotFoundError("no such member is known here");
  }
  v1::AskResponse response;
  response.set_is_equal(request.digest() == Sha256::Of(secrets_.ToText()));
  if (!response.is_equal()) {
    const net::MutexLock lock(mutex_);
    askers_[asker] = request.nonce();
    changes_.Notify();
  }
  return response;
}

absl::StatusOr<v1::GiveResponse> SecretHandover::ServeGive(const v1::GiveRequest& request) {
  {
    const net::MutexLock lock(mutex_);
    const auto asked = std::ranges::find_if(requests_, [&request](const auto& each) {
      const std::string& nonce = each.second.nonce;
      return nonce.size() == request.nonce().size() &&
             CRYPTO_memcmp(nonce.data(), request.nonce().data(), nonce.size()) == 0;
    });
    if (asked == requests_.end()) {
      return absl::UnauthenticatedError("this node has not asked for the peer secret");
    }
    asked->second = {.is_settled = true};  // with a new nonce
  }
  Learn(request.secrets());
  v1::GiveResponse response;
  response.set_secrets(secrets_.ToText());
  return response;
}

void SecretHandover::Learn(const std::string& text) {
  if (!secrets_.Merge(text)) {
    return;
  }
  {
    const net::MutexLock lock(mutex_);
    for (auto& [address, request] : requests_) {
      request.is_settled = false;
      request.due = {};
    }
  }
  changes_.Notify();
  on_learned_();
}

Instant SecretHandover::Poll() {
  const std::vector<PeerLinkStats> links = node_.links();
  std::set<std::string> addresses;
  std::set<std::string> candidates;  // a link that is down tries them in turn
  for (const PeerLinkStats& link : links) {
    candidates.insert(link.addresses.begin(), link.addresses.end());
    if (link.streams_opened > 0) {  // else there may be nobody to ask
      addresses.insert(link.address);
    }
  }
  // A node that was added with etcd's API learns the members only from the log.
  if (const auto& etcd = node_.settings->etcd;
      etcd && etcd->joins && links.empty() &&
      node_.directory->cluster_version() < raft::kOldestServedVersion) {
    for (const EtcdModeSettings::Peer& peer : etcd->initial_cluster) {
      addresses.insert(peer.address.ToString());
    }
    addresses.erase(node_.settings->advertised_peer_address().ToString());
  }
  std::map<NodeId, std::string> askers;
  {
    const net::MutexLock lock(mutex_);
    askers.swap(askers_);
    std::erase_if(requests_, [&](const auto& each) {
      return !addresses.contains(each.first) && !candidates.contains(each.first);
    });
  }
  for (const auto& [asker, nonce] : askers) {
    if (const PeerLinkStats* const link = FindLink(links, asker)) {
      Give(link->connected ? std::vector{link->address} : link->addresses, nonce);
    } else if (const auto listed = node_.settings->members.find(asker);
               listed != node_.settings->members.end()) {
      // Only the settings list it. Raft then tells both nodes that they are not of one cluster.
      Give({listed->second.peer.ToString()}, nonce);
    }
  }
  Instant next = Instant::Never();
  for (const std::string& address : addresses) {
    next = std::min(next, Ask(address));
  }
  return std::min(next, Store());
}

Instant SecretHandover::Ask(const std::string& address) {
  v1::AskRequest ask;
  {
    const net::MutexLock lock(mutex_);
    const Request& request = requests_[address];
    if (request.is_settled || node_.Now() < request.due) {
      return request.is_settled ? Instant::Never() : request.due;
    }
    ask.set_nonce(request.nonce);
  }
  ask.set_cluster_id(node_.settings->cluster_id().value);
  ask.set_node_id(node_.settings->node_id.value);
  ask.set_digest(Sha256::Of(secrets_.ToText()));
  const auto response = rpc::Invoke<v1::AskResponse>(*node_.peer_transport, address,
                                                     methods::kHandoverAsk.path, ask, NewCall());
  // After its upgrade, that member asks this one.
  const bool is_older = absl::IsUnimplemented(response.status());
  if (is_older) {
    secrets_.NoteOlderRelease();
    on_learned_();
  }
  const net::MutexLock lock(mutex_);
  Request& request = requests_[address];
  const bool is_equal =
      response.ok() && response->is_equal() && ask.digest() == Sha256::Of(secrets_.ToText());
  request.is_settled = request.is_settled || is_older || is_equal;
  request.backoff = std::clamp(request.backoff * 2, kHandoverBackoffMin, kHandoverBackoffMax);
  request.due = node_.Now() + request.backoff;
  return request.is_settled ? Instant::Never() : request.due;
}

void SecretHandover::Give(const std::vector<std::string>& addresses, const std::string& nonce) {
  v1::GiveRequest give;
  give.set_nonce(nonce);
  give.set_secrets(secrets_.ToText());
  for (const std::string& address : addresses) {
    const auto response = rpc::Invoke<v1::GiveResponse>(
        *node_.peer_transport, address, methods::kHandoverGive.path, give, NewCall());
    if (response.ok()) {
      Learn(response->secrets());
      return;
    }
  }
}

Instant SecretHandover::Store() {
  const std::string text = secrets_.ToText();
  // Until a node has heard from its leader, a missing file records that it has joined without a proof.
  if (text == stored_ || node_.directory->cluster_version() < raft::kOldestServedVersion) {
    return Instant::Never();
  }
  const absl::Status status = ReplaceFile(
      *node_.files, std::filesystem::path(node_.settings->data_dir) / kPeerSecretName, text);
  if (!status.ok()) {
    node_.log->WriteLimited(LogLevel::kWarning, "peer-secret", Seconds(60),
                            "peer-secret-not-stored",
                            {Field("error", std::string(status.message()))});
    return node_.Now() + kHandoverBackoffMax;
  }
  stored_ = text;
  return Instant::Never();
}

net::CallParameters SecretHandover::NewCall() const {
  return {.deadline = node_.Now() + kHandoverTimeout,
          .cancelled = [this] { return is_stopping_.load(); }};
}

}  // namespace lockstep::server
