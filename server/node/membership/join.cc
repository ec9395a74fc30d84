#include "server/node/membership/join.h"

#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/address_matcher.h"
#include "server/node/datadir/directory.h"
#include "server/node/datadir/join_record.h"
#include "server/node/datadir/markers.h"
#include "server/node/datadir/member_file.h"
#include "server/node/membership/bootstrap.h"
#include "server/node/membership/initial_cluster.h"
#include "server/node/membership/join_client.h"
#include "storage/log/spill_store.h"
#include "storage/node_store.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

class Joiner {
 public:
  Joiner(Launcher& launcher, const Settings& settings)
      : launcher_(launcher),
        files_(launcher.host().files),
        settings_(settings),
        log_(launcher.log()),
        directory_(settings.data_dir),
        path_(directory_ / kJoinRecordName) {}

  std::variant<std::monostate, NodeId, StartFailure> Run() {
    if (const absl::Status failure = MakeDirectories(files_, directory_); !failure.ok()) {
      return DataFailure(absl::StrCat("data-dir: ", failure.message()));
    }
    const std::unique_ptr<DirectoryLock> lock = files_.TryLockDirectory(directory_);
    if (lock == nullptr) {
      return DataFailure(absl::StrCat(directory_.string(),
                                      ": another process is joining with this data directory"));
    }
    // An earlier start may have failed to sync the directory entries that are read below.
    if (const absl::Status failure = files_.SyncDirectory(directory_); !failure.ok()) {
      return DataFailure(failure);
    }
    if (std::optional<StartFailure> failure = LoadOrCreateRecord()) {
      return *failure;
    }
    if (record_.files_made) {
      LogIdentity();
      return record_.node;
    }
    if (record_.repairs != NodeId() && record_.node == NodeId() && !settings_.repair) {
      return DataFailure(absl::StrCat(record_.corruption, "; repair is off"));
    }
    if (settings_.etcd && record_.repairs == NodeId()) {
      if (std::optional<StartFailure> failure = UseInitialCluster()) {
        return *failure;
      }
    } else if (record_.node == NodeId()) {
      const bool bootstraps = settings_.bootstraps() && record_.repairs == NodeId();
      if (std::optional<StartFailure> failure = bootstraps ? BootstrapCluster() : JoinCluster({})) {
        return *failure;
      }
    }
    if (record_.node == NodeId()) {
      return std::monostate();
    }
    if (std::optional<StartFailure> failure = CreateFiles()) {
      return *failure;
    }
    return record_.node;
  }

 private:
  std::optional<StartFailure> LoadOrCreateRecord() {
    if (!MayExist(files_, path_)) {
      if ((settings_.etcd || settings_.auto_join) && MayExist(files_, directory_ / "log.db")) {
        // The node was restored, or was a member under other flags.
        return RebuildRecord(
            absl::StrCat(directory_.string(), ": no member has run with this data yet"));
      }
      for (const char* name : {"log.db", "state.db"}) {
        if (MayExist(files_, directory_ / name)) {
          return DataFailure(absl::StrCat(
              (directory_ / name).string(),
              ": belongs to a node that did not join its cluster: start it with node-id and peer. "
              "If it was removed or has lost its data, empty the data directory and join again"));
        }
      }
      if (settings_.expects_data) {
        return DataFailure(
            absl::StrCat(directory_.string(),
                         ": empty, but initial-cluster-state is 'existing': mount the node's data, "
                         "or replace the member with --join-replaces"));
      }
      if (settings_.bootstraps()) {
        if (const absl::Status failure = WriteBootstrapState(files_, directory_, {}, {});
            !failure.ok()) {
          return DataFailure(failure);
        }
      }
      record_.cluster = settings_.cluster_id();
      record_.incarnation = GenerateIncarnation(launcher_.host().environment);
      return Store();
    }
    const absl::StatusOr<std::string> text = ReadFile(files_, path_);
    if (!text.ok()) {
      return DataFailure(text.status());
    }
    const std::optional<JoinRecord> record = ParseJoinRecord(*text);
    if (!record) {
      return ReplaceCorruptRecord();
    }
    if (!settings_.etcd && record->cluster != settings_.cluster_id()) {
      return DataFailure(absl::StrCat(
          path_.string(), ": belongs to cluster ", record->cluster.value, ", not to ",
          settings_.cluster_id().value, ", named '", settings_.cluster_name,
          "'. Correct cluster-name; or, if the cluster was recovered or restored under "
          "that name, start this node with an empty data directory"));
    }
    record_ = *record;
    return CheckResumable();
  }

