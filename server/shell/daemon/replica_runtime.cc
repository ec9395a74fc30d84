#include "server/shell/daemon/replica_runtime.h"

#include <algorithm>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/kv/machine/machine.h"
#include "net/system_environment.h"
#include "server/node/base/protection.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/node_files.h"
#include "server/shell/config/ignored_settings.h"
#include "server/shell/os/system_host.h"
#include "server/shell/rpc/remote_access.h"
#include "server/shell/rpc/system_tls_inspector.h"

namespace lockstep::server {
namespace {

// Whether the node has joined through a leader that asks for no proof, and so has given it no secret. A node that was
// added with etcd's API has not asked a leader.
bool HasJoinedWithoutSecret(const Settings& settings, const PeerSecrets& secrets,
                            const raft::Membership& membership) {
  if (!membership.members.empty() || !secrets.loaded().empty()) {
    return false;
  }
  const std::optional<JoinRecord> record =
      ReadJoinRecord(SystemFileSystem(), settings.data_dir).value_or(std::nullopt);
  return record && (!settings.etcd || record->repairs != NodeId());
}

}  // namespace

std::variant<std::unique_ptr<ReplicaRuntime>, StartFailure> ReplicaRuntime::Start(
    const Dependencies& dependencies) {
  const Settings& settings = dependencies.settings;
  NodeLog& log = dependencies.log;
  const Instant begin = Driver::Now();
  const absl::StatusOr<std::shared_ptr<PeerSecrets>> secrets = PeerSecrets::Load(settings);
  if (!secrets.ok()) {
    return StartFailure{ExitCode::kUsage, std::string(secrets.status().message())};
  }
  auto opened = OpenNodeFiles(SystemHost(), settings, &log);
  if (const auto* failure = std::get_if<StartFailure>(&opened)) {
    return *failure;
  }
  auto& [wal_lock, store, stored] = std::get<OpenedFiles>(opened);
  const std::size_t entries = stored.log.entries.size();
  const Index applied = stored.image.summary.applied_index;
  const Term term = stored.log.hard_state.current_term;
  const bool resumes = term != Term() || applied != Index();
  std::string error;
  ReplicaConfig config = settings.replica();
  config.raft.incarnation = store.incarnation();
  config.audits = !settings.audit_log.empty();
  std::optional<Replica> replica =
      Replica::Start(config, std::move(stored), Random(net::SystemEnvironment().RandomNumber()),
                     Driver::Now(), &error);
  if (!replica) {
    // Each file may be intact while one of them has been rolled back.
    return StartFailure{ExitCode::kDataFolder, absl::StrCat(settings.data_dir, ": ", error), true};
  }
  log.SetContext(term, Role::kFollower);
  log.Write(LogLevel::kInfo, "recovered",
            {Field("log_entries", entries), Field("keys", replica->machine().key_count()),
             Field("applied_index", applied), Field("took_ms", Driver::Now() - begin)});
  if (resumes) {
    for (const IgnoredSetting& ignored :
         FindIgnoredSettings(settings, replica->GetStatus(Driver::Now()).membership.membership)) {
      log.Write(LogLevel::kWarning, "setting-without-effect",
                {Field("setting", ignored.setting), Field("counts", ignored.in_effect),
                 Field("change", ignored.change)});
    }
  }
  if (HasJoinedWithoutSecret(settings, **secrets,
                             replica->GetStatus(Driver::Now()).membership.membership)) {
    (*secrets)->NoteOlderRelease();
  }

  return std::unique_ptr<ReplicaRuntime>(new ReplicaRuntime(
      dependencies, std::move(wal_lock), std::move(store), *std::move(replica), *secrets));
}

ReplicaRuntime::ReplicaRuntime(const Dependencies& dependencies,
                               std::unique_ptr<DirectoryLock> wal_lock, storage::NodeStore store,
                               Replica replica, std::shared_ptr<PeerSecrets> secrets)
    : settings_(dependencies.settings),
      log_(dependencies.log),
      metrics_(dependencies.metrics),
      wal_lock_(std::move(wal_lock)),
      store_(std::move(store)),
      disk_(&store_, settings_.data_dir),
      member_file_(SystemHost(), settings_, &log_),
      directory_(settings_.node_id, settings_.members, net::SystemEnvironment()),
      secrets_(std::move(secrets)),
      transport_(TransportOptions(dependencies.certificates.outgoing(), replica), {}),
      peer_calls_(std::make_unique<rpc::NodeTransport>(dependencies.certificates.outgoing().peers,
                                                       settings_.dns_server),
                  secrets_),
      client_calls_(dependencies.certificates.outgoing().clients, settings_.dns_server) {
  // The driver reports only changes.
  SetMembership(replica.GetStatus(Driver::Now()).membership.membership);
  directory_.SetTransport(&transport_);
  const AdmissionLimits limits{.queued_requests_max = settings_.queued_requests_max,
                               .queued_peer_bytes_max = settings_.queued_peer_bytes_max,
                               .queued_request_bytes_max = settings_.queued_request_bytes_max,
                               .response_bytes_max = settings_.response_bytes_max,
                               .pending_requests_max = settings_.core.limits.pending_requests_max,
                               .uncommitted_bytes_max = settings_.core.raft.uncommitted_bytes_max,
                               .paced_requests_max = AdmissionLimits().paced_requests_max +
                                                     4 * settings_.queued_requests_max,
                               .paced_request_bytes_max = 8 * settings_.queued_request_bytes_max,
                               .request_limits = settings_.core.limits,
                               .slow_request = settings_.slow_request,
                               .withholds_keys = [this](const kv::StandbyState& state) {
                                 return !WhyUnprotected(settings_, state).empty();
                               }};
  PeerSender* const sender = this;
  driver_ =
      std::make_unique<Driver>(std::move(replica), limits, &disk_, sender, &dependencies.observer);
  started_driver_ = driver_.get();
  context_ = {
      .settings = &settings_,
      .thresholds = {.watch_fragment_bytes =
                         settings_.core.limits.request_bytes_max + kRequestOverheadBytes,
                     .streamed_range_bytes = settings_.core.exclusive_read_bytes,
                     // Leave half of the cores to other work.
                     .password_tasks = std::clamp(std::thread::hardware_concurrency() / 2, 1U, 8U)},
      .environment = &net::SystemEnvironment(),
      .files = &SystemFileSystem(),
      .dispatcher = driver_.get(),
      .metrics = &metrics_,
      .directory = &directory_,
      .peer_transport = &peer_calls_,
      .client_transport = &client_calls_,
      .crypto = &dependencies.crypto,
      .verifies_peers = !settings_.peer_cert_file.empty(),
      .required_peer_secrets =
          [this] { return secrets_->are_required() ? secrets_->ToText() : ""; },
      .incarnation = store_.incarnation(),
      .log_link_target = store_.log().link_target(),
      .links = [this] { return transport_.Stats(); },
      .started = Driver::Now(),
      .log = &log_,
      .certificates = [&certificates =
                           dependencies.certificates] { return certificates.Describe(); },
      .pin_value_files = [this] { return store_.state().PinValueFiles(); },
      .remote_access = std::bind_front(&LoadRemoteAccess, std::cref(settings_)),
      .accepts_connections = &AcceptsConnections,
      .tls_inspector = NewTlsInspector(settings_)};
}

// The transport's threads call the driver, so they end before it is destroyed.
ReplicaRuntime::~ReplicaRuntime() {
  directory_.SetTransport(nullptr);
  transport_.Shutdown();
}

PeerTransportOptions ReplicaRuntime::TransportOptions(const OutgoingTls& tls,
                                                      const Replica& replica) {
  PeerTransportOptions options;
  // Each request that is forwarded is a message, and so is its response.
  options.outbox.messages_max += settings_.core.limits.pending_requests_max;
  options.tls = tls.peers;
  options.cluster = settings_.cluster_id();
  options.self = {settings_.node_id, settings_.IntroducedPeerAddress(
                                         replica.GetStatus(Driver::Now()).membership.membership)};
  options.prove = [secrets = secrets_](const std::string& introduction) {
    return secrets->Prove(net::kExchangeMethod, introduction);
  };
  options.election_timeout = settings_.replica().raft.election_timeout;
  options.on_lost = [this](NodeId peer) {
    if (Driver* const started = started_driver_) {
      started->MessagesLost(peer);
    }
  };
  options.on_refused = [this](NodeId peer) {
    if (Driver* const started = started_driver_) {
      started->ConnectionRefused(peer);
    }
  };
  options.on_connection_changed = [this] { directory_.changes().Notify(); };
  return options;
}

void ReplicaRuntime::SetMembership(const raft::Membership& membership) {
  secrets_->SetClusterVersion(membership.rules);
  directory_.SetMembership(membership);
  member_file_.Keep(membership);
  std::vector<NodeId> peers;
  for (const PeerTarget& peer : directory_.Peers()) {
    peers.push_back(peer.id);
  }
  metrics_.AddPeers(peers);
}

bool ReplicaRuntime::Stop(Duration timeout) {
  const bool clean = driver_->Stop(timeout);
  if (timeout.ns > 0) {
    if (const absl::Status status =
            RecordCleanStop(SystemFileSystem(), settings_.data_dir, driver_->replica());
        !status.ok()) {
      log_.Write(LogLevel::kWarning, "clean-stop-not-recorded",
                 {Field("error", std::string(status.message()))});
    }
  }
  return clean;
}

}  // namespace lockstep::server
