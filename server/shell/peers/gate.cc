#include "server/shell/peers/gate.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "net/introduction.h"
#include "server/node/native/cluster_service.h"
#include "server/node/rpc/method_table.h"
#include "server/shell/rpc/socket.h"

namespace lockstep::server {
namespace {

constexpr char kNoProof[] =
    "the caller has not proved the peer secret. To join, copy the file 'peer-secret' from a "
    "member's data directory, and start the node with peer-secret-file (members.md)";

}  // namespace

PeerGate::PeerGate(const ServiceContext* node, const PeerSecrets* secrets,
                   std::function<void(NodeId)> on_appeared)
    : node_(*node),
      secrets_(*secrets),
      on_appeared_(std::move(on_appeared)),
      shares_client_ca_(node->verifies_peers && AcceptsClientsAsPeers(*node)) {}

bool PeerGate::RequiresProof() const {
  return (!node_.verifies_peers || shares_client_ca_) && secrets_.are_required();
}

void PeerGate::Guard(rpc::Methods* methods) const {
  for (auto& [path, method] : *methods) {
    CORE_ASSERT(method.open == nullptr);
    method.serve = [this, path = path,
                    serve = std::move(method.serve)](std::unique_ptr<rpc::Call> call) {
      if (secrets_.Verify(path, call->request, call->metadata.peer_proof)) {
        call->credentials = kv::Credentials::Member();
      } else if (RequiresProof()) {
        const bool is_open = IsClientPortOpenTo(*call->peer);
        if (!methods::RowAt(path).Has(methods::kOpenToStrangers) &&
            !(is_open && path == methods::kNativeJoinCluster.path)) {
          rpc::Refuse(std::move(call),
                      {.code = absl::StatusCode::kUnauthenticated, .text = kNoProof});
          return;
        }
        call->metadata.is_stranger = !is_open;
      }
      serve(std::move(call));
    };
  }
}

std::function<bool()> PeerGate::CheckOf(const rpc::Client& client) const {
  const std::string introduction(client.Header(net::kIntroductionKey));
  std::function<bool()> check = [this, introduction,
                                 proof = std::string(client.Header(net::kPeerProofHeader)),
                                 is_proved = false, tried_with = std::string()]() mutable {
    if (is_proved || !RequiresProof()) {
      return true;
    }
    if (std::string secrets = secrets_.ToText(); secrets != tried_with) {
      tried_with = std::move(secrets);
      is_proved = secrets_.Verify(net::kExchangeMethod, introduction, proof);
    }
    return is_proved;
  };
  const std::optional<net::PeerAddress> caller =
      net::ParseIntroduction(introduction, node_.settings->cluster_id());
  if (caller && !check()) {
    on_appeared_(caller->id);
    // Another cluster's claim stops this node from serving, so it counts only from a caller that could do as much.
    if (IsClientPortOpenTo(client.peer())) {
      node_.directory->AddCaller(caller->address);
    }
  }
  return check;
}

bool PeerGate::IsClientPortOpenTo(const std::string& caller) const {
  const Settings& settings = *node_.settings;
  if (node_.dispatcher->auth_is_enabled()) {
    return false;
  }
  std::vector<Url> urls = settings.client_urls;
  if (urls.empty()) {
    urls.push_back({.is_encrypted = true, .address = settings.client_address()});
  }
  return std::ranges::any_of(urls, [&](const Url& url) {
    return url.socket_path.empty() &&
           (!url.is_encrypted || settings.trusted_ca_file.empty() || shares_client_ca_) &&
           (!IsLoopback(url.address) || rpc::IsLocalPeer(caller));
  });
}

}  // namespace lockstep::server
