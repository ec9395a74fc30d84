// The rules that determine a node's identity. Bootstrap, join, repair and restore all follow them.
//
// A member is one data directory at one peer address, and its cluster's member list records both. A name and its IP
// address are one peer address (server/node/base/address_matcher.h).
//
//   1. A directory with data is the member that it names. At another address than the listed one it has moved, if it
//      is the very directory and its settings agree with the member list, or if an operator says so. But if that
//      member or its replacement runs at the listed address, the directory is a copy, and never starts.
//   2. A directory that is empty, corrupt or outdated is no member. Without an operator, it replaces only the member
//      that is listed at its own address and does not run. Its files stay in place until a leader has accepted that.
//   3. An empty directory bootstraps a cluster only if nothing shows that one exists or existed: no member that it
//      finds or that connects to it, and no backup. Every listed member must answer (raft::Config::unanimous_bootstrap).
//   4. A cluster that was bootstrapped or restored at the addresses of another one's members stops serving once one
//      of the other members reaches it.

#ifndef LOCKSTEP_SERVER_NODE_MEMBERSHIP_IDENTITY_H_
#define LOCKSTEP_SERVER_NODE_MEMBERSHIP_IDENTITY_H_

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "core/replica.h"
#include "core/types.h"
#include "net/proto/cluster.pb.h"
#include "server/node/base/address.h"
#include "server/node/base/address_matcher.h"
#include "server/node/base/exit_codes.h"
#include "server/node/base/file_system.h"
#include "server/node/base/settings.h"
#include "server/node/membership/launcher.h"
#include "server/node/runtime/polling_task.h"
#include "server/node/runtime/service_context.h"

namespace lockstep::server {

// Rule 1, before a start. `configured` is the node's peer address by its settings alone. Unless that is the listed
// one, this queries the listed addresses, and blocks for up to a second for each that does not respond.
std::optional<StartFailure> CheckNotCopy(Launcher& launcher, const Settings& settings,
                                         const Address& configured);

// Returns why the members of `membership` other than `self` can do without it, or "" if they seem to have lost their
// quorum. One that listens without reporting its status counts as live. Blocks for up to two seconds for each that does
// not respond.
std::string WhyOthersAreLive(Launcher& launcher, const Settings& settings,
                             const raft::Membership& membership, NodeId self);

// Rule 2: sets the member that `request` replaces, from the status of the node that is to receive it. On entry the
// request of a repair replaces the node's previous ID, and that of an auto-join none.
//   Unavailable  the node must wait, for the given reason
//   NotFound     an operator has removed the member
absl::Status ChoosePredecessor(net::Environment& environment, const Settings& settings,
                               const v1::StatusResponse& leader, v1::JoinClusterRequest* request);

// Rule 2, for a node that its cluster no longer accepts. With auto-join the directory may be an outdated volume of the
// member at this address, so the next start attempts a repair. Without it, a node that has not finished its bootstrap
// never starts again: after a restart, a majority of such nodes would elect a leader and serve an empty cluster.
absl::Status RecordExpulsion(FileSystem& files, const Settings& settings);

// Returns `why`, followed by the steps that make the node a member again.
std::string DescribeExpulsion(const Settings& settings, const std::string& why);

// Rule 3: returns why backup-dir forbids bootstrapping an empty cluster, or an empty string if it does not.
std::string WhyNoEmptyCluster(FileSystem& files, const Settings& settings);

// Rule 3, before a start. With a static member list or --initial-cluster, and no data, this queries the other
// members, and blocks for up to a second for each that does not respond.
std::optional<StartFailure> CheckNoLostCluster(Launcher& launcher, const Settings& settings);

// Detects a claim: another cluster lists this node's address as that of its own member, so this node must not serve
// clients. Queries the non-members that connect to this node, and sets PeerDirectory::claim().
//
// A claim lasts until the claimant responds without it, or until the process exits. If the claimant has no leader, it
// may be a leftover node, and its claim also expires a minute after its last response.
class ClaimMonitor {
 public:
  // `on_claimed` is called by the monitor's task. `node` must outlive the monitor.
  ClaimMonitor(const ServiceContext* node, std::function<void()> on_claimed);

 private:
  // Returns the time of the next check, in case the directory does not change.
  Instant Check();

  const ServiceContext& node_;
  const std::function<void()> on_claimed_;

  // Owned by the task.
  std::map<std::string, Instant> claimants_;  // when each claim expires, by peer address
  Instant next_query_;
  std::optional<AddressMatcher> matcher_;  // kept, so that not every check queries DNS
  Instant matcher_expires_;

  PollingTask task_;
};

}  // namespace lockstep::server

#endif  // LOCKSTEP_SERVER_NODE_MEMBERSHIP_IDENTITY_H_
