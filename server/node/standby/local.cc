#include "server/node/standby/local.h"

#include <algorithm>

#include "core/kv/standby/codec.h"
#include "server/node/base/protection.h"
#include "server/node/runtime/unary_call.h"
#include "server/node/standby/predecessors.h"

namespace lockstep::server::standby {
namespace {

constexpr Duration kLocalTimeout = Seconds(10);

absl::Status StatusOfReply(const ReplyResult& reply, const ServiceContext& node) {
  const std::optional<rpc::Status> error = ErrorOf(reply, Api::kNative, node);
  if (!error) {
    return absl::OkStatus();
  }
  if (HasError(reply, Reason::kStandbyMismatch)) {
    return Diverged("the source has sent a change that does not continue the history of its key");
  }
  return {HasError(reply, Reason::kCompacted) ? absl::StatusCode::kOutOfRange
                                              : absl::StatusCode::kUnavailable,
          kLocalErrorPrefix + error->text};
}

}  // namespace

Local Local::Or(std::function<bool()> is_canceled) const {
  return {node_, term_,
          [first = is_canceled_, second = std::move(is_canceled)] { return first() || second(); }};
}

Local Local::Within(Duration timeout) const {
  return Or([node = node_, end = node_->Now() + timeout] { return node->Now() >= end; });
}

absl::Status Local::CheckCanceled() const {
  return is_canceled_() ? absl::CancelledError("interrupted or timed out") : absl::OkStatus();
}

absl::Status Local::Sleep(Duration duration) const {
  for (const Instant end = node_->Now() + duration; node_->Now() < end && !is_canceled_();) {
    node_->environment->Sleep(std::min(end - node_->Now(), kCancelInterval));
  }
  return CheckCanceled();
}

absl::StatusOr<LocalState> Local::State() const {
  LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, Inspect([](const kv::Machine& machine) {
                              return LocalState{
                                  .standby = machine.standby().state(),
                                  .link = {},
                                  .revision = machine.revision(),
                                  .compacted = machine.store().history().compacted(),
                                  .auth = machine.auth().state(),
                                  .origin = machine.membership().membership.origin.value,
                                  .cluster_version = machine.rules(),
                                  .has_limits = !machine.auth().limited_users().empty()};
                            }));
  if (!state.link.ParseFromString(state.standby.link)) {
    return absl::InternalError("the stored link to the other cluster cannot be decoded");
  }
  // Release 0.5 has not listed the target of its replay.
  if (const Predecessor target = PredecessorOf(state.link, state.fence());
      IsReplaying(state.mode(), state.link) && target.cluster_id() != 0 &&
      std::ranges::none_of(state.link.predecessors(), [&target](const Predecessor& each) {
        return AreSameCluster(each, target);
      })) {
    Remember(target, &state.link);
  }
  return state;
}

absl::StatusOr<LocalState> Local::SettledState() const {
  LOCKSTEP_RETURN_IF_ERROR(Execute({}));
  return State();
}

absl::Status Local::SetState(LocalState* state, kv::ClusterMode mode, const Link& link,
                             StateOptions options) const {
  Link stored = link;
  InheritProtection(*node_->settings, state->standby, mode, &stored);
  const kv::StandbyState next{mode, state->standby.version + 1, stored.SerializeAsString()};
  LOCKSTEP_RETURN_IF_ERROR(Execute({.action = kv::StandbyCommand::Action::kSetState,
                                    .revision = options.at_revision,
                                    .number = options.compact_to.value,
                                    .data = kv::EncodeStandbyRow({next, options.number_offset})}));
  state->standby = next;
  state->link = std::move(stored);
  state->revision = std::max(state->revision, options.compact_to);
  state->compacted = std::max(state->compacted, options.compact_to);
  return absl::OkStatus();
}

Promise<ReplyResult> Local::SubmitBody(RequestBody body) const {
  const Promise<ReplyResult> reply(*node_->environment);
  node_->dispatcher->Submit(
      {.body = std::move(body),
       .deadline = node_->Now() + kLocalTimeout,
       .done = [reply](ReplyResult&& result, MemoryHold&&) { reply.Set(std::move(result)); },
       .forwards = true,
       .credentials = kv::Credentials::Member()});
  return reply;
}

Promise<ReplyResult> Local::Submit(kv::StandbyCommand command) const {
  command.term = term_;
  return SubmitBody(std::move(command));
}

absl::Status Local::Await(const Promise<ReplyResult>& reply) const {
  LOCKSTEP_ASSIGN_OR_RETURN(const ReplyResult result, Take(reply));
  return StatusOfReply(result, *node_);
}

absl::Status Local::Compact(Revision revision) const {
  const absl::Status status = Await(SubmitBody(kv::Compact{revision}));
  return IsCompacted(status) ? absl::OkStatus() : status;
}

absl::Status Local::RenewLease(LeaseId lease) const {
  LOCKSTEP_ASSIGN_OR_RETURN(const ReplyResult reply, Take(SubmitBody(kv::RenewLease{lease})));
  return HasError(reply, Reason::kLeaseNotFound) ? absl::OkStatus() : StatusOfReply(reply, *node_);
}

absl::StatusOr<ReadResult> Local::Read(lockstep::Read read) const {
  LOCKSTEP_ASSIGN_OR_RETURN(std::vector<ReadResult> results, ReadAll({std::move(read)}));
  return std::move(results.front());
}

absl::StatusOr<std::vector<ReadResult>> Local::ReadAll(std::vector<lockstep::Read> reads) const {
  std::vector<Promise<ReplyResult>> promises;
  promises.reserve(reads.size());
  for (lockstep::Read& read : reads) {
    promises.push_back(SubmitBody(std::move(read)));
  }
  std::vector<ReadResult> results;
  for (const Promise<ReplyResult>& promise : promises) {
    LOCKSTEP_ASSIGN_OR_RETURN(ReplyResult reply, Take(promise));
    LOCKSTEP_RETURN_IF_ERROR(StatusOfReply(reply, *node_));
    results.push_back(std::get<ReadResult>(std::move(reply)));
  }
  return results;
}

bool Local::stores_lease_owners() const {
  return node_->directory->cluster_version() > raft::kOldestServedVersion;
}

absl::StatusOr<LeaseList> Local::Leases() const {
  LOCKSTEP_ASSIGN_OR_RETURN(
      const ReadResult result,
      Read({.keys = {}, .consistency = Consistency::kSerializable, .leases = true}));
  LeaseList leases;
  for (const kv::LeaseInfo& lease : result.leases) {
    leases.ttls.emplace(lease.lease, lease.time_to_live);
    if (lease.owner != 0) {
      leases.owners.emplace(lease.lease, lease.owner);
    }
  }
  return leases;
}

absl::Status Local::AwaitRevision(Revision revision) const {
  for (Duration pause = Microseconds(500); node_->dispatcher->revision() < revision;
       pause = std::min(pause + pause / 2, kCancelInterval)) {
    LOCKSTEP_RETURN_IF_ERROR(Sleep(pause));
  }
  return absl::OkStatus();
}

}  // namespace lockstep::server::standby
