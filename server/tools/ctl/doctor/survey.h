// The status of all members of a cluster, requested concurrently.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_SURVEY_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_SURVEY_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"
#include "net/client.h"
#include "net/proto/cluster.pb.h"

namespace lockstep::server::ctl {

// One endpoint's response to Cluster.Status.
struct NodeAnswer {
  std::string endpoint;
  std::optional<v1::StatusResponse> status;
  std::string reason;  // why there is none
  bool is_denied = false;
  bool lacks_leader = false;   // the login has failed for that reason
  bool is_discovered = false;  // the endpoint is from a member list, not from the user
};

struct Survey {
  Instant began;
  std::vector<NodeAnswer> answers;

  // The response that describes the cluster best: that of the leader with the highest term, else that
  // with the highest term and the longest log. If several clusters responded, it is of the one with most
  // responses. Null if nobody responded.
  const v1::StatusResponse* View() const;
  // The response of a node of that cluster; null if there is none.
  const v1::StatusResponse* Of(std::uint64_t node) const;
  // One for each member that responded, in the order of the member list.
  std::vector<const v1::StatusResponse*> OfMembers() const;
};

bool IsSameCluster(const v1::StatusResponse& a, const v1::StatusResponse& b);
// Whether both have applied the same entries, and hold different data.
bool DigestsDiffer(const v1::StatusResponse& a, const v1::StatusResponse& b);

// Asks only these. `timeout` is that of each request.
Survey AskEndpoints(net::Client& client, const std::vector<std::string>& endpoints,
                    Duration timeout);
// Asks the members that `survey` names and has no response of, and those that their responses name.
void AskOtherMembers(net::Client& client, Duration timeout, Survey* survey);
// The leader's status, if it responds; else View(). Nullopt if nobody responded.
std::optional<v1::StatusResponse> AskLeader(net::Client& client, Duration timeout, Survey survey);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_SURVEY_H_
