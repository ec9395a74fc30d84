#include "server/tools/ctl/commands/recover.h"

#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <iostream>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/node/base/text.h"
#include "server/node/datadir/recover.h"
#include "server/shell/os/system_host.h"
#include "server/tools/ctl/output/json.h"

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

void Explain(const RecoverCommand& command, const RecoverPlan& plan) {
  std::cerr
      << "This creates a NEW cluster, '" << command.options.new_cluster_name << "', with node "
      << plan.node.value << " as its only member, from " << command.options.data_dir.string()
      << ".\n"
      << "It will hold this node's data: up to index " << plan.last.index.value << " of term "
      << plan.last.term.value << ", revision " << plan.held.revision.value << ", with " << plan.keys
      << " keys and digest " << absl::StrFormat("%016x", plan.held.digest) << ".\n"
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

// Whether the person at the terminal means it.
bool Confirmed(const RecoverCommand& command) {
  if (command.confirmed) {
    return true;
  }
  if (isatty(STDIN_FILENO) == 0) {
    std::cerr << "lockstepctl: nothing was done: confirm with --yes-lose-what-only-others-had\n";
    return false;
  }
  std::cerr << "Type the new cluster's name to continue: " << std::flush;
  std::string typed;
  std::getline(std::cin, typed);
  if (typed != command.options.new_cluster_name) {
    std::cerr << "lockstepctl: nothing was done\n";
    return false;
  }
  return true;
}

std::string HowToGoOn(const RecoverOptions& options, const RecoverPlan& plan) {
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

}  // namespace

Printed RunRecover(const RecoverCommand& command, bool json) {
  const auto fail = [json](const absl::Status& status) {
    return Print(net::NotDone{net::ErrorKind::kInvalid, std::string(status.message())}, json);
  };
  const absl::StatusOr<RecoverPlan> plan = PlanRecovery(SystemFileSystem(), command.options);
  if (!plan.ok()) {
    return fail(plan.status());
  }
  if (plan->unfinished.empty()) {
    Explain(command, *plan);
    if (!Confirmed(command)) {
      return {.code = ExitCode::kNotDone, .out = {}, .err = {}};
    }
  }
  const absl::StatusOr<std::filesystem::path> copy = Recover(SystemHost(), command.options);
  if (!copy.ok()) {
    return fail(copy.status());
  }
  const absl::StatusOr<storage::Losses> losses = ReadLosses(SystemFileSystem(), *copy);
  if (!losses.ok()) {
    return Print(net::Unknown{.reason = absl::StrCat(
                                  "the recovery is complete, but its lost keys cannot be listed: ",
                                  losses.status().message())},
                 json);
  }
  Printed printed;
  if (!json) {
    printed.out = absl::StrCat(ListLosses(*losses), "done; the old files are in ", copy->string(),
                               "\n", HowToGoOn(command.options, *plan));
  } else if (command.options.salvage || !losses->empty()) {
    printed.out = Json()
                      .Bool("ok", true)
                      .Raw("lost", KeysAsJson(losses->lost))
                      .Raw("uncertain", KeysAsJson(losses->uncertain))
                      .Object() +
                  "\n";
  } else {
    printed.out = "{\"ok\": true}\n";
  }
  return printed;
}

}  // namespace lockstep::server::ctl
