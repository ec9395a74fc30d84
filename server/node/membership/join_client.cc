#include "server/node/membership/join_client.h"

#include <deque>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "net/srv.h"
#include "server/node/base/contact.h"
#include "server/node/membership/discovery.h"
#include "server/node/membership/identity.h"
#include "server/node/rpc/invoke.h"
#include "server/node/rpc/method_table.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr Duration kJoinCallTimeout = Seconds(2);
constexpr Duration kJoinRetryInterval = Milliseconds(200);
constexpr Duration kJoinLogInterval = Seconds(5);

// One pass over all known addresses.
class JoinAttempt {
 public:
  JoinAttempt(Launcher& launcher, const Settings& settings, const Transports& transports,
              const std::vector<raft::Member>& known)
      : launcher_(launcher), settings_(settings), transports_(transports) {
    for (const Address& address : settings.join) {
      AddEitherPort(address.ToString());
    }
    for (const auto& [id, member] : settings.members) {
      if (id != settings.node_id) {
        targets_.push_back({.address = member.peer.ToString()});
      }
    }
    for (const raft::Member& member : known) {
      targets_.push_back({.address = member.peer_address});
    }
    if (settings.discovery_srv.empty()) {
      // A repair may have lost the member file too, or find it outdated.
      const auto peers = DiscoverPeers(*transports.peers, settings, kJoinCallTimeout);
      if (!peers.ok()) {
        failures_.emplace_back(peers.status().message());
      }
      for (const std::string& address : peers.value_or(std::vector<std::string>())) {
        targets_.push_back({.address = address});
      }
      return;
    }
    if (!settings.bootstraps()) {
      Discover(net::kClientService);
    }
    if (settings.bootstraps() || settings.peers_use_tls()) {
      Discover(net::kPeerService);
    }
  }

  // Whether an address is known, or a failed lookup may still find one.
  bool has_targets() const { return !targets_.empty() || !failures_.empty(); }

  // InvalidArgument and NotFound are permanent refusals. Unavailable lists the failure of each address.
  absl::StatusOr<v1::JoinClusterResponse> Run(const v1::JoinClusterRequest& request) {
    std::set<Target> tried;
    while (!targets_.empty() && !launcher_.StopRequested()) {
      const Target target = std::move(targets_.front());
      targets_.pop_front();
      if (target.address.empty() || !tried.insert(target).second) {
        continue;
      }
      net::Transport& transport = target.as_peer ? *transports_.peers : *transports_.clients;
      const auto status = rpc::QueryStatus(transport, target.address, NewCall());
      if (!status.ok()) {
        NoteFailure(target.address, status.status());
        continue;
      }
      reached_member_ = true;
      if (!target.status_only) {
        auto response = Send(transport, target.address, *status, request);
        if (response.ok() || absl::IsInvalidArgument(response.status()) ||
            absl::IsNotFound(response.status())) {
          return response;
        }
        NoteFailure(target.address, response.status());
      } else if (status->leader_id() == 0) {
        NoteFailure(target.address, absl::UnavailableError("no leader"));
      }
      FollowLeader(*status);
    }
    if (!reached_member_ && settings_.joins() && settings_.peers_use_tls() &&
        settings_.clients_use_tls()) {
      failures_.emplace_back(
          "if clients and members have different CAs, join or discovery-srv must give a member's "
          "peer address");
    }
    return absl::UnavailableError(absl::StrJoin(failures_, "; "));
  }

 private:
  struct Target {
    std::string address;
    bool as_peer = true;  // with the peer TLS settings, else with those of the client port
    bool status_only = false;

    friend auto operator<=>(const Target&, const Target&) = default;
  };

  // Whether one transport reaches either port of a member. In etcd mode a client URL may be that of a TLS proxy.
  bool all_plaintext() const {
    return !settings_.peers_use_tls() && !settings_.clients_use_tls() && !settings_.etcd;
  }

  net::CallParameters NewCall() {
    return {.deadline = launcher_.host().environment.Now() + kJoinCallTimeout,
            .cancelled = [this] { return launcher_.StopRequested(); }};
  }

  absl::StatusOr<v1::JoinClusterResponse> Send(net::Transport& transport,
                                               const std::string& address,
                                               const v1::StatusResponse& status,
                                               v1::JoinClusterRequest request) {
    if (settings_.auto_join || request.keeps_standing()) {
      LOCKSTEP_RETURN_IF_ERROR(
          ChoosePredecessor(launcher_.host().environment, settings_, status, &request));
    }
    return rpc::Invoke<v1::JoinClusterResponse>(
        transport, address, methods::kNativeJoinCluster.path, request, NewCall());
  }

  void AddEitherPort(const std::string& address) {
    if (!all_plaintext()) {
      targets_.push_back({.address = address, .as_peer = false, .status_only = true});
    }
    targets_.push_back({.address = address, .status_only = !all_plaintext()});
  }

  void Discover(const char* service) {
    const absl::StatusOr<std::vector<std::string>> found =
        transports_.peers->LookUp(service, settings_.discovery_srv, kJoinCallTimeout);
    if (!found.ok()) {
      failures_.emplace_back(found.status().message());
      return;
    }
    for (const std::string& address : *found) {
      AddEitherPort(address);
    }
  }

  void FollowLeader(const v1::StatusResponse& status) {
    for (const v1::Member& member : status.members()) {
      if (member.node_id() == status.leader_id()) {
        targets_.push_front({.address = member.peer_address()});
        targets_.push_front({.address = member.reached_at()});
      }
    }
  }

  void NoteFailure(const std::string& address, const absl::Status& error) {
    const std::string text(error.message());
    failures_.push_back(text.starts_with(address) ? text : absl::StrCat(address, ": ", text));
  }

  Launcher& launcher_;
  const Settings& settings_;
  const Transports& transports_;
  std::deque<Target> targets_;
  std::vector<std::string> failures_;
  bool reached_member_ = false;
};

}  // namespace

std::variant<std::monostate, v1::JoinClusterResponse, StartFailure> RequestJoin(
    Launcher& launcher, const Settings& settings, const std::vector<raft::Member>& known,
    const v1::JoinClusterRequest& request) {
  const auto transports = launcher.OpenTransports(settings);
  if (const auto* failure = std::get_if<StartFailure>(&transports)) {
    return *failure;
  }
  launcher.log().Write(
      LogLevel::kInfo, "joining",
      {Field("cluster", settings.cluster_name), Field("replaces", NodeId{request.replaces()})});
  do {
    JoinAttempt attempt(launcher, settings, std::get<Transports>(transports), known);
    if (!attempt.has_targets() && settings.discovery_srv.empty()) {
      return StartFailure{ExitCode::kNotJoined, "no address of another member is known"};
    }
    absl::StatusOr<v1::JoinClusterResponse> response = attempt.Run(request);
    if (response.ok()) {
      return *std::move(response);
    }
    const std::string reason(response.status().message());
    if (absl::IsInvalidArgument(response.status())) {
      return StartFailure{ExitCode::kNotJoined,
                          absl::StrCat("the cluster rejected the join: ", reason)};
    }
    if (absl::IsNotFound(response.status())) {
      return StartFailure{ExitCode::kExpelled, reason};
    }
    if (!launcher.StopRequested()) {
      launcher.log().WriteLimited(LogLevel::kWarning, "join-waits", kJoinLogInterval, "join-waits",
                                  {Field("reason", reason)});
      launcher.host().environment.Sleep(kJoinRetryInterval);
    }
  } while (!launcher.StopRequested());
  return std::monostate();
}

}  // namespace lockstep::server
