#include "server/node/membership/initial_cluster.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "net/proto/cluster.pb.h"
#include "server/node/base/address_matcher.h"
#include "server/node/base/contact.h"
#include "server/node/base/health_rules.h"
#include "server/node/rpc/invoke.h"

namespace lockstep::server {
namespace {

constexpr Duration kLookupInterval = Milliseconds(200);
constexpr Duration kLookupTimeout = Seconds(1);
// A new member may start before the queried member has learned that it was added.
constexpr Duration kAddedWithin = Seconds(10);
constexpr Duration kLookupLogInterval = Seconds(5);

StartFailure WrongFlags(const std::string& text) { return {ExitCode::kUsage, text}; }
StartFailure NotJoined(const std::string& text) { return {ExitCode::kNotJoined, text}; }

std::string OwnPeerAddress(const Settings& settings) { return settings.advertise_peer->ToString(); }

// Returns an error message unless --initial-cluster lists this node with its name and peer address.
std::string ValidateInitialCluster(const Settings& settings) {
  if (!settings.etcd->srv_domain.empty() && !settings.etcd->initial_cluster.empty()) {
    return "";  // DiscoverInitialCluster() has found this node by its address
  }
  const std::string own = OwnPeerAddress(settings);
  for (const EtcdModeSettings::Peer& peer : settings.etcd->initial_cluster) {
    if (peer.name == settings.etcd->name) {
      return peer.address.ToString() == own
                 ? ""
                 : absl::StrCat("--initial-cluster has ", peer.name, " at ",
                                peer.address.ToString(), ", and --initial-advertise-peer-urls has ",
                                own);
    }
  }
  return absl::StrCat("--initial-cluster does not have this member, ", settings.etcd->name);
}

// Finds this node in the member list of a running cluster.
class MemberLookup {
 public:
  MemberLookup(Launcher& launcher, const Settings& settings, net::Transport& transport)
      : launcher_(launcher),
        environment_(launcher.host().environment),
        transport_(transport),
        settings_(settings),
        own_(OwnPeerAddress(settings)),
        log_(launcher.log()) {}

  std::variant<std::monostate, InitialIdentity, StartFailure> Run() {
    log_.Write(LogLevel::kInfo, "joining", {Field("as", own_)});
    std::optional<Instant> unknown_since;
    while (!launcher_.StopRequested()) {
      bool is_unknown = false;
      for (const EtcdModeSettings::Peer& peer : settings_.etcd->initial_cluster) {
        const std::string address = peer.address.ToString();
        if (address == own_) {
          continue;
        }
        const std::optional<v1::StatusResponse> status = GetStatus(address);
        if (!status) {
          continue;
        }
        const v1::Member* const self = FindSelf(*status);
        if (self == nullptr) {
          is_unknown = true;
          last_error_ =
              absl::StrCat("the cluster of ", address, " has no member with the peer URL ", own_,
                           ": add it first, with 'etcdctl member add'");
        } else if (self->incarnation() != 0) {
          return NotJoined(absl::StrCat("member ", self->node_id(), " at ", own_,
                                        " has already been started, but its data is missing: "
                                        "remove the member and add it again"));
        } else {
          return IdentityOf(*status, *self);
        }
      }
      if (!is_unknown) {
        unknown_since.reset();
      } else if (!unknown_since) {
        unknown_since = environment_.Now();
      } else if (environment_.Now() - *unknown_since > kAddedWithin) {
        return NotJoined(last_error_);
      }
      log_.WriteLimited(LogLevel::kWarning, "join-waits", kLookupLogInterval, "join-waits",
                        {Field("reason", last_error_)});
      environment_.Sleep(kLookupInterval);
    }
    return std::monostate();
  }

