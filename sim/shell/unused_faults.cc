#include "sim/shell/unused_faults.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "sim/faults/faults.h"

namespace lockstep::sim {

void WithdrawUnused(const std::function<bool(const std::string&)>& has_begun, RunResult* run) {
  std::erase_if(run->notices.unused, [&](const FaultNotice& notice) {
    const bool is_withdrawn = has_begun(notice.fault);
    if (is_withdrawn && run->failure.has_value()) {
      absl::StrReplaceAll({{"\nwarning: " + NeverBegan(notice.fault) + notice.reason, ""}},
                          &run->failure->text);
    }
    return is_withdrawn;
  });
}

bool LogHasFault(const std::vector<std::string>& log, const std::string& fault) {
  return std::ranges::any_of(log, [start = "fault: " + fault](const std::string& line) {
    return line == start || line.starts_with(start + ", at ");
  });
}

std::vector<FaultNotice> GeneratedAmong(std::vector<FaultNotice> unused,
                                        const std::vector<Fault>& generated) {
  std::erase_if(unused, [&](const FaultNotice& notice) {
    return std::ranges::none_of(
        generated, [&](const Fault& fault) { return Describe(fault) == notice.fault; });
  });
  return unused;
}

// The user may have given a fault that was also generated.
std::vector<FaultNotice> GivenAmong(std::vector<FaultNotice> unused,
                                    const std::vector<Fault>& generated) {
  for (const Fault& fault : generated) {
    if (const auto found = std::ranges::find(unused, Describe(fault), &FaultNotice::fault);
        found != unused.end()) {
      unused.erase(found);
    }
  }
  return unused;
}

std::vector<Fault> BegunFaults(std::vector<Fault> faults, const Failure& failure) {
  std::erase_if(faults, [&](const Fault& fault) {
    return absl::StrContains(failure.text, "\nwarning: " + NeverBegan(Describe(fault)));
  });
  return faults;
}

}  // namespace lockstep::sim
