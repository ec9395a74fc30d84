// Checks watch responses (core/watch.h). A watch gets each change of its keys once, in order, in whole revisions, and
// without gaps up to any revision that a response reports.

#ifndef LOCKSTEP_SIM_CHECK_KV_WATCH_RESPONSES_H_
#define LOCKSTEP_SIM_CHECK_KV_WATCH_RESPONSES_H_

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/kv/machine/revision_skip.h"
#include "core/types.h"
#include "core/watch.h"
#include "sim/base/violation.h"
#include "sim/check/model/model_store.h"

namespace lockstep::sim {

// Checks one node.
class WatchResponseChecker {
 public:
  void Requested(WatchStreamId stream, const WatchRequest& request);
  void Closed(WatchStreamId stream) { streams_.erase(stream); }

  // Throws Violation if the response is wrong. The node has the history from `compacted` on, and `store` has all
  // committed changes. `memory_bytes` is the node's limit, or 0.
  void Responded(NodeId node, const WatchResponse& response, Revision compacted,
                 const ModelStore& store, std::uint64_t memory_bytes = 0);

  // A watch that started at the current revision is never canceled by a compaction, unless this is called, as it is
  // when clients are slow, or the node skips revisions.
  void MayFallBehind();

  // Sets what the node's cluster has been since the last call. A fence ends watches. Seeding and a promotion replace the
  // history, and cancel them as compacted.
  void SetClusterState(bool was_fenced, bool has_replaced_history);

  // Throws Violation if a client's watch is left that the last call has seen too. REQUIRES: the node is fenced.
  void CheckFenceEndsWatches(NodeId node);

  // Throws Violation if a watch that wants progress notifications would have to resume before `compacted`,
  // unless events are still to be sent to it.
  void CheckResumable(NodeId node, Revision compacted, const ModelStore& store) const;

 private:
  struct Watch {
    CreateWatch request;
    Revision sent;              // all changes up to this revision were sent
    Revision reported;          // the revision of the last event or progress notification
    bool is_compacted = false;  // canceled by a compaction
    bool keeps_up = false;      // no compaction may cancel it
    bool meets_fence = false;
    bool must_end = false;
    bool loses_history = false;
  };
  struct Stream {
    std::deque<CreateWatch> creating;
    std::multiset<WatchId> canceling;
    std::map<WatchId, Watch> watches;
  };
  struct Context;

  static void Check(Stream& stream, const WatchCreated& body, const Context& context);
  static void Check(Stream& stream, const WatchRefused& body, const Context& context);
  static void Check(Stream& stream, const WatchEvents& body, const Context& context);
  static void Check(Stream& stream, const WatchCanceled& body, const Context& context);
  static void Check(Stream& stream, const WatchProgress& body, const Context& context);

  std::map<WatchStreamId, Stream> streams_;
  bool was_fenced_ = false;
  bool has_replaced_history_ = false;
};

// ---- Descriptions for the trace and for violations. Evidence identifies a trace event for the report to highlight.

// "stream 3".
std::string StreamName(WatchStreamId stream);
// "watch 1 of stream 3".
std::string WatchName(WatchStreamId stream, WatchId watch);

inline Evidence WatchEvidence(NodeId node, WatchStreamId stream, WatchId watch) {
  return {.kind = Evidence::Kind::kWatch, .node = node, .operation = stream.value, .watch = watch};
}

// Whether a cluster that has skipped revisions, and is at `current`, may take the start of a watch for a revision of its
// predecessor (docs/operate/restore.md).
inline bool IsOfOldCluster(Revision start, Revision current, const ModelStore& store) {
  return store.compacted().value >= kv::kRevisionsSkipped && start.value > current.value + 100'000;
}

// Identifies a watch event.
struct KeyChange {
  bool is_delete = false;
  std::string key;
  Revision revision;

  friend bool operator==(const KeyChange&, const KeyChange&) = default;
};

KeyChange KeyChangeOf(const ModelStore::Change& change);
KeyChange KeyChangeOf(const WatchEvent& event);

// "the put of k0 at revision 2".
std::string Describe(const KeyChange& change);

struct WatchMismatch {
  std::string text;  // follows the name of the watch: "missed the put of k0 at revision 2 ..."
  std::vector<Evidence> evidence;  // the revisions of both sides
};

// Describes how the `observed` event differs from the `expected` one, for a watch whose next revision was `next`.
// REQUIRES: at least one of the two events is set.
WatchMismatch Mismatch(const std::optional<KeyChange>& expected,
                       const std::optional<KeyChange>& observed, Revision next);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_CHECK_KV_WATCH_RESPONSES_H_
