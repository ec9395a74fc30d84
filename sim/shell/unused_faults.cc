#include "sim/shell/unused_faults.h"

#include <algorithm>
#include <cstddef>
#include <map>

#include "sim/faults/faults.h"

namespace lockstep::sim {
namespace {

std::ptrdiff_t BeginningsIn(const std::vector<std::string>& log, const std::string& fault) {
  return std::ranges::count_if(log, [start = "fault: " + fault](const std::string& line) {
    return line == start || line.starts_with(start + ", at ");
  });
}

// Removes one warning, since a run may have the same fault twice. Returns false if there is none.
bool RemoveWarning(const std::string& fault, std::string* text) {
  const std::size_t at = text->find("\nwarning: " + NeverBegan(fault));
  if (at != std::string::npos) {
    text->erase(at, text->find('\n', at + 1) - at);
  }
  return at != std::string::npos;
}

}  // namespace

void WithdrawUnused(const std::vector<std::string>& whole_log,
                    const std::vector<std::string>& recorded_log, RunResult* run) {
  std::map<std::string, std::ptrdiff_t> withdrawn;
  std::erase_if(run->notices.unused, [&](const FaultNotice& notice) {
    if (withdrawn[notice.fault]++ >=
        BeginningsIn(whole_log, notice.fault) - BeginningsIn(recorded_log, notice.fault)) {
      return false;
    }
    if (run->failure.has_value()) {
      RemoveWarning(notice.fault, &run->failure->text);
    }
    return true;
  });
}

std::vector<FaultNotice> GeneratedAmong(std::vector<FaultNotice> unused,
                                        const std::vector<Fault>& generated) {
  std::erase_if(unused, [&](const FaultNotice& notice) {
    return std::ranges::none_of(
        generated, [&](const Fault& fault) { return DescribeForUser(fault) == notice.fault; });
  });
  return unused;
}

// The user may have given a fault that was also generated.
std::vector<FaultNotice> GivenAmong(std::vector<FaultNotice> unused,
                                    const std::vector<Fault>& generated) {
  for (const Fault& fault : generated) {
    if (const auto found = std::ranges::find(unused, DescribeForUser(fault), &FaultNotice::fault);
        found != unused.end()) {
      unused.erase(found);
    }
  }
  return unused;
}

std::vector<Fault> BegunFaults(std::vector<Fault> faults, const Failure& failure) {
  std::string text = failure.text;
  std::erase_if(
      faults, [&text](const Fault& fault) { return RemoveWarning(DescribeForUser(fault), &text); });
  return faults;
}

}  // namespace lockstep::sim
