#include "server/node/native/cluster_service.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "net/cluster_codec.h"
#include "net/kv_codec.h"
#include "server/node/base/health_rules.h"
#include "server/node/base/protection.h"
#include "server/node/base/tls_inspector.h"
#include "server/node/base/version.h"
#include "server/node/datadir/directory.h"
#include "server/node/runtime/diagnostics.h"
#include "server/node/standby/link.h"
#include "storage/log/log_store.h"
#include "storage/state/state_store.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

// A string field must be UTF-8, but an error may quote a path or a remote server.
std::string PrintableAscii(std::string text) {
  std::ranges::replace_if(
      text, [](unsigned char c) { return !absl::ascii_isprint(c); }, '?');
  return text;
}

constexpr char kMalformedClusterRequest[] = "the request is not a valid message for this method";

std::string RequiredPeerSecrets(const ServiceContext& node) {
  return node.required_peer_secrets ? node.required_peer_secrets() : "";
}

// Appends the members of `membership`, with the addresses that this node knows.
void AddMembers(const ServiceContext& node, const raft::Membership& membership,
                google::protobuf::RepeatedPtrField<v1::Member>* members) {
  const std::vector<PeerLinkStats> links = node.links();
  for (const auto& [id, member] : membership.members) {
    v1::Member& added = *members->Add();
    net::EncodeMember(id, member, &added);
    // The directory also knows what this node's configuration says.
    added.set_peer_address(node.directory->PeerAddressOf(id, member));
    added.set_client_address(node.directory->ClientAddressOf(id));
    const PeerLinkStats* const link = FindLink(links, id);
    if (link != nullptr && link->connected) {
      added.set_reached_at(link->address);
    } else if (link != nullptr) {
      added.set_link_error(PrintableAscii(link->error));
    }
  }
}

void EncodeClusterResponse(const ServiceContext& node, const MembershipChanged& changed,
                           v1::MembersResponse* response) {
  response->set_cluster_id(node.settings->cluster_id().value);
  response->set_membership_index(changed.membership.index.value);
  response->set_leader_id(node.settings->node_id.value);
  AddMembers(node, changed.membership.membership, response->mutable_members());
}

void EncodeClusterResponse(const ServiceContext& node, const MembershipChanged& changed,
                           v1::JoinClusterResponse* response) {
  response->set_cluster_id(node.settings->cluster_id().value);
  response->set_node_id(changed.added.value);
  response->set_origin(changed.membership.membership.origin.value);
  response->set_peer_secrets(RequiredPeerSecrets(node));
}

void EncodeClusterResponse(const ServiceContext&, const LeadershipTransferred& moved,
                           v1::TransferLeadershipResponse* response) {
  response->set_node_id(moved.target.value);
}

void EncodeClusterResponse(const ServiceContext& node, const BackupStatus& status,
                           v1::BackupStatus* response) {
  response->set_directory(node.settings->backup_dir);
  response->set_interval_ns(status.interval.ns);
  response->set_error(status.error);
  if (status.newest) {
    response->set_age_ns(status.age.ns);
    response->set_file(status.newest->name);
    response->set_revision(status.newest->revision.value);
  }
}

// Returns the part of `status` by which a node without data finds out who it is, and whether its cluster exists.
v1::StatusResponse IdentitiesIn(const v1::StatusResponse& status) {
  v1::StatusResponse part;
  part.set_cluster_id(status.cluster_id());
  part.set_origin(status.origin());
  part.set_node_id(status.node_id());
  part.set_incarnation(status.incarnation());
  part.set_own_peer_address(status.own_peer_address());
  part.set_role(status.role());
  part.set_leader_id(status.leader_id());
  for (const v1::Member& member : status.members()) {
    v1::Member& added = *part.add_members();
    added.set_node_id(member.node_id());
    added.set_incarnation(member.incarnation());
    added.set_peer_address(member.peer_address());
    added.set_standing(member.standing());
  }
  return part;
}

absl::Status ServeStatus(const BackupScheduler* backups, CallPtr& call) {
  v1::StatusRequest request;
  if (!request.ParseFromString(call->request)) {
    return absl::InvalidArgumentError(kMalformedClusterRequest);
  }
  RespondFromStatus(call, [backups, with_certificates = request.with_certificates()](
                              UnaryCall& done, const Status& status) {
    v1::StatusResponse response = DescribeNode(done.node, status, backups->status());
    if (with_certificates && done.node.tls_inspector != nullptr) {
      done.node.tls_inspector->AddOwnCertificates(response.mutable_client_port());
    }
    done.Succeed(done.metadata.is_stranger ? IdentitiesIn(response) : response);
  });
  return absl::OkStatus();
}

