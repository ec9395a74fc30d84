#include "sim/report/difference.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "sim/trace/trace.h"

namespace lockstep::sim::story {

std::optional<Divergence> FirstDifference(const std::vector<Event>& first,
                                          const std::vector<Event>& second) {
  const auto is_same = [](const Event& a, const Event& b) {
    return a.at == b.at && a.kind == b.kind && a.node == b.node && a.client == b.client &&
           a.text == b.text && a.entries == b.entries;
  };
  const auto [one, other] =
      std::mismatch(first.begin(), first.end(), second.begin(), second.end(), is_same);
  if (one == first.end() || other == second.end()) {
    return std::nullopt;
  }
  const auto line = [](const Event& event) {
    return absl::StrCat("[", FormatTime(event.at), " ", Who(event), " ", event.text, "]");
  };
  const auto position = static_cast<std::size_t>(one - first.begin());
  return Divergence{
      position,
      absl::StrCat("two runs of the same plan first differ at event ", position + 1, ": it is ",
                   line(*one), " in the first run, but ", line(*other), " in the second")};
}

}  // namespace lockstep::sim::story
