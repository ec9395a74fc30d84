// Clients: they send the plan's operations to nodes, follow leaders, retry within sessions, give
// up, and write down what they did and saw. They know no more than a real client library does. What
// they ask for and what they learn from the answers is in sim/workloads.
//
// A client in a session has up to Settings::in_flight_max operations under way at once, as
// net::Client has (net/client/session.h): each is sent again on its own, and the client
// acknowledges the replies below the first command that is still under way. With more than one it
// also gives a session back now and then, whatever is under way in it, and goes on with another.

#ifndef LOCKSTEP_SIM_CLIENTS_CLIENT_H_
#define LOCKSTEP_SIM_CLIENTS_CLIENT_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/random.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/base/liveness_phase.h"
#include "sim/base/probes.h"
#include "sim/base/scheduler.h"
#include "sim/base/violation.h"
#include "sim/clients/client_transport.h"
#include "sim/history/history.h"
#include "sim/machine/network.h"
#include "sim/oracles/judge.h"
#include "sim/plan/plan.h"
#include "sim/story/teller.h"
#include "sim/trace/trace.h"
#include "sim/workloads/actions.h"
#include "sim/workloads/sessions.h"

namespace lockstep::sim {

using ClientCounts = story::OperationCounts;

// All clients of a world.
class Clients {
 public:
  // `submit` hands a request that has arrived to a node, and says whether anybody listens there.
  // The request is to be answered within the Duration. REQUIRES: the plan outlives this.
  Clients(const Plan& plan, Random random, Scheduler& scheduler, Network& network, Judge& judge,
          Trace& trace, ProbeCounts& probes, story::Teller& story, const LivenessPhase& liveness,
          std::function<bool(NodeId, Request, Duration)> submit);

  // The time of this operation of the plan has come.
  void Begin(const PlannedOperation& operation);

  // Handles kRequest, kReply and kClientTimer events.
  void Handle(const Event& event);

  // A node has answered; the answer starts on its way.
  void Answer(NodeId node, Reply reply) { transport_.Answer(node, std::move(reply)); }

  // The faults are over: from now on clients never give up, so that all of them get an answer.
  void BePatient() { patient_ = true; }

  // The targets of the liveness phase have changed.
  void Retarget();

  // There is nobody left to answer: all clients give up all that they had to do.
  void GiveUp();

  // ---- Faults of one client. Pauses and doubling nest.

  // It stands still: what reaches it waits.
  void Pause(std::size_t client);
  void Resume(std::size_t client);
  // It sends each request that may be repeated to two nodes at once, or no longer does.
  void Duplicate(std::size_t client, bool on);
  // It gives up all that it waits for, and goes on with the next.
  void Abandon(std::size_t client);
  // The same, and a new process goes on: without a session, and without having read anything.
  void Restart(std::size_t client);

  // Whether every operation begun has ended.
  bool idle() const { return busy_ == 0; }
  // When the operation that has been tried longest was begun; if there is none, when the last one
  // ended.
  SimTime waiting_since() const;
  const ClientCounts& counts() const { return counts_; }
  // Operations in the order of their calls; those under way are unknown.
  const history::History& history() const { return history_; }
  // The same, with what the committed log tells (etcd's robustness tests read it for that too).
  // With kAtCommit, writes also begin when they were committed, and the operations change their positions.
  enum class Writes : std::uint8_t { kAsCalled, kAtCommit };
  // Operations that no client knows the outcome of have the result that they had, or have failed if
  // they were not executed. Writes return when they were committed: from then on all must see them.
  // Without that it would be hard to check what many writes at once have done. REQUIRES: the run
  // has settled: nothing of a client is under way.
  history::History ResolvedHistory(const ExactlyOnce& committed, SimTime end, Writes writes) const;
  // The operations under way, as evidence.
  std::vector<Evidence> Waiting() const;
  // What the waiting clients wait for, for people.
  std::string DescribeWaiting() const;

 private:
  // What a client tries to get done.
  enum class Aim : std::uint8_t {
    kOperation,      // of the plan
    kOpenSession,    // to do an operation in
    kCloseSession,   // that it needs no more
    kAskAfterwards,  // whether a session that was closed is
    kStore,          // an operation of the plan that the history says nothing of
  };
  struct Task {
    Aim aim = Aim::kOperation;
    const PlannedOperation* operation = nullptr;  // of the first two and the last
    std::uint64_t number = 0;                     // unique in the run
    std::size_t record = 0;                       // of a kOperation, in history_
    std::uint64_t call = 0;                       // of a kStore, in the trace
    ClientTransport::Body body;
    SimTime begun;
    SimTime give_up;
    bool forwards = false;  // it goes to any member
    std::uint64_t attempts = 0;
    // Attempts of which it is not certain that they had no effect.
    std::uint64_t unresolved = 0;
    std::uint64_t timer = 0;  // the timer that counts; others are old
  };

