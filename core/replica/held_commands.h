// Queues commands until the cluster version is applied here, a leadership transfer ends, or checkpoints catch up.
// Without the cluster version, a new or restarted member would refuse or degrade commands that its cluster supports.

#ifndef LOCKSTEP_CORE_REPLICA_HELD_COMMANDS_H_
#define LOCKSTEP_CORE_REPLICA_HELD_COMMANDS_H_

#include <cstddef>
#include <utility>
#include <vector>

#include "core/replica/requests.h"
#include "core/request.h"

namespace lockstep {

class HeldCommands {
 public:
  // Accepts the request, so that its deadline and the limit of pending requests apply.
  void Hold(Request request, Requests& requests) {
    // Frees expired requests once they are at least half of the queue.
    if (held_.size() >= 2 * requests.size()) {
      std::erase_if(held_, [&](const Request& each) { return !requests.Holds(each.id); });
    }
    requests.Accept(request.id, request.deadline, AwaitsLeader{});
    held_.push_back(std::move(request));
  }

  // Withdraws and returns the requests that have not expired, in order of arrival.
  std::vector<Request> Release(Requests& requests) {
    std::erase_if(held_, [&](const Request& each) { return !requests.Withdraw(each.id); });
    return std::exchange(held_, {});
  }

  bool empty() const { return held_.empty(); }

  std::size_t size() const { return held_.size(); }

 private:
  std::vector<Request> held_;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_HELD_COMMANDS_H_
