// Names the prefixes and clients behind doctor's findings. With authentication, this needs the root role.

#ifndef LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_CAUSES_H_
#define LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_CAUSES_H_

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "net/proto/inspect.pb.h"
#include "server/tools/ctl/doctor/doctor.h"

namespace lockstep::server::ctl {

struct ClusterActivity {
  std::vector<v1::ActivityResponse> members;
  std::vector<net::Error> errors;  // of the other endpoints; each text begins with the endpoint
};
// Requests the activity of each node in `survey` once, concurrently.
ClusterActivity QueryActivity(net::Client& client, const Survey& survey, Duration timeout);

// "10.0.0.1:40000", with the port of the latest request.
std::string FormatClient(const v1::Activity& row);

// Adds up the members' lease holders by host and user. The largest comes first.
std::vector<v1::LeaseHolder> SumLeaseHolders(const std::vector<v1::ActivityResponse>& members);

// Returns nullopt if the usage is not available.
using QueryUsage = std::function<std::optional<v1::UsageResponse>(const v1::UsageRequest&)>;

// Adds the prefix or client behind them to findings about space and logins, and adds the findings about load.
void AddCauses(const std::vector<v1::ActivityResponse>& members, const QueryUsage& usage,
               Diagnosis* diagnosis);
// Does so with the surveyed members' data, within `timeout`. Returns the errors of those that gave none.
std::vector<net::Error> AddCauses(net::Client& client, Duration timeout, Diagnosis* diagnosis);

}  // namespace lockstep::server::ctl

#endif  // LOCKSTEP_SERVER_TOOLS_CTL_DOCTOR_CAUSES_H_
