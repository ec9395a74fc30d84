#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/settings.h"
#include "server/shell/config/table.h"
#include "server/tools/ctl/commands/snapshot.h"
#include "server/tools/ctl/subcommands.h"

namespace lockstep::server::ctl {
namespace {

struct RestoreArguments {
  std::string file;
  std::string data_dir;
  std::string cluster_name;
  std::string node;
  std::vector<std::string> peers;
  bool skip_hash_check = false;
  std::optional<std::string> revision;
  std::string bump_revision;
  bool mark_compacted = false;
};

// What lockstepd is told by the same flags.
absl::Status ReadSettings(const RestoreArguments& a, Settings* settings, std::string* flags) {
  const auto give = [&](const char* name, const std::vector<std::string>& values) -> absl::Status {
    if (values.empty() || values.front().empty()) {
      return absl::OkStatus();
    }
    if (const absl::Status given = ApplySetting(*FindSetting(name), values, settings);
        !given.ok()) {
      return Invalid(
          absl::StrCat("snapshot restore: --", name, ": ", std::string(given.message())));
    }
    for (const std::string& value : values) {
      absl::StrAppend(flags, flags->empty() ? "" : " ", "--", name, " ", value);
    }
    return absl::OkStatus();
  };
  for (const auto& [name, values] :
       {std::pair("cluster-name", std::vector{a.cluster_name}),
        std::pair("node-id", std::vector{a.node}), std::pair("data-dir", std::vector{a.data_dir}),
        std::pair("peer", a.peers)}) {
    if (const absl::Status given = give(name, values); !given.ok()) {
      return given;
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<Command> MakeRestore(const RestoreArguments& a) {
  Settings settings;
  SnapshotRestore restore{.file = a.file, .options = {}, .start_flags = {}};
  if (const absl::Status read = ReadSettings(a, &settings, &restore.start_flags); !read.ok()) {
    return read;
  }
  if (settings.members.count(settings.node_id) == 0) {
    return Invalid("snapshot restore: --peer must be given for each member, this node included");
  }
  absl::StrAppend(&restore.start_flags, " --initial-cluster-state existing");
  restore.options = {.data_dir = a.data_dir,
                     .identity = {settings.cluster_id(), settings.node_id},
                     .members = settings.initial_membership(),
                     .checks_hash = !a.skip_hash_check,
                     .mark_compacted = a.mark_compacted};
  if (a.revision) {
    const absl::StatusOr<std::uint64_t> revision =
        ParseNumber("snapshot restore: --revision", *a.revision, 1, INT64_MAX);
    if (!revision.ok()) {
      return revision.status();
    }
    restore.options.revision = {*revision};
  }
  if (!a.bump_revision.empty()) {
    const absl::StatusOr<std::uint64_t> bump =
        ParseNumber("snapshot restore: --bump-revision", a.bump_revision, 1, INT64_MAX);
    if (!bump.ok()) {
      return bump.status();
    }
    if (!a.mark_compacted) {
      return Invalid("snapshot restore: --bump-revision needs --mark-compacted");
    }
    restore.options.bump_revision = *bump;
  }
  return SnapshotCommand{std::move(restore)};
}

void AddRestore(CLI::App& snapshot, Subcommands* all) {
  const auto a = std::make_shared<RestoreArguments>();
  CLI::App* const restore = snapshot.add_subcommand(
      "restore",
      "Create the data directory of one node of a new cluster from a snapshot. For several nodes, "
      "run it on each with the same file and the same flags, except --node-id and --data-dir.");
  restore->add_option("FILE", a->file, "Snapshot file of Lockstep or etcd.")->required();
  restore
      ->add_option("--data-dir", a->data_dir,
                   "Data directory to create. It must not hold a node's files.")
      ->type_name("PATH")
      ->required();
  restore
      ->add_option(
          "--cluster-name", a->cluster_name,
          "Name of the new cluster; choose one that no other cluster has had. Default: lockstep.")
      ->type_name("NAME");
  restore->add_option("--node-id", a->node, "ID of this node in the new cluster.")
      ->type_name("ID")
      ->required();
  restore
      ->add_option("--peer", a->peers,
                   "ID and addresses of a member of the new cluster, as for lockstepd --peer; once "
                   "for each member, this node included.")
      ->type_name("ID=PEER_ADDRESS[,CLIENT_ADDRESS]")
      ->required();
  restore->add_flag("--skip-hash-check", a->skip_hash_check,
                    "Accept a file without the SHA-256 trailer, such as member/snap/db copied from "
                    "etcd's data directory.");
  restore
      ->add_option_function<std::string>(
          "--revision", [a](const std::string& text) { a->revision = text; },
          "Revision to restore the keys to, for example the one before an accidental delete. "
          "Default: the last one. 'snapshot status' shows the range.")
      ->type_name("NUMBER");
  restore
      ->add_option("--bump-revision", a->bump_revision,
                   "Number of revisions to skip, so that none that clients have seen since the "
                   "snapshot is reused. Requires --mark-compacted.")
      ->type_name("NUMBER");
  restore->add_flag("--mark-compacted", a->mark_compacted,
                    "Compact all history, so that watchers of earlier revisions must list again.");
  all->push_back({restore, [a] { return MakeRestore(*a); }});
}

void AddSave(CLI::App& snapshot, Subcommands* all) {
  const auto file = std::make_shared<std::string>();
  const auto require_quorum = std::make_shared<bool>(false);
  CLI::App* const save =
      snapshot.add_subcommand("save",
                              "Save the data of a Lockstep or etcd cluster. --timeout limits the "
                              "search for an up-to-date member, not the transfer.");
  save->add_option("FILE", *file, "Output path; replaced once the snapshot is complete.")
      ->required();
  save->add_flag("--require-quorum", *require_quorum,
                 "Fail, instead of warning, if no quorum confirms that the data is up to date.");
  all->push_back({save, [file, require_quorum] {
                    return SnapshotCommand{SnapshotSave{*file, *require_quorum}};
                  }});
}

void AddSnapshotStatus(CLI::App& snapshot, Subcommands* all) {
  const auto file = std::make_shared<std::string>();
  CLI::App* const status =
      snapshot.add_subcommand("status", "Verify a snapshot file and summarize its contents.");
  status->add_option("FILE", *file, "Snapshot file of Lockstep or etcd.")->required();
  all->push_back({status, [file] { return SnapshotCommand{SnapshotStatus{*file}}; }});
}

}  // namespace

void AddSnapshotSubcommands(CLI::App& app, Subcommands* all) {
  CLI::App* const snapshot =
      app.add_subcommand("snapshot", "Save, verify and restore snapshots in etcd's format.");
  AddSave(*snapshot, all);
  AddSnapshotStatus(*snapshot, all);
  AddRestore(*snapshot, all);
  all->push_back(
      {snapshot,
       [] { return Invalid("snapshot: expected one of save, status and restore; see --help"); }});
}

}  // namespace lockstep::server::ctl
