#include "server/node/standby/standby_service.h"

#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/standby/client_checks.h"
#include "server/node/standby/follower.h"
#include "server/node/standby/operations.h"
#include "server/node/standby/replayer.h"
#include "server/node/standby/seed.h"

namespace lockstep::server::standby {
namespace {

constexpr std::size_t kWaitingMax = 64;
constexpr Duration kUpdateRetryPause = Milliseconds(100);
constexpr Duration kFenceTimeoutMax = Seconds(3600);

net::Error ErrorOfRequest(const absl::Status& status) {
  const std::string text(status.message());
  if (absl::IsUnknown(status) || absl::IsCancelled(status) || text.starts_with(kLocalErrorPrefix)) {
    return net::UnknownError(text);
  }
  return IsNotReady(status) ? net::NativeError(Reason::kNotReady, text) : net::InvalidError(text);
}

void FailCall(CallPtr& call, ReplyResult reply) {
  call->reply = std::move(reply);
  ReturnCall(call, &UnaryCall::FailIfError);
}

Refusal NotLeader(NodeId leader) {
  return {.reason = Reason::kNotLeader, .leader = leader, .text = "this member is not the leader"};
}

absl::Status ServeStandbyStatus(CallPtr& call) {
  RespondFromStatus(call, [](UnaryCall& done, const Status& status) {
    if (status.role != Role::kLeader || status.summary.applied_term != status.term) {
      done.reply = NotLeader(status.leader);
      done.FailIfError();
      return;
    }
    done.Succeed(DescribeStandby(status.standby, status.summary.revision,
                                 done.node.dispatcher->standby_progress().Get(), done.node.Now()));
  });
  return absl::OkStatus();
}

// A link has no worker after a divergence, and from the moment at which this member stops leading.
absl::Status WhyNoWorker(const Link& link) {
  return link.divergence().empty() ? NotReady("the leader has changed")
                                   : absl::FailedPreconditionError(
                                         "the two clusters have diverged: " + link.divergence());
}

absl::Status NoLink() {
  return absl::FailedPreconditionError(
      "this cluster is not a standby, and does not replay to etcd");
}

absl::Status Undo(const Local& local, const LocalState& state) {
  if (state.link.urls().empty() && state.link.switchover() != Link::FINISHED) {
    return NoLink();
  }
  return state.is_standby() ? UndoTakeOver(local) : UndoHandOver(local);
}

template <class Request>
absl::StatusOr<Request> ParseStandbyRequest(const UnaryCall& call) {
  Request request;
  if (!request.ParseFromString(call.request)) {
    return absl::InvalidArgumentError("the request is not a valid message for this method");
  }
  return request;
}

}  // namespace

StandbyService::StandbyService(const ServiceContext* node)
    : node_(*node), monitor_(node->environment->NewMonitor()) {}

template <class Request, class Operation>
Rpc StandbyService::OperatorRpc(const methods::Row& row, Operation operation) {
  const auto serve = [this, operation](const Local& local, const Request& request) -> Response {
    LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.State());
    if (state.cluster_version < raft::kOldestServedVersion) {
      return NotReady("the cluster awaits its first leader");
    }
    LOCKSTEP_ASSIGN_OR_RETURN(state, local.SettledState());
    LOCKSTEP_RETURN_IF_ERROR(UpdateWorker());
    LOCKSTEP_RETURN_IF_ERROR(operation(local, state, request));
    LOCKSTEP_ASSIGN_OR_RETURN(state, local.State());
    UpdateGuards(local, state);  // so that the response has no result of an earlier one
    return std::make_unique<v1::StandbyStatus>(
        DescribeStandby(state.standby, state.revision, local.progress().Get(), node_.Now()));
  };
  const auto handle = [this, serve](CallPtr& call) {
    LOCKSTEP_ASSIGN_OR_RETURN(const Request request, ParseStandbyRequest<Request>(*call));
    Enqueue({std::move(call), true,
             [serve, request](const Local& local) { return serve(local, request); }});
    return absl::OkStatus();
  };
  return {row, handle};
}

