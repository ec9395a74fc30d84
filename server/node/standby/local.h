// Blocking access to the cluster of this member, for the tasks of a standby.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_LOCAL_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_LOCAL_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "core/kv/machine/machine.h"
#include "server/node/runtime/service_context.h"
#include "server/node/runtime/tasks.h"
#include "server/node/standby/link.h"
#include "storage/status.h"

namespace lockstep::server::standby {

// Begins the text of an error of this cluster. The command that it belongs to may still take effect.
inline constexpr char kLocalErrorPrefix[] = "this cluster: ";

using LeaseTtls = std::map<LeaseId, Duration>;
struct LeaseList {
  LeaseTtls ttls;
  std::map<LeaseId, std::uint64_t> owners = {};  // of those that have one; see kv::LeaseRow

  std::uint64_t OwnerOf(LeaseId lease) const {
    return owners.contains(lease) ? owners.at(lease) : 0;
  }
};

struct LocalState {
  kv::StandbyState standby;
  Link link;
  Revision revision;
  Revision compacted;
  kv::AuthRow auth;
  std::uint64_t origin = 0;
  std::uint32_t cluster_version = 0;
  bool has_limits = false;  // some user has limits

  kv::ClusterMode mode() const { return standby.mode; }
  bool is_standby() const {
    return mode() == kv::ClusterMode::kSeeding || mode() == kv::ClusterMode::kFollowing;
  }
  // The fence of the last switchover that this cluster has begun.
  std::uint64_t fence() const {
    return FenceOf(link.fence_owner() != 0 ? link.fence_owner() : origin, link.attempts());
  }
};

struct StateOptions {
  Revision at_revision = {};  // unless 0, the store must be at it
  Revision compact_to = {};   // unless 0, the store advances to it and compacts it
  std::uint64_t number_offset = 0;
};

// Copies are independent. Its commands take effect only in the term for which it was made. Thread-safe.
class Local {
 public:
  // `node` must outlive this. Waits end with an error soon after `is_canceled`, which must be thread-safe, returns true.
  Local(const ServiceContext* node, Term term, std::function<bool()> is_canceled)
      : node_(node), term_(term), is_canceled_(std::move(is_canceled)) {}

  // Returns a copy that is also canceled by `is_canceled`.
  Local Or(std::function<bool()> is_canceled) const;
  // Returns a copy that is also canceled after `timeout`.
  Local Within(Duration timeout) const;

  const ServiceContext& node() const { return *node_; }
  Term term() const { return term_; }
  const std::function<bool()>& is_canceled() const { return is_canceled_; }
  StandbyProgress& progress() const { return node_->dispatcher->standby_progress(); }
  absl::Status CheckCanceled() const;
  absl::Status Sleep(Duration duration) const;

  // Returns the applied state.
  absl::StatusOr<LocalState> State() const;
  // Returns the state after all commands that were submitted before, and fails if the term is over.
  absl::StatusOr<LocalState> SettledState() const;
  // Sets the mode and the link, unless they have changed since `state` was read. Updates `state`.
  // The link keeps the protection that the last one required.
  absl::Status SetState(LocalState* state, kv::ClusterMode mode, const Link& link,
                        StateOptions options = {}) const;

  // Commands are proposed in the order of these calls. Await() returns Diverged() for kStandbyMismatch.
  Promise<ReplyResult> Submit(kv::StandbyCommand command) const;
  absl::Status Await(const Promise<ReplyResult>& reply) const;
  absl::Status Execute(kv::StandbyCommand command) const {
    return Await(Submit(std::move(command)));
  }
  absl::Status Compact(Revision revision) const;
  // Also succeeds if the lease has ended.
  absl::Status RenewLease(LeaseId lease) const;

  absl::StatusOr<ReadResult> Read(lockstep::Read read) const;
  absl::StatusOr<std::vector<ReadResult>> ReadAll(std::vector<lockstep::Read> reads) const;
  absl::StatusOr<LeaseList> Leases() const;
  // False until all members of this cluster are upgraded.
  bool stores_lease_owners() const;
  // Waits until this member has applied `revision`.
  absl::Status AwaitRevision(Revision revision) const;

  // Calls `look` with the applied state on the core thread, and returns its result. `look` must be quick, and must own
  // all that it uses: it may run after this call has returned.
  template <class Look>
  auto Inspect(Look look) const -> absl::StatusOr<std::invoke_result_t<Look, const kv::Machine&>> {
    using Result = std::optional<std::invoke_result_t<Look, const kv::Machine&>>;
    const Promise<Result> promise(*node_->environment);
    node_->dispatcher->Inspect(
        [promise, look = std::move(look)](const Replica* replica) {
          const bool has_data = replica != nullptr && !replica->machine().is_unloaded();
          promise.Set(has_data ? Result(look(replica->machine())) : std::nullopt);
          return false;
        },
        Duration());
    LOCKSTEP_ASSIGN_OR_RETURN(Result result, Take(promise));
    if (!result) {
      return absl::UnavailableError("this member is stopping or installing a snapshot");
    }
    return *std::move(result);
  }

 private:
  static constexpr Duration kCancelInterval = Milliseconds(50);

  template <class Value>
  absl::StatusOr<Value> Take(const Promise<Value>& promise) const {
    while (true) {
      if (std::optional<Value> value = promise.Take(node_->Now() + kCancelInterval)) {
        return *std::move(value);
      }
      LOCKSTEP_RETURN_IF_ERROR(CheckCanceled());
    }
  }
  Promise<ReplyResult> SubmitBody(RequestBody body) const;

  const ServiceContext* node_;
  Term term_;
  std::function<bool()> is_canceled_;
};

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_LOCAL_H_
