#include "server/node/etcd/defragment.h"

#include <memory>
#include <utility>

#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "server/node/etcd/call.h"
#include "server/node/etcd/errors.h"

namespace lockstep::server::etcd {
namespace {

// Each method is the callback of the one before it.
class DefragmentCall : public std::enable_shared_from_this<DefragmentCall> {
 public:
  explicit DefragmentCall(CallPtr call)
      : dispatcher_(*call->node.dispatcher), call_(std::move(call)) {}

  void CatchUp() {
    call_->node.log->Write(LogLevel::kInfo, "defragmenting", {});
    dispatcher_.Submit(Read{.keys = {"k"}}, kv::Credentials::Member(), call_->ReplyDeadline(),
                       [self = shared_from_this()](const ReplyResult& reply, const MemoryHold&) {
                         self->AwaitSweep(reply);
                       });
  }

 private:
  void AwaitSweep(const ReplyResult& read) {
    if (dispatcher_.has_leader()) {
      error_ = ErrorOf(read).value_or(absl::OkStatus());
    }
    dispatcher_.Inspect(
        [self = shared_from_this()](const Replica* replica) { return self->PollSweep(replica); },
        Milliseconds(5));
  }

  // Returns true while it waits. A sweep advances only with new entries, so it needs a leader.
  bool PollSweep(const Replica* replica) {
    if (replica == nullptr) {
      Finish(storage::DefragmentResult::kInProgress);
      return false;
    }
    const kv::Machine& machine = replica->machine();
    if (error_.ok() && (machine.is_applying() || machine.store().history().is_sweeping())) {
      if (!dispatcher_.has_leader()) {
        error_ = Error(Reason::kNoLeader);
      } else if (call_->cancellation.is_canceled() || call_->node.Now() >= call_->deadline) {
        error_ = Error(Reason::kTimedOut);
      } else {
        return true;
      }
    }
    dispatcher_.CheckpointApplied(
        [self = shared_from_this()](bool stored) { self->Defragment(stored); });
    return false;
  }

  void Defragment(bool is_stored) {
    if (!is_stored) {
      Finish(storage::DefragmentResult::kInProgress);
      return;
    }
    dispatcher_.Defragment(
        {[self = shared_from_this()](storage::DefragmentResult result) { self->AwaitLog(result); },
         call_->cancellation});
  }

  // The log is erased meanwhile, by another thread.
  void AwaitLog(storage::DefragmentResult result) {
    if (result == storage::DefragmentResult::kInProgress) {
      Finish(result);
      return;
    }
    dispatcher_.Inspect(
        [self = shared_from_this(), result](const Replica* replica) {
          const bool is_done = replica != nullptr && !replica->node().is_erasing_log();
          if (!is_done && replica != nullptr && !self->call_->cancellation.is_canceled()) {
            return true;
          }
          self->Finish(is_done ? result : storage::DefragmentResult::kInProgress);
          return false;
        },
        Milliseconds(5));
  }

  void Finish(storage::DefragmentResult result) {
    if (result == storage::DefragmentResult::kNoSpace) {
      error_ = Error(absl::StatusCode::kResourceExhausted,
                     "no space to defragment: free some disk space, and try again");
    } else if (result == storage::DefragmentResult::kInProgress) {
      error_ = Error(call_->cancellation.is_canceled() ? Reason::kTimedOut : Reason::kStopping);
    }
    call_->node.log->Write(LogLevel::kInfo, "defragment-ended",
                           {Field("result", error_.ToString())});
    ReturnCall(call_, [error = error_](UnaryCall& done) {
      // As in etcd, the response has no header.
      error.ok() ? done.Succeed(pb::DefragmentResponse()) : done.Fail(error);
    });
  }

  Dispatcher& dispatcher_;
  CallPtr call_;
  absl::Status error_;
};

}  // namespace

absl::Status ServeDefragment(CallPtr& call) {
  if (!pb::DefragmentRequest().ParseFromString(std::exchange(call->request, {}))) {
    return MalformedRequest();
  }
  std::make_shared<DefragmentCall>(std::move(call))->CatchUp();
  return absl::OkStatus();
}

}  // namespace lockstep::server::etcd
