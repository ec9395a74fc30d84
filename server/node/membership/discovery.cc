#include "server/node/membership/discovery.h"

#include <algorithm>
#include <filesystem>
#include <variant>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "net/srv.h"
#include "server/node/base/address.h"
#include "server/node/base/address_matcher.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr Duration kInitialClusterTimeout = Seconds(5);

std::string EtcdPeerService(const EtcdModeSettings& etcd, bool uses_tls) {
  return absl::StrCat("_etcd-server", uses_tls ? "-ssl" : "", etcd.srv_name.empty() ? "" : "-",
                      etcd.srv_name, "._tcp");
}

// Returns the addresses in the same order on all members.
absl::StatusOr<std::vector<std::string>> LookUpInitialCluster(net::Transport& transport,
                                                              const Settings& settings) {
  LOCKSTEP_ASSIGN_OR_RETURN(std::vector<std::string> peers,
                            DiscoverPeers(transport, settings, kInitialClusterTimeout));
  // etcd combines the records of both schemes. If each member used only its own, they would bootstrap two clusters.
  const std::string service = EtcdPeerService(*settings.etcd, !settings.peers_use_tls());
  const auto others = transport.LookUp(service, settings.etcd->srv_domain, kInitialClusterTimeout);
  for (const std::string& address : others.value_or(std::vector<std::string>())) {
    if (!absl::c_linear_search(peers, address)) {
      return absl::FailedPreconditionError(
          absl::StrCat(service, " also lists ", address, ": use one scheme for all peer URLs"));
    }
  }
  std::ranges::sort(peers);
  return peers;
}

absl::Status SetInitialCluster(net::Environment& environment, net::Transport& transport,
                               Settings* settings) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::vector<std::string> peers,
                            LookUpInitialCluster(transport, *settings));
  const Address own = settings->advertised_peer_address();
  const bool is_listed_verbatim = absl::c_linear_search(peers, own.ToString());
  AddressMatcher matcher(environment, AddressMatcher::kTimeoutAtStart);
  std::vector<EtcdModeSettings::Peer>& cluster = settings->etcd->initial_cluster;
  std::vector<Address> matches;
  for (const std::string& peer : peers) {
    LOCKSTEP_ASSIGN_OR_RETURN(const Address address, ParseAddress(peer));
    // As in etcd, a member's name is a number until it publishes its own.
    cluster.push_back({absl::StrCat(cluster.size()), address});
    if (is_listed_verbatim ? address == own : matcher.ResolveAlike(address, own)) {
      matches.push_back(address);
    }
  }
  if (matches.size() != 1) {
    LOCKSTEP_RETURN_IF_ERROR(matcher.status());
    return absl::FailedPreconditionError(absl::StrCat(
        "exactly one SRV record must lead to --initial-advertise-peer-urls, ", own.ToString(),
        ", but ", matches.size(), " of these do: ", absl::StrJoin(peers, ", ")));
  }
  if (!settings->etcd->joins) {
    settings->advertise_peer = matches.front();  // the spelling that all members share
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::vector<std::string>> DiscoverPeers(net::Transport& transport,
                                                       const Settings& settings, Duration timeout) {
  if (!settings.discovery_srv.empty()) {
    return transport.LookUp(net::kPeerService, settings.discovery_srv, timeout);
  }
  if (settings.etcd && !settings.etcd->srv_domain.empty()) {
    return transport.LookUp(EtcdPeerService(*settings.etcd, settings.peers_use_tls()),
                            settings.etcd->srv_domain, timeout);
  }
  std::vector<std::string> peers;
  peers.reserve(settings.discover.size());
  for (const Address& address : settings.discover) {
    peers.push_back(address.ToString());
  }
  if (settings.etcd) {
    for (const EtcdModeSettings::Peer& peer : settings.etcd->initial_cluster) {
      peers.push_back(peer.address.ToString());
    }
  }
  return peers;
}

std::optional<StartFailure> DiscoverInitialCluster(Launcher& launcher, Settings* settings) {
  if (!settings->etcd || settings->etcd->srv_domain.empty()) {
    return std::nullopt;
  }
  const Host host = launcher.host();
  const std::filesystem::path directory = settings->data_dir;
  const auto read = ReadJoinRecord(host.files, directory);
  if (!read.ok()) {
    return DataFailure(read.status());
  }
  const std::optional<JoinRecord>& record = *read;
  const bool has_data = record ? record->files_made || record->repairs != NodeId()
                               : MayExist(host.files, directory / "log.db");
  if (has_data) {
    return std::nullopt;
  }
  const auto transports = launcher.OpenTransports(*settings);
  if (const auto* failure = std::get_if<StartFailure>(&transports)) {
    return *failure;
  }
  const absl::Status status =
      SetInitialCluster(host.environment, *std::get<Transports>(transports).peers, settings);
  if (!status.ok()) {
    // A supervisor retries after this code, and the records may appear meanwhile.
    return StartFailure{ExitCode::kFailure, absl::StrCat("--discovery-srv: ", status.message())};
  }
  return std::nullopt;
}

}  // namespace lockstep::server