template <class Request, class Operation>
Rpc StandbyService::SourceRpc(const methods::Row& row, Operation operation) {
  const auto handle = [this, operation](CallPtr& call) {
    LOCKSTEP_ASSIGN_OR_RETURN(const Request request, ParseStandbyRequest<Request>(*call));
    Enqueue({std::move(call), false, [operation, request](const Local& local) -> Response {
               LOCKSTEP_ASSIGN_OR_RETURN(v1::SourceState state, operation(local, request));
               return std::make_unique<v1::SourceState>(std::move(state));
             }});
    return absl::OkStatus();
  };
  return {row, handle};
}

RpcTable StandbyService::Rpcs() {
  const auto without_worker = [this](auto operation) {
    return [this, operation](const Local& local, const LocalState&, const auto& request) {
      worker_.reset();
      changes_seen_.reset();
      LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.SettledState());
      return operation(local, std::move(state), request);
    };
  };
  using Empty = v1::StandbyStatusRequest;
  return {
      {methods::kStandbyStatus, &ServeStandbyStatus},
      OperatorRpc<v1::LinkRequest>(methods::kStandbyFollow, without_worker(&Follow)),
      OperatorRpc<v1::LinkRequest>(methods::kStandbyReplay, without_worker(&Replay)),
      OperatorRpc<v1::PromoteStandbyRequest>(methods::kStandbyPromote, without_worker(&Promote)),
      OperatorRpc<v1::RetireRequest>(methods::kStandbyRetire, &Retire),
      OperatorRpc<Empty>(methods::kStandbyCompare,
                         [this](const Local& local, const LocalState& state, const Empty&) {
                           if (worker_ == nullptr) {
                             return state.link.urls().empty() ? NoLink() : WhyNoWorker(state.link);
                           }
                           LOCKSTEP_RETURN_IF_ERROR(worker_->CheckSwitchover(local));
                           worker_->CompareNow();
                           return absl::OkStatus();
                         }),
      OperatorRpc<v1::SwitchoverRequest>(
          methods::kStandbySwitchover,
          [this](const Local& local, const LocalState& state,
                 const v1::SwitchoverRequest& request) {
            LOCKSTEP_RETURN_IF_ERROR(CheckClients(local, state, request));
            return Switchover(local, state, {request.fence_timeout_ns()});
          }),
      OperatorRpc<v1::SwitchoverRequest>(methods::kStandbyCheckClients, &CheckClients),
      OperatorRpc<Empty>(methods::kStandbyUndoSwitchover,
                         [](const Local& local, const LocalState& state, const Empty&) {
                           return Undo(local, state);
                         }),
      SourceRpc<v1::DescribeSourceRequest>(methods::kStandbyDescribe, &Describe),
      SourceRpc<v1::FenceRequest>(methods::kStandbyFence, &Fence),
  };
}

absl::Status StandbyService::Switchover(const Local& local, const LocalState& state,
                                        Duration fence_timeout) {
  if (fence_timeout <= Duration() || fence_timeout > kFenceTimeoutMax) {
    return absl::InvalidArgumentError("the fence timeout must be above 0, and at most an hour");
  }
  if (state.link.urls().empty()) {
    return state.link.switchover() == Link::FINISHED ? absl::OkStatus() : NoLink();
  }
  const absl::Status status =
      worker_ == nullptr ? WhyNoWorker(state.link) : worker_->Switchover(local, fence_timeout);
  if (status.ok() || absl::IsUnknown(status) || state.link.switchover() == Link::NONE) {
    return status;
  }
  // A certain failure would imply that the other cluster accepts writes, but an earlier attempt may have fenced it.
  LOCKSTEP_ASSIGN_OR_RETURN(const LocalState after, local.State());
  return after.link.switchover() == Link::NONE
             ? status
             : absl::UnknownError(
                   absl::StrCat("an earlier switchover is still unfinished: ", status.message()));
}

void StandbyService::Start() {
  task_.emplace(*node_.environment, "standby", Duration(),
                std::vector{&node_.dispatcher->standby_changes()}, [this] { return Poll(); });
}

void StandbyService::Stop() {
  is_stopping_ = true;
  task_.reset();
  worker_.reset();
  guards_.clear();
  while (std::optional<Waiting> waiting = TakeWaiting()) {
    FailCall(waiting->call, Refusal{Reason::kStopping});
  }
}

void StandbyService::Enqueue(Waiting waiting) {
  {
    const net::MonitorLock lock(*monitor_);
    if (!is_stopping_ && waiting_.size() < kWaitingMax) {
      waiting_.push_back(std::exchange(waiting, {}));
      has_waiting_ = true;
    }
  }
  if (waiting.call != nullptr) {
    FailCall(waiting.call, Refusal{is_stopping_ ? Reason::kStopping : Reason::kQueueFull});
  } else {
    node_.dispatcher->standby_changes().Notify();
  }
}

