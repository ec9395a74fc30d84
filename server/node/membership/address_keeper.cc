#include "server/node/membership/address_keeper.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <memory>
#include <utility>
#include <variant>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "net/srv.h"
#include "server/node/base/contact.h"

namespace lockstep::server {
namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

constexpr milliseconds kTick(200);
constexpr milliseconds kLookFirst(2'000);
constexpr milliseconds kLookMax(30'000);
constexpr milliseconds kAnswerWithin(1'000);
// A change of members waits for another one that is under way.
constexpr milliseconds kUpdateWithin(5'000);
constexpr Duration kResolveWithin = Seconds(1);
// With a wait before each that doubles from a tick: some six minutes.
constexpr int kTriesMax = 11;

// What a file says of the node itself may be outdated, too.
std::string NotThere(const std::string& address) {
  return absl::StrCat("this node's settings say that it is reached at ", address,
                      ", and it does not answer there");
}

// Whether only programs of one machine reach each other there.
bool IsLoopback(const std::string& address) {
  return absl::StartsWith(address, "127.") || absl::StartsWith(address, "localhost:") ||
         absl::StartsWith(address, "[::1]:");
}

}  // namespace

AddressKeeper::AddressKeeper(const Settings* settings, const OutgoingTls* tls,
                             Incarnation incarnation, Driver* driver, PeerTransport* transport,
                             PeerDirectory* directory, EventLog* log)
    : settings_(*settings),
      incarnation_(incarnation),
      driver_(*driver),
      transport_(*transport),
      directory_(*directory),
      log_(*log),
      tls_(*tls),
      thread_([this] { Run(); }) {}

AddressKeeper::~AddressKeeper() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    stop_ = true;
  }
  changed_.notify_one();
  thread_.join();
}

bool AddressKeeper::stopping() {
  const std::lock_guard<std::mutex> lock(mutex_);
  return stop_;
}

bool AddressKeeper::Sleep(milliseconds duration) {
  std::unique_lock<std::mutex> lock(mutex_);
  return !changed_.wait_for(lock, duration, [this] { return stop_; });
}

void AddressKeeper::Run() {
  bool is_right = false;
  milliseconds look_wait = kLookFirst;
  Clock::time_point next_look = Clock::now() + look_wait;
  Clock::time_point next_try = Clock::now();
  while (Sleep(is_right ? kLookFirst : kTick)) {
    if (Clock::now() >= next_look) {
      look_wait = LookForMembers() ? kLookFirst : std::min(look_wait * 2, kLookMax);
      next_look = Clock::now() + look_wait;
    }
    if (!is_right && Clock::now() >= next_try) {
      is_right = PutRight();
      next_try = Clock::now() + kTick * (1 << tries_);
    }
  }
}

// ---- Others

bool AddressKeeper::LookForMembers() {
  const auto missing = [this] {
    std::set<NodeId> nodes;
    for (const PeerLinkStats& link : transport_.Stats()) {
      if (!link.connected) {
        nodes.insert(link.peer);
      }
    }
    return nodes;
  };
  const auto learn = [&](std::uint64_t node, const std::string& address) {
    if (!address.empty() && missing().count({node}) != 0) {
      directory_.SetFound({node}, address);
    }
  };
  if (missing().empty()) {
    return true;
  }
  const std::optional<Status> own = driver_.GetStatusNow(Milliseconds(500));
  const std::uint64_t origin = own ? own->membership.membership.origin.value : 0;
  for (const Place& place : PlacesToAsk()) {
    if (stopping()) {
      return true;
    }
    std::optional<v1::StatusResponse> status =
        AskStatus(place.address, place.is_peer ? Port::kPeers : Port::kClients);
    if (!status && !place.is_peer && tls_.peers != tls_.clients) {
      status = AskStatus(place.address, Port::kPeers);  // `join` accepts either port
    }
    if (!status || ClusterId{status->cluster_id()} != settings_.cluster_id() ||
        (origin != 0 && status->origin() != 0 && status->origin() != origin)) {
      continue;
    }
    learn(status->node_id(), place.is_peer ? place.address : status->own_peer_address());
    for (const v1::Member& member : status->members()) {
      learn(member.node_id(), member.reached_at());
    }
  }
  return false;
}

std::vector<AddressKeeper::Place> AddressKeeper::PlacesToAsk() const {
  const bool peers = settings_.forms();
  std::vector<Place> places;
  for (const Address& address : peers ? settings_.discover : settings_.join) {
    places.push_back({address.ToString(), peers});
  }
  const auto discover = [&](bool is_peer) {
    const absl::StatusOr<std::vector<std::string>> found = net::LookUpService(
        is_peer ? net::kPeerService : net::kClientService, settings_.discovery_srv,
        {.server = settings_.dns_server, .timeout = kResolveWithin});
    for (const std::string& address : found.ok() ? *found : std::vector<std::string>()) {
      places.push_back({address, is_peer});
    }
  };
  if (!settings_.discovery_srv.empty()) {
    discover(peers);
    if (!peers && settings_.peers_use_tls()) {
      discover(true);
    }
  }
  if (settings_.etcd) {
    for (const StartedAsEtcd::Peer& peer : settings_.etcd->initial_cluster) {
      places.push_back({peer.address.ToString(), true});
    }
  }
  // Members that are there know others.
  for (const PeerLinkStats& link : transport_.Stats()) {
    if (link.connected) {
      places.push_back({link.address, true});
    }
  }
  return places;
}

// ---- This node

bool AddressKeeper::PutRight() {
  const std::optional<Status> status = driver_.GetStatusNow(Milliseconds(500));
  const raft::Member* listed =
      status ? status->membership.membership.Find(settings_.node_id) : nullptr;
  if (listed == nullptr || status->leader == NodeId()) {
    return false;
  }
  const Correction correction = FindCorrection(*listed);
  const Field peer("peer", correction.peer.value_or(listed->peer_address));
  const Field client("client", correction.client.value_or(listed->client_address));
  std::string failure = correction.doubt;
  if (correction.peer || correction.client) {
    if (std::string refusal = Update(*status, correction); !refusal.empty()) {
      failure = std::move(refusal);
    } else {
      log_.Write(LogLevel::kInfo, "address-updated", {peer, client});
    }
  }
  if (failure.empty() && !correction.pending) {
    return true;
  }
  if (++tries_ < kTriesMax) {
    return false;
  }
  if (failure.empty()) {
    return true;  // nobody contradicts the list
  }
  log_.Write(
      LogLevel::kWarning, "address-not-updated",
      {peer, client, Field("reason", failure),
       Field("change", absl::StrCat("lockstepctl member update ", settings_.node_id.value,
                                    " --peer-address HOST:PORT --client-address HOST:PORT"))});
  return true;
}

AddressKeeper::Correction AddressKeeper::FindCorrection(const raft::Member& listed) {
  Correction correction;
  if (settings_.etcd) {
    // What its flags say counts, as with etcd; where members reach it is changed by 'member update'.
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
  const bool says_it = settings_.members.count(settings_.node_id) != 0 ||
                       settings_.given.count("peer") != 0 ||
                       settings_.given.count("advertise-peer") != 0;
  const std::string own = settings_.advertised_peer_address().ToString();
  if (says_it && own == listed) {
    return;
  }
  if (says_it && IsSelf(own, Port::kPeers)) {
    correction->peer = own;
    return;
  }
  // Those who reach it know where. They try the list first.
  const std::set<std::string> reached = ReachedAt();
  if (says_it) {
    if (reached.count(own) != 0) {
      correction->peer = own;
    } else {
      correction->doubt = NotThere(own);
    }
  } else if (reached.empty()) {
    correction->pending = !transport_.Stats().empty();
  } else if (reached.count(listed) == 0) {
    correction->peer = *reached.begin();
  }
}

void AddressKeeper::FindClientAddress(const std::string& listed, const std::string& peer,
                                      Correction* correction) {
  const auto self = settings_.members.find(settings_.node_id);
  const bool says_it = (self != settings_.members.end() && self->second.client) ||
                       settings_.given.count("advertise-client") != 0;
  Address own = says_it ? settings_.advertised_client_address() : settings_.client_address();
  if (!IsDialable(own)) {
    const absl::StatusOr<Address> reached = ParseAddress(peer);
    own.host = reached.ok() ? reached->host : "";
  }
  const std::string address = own.ToString();
  if (address == listed) {
    return;
  }
  if (says_it) {
    // An address that this node has bound needs no probe, which a separate client CA would refuse.
    if (own == settings_.client_address() || IsSelf(address, Port::kClients)) {
      correction->client = address;
    } else {
      correction->doubt = NotThere(address);
    }
    return;
  }
  // Where it listens need not be where clients reach it: what the list says counts while it works.
  const bool hides = IsLoopback(address) && !IsLoopback(listed);
  if (!listed.empty() && !hides && !IsSelf(listed, Port::kClients) &&
      IsSelf(address, Port::kClients)) {
    correction->client = address;
  }
}

std::set<std::string> AddressKeeper::ReachedAt() {
  std::set<std::string> reached;
  for (const PeerLinkStats& link : transport_.Stats()) {
    const std::optional<v1::StatusResponse> status =
        link.connected ? AskStatus(link.address, Port::kPeers) : std::nullopt;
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
  for (const PeerLinkStats& link : transport_.Stats()) {
    if (link.peer == status.leader && link.connected) {
      const auto response =
          rpc::Invoke<v1::MembersResponse>(link.address, "/lockstep.v1.Cluster/UpdateMember",
                                           request, OptionsFor(Port::kPeers, kUpdateWithin));
      return std::string(response.status().message());
    }
  }
  return "the leader cannot be reached";
}

std::string AddressKeeper::UpdateAsLeader(const raft::MemberUpdate& update) {
  const auto done = std::make_shared<std::promise<std::string>>();
  std::future<std::string> failure = done->get_future();
  driver_.Submit(raft::MembershipChange{.add = {}, .standings = {}, .updates = {update}},
                 Driver::Now() + Milliseconds(kUpdateWithin.count()),
                 [done](const ReplyResult& reply, AnswerBytes::Hold) {
                   const auto* refusal = std::get_if<Refusal>(&reply);
                   done->set_value(std::holds_alternative<MembershipChanged>(reply) ? ""
                                   : refusal != nullptr                             ? refusal->text
                                                        : "the node is busy or stops");
                 });
  while (failure.wait_for(kTick) != std::future_status::ready) {
    if (stopping()) {
      return "the node stops";
    }
  }
  return failure.get();
}

// ---- Asking

bool AddressKeeper::IsSelf(const std::string& address, Port port) {
  const std::optional<v1::StatusResponse> status = AskStatus(address, port);
  return status && ClusterId{status->cluster_id()} == settings_.cluster_id() &&
         NodeId{status->node_id()} == settings_.node_id &&
         Incarnation{status->incarnation()} == incarnation_;
}

std::optional<v1::StatusResponse> AddressKeeper::AskStatus(const std::string& address, Port port) {
  auto response = rpc::Invoke<v1::StatusResponse>(
      address, "/lockstep.v1.Cluster/Status", v1::StatusRequest(), OptionsFor(port, kAnswerWithin));
  return response.ok() ? std::optional(*std::move(response)) : std::nullopt;
}

rpc::InvokeOptions AddressKeeper::OptionsFor(Port port, milliseconds timeout) {
  return {.timeout = Milliseconds(timeout.count()),
          .tls = (port == Port::kPeers ? tls_.peers : tls_.clients).get(),
          .cancelled = [this] { return stopping(); }};
}

}  // namespace lockstep::server
