// Clients that watch. Each has one stream at a time, with some watches, to some node. When that node
// dies, or the connection breaks, it goes on elsewhere, from after the last revision that it was told.
// What they are told is judged where it is said (sim/oracles/watch_answers.h).

#ifndef LOCKSTEP_SIM_CLIENTS_WATCHERS_H_
#define LOCKSTEP_SIM_CLIENTS_WATCHERS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/random.h"
#include "core/types.h"
#include "core/watch.h"
#include "sim/base/liveness_phase.h"
#include "sim/base/probes.h"
#include "sim/base/scheduler.h"
#include "sim/clients/operator.h"
#include "sim/machine/network.h"
#include "sim/machine/node.h"
#include "sim/oracles/plain_store.h"
#include "sim/plan/plan.h"
#include "sim/story/teller.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {

class Watchers {
 public:
  // REQUIRES: everything named outlives this.
  Watchers(const Plan& plan, Random random, Scheduler& scheduler, Network& network, Nodes& nodes,
           Trace& trace, ProbeCounts& probes, story::Teller& story, const LivenessPhase& liveness);

  // The time of this operation of the plan has come: somebody begins to watch.
  void Begin(const PlannedOperation& operation);

  // Handles kWatchRequest, kWatchAnswer and kWatcherTimer events.
  void Handle(const Event& event);

  // A node has said this; it starts on its way.
  void Answer(NodeId node, WatchAnswer answer);

  // The faults are over: from now on all take what they are told at once.
  void BePatient() { patient_ = true; }

  // The targets of the liveness phase have changed.
  void Retarget();

  // Describes a watch that has not got a change up to `revision`; empty if there is none.
  std::string DescribeWaiting(const PlainStore& store, Revision revision) const;

 private:
  struct Watch {
    CreateWatch asked;
    Revision next;              // the first that it was not told; 0: it was told nothing
    std::optional<WatchId> id;  // on the stream, once it is there
  };
  struct Watcher {
    std::uint64_t client = 0;
    Random random{0};
    bool is_slow = false;
    std::vector<Watch> watches;

    WatchStreamId stream;
    NodeId node;
    std::optional<std::uint32_t> life;  // of the process there, once it has heard of the stream
    bool is_broken = true;
    SimTime sent_until;  // what is sent next arrives no earlier, in either direction
    SimTime told_until;
    std::deque<std::size_t> creating;  // by position in `watches`
    std::uint64_t untaken = 0;         // bytes that the node does not know to have come
  };
  struct Taken {
    std::uint64_t bytes = 0;
  };
  struct End {};
  struct InTransit {
    std::size_t watcher = 0;
    WatchStreamId stream;
    NodeId node;
    std::variant<WatchRequest, Taken, End, WatchAnswer> what;
  };

  void Connect(Watcher& watcher);
  void Create(Watcher& watcher, std::size_t watch);
  void Send(Watcher& watcher, decltype(InTransit::what) what);
  void Transmit(Watcher& watcher, InTransit in_transit, EventKind kind, SimTime& until);
  void ArriveAtNode(const InTransit& arrived);
  void ArriveAtClient(const InTransit& arrived);
  void Turn(Watcher& watcher);
  void CloseAbandonedStreams();
  bool IsLost(const Watcher& watcher) const;

  void Hear(Watcher& watcher, const WatchCreated& said);
  void Hear(Watcher& watcher, const WatchRefused& said);
  void Hear(Watcher& watcher, const WatchEvents& said);
  void Hear(Watcher& watcher, const WatchCanceled& said);
  void Hear(Watcher& watcher, const WatchProgress& said);
  static Watch* Find(Watcher& watcher, WatchId id);

  const Plan& plan_;
  Random random_;
  Scheduler& scheduler_;
  Network& network_;
  Nodes& nodes_;
  Trace& trace_;
  ProbeCounts& probes_;
  story::Teller& story_;
  const LivenessPhase& liveness_;

  std::vector<Watcher> watchers_;
  std::map<WatchStreamId, std::size_t> by_stream_;
  std::map<WatchStreamId, NodeId> abandoned_;  // their nodes do not know it
  WatchStreamId last_stream_;
  std::map<std::uint64_t, InTransit> in_transit_;
  std::uint64_t last_in_transit_ = 0;
  Revision latest_;  // that anybody was told of
  bool patient_ = false;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CLIENTS_WATCHERS_H_
