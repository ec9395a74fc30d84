#include "sim/history/check_command.h"

#include <ostream>
#include <set>

#include "sim/history/file.h"
#include "sim/history/linearizability.h"

namespace lockstep::sim {
namespace {

CheckExit CheckFile(const std::string& file, std::optional<history::Model> model, std::ostream& out,
                    std::ostream& err) {
  const absl::StatusOr<history::History> read = history::ReadHistoryFile(file, model);
  if (!read.ok()) {
    err << std::string(read.status().message()) << '\n';
    return kCheckBadInput;
  }
  const absl::StatusOr<history::CheckReport> report = history::CheckLinearizability(*read);
  if (!report.ok()) {
    err << file << ": " << std::string(report.status().message()) << '\n';
    return kCheckBadInput;
  }
  out << file << ": " << history::Name(report->verdict) << " (" << history::Name(read->model)
      << ", " << read->operations.size() << " operations, " << report->groups << " key groups, "
      << report->steps << " steps)\n";
  for (const history::Violation& violation : report->violations) out << violation.text;
  if (report->verdict == history::Verdict::kGaveUp) return kCheckGaveUp;
  return report->verdict == history::Verdict::kIllegal ? kCheckIllegal : kCheckLinearizable;
}

}  // namespace

int CheckFiles(const std::vector<std::string>& files, std::optional<history::Model> model,
               std::ostream& out, std::ostream& err) {
  std::set<CheckExit> exits;
  for (const std::string& file : files) exits.insert(CheckFile(file, model, out, err));
  for (const CheckExit worst : {kCheckBadInput, kCheckIllegal, kCheckGaveUp}) {
    if (exits.contains(worst)) return worst;
  }
  return kCheckLinearizable;
}

}  // namespace lockstep::sim
