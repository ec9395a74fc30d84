// What a simulated machine tells of itself. The story, the oracles and the probes listen; the
// machine does not know who they are, and nothing that they do changes it.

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

namespace lockstep::server {
class Field;
struct Settings;
}  // namespace lockstep::server

namespace lockstep::sim {

class SimNode;

// Each function is called where the fact happens, with the machine as it is then. A listener that
// finds something wrong throws Violation.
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
    kDidWhatWasDue,
    kEffectsTaken,
    kSends,
    kAnswers,
    kRested,
    kFrequentCallbacks
  };
  bool Ignores(FrequentCallback callback) const { return ignored_[callback]; }

  // ---- The machine and its process

  // A process knows which member it is, and is about to open that member's files.
  virtual void Identified(const SimNode&, const server::Settings&) {}
  // It has found them corrupt.
  virtual void FoundCorruption(const SimNode&) {}
  // It exits because the cluster refuses it: SimNode::stop_reason() says why.
  virtual void NotJoined(const SimNode&) {}
  // A process has read `stored` from its files; then: its replica runs.
  virtual void Loaded(const SimNode&, const StoredState& /*stored*/) {}
  virtual void Started(const SimNode&) {}
  // It could not start on its files, or was `cut` off on purpose.
  virtual void DidNotStart(const SimNode&, const absl::Status&, bool /*cut*/) {}
  // The process ends, by itself or by force. What it holds is there for the last time.
  virtual void Stops(const SimNode&, bool /*power_cut*/) {}
  // It will not run under its ID again: SimNode::stop_reason() says why.
  virtual void GivenUp(const SimNode&) {}
  virtual void Paused(const SimNode&) {}
  virtual void Resumed(const SimNode&) {}
  virtual void ClockChanged(const SimNode&) {}
  // SimNode::has_foreign_identity() has changed.
  virtual void IdentityChanged(const SimNode&) {}
  // SimNode::has_altered_data() has been decided anew.
  virtual void DataAltered(const SimNode&) {}
  // What was tried alone on it is about to be forgotten.
  virtual void TrialEnds(const SimNode&) {}
  virtual void DiskEmptied(const SimNode&) {}
  // It logs a warning or an error.
  virtual void Warns(const SimNode&, std::string_view /*event*/,
                     const std::vector<server::Field>&) {}

  // ---- Inputs. The effects of several may be taken together.

  // The replica is about to be told that it is `local`, and something else.
  virtual void BeforeInput(const SimNode&, Instant /*local*/) { Ignore(kBeforeInput); }
  // A message arrives; the replica has handled it; and what it wants done for that is done, or
  // waits for more inputs.
  virtual void MessageArrives(const SimNode&, const raft::Message&) { Ignore(kMessageArrives); }
  virtual void MessageHandled(const SimNode&, const raft::Message&) { Ignore(kMessageHandled); }
  virtual void MessageDone(const SimNode&, const raft::Message&) { Ignore(kMessageDone); }
  // The replica has been told that a peer refuses connections.
  virtual void ConnectionRefused(const SimNode&, NodeId /*peer*/) {}
  // A request arrives; the replica has handled it.
  virtual void RequestArrives(const SimNode&, const Request&) { Ignore(kRequestArrives); }
  virtual void RequestHandled(const SimNode&, RequestId) { Ignore(kRequestHandled); }
  virtual void RequestCanceled(const SimNode&, RequestId) {}
  virtual void ResponseTaken(const SimNode&, RequestId) {}
  // A request on a stream of watches arrives; its client has taken responses; it ends.
  virtual void WatchArrives(const SimNode&, WatchStreamId, const WatchRequest&) {}
  virtual void WatchTaken(const SimNode&, WatchStreamId, std::uint64_t /*bytes*/) {}
  virtual void WatchEnds(const SimNode&, WatchStreamId) {}
  // A time has come that the replica had asked to be told of, and it was.
  virtual void DidWhatWasDue(const SimNode&) { Ignore(kDidWhatWasDue); }
  // The replica is about to be told what room there is.
  virtual void SawSpace(const SimNode&, const DiskSpace&) {}
  // And the replica has been told.
  virtual void MeasuredSpace(const SimNode&, const DiskSpace&) {}

  // ---- Effects

  // What the replica wants done, before anything is made of it. The story of a violation thus holds
  // what broke it.
  virtual void EffectsTaken(const SimNode&, const Effects&) { Ignore(kEffectsTaken); }
  // It sends a message, the run's `number`th; it answers a request.
  virtual void Sends(const SimNode&, const raft::Message&, std::uint64_t /*number*/) {
    Ignore(kSends);
  }
  virtual void Answers(const SimNode&, const Reply&) { Ignore(kAnswers); }
  // All of it is done or under way.
  virtual void Rested(const SimNode&) { Ignore(kRested); }
  // The replica says that its data is not that of the others, or that it is no member any more.
  virtual void Diverged(const SimNode&, const std::string& /*why*/) {}
  virtual void Expelled(const SimNode&) {}

  // ---- The disk

  // A transaction of log.db is to hold these writes; it begins; it has returned success; and the
  // replica is about to be told so.
  virtual void LogWaits(const SimNode&, std::span<const raft::Write>) {}
  virtual void StoresLog(const SimNode&, std::span<const raft::Write>) {}
  virtual void LogStored(const SimNode&, WriteId /*last*/) {}
  virtual void LogReported(const SimNode&, WriteId /*last*/) {}

  // A write to state.db, and what the data there is to be of after it, if that changes.
  struct StateWork {
    const StateWrite& write;
    const std::optional<kv::Summary>& summary;
  };
  // It is to be done; it begins; it has returned success, and `outcome` tells of a part; or it
  // failed.
  virtual void StateWaits(const SimNode&, const StateWork&) {}
  virtual void StoresState(const SimNode&, const StateWork&) {}
  virtual void StateStored(const SimNode&, const StateWork&, const PartOutcome& /*outcome*/) {}
  virtual void StateNotStored(const SimNode&) {}

  // Its files were written in the format of the first release, without what was received of a
  // snapshot.
  virtual void FilesLowered(const SimNode&) {}

  // It has read a part of state.db for a follower; it has closed what such parts are read from.
  virtual void PartRead(const SimNode&, const PartWanted&) {}
  virtual void ViewClosed(const SimNode&) {}

  // The disk has refused `what` the process wanted; the process is to end because of `status`.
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

  template <typename... Facts, typename... Told>
  void Tell(void (NodeListener::*fact)(const SimNode&, Facts...), const Told&... told) const {
    for (NodeListener* listener : all_) {
      (listener->*fact)(*node_, told...);
    }
  }
  // The same, but skips the listeners that do not override `fact`, which `callback` names.
  template <typename... Facts, typename... Told>
  void Tell(NodeListener::FrequentCallback callback,
            void (NodeListener::*fact)(const SimNode&, Facts...), const Told&... told) {
    std::vector<NodeListener*>& subscribers = subscribers_[callback];
    for (auto listener = subscribers.begin(); listener != subscribers.end();) {
      ((*listener)->*fact)(*node_, told...);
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