  struct Client {
    Random random{0};
    Random reads{0};     // which nodes are asked
    Random forwards{0};  // the same for commands that need no leader
    Random store{0};     // what is asked of the store
    StoreKnowledge known;
    // Its numbers in the history that have no operation under way. One of which the outcome is
    // unknown keeps its number for good.
    std::vector<std::int64_t> idle_processes;
    ClientSession session{false, Random(0)};
    NodeId target{1};
    std::deque<const PlannedOperation*> queue;
    std::map<std::uint64_t, Task> tasks;  // under way, by number
    Beliefs believed;
    int pauses = 0;
    std::vector<Event> waiting;  // what came meanwhile
    int duplicating = 0;
  };

  // Begins what the client has to do, as much of it as it may have under way.
  void StartNext(std::size_t index);
  void StartOperation(std::size_t index, Task task);
  void StartStoreOperation(std::size_t index, Task task);
  bool MayWrite(const Client& client) const;
  void MaybeCloseSession(std::size_t index);
  // The client tries this from now on, and the answers to what it has tried before mean nothing.
  void Start(std::size_t index, Task task);
  void Send(std::size_t index, Task& task);
  void SendTo(std::size_t index, Task& task, NodeId target);
  Duration AttemptTimeout(const Task& task) const;
  void SetTimer(std::size_t index, Task& task, Duration delay);
  void Timer(std::size_t index, std::uint64_t timer);
  void RetryOrEnd(std::size_t index, Task& task, Duration delay);
  void TryNextNode(Client& client);
  // Throws Violation if the task is of the liveness phase, and is late or has `failed`.
  void CheckProgress(std::size_t index, const Task& task, const Refusal* failed = nullptr) const;

  void ArriveAtClient(const Event& event);
  // Each of these may end the task.
  void Receive(std::size_t index, Task& task, NodeId from, const kv::CommandResult& result);
  void Receive(std::size_t index, Task& task, NodeId from, const ReadResult& result);
  void Receive(std::size_t index, Task& task, NodeId from, const MembershipChanged& changed);
  void Receive(std::size_t index, Task& task, NodeId from, const LeadershipTransferred& moved);
  void Receive(std::size_t index, Task& task, NodeId from, const Refusal& refusal);
  void Receive(std::size_t index, Task& task, kv::CommandError error);
  // Takes what the answer says of the operation, and ends it.
  void Learn(std::size_t index, Task& task, const Answered& answer);
  // The same of what the history does not tell.
  void LearnOfStore(std::size_t index, Task& task, const kv::CommandResult& result);
  void EndStoreOk(std::size_t index, Task& task, Revision revision);
  // The session that the task was to open is there, or the one that it was to close is not.
  void GoOn(std::size_t index, Task& task);

  void EndOk(std::size_t index, Task& task);
  // Ends the task unanswered: certainly not done, or perhaps.
  void EndWithout(std::size_t index, Task& task);
  void RecordStoreEnd(std::size_t index, const Task& task, history::Outcome outcome,
                      Revision revision);
  void EndAll(std::size_t index);
  void End(std::size_t index, Task& task);
  static bool MayRepeat(const Client& client, const Task& task);
  static bool Retryable(const Client& client, const Task& task);

  SimTime now() const { return scheduler_.now(); }

  const Plan& plan_;
  Scheduler& scheduler_;
  Judge& judge_;
  Trace& trace_;
  ProbeCounts& probes_;
  story::Teller& story_;
  const LivenessPhase& liveness_;
  ClientTransport transport_;

  std::vector<Client> clients_;
  std::uint64_t last_task_ = 0;
  std::uint64_t last_timer_ = 0;
  std::int64_t next_process_ = 0;
  std::uint64_t busy_ = 0;  // operations begun and not ended
  SimTime last_end_;
  bool patient_ = false;
  ClientCounts counts_;
  history::History history_;
  struct Unknown {
    std::size_t record;
    const PlannedOperation* operation;
    kv::Transact command;
  };
  std::vector<Unknown> unknown_;
  // By position in history_, those in sessions, by session and sequence only.
  std::vector<std::pair<std::size_t, kv::Transact>> answered_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CLIENTS_CLIENT_H_
