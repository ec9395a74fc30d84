#include "server/node/backup/freshness.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/standby/local.h"
#include "server/node/standby/remote.h"
#include "storage/status.h"

namespace lockstep::server {
namespace {

constexpr Duration kSourceTimeout = Seconds(5);

absl::Status CatchUpWithSource(const standby::Local& local, const standby::LocalState& state) {
  if (!state.link.divergence().empty()) {
    return absl::AbortedError("the two have diverged: " + state.link.divergence());
  }
  standby::Remote remote(state.link);
  LOCKSTEP_ASSIGN_OR_RETURN(const standby::Member source, remote.Connect(local));
  LOCKSTEP_ASSIGN_OR_RETURN(const standby::RemoteState theirs, source.State());
  const auto is_own = [&](std::uint64_t fence) {
    return standby::HaveSameOwner(fence, state.fence());
  };
  if (theirs.is_standby || !std::ranges::all_of(theirs.fences, is_own)) {
    return absl::AbortedError("another cluster has taken over the source's writes");
  }
  if (source.revision() < state.revision || !local.AwaitRevision(source.revision()).ok()) {
    return absl::AbortedError(absl::StrCat("it is at revision ",
                                           local.node().dispatcher->revision().value,
                                           ", and the source at ", source.revision().value));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckNoNewerCluster(const ServiceContext& node, std::function<bool()> is_canceled) {
  const standby::Local local(&node, node.dispatcher->term(), std::move(is_canceled));
  LOCKSTEP_ASSIGN_OR_RETURN(const standby::LocalState state, local.State());
  if (state.mode() == kv::ClusterMode::kActive) {
    return absl::OkStatus();
  }
  if (state.mode() == kv::ClusterMode::kFenced) {
    return absl::FailedPreconditionError(
        "this cluster is fenced, so another one may have later writes: back up the active cluster");
  }
  const absl::Status status = state.mode() == kv::ClusterMode::kFollowing
                                  ? CatchUpWithSource(local.Within(kSourceTimeout), state)
                                  : absl::AbortedError("it is still loading the source's data");
  return status.ok() ? status
                     : absl::FailedPreconditionError(absl::StrCat(
                           "this standby cannot confirm that it has all writes of its source (",
                           status.message(), "): back up the active cluster"));
}

}  // namespace lockstep::server
