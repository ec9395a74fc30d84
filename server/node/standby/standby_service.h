// Serves lockstep.v1.Standby, and runs the Worker and the Guards while this member leads.
//
// One task serves and runs the Worker, so that no operator's request overlaps a poll or another request.

#ifndef LOCKSTEP_SERVER_NODE_STANDBY_STANDBY_SERVICE_H_
#define LOCKSTEP_SERVER_NODE_STANDBY_STANDBY_SERVICE_H_

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/node/runtime/polling_task.h"
#include "server/node/runtime/unary_call.h"
#include "server/node/standby/guard.h"
#include "server/node/standby/worker.h"

namespace lockstep::server::standby {

class StandbyService {
 public:
  // `node` must outlive this.
  explicit StandbyService(const ServiceContext* node);
  ~StandbyService() { Stop(); }

  // The handlers are thread-safe.
  RpcTable Rpcs();

  void Start();
  // Fails the requests that wait, and all later ones.
  void Stop();

 private:
  using Response = absl::StatusOr<std::unique_ptr<google::protobuf::MessageLite>>;
  struct Waiting {
    CallPtr call;
    bool needs_leader = true;
    std::function<Response(const Local&)> serve;
  };

  // These return the row of a method for the operator, or for a standby.
  template <class Request, class Operation>
  Rpc OperatorRpc(const methods::Row& row, Operation operation);
  template <class Request, class Operation>
  Rpc SourceRpc(const methods::Row& row, Operation operation);
  void Enqueue(Waiting waiting);
  std::optional<Waiting> TakeWaiting();

  Instant Poll();
  void Serve(Waiting waiting);
  // Starts, replaces or stops the worker and the guards, as the term and the state require.
  absl::Status UpdateWorker();
  void UpdateGuards(const Local& local, const LocalState& state);
  Local LocalOf(Term term) const;
  absl::Status Switchover(const Local& local, const LocalState& state, Duration fence_timeout);

  const ServiceContext& node_;
  std::atomic<bool> is_stopping_ = false;
  std::atomic<bool> has_waiting_ = false;
  const std::unique_ptr<net::Monitor> monitor_;
  std::deque<Waiting> waiting_ ABSL_GUARDED_BY(monitor_);

  // Owned by the task.
  bool has_removed_files_ = false;
  std::optional<std::uint64_t>
      changes_seen_;  // the count of standby_changes() that worker_ reflects
  Term worker_term_;
  std::unique_ptr<Worker> worker_;
  std::uint64_t guarded_version_ = 0;  // of the standby state
  std::vector<std::unique_ptr<Guard>> guards_;
  std::optional<PollingTask> task_;
};

}  // namespace lockstep::server::standby

#endif  // LOCKSTEP_SERVER_NODE_STANDBY_STANDBY_SERVICE_H_
