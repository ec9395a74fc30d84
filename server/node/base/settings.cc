#include "server/node/base/settings.h"

#include <algorithm>
#include <cstdint>

#include "core/admission/budget.h"

namespace lockstep::server {

bool IsDialable(const Address& address) {
  return address.port != 0 && address.host != "0.0.0.0" && address.host != "::";
}

ClusterId ClusterIdFromName(std::string_view name) {
  // FNV-1a, 64 bits; the top bit is cleared because SQLite's integers are signed.
  std::uint64_t hash = 0xcbf29ce484222325;
  for (const char c : name) {
    hash = (hash ^ static_cast<unsigned char>(c)) * 0x100000001b3;
  }
  hash &= INT64_MAX;
  return {hash == 0 ? 1 : hash};
}

ClusterId Settings::cluster_id() const {
  return etcd && etcd->cluster != ClusterId() ? etcd->cluster : ClusterIdFromName(cluster_name);
}

Address Settings::peer_address() const {
  return listen_peer ? *listen_peer : members.at(node_id).peer;
}

Address Settings::client_address() const {
  return listen_client ? *listen_client : members.at(node_id).client.value();
}

Address Settings::advertised_peer_address() const {
  const auto self = members.find(node_id);
  return self != members.end() ? self->second.peer : advertise_peer.value_or(peer_address());
}

Address Settings::advertised_client_address() const {
  const auto self = members.find(node_id);
  return self != members.end() && self->second.client ? *self->second.client
                                                      : advertise_client.value_or(client_address());
}

std::string Settings::IntroducedPeerAddress(const raft::Membership& membership) const {
  const Address advertised = advertised_peer_address();
  const raft::Member* const listed = membership.Find(node_id);
  return IsDialable(advertised) || listed == nullptr || listed->peer_address.empty()
             ? advertised.ToString()
             : listed->peer_address;
}

ReplicaConfig Settings::replica() const {
  ReplicaConfig config = core;
  config.raft.cluster = cluster_id();
  config.raft.id = node_id;
  config.raft.unanimous_bootstrap = !allow_empty_cluster;
  return config;
}

raft::Membership Settings::initial_membership() const {
  raft::Membership membership;
  for (const auto& [id, member] : members) {
    membership.members[id] = {
        .voter = true,
        .peer_address = member.peer.ToString(),
        .client_address = member.client ? member.client->ToString() : std::string()};
    membership.next_id = id.Next();
  }
  return membership;
}

std::map<std::string, std::uint64_t> ApplyMemoryCeiling(Settings* settings) {
  const Budget budget(settings->memory_bytes_max);
  ReplicaConfig& core = settings->core;
  core.memory_bytes_max = settings->memory_bytes_max;
  core.index_bytes_max = budget.data;
  // The ledger bounds these two, so they may have any value.
  if (!settings->given.contains("cache-bytes")) {
    core.cache_bytes = std::min(core.cache_bytes, budget.cache);
  }
  if (!settings->given.contains("answers-bytes-max")) {
    settings->response_bytes_max = std::min(settings->response_bytes_max, budget.unread_responses);
  }

  // Raft cannot wait for memory, so its buffers must fit into its account.
  std::map<std::string, std::uint64_t> lowered;
  const auto cap = [&](const char* name, std::uint64_t max, std::uint64_t* value) {
    if (*value > max && settings->given.contains(name)) {
      lowered[name] = max;
    }
    *value = std::min(*value, max);
  };
  cap("snapshot-log-bytes-max", budget.snapshot_log, &core.raft.snapshot_log_bytes_max);
  core.raft.snapshot_log_growth_max = 0;
  const std::uint64_t retained_bytes = core.raft.entries_retained_bytes;
  cap("entries-retained-bytes", budget.retained_entries, &core.raft.entries_retained_bytes);
  if (lowered.erase("entries-retained-bytes") != 0) {
    core.raft.spill_bytes_max = retained_bytes;  // the disk keeps the rest
  } else if (settings->given.contains("entries-retained") ||
             settings->given.contains("entries-retained-bytes")) {
    core.raft.spill_bytes_max = 0;  // the operator has decided what an absent member may miss
  }
  cap("queued-peer-bytes-max", budget.queued_peer_messages, &settings->queued_peer_bytes_max);
  cap("uncommitted-bytes-max", budget.uncommitted_entries, &core.raft.uncommitted_bytes_max);
  // A follower that is catching up holds the appends in flight twice: it applies some while the next arrive.
  cap("appends-in-flight-max",
      std::max<std::uint64_t>(budget.appends_in_flight / core.raft.append_bytes_max, 4),
      &core.raft.appends_in_flight_max);
  // A follower's backlog reaches eight times this.
  cap("checkpoint-bytes",
      settings->given.contains("checkpoint-bytes") ? budget.checkpoint : budget.default_checkpoint,
      &core.checkpoint_bytes);
  settings->queued_request_bytes_max =
      std::min(settings->queued_request_bytes_max, budget.queued_requests);

  // With small checkpoints, writes would otherwise wait for each one.
  constexpr std::uint64_t kBacklogBytesMin = 8 << 20;
  core.backlog_bytes_max =
      std::max(4 * core.checkpoint_bytes, std::min(kBacklogBytesMin, budget.backlog));
  core.large_reads_bytes_max = settings->response_bytes_max / 2;
  core.exclusive_read_bytes = budget.exclusive_response;
  // gRPC limits a message to 2 GiB, including its framing.
  constexpr std::uint64_t kMessageBytesMax = std::uint64_t{1900} << 20;
  core.read_bytes_max = std::clamp(budget.one_response, kv::kReplyBytesMax, kMessageBytesMax);
  core.watch_limits.revision_bytes_max = core.read_bytes_max;
  core.watch_limits.large_bytes_max =
      std::min(core.watch_limits.large_bytes_max, budget.large_events);
  constexpr std::uint64_t kWatchBytes = 1024;
  core.watch_limits.watches_max = budget.watches / kWatchBytes;
  return lowered;
}

}  // namespace lockstep::server
