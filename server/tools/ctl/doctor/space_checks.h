// The findings about a member's disks, quota and memory, with what has filled them.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_SPACE_CHECKS_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_SPACE_CHECKS_H_

#include <array>
#include <cstdint>

#include "net/proto/cluster.pb.h"
#include "server/tools/ctl/doctor/finding.h"

namespace lockstep::server::ctl {

struct IndexPart {
  const char* name;
  std::uint64_t bytes;
  SpaceCause cause;
  const char* remedy;
};
std::array<IndexPart, 5> PartsOf(const v1::IndexUsage& index);

void CheckSpace(const v1::StatusResponse& status, Findings* found);
// `view` is the leader's status, or the best substitute.
void CheckSnapshotSpace(const v1::StatusResponse& view, const v1::StatusResponse& status,
                        Findings* found);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_SPACE_CHECKS_H_
