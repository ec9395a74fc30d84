#include "server/node/etcd/member_changes.h"

#include <chrono>
#include <future>
#include <memory>
#include <utility>

#include "server/node/etcd/errors.h"
#include "server/shell/driver/driver.h"
#include "server/shell/rpc/client_connection.h"

namespace lockstep::server::etcd {
namespace {

using absl::StatusCode;
using Outcome = MemberChange::Outcome;

// More than people ask for at a time.
constexpr std::size_t kWaitingMax = 100;
constexpr std::chrono::milliseconds kTryEvery(50);
constexpr Duration kStatusWithin = Seconds(1);

absl::Status Stopped() { return Error(StatusCode::kUnavailable, "server stopped"); }
absl::Status NotLeader() { return Error(StatusCode::kFailedPrecondition, "not leader"); }

}  // namespace

void MemberChanges::Submit(MemberChange change) {
  std::unique_lock<std::mutex> lock(mutex_);
  if (stop_ || waiting_.size() >= kWaitingMax) {
    const absl::Status refusal =
        stop_ ? Stopped() : Error(StatusCode::kResourceExhausted, "too many requests");
    lock.unlock();
    change.done(refusal);
    return;
  }
  waiting_.push_back(std::move(change));
  if (!thread_.joinable()) {
    thread_ = std::thread([this] { Run(); });
  }
  lock.unlock();
  changed_.notify_all();
}

void MemberChanges::Stop() {
  {
    const std::lock_guard<std::mutex> lock(mutex_);
    stop_ = true;
  }
  changed_.notify_all();
  if (thread_.joinable()) {
    thread_.join();
  }
}

void MemberChanges::Run() {
  std::unique_lock<std::mutex> lock(mutex_);
  while (true) {
    changed_.wait(lock, [this] { return stop_ || !waiting_.empty(); });
    if (waiting_.empty()) {
      return;
    }
    const MemberChange change = std::move(waiting_.front());
    waiting_.pop_front();
    lock.unlock();
    change.done(Make(change));
    lock.lock();
  }
}

Outcome MemberChanges::Make(const MemberChange& change) {
  absl::Status why = Error(StatusCode::kUnavailable, "request timed out");
  while (true) {
    if (std::optional<Outcome> outcome = Try(change, &why)) {
      return *std::move(outcome);
    }
    std::unique_lock<std::mutex> lock(mutex_);
    if (changed_.wait_for(lock, kTryEvery, [this] { return stop_; })) {
      return Stopped();
    }
    if (Driver::Now() >= change.deadline) {
      return why;
    }
  }
}

std::optional<Outcome> MemberChanges::Try(const MemberChange& change, absl::Status* why) {
  const std::optional<lockstep::Status> status = node_.driver->GetStatusNow(kStatusWithin);
  if (!status) {
    return std::nullopt;
  }
  if (status->leader == status->id) {
    return TryAsLeader(change, status->membership.membership, why);
  }
  if (change.is_passed_on) {
    return NotLeader();
  }
  if (status->leader == NodeId()) {
    *why = NoLeader();
    return std::nullopt;
  }
  return PassOn(change, status->leader, why);
}

std::optional<Outcome> MemberChanges::TryAsLeader(const MemberChange& change,
                                                  const raft::Membership& members,
                                                  absl::Status* why) {
  absl::StatusOr<std::optional<raft::MembershipChange>> plan = change.plan(members);
  if (!plan.ok()) {
    return plan.status();
  }
  if (!*plan) {
    return members;
  }
  const auto answered = std::make_shared<std::promise<ReplyResult>>();
  node_.driver->Submit(**std::move(plan), change.deadline,
                       [answered](ReplyResult reply, const AnswerBytes::Hold&) {
                         answered->set_value(std::move(reply));
                       });
  const ReplyResult reply = answered->get_future().get();
  if (const auto* changed = std::get_if<MembershipChanged>(&reply)) {
    return changed->membership.membership;
  }
  const auto* const refusal = std::get_if<Refusal>(&reply);
  if (refusal == nullptr) {
    return *ErrorOf(reply);
  }
  switch (refusal->kind) {
    case RefusalKind::kNotLeader:
      *why = NoLeader();
      return std::nullopt;
    case RefusalKind::kNotReady:
      if (!change.waits) {
        return Error(StatusCode::kFailedPrecondition,
                     "can only promote a learner member which is in sync with leader");
      }
      *why = Error(StatusCode::kUnavailable, "unhealthy cluster");
      return std::nullopt;
    case RefusalKind::kInvalid:
      return Error(StatusCode::kUnknown,
                   "re-configuration failed due to not enough started members");
    default:
      return *ErrorOf(reply);
  }
}

std::optional<Outcome> MemberChanges::PassOn(const MemberChange& change, NodeId leader,
                                             absl::Status* why) {
  const std::string address = node_.directory->PeerAddressOf(leader);
  if (address.empty()) {
    *why = NoLeader();
    return std::nullopt;
  }
  const auto stopped = [this] {
    const std::lock_guard<std::mutex> lock(mutex_);
    return stop_;
  };
  if (stopped()) {
    return Stopped();
  }
  const Duration timeout = change.deadline - Driver::Now();
  if (timeout.ns <= 0) {
    return *why;
  }
  absl::StatusOr<std::string> response =
      rpc::InvokeSerialized(address, change.method, change.request,
                            {.timeout = timeout, .tls = node_.peer_tls, .cancelled = stopped});
  if (response.ok()) {
    return LeadersAnswer{*std::move(response)};
  }
  const absl::Status& error = response.status();
  if (error == NotLeader()) {
    *why = NoLeader();
    return std::nullopt;  // it has had another idea of who leads, and nothing was changed
  }
  // Whoever was not reached, or is gone, may have made the change: asking twice could make it twice.
  return error.message().substr(0, 11) == "etcdserver:"
             ? error
             : Error(StatusCode::kUnavailable,
                     "request timed out, possibly due to connection lost");
}

}  // namespace lockstep::server::etcd