 private:
  // Returns nullopt if the member does not respond, or does not know the membership yet.
  std::optional<v1::StatusResponse> GetStatus(const std::string& address) {
    const auto status =
        rpc::QueryStatus(transport_, address, {.deadline = environment_.Now() + kLookupTimeout});
    if (!status.ok()) {
      last_error_ = std::string(status.status().message());
      return std::nullopt;
    }
    // A member reports whether others have started only once its own incarnation is listed.
    const v1::Member* const responder = FindMember(*status, status->node_id());
    if (responder == nullptr || responder->incarnation() == 0) {
      last_error_ = absl::StrCat(address, ": its cluster is still bootstrapping");
      return std::nullopt;
    }
    return *status;
  }

  const v1::Member* FindSelf(const v1::StatusResponse& status) const {
    AddressMatcher matcher(environment_, AddressMatcher::kTimeoutAtStart);
    const auto found = absl::c_find_if(status.members(), [&](const v1::Member& member) {
      return matcher.IsSame(member.peer_address(), own_);
    });
    return found == status.members().end() ? nullptr : &*found;
  }

  InitialIdentity IdentityOf(const v1::StatusResponse& status, const v1::Member& self) {
    InitialIdentity identity{
        .cluster = {status.cluster_id()}, .node = {self.node_id()}, .initial_membership = {}};
    // The node learns the members from the log. The origin keeps it from following another cluster's leader.
    identity.initial_membership.origin = {status.origin()};
    log_.Write(LogLevel::kInfo, "joined", {Field("as", identity.node)});
    return identity;
  }

  Launcher& launcher_;
  net::Environment& environment_;
  net::Transport& transport_;
  const Settings& settings_;
  const std::string own_;
  EventLog& log_;
  std::string last_error_;
};

}  // namespace

std::variant<InitialIdentity, StartFailure> IdentityInNewCluster(const Settings& settings) {
  if (const std::string problem = ValidateInitialCluster(settings); !problem.empty()) {
    return WrongFlags(problem);
  }
  std::vector<EtcdModeSettings::Peer> peers = settings.etcd->initial_cluster;
  std::sort(peers.begin(), peers.end(), [](const auto& one, const auto& other) {
    return one.address.ToString() < other.address.ToString();
  });
  InitialIdentity identity;
  // Clusters with different initial members get different IDs, even with equal tokens.
  std::string hashed = settings.cluster_name;
  for (const EtcdModeSettings::Peer& peer : peers) {
    const std::string address = peer.address.ToString();
    if (peer.name.empty()) {
      return WrongFlags(absl::StrCat("--initial-cluster has no name for the member at ", address));
    }
    absl::StrAppend(&hashed, "\n", address);
    if (peer.address == settings.advertise_peer) {
      identity.node = identity.initial_membership.next_id;
    }
    // Each member publishes its client URLs once it runs.
    identity.initial_membership.members[identity.initial_membership.next_id] = {
        .voter = true,
        .peer_address = address,
        .client_address = ToText(Contact{.name = peer.name, .urls = {}})};
    identity.initial_membership.next_id = identity.initial_membership.next_id.Next();
  }
  identity.cluster = ClusterIdFromName(hashed);
  const auto duplicate = absl::c_adjacent_find(
      peers, [](const auto& one, const auto& other) { return one.address == other.address; });
  if (duplicate != peers.end()) {
    return WrongFlags(
        absl::StrCat("--initial-cluster has two members at ", duplicate->address.ToString()));
  }
  return identity;
}

std::variant<std::monostate, InitialIdentity, StartFailure> FindInitialIdentity(
    Launcher& launcher, const Settings& settings) {
  if (!settings.etcd->joins) {
    auto identity = IdentityInNewCluster(settings);
    if (auto* failure = std::get_if<StartFailure>(&identity)) {
      return std::move(*failure);
    }
    return std::get<InitialIdentity>(std::move(identity));
  }
  if (settings.etcd->initial_cluster.size() < 2) {
    return WrongFlags(
        "--initial-cluster: with --initial-cluster-state existing, it must list the other members "
        "too");
  }
  const auto transports = launcher.OpenTransports(settings);
  if (const auto* failure = std::get_if<StartFailure>(&transports)) {
    return *failure;
  }
  return MemberLookup(launcher, settings, *std::get<Transports>(transports).peers).Run();
}

}  // namespace lockstep::server
