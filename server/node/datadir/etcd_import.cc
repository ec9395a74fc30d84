#include "server/node/datadir/etcd_import.h"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/contact.h"
#include "server/node/datadir/directory.h"
#include "server/node/etcd_files/bolt_reader.h"
#include "server/node/etcd_files/records.h"
#include "server/node/etcd_files/restored_wal.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

namespace fs = std::filesystem;
using etcd_files::RestoredCluster;

// Returns the index of the last entry that etcd has applied to `database`.
absl::StatusOr<std::uint64_t> ReadConsistentIndex(FileSystem& files, const fs::path& database) {
  LOCKSTEP_ASSIGN_OR_RETURN(const bolt::Reader reader, bolt::Reader::Open(files, database));
  std::uint64_t applied = 0;
  LOCKSTEP_RETURN_IF_ERROR(
      reader.Walk(etcd_files::kMetaBucket, [&](std::string_view key, std::string_view value) {
        if (key == etcd_files::kConsistentIndex) {
          applied = etcd_files::ReadBigEndian(value).value_or(0);
        }
        return absl::OkStatus();
      }));
  return applied;
}

fs::path WalDirectory(FileSystem& files, const Settings& settings) {
  const fs::path inside = fs::path(settings.data_dir) / kEtcdMemberDirectory / "wal";
  return settings.wal_dir.empty() || MayExist(files, inside) ? inside : fs::path(settings.wal_dir);
}

absl::StatusOr<std::string> PeerAddressOf(const RestoredCluster::Member& member,
                                          const Settings& settings) {
  if (member.peer_urls.empty() || member.name.empty() ||
      member.name.find_first_of("=,") != std::string::npos) {
    return absl::FailedPreconditionError(absl::StrCat("the restored member '", member.name,
                                                      "' must have a plain name and a peer URL"));
  }
  std::vector<Url> urls;
  for (const std::string& text : member.peer_urls) {
    LOCKSTEP_ASSIGN_OR_RETURN(urls.emplace_back(), ParseUrl(text));
  }
  const Url& url = ChoosePeerUrl(urls);
  if (url.is_encrypted && !member.is_local && !settings.peers_use_tls()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the restored peer URL ", url.ToString(), " needs TLS, but --listen-peer-urls is http"));
  }
  return url.address.ToString();
}

}  // namespace

absl::StatusOr<RestoreOptions> PlanEtcdImport(FileSystem& files, const Settings& settings) {
  LOCKSTEP_ASSIGN_OR_RETURN(const RestoredCluster cluster,
                            etcd_files::ReadRestoredWal(files, WalDirectory(files, settings)));
  const fs::path database = fs::path(settings.data_dir) / kEtcdDatabasePath;
  LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t applied, ReadConsistentIndex(files, database));
  // A restored database has applied one entry for each member.
  if (applied != cluster.members.size()) {
    return absl::FailedPreconditionError(
        absl::StrCat(database.string(), ": does not match the WAL of the restore"));
  }
  // Node IDs follow the order of the peer addresses, as in a new cluster.
  std::map<std::string, RestoredCluster::Member> by_address;
  for (const RestoredCluster::Member& member : cluster.members) {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::string address, PeerAddressOf(member, settings));
    if (!by_address.emplace(address, member).second) {
      return absl::FailedPreconditionError(absl::StrCat("two restored members are at ", address));
    }
  }
  RestoreOptions plan;
  plan.data_dir = settings.data_dir;
  plan.identity.cluster = {
      std::max<std::uint64_t>(cluster.id & INT64_MAX, 1)};  // ours have 63 bits
  plan.checks_hash = false;
  plan.caller_holds_lock = true;
  for (const auto& [address, member] : by_address) {
    const NodeId id = plan.members.next_id;
    plan.members.next_id = id.Next();
    plan.members.members[id] = {.voter = true,
                                .peer_address = address,
                                .client_address = ToText(Contact{.name = member.name, .urls = {}})};
    if (member.is_local) {
      plan.identity.node = id;
    }
  }
  return plan;
}

absl::Status ImportFromEtcd(const Host& host, const RestoreOptions& plan, EventLog* log) {
  const fs::path database = plan.data_dir / kEtcdDatabasePath;
  LOCKSTEP_ASSIGN_OR_RETURN(const Restored restored, RestoreFromEtcd(host, database, plan));
  log->Write(LogLevel::kInfo, "taken-over",
             {Field("from", database.string()), Field("revision", restored.revision),
              Field("keys", restored.keys), Field("leases", restored.leases),
              Field("members", raft::ToText(plan.members))});
  if (!restored.warning.empty()) {
    log->Write(LogLevel::kWarning, "restored-key-too-long", {Field("reason", restored.warning)});
  }
  return absl::OkStatus();
}

}  // namespace lockstep::server
