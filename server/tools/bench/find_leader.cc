#include "server/tools/bench/find_leader.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <thread>

#include "absl/strings/str_cat.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/bench/clock.h"

namespace lockstep::server::bench {

absl::StatusOr<Address> FindLeader(Api& api, const std::vector<Address>& endpoints,
                                   Duration timeout) {
  const Instant deadline = Now() + timeout;
  for (;;) {
    std::string responses;
    for (const Address& endpoint : endpoints) {
      const absl::StatusOr<NodeStatus> status = api.Status(endpoint, std::min(timeout, Seconds(1)));
      if (status.ok() && status->is_leader) {
        return endpoint;
      }
      absl::StrAppend(&responses, responses.empty() ? "" : "; ",
                      status.ok() ? endpoint.ToString() + " is not the leader"
                                  : std::string(status.status().message()));
    }
    if (absl::Status status = CheckInterrupted(); !status.ok()) {
      return status;
    }
    if (Now() >= deadline) {
      return absl::UnavailableError("no endpoint is the leader: " + responses);
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
}

}  // namespace lockstep::server::bench
