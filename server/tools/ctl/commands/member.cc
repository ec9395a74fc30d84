// `lockstepctl member`: lists and changes the members of the cluster.

#include <CLI/CLI.hpp>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/address.h"
#include "server/node/base/health_rules.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/commands/status.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

using MembersOutcome = net::Outcome<v1::MembersResponse>;

constexpr char kNodeHelp[] = "Node ID of the member.";

const char* StandingName(v1::Member::Standing standing) {
  switch (standing) {
    case v1::Member::VOTER:
      return "voter";
    case v1::Member::LEARNER:
      return "learner";
    case v1::Member::LEAVING:
      return "leaving";
    default:
      return "unknown";
  }
}

std::string MemberJson(const v1::Member& member) {
  return Json()
      .Number("node_id", member.node_id())
      .Text("standing", StandingName(member.standing()))
      .Bool("promote", member.promote())
      .Number("replaces", member.replaces())
      .Number("priority", member.priority())
      .Text("peer_address", member.peer_address())
      .Text("client_address", member.client_address())
      .Object();
}

std::string NoteOf(const v1::Member& member, std::uint64_t leader, const ClusterView& view) {
  if (const v1::Member* const seen = view ? FindMember(*view, member.node_id()) : nullptr;
      seen != nullptr && IsUnreachable(*view, *seen)) {
    return "unreachable";
  }
  if (member.node_id() == leader) {
    return "leader";
  }
  if (!member.promote() || member.standing() != v1::Member::LEARNER) {
    return "";
  }
  return member.replaces() == 0 ? "becomes a voter once it has caught up"
                                : absl::StrCat("takes the place of node ", member.replaces(),
                                               " once it has caught up");
}

Printed PrintMembers(const MembersOutcome& outcome, bool json,
                     const ClusterView& view = std::nullopt) {
  if (!outcome.done()) {
    return PrintFailure(outcome, json);
  }
  const v1::MembersResponse& members = outcome.value();
  if (json) {
    return PrintJson(
        AddAvailability(view, OkJson()
                                  .Text("cluster_id", std::to_string(members.cluster_id()))
                                  .Number("membership_index", members.membership_index())
                                  .Number("leader_id", members.leader_id())
                                  .Raw("members", JsonArray(members.members(), MemberJson))));
  }
  std::vector<std::vector<std::string>> rows = {
      {"NODE", "STANDING", "PRIORITY", "PEER", "CLIENT", "NOTE"}};
  for (const v1::Member& member : members.members()) {
    rows.push_back({std::to_string(member.node_id()), StandingName(member.standing()),
                    std::to_string(member.priority()), member.peer_address(),
                    member.client_address(), NoteOf(member, members.leader_id(), view)});
  }
  // Scripts read the table's rows.
  return {ExitCode::kOk, Table(rows), DescribeAvailability(view)};
}

class MemberListCommand final : public Command {
 public:
  Printed Run(const Context& context) override {
    const MembersOutcome outcome = context.client->Members();
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    const Duration timeout = ViewTimeout(context);
    Survey survey = QueryEndpoints(*context.client, context.endpoints, timeout);
    return PrintMembers(outcome, context.json,
                        QueryLeader(*context.client, timeout, std::move(survey)));
  }
};

// A membership change whose only argument is a node ID.
template <MembersOutcome (net::Client::*Change)(NodeId, net::CallOptions)>
class MemberChangeCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    name_ = app.get_name();
    app.add_option("NODE", node_text_, kNodeHelp)->required();
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(node_, ParseNodeId("member " + name_ + ": NODE", node_text_));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    return PrintMembers((context.client->*Change)(node_, {}), context.json);
  }

 private:
  std::string name_;
  std::string node_text_;
  NodeId node_;
};

class MemberReplaceCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("LEAVING", leaving_text_, "Node ID of the member to remove.")->required();
    app.add_option("LEARNER", learner_text_, "Node ID of the learner to promote.")->required();
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(leaving_, ParseNodeId("member replace: LEAVING", leaving_text_));
    LOCKSTEP_ASSIGN_OR_RETURN(learner_, ParseNodeId("member replace: LEARNER", learner_text_));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    return PrintMembers(context.client->Replace(leaving_, learner_), context.json);
  }

 private:
  std::string leaving_text_;
  std::string learner_text_;
  NodeId leaving_;
  NodeId learner_;
};

class MemberUpdateCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("NODE", node_, kNodeHelp)->required();
    app.add_option("--peer-address", peer_address_,
                   "Address at which other members reach the member.")
        ->type_name("HOST:PORT");
    app.add_option("--client-address", client_address_,
                   "Address at which clients reach the member.")
        ->type_name("HOST:PORT");
    app.add_option(
           "--priority", priority_,
           "Leadership priority. A leader transfers leadership to a voter with a higher priority.")
        ->type_name("NUMBER");
  }

  absl::Status Parse(const Context&) override {
    if (!peer_address_ && !client_address_ && !priority_) {
      return Invalid("member update: expected --peer-address, --client-address or --priority");
    }
    for (const std::optional<std::string>& text : {peer_address_, client_address_}) {
      if (!text) {
        continue;
      }
      LOCKSTEP_ASSIGN_OR_RETURN(const Address address,
                                Annotate("member update", ParseAddress(*text)));
      if (address.port == 0) {
        return Invalid(absl::StrCat("member update: '", *text,
                                    "' has port 0; give the port that the member listens on"));
      }
    }
    if (peer_address_) {
      request_.set_peer_address(*peer_address_);
    }
    if (client_address_) {
      request_.set_client_address(*client_address_);
    }
    if (priority_) {
      LOCKSTEP_ASSIGN_OR_RETURN(
          const std::uint64_t priority,
          ParseNumber("member update: --priority", *priority_, 0, UINT32_MAX));
      request_.set_priority(static_cast<std::uint32_t>(priority));
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const NodeId node, ParseNodeId("member update: NODE", node_));
    request_.set_node_id(node.value);
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    return PrintMembers(context.client->UpdateMember(request_), context.json);
  }

 private:
  std::string node_;
  std::optional<std::string> peer_address_;
  std::optional<std::string> client_address_;
  std::optional<std::string> priority_;
  v1::UpdateMemberRequest request_;
};

}  // namespace

void AddMember(CLI::App& app, CommandSet& commands) {
  CLI::App& member =
      commands.AddFamily(app, "member", "List or change the members of the cluster.",
                         "one of list, remove, promote, demote, replace and update; see --help");
  commands.Add<MemberListCommand>(member, "list",
                                  "List the members, and mark those that are unreachable.");
  commands.Add<MemberChangeCommand<&net::Client::LeaveCluster>>(
      member, "remove", "Remove a member permanently. A leader transfers its leadership first.");
  commands.Add<MemberChangeCommand<&net::Client::Promote>>(
      member, "promote", "Promote a learner to a voter. Waits up to --timeout for it to catch up.");
  commands.Add<MemberChangeCommand<&net::Client::Demote>>(
      member, "demote", "Demote a voter to a learner, until it is promoted again.");
  commands.Add<MemberReplaceCommand>(
      member, "replace", "Remove a member and promote a learner in one membership change.");
  commands.Add<MemberUpdateCommand>(member, "update",
                                    "Change a member's addresses or priority in the member list.");
  // Set last, because subcommands inherit the footer when they are added.
  member.footer("To add a member, start it with lockstepd --join.");
}

}  // namespace lockstep::server::ctl
