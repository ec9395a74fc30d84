// The clients of a plan. They send its operations to the nodes' services, follow leaders, retry within sessions,
// give up, and record a history.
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
#include <utility>
#include <vector>

#include "net/error.h"
#include "net/proto/kv.pb.h"
#include "sim/base/process.h"
#include "sim/history/history.h"
#include "sim/workload/actions.h"
#include "sim/workload/sessions.h"
#include "sim/workload/user.h"

namespace lockstep::sim {

using ClientCounts = story::OperationCounts;

class Clients {
 public:
  // REQUIRES: `world` outlives this.
  Clients(UserWorld& world, const Random& random);

  // The time of this operation of the plan has come.
  void Begin(const PlannedOperation& operation);
  // The faults are over: from now on clients never give up.
  void BePatient() { patient_ = true; }
  // The targets of the liveness phase have changed.
  void Retarget();
  // No quorum is left: all clients drop their operations.
  void GiveUp();

  // ---- Faults of one client. Pauses and duplication nest.

  void Pause(std::size_t client);
  void Resume(std::size_t client);
  // While `on`, it sends each request that may be repeated to two nodes.
  void Duplicate(std::size_t client, bool on) { clients_[client].duplicating += on ? 1 : -1; }
  // It gives up its operations in flight, and continues with the next.
  void Abandon(std::size_t client);
  // The same, and it forgets its session and all that it has read.
  void Restart(std::size_t client);

  // Whether every operation has ended.
  bool idle() const;
  // When the oldest operation in flight began; if there is none, when the last one ended.
  SimTime waiting_since() const;
  // The operations in flight, as evidence and in words.
  std::vector<Evidence> Waiting() const;
  std::string DescribeWaiting() const;

  const ClientCounts& counts() const { return counts_; }
  // Operations in the order of their calls; those in flight are unknown.
  const history::History& history() const { return history_; }
  // The history with what the committed log reveals, which etcd's robustness tests use too. Unknown outcomes are
  // resolved, and writes return when they were committed. With kAtCommit they also begin then, and operations change
  // their positions. REQUIRES: idle().
  enum class Writes : std::uint8_t { kAsCalled, kAtCommit };
  history::History ResolvedHistory(Writes writes) const;

  // Throws Violation if a command was executed that a node had certainly refused.
  void CheckRefusals() const;

 private:
  struct Task {
    const PlannedOperation* operation = nullptr;  // null: it closes a session
    SimTime begun;
    std::optional<std::size_t> record = {};  // in history_
    std::uint64_t call = 0;                  // in the trace, of an operation outside the history
    std::optional<kv::Transact> command = {};
    std::uint64_t attempts = 0;
    std::uint64_t unresolved = 0;  // attempts that may have had an effect
  };
  struct Client {
    std::size_t index = 0;
    Random random{0};
    ClientSession session{false, Random(0)};
    bool opens_session = false;
    NodeId target;
    Beliefs believed;
    // Its numbers in the history that are free. An operation of unknown outcome keeps its number for ever.
    std::vector<std::int64_t> idle_numbers;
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
  // An operation that has ended with a command.
  struct Write {
    std::optional<std::size_t> record;
    const PlannedOperation* operation;
    kv::Transact command;
    history::Outcome outcome;
  };

  void StartProcess(Client& client);
  void StartNext(Client& client);
  // Runs `body` as a task of the client's process. It returns whether it has succeeded.
  void Start(Client& client, const PlannedOperation* operation, std::function<bool(Task&)> body);
  void End(Client& client, const Task& task, bool has_succeeded);

  bool OpenSession(Client& client, Task& task);
  bool CloseSession(Client& client, Task& task, SessionId session);
  bool PerformRecorded(Client& client, Task& task, User& user);
  bool PerformUnrecorded(Client& client, Task& task, User& user);
  std::optional<std::string> Transact(Client& client, Task& task, kv::Transaction transaction);
  // Numbers the task's command, if the client has a session.
  v1::Session* JoinSession(Client& client, Task& task, v1::Session* session);

  // Sends `rpc` until there is a response, which it returns, or the client gives up.
  std::optional<std::string> Send(Client& client, Task& task, const Rpc& rpc);
  net::CallResult Attempt(Client& client, Task& task, const Rpc& rpc, NodeId target);
  bool ShouldRetry(Client& client, const Task& task, const net::Error& error, NodeId from);
  // Throws Violation if the task is of the liveness phase, and is late or has `failed`.
  void CheckProgress(const Client& client, const Task& task,
                     const net::Error* failed = nullptr) const;

  const Settings& settings() const { return world_.plan.settings; }
  SimTime now() const { return world_.scheduler.now(); }

  UserWorld& world_;
  const Random random_;
  std::uint64_t last_operation_ = 0;
  std::int64_t next_number_ = 0;
  SimTime last_end_;
  bool patient_ = false;
  ClientCounts counts_;
  history::History history_;
  std::vector<Write> writes_;
  std::vector<Client> clients_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_WORKLOAD_CLIENT_H_