absl::Status ServeMembers(CallPtr& call) {
  RespondFromStatus(call, [](UnaryCall& done, const Status& status) {
    v1::MembersResponse response;
    EncodeClusterResponse(done.node, {.membership = status.membership, .added = {}}, &response);
    response.set_leader_id(status.leader.value);
    done.Succeed(response);
  });
  return absl::OkStatus();
}

auto DecodeClusterRequest(const ServiceContext&, const auto& request) {
  return net::DecodeChange(request);
}

auto DecodeClusterRequest(const ServiceContext&, const v1::TransferLeadershipRequest& request) {
  return net::DecodeTransfer(request);
}

absl::StatusOr<raft::MembershipChange> DecodeClusterRequest(const ServiceContext& node,
                                                            const v1::JoinClusterRequest& request) {
  const ClusterId cluster = node.settings->cluster_id();
  if (ClusterId{request.cluster_id()} != cluster) {
    return absl::InvalidArgumentError(absl::StrCat(
        "this is cluster ", cluster.value, ", named '", node.settings->cluster_name, "', and not ",
        request.cluster_id(), "; check cluster-name of the joining node"));
  }
  return net::DecodeChange(request);
}

// Handles a method for which the replica returns a `Result` on success.
template <class Request, class Response = v1::MembersResponse, class Result = MembershipChanged>
absl::Status ServeChange(CallPtr& call) {
  const ServiceContext& node = call->node;
  Request request;
  if (!request.ParseFromString(call->request)) {
    return absl::InvalidArgumentError(kMalformedClusterRequest);
  }
  LOCKSTEP_ASSIGN_OR_RETURN(auto body, DecodeClusterRequest(node, request));
  const auto respond = [](UnaryCall& done) {
    if (!done.FailIfError()) {
      Response response;
      EncodeClusterResponse(done.node, std::get<Result>(*done.reply), &response);
      done.Succeed(response);
    }
  };
  const Instant deadline = call->ReplyDeadline();
  kv::Credentials credentials = std::move(call->credentials);
  node.dispatcher->Submit(std::move(body), std::move(credentials), deadline,
                          ReturnWithReply(call, respond));
  return absl::OkStatus();
}

// Adds the settings whose mismatch between members affects clients or elections. Any user may read them.
void AddSharedSettings(const Settings& settings, v1::StatusResponse* response) {
  const ReplicaConfig& core = settings.core;
  const auto ms = [](Duration time) { return std::to_string(time.ns / Milliseconds(1).ns); };
  const auto on = [](bool is_on) { return is_on ? "on" : "off"; };
  const std::pair<const char*, std::string> shared[] = {
      {"election-timeout-ms", ms(core.raft.election_timeout)},
      {"heartbeat-ms", ms(core.raft.heartbeat_interval)},
      {"lease-reads", on(core.raft.lease_reads)},
      {"clock-drift-ppm", std::to_string(core.raft.clock_drift_ppm)},
      {"key-bytes-max", std::to_string(core.limits.key_bytes_max)},
      {"value-bytes-max", std::to_string(core.limits.value_bytes_max)},
      {"transaction-operations-max", std::to_string(core.limits.transaction_operations_max)},
      {"request-bytes-max", std::to_string(core.limits.request_bytes_max)},
      {"history-age-ms", ms(core.history_age)},
      {"history-bytes-max", std::to_string(core.history_bytes)},
      {"data-bytes-max", std::to_string(core.data_bytes_max)},
      {"client-cert-auth", on(settings.certificates_name_users())},
      // The options are omitted, because they name key files.
      {"auth-token", settings.auth_token.starts_with("jwt") ? "jwt" : "simple"},
      {"auth-token-ttl-ms", ms(settings.auth_token_ttl)},
  };
  for (const auto& [name, value] : shared) {
    v1::SettingValue& added = *response->add_shared_settings();
    added.set_name(name);
    added.set_value(value);
  }
}

