// `lockstepctl downgrade`: prepares a stopped node's files for the previous release.

#include <CLI/CLI.hpp>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/datadir/member_directory.h"
#include "server/node/datadir/member_file.h"
#include "server/shell/os/system_host.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "storage/node_store.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

constexpr char kPreviousRelease[] = "0.5";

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
    if (const absl::Status status = Downgrade(); !status.ok()) {
      return PrintInvalid(status, context.json);
    }
    return PrintLine(
        context.json
            ? absl::StrCat("{\"ok\": true, \"release\": \"", kPreviousRelease, "\"}")
            : absl::StrCat("done: lockstepd ", kPreviousRelease, " can be started on ", data_dir_));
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
    if (const absl::Status status = storage::CheckMayLower(files.stored); !status.ok()) {
      return absl::FailedPreconditionError(
          absl::StrCat(data_dir_, ": ", std::string(status.message()),
                       ". To roll back, restore a snapshot with that release"));
    }
    return files;
  }

  absl::Status Downgrade() const {
    LOCKSTEP_RETURN_IF_ERROR(FinishMoveIntoMember(SystemFileSystem(), data_dir_));
    LOCKSTEP_RETURN_IF_ERROR(LockIfOldEnough().status());
    LOCKSTEP_RETURN_IF_ERROR(MoveOutOfMember(SystemFileSystem(), data_dir_));
    LOCKSTEP_ASSIGN_OR_RETURN(storage::NodeFiles files, LockIfOldEnough());
    return storage::LowerNodeFiles(std::move(files));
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
      "Prepare a stopped node for a rollback to the previous release. Possible while one member "
      "still runs that release.");
}

}  // namespace lockstep::server::ctl
