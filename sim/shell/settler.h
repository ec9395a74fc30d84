// Decides when a request to `settle` gets its response (docs/simulator/serve.md). It only reads the cluster.

#ifndef LOCKSTEP_SIM_SHELL_SETTLER_H_
#define LOCKSTEP_SIM_SHELL_SETTLER_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim/shell/control.h"
#include "sim/world/cluster.h"

namespace lockstep::sim {

inline constexpr Duration kDefaultSettleLimit = Seconds(300);

class Settler {
 public:
  using IsConnected = std::function<bool(std::uint64_t connection)>;

  explicit Settler(IsConnected is_connected) : is_connected_(std::move(is_connected)) {}

  // Update() calls `respond`: with an error if the cluster has not settled within `limit` of its own time.
  void Add(SimTime now, Duration limit, ControlPort::Respond respond);
  // Call it whenever the cluster has handled events. `now` is later than those if it is idle. Does not block.
  void Update(Cluster& cluster, SimTime now);
  std::size_t waiting() const { return waiters_.size(); }
  // Why a request is still waiting, or "" if none is.
  std::string obstacle() const { return waiters_.empty() ? "" : waiters_.front().obstacle; }

 private:
  // The moment since which no fault has been pending, and a leader has been in office.
  struct Calm {
    SimTime since;
    Index committed;
  };
  struct Waiter {
    SimTime start;
    Duration limit;
    ControlPort::Respond respond;
    std::optional<Calm> calm = {};
    std::optional<SimTime> clear_since = {};  // there has been no obstacle
    std::string obstacle = {};
  };

  // Returns "" if there is none.
  std::string FindObstacle(Cluster& cluster, Waiter& waiter) const;
  std::string FindAbandonedLease(Cluster& cluster, const Calm& calm, Duration limit) const;

  const IsConnected is_connected_;
  std::vector<Waiter> waiters_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_SHELL_SETTLER_H_
