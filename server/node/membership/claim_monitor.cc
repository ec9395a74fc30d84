#include "server/node/membership/claim_monitor.h"

#include <optional>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "net/proto/cluster.pb.h"
#include "server/node/membership/identity.h"
#include "server/node/rpc/invoke.h"

namespace lockstep::server {
namespace {

constexpr Duration kClaimQueryTimeout = Seconds(1);
constexpr Duration kClaimQueryInterval = Milliseconds(500);
constexpr Duration kLeaderlessClaimLasts = Seconds(60);

std::string DescribeClaim(const Settings& settings, const std::string& claimant) {
  return absl::StrCat(
      "the node at ", claimant,
      " belongs to another cluster that has a member at this node's address, so this node does "
      "not serve clients. First find out which cluster has the data to keep, and delete nothing. "
      "If this one does, stop all nodes of the other cluster, and restart this node. If the "
      "other one does, move this node's data directory (",
      settings.data_dir, ") away and replace the lost member");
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
  for (const auto& [address, expires] : claimants_) {
    addresses.insert(address);
  }
  const std::optional<Status> own =
      addresses.empty() ? std::nullopt : node_.dispatcher->GetStatusNow(kClaimQueryTimeout);
  if (!own) {
    return;
  }
  for (const std::string& address : addresses) {
    if (!claimants_.contains(address) && HasStartedMemberAt(own->membership.membership, address)) {
      continue;
    }
    const auto other = rpc::QueryStatus(*node_.peer_transport, address,
                                        {.deadline = node_.Now() + kClaimQueryTimeout});
    next_query_ = node_.Now() + kClaimQueryInterval;
    if (other.ok() && IsClaimedBy(*own, *other)) {
      claimants_[address] =
          other->leader_id() != 0 ? Instant::Never() : node_.Now() + kLeaderlessClaimLasts;
    } else if (other.ok()) {
      claimants_.erase(address);
    }
  }
  std::erase_if(claimants_, [this](const auto& each) { return each.second <= node_.Now(); });
  const bool was_claimed = node_.directory->is_claimed();
  node_.directory->SetClaim(
      claimants_.empty() ? "" : DescribeClaim(*node_.settings, claimants_.begin()->first));
  if (!claimants_.empty() && !was_claimed) {
    on_claimed_();
  }
}

}  // namespace lockstep::server
