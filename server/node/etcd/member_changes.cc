#include "server/node/etcd/member_changes.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "net/transport.h"
#include "server/node/auth/member_token.h"
#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {
namespace {

using absl::StatusCode;
using Outcome = MemberChange::Outcome;

// Far more than operators submit concurrently.
constexpr std::size_t kQueuedChangesMax = 100;
constexpr Duration kRetryInterval = Milliseconds(50);
constexpr Duration kStatusTimeout = Seconds(1);

bool RemovesLastVoter(const raft::MembershipChange& change, const raft::Membership& members) {
  return change.standings.size() == 1 && change.standings[0].standing == raft::Standing::kNone &&
         std::ranges::none_of(members.members, [&](const auto& each) {
           return each.second.voter && each.first != change.standings[0].id;
         });
}

}  // namespace

void MemberChanges::Submit(MemberChange change) {
  absl::Status refusal = Error(Reason::kStopping);
  {
    const net::MonitorLock lock(*monitor_);
    if (!stop_ && waiting_.size() < kQueuedChangesMax) {
      waiting_.push_back(std::move(change));
      if (task_ == nullptr) {
        task_ = node_.environment->Spawn("member-changes", [this] {
          while (const std::optional<MemberChange> next = Next()) {
            next->done(Execute(*next));
          }
        });
      }
      monitor_->NotifyAll();
      return;
    }
    if (!stop_) {
      refusal = Error(Reason::kOverloaded);
    }
  }
  change.done(refusal);
}

void MemberChanges::Stop() {
  std::unique_ptr<net::Task> task;
  {
    const net::MonitorLock lock(*monitor_);
    stop_ = true;
    task.swap(task_);
    monitor_->NotifyAll();
  }
  task.reset();  // waits for the task
}

std::optional<MemberChange> MemberChanges::Next() {
  const net::MonitorLock lock(*monitor_);
  monitor_->Await(Instant::Never(), [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) {
    return stop_ || !waiting_.empty();
  });
  if (waiting_.empty()) {
    return std::nullopt;
  }
  MemberChange change = std::move(waiting_.front());
  waiting_.pop_front();
  return change;
}

Outcome MemberChanges::Execute(const MemberChange& change) {
  absl::Status last_error = Error(Reason::kTimedOut);
  while (true) {
    if (std::optional<Outcome> outcome = Try(change, &last_error)) {
      return *std::move(outcome);
    }
    const net::MonitorLock lock(*monitor_);
    if (monitor_->Await(node_.Now() + kRetryInterval,
                        [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(monitor_) { return stop_; })) {
      return Error(Reason::kStopping);
    }
    if (node_.Now() >= change.deadline) {
      return last_error;
    }
  }
}

std::optional<Outcome> MemberChanges::Try(const MemberChange& change, absl::Status* last_error) {
  const std::optional<lockstep::Status> status = node_.dispatcher->GetStatusNow(kStatusTimeout);
  if (!status) {
    return std::nullopt;
  }
  if (status->leader == status->id && status->membership.index > status->commit_index) {
    // The response may depend on the members, and an uncommitted change can still be lost.
    *last_error = Error(StatusCode::kUnavailable, "unhealthy cluster");
    return std::nullopt;
  }
  if (status->leader == status->id) {
    return TryAsLeader(change, status->membership.membership, last_error);
  }
  if (change.is_forwarded) {
    return NotLeader();
  }
  if (status->leader == NodeId()) {
    *last_error = Error(Reason::kNoLeader);
    return std::nullopt;
  }
  return Forward(change, status->leader, last_error);
}

std::optional<Outcome> MemberChanges::TryAsLeader(const MemberChange& change,
                                                  const raft::Membership& members,
                                                  absl::Status* last_error) {
  const absl::StatusOr<std::optional<raft::MembershipChange>> plan = change.plan(members);
  if (!plan.ok()) {
    return plan.status();
  }
  if (!*plan) {
    return members;
  }
  const ReplyResult reply = node_.dispatcher->Execute(**plan, change.credentials, change.deadline);
  if (const auto* changed = std::get_if<MembershipChanged>(&reply)) {
    return changed->membership.membership;
  }
  const auto* const refusal = std::get_if<Refusal>(&reply);
  if (refusal == nullptr) {
    return *ErrorOf(reply);
  }
  switch (refusal->kind) {
    case RefusalKind::kNotLeader:
      *last_error = Error(Reason::kNoLeader);
      return std::nullopt;
    case RefusalKind::kNotReady:
      if (!change.waits_until_ready) {
        return Error(StatusCode::kFailedPrecondition,
                     "can only promote a learner member which is in sync with leader");
      }
      *last_error = Error(StatusCode::kUnavailable, "unhealthy cluster");
      return std::nullopt;
    case RefusalKind::kInvalid:
      if (!RemovesLastVoter(**plan, members)) {
        return Error(StatusCode::kFailedPrecondition, refusal->text);  // etcd has no such error
      }
      return Error(StatusCode::kUnknown,
                   "re-configuration failed due to not enough started members");
    default:
      return *ErrorOf(reply);
  }
}

std::optional<Outcome> MemberChanges::Forward(const MemberChange& change, NodeId leader,
                                              absl::Status* last_error) {
  const std::string address = node_.directory->PeerAddressOf(leader);
  if (address.empty()) {
    *last_error = Error(Reason::kNoLeader);
    return std::nullopt;
  }
  const auto stopped = [this] {
    const net::MonitorLock lock(*monitor_);
    return stop_;
  };
  if (stopped()) {
    return Error(Reason::kStopping);
  }
  if (node_.Now() >= change.deadline) {
    return *last_error;
  }
  // Check the client's permission here, because the leader sees only this member's credentials.
  const ReplyResult checked = node_.dispatcher->Execute(
      Read{.keys = {}, .auth = kv::AuthQuery{kv::AuthQuery::Kind::kRequireRoot}},
      change.credentials, change.deadline);
  if (std::holds_alternative<kv::CommandResult>(checked)) {
    return *ErrorOf(checked);
  }
  net::CallParameters call{.deadline = change.deadline, .cancelled = stopped};
  if (!std::holds_alternative<ReadResult>(checked) || !AddMemberToken(node_, &call)) {
    *last_error = Error(Reason::kNoLeader);
    return std::nullopt;
  }
  net::CallResult result = node_.peer_transport->Call(address, change.method, change.request, call);
  if (result.status.ok()) {
    return LeaderReply{std::move(result.response)};
  }
  const absl::Status error(result.status.code, result.status.text);
  if (!result.status.was_sent || error == NotLeader()) {
    *last_error = Error(Reason::kNoLeader);
    return std::nullopt;  // the leader is gone, or is another member: nothing was changed
  }
  // Without a response the change may have been made, and a retry could make it twice.
  return result.status.text.starts_with(net::kEtcdErrorPrefix)
             ? error
             : Error(StatusCode::kUnavailable,
                     "request timed out, possibly due to connection lost");
}

}  // namespace lockstep::server::etcd