// Mirrors the limits of DiskReserve (core/disk_space.h).
void AddSpace(const ReplicaConfig& core, const Status& status, v1::StatusResponse* response) {
  const auto add = [response](const char* resource, std::uint64_t limit, std::uint64_t used,
                              std::uint64_t low) {
    v1::Space& space = *response->add_space();
    space.set_resource(resource);
    space.set_available_bytes(limit - std::min(limit, used));
    space.set_low_bytes(low);
  };
  const std::uint64_t reserve = core.disk_reserve_bytes;
  if (status.disk) {
    add("data-dir", status.disk->free_bytes + status.disk->state_free_bytes, reserve,
        std::max(reserve, response->state_db_bytes() / 4));
    if (status.disk->log_free_bytes) {
      add("wal-dir", *status.disk->log_free_bytes, reserve / 2, reserve);
    }
  }
  if (core.data_bytes_max != 0) {
    add("quota", core.data_bytes_max, status.data_bytes, core.data_bytes_max / 5);
  }
  if (core.index_bytes_max != 0) {
    add("memory", core.index_bytes_max, status.index_bytes, core.index_bytes_max / 10);
  }
  v1::IndexUsage& index = *response->mutable_index();
  index.set_key_bytes(status.index_parts.keys);
  index.set_history_bytes(status.index_parts.history);
  index.set_lease_bytes(status.index_parts.leases);
  index.set_watch_bytes(status.index_parts.watches);
  index.set_other_bytes(status.index_parts.other);
  response->set_leases(status.leases);
}

// The base64 text of each certificate in a PEM file; none if the file cannot be read.
std::set<std::string> CertificatesIn(FileSystem& files, const std::string& path) {
  const std::string text = ReadFile(files, path).value_or("");
  const std::vector<std::string> parts = absl::StrSplit(text, "-----");
  std::set<std::string> certificates;
  for (std::size_t i = 1; i < parts.size(); ++i) {
    if (parts[i - 1].ends_with("BEGIN CERTIFICATE")) {
      std::string base64 = parts[i];
      std::erase_if(base64, absl::ascii_isspace);
      certificates.insert(std::move(base64));
    }
  }
  return certificates;
}

}  // namespace

bool AcceptsClientsAsPeers(const ServiceContext& node) {
  const Settings& settings = *node.settings;
  if (settings.trusted_ca_file.empty() || !settings.peer_certificates.common_names.empty() ||
      !settings.peer_certificates.hosts.empty()) {
    return false;
  }
  const std::set<std::string> client_cas = CertificatesIn(*node.files, settings.trusted_ca_file);
  const std::set<std::string> peer_cas = CertificatesIn(*node.files, settings.peer_trusted_ca_file);
  return absl::c_any_of(
      peer_cas, [&client_cas](const std::string& each) { return client_cas.contains(each); });
}

RpcTable ClusterRpcs(const BackupScheduler* backups) {
  return {
      {methods::kNativeStatus, std::bind_front(&ServeStatus, backups)},
      {methods::kNativeMembers, &ServeMembers},
      {methods::kNativeJoinCluster, &ServeChange<v1::JoinClusterRequest, v1::JoinClusterResponse>},
      {methods::kNativeLeaveCluster, &ServeChange<v1::LeaveClusterRequest>},
      {methods::kNativePromote, &ServeChange<v1::PromoteRequest>},
      {methods::kNativeDemote, &ServeChange<v1::DemoteRequest>},
      {methods::kNativeReplace, &ServeChange<v1::ReplaceRequest>},
      {methods::kNativeUpdateMember, &ServeChange<v1::UpdateMemberRequest>},
      {methods::kNativeTransferLeadership,
       &ServeChange<v1::TransferLeadershipRequest, v1::TransferLeadershipResponse,
                    LeadershipTransferred>},
  };
}

v1::DatabaseSize DescribeDatabase(const ServiceContext& node, const Status& status) {
  const DiskSpace disk = status.disk.value_or(DiskSpace());
  const std::uint64_t quota = node.settings->core.data_bytes_max;
  // Never 0, since alert rules divide by it.
  const std::uint64_t total =
      std::max<std::uint64_t>(quota != 0 ? status.data_bytes : node.state_db_bytes(), 1);
  const std::uint64_t in_use = total - std::min(total - 1, quota != 0 ? 0 : disk.dead_bytes);
  const std::uint64_t left = std::min(status.room_left, disk.free_bytes + disk.state_free_bytes);
  v1::DatabaseSize size;
  size.set_total_bytes(total);
  size.set_in_use_bytes(in_use);
  size.set_quota_bytes(quota != 0 ? quota : in_use + left);
  return size;
}

