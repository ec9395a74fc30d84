#include "server/tools/bench/cluster.h"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/bench/usage.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

constexpr Duration kStartupTimeout = Seconds(120);  // for a start with many keys on a slow disk

std::string LastLines(const std::filesystem::path& file) {
  std::ifstream in(file);
  std::string before;
  std::string last;
  for (std::string line; std::getline(in, line);) {
    before = std::exchange(last, line);
  }
  return before.empty() ? last : before + "\n" + last;
}

}  // namespace

Cluster::Cluster(ClusterConfig config, std::filesystem::path directory,
                 std::shared_ptr<const rpc::TlsClient> tls)
    : config_(std::move(config)),
      directory_(std::move(directory)),
      tls_(std::move(tls)),
      api_(config_.uses_etcd_api ? MakeEtcdApi(tls_) : MakeLockstepApi(config_.max_age, tls_)) {
  nodes_.resize(config_.nodes);
}

absl::Status Cluster::ReservePorts(std::vector<Address>* addresses) {
  for (std::size_t node = 0; node < size(); ++node) {
    LOCKSTEP_ASSIGN_OR_RETURN(auto port, Listener::Bind({"127.0.0.1", 0}));
    addresses->push_back(port->address());
    reserved_ports_.push_back(std::move(port));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Cluster>> Cluster::Start(const ClusterConfig& config,
                                                        const std::filesystem::path& directory) {
  LOCKSTEP_ASSIGN_OR_RETURN(auto tls, rpc::TlsClient::Load(config.tls));
  std::unique_ptr<Cluster> cluster(new Cluster(config, directory, std::move(tls)));
  LOCKSTEP_RETURN_IF_ERROR(cluster->ReservePorts(&cluster->endpoints_));
  LOCKSTEP_RETURN_IF_ERROR(cluster->ReservePorts(&cluster->peers_));
  std::filesystem::create_directory(directory);
  LOCKSTEP_RETURN_IF_ERROR(cluster->StartAll());
  LOCKSTEP_RETURN_IF_ERROR(cluster->Leader().status());
  return cluster;
}

absl::Status Cluster::StartAll() {
  for (std::size_t node = 0; node < size(); ++node) {
    LOCKSTEP_RETURN_IF_ERROR(StartNode(node));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> Cluster::Version() {
  const std::unique_ptr<Api> native =
      config_.etcd ? MakeEtcdApi(tls_) : MakeLockstepApi(config_.max_age, tls_);
  LOCKSTEP_ASSIGN_OR_RETURN(const NodeStatus status,
                            native->Status(endpoints_.front(), Seconds(10)));
  return status.version;
}

std::uint64_t Cluster::DiskBytes() const {
  std::uint64_t bytes = 0;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator entry(directory_, error), end;
       !error && entry != end; entry.increment(error)) {
    if (struct stat file{}; lstat(entry->path().c_str(), &file) == 0) {
      bytes += static_cast<std::uint64_t>(file.st_blocks) * 512;
    }
  }
  return bytes;
}

std::vector<std::string> Cluster::CommandOf(std::size_t node) const {
  const std::string number = std::to_string(node + 1);
  const std::string data = directory_ / number;
  std::vector<std::string> command = {config_.program};
  if (config_.etcd) {
    const std::string scheme = config_.tls.enabled ? "https://" : "http://";
    const std::string client = scheme + endpoints_[node].ToString();
    const std::string peer = scheme + peers_[node].ToString();
    std::string all;
    for (std::size_t i = 0; i < size(); ++i) {
      absl::StrAppend(&all, all.empty() ? "" : ",", i + 1, "=", scheme, peers_[i].ToString());
    }
    command.insert(command.end(),
                   {"--name", number, "--data-dir", data, "--listen-client-urls", client,
                    "--advertise-client-urls", client, "--listen-peer-urls", peer,
                    "--initial-advertise-peer-urls", peer, "--initial-cluster", all, "--log-level",
                    "warn", "--quota-backend-bytes", "8589934592"});
  } else {
    command.insert(command.end(), {"--node-id", number, "--data-dir", data, "--listen-metrics",
                                   "off", "--log-level", "warning"});
    for (std::size_t i = 0; i < size(); ++i) {
      command.insert(command.end(), {"--peer", absl::StrCat(i + 1, "=", peers_[i].ToString(), ",",
                                                            endpoints_[i].ToString())});
    }
  }
  if (const net::TlsFiles& tls = config_.tls; tls.enabled) {  // both programs have these flags
    command.insert(command.end(), {"--cert-file", tls.cert_file, "--key-file", tls.key_file,
                                   "--peer-cert-file", tls.cert_file, "--peer-key-file",
                                   tls.key_file, "--peer-trusted-ca-file", tls.ca_file});
  }
  command.insert(command.end(), config_.flags.begin(), config_.flags.end());
  return command;
}

absl::Status Cluster::StartNode(std::size_t node) {
  LOCKSTEP_ASSIGN_OR_RETURN(
      nodes_[node], Child::Start(CommandOf(node), directory_ / absl::StrCat(node + 1, ".log")));
  return absl::OkStatus();
}

std::vector<ServerProcess> Cluster::servers() const {
  std::vector<ServerProcess> servers;
  for (std::size_t node = 0; node < size(); ++node) {
    servers.push_back({std::to_string(node + 1), nodes_[node]->pid()});
  }
  return servers;
}

absl::Status Cluster::CheckRunning() {
  for (std::size_t node = 0; node < size(); ++node) {
    if (!nodes_[node]->running()) {
      return absl::UnavailableError(
          absl::StrCat(config_.program,
                       " has exited: ", LastLines(directory_ / absl::StrCat(node + 1, ".log"))));
    }
  }
  return CheckInterrupted();
}

absl::StatusOr<std::size_t> Cluster::Leader() {
  for (const Instant deadline = Now() + kStartupTimeout;;) {
    const absl::StatusOr<Address> leader = FindLeader(*api_, endpoints_, Milliseconds(500));
    if (leader.ok()) {
      return static_cast<std::size_t>(std::find(endpoints_.begin(), endpoints_.end(), *leader) -
                                      endpoints_.begin());
    }
    LOCKSTEP_RETURN_IF_ERROR(CheckRunning());
    if (Now() >= deadline) {
      return leader.status();
    }
  }
}

void Cluster::TerminateAll() {
  for (const std::unique_ptr<Child>& node : nodes_) {
    node->Terminate(Seconds(30));
  }
}

absl::Status Cluster::WaitForCatchUp(std::size_t node) {
  LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t leader, Leader());
  LOCKSTEP_ASSIGN_OR_RETURN(const NodeStatus wanted, api_->Status(endpoints_[leader], Seconds(10)));
  for (const Instant deadline = Now() + kStartupTimeout; Now() < deadline;) {
    const absl::StatusOr<NodeStatus> reached = api_->Status(endpoints_[node], Seconds(1));
    if (reached.ok() && reached->applied_index >= wanted.applied_index) {
      return absl::OkStatus();
    }
    LOCKSTEP_RETURN_IF_ERROR(CheckRunning());
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  return absl::UnavailableError(absl::StrCat(config_.name, ": a node did not catch up in ",
                                             ToSeconds(kStartupTimeout), " s"));
}

std::vector<ServerProcess> WithRoles(std::vector<ServerProcess> servers, Api& api,
                                     const std::vector<Address>& endpoints) {
  for (std::size_t i = 0; servers.size() == endpoints.size() && i < servers.size(); ++i) {
    if (const absl::StatusOr<NodeStatus> status = api.Status(endpoints[i], Seconds(10));
        status.ok()) {
      servers[i].role = status->is_leader ? MemberRole::kLeader : MemberRole::kFollower;
    }
  }
  return servers;
}

absl::StatusOr<Address> FindLeader(Api& api, const std::vector<Address>& endpoints,
                                   Duration timeout) {
  const Instant deadline = Now() + timeout;
  for (;;) {
    std::string responses;
    for (const Address& endpoint : endpoints) {
      const absl::StatusOr<NodeStatus> status = api.Status(endpoint, std::min(timeout, Seconds(1)));
      if (status.ok() && status->is_leader) {
        return endpoint;
      }
      absl::StrAppend(&responses, responses.empty() ? "" : "; ",
                      status.ok() ? endpoint.ToString() + " is not the leader"
                                  : std::string(status.status().message()));
    }
    LOCKSTEP_RETURN_IF_ERROR(CheckInterrupted());
    if (Now() >= deadline) {
      return absl::UnavailableError("no endpoint is the leader: " + responses);
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
}

}  // namespace lockstep::server::bench
