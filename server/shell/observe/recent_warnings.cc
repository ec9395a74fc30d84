#include "server/shell/observe/recent_warnings.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"

namespace lockstep::server {
namespace {

constexpr int kLinesPerEvent = 8;
constexpr std::size_t kWarningBytesMax = 2048;

// The texts of these events have at most members' addresses and paths.
constexpr std::string_view kShareableEvents[] = {
    "backup-failed",      "certificate-expires", "certificate-invalid", "certificate-refused",
    "checkpoint-stalled", "connections-refused", "data-inconsistent",   "disk-stalled",
    "history-dropped",    "member-outdated",     "no-majority",         "no-space",
    "not-serving",        "peer-auth-missing",   "peer-ca-shared",      "peer-lost",
    "peer-unreachable",   "port-silent",         "sessions-evicted",    "snapshot-rejected",
    "snapshot-replaced",  "stepped-down"};
// Single fields of other events.
constexpr std::pair<std::string_view, std::string_view> kShareableFields[] = {
    {"setting-without-effect", "setting"},
    {"slow-request", "operation"},
    {"tls-refused", "reason"}};

}  // namespace

std::vector<Field> RedactFields(std::string_view event, std::vector<Field> fields) {
  for (Field& field : fields) {
    if (!field.is_number() && !absl::c_linear_search(kShareableEvents, event) &&
        !absl::c_linear_search(kShareableFields,
                               std::pair(event, std::string_view(field.name())))) {
      field = Field(field.name(), "(redacted)");
    }
  }
  return fields;
}

void RecentWarnings::Add(std::string_view event, std::string_view line) {
  if (std::ranges::count(lines_, event, &Line::event) == kLinesPerEvent) {
    lines_.erase(std::ranges::find(lines_, event, &Line::event));
  }
  lines_.push_back({std::string(event), std::string(line.substr(0, kWarningBytesMax))});
}

std::string RecentWarnings::Text() const {
  std::string text;
  for (const Line& line : lines_) {
    absl::StrAppend(&text, line.text, "\n");
  }
  return text;
}

}  // namespace lockstep::server
