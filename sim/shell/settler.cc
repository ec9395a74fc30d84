#include "sim/shell/settler.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_format.h"
#include "core/raft/node.h"
#include "sim/hunt/stopwatch.h"

namespace lockstep::sim {
namespace {

// Covers what has no state to wait for: bytes that a silent connection has held, the retry of a fault's last command,
// and watch events on their way to the program.
constexpr Duration kQuietTime = Milliseconds(150);

std::string FindIdleMember(Cluster& cluster, Index committed) {
  const raft::Node& leader = cluster.node(cluster.Leader()).replica().node();
  for (const auto& [id, member] : leader.membership().membership.members) {
    const auto serves = [&, id = id](const std::unique_ptr<SimNode>& node) {
      return node->running() && node->id() == id && !node->is_stopping() &&
             node->replica().node().leader() == leader.config().id &&
             node->replica().machine().applied_index() >= committed &&
             cluster.calls().PortAt(ClientAddressOf(node->number())) != nullptr;
    };
    if (member.promote || std::ranges::none_of(cluster.nodes(), serves)) {
      return absl::StrFormat("member %x does not serve", id.value);
    }
  }
  return leader.is_transferring() ? "the leader is transferring its leadership" : "";
}

}  // namespace

void Settler::Add(SimTime now, Duration limit, ControlPort::Respond respond) {
  waiters_.push_back({now, limit, std::move(respond)});
}

void Settler::Update(Cluster& cluster, SimTime now) {
  for (auto waiter = waiters_.begin(); waiter != waiters_.end();) {
    waiter->obstacle = FindObstacle(cluster, *waiter);
    const bool is_clear = waiter->obstacle.empty();
    waiter->clear_since =
        is_clear ? std::optional(waiter->clear_since.value_or(now)) : std::nullopt;
    if (is_clear ? now < waiter->clear_since.value_or(now) + kQuietTime
                 : now < waiter->start + waiter->limit) {
      ++waiter;
      continue;
    }
    waiter->respond(is_clear ? ""
                             : absl::StrFormat("the cluster has not settled within %g s: %s",
                                               InSeconds(waiter->limit), waiter->obstacle));
    waiter = waiters_.erase(waiter);
  }
}

std::string Settler::FindObstacle(Cluster& cluster, Waiter& waiter) const {
  const std::vector<FaultNotice> pending = cluster.PendingFaults();
  if (!pending.empty() || cluster.Leader() == NodeId()) {
    waiter.calm.reset();
    return pending.empty() ? "there is no leader"
                           : "the fault '" + pending.front().fault + "' is pending";
  }
  if (!waiter.calm.has_value()) {
    waiter.calm = Calm{cluster.now(), cluster.judge().canonical().last_index()};
  }
  const std::string member = FindIdleMember(cluster, waiter.calm->committed);
  return member.empty() ? FindAbandonedLease(cluster, *waiter.calm, waiter.limit) : member;
}

// Only its next renewal or its expiry shows whether a client has given a lease up. A lease that outlasts both this
// limit and the default one is probably meant to outlast the test.
std::string Settler::FindAbandonedLease(Cluster& cluster, const Calm& calm, Duration limit) const {
  const Program& program = cluster.program();
  const bool had_fault = !cluster.faults_begun().empty();
  for (const auto& [id, lease] : cluster.judge().reference().store().leases()) {
    const auto found = program.lease_holders().find(static_cast<std::int64_t>(id.value));
    // A lease has no holder if the response to its grant was lost.
    if (found == program.lease_holders().end() || lease.entry > calm.committed ||
        lease.time_to_live >= std::max(limit, kDefaultSettleLimit)) {
      continue;
    }
    const LeaseHolder& holder = found->second;
    if (holder.keep_alive_time > calm.since) {  // not every renewal has a log entry
      continue;
    }
    const bool has_lost_keep_alives =
        had_fault && holder.keep_alive_call != 0 &&
        (!program.IsOpen(holder.keep_alive_call) ||
         holder.keep_alive_time + lease.time_to_live / 2 < calm.since);
    if (has_lost_keep_alives || !is_connected_(holder.connection)) {
      return absl::StrFormat("lease %x has neither expired nor been renewed", id.value);
    }
  }
  return "";
}

}  // namespace lockstep::sim
