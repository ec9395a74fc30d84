#include "server/tools/ctl/doctor/doctor.h"

#include <algorithm>
#include <utility>

#include "server/node/base/health_rules.h"

namespace lockstep::server::ctl {

Findings Diagnose(const Survey& first, const Survey& latest) {
  Findings found = CheckAvailability(first, latest);
  for (Finding& finding : CheckMembers(latest)) {
    found.push_back(std::move(finding));
  }
  std::stable_sort(found.begin(), found.end(), [](const Finding& a, const Finding& b) {
    return a.kind->severity > b.kind->severity;
  });
  return found;
}

Diagnosis Examine(net::Client& client, const std::vector<std::string>& endpoints,
                  Duration timeout) {
  net::Environment& environment = client.environment();
  const Instant began = environment.Now();
  Survey first;
  while (true) {
    Survey latest = QueryEndpoints(client, endpoints, timeout / 4);
    QueryOtherMembers(client, timeout / 4, &latest);
    const v1::StatusResponse* const view = latest.View();
    if (first.View() == nullptr) {
      first = latest;
    }
    Findings found = Diagnose(first, latest);
    const Duration recheck_period =
        std::min(ElectionTimeoutOf(view != nullptr ? *view : v1::StatusResponse()) *
                     kUnreachableAfterElectionTimeouts,
                 timeout / 2);
    const bool is_denied =
        std::all_of(latest.responses.begin(), latest.responses.end(),
                    [](const EndpointStatus& response) { return response.is_denied; });
    const bool may_be_transient = std::any_of(found.begin(), found.end(), [](const Finding& each) {
      return each.kind->may_be_transient;
    });
    if (!may_be_transient || is_denied ||
        latest.began >= (view != nullptr ? first.began : began) + recheck_period) {
      return {std::move(latest), std::move(found)};
    }
    environment.Sleep(recheck_period / 10);
  }
}

}  // namespace lockstep::server::ctl
