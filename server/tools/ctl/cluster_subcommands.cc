#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/base/address.h"
#include "server/tools/ctl/subcommands.h"

namespace lockstep::server::ctl {
namespace {

constexpr char kNode[] = "The member's number.";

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
  CLI::App* const replace =
      member.add_subcommand("replace", "Remove a member and make a learner a voter, in one step.");
  replace->add_option("LEAVING", a->leaving, "The number of the member that leaves.")->required();
  replace->add_option("LEARNER", a->learner, "The number of the learner.")->required();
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
                                  "' is not an address of a member: its port is 0"));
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
      "update", "Change what the cluster knows of a member; the rest stays as it is.");
  update->add_option("NODE", a->node, kNode)->required();
  update->add_option("--peer-address", a->peer_address, "Where other members reach it.")
      ->type_name("HOST:PORT");
  update->add_option("--client-address", a->client_address, "Where clients reach it.")
      ->type_name("HOST:PORT");
  update
      ->add_option("--priority", a->priority,
                   "A leader hands leadership to a voter with a higher one.")
      ->type_name("NUMBER");
  all->push_back({update, [a] { return MakeUpdate(*a); }});
}

void AddMember(CLI::App& app, Subcommands* all) {
  CLI::App* const member =
      app.add_subcommand("member", "Show or change who belongs to the cluster.");
  member->footer("A new member joins by itself: lockstepd --join.");
  all->push_back({member->add_subcommand("list", "Show the members, as one node knows them."),
                  [] { return MemberListCommand{}; }});
  AddWithNode<MemberRemoveCommand>(
      *member, "remove", "Remove a member for good. One that leads hands leadership over first.",
      all);
  AddWithNode<MemberPromoteCommand>(
      *member, "promote", "Make a learner a voter. Waits until it has caught up, within --timeout.",
      all);
  AddWithNode<MemberDemoteCommand>(*member, "demote",
                                   "Make a voter a learner, which stays one until promoted.", all);
  AddReplace(*member, all);
  AddUpdate(*member, all);
  all->push_back({member, [] {
                    return Invalid(
                        "member: expected one of list, remove, promote, demote, replace and "
                        "update; --help tells more");
                  }});
}

void AddLeader(CLI::App& app, Subcommands* all) {
  const auto node = std::make_shared<std::string>();
  CLI::App* const leader = app.add_subcommand("leader", "Move leadership.");
  CLI::App* const transfer = leader->add_subcommand(
      "transfer", "Hand leadership to a voter: the most caught-up one, or NODE.");
  transfer->add_option("NODE", *node, "The number of the voter that is to lead.");
  all->push_back({transfer, [node]() -> absl::StatusOr<Command> {
                    if (node->empty()) {
                      return LeaderTransferCommand{};
                    }
                    return WithNode("leader transfer: NODE", *node,
                                    [](NodeId id) { return LeaderTransferCommand{id}; });
                  }});
  all->push_back({leader, [] { return Invalid("leader: expected transfer; --help tells more"); }});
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
      "session", "Show or end the sessions in which clients write: each has one while it runs.");
  all->push_back(
      {session->add_subcommand(
           "list",
           "Show all sessions, and how many there can be. The one idle for longest comes first."),
       [] { return SessionListCommand{}; }});
  CLI::App* const close = session->add_subcommand(
      "close",
      "End sessions. A client that still runs opens another; what it was about to repeat, it "
      "reports as unknown.");
  close->add_option("SESSION", *sessions, "The sessions' numbers.")->required();
  all->push_back({close, [sessions] { return MakeSessionClose(*sessions); }});
  all->push_back(
      {session, [] { return Invalid("session: expected list or close; --help tells more"); }});
}

}  // namespace

void AddClusterSubcommands(CLI::App& app, Subcommands* all) {
  all->push_back({app.add_subcommand("status", "Show what each endpoint says of itself."),
                  [] { return StatusCommand{}; }});
  AddMember(app, all);
  AddLeader(app, all);
  AddSession(app, all);
}

}  // namespace lockstep::server::ctl
