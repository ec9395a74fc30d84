#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/base/address.h"
#include "server/tools/ctl/subcommands.h"

namespace lockstep::server::ctl {
namespace {

struct RecoverArguments {
  std::string data_dir;
  std::string new_cluster_name;
  std::string cluster_name;
  std::string node;
  std::string peer_address;
  std::string client_address;
  bool confirmed = false;
  bool salvage = false;
};

absl::StatusOr<Command> MakeRecover(const RecoverArguments& a) {
  RecoverCommand command;
  command.confirmed = a.confirmed;
  command.options = {.data_dir = a.data_dir,
                     .cluster_name = a.cluster_name,
                     .new_cluster_name = a.new_cluster_name,
                     .node = {},
                     .peer_address = a.peer_address,
                     .client_address = a.client_address};
  command.options.salvage = a.salvage;
  if (a.new_cluster_name.empty() || a.new_cluster_name == a.cluster_name) {
    return Invalid("recover: --new-cluster-name must differ from --cluster-name");
  }
  for (const std::string& text : {a.peer_address, a.client_address}) {
    const absl::StatusOr<Address> address = ParseAddress(text);
    if (!address.ok()) {
      return Invalid(absl::StrCat("recover: ", std::string(address.status().message())));
    }
    if (address->port == 0) {
      return Invalid(
          absl::StrCat("recover: '", text, "' is not a valid member address: its port is 0"));
    }
  }
  if (a.node.empty()) {
    return command;
  }
  return WithNode("recover: --node-id", a.node, [&command](NodeId node) {
    command.options.node = node;
    return command;
  });
}

void AddRecover(CLI::App& app, Subcommands* all) {
  const auto a = std::make_shared<RecoverArguments>();
  CLI::App* const recover = app.add_subcommand(
      "recover",
      "Recover from the permanent loss of a quorum: create a new one-member cluster from the data "
      "directory of a stopped node. Writes that only other members had are lost.");
  recover
      ->add_option("--data-dir", a->data_dir,
                   "Data directory of the stopped node. Its files are copied before any change.")
      ->type_name("PATH")
      ->required();
  recover
      ->add_option("--new-cluster-name", a->new_cluster_name,
                   "Name of the new cluster. It must differ from the old name, so that returning "
                   "members of the old cluster are rejected.")
      ->type_name("NAME")
      ->required();
  recover
      ->add_option("--cluster-name", a->cluster_name,
                   "Name of the old cluster, checked against the data directory. Default: read "
                   "from the directory.")
      ->type_name("NAME");
  recover
      ->add_option("--node-id", a->node,
                   "Node ID. Default: read from the file 'members' in the data directory.")
      ->type_name("ID");
  recover
      ->add_option("--peer-address", a->peer_address, "Peer address that the node will advertise.")
      ->type_name("HOST:PORT")
      ->required();
  recover
      ->add_option("--client-address", a->client_address,
                   "Client address that the node will advertise.")
      ->type_name("HOST:PORT")
      ->required();
  recover->add_flag("--salvage", a->salvage,
                    "Continue if current values are corrupt: delete their keys, keep all others, "
                    "and list the keys that are lost.");
  recover->add_flag("--yes-lose-what-only-others-had", a->confirmed,
                    "Skip the confirmation prompt. Required without a terminal.");
  all->push_back({recover, [a] { return MakeRecover(*a); }});
}

struct DowngradeArguments {
  std::string data_dir;
  std::string cluster_name;
  std::string node;
};

absl::StatusOr<Command> MakeDowngrade(const DowngradeArguments& a) {
  DowngradeCommand command{.data_dir = a.data_dir, .cluster_name = a.cluster_name, .node = {}};
  if (a.node.empty()) {
    return command;
  }
  return WithNode("downgrade: --node-id", a.node, [&command](NodeId node) {
    command.node = node;
    return command;
  });
}

void AddDowngrade(CLI::App& app, Subcommands* all) {
  const auto a = std::make_shared<DowngradeArguments>();
  CLI::App* const downgrade = app.add_subcommand(
      "downgrade",
      "Prepare a stopped node for a rollback, and print the oldest release that can open its "
      "files: 0.1 or 0.2. Possible while one member still runs that release.");
  downgrade->add_option("--data-dir", a->data_dir, "Data directory of the stopped node.")
      ->type_name("PATH")
      ->required();
  downgrade
      ->add_option("--cluster-name", a->cluster_name,
                   "Name of the cluster, checked against the data directory.")
      ->type_name("NAME");
  downgrade
      ->add_option("--node-id", a->node,
                   "Node ID. Default: read from the file 'members' in the data directory.")
      ->type_name("ID");
  all->push_back({downgrade, [a] { return MakeDowngrade(*a); }});
}

}  // namespace

void AddFileSubcommands(CLI::App& app, Subcommands* all) {
  AddRecover(app, all);
  AddDowngrade(app, all);
}

}  // namespace lockstep::server::ctl
