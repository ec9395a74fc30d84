// A survey holds the status of a cluster's members, requested concurrently.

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
struct EndpointStatus {
  std::string endpoint;
  std::optional<v1::StatusResponse> status;
  std::string reason;          // the error, if `status` is unset
  bool is_denied = false;      // the endpoint requires a login
  bool lacks_leader = false;   // the login failed because there is no leader
  bool is_discovered = false;  // the endpoint is from a member list, not from the user
};

// Returns "ENDPOINT: REASON" as an error. REQUIRES: the response has no status.
net::Error EndpointError(const EndpointStatus& response);

struct Survey {
  Instant began;
  std::vector<EndpointStatus> responses;
  Duration unix_time = {};  // this machine's wall clock at `began`

  // Returns the most authoritative status: from the leader with the highest term, else from the node with the highest
  // term and the longest log. Among several clusters, the one with the most responses wins. Null if no node responded.
  const v1::StatusResponse* View() const;
  // Returns the endpoint of View(), or "".
  std::string ViewEndpoint() const;
  // Returns the status of a node in View()'s cluster, or null.
  const v1::StatusResponse* StatusOf(std::uint64_t node) const;
  // Returns the status of each member that responded, in the order of the member list.
  std::vector<const v1::StatusResponse*> MemberStatuses() const;
};

// Returns a warning if the node may lack committed entries because it has no leader or replays its log, or else "".
std::string DescribeStaleness(const v1::StatusResponse& status);
bool IsSameCluster(const v1::StatusResponse& a, const v1::StatusResponse& b);
// Whether both have applied the same entries, and hold different data.
bool DigestsDiffer(const v1::StatusResponse& a, const v1::StatusResponse& b);

// Requests the status of exactly these endpoints. `timeout` applies to each request.
Survey QueryEndpoints(net::Client& client, const std::vector<std::string>& endpoints,
                      Duration timeout);
// Adds the status of members that `survey` lists but lacks, and of further members that their responses list.
void QueryOtherMembers(net::Client& client, Duration timeout, Survey* survey);
// Returns the leader's status if it responds, else View(); nullopt if no node responded.
std::optional<v1::StatusResponse> QueryLeader(net::Client& client, Duration timeout, Survey survey);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_SURVEY_H_