std::optional<v1::PeerPortRisk> FindPeerPortRisk(const ServiceContext& node, const Status& status) {
  // During the replay it is not known whether authentication is enabled.
  if (status.is_replaying || !node.dispatcher->auth_is_enabled() ||
      !RequiredPeerSecrets(node).empty() || (node.verifies_peers && !AcceptsClientsAsPeers(node))) {
    return std::nullopt;
  }
  const Settings& settings = *node.settings;
  v1::PeerPortRisk risk;
  risk.set_cause(node.verifies_peers ? v1::PeerPortRisk::SHARED_CA
                                     : v1::PeerPortRisk::NO_PEER_CERTIFICATES);
  risk.set_local_only(
      status.membership.membership.members.size() == 1 && IsLoopback(settings.peer_address()) &&
      absl::c_all_of(settings.peer_urls, [](const Url& url) { return IsLoopback(url.address); }));
  return risk;
}

v1::StatusResponse DescribeNode(const ServiceContext& node, const Status& status,
                                const std::optional<BackupStatus>& backup) {
  const Settings& settings = *node.settings;
  v1::StatusResponse response;
  net::EncodeStatus(status, &response);
  response.set_log_db_bytes(node.log_db_bytes());
  response.set_state_db_bytes(node.state_db_bytes());
  response.set_leader_address(node.directory->ClientAddressOf(status.leader));
  AddMembers(node, status.membership.membership, response.mutable_members());
  response.set_version(kVersion);
  response.set_log_format_version(storage::kLogFormatVersion);
  response.set_state_format_version(storage::kStateFormatVersion);
  const Instant now = node.Now();
  response.set_uptime_ns((now - node.started).ns);
  response.set_origin(status.membership.membership.origin.value);
  response.set_incarnation(node.incarnation.value);
  response.set_own_peer_address(settings.advertised_peer_address().ToString());
  const std::string claim = node.directory->claim();
  EncodeHealth(status,
               !claim.empty() || MatchCluster(settings, status) != ClusterMatch::kSameCluster,
               &response);
  response.set_client_tls(settings.clients_use_tls());
  response.set_peer_tls(settings.peers_use_tls());
  *response.mutable_client_port() = ClientPortOf(settings);
  for (const std::string& name : node.dispatcher->standby_progress().RecentStandbys(now)) {
    response.add_standbys(name);
  }
  for (const Diagnostic& diagnostic : DiagnoseNode(settings, status, node.links(), claim)) {
    if (diagnostic.event != kDiskStalledEvent) {  // it has a field of its own
      response.add_troubles(diagnostic.text);
    }
  }

  response.set_election_timeout_ns(settings.core.raft.election_timeout.ns);
  response.set_log_sync_median_ns(node.dispatcher->log_syncs().Median(now).ns);
  response.set_log_sync_in_flight_ns(node.dispatcher->log_syncs().InFlight(now).ns);
  response.set_stalled_percent(node.dispatcher->host_health().stalled_percent);
  response.set_failed_logins(node.dispatcher->activity().FailedLogins(now));
  response.set_withholds_keys(node.dispatcher->withholds_keys());
  response.set_unix_time_ns(node.environment->UnixTime().ns);
  response.set_clock_offset_ns(node.dispatcher->host_health().clock_offset_ns);
  AddSharedSettings(settings, &response);
  AddSpace(settings.core, status, &response);
  *response.mutable_database_size() = DescribeDatabase(node, status);
  if (const std::optional<v1::PeerPortRisk> risk = FindPeerPortRisk(node, status)) {
    *response.mutable_peer_port_risk() = *risk;
  }
  if (node.certificates) {
    for (v1::CertificateExpiry& certificate : node.certificates()) {
      certificate.set_error(PrintableAscii(certificate.error()));
      *response.add_certificates() = std::move(certificate);
    }
  }
  v1::StandbyStatus standby = standby::DescribeStandby(
      status.standby, status.summary.revision, node.dispatcher->standby_progress().Get(), now);
  if (standby.mode() != v1::StandbyStatus::ACTIVE || !standby.predecessors().empty()) {
    *response.mutable_standby() = std::move(standby);
  }
  if (backup) {
    EncodeClusterResponse(node, *backup, response.mutable_backup());
  }
  return response;
}

}  // namespace lockstep::server
