// `lockstepctl recover`: creates a new one-member cluster from a stopped node's data directory. It first explains on
// standard error what will be lost, and prompts for confirmation.

#include "server/node/datadir/recover.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cerrno>
#include <filesystem>
#include <iostream>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/node/base/text.h"
#include "server/node/datadir/member_directory.h"
#include "server/shell/config/rows.h"
#include "server/shell/os/system_host.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/import/counted.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

std::string ListLosses(const storage::Losses& losses) {
  std::string text;
  for (const std::string& key : losses.lost) {
    absl::StrAppend(&text, "lost ", Quoted(key), "\n");
  }
  for (const std::string& key : losses.uncertain) {
    absl::StrAppend(&text, "uncertain ", Quoted(key), "\n");
  }
  return text;
}

std::string KeysAsJson(const std::set<std::string>& keys) {
  return JsonArray(keys, [](const std::string& key) { return Json().Bytes("key", key).Object(); });
}

void ExplainRecovery(const RecoverOptions& options, const RecoverPlan& plan) {
  std::cerr
      << "This creates a NEW cluster, '" << options.new_cluster_name << "', with node "
      << plan.node.value << " as its only member, from " << options.data_dir.string() << ".\n"
      << "It will hold this node's data: up to index " << plan.last.index.value << " of term "
      << plan.last.term.value << ", revision " << plan.held.revision.value << ", with "
      << Counted(plan.keys, "key") << " and digest " << absl::StrFormat("%016x", plan.held.digest)
      << ".\n"
      << "Entries up to index " << plan.applied.value
      << " are known to be committed; all later ones in this node's log will count as committed.\n"
      << "Every acknowledged write that has not reached this node is LOST.\n"
      << "So that no index or revision is reused, the new cluster starts at index "
      << plan.summary.applied_index.value << " and revision " << plan.summary.revision.value
      << ", without sessions.\n"
      << "All history is compacted, so watchers must list again. Each lease restarts with "
         "its full TTL.\n"
      << "The old cluster was: " << raft::ToText(plan.members)
      << ". Do not restart its other members: the new cluster rejects them,\n"
      << "and a quorum of them would continue as the old cluster. Move their data directories "
         "away.\n";
  if (!plan.losses.empty()) {
    std::cerr << ListLosses(plan.losses)
              << "Keys that are LOST, because their values are corrupt: " << plan.losses.lost.size()
              << ". Keys that may be wrong, because a transaction compared a corrupt value: "
              << plan.losses.uncertain.size() << ".\n";
  }
}

// Prompts for the new cluster's name. Returns false if it does not match, or without a terminal.
bool ConfirmRecovery(const RecoverOptions& options) {
  if (isatty(STDIN_FILENO) == 0) {
    std::cerr << "lockstepctl: nothing was done: confirm with --yes-lose-what-only-others-had\n";
    return false;
  }
  std::cerr << "Type the new cluster's name to continue: " << std::flush;
  std::string typed;
  std::getline(std::cin, typed);
  if (typed != options.new_cluster_name) {
    std::cerr << "lockstepctl: nothing was done\n";
    return false;
  }
  return true;
}

std::string StartInstructions(const RecoverOptions& options, const RecoverPlan& plan) {
  const std::string node = plan.node == NodeId() ? "N" : absl::StrCat(plan.node.value);
  std::string text = absl::StrCat(
      "start it with: ", options.state_machine == nullptr ? "lockstepd" : program_invocation_name,
      " --cluster-name ", options.new_cluster_name, " --node-id ", node, " --data-dir ",
      options.data_dir.string(), " --initial-cluster-state existing --peer ", node, "=",
      options.peer_address, ",", options.client_address, "\n");
  if (plan.had_joined) {
    absl::StrAppend(&text, "or as it was last started, with the cluster-name ",
                    options.new_cluster_name, "\n");
  }
  return text;
}

class RecoverCommand final : public Command {
 public:
  Needs needs() const override { return Needs::kGlobalFlags; }