  std::optional<StartFailure> ReplaceCorruptRecord() {
    const std::string corruption = absl::StrCat(path_.string(), ": corrupt, or of a newer version");
    if (std::optional<StartFailure> failure = RebuildRecord(corruption)) {
      return failure;
    }
    log_.Write(LogLevel::kError, "join-record-restored",
               {Field("damage", corruption), Field("as", record_.node)});
    return std::nullopt;
  }

  // Rebuilds the join record from intact databases and the file `members`, which supplies the node ID. `why` is the
  // error message if that is impossible.
  std::optional<StartFailure> RebuildRecord(const std::string& why) {
    const std::optional<MemberFile> members = ReadMemberFile(files_, directory_, &log_);
    if (!members || members->cluster != settings_.cluster_id()) {
      return DataFailure(why);
    }
    absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Reopen(
        directory_.string(), files_.vfs(), {members->cluster, members->node},
        storage::Expect::kFiles, storage::Data::kIndexIfLarge);
    if (!store.ok()) {
      return DataFailure(absl::StrCat(why, ", and ", std::string(store.status().message())));
    }
    record_ = {.cluster = members->cluster,
               .incarnation = store->incarnation(),
               .repairs = settings_.node_id,
               .aside = {},
               .corruption = "only the join record is corrupt",
               .node = members->node,
               .files_made = true};
    return Store();
  }

  void LogIdentity() {
    if (record_.repairs == NodeId()) {
      log_.Write(LogLevel::kInfo, "join-ignored",
                 {Field("reason", settings_.etcd
                                      ? "this member has data, so the 'initial-' flags are ignored"
                                      : "this node has already joined"),
                  Field("as", record_.node)});
    } else if (record_.node != settings_.node_id) {
      log_.Write(
          LogLevel::kInfo, "number-of-record",
          {Field("as", record_.node), Field("configured", settings_.node_id),
           Field("reason", absl::StrCat("the member was rebuilt from its peers to replace node ",
                                        record_.repairs.value, ": ", record_.corruption))});
    }
  }

  // Moves any remaining corrupt files of a repair to their subdirectory. They are never deleted.
  absl::Status MoveAside() {
    if (record_.repairs == NodeId()) {
      return absl::OkStatus();
    }
    const std::filesystem::path aside = directory_ / record_.aside;
    LOCKSTEP_RETURN_IF_ERROR(MakeDirectories(files_, aside));
    LOCKSTEP_RETURN_IF_ERROR(ReplaceFile(
        files_, aside / "damage",
        absl::StrCat("Files of node ", record_.repairs.value, " of cluster ", record_.cluster.value,
                     ", moved here because of\n", record_.corruption, "\n")));
    LOCKSTEP_ASSIGN_OR_RETURN(std::vector<std::string> names,
                              DatabaseFileNames(files_, directory_));
    names.push_back(absl::StrCat("state.db", storage::kSpillSuffix));  // a crash may have left it
    names.push_back(kDivergedName);  // last, because it marks the other files as diverged
    return MoveFiles(files_, names, directory_, aside);
  }

