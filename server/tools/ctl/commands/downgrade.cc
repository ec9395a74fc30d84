// `lockstepctl downgrade`: prepares a stopped node's files for the oldest release that its cluster allows.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "core/raft/membership.h"
#include "core/stored_state.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/node/datadir/wal_directory.h"
#include "server/shell/os/system_host.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "storage/node_store.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

// Returns the highest cluster version in the data or the log, committed or not.
std::uint32_t ClusterVersionIn(const StoredState& stored) {
  std::uint32_t version = stored.image.membership.membership.rules;
  for (const raft::Entry& entry : stored.log.entries) {
    if (entry.kind == raft::EntryKind::kMembership) {
      const std::optional<raft::Membership> membership =
          raft::DecodeMembership(entry.payload.view());
      version = std::max(version, membership ? membership->rules : raft::kRulesKnown);
    }
  }
  return version;
}

class DowngradeCommand final : public Command {
 public:
  Needs needs() const override { return Needs::kGlobalFlags; }

  void DeclareFlags(CLI::App& app) override {
    app.add_option("--data-dir", data_dir_, "Data directory of the stopped node.")
        ->type_name("PATH")
        ->required();
    app.add_option("--cluster-name", cluster_name_,
                   "Name of the cluster, checked against the data directory.")
        ->type_name("NAME");
    app.add_option("--node-id", node_text_,
                   "Node ID. Default: read from the file 'members' in the data directory.")
        ->type_name("ID");
  }

  absl::Status Parse(const Context&) override {
    if (!node_text_.empty()) {
      LOCKSTEP_ASSIGN_OR_RETURN(node_, ParseNodeId("downgrade: --node-id", node_text_));
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    const absl::StatusOr<std::string> release = Downgrade();
    if (!release.ok()) {
      return PrintInvalid(release.status(), context.json);
    }
    return PrintLine(context.json ? absl::StrCat("{\"ok\": true, \"release\": \"", *release, "\"}")
                                  : absl::StrCat("done: lockstepd ", *release,
                                                 " can be started on ", data_dir_));
  }

 private:
  absl::StatusOr<storage::NodeFiles> LockIfOldEnough() const {
    const std::filesystem::path directory = NodeDirectoryOf(SystemFileSystem(), data_dir_);
    LOCKSTEP_ASSIGN_OR_RETURN(
        const storage::Identity identity,
        IdentityOfDirectory(SystemFileSystem(), directory, cluster_name_, node_));
    LOCKSTEP_ASSIGN_OR_RETURN(
        storage::NodeFiles files,
        storage::LockNodeFiles(directory.string(), "", identity, storage::Expect::kFiles,
                               storage::kPageBytesDefault, storage::Data::kIndexIfLarge));
    const std::uint32_t version = ClusterVersionIn(files.stored);
    if (version > raft::kRulesOfRelease05) {
      return absl::FailedPreconditionError(
          absl::StrCat(data_dir_, ": the cluster is at version ", version,
                       ", which releases 0.1 to 0.5 cannot read. To roll back, restore a "
                       "snapshot with the older release"));
    }
    return files;
  }

  // Returns the oldest release that can open the directory now.
  absl::StatusOr<std::string> Downgrade() const {
    LOCKSTEP_RETURN_IF_ERROR(FinishMoveIntoMember(SystemFileSystem(), data_dir_));
    LOCKSTEP_RETURN_IF_ERROR(LockIfOldEnough().status());
    LOCKSTEP_RETURN_IF_ERROR(MoveOutOfMember(SystemFileSystem(), data_dir_));
    {
      LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeFiles files, LockIfOldEnough());
      if (ClusterVersionIn(files.stored) == raft::kRulesOfRelease05) {
        LOCKSTEP_RETURN_IF_ERROR(storage::LowerNodeFiles(std::move(files), storage::Release::k05));
        return "0.5";
      }
      if (ClusterVersionIn(files.stored) == raft::kRulesOfRelease04) {
        LOCKSTEP_RETURN_IF_ERROR(storage::LowerNodeFiles(std::move(files), storage::Release::k04));
        return "0.4";
      }
      if (ClusterVersionIn(files.stored) == raft::kRulesOfRelease03) {
        LOCKSTEP_RETURN_IF_ERROR(storage::LowerNodeFiles(std::move(files), storage::Release::k03));
        return "0.3";
      }
    }
    // Older releases do not support wal-dir.
    LOCKSTEP_ASSIGN_OR_RETURN(
        storage::NodeFiles files,
        LockAndMoveLogBack(SystemFileSystem(), data_dir_, {}, [&] { return LockIfOldEnough(); }));
    if (ClusterVersionIn(files.stored) >= raft::kRulesWithOrigin) {
      LOCKSTEP_RETURN_IF_ERROR(storage::LowerNodeFiles(std::move(files), storage::Release::k02));
      return "0.2";
    }
    LOCKSTEP_RETURN_IF_ERROR(storage::LowerNodeFiles(std::move(files)));
    return "0.1";
  }

  std::string data_dir_;
  std::string cluster_name_;  // empty: read from the data directory
  std::string node_text_;
  NodeId node_;  // 0: read from the data directory
};

}  // namespace

void AddDowngrade(CLI::App& app, CommandSet& commands) {
  commands.Add<DowngradeCommand>(
      app, "downgrade",
      "Prepare a stopped node for a rollback, and print the oldest release that can open its "
      "files: 0.1 to 0.5. Possible while one member still runs that release.");
}

}  // namespace lockstep::server::ctl
