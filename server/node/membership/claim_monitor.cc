#include "server/node/membership/claim_monitor.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/proto/cluster.pb.h"
#include "server/node/membership/identity.h"
#include "server/node/rpc/invoke.h"

namespace lockstep::server {
namespace {

constexpr Duration kClaimQueryTimeout = Seconds(1);
constexpr Duration kClaimQueryInterval = Milliseconds(500);

std::string DescribeClaim(const Settings& settings, const std::string& claimant) {
  return absl::StrCat(
      "the node at ", claimant,
      " belongs to an earlier cluster that has a member at this node's address. This node's data "
      "is that of a second cluster, so it does not serve clients. To keep the earlier cluster, "
      "move this node's data directory (",
      settings.data_dir,
      ") away and replace the lost member. To keep this node's data instead, stop all members of "
      "the earlier cluster, and restart this node");
}

}  // namespace

ClaimMonitor::ClaimMonitor(const ServiceContext* node, std::function<void()> on_claimed)
    : node_(*node),
      on_claimed_(std::move(on_claimed)),
      task_(*node->environment, "claims", node->thresholds.health_interval,
            PeriodicTask::First::kAfterPause, [this] { Check(); }) {}

void ClaimMonitor::Check() {
  if (node_.Now() < next_query_) {
    return;
  }
  std::set<std::string> addresses = node_.directory->TakeCallers();
  addresses.insert(claimants_.begin(), claimants_.end());
  const std::optional<Status> own =
      addresses.empty() ? std::nullopt : node_.dispatcher->GetStatusNow(kClaimQueryTimeout);
  if (!own) {
    return;
  }
  for (const std::string& address : addresses) {
    if (!claimants_.contains(address) && HasStartedMemberAt(own->membership.membership, address)) {
      continue;
    }
    const auto other = rpc::Invoke<v1::StatusResponse>(
        *node_.peer_transport, address, "/lockstep.v1.Cluster/Status", v1::StatusRequest(),
        {.deadline = node_.Now() + kClaimQueryTimeout});
    next_query_ = node_.Now() + kClaimQueryInterval;
    if (other.ok() && IsClaimedBy(*own, *other)) {
      claimants_.insert(address);
    } else if (other.ok()) {
      claimants_.erase(address);
    }
  }
  const bool was_claimed = node_.directory->is_claimed();
  node_.directory->SetClaim(
      claimants_.empty() ? "" : DescribeClaim(*node_.settings, *claimants_.begin()));
  if (!claimants_.empty() && !was_claimed) {
    on_claimed_();
  }
}

}  // namespace lockstep::server