std::optional<StandbyService::Waiting> StandbyService::TakeWaiting() {
  const net::MonitorLock lock(*monitor_);
  if (waiting_.empty()) {
    return std::nullopt;
  }
  std::optional<Waiting> first = std::move(waiting_.front());
  waiting_.pop_front();
  has_waiting_ = !waiting_.empty();
  return first;
}

Local StandbyService::LocalOf(Term term) const {
  return {&node_, term, [this, term] { return is_stopping_ || node_.dispatcher->term() != term; }};
}

Instant StandbyService::Poll() {
  if (!std::exchange(has_removed_files_, true)) {
    for (const char* name : {kSeedFileName, kUsersFileName, kSpoolFileName}) {
      const std::filesystem::path path = std::filesystem::path(node_.settings->data_dir) / name;
      if (node_.files->Stat(path).ok()) {
        node_.files->Remove(path).IgnoreError();
      }
    }
  }
  if (std::optional<Waiting> waiting = TakeWaiting()) {
    Serve(*std::move(waiting));
    return node_.Now();
  }
  if (!UpdateWorker().ok()) {
    return is_stopping_ ? Instant::Never() : node_.Now() + kUpdateRetryPause;
  }
  if (worker_ == nullptr) {
    return Instant::Never();
  }
  // A request that a client repeats must not starve the work that it waits for.
  const Instant protected_until = node_.Now() + Seconds(1);
  return worker_->Step(LocalOf(worker_term_).Or([this, protected_until] {
    return has_waiting_ && node_.Now() >= protected_until;
  }));
}

void StandbyService::Serve(Waiting waiting) {
  CallPtr& call = waiting.call;
  // Nothing may be fenced for a client that has given up.
  if (node_.Now() >= call->ReplyDeadline() || call->cancellation.is_canceled()) {
    FailCall(call, Refusal{Reason::kQueueFull});
    return;
  }
  const std::optional<Status> status = node_.dispatcher->GetStatusNow(Seconds(1));
  if (!status || (waiting.needs_leader && status->role != Role::kLeader)) {
    FailCall(call, NotLeader(status ? status->leader : NodeId()));
    return;
  }
  const auto response = std::make_shared<Response>(waiting.serve(LocalOf(status->term)));
  ReturnCall(call, [response](UnaryCall& done) {
    response->ok() ? done.Succeed(***response)
                   : done.End(ToStatus(ErrorOfRequest(response->status())));
  });
}

void StandbyService::UpdateGuards(const Local& local, const LocalState& state) {
  if (std::exchange(guarded_version_, state.standby.version) == state.standby.version) {
    return;
  }
  guards_.clear();
  if (state.mode() == kv::ClusterMode::kActive) {
    for (const Predecessor& predecessor : state.link.predecessors()) {
      guards_.push_back(std::make_unique<Guard>(local, state, predecessor));
    }
  }
}

absl::Status StandbyService::UpdateWorker() {
  const std::uint64_t changes = node_.dispatcher->standby_changes().count();
  const Term term = node_.dispatcher->standby_term();
  if (std::exchange(worker_term_, term) != term) {
    worker_.reset();
    guards_.clear();
    guarded_version_ = 0;
  } else if (changes_seen_ == changes) {
    return absl::OkStatus();
  }
  changes_seen_.reset();
  if (term != Term()) {
    const Local local = LocalOf(term);
    LOCKSTEP_ASSIGN_OR_RETURN(LocalState state, local.State());
    if (worker_ == nullptr && !state.link.urls().empty()) {
      LOCKSTEP_ASSIGN_OR_RETURN(state, local.SettledState());
    }
    UpdateGuards(local, state);
    if (state.link.urls().empty() || !state.link.divergence().empty()) {
      worker_.reset();
    } else if (worker_ == nullptr && state.is_standby()) {
      worker_ = std::make_unique<Follower>(local, state.link);
    } else if (worker_ == nullptr) {
      worker_ = std::make_unique<Replayer>(local, state.link);
    }
  }
  changes_seen_ = changes;
  return absl::OkStatus();
}

}  // namespace lockstep::server::standby
