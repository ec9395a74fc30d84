#include "server/tools/ctl/doctor/finding.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"

namespace lockstep::server::ctl {

std::string FormatDuration(Duration time) {
  constexpr std::pair<Duration, const char*> kUnits[] = {
      {Seconds(86'400), " days"}, {Seconds(3600), " h"}, {Seconds(60), " min"}, {Seconds(1), " s"}};
  for (const auto& [unit, name] : kUnits) {
    if (time >= unit * 2) {
      return absl::StrCat(time.ns / unit.ns, name);
    }
  }
  return absl::StrCat(time.ns / Milliseconds(1).ns, " ms");
}

std::string FormatSize(std::uint64_t bytes) {
  if (bytes < 1 << 20) {
    return absl::StrFormat("%d KiB", (bytes + 1023) >> 10);
  }
  return absl::StrFormat("%.1f MiB", static_cast<double>(bytes) / (1 << 20));
}

std::string FormatBytes(std::uint64_t bytes) {
  for (const auto& [shift, unit] : {std::pair(30, "GiB"), {20, "MiB"}, {10, "KiB"}}) {
    if (bytes >> shift != 0) {
      return absl::StrFormat("%.1f %s", static_cast<double>(bytes) / (1 << shift), unit);
    }
  }
  return absl::StrCat(bytes, " B");
}

std::string FormatNodes(const std::vector<std::uint64_t>& nodes) {
  return absl::StrCat(nodes.size() == 1 ? "node " : "nodes ", absl::StrJoin(nodes, ", "));
}

}  // namespace lockstep::server::ctl
