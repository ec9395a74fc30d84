#include "server/tools/ctl/commands/doctor.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/doctor/causes.h"
#include "server/tools/ctl/import/counted.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server::ctl {
namespace {

const char* SeverityName(const Finding& finding) {
  return finding.kind->severity == Severity::kCritical ? "critical" : "warning";
}

ExitCode ExitCodeOf(const Findings& found) {
  if (found.empty()) {
    return ExitCode::kOk;
  }
  const FindingKind* const worst = found.front().kind;
  if (worst == &findings::kClusterUnreachable) {
    return ExitCode::kNotDone;
  }
  return worst->severity == Severity::kCritical ? ExitCode::kCritical : ExitCode::kWarning;
}

std::string FindingJson(const Finding& finding) {
  return Json()
      .Text("name", finding.kind->name)
      .Text("severity", SeverityName(finding))
      .Number("node_id", finding.node)
      .Text("message", finding.message)
      .Text("next_step", finding.next_step)
      .Object();
}

// Backups by other means are not visible, so this is no finding.
bool LacksBackupSchedule(const Survey& survey) {
  const std::vector<const v1::StatusResponse*> statuses = survey.MemberStatuses();
  return !statuses.empty() && std::cmp_equal(statuses.size(), survey.View()->members_size()) &&
         std::ranges::none_of(statuses, &v1::StatusResponse::has_backup);
}

// Messages quote what members have sent.
std::string WithoutControlCharacters(std::string text) {
  std::replace_if(
      text.begin(), text.end(),
      [](char c) { return static_cast<unsigned char>(c) < ' ' || c == '\x7f'; }, '?');
  return text;
}

class DoctorCommand final : public Command {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.footer(
        "One endpoint is enough. Each request gets a quarter of --timeout. A finding that may be "
        "transient is checked again for three election timeouts, or half of --timeout if that is "
        "less.\n\n"
        "Exit codes:\n"
        "  0  no finding\n"
        "  2  invalid arguments\n"
        "  4  no endpoint returned its status\n"
        "  7  warnings only: the cluster serves all requests\n"
        "  8  a critical finding: requests fail, or data is at risk\n");
  }

  Printed Run(const Context& context) override {
    Diagnosis diagnosis = Examine(*context.client, context.endpoints, context.timeout);
    for (const net::Error& error : AddCauses(*context.client, context.timeout / 2, &diagnosis)) {
      if (error.cause == net::ErrorCause::kPermissionDenied) {
        Log("note: the checks of load were skipped, because they need the role root");
        break;
      }
    }
    return Print(diagnosis, context.json);
  }
};

}  // namespace

Printed Print(const Diagnosis& diagnosis, bool json) {
  const Findings& found = diagnosis.findings;
  const v1::StatusResponse* const view = diagnosis.survey.View();
  const auto members = static_cast<std::size_t>(view == nullptr ? 0 : view->members_size());
  const std::size_t checked = diagnosis.survey.MemberStatuses().size();
  Printed printed{ExitCodeOf(found), "", ""};
  const bool lacks_backups = LacksBackupSchedule(diagnosis.survey);
  if (json) {
    printed.out = Json()
                      .Bool("ok", found.empty())
                      .Number("members", members)
                      .Number("members_checked", checked)
                      .Raw("findings", JsonArray(found, FindingJson))
                      .Bool("no_backup_scheduled", lacks_backups)
                      .Line();
    return printed;
  }
  for (const Finding& finding : found) {
    absl::StrAppend(&printed.out, SeverityName(finding), " ", finding.kind->name, ": ",
                    WithoutControlCharacters(finding.message),
                    "\n  next step: ", WithoutControlCharacters(finding.next_step), "\n\n");
  }
  if (lacks_backups) {
    printed.out +=
        "note: no member schedules backups. Unless another job saves snapshots, set backup-dir "
        "(backup.md).\n";
  }
  absl::StrAppend(&printed.out, found.empty() ? "no" : std::to_string(found.size()),
                  found.size() == 1 ? " finding" : " findings",
                  view == nullptr
                      ? ""
                      : absl::StrCat("; checked ", checked, " of ", Counted(members, "member")),
                  "\n");
  return printed;
}

void AddDoctor(CLI::App& app, CommandSet& commands) {
  commands.Add<DoctorCommand>(app, "doctor",
                              "Check all members, and report what is wrong and the next step.");
}

}  // namespace lockstep::server::ctl
