// The simulated clients. They send the run's planned operations to the nodes' services, follow leaders, retry within
// sessions, give up, and record a history for the linearizability check.
//
// A client with a session has up to Settings::in_flight_max operations in flight, as net::Client has. It acknowledges
// the responses below the first of them. With more than one, it sometimes closes a session that is in use.

#ifndef LOCKSTEP_SIM_WORKLOAD_CLIENT_H_
#define LOCKSTEP_SIM_WORKLOAD_CLIENT_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/error.h"
#include "net/proto/kv.pb.h"
#include "sim/base/process.h"
#include "sim/history/history.h"
#include "sim/workload/actions.h"
#include "sim/workload/sessions.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {

using ClientCounts = story::OperationCounts;

class Clients {
 public:
  // REQUIRES: `world` outlives this.
  Clients(UserWorld& world, const Random& random);

  // Queues an operation whose planned time has come.
  void Begin(const PlannedOperation& operation);
  // Called when the faults end. From then on, clients retry without a time limit.
  void RetryForever() { retries_forever_ = true; }
  // Picks a new node for each client, after the set of usable nodes has changed.
  void Retarget();
  // Drops all operations. Called when no quorum is left.
  void GiveUp();

  // ---- Faults of one client. Pauses and duplication nest.

  void Pause(std::size_t client);
  void Resume(std::size_t client);
  // While `on`, the client sends each retryable request to two nodes.
  void Duplicate(std::size_t client, bool on) { clients_[client].duplicating += on ? 1 : -1; }
  // The client abandons its operations in flight, and continues with the next.
  void Abandon(std::size_t client);
  // Like Abandon(), but the client also loses its session and its last seen values.
  void Restart(std::size_t client);

  // Whether every operation has ended.
  bool idle() const;
  // Returns when the oldest operation in flight began or, if there is none, when the last one ended.
  SimTime waiting_since() const;
  // These return the operations in flight, as evidence for a Violation and as text.
  std::vector<Evidence> Waiting() const;
  std::string DescribeWaiting() const;

  const ClientCounts& counts() const { return counts_; }
  // Operations in the order of their calls; those in flight are unknown.
  const history::History& history() const { return history_; }
  // Returns the history, refined with the committed log as in etcd's robustness tests. Unknown outcomes are resolved,
  // and writes return when they were committed. With kAtCommit they also begin then, which reorders the operations.
  // REQUIRES: idle().
  enum class Writes : std::uint8_t { kAsCalled, kAtCommit };
  history::History ResolvedHistory(Writes writes) const;

  // Throws Violation if a command was executed although it was reported as certainly not done.
  void CheckRefusals() const;

 private:
  struct Task {
    const PlannedOperation* operation = nullptr;  // null if the task closes a session
    SimTime begun;
    std::optional<std::size_t> record = {};  // index into history_
    std::uint64_t call = 0;                  // trace ID of an operation outside the history
    std::optional<kv::Transact> command = {};
    std::optional<Request> recorded = {};  // as the replica would get it
    std::uint64_t attempts = 0;
    std::uint64_t unresolved = 0;  // attempts that may have had an effect
  };
  struct Client {
    std::size_t index = 0;
    Random random{0};
    ClientSession session{false, Random(0)};
    bool opens_session = false;
    NodeId target;
    LastSeenValues last_seen;
    // Free client IDs for the history. An operation of unknown outcome keeps its ID forever.
    std::vector<std::int64_t> free_history_ids;
    std::deque<const PlannedOperation*> queue;
    std::list<Task> tasks;
    int pauses = 0;
    int duplicating = 0;
    std::unique_ptr<Process> process;  // last: its tasks use the other members
  };
  struct Rpc {
    const char* method;
    google::protobuf::Message& request;
    v1::Session* session = nullptr;  // in `request`
    bool to_any_member = false;
    bool is_repeatable = true;
  };
  // A finished write operation.
  struct Write {
    std::optional<std::size_t> record;
    const PlannedOperation* operation;
    kv::Transact command;
    history::Outcome outcome;
  };

  void StartProcess(Client& client);
  void StartNext(Client& client);
  // Runs `body` as a task of the client's process. `body` returns whether it succeeded.
  void Start(Client& client, const PlannedOperation* operation, std::function<bool(Task&)> body);
  void End(Client& client, const Task& task, bool has_succeeded);

  bool OpenSession(Client& client, Task& task);
  bool CloseSession(Client& client, Task& task, SessionId session);
  bool PerformRecorded(Client& client, Task& task, User& user);
  bool PerformUnrecorded(Client& client, Task& task, User& user);
  std::optional<std::string> Transact(Client& client, Task& task, kv::Transaction transaction);
  // Fills `session` with the session ID and sequence number of the task's command, and returns it.
  v1::Session* JoinSession(Client& client, Task& task, v1::Session* session);

  // Retries `rpc` until it succeeds. Returns the response, or nullopt if the client gives up.
  std::optional<std::string> Send(Client& client, Task& task, const Rpc& rpc);
  net::CallResult Attempt(Client& client, Task& task, const Rpc& rpc, NodeId target);
  // `exceeds_limits` says whether the request is beyond the limits of the member `from`.
  bool ShouldRetry(Client& client, const Task& task, const net::Error& error, NodeId from,
                   bool exceeds_limits);
  // Throws Violation if the task runs in the liveness phase, and is late or has `failed`.
  void CheckProgress(const Client& client, const Task& task,
                     const net::Error* failed = nullptr) const;

  const Settings& settings() const { return world_.plan.settings; }
  SimTime now() const { return world_.scheduler.now(); }

  UserWorld& world_;
  const Random random_;
  std::uint64_t last_operation_ = 0;
  std::int64_t next_history_id_ = 0;
  SimTime last_end_;
  bool retries_forever_ = false;
  ClientCounts counts_;
  history::History history_;
  std::vector<Write> writes_;
  std::vector<Client> clients_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_CLIENT_H_
