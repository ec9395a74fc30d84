#include "sim/world/fault_notices.h"

#include "absl/strings/str_cat.h"

namespace lockstep::sim {

std::vector<std::string> FaultNotices::Warnings() const {
  std::vector<std::string> lines;
  lines.reserve(pending.size() + unused.size());
  for (const FaultNotice& notice : pending) {
    lines.push_back(
        absl::StrCat("the fault '", notice.fault, "' was pending at the end: ", notice.reason));
  }
  for (const FaultNotice& notice : unused) {
    lines.push_back(NeverBegan(notice.fault) + notice.reason);
  }
  return lines;
}

std::string NeverBegan(const std::string& fault) {
  return "the fault '" + fault + "' never began: ";
}

}  // namespace lockstep::sim