  std::string OwnPeerAddress() {
    std::string advertised = settings_.advertised_peer_address().ToString();
    if (!settings_.bootstraps() || settings_.given.contains("advertise-peer") ||
        !IsDialable(settings_.peer_address())) {
      return advertised;
    }
    if (!discovered_address_.empty()) {
      return discovered_address_;
    }
    // The advertised address comes from the data directory, which may be a copy from another machine.
    const std::string bound = settings_.peer_address().ToString();
    AddressMatcher matcher(launcher_.host().environment, AddressMatcher::kTimeoutAtStart);
    return matcher.IsSame(advertised, bound) ? advertised : bound;
  }

  v1::JoinClusterRequest MakeRequest() {
    v1::JoinClusterRequest request;
    request.set_cluster_id(record_.cluster.value);
    request.set_incarnation(record_.incarnation.value);
    request.set_peer_address(OwnPeerAddress());
    request.set_client_address(settings_.advertised_client_address().ToString());
    request.set_priority(static_cast<std::uint32_t>(settings_.join_priority));
    request.set_stay_learner(settings_.join_as_learner);
    request.set_replaces(settings_.join_replaces.value);
    request.set_rules_known(raft::kRulesKnown);
    if (record_.repairs != NodeId()) {
      request.set_stay_learner(false);
      request.set_replaces(record_.repairs.value);
      request.set_keeps_standing(true);
      request.set_origin(known_ ? known_->membership.origin.value : 0);
    }
    return request;
  }

  std::optional<StartFailure> Store() {
    const absl::Status failure = ReplaceFile(files_, path_, ToText(record_));
    return failure.ok() ? std::nullopt : std::optional(DataFailure(failure));
  }

  // An interrupted bootstrap must not continue as a join, or vice versa: other nodes may depend on it.
  std::optional<StartFailure> CheckResumable() {
    if (record_.files_made || record_.repairs != NodeId()) {
      return std::nullopt;  // the bootstrap is over: its state may be corrupt
    }
    const auto stored = ReadBootstrapState(files_, directory_);
    if (!stored.ok()) {
      return DataFailure(stored.status());
    }
    const bool bootstrapped = stored->has_value();
    const bool needs_id = record_.node == NodeId();
    if (needs_id && bootstrapped != settings_.bootstraps()) {
      return DataFailure(absl::StrCat(
          directory_.string(), bootstrapped
                                   ? ": belongs to a node that was bootstrapping a cluster: start "
                                     "it with bootstrap-expect, or with an empty data-dir"
                                   : ": belongs to a node that was joining a cluster: start it "
                                     "with join, or with an empty data-dir"));
    }
    if (const auto& state = *stored; state.has_value() &&
                                     state->phase == BootstrapPhase::kDecided &&
                                     NodeOf(state->proposal, record_.incarnation) == record_.node) {
      initial_membership_ = MembershipOf(state->proposal);
    }
    return std::nullopt;
  }

  // Starts over after an interrupted attempt: until the node has files, no peer knows it, and its flags may have been
  // corrected. Leaves record_.node 0 if a stop was requested.
  std::optional<StartFailure> UseInitialCluster() {
    record_.node = {};
    const auto found = FindInitialIdentity(launcher_, settings_);
    if (const auto* failure = std::get_if<StartFailure>(&found)) {
      return *failure;
    }
    if (const auto* identity = std::get_if<InitialIdentity>(&found)) {
      record_.cluster = identity->cluster;
      record_.node = identity->node;
      initial_membership_ = identity->initial_membership;
      return Store();
    }
    return std::nullopt;
  }

