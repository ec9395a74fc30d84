// What weakens the verdict on an external program: faults that were still pending when it ended, and faults that never
// began.

#ifndef LOCKSTEP_SIM_WORLD_FAULT_NOTICES_H_
#define LOCKSTEP_SIM_WORLD_FAULT_NOTICES_H_

#include <string>
#include <vector>

namespace lockstep::sim {

struct FaultNotice {
  std::string fault;  // from DescribeForUser()
  std::string reason;
};

struct FaultNotices {
  // Returns a line for each notice.
  std::vector<std::string> Warnings() const;

  std::vector<FaultNotice> pending;
  std::vector<FaultNotice> unused;
};

// Returns the beginning of the warning about an unused fault.
std::string NeverBegan(const std::string& fault);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORLD_FAULT_NOTICES_H_
