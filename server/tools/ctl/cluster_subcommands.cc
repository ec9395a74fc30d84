#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/base/address.h"
#include "server/tools/ctl/subcommands.h"

namespace lockstep::server::ctl {
namespace {

constexpr char kNode[] = "Node ID of the member.";

// A subcommand of `member` that takes a member's number and nothing else.
template <class MemberCommand>
void AddWithNode(CLI::App& member, const char* name, const char* help, Subcommands* all) {
  const auto node = std::make_shared<std::string>();
  CLI::App* const sub = member.add_subcommand(name, help);
  sub->add_option("NODE", *node, kNode)->required();
  all->push_back({sub, [node, name] {
                    return WithNode(absl::StrCat("member ", name, ": NODE"), *node,
                                    [](NodeId id) { return MemberCommand{id}; });
                  }});
}

struct ReplaceArguments {
  std::string leaving;
  std::string learner;
};

absl::StatusOr<Command> MakeReplace(const ReplaceArguments& a) {
  const absl::StatusOr<std::uint64_t> leaving =
      ParseNumber("member replace: LEAVING", a.leaving, 1, INT64_MAX);
  if (!leaving.ok()) {
    return leaving.status();
  }
  return WithNode("member replace: LEARNER", a.learner, [&leaving](NodeId node) {
    return MemberReplaceCommand{.leaving = {*leaving}, .learner = node};
  });
}

void AddReplace(CLI::App& member, Subcommands* all) {
  const auto a = std::make_shared<ReplaceArguments>();
  CLI::App* const replace = member.add_subcommand(
      "replace", "Remove a member and promote a learner in one membership change.");
  replace->add_option("LEAVING", a->leaving, "Node ID of the member to remove.")->required();
  replace->add_option("LEARNER", a->learner, "Node ID of the learner to promote.")->required();
  all->push_back({replace, [a] { return MakeReplace(*a); }});
}

struct UpdateArguments {
  std::string node;
  std::optional<std::string> peer_address;
  std::optional<std::string> client_address;
  std::optional<std::string> priority;
};

absl::StatusOr<Command> MakeUpdate(const UpdateArguments& a) {
  if (!a.peer_address && !a.client_address && !a.priority) {
    return Invalid("member update: expected --peer-address, --client-address or --priority");
  }
  for (const std::optional<std::string>& text : {a.peer_address, a.client_address}) {
    if (!text) {
      continue;
    }
    const absl::StatusOr<Address> address = ParseAddress(*text);
    if (!address.ok()) {
      return Invalid(absl::StrCat("member update: ", std::string(address.status().message())));
    }
    if (address->port == 0) {
      return Invalid(absl::StrCat("member update: '", *text,
                                  "' has port 0; give the port that the member listens on"));
    }
  }
  MemberUpdateCommand command{.node = {},
                              .peer_address = a.peer_address,
                              .client_address = a.client_address,
                              .priority = std::nullopt};
  if (a.priority) {
    const absl::StatusOr<std::uint64_t> priority =
        ParseNumber("member update: --priority", *a.priority, 0, UINT32_MAX);
    if (!priority.ok()) {
      return priority.status();
    }
    command.priority = static_cast<std::uint32_t>(*priority);
  }
  return WithNode("member update: NODE", a.node, [&command](NodeId node) {
    command.node = node;
    return command;
  });
}

void AddUpdate(CLI::App& member, Subcommands* all) {
  const auto a = std::make_shared<UpdateArguments>();
  CLI::App* const update = member.add_subcommand(
      "update", "Change a member's addresses or priority in the member list.");
  update->add_option("NODE", a->node, kNode)->required();
  update
      ->add_option("--peer-address", a->peer_address,
                   "Address at which other members reach the member.")
      ->type_name("HOST:PORT");
  update
      ->add_option("--client-address", a->client_address,
                   "Address at which clients reach the member.")
      ->type_name("HOST:PORT");
  update
      ->add_option(
          "--priority", a->priority,
          "Leadership priority. A leader transfers leadership to a voter with a higher priority.")
      ->type_name("NUMBER");
  all->push_back({update, [a] { return MakeUpdate(*a); }});
}

void AddStatus(CLI::App& app, Subcommands* all) {
  const auto command = std::make_shared<StatusCommand>();
  CLI::App* const status = app.add_subcommand(
      "status", "Show the status of each endpoint, and which members are unreachable.");
  status->add_flag("--cluster", command->cluster,
                   "Also request the status of all other members, at their client addresses.");
  all->push_back({status, [command] { return *command; }});
}

void AddDoctor(CLI::App& app, Subcommands* all) {
  CLI::App* const doctor = app.add_subcommand(
      "doctor", "Check all members, and report what is wrong and the next step.");
  doctor->footer(
      "One endpoint is enough. Each request gets a quarter of --timeout. A finding that may be "
      "transient is checked again for three election timeouts, or half of --timeout if that is "
      "less.\n\n"
      "Exit codes:\n"
      "  0  no finding\n"
      "  2  invalid arguments\n"
      "  4  no endpoint returned its status\n"
      "  7  warnings only: the cluster serves all requests\n"
      "  8  a critical finding: requests fail, or data is at risk\n");
  all->push_back({doctor, [] { return DoctorCommand{}; }});
}

void AddMember(CLI::App& app, Subcommands* all) {
  CLI::App* const member =
      app.add_subcommand("member", "List or change the members of the cluster.");
  member->footer("To add a member, start it with lockstepd --join.");
  all->push_back(
      {member->add_subcommand("list", "List the members, and mark those that are unreachable."),
       [] { return MemberListCommand{}; }});
  AddWithNode<MemberRemoveCommand>(
      *member, "remove", "Remove a member permanently. A leader transfers its leadership first.",
      all);
  AddWithNode<MemberPromoteCommand>(
      *member, "promote", "Promote a learner to a voter. Waits up to --timeout for it to catch up.",
      all);
  AddWithNode<MemberDemoteCommand>(*member, "demote",
                                   "Demote a voter to a learner, until it is promoted again.", all);
  AddReplace(*member, all);
  AddUpdate(*member, all);
  all->push_back({member, [] {
                    return Invalid(
                        "member: expected one of list, remove, promote, demote, replace and "
                        "update; see --help");
                  }});
}

void AddLeader(CLI::App& app, Subcommands* all) {
  const auto node = std::make_shared<std::string>();
  CLI::App* const leader = app.add_subcommand("leader", "Transfer leadership.");
  CLI::App* const transfer = leader->add_subcommand(
      "transfer", "Transfer leadership to NODE, or to the most up-to-date voter.");
  transfer->add_option("NODE", *node, "Node ID of the new leader, a voter.");
  all->push_back({transfer, [node]() -> absl::StatusOr<Command> {
                    if (node->empty()) {
                      return LeaderTransferCommand{};
                    }
                    return WithNode("leader transfer: NODE", *node,
                                    [](NodeId id) { return LeaderTransferCommand{id}; });
                  }});
  all->push_back({leader, [] { return Invalid("leader: expected transfer; see --help"); }});
}

absl::StatusOr<Command> MakeSessionClose(const std::vector<std::string>& sessions) {
  SessionCloseCommand command;
  for (const std::string& text : sessions) {
    const absl::StatusOr<std::uint64_t> number =
        ParseNumber("session close: SESSION", text, 1, INT64_MAX);
    if (!number.ok()) {
      return number.status();
    }
    command.sessions.push_back({*number});
  }
  return command;
}

void AddSession(CLI::App& app, Subcommands* all) {
  const auto sessions = std::make_shared<std::vector<std::string>>();
  CLI::App* const session = app.add_subcommand(
      "session", "List or close client sessions, which make writes exactly-once.");
  all->push_back(
      {session->add_subcommand(
           "list",
           "List all sessions, the longest idle first, and the maximum number of sessions."),
       [] { return SessionListCommand{}; }});
  CLI::App* const close = session->add_subcommand(
      "close",
      "Close sessions. A running client opens a new one, and reports the outcome of its writes in "
      "flight as unknown.");
  close->add_option("SESSION", *sessions, "Session IDs, as 'session list' shows them.")->required();
  all->push_back({close, [sessions] { return MakeSessionClose(*sessions); }});
  all->push_back({session, [] { return Invalid("session: expected list or close; see --help"); }});
}

}  // namespace

void AddClusterSubcommands(CLI::App& app, Subcommands* all) {
  AddStatus(app, all);
  AddDoctor(app, all);
  AddMember(app, all);
  AddLeader(app, all);
  AddSession(app, all);
}

}  // namespace lockstep::server::ctl