  // Leaves record_.node 0 if a stop was requested.
  std::optional<StartFailure> BootstrapCluster() {
    const auto outcome = Bootstrap(launcher_, settings_, record_.incarnation);
    if (const auto* failure = std::get_if<StartFailure>(&outcome)) {
      return *failure;
    }
    if (const auto* existing = std::get_if<ExistingCluster>(&outcome)) {
      discovered_address_ = existing->own_address;
      return settings_.auto_join ? JoinCluster(existing->members)
                                 : StartFailure{ExitCode::kNotJoined, existing->refusal};
    }
    if (const auto* proposal = std::get_if<Proposal>(&outcome)) {
      record_.node = NodeOf(*proposal, record_.incarnation);
      initial_membership_ = MembershipOf(*proposal);
      log_.Write(LogLevel::kInfo, "formed",
                 {Field("as", record_.node), Field("members", raft::ToText(initial_membership_))});
      return Store();
    }
    return std::nullopt;
  }

  // Leaves record_.node 0 if a stop was requested.
  std::optional<StartFailure> JoinCluster(std::vector<raft::Member> others) {
    if (record_.repairs != NodeId()) {
      known_ = ReadMemberFile(files_, directory_, &log_);
    }
    if (known_) {
      for (const auto& [id, member] : known_->membership.members) {
        if (id != record_.repairs) {
          others.push_back(member);
        }
      }
    }
    const auto outcome = RequestJoin(launcher_, settings_, others, MakeRequest());
    if (const auto* failure = std::get_if<StartFailure>(&outcome)) {
      return *failure;
    }
    const auto* response = std::get_if<v1::JoinClusterResponse>(&outcome);
    return response != nullptr ? Accept(*response) : std::nullopt;
  }

  std::optional<StartFailure> Accept(const v1::JoinClusterResponse& response) {
    if (ClusterId{response.cluster_id()} != record_.cluster || response.node_id() == 0 ||
        response.node_id() > INT64_MAX) {
      return StartFailure{ExitCode::kNotJoined,
                          absl::StrCat("invalid join response from cluster ", response.cluster_id(),
                                       ", which assigns node ID ", response.node_id())};
    }
    // Move the files exactly now. Without a leader they may be the last copy; with an ID, a start creates new files.
    if (const absl::Status moved = MoveAside(); !moved.ok()) {
      return DataFailure(moved);
    }
    if (const absl::Status stored = StorePeerSecrets(response.peer_secrets()); !stored.ok()) {
      return DataFailure(stored);
    }
    record_.node = {response.node_id()};
    // The origin keeps the node from following a leader of another cluster with this name. A crash before the files are
    // created loses it, and the node then follows the first leader that contacts it.
    initial_membership_.origin = {response.origin()};
    log_.Write(LogLevel::kInfo, "joined", {Field("as", record_.node)});
    return Store();
  }

  // Without the file, the node admits a leader that has no proof to give.
  absl::Status StorePeerSecrets(const std::string& secrets) {
    const std::filesystem::path path = directory_ / kPeerSecretName;
    if (!secrets.empty()) {
      return ReplaceFile(files_, path, secrets);
    }
    return MayExist(files_, path) ? RemoveAll(files_, path) : absl::OkStatus();
  }

  std::optional<StartFailure> CreateFiles() {
    // A joining node learns the members from the log.
    const absl::StatusOr<storage::NodeStore> store = storage::NodeStore::Open(
        directory_.string(), files_.vfs(), storage::Identity{record_.cluster, record_.node},
        storage::FirstStart{.incarnation = record_.incarnation, .membership = initial_membership_});
    if (!store.ok()) {
      return DataFailure(store.status());
    }
    record_.files_made = true;
    return Store();
  }

  Launcher& launcher_;
  FileSystem& files_;
  const Settings& settings_;
  EventLog& log_;
  const std::filesystem::path directory_;
  const std::filesystem::path path_;
  JoinRecord record_;
  std::string discovered_address_;       // this node's, as the initial members would list it
  std::optional<MemberFile> known_;      // read for a repair
  raft::Membership initial_membership_;  // after a join, only the origin is set
};

}  // namespace

std::variant<std::monostate, NodeId, StartFailure> Join(Launcher& launcher,
                                                        const Settings& settings) {
  return Joiner(launcher, settings).Run();
}

}  // namespace lockstep::server
