#include "server/node/membership/place.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/proto/cluster.pb.h"
#include "server/node/base/contact.h"
#include "server/shell/rpc/certificates.h"
#include "server/shell/rpc/client_connection.h"

namespace lockstep::server {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kAskEvery(200);
constexpr Duration kAnswerWithin = Seconds(1);
// Who adds a member and starts it at once may be ahead of the one that is asked.
constexpr std::chrono::seconds kAddedWithin(10);
constexpr Duration kRepeatInterval = Seconds(5);

StartFailure WrongFlags(const std::string& text) { return {ExitCode::kUsage, text}; }
StartFailure NotJoined(const std::string& text) { return {ExitCode::kNotJoined, text}; }

std::string OwnPeerAddress(const Settings& settings) { return settings.advertise_peer->ToString(); }

// Empty if the list of members has this node as its other flags say it.
std::string ProblemOfList(const Settings& settings) {
  const std::string own = OwnPeerAddress(settings);
  for (const StartedAsEtcd::Peer& peer : settings.etcd->initial_cluster) {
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

class Asker {
 public:
  Asker(const Settings& settings, const rpc::TlsClient* tls, EventLog* log)
      : settings_(settings), own_(OwnPeerAddress(settings)), log_(*log), tls_(tls) {}

  std::variant<std::monostate, Place, StartFailure> Run(const std::function<bool()>& give_up) {
    log_.Write(LogLevel::kInfo, "joining", {Field("as", own_)});
    std::optional<Clock::time_point> unknown_since;
    while (!give_up()) {
      bool is_unknown = false;
      for (const StartedAsEtcd::Peer& peer : settings_.etcd->initial_cluster) {
        const std::string address = peer.address.ToString();
        if (address == own_) {
          continue;
        }
        const std::optional<v1::StatusResponse> status = Ask(address);
        if (!status) {
          continue;
        }
        const v1::Member* const self = FindSelf(*status);
        if (self == nullptr) {
          is_unknown = true;
          trouble_ = absl::StrCat("the cluster of ", address, " has no member with the peer URL ",
                                  own_, ": add it first, with 'etcdctl member add'");
        } else if (self->incarnation() != 0) {
          return NotJoined(absl::StrCat(
              "member ", self->node_id(), " at ", own_,
              " has run before, and its data is not here: remove it, and add it again"));
        } else {
          return PlaceOf(*status, *self);
        }
      }
      if (!is_unknown) {
        unknown_since.reset();
      } else if (!unknown_since) {
        unknown_since = Clock::now();
      } else if (Clock::now() - *unknown_since > kAddedWithin) {
        return NotJoined(trouble_);
      }
      log_.WriteLimited(LogLevel::kWarning, "join-waits", kRepeatInterval, "join-waits",
                        {Field("reason", trouble_)});
      std::this_thread::sleep_for(kAskEvery);
    }
    return std::monostate();
  }

 private:
  // Nullopt if it does not answer, or does not know yet who is a member.
  std::optional<v1::StatusResponse> Ask(const std::string& address) {
    const auto status =
        rpc::Invoke<v1::StatusResponse>(address, "/lockstep.v1.Cluster/Status", v1::StatusRequest(),
                                        {.timeout = kAnswerWithin, .tls = tls_});
    if (!status.ok()) {
      trouble_ = std::string(status.status().message());
      return std::nullopt;
    }
    const v1::StatusResponse& response = *status;
    // Only from then on does it say of others whether they have run.
    const bool knows = std::any_of(
        response.members().begin(), response.members().end(), [&](const v1::Member& member) {
          return member.node_id() == response.node_id() && member.incarnation() != 0;
        });
    if (!knows) {
      trouble_ = absl::StrCat(address, ": its cluster is just beginning");
      return std::nullopt;
    }
    return response;
  }

  const v1::Member* FindSelf(const v1::StatusResponse& status) const {
    const auto found =
        std::find_if(status.members().begin(), status.members().end(),
                     [this](const v1::Member& member) { return member.peer_address() == own_; });
    return found == status.members().end() ? nullptr : &*found;
  }

  Place PlaceOf(const v1::StatusResponse& status, const v1::Member& self) {
    Place place{.cluster = {status.cluster_id()}, .node = {self.node_id()}, .beginning = {}};
    // It is told the members by the log that it will receive, and must not take a leader of another
    // cluster for its own.
    place.beginning.origin = {status.origin()};
    log_.Write(LogLevel::kInfo, "joined", {Field("as", place.node)});
    return place;
  }

  const Settings& settings_;
  const std::string own_;
  EventLog& log_;
  const rpc::TlsClient* const tls_;
  std::string trouble_;
};

}  // namespace

std::variant<Place, StartFailure> PlaceInNewCluster(const Settings& settings) {
  if (const std::string problem = ProblemOfList(settings); !problem.empty()) {
    return WrongFlags(problem);
  }
  std::vector<StartedAsEtcd::Peer> peers = settings.etcd->initial_cluster;
  std::sort(peers.begin(), peers.end(), [](const auto& one, const auto& other) {
    return one.address.ToString() < other.address.ToString();
  });
  Place place;
  // Two clusters that begin with other members are two, whatever their tokens are.
  std::string identity = settings.cluster_name;
  for (const StartedAsEtcd::Peer& peer : peers) {
    const std::string address = peer.address.ToString();
    if (peer.name.empty()) {
      return WrongFlags(absl::StrCat("--initial-cluster has no name for the member at ", address));
    }
    absl::StrAppend(&identity, "\n", address);
    if (peer.name == settings.etcd->name) {
      place.node = place.beginning.next_id;
    }
    // Where clients reach it, it says itself once it runs.
    place.beginning.members[place.beginning.next_id] = {
        .voter = true,
        .peer_address = address,
        .client_address = ToText(Contact{.name = peer.name, .urls = {}})};
    place.beginning.next_id = place.beginning.next_id.Next();
  }
  place.cluster = ClusterIdFromName(identity);
  const auto twice = std::adjacent_find(
      peers.begin(), peers.end(),
      [](const auto& one, const auto& other) { return one.address == other.address; });
  if (twice != peers.end()) {
    return WrongFlags(
        absl::StrCat("--initial-cluster has two members at ", twice->address.ToString()));
  }
  return place;
}

std::variant<std::monostate, Place, StartFailure> FindPlace(const Settings& settings, EventLog* log,
                                                            const std::function<bool()>& give_up) {
  if (!settings.etcd->joins) {
    auto place = PlaceInNewCluster(settings);
    if (auto* failure = std::get_if<StartFailure>(&place)) {
      return std::move(*failure);
    }
    return std::get<Place>(std::move(place));
  }
  if (settings.etcd->initial_cluster.size() < 2) {
    return WrongFlags(
        "--initial-cluster: with --initial-cluster-state existing it has the other members, too");
  }
  const absl::StatusOr<OutgoingTls> tls = OutgoingTls::Load(settings);
  if (!tls.ok()) {
    return WrongFlags(std::string(tls.status().message()));
  }
  return Asker(settings, tls->peers.get(), log).Run(give_up);
}

}  // namespace lockstep::server
