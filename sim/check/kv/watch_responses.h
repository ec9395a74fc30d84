// What those who watch are told (core/watch.h): each change of their keys once, in order, revisions as a
// whole, and nothing left out up to any revision that was named.

#ifndef LOCKSTEP_SIM_CHECK_KV_WATCH_RESPONSES_H_
#define LOCKSTEP_SIM_CHECK_KV_WATCH_RESPONSES_H_

#include <deque>
#include <map>
#include <set>

#include "core/types.h"
#include "core/watch.h"
#include "sim/check/model/model_store.h"

namespace lockstep::sim {

// Checks one node.
class WatchResponseChecker {
 public:
  // The node gets a request; a stream ends there.
  void Asked(WatchStreamId stream, const WatchRequest& request);
  void Ended(WatchStreamId stream) { streams_.erase(stream); }

  // The node, which keeps the history from `compacted` on, gives this answer. `store` has all that is
  // committed. Throws Violation if that is not what it should say.
  void Answered(NodeId node, const WatchResponse& answer, Revision compacted,
                const ModelStore& store);

  // A watch that started at the current revision is never canceled by a compaction, unless its client is slow or this
  // is called, as it is when the node skips revisions.
  void MayFallBehind();

  // Throws Violation if a watch that wants progress notifications would have to resume before `compacted`,
  // unless events are still to be sent to it.
  void CheckResumable(NodeId node, Revision compacted, const ModelStore& store) const;

 private:
  struct Watch {
    CreateWatch asked;
    Revision told;              // all changes up to this one
    Revision heard;             // of its last event or progress notification
    bool is_forgotten = false;  // nothing more is said of it
    bool keeps_up = false;
  };
  struct Stream {
    std::deque<CreateWatch> creating;
    std::multiset<WatchId> canceling;
    std::map<WatchId, Watch> watches;
    std::uint64_t sent_bytes = 0;
  };
  struct Answer;

  static void Check(Stream& stream, const WatchCreated& said, const Answer& answer);
  static void Check(Stream& stream, const WatchRefused& said, const Answer& answer);
  static void Check(Stream& stream, const WatchEvents& said, const Answer& answer);
  static void Check(Stream& stream, const WatchCanceled& said, const Answer& answer);
  static void Check(Stream& stream, const WatchProgress& said, const Answer& answer);

  std::map<WatchStreamId, Stream> streams_;
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_KV_WATCH_RESPONSES_H_
