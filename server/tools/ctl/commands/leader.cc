// `lockstepctl leader transfer`.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

// Whether the leader is the only voter, and no learner awaits its promotion. Other members' lists may be stale.
bool HasOneVoter(const Context& context) {
  const auto status =
      context.client->Status(context.endpoints.front(), {.timeout = context.timeout / 10});
  const auto votes = [](const v1::Member& member) {
    return member.standing() != v1::Member::LEARNER || member.promote();
  };
  return status.done() && status.value().role() == v1::LEADER &&
         std::count_if(status.value().members().begin(), status.value().members().end(), votes) ==
             1;
}

class LeaderTransferCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("NODE", target_text_, "Node ID of the new leader, a voter.");
  }

  absl::Status Parse(const Context&) override {
    if (!target_text_.empty()) {
      LOCKSTEP_ASSIGN_OR_RETURN(target_, ParseNodeId("leader transfer: NODE", target_text_));
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    net::Environment& clock = context.client->environment();
    const Instant deadline = clock.Now() + context.timeout;
    if (target_ == NodeId() && HasOneVoter(context)) {
      const char* const reason = "there is no other voter to transfer leadership to";
      return Print(net::NotDone{net::ErrorKind::kNotReady, reason}, context.json);
    }
    const net::Outcome<NodeId> outcome =
        context.client->TransferLeadership(target_, {.timeout = deadline - clock.Now()});
    if (!outcome.done()) {
      return PrintFailure(outcome, context.json);
    }
    const NodeId leader = outcome.value();
    if (context.json) {
      return PrintJson(OkJson().Number("node_id", leader.value));
    }
    return PrintLine(absl::StrCat("leadership went to node ", leader.value));
  }

 private:
  std::string target_text_;
  NodeId target_;  // 0: the most up-to-date voter
};

}  // namespace

void AddLeader(CLI::App& app, CommandSet& commands) {
  CLI::App& leader =
      commands.AddFamily(app, "leader", "Transfer leadership.", "transfer; see --help");
  commands.Add<LeaderTransferCommand>(
      leader, "transfer", "Transfer leadership to NODE, or to the most up-to-date voter.");
}

}  // namespace lockstep::server::ctl
