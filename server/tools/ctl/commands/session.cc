// `lockstepctl session`: lists and closes client sessions, which make writes exactly-once.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/doctor/finding.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

Printed PrintSessions(const v1::SessionsResponse& response, bool json) {
  std::vector<v1::SessionInfo> sessions(response.sessions().begin(), response.sessions().end());
  std::stable_sort(sessions.begin(), sessions.end(),
                   [](const auto& a, const auto& b) { return a.idle_ms() > b.idle_ms(); });
  if (json) {
    const auto to_json = [](const v1::SessionInfo& session) {
      return Json()
          .Number("session_id", session.session_id())
          .Text("owner", session.owner())
          .Number("idle_ms", session.idle_ms())
          .Number("time_to_live_ms", session.time_to_live_ms())
          .Number("replies", session.replies())
          .Number("reply_bytes", session.reply_bytes())
          .Object();
    };
    return PrintJson(OkJson()
                         .Number("sessions_max", response.sessions_max())
                         .Raw("sessions", JsonArray(sessions, to_json)));
  }
  const auto seconds = [](std::int64_t ms) { return absl::StrFormat("%.1f s", ms / 1000.0); };
  std::vector<std::vector<std::string>> rows = {
      {"SESSION", "IDLE", "ENDS AFTER", "REPLIES", "SIZE", "OWNER"}};
  for (const v1::SessionInfo& session : sessions) {
    rows.push_back({std::to_string(session.session_id()), seconds(session.idle_ms()),
                    seconds(session.time_to_live_ms()), std::to_string(session.replies()),
                    FormatSize(session.reply_bytes()),
                    session.owner().empty() ? "-" : session.owner()});
  }
  return {ExitCode::kOk,
          absl::StrCat(Table(rows), response.sessions_size(), " of ", response.sessions_max(),
                       " sessions\n"),
          ""};
}

class SessionListCommand final : public Command {
 public:
  Printed Run(const Context& context) override {
    const net::Outcome<v1::SessionsResponse> outcome = context.client->Sessions();
    return outcome.done() ? PrintSessions(outcome.value(), context.json)
                          : PrintFailure(outcome, context.json);
  }
};

class SessionCloseCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("SESSION", session_texts_, "Session IDs, as 'session list' shows them.")
        ->required();
  }

  absl::Status Parse(const Context&) override {
    for (const std::string& text : session_texts_) {
      LOCKSTEP_ASSIGN_OR_RETURN(const std::uint64_t id,
                                ParseNumber("session close: SESSION", text, 1, INT64_MAX));
      sessions_.push_back({id});
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    std::uint64_t existed = 0;
    for (const SessionId session : sessions_) {
      const net::Outcome<bool> closed = context.client->CloseSession(session);
      if (!closed.done()) {
        return PrintIncomplete(*closed.error(), existed > 0, context.json);
      }
      existed += closed.value() ? 1 : 0;
    }
    const ExitCode code = existed == sessions_.size() ? ExitCode::kOk : ExitCode::kNotFound;
    if (context.json) {
      return PrintJson(OkJson().Number("closed", existed), code);
    }
    return PrintLine(absl::StrCat("closed ", existed, " of ", sessions_.size()), code);
  }

 private:
  std::vector<std::string> session_texts_;
  std::vector<SessionId> sessions_;
};

}  // namespace

void AddSession(CLI::App& app, CommandSet& commands) {
  CLI::App& session = commands.AddFamily(
      app, "session", "List or close client sessions, which make writes exactly-once.",
      "list or close; see --help");
  commands.Add<SessionListCommand>(
      session, "list",
      "List all sessions, the longest idle first, and the maximum number of sessions.");
  commands.Add<SessionCloseCommand>(
      session, "close",
      "Close sessions. A running client opens a new one, and reports the outcome of its writes in "
      "flight as unknown.");
}

}  // namespace lockstep::server::ctl
