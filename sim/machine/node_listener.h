// The callbacks through which a simulated node reports its events to the trace recorder, the checkers and the coverage
// probes. A listener cannot change the node.

#ifndef LOCKSTEP_SIM_MACHINE_NODE_LISTENER_H_
#define LOCKSTEP_SIM_MACHINE_NODE_LISTENER_H_

#include <array>
#include <bitset>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "core/replica.h"
#include "core/types.h"
#include "sim/base/heap.h"

namespace lockstep::server {
class Field;
struct Settings;
}  // namespace lockstep::server

namespace lockstep::sim {

class SimNode;

// Callbacks are synchronous, and see the node's state at the event. A listener may throw Violation.
class NodeListener {
 public:
  NodeListener() = default;
  virtual ~NodeListener() = default;
  NodeListener(const NodeListener&) = delete;
  NodeListener& operator=(const NodeListener&) = delete;

  // Callbacks that occur for most events. The default implementation of each unsubscribes the listener from
  // it, so an override must not call the default.
  enum FrequentCallback : std::uint8_t {
    kBeforeInput,
    kMessageArrives,
    kMessageHandled,
    kMessageDone,
    kRequestArrives,
    kRequestHandled,
    kTimerHandled,
    kEffectsTaken,
    kSends,
    kResponds,
    kStepDone,
    kFrequentCallbacks
  };
  bool Ignores(FrequentCallback callback) const { return ignored_[callback]; }

  // ---- The machine and its process

  // A process knows which member it is, and is about to open that member's files.
  virtual void Identified(const SimNode&, const server::Settings&) {}
  // The process has found its files corrupt.
  virtual void FoundCorruption(const SimNode&) {}
  // The process exits because the cluster refuses it, for SimNode::stop_reason().
  virtual void NotJoined(const SimNode&) {}
  // The process has read `stored` from its files. Started() follows once its replica runs.
  virtual void Loaded(const SimNode&, const StoredState& /*stored*/) {}
  virtual void Started(const SimNode&) {}
  // The start has failed. `cut` is true if a power cut was planned for it.
  virtual void StartFailed(const SimNode&, const absl::Status&, bool /*cut*/) {}
  // The process is about to exit or be killed. Its state can still be read.
  virtual void Stops(const SimNode&, bool /*power_cut*/) {}
  // The node will never run under its ID again, for SimNode::stop_reason().
  virtual void GivenUp(const SimNode&) {}
  virtual void Paused(const SimNode&) {}
  virtual void Resumed(const SimNode&) {}
  virtual void ClockChanged(const SimNode&) {}
  // The node has begun or ceased to use a member's ID without being that member: it starts fresh on a wiped disk, or
  // runs as a single-node cluster.
  virtual void IdentityChanged(const SimNode&) {}
  // A fault may have corrupted the node's data in memory, or that corruption may have ended.
  virtual void DataAltered(const SimNode&) {}
  // The node was started by mistake as a single-node cluster (SimNode::ran_standalone()). Its files are about to be
  // wiped, so that it can start as the real member.
  virtual void StandaloneRunEnds(const SimNode&) {}
  // The node has no data any more: its disk was wiped, or it has a new ID.
  virtual void DiskEmptied(const SimNode&) {}
  // The process logs a warning or an error.
  virtual void Warns(const SimNode&, std::string_view /*event*/,
                     const std::vector<server::Field>&) {}

  // ---- Inputs. The effects of several may be taken together.

  // The replica is about to get an input at the local time `local`.
  virtual void BeforeInput(const SimNode&, Instant /*local*/) { Ignore(kBeforeInput); }
  // Called before the replica handles a message, after it has, and after the effects were carried out or deferred to
  // the end of a batch.
  virtual void MessageArrives(const SimNode&, const raft::Message&) { Ignore(kMessageArrives); }
  virtual void MessageHandled(const SimNode&, const raft::Message&) { Ignore(kMessageHandled); }
  virtual void MessageDone(const SimNode&, const raft::Message&) { Ignore(kMessageDone); }
  // The replica was notified that messages to a peer may be lost.
  virtual void LossReported(const SimNode&, NodeId /*peer*/) {}
  // The replica was notified that a peer refuses connections.
  virtual void ConnectionRefused(const SimNode&, NodeId /*peer*/) {}
  // The services have submitted requests, which arrive once they are admitted.
  virtual void RequestsQueued(const SimNode&, std::size_t /*count*/) {}
  // Called before and after the replica handles a request.
  virtual void RequestArrives(const SimNode&, const Request&) { Ignore(kRequestArrives); }
  virtual void RequestHandled(const SimNode&, RequestId) { Ignore(kRequestHandled); }
  virtual void RequestCanceled(const SimNode&, RequestId) {}
  // The client has consumed the response to a large read, or has left. Not called for other responses.
  virtual void ResponseTaken(const SimNode&, RequestId) {}
  // A watch stream gets a request, its client has consumed responses, or it closes.
  virtual void WatchArrives(const SimNode&, WatchStreamId, const WatchRequest&) {}
  virtual void WatchTaken(const SimNode&, WatchStreamId, std::uint64_t /*bytes*/) {}
  virtual void WatchStreamCloses(const SimNode&, WatchStreamId) {}
  // The replica has handled the expiry of its deadline.
  virtual void TimerHandled(const SimNode&) { Ignore(kTimerHandled); }
  // Called before and after the replica handles a measurement of disk space.
  virtual void DiskSpaceArrives(const SimNode&, const DiskSpace&) {}
  virtual void DiskSpaceHandled(const SimNode&, const DiskSpace&) {}