  void DeclareFlags(CLI::App& app) override {
    app.add_option("--data-dir", data_dir_,
                   "Data directory of the stopped node. Its files are copied before any change.")
        ->type_name("PATH")
        ->required();
    app.add_option("--new-cluster-name", options_.new_cluster_name,
                   "Name of the new cluster. It must differ from the old name, so that returning "
                   "members of the old cluster are rejected.")
        ->type_name("NAME")
        ->required();
    app.add_option("--cluster-name", options_.cluster_name,
                   "Name of the old cluster, checked against the data directory. Default: read "
                   "from the directory.")
        ->type_name("NAME");
    app.add_option("--node-id", node_,
                   "Node ID. Default: read from the file 'members' in the data directory.")
        ->type_name("ID");
    app.add_option("--peer-address", options_.peer_address,
                   "Peer address that the node will advertise.")
        ->type_name("HOST:PORT")
        ->required();
    app.add_option("--client-address", options_.client_address,
                   "Client address that the node will advertise.")
        ->type_name("HOST:PORT")
        ->required();
    app.add_flag("--salvage", options_.salvage,
                 "Continue if current values are corrupt: delete their keys, keep all others, "
                 "and list the keys that are lost.");
    app.add_flag("--yes-lose-what-only-others-had", confirmed_,
                 "Skip the confirmation prompt. Required without a terminal.");
  }

  absl::Status Parse(const Context&) override {
    options_.data_dir = NodeDirectoryOf(SystemFileSystem(), data_dir_);
    if (options_.new_cluster_name.empty() || options_.new_cluster_name == options_.cluster_name) {
      return Invalid("recover: --new-cluster-name must differ from --cluster-name");
    }
    for (const std::string& text : {options_.peer_address, options_.client_address}) {
      LOCKSTEP_RETURN_IF_ERROR(Annotate("recover", ParseDialed(text).status()));
    }
    if (!node_.empty()) {
      LOCKSTEP_ASSIGN_OR_RETURN(options_.node, ParseNodeId("recover: --node-id", node_));
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    options_.state_machine = context.state_machine;
    options_.skip = SkipSourceOf(SystemHost().environment);
    const bool json = context.json;
    const absl::StatusOr<RecoverPlan> plan = PlanRecovery(SystemFileSystem(), options_);
    if (!plan.ok()) {
      return PrintInvalid(plan.status(), json);
    }
    if (plan->unfinished.empty()) {
      ExplainRecovery(options_, *plan);
      if (!confirmed_ && !ConfirmRecovery(options_)) {
        return {.code = ExitCode::kNotDone, .out = {}, .err = {}};
      }
    }
    const absl::StatusOr<std::filesystem::path> copy = Recover(SystemHost(), options_);
    if (!copy.ok()) {
      return PrintInvalid(copy.status(), json);
    }
    const absl::StatusOr<storage::Losses> losses = ReadLosses(SystemFileSystem(), *copy);
    if (!losses.ok()) {
      return Print(
          net::Unknown{.reason = absl::StrCat(
                           "the recovery is complete, but its lost keys cannot be listed: ",
                           losses.status().message())},
          json);
    }
    Printed printed;
    if (!json) {
      printed.out = absl::StrCat(ListLosses(*losses), "done; the old files are in ", copy->string(),
                                 "\n", StartInstructions(options_, *plan));
    } else if (options_.salvage || !losses->empty()) {
      printed.out = OkJson()
                        .Raw("lost", KeysAsJson(losses->lost))
                        .Raw("uncertain", KeysAsJson(losses->uncertain))
                        .Line();
    } else {
      printed.out = "{\"ok\": true}\n";
    }
    return printed;
  }

 private:
  std::string data_dir_;
  std::string node_;
  bool confirmed_ = false;
  RecoverOptions options_;
};

}  // namespace

void AddRecover(CLI::App& app, CommandSet& commands) {
  commands.Add<RecoverCommand>(
      app, "recover",
      "Recover from the permanent loss of a quorum: create a new one-member cluster from the data "
      "directory of a stopped node. Writes that only other members had are lost.");
}

}  // namespace lockstep::server::ctl
