// `lockstepctl alarm`. It queries every member, because each reports only its own automatic alarms.

#include "net/client/caller.h"
#include "server/node/rpc/method_table.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/commands/status.h"

namespace lockstep::server::ctl {
namespace {

std::optional<net::Error> DisarmAlarm(net::Caller& caller, const v1::RaisedAlarm& alarm) {
  pb::AlarmRequest request;
  request.set_action(pb::AlarmRequest::DEACTIVATE);
  request.set_memberid(alarm.node_id());
  request.set_alarm(alarm.type() == "NOSPACE" ? pb::NOSPACE : pb::CORRUPT);
  constexpr net::Method kAlarm = {methods::kAlarm.path, net::Idempotency::kIdempotent};
  net::Caller::Call call(caller, {}, net::Caller::Route::kAnyMember);
  return caller.Invoke<pb::AlarmResponse>(call, kAlarm, request).error();
}

class AlarmCommand final : public Command {
 public:
  explicit AlarmCommand(bool disarms) : disarms_(disarms) {}

  Printed Run(const Context& context) override {
    Survey survey = QueryEndpoints(*context.client, context.endpoints, context.timeout);
    QueryOtherMembers(*context.client, ViewTimeout(context), &survey);
    for (const EndpointStatus& each : survey.responses) {
      if (!each.status) Log("no status from " + each.endpoint + ": " + each.reason);
    }
    if (survey.View() == nullptr) {
      return Print(net::NotDone{net::ErrorKind::kUnreachable, "no member's status"}, context.json);
    }
    if (const std::string stale = DescribeStaleness(*survey.View()); !stale.empty()) {
      if (disarms_) {
        return Print(net::NotDone{net::ErrorKind::kNotReady, stale}, context.json);
      }
      Log("warning: " + stale);
    }
    Printed printed;
    std::vector<std::string> objects;
    const auto add = [&](std::uint64_t node, const std::string& type, const char* state) {
      absl::StrAppend(&printed.out, "node ", node, " ", type, " ", state, "\n");
      objects.push_back(
          Json().Number("node_id", node).Text("type", type).Text("state", state).Object());
    };
    net::Caller caller = CallerOf(context);
    for (const v1::RaisedAlarm& alarm : survey.View()->alarms()) {
      if (const auto error = disarms_ ? DisarmAlarm(caller, alarm) : std::nullopt) {
        return PrintIncomplete(*error, !objects.empty(), context.json);
      }
      add(alarm.node_id(), alarm.type(), disarms_ ? "disarmed" : "raised");
    }
    for (const v1::StatusResponse* const status : survey.MemberStatuses()) {
      if (status->no_space()) add(status->node_id(), "NOSPACE", "automatic");
      if (status->inconsistent()) add(status->node_id(), "CORRUPT", "automatic");
    }
    if (std::ssize(objects) > survey.View()->alarms_size()) {
      printed.err = "lockstepctl: an automatic alarm clears only with its cause: run 'doctor'\n";
      printed.code = disarms_ ? ExitCode::kConditionFailed : ExitCode::kOk;
    }
    if (context.json) {
      return PrintJson(OkJson().Raw("alarms", JsonArray(objects, std::identity())), printed.code);
    }
    return printed;
  }

 private:
  const bool disarms_;
};

}  // namespace

void AddAlarm(CLI::App& app, CommandSet& commands) {
  CLI::App& alarm = commands.AddFamily(app, "alarm", "List or disarm alarms.", "list or disarm");
  commands.Add<AlarmCommand>(alarm, "list", "List the alarms of all members.", false);
  commands.Add<AlarmCommand>(alarm, "disarm", "Disarm the alarms that operators raised.", true);
}

}  // namespace lockstep::server::ctl