  // ---- Effects

  // Called before the effects are carried out, so that the trace of a violation includes its cause.
  virtual void EffectsTaken(const SimNode&, const Effects&) { Ignore(kEffectsTaken); }
  // The node sends the run's `number`th message, or responds to a request.
  virtual void Sends(const SimNode&, const raft::Message&, std::uint64_t /*number*/) {
    Ignore(kSends);
  }
  virtual void Responds(const SimNode&, const Reply&) { Ignore(kResponds); }
  // All effects of the step are complete or in flight.
  virtual void StepDone(const SimNode&) { Ignore(kStepDone); }
  // The replica reports that its data differs from that of its peers, or that it was removed from the cluster.
  virtual void Diverged(const SimNode&, const std::string& /*why*/) {}
  virtual void Removed(const SimNode&) {}

  // ---- The disk

  // The stages of a log transaction: it is queued, it begins, it has succeeded, and the replica is about to be
  // notified.
  virtual void LogWriteQueued(const SimNode&, std::span<const raft::Write>) {}
  virtual void StoresLog(const SimNode&, std::span<const raft::Write>) {}
  virtual void LogStored(const SimNode&, WriteId /*last*/) {}
  virtual void LogReported(const SimNode&, WriteId /*last*/) {}

  // A write to state.db. `summary` describes the data after the write, if the write changes the data.
  struct StateWork {
    const StateWrite& write;
    const std::optional<kv::Summary>& summary;
  };
  // The stages of a write to state.db: it is queued, it begins, and it has succeeded or failed. `outcome` applies only
  // to a snapshot chunk.
  virtual void StateWriteQueued(const SimNode&, const StateWork&) {}
  virtual void StoresState(const SimNode&, const StateWork&) {}
  virtual void StateStored(const SimNode&, const StateWork&, const PartOutcome& /*outcome*/) {}
  virtual void StateNotStored(const SimNode&) {}

  // A load of values or a background job has run, and has transferred this many bytes.
  virtual void DiskJobDone(const SimNode&, const char* /*job*/, std::uint64_t /*read*/,
                           std::uint64_t /*written*/) {}

  // The replica is about to be notified that a step of maintenance is complete.
  virtual void Maintained(const SimNode&) {}

  // The files were rewritten in the format of the previous release.
  virtual void FilesDowngraded(const SimNode&) {}

  // The node has read a snapshot chunk for a follower, or has closed the view of state.db that chunks are read from.
  virtual void ChunkRead(const SimNode&, const PartWanted&) {}
  virtual void ViewClosed(const SimNode&) {}

  // The storage operation `what` has failed. StopsBecause() follows when the process exits with `status`.
  virtual void StorageFailed(const SimNode&, const absl::Status&, const char* /*what*/) {}
  virtual void StopsBecause(const SimNode&, const absl::Status& /*status*/) {}

 private:
  void Ignore(FrequentCallback callback) { ignored_[callback] = true; }

  std::bitset<kFrequentCallbacks> ignored_;
};

// The listeners of one node.
class NodeListeners {
 public:
  // REQUIRES: both outlive this, and `node` is always the same.
  void Add(const SimNode* node, NodeListener* listener) {
    node_ = node;
    all_.push_back(listener);
    for (std::vector<NodeListener*>& subscribers : subscribers_) {
      subscribers.push_back(listener);
    }
  }

  template <typename... Parameters, typename... Arguments>
  void Notify(void (NodeListener::*method)(const SimNode&, Parameters...),
              const Arguments&... arguments) const {
    const HeapScope unmeasured(nullptr);
    for (NodeListener* listener : all_) {
      (listener->*method)(*node_, arguments...);
    }
  }
  // Skips the listeners that do not override `method`. REQUIRES: `callback` names `method`.
  template <typename... Parameters, typename... Arguments>
  void Notify(NodeListener::FrequentCallback callback,
              void (NodeListener::*method)(const SimNode&, Parameters...),
              const Arguments&... arguments) {
    const HeapScope unmeasured(nullptr);
    std::vector<NodeListener*>& subscribers = subscribers_[callback];
    for (auto listener = subscribers.begin(); listener != subscribers.end();) {
      ((*listener)->*method)(*node_, arguments...);
      listener = (*listener)->Ignores(callback) ? subscribers.erase(listener) : listener + 1;
    }
  }

 private:
  const SimNode* node_ = nullptr;
  std::vector<NodeListener*> all_;
  std::array<std::vector<NodeListener*>, NodeListener::kFrequentCallbacks> subscribers_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_MACHINE_NODE_LISTENER_H_
