#include "server/node/membership/address_keeper.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "net/srv.h"
#include "server/node/auth/simple_token.h"
#include "server/node/base/address_matcher.h"
#include "server/node/base/contact.h"
#include "server/node/membership/discovery.h"
#include "server/node/rpc/invoke.h"
#include "server/node/rpc/method_table.h"

namespace lockstep::server {
namespace {

constexpr Duration kTick = Milliseconds(200);
// While clients wait for the correction, and for how long they do once there is a leader.
constexpr Duration kUnlistedTick = Milliseconds(10);
constexpr Duration kUnlistedMax = Seconds(5);
constexpr Duration kDiscoveryIntervalMin = Seconds(2);
constexpr Duration kDiscoveryIntervalMax = Seconds(30);
constexpr Duration kStatusTimeout = Seconds(1);
// A membership change waits for another one that is in flight.
constexpr Duration kUpdateTimeout = Seconds(5);
constexpr Duration kDiscoveryTimeout = Seconds(1);
// The backoff doubles from one tick, so all tries take about six minutes.
constexpr int kTriesMax = 11;
constexpr int kTriesAfterReset = 6;

// The node's own configuration may be outdated too.
std::string NotRespondingError(const std::string& address) {
  return absl::StrCat("this node advertises ", address, ", but does not respond at that address");
}

// Until a leader has written a configuration, the members do not have their IDs in etcd's API.
bool IsNewCluster(const Status& status) {
  return status.membership.index == Index() && status.membership.membership.origin == Origin();
}

bool HasConfiguredPeerAddress(const Settings& settings) {
  return settings.members.contains(settings.node_id) || settings.given.contains("peer") ||
         settings.given.contains("advertise-peer");
}

bool HasConfiguredClientAddress(const Settings& settings) {
  const auto self = settings.members.find(settings.node_id);
  return (self != settings.members.end() && self->second.client) ||
         settings.given.contains("advertise-client");
}

bool IsLoopback(const std::string& address) {
  return absl::StartsWith(address, "127.") || absl::StartsWith(address, "localhost:") ||
         absl::StartsWith(address, "[::1]:");
}

}  // namespace

AddressKeeper::AddressKeeper(const ServiceContext* node, EventLog* log)
    : node_(*node),
      settings_(*node->settings),
      log_(*log),
      discovery_interval_(kDiscoveryIntervalMin),
      next_discovery_(node->Now() + kDiscoveryIntervalMin),
      next_try_(node->Now() + (node->dispatcher->is_listed() ? kTick : Duration())),
      stop_(*node->environment),
      task_(*node->environment, "address-keeper",
            node->dispatcher->is_listed() ? kTick : kUnlistedTick, {&node->directory->changes()},
            [this] { return Poll(); }) {}

Instant AddressKeeper::Poll() {
  if (!is_correct_ && node_.Now() >= next_try_) {
    is_correct_ = CorrectOwnEntry();
    next_try_ =
        node_.Now() + (node_.dispatcher->is_listed() ? kTick * (1 << tries_) : kUnlistedTick);
  }
  Instant next = UpdateAliases() ? Instant::Never() : node_.Now() + kDiscoveryIntervalMin;
  if (DisconnectedPeers().empty()) {
    discovery_interval_ = kDiscoveryIntervalMin;
    next_discovery_ = std::min(next_discovery_, node_.Now() + discovery_interval_);
  } else {
    if (node_.Now() >= next_discovery_) {
      DiscoverMembers();
      discovery_interval_ = std::min(discovery_interval_ * 2, kDiscoveryIntervalMax);
      next_discovery_ = node_.Now() + discovery_interval_;
    }
    next = std::min(next, next_discovery_);
  }
  return is_correct_ ? next : std::min(next, next_try_);
}

// ---- Other members

std::set<NodeId> AddressKeeper::DisconnectedPeers() const {
  std::set<NodeId> nodes;
  for (const PeerLinkStats& link : node_.links()) {
    if (!link.connected) {
      nodes.insert(link.peer);
    }
  }
  return nodes;
}

void AddressKeeper::DiscoverMembers() {
  const auto learn = [this](std::uint64_t node, const std::string& address) {
    if (!address.empty() && DisconnectedPeers().contains({node})) {
      node_.directory->SetDiscovered({node}, address);
    }
  };
  const std::optional<Status> own = node_.dispatcher->GetStatusNow(Milliseconds(500));
  const std::uint64_t origin = own ? own->membership.membership.origin.value : 0;
  for (const Endpoint& endpoint : EndpointsToQuery()) {
    if (stop_.is_set()) {
      return;
    }
    std::optional<v1::StatusResponse> status =
        GetStatus(endpoint.address, endpoint.is_peer ? Port::kPeers : Port::kClients);
    if (!status && !endpoint.is_peer &&
        (settings_.peers_use_tls() || settings_.clients_use_tls())) {
      status = GetStatus(endpoint.address, Port::kPeers);  // `join` accepts either port
    }
    if (!status || ClusterId{status->cluster_id()} != settings_.cluster_id() ||
        (origin != 0 && status->origin() != 0 && status->origin() != origin)) {
      continue;
    }
    learn(status->node_id(), endpoint.is_peer ? endpoint.address : status->own_peer_address());
    for (const v1::Member& member : status->members()) {
      learn(member.node_id(), member.reached_at());
    }
  }
}

std::vector<AddressKeeper::Endpoint> AddressKeeper::EndpointsToQuery() const {
  std::vector<Endpoint> endpoints;
  if (settings_.joins()) {
    for (const Address& address : settings_.join) {
      endpoints.push_back({address.ToString(), false});
    }
    if (!settings_.discovery_srv.empty()) {
      const auto found = node_.peer_transport->LookUp(net::kClientService, settings_.discovery_srv,
                                                      kDiscoveryTimeout);
      for (const std::string& address : found.value_or(std::vector<std::string>())) {
        endpoints.push_back({address, false});
      }
    }
  }
  if (!settings_.joins() || settings_.peers_use_tls()) {
    for (const std::string& address : DiscoveredPeers()) {
      endpoints.push_back({address, true});
    }
  }
  // Connected members may know where the others are.
  for (const PeerLinkStats& link : node_.links()) {
    if (link.connected) {
      endpoints.push_back({link.address, true});
    }
  }
  return endpoints;
}

std::vector<std::string> AddressKeeper::DiscoveredPeers() const {
  return DiscoverPeers(*node_.peer_transport, settings_, kDiscoveryTimeout)
      .value_or(std::vector<std::string>());
}

bool AddressKeeper::UpdateAliases() {
  std::vector<PeerTarget> peers = node_.directory->Peers();
  if (peers == resolved_peers_) {
    return true;
  }
  AddressMatcher matcher(*node_.environment, AddressMatcher::kTimeoutWhileRunning);
  PeerDirectory::Aliases aliases;
  for (const PeerTarget& peer : peers) {
    const std::string& listed = peer.addresses.front();
    for (const std::string& address : peer.addresses) {
      if (address != listed && matcher.IsSame(listed, address)) {
        aliases.emplace(listed, address);
      }
    }
  }
  if (matcher.status().ok()) {
    node_.directory->SetAliases(std::move(aliases));
    resolved_peers_ = std::move(peers);
  }
  return matcher.status().ok();
}

// ---- This node

bool AddressKeeper::CorrectOwnEntry() {
  const std::optional<Status> status = node_.dispatcher->GetStatusNow(Milliseconds(500));
  const raft::Member* listed =
      status ? status->membership.membership.Find(settings_.node_id) : nullptr;
  if (listed == nullptr) {
    return false;
  }
  ServeIfDue(*status, *listed);
  const bool clients_wait = !node_.dispatcher->is_listed();
  // An uncommitted configuration may hold a correction that is about to be truncated.
  if (status->leader == NodeId() || status->membership.index > status->commit_index ||
      (clients_wait && IsNewCluster(*status))) {
    return false;
  }
  // Members that start together compete for one membership change at a time. Losing is no reason to back off.
  if (std::exchange(tried_at_index_, status->membership.index) != status->membership.index) {
    tries_ = 0;
  }
  const Correction correction = FindCorrection(*listed);
  const Field peer("peer", correction.peer.value_or(listed->peer_address));
  const Field client("client", correction.client.value_or(listed->client_address));
  std::string failure = correction.error;
  if (correction.peer || correction.client) {
    if (std::string refusal = Update(*status, correction); !refusal.empty()) {
      if (clients_wait) {
        return false;
      }
      failure = std::move(refusal);
    } else {
      log_.Write(LogLevel::kInfo, "address-updated", {peer, client});
    }
  }
  node_.dispatcher->SetListed(true);
  if (failure.empty() && !correction.pending) {
    return true;
  }
  if (++tries_ < kTriesMax) {
    return false;
  }
  if (settings_.etcd) {
    tries_ = kTriesAfterReset;  // the member is not ready before it is listed, so it never gives up
    log_.Write(LogLevel::kWarning, "address-not-updated", {peer, client, Field("reason", failure)});
    return false;
  }
  if (failure.empty()) {
    return true;  // no peer contradicts the list
  }
  log_.Write(
      LogLevel::kWarning, "address-not-updated",
      {peer, client, Field("reason", failure),
       Field("change", absl::StrCat("lockstepctl member update ", settings_.node_id.value,
                                    " --peer-address HOST:PORT --client-address HOST:PORT"))});
  return true;
}

bool AddressKeeper::MatchesSettings(const raft::Member& listed) const {
  if (settings_.etcd) {
    return listed.client_address ==
           ToText(Contact{settings_.etcd->name, settings_.etcd->client_urls});
  }
  return HasConfiguredPeerAddress(settings_) && HasConfiguredClientAddress(settings_) &&
         listed.peer_address == settings_.advertised_peer_address().ToString() &&
         listed.client_address == settings_.advertised_client_address().ToString();
}

void AddressKeeper::ServeIfDue(const Status& status, const raft::Member& listed) {
  serves_at_ = status.leader == NodeId() ? Instant::Never()
                                         : std::min(serves_at_, node_.Now() + kUnlistedMax);
  // If the entry is not committed yet, the requests follow it in the log.
  if ((MatchesSettings(listed) && !IsNewCluster(status)) || node_.Now() >= serves_at_) {
    node_.dispatcher->SetListed(true);
  }
}

AddressKeeper::Correction AddressKeeper::FindCorrection(const raft::Member& listed) {
  Correction correction;
  if (settings_.etcd) {
    // As in etcd, the flags determine the name and client URLs; only 'member update' changes the peer address.
    if (const std::string contact =
            ToText(Contact{settings_.etcd->name, settings_.etcd->client_urls});
        contact != listed.client_address) {
      correction.client = contact;
    }
    return correction;
  }
  FindPeerAddress(listed.peer_address, &correction);
  FindClientAddress(listed.client_address, correction.peer.value_or(listed.peer_address),
                    &correction);
  return correction;
}

void AddressKeeper::FindPeerAddress(const std::string& listed, Correction* correction) {
  const bool is_configured = HasConfiguredPeerAddress(settings_);
  const std::string own = settings_.advertised_peer_address().ToString();
  if (is_configured && own == listed) {
    return;
  }
  if (is_configured && IsSelf(own, Port::kPeers)) {
    correction->peer = own;
    return;
  }
  // Connected peers know a working address. They try the listed one first.
  const std::set<std::string> reached = ReachedAt();
  if (is_configured) {
    if (reached.count(own) != 0) {
      correction->peer = own;
    } else {
      correction->error = NotRespondingError(own);
    }
    return;
  }
  if (reached.empty() && !node_.links().empty()) {
    correction->pending = true;
    return;
  }
  AddressMatcher matcher(*node_.environment, AddressMatcher::kTimeoutWhileRunning);
  const bool has_moved = !reached.empty() && !reached.contains(listed) &&
                         std::ranges::none_of(reached, [&](const std::string& address) {
                           return matcher.IsSame(address, listed);
                         });
  if (has_moved && !matcher.status().ok()) {
    correction->error = std::string(matcher.status().message());
    return;
  }
  std::string address = has_moved ? *reached.begin() : listed;
  for (const std::string& discovered : DiscoveredPeers()) {
    if (!matcher.IsSame(discovered, address)) {
      continue;
    }
    // The probe fails if this node's certificate lacks the name, or perhaps only this time.
    correction->pending = discovered != address && !IsSelf(discovered, Port::kPeers);
    if (!correction->pending) {
      address = discovered;
      break;
    }
  }
  correction->pending = correction->pending || !matcher.status().ok();
  if (address != listed) {
    correction->peer = address;
  }
}

void AddressKeeper::FindClientAddress(const std::string& listed, const std::string& peer,
                                      Correction* correction) {
  const bool is_configured = HasConfiguredClientAddress(settings_);
  Address own = is_configured ? settings_.advertised_client_address() : settings_.client_address();
  if (!IsDialable(own)) {
    const absl::StatusOr<Address> reached = ParseAddress(peer);
    own.host = reached.ok() ? reached->host : "";
  }
  const std::string address = own.ToString();
  if (address == listed) {
    return;
  }
  if (is_configured) {
    // An address that this node has bound needs no probe, which a separate client CA would refuse.
    if (own == settings_.client_address() || IsSelf(address, Port::kClients)) {
      correction->client = address;
    } else {
      correction->error = NotRespondingError(address);
    }
    return;
  }
  // Clients may not be able to reach the listen address, so keep the listed one while it works.
  const bool hides = IsLoopback(address) && !IsLoopback(listed);
  if (listed.empty() || hides || IsSelf(listed, Port::kClients)) {
    return;
  }
  if (IsSelf(address, Port::kClients)) {
    correction->client = address;
  } else {
    correction->pending = true;  // the probe may have failed only this time
  }
}

std::set<std::string> AddressKeeper::ReachedAt() {
  std::set<std::string> reached;
  for (const PeerLinkStats& link : node_.links()) {
    const std::optional<v1::StatusResponse> status =
        link.connected ? GetStatus(link.address, Port::kPeers) : std::nullopt;
    if (!status) {
      continue;
    }
    for (const v1::Member& member : status->members()) {
      if (NodeId{member.node_id()} == settings_.node_id && !member.reached_at().empty()) {
        reached.insert(member.reached_at());
      }
    }
  }
  return reached;
}

std::string AddressKeeper::Update(const Status& status, const Correction& correction) {
  if (status.leader == settings_.node_id) {
    return UpdateAsLeader({.id = settings_.node_id,
                           .peer_address = correction.peer,
                           .client_address = correction.client});
  }
  v1::UpdateMemberRequest request;
  request.set_node_id(settings_.node_id.value);
  if (correction.peer) {
    request.set_peer_address(*correction.peer);
  }
  if (correction.client) {
    request.set_client_address(*correction.client);
  }
  for (const PeerLinkStats& link : node_.links()) {
    if (link.peer == status.leader && link.connected) {
      net::CallParameters call = NewCall(kUpdateTimeout);
      AddMemberToken(node_, &call);
      const auto response = rpc::Invoke<v1::MembersResponse>(
          *node_.peer_transport, link.address, methods::kNativeUpdateMember.path, request, call);
      return std::string(response.status().message());
    }
  }
  return "the leader cannot be reached";
}

std::string AddressKeeper::UpdateAsLeader(const raft::MemberUpdate& update) {
  const Promise<ReplyResult> result = node_.dispatcher->SubmitAsMember(
      raft::MembershipChange{.add = {}, .standings = {}, .updates = {update}},
      node_.Now() + kUpdateTimeout);
  while (!stop_.is_set()) {
    if (const std::optional<ReplyResult> reply = result.Take(node_.Now() + kTick)) {
      const auto* refusal = std::get_if<Refusal>(&*reply);
      return std::holds_alternative<MembershipChanged>(*reply) ? ""
             : refusal != nullptr && !refusal->text.empty()
                 ? refusal->text
                 : "the node is overloaded or shutting down";
    }
  }
  return "the node is shutting down";
}

// ---- Status requests

bool AddressKeeper::IsSelf(const std::string& address, Port port) {
  const std::optional<v1::StatusResponse> status = GetStatus(address, port);
  return status && ClusterId{status->cluster_id()} == settings_.cluster_id() &&
         NodeId{status->node_id()} == settings_.node_id &&
         Incarnation{status->incarnation()} == node_.incarnation;
}

std::optional<v1::StatusResponse> AddressKeeper::GetStatus(const std::string& address, Port port) {
  if (port == Port::kClients && node_.dispatcher->auth_is_enabled()) {
    return std::nullopt;  // this would send a token to an unverified listener
  }
  auto response =
      rpc::QueryStatus(port == Port::kPeers ? *node_.peer_transport : *node_.client_transport,
                       address, NewCall(kStatusTimeout));
  return response.ok() ? std::optional(*std::move(response)) : std::nullopt;
}

net::CallParameters AddressKeeper::NewCall(Duration timeout) {
  return {.deadline = node_.Now() + timeout, .cancelled = [this] { return stop_.is_set(); }};
}

}  // namespace lockstep::server
