// Describes watches and their events, for the trace and for the texts of violations. Evidence identifies a trace event
// for the report to highlight.

#ifndef LOCKSTEP_SIM_CHECK_KV_WATCH_EVENTS_H_
#define LOCKSTEP_SIM_CHECK_KV_WATCH_EVENTS_H_

#include <optional>
#include <string>
#include <vector>

#include "core/types.h"
#include "core/watch.h"
#include "sim/base/violation.h"
#include "sim/check/model/model_store.h"

namespace lockstep::sim {

// "stream 3".
std::string StreamName(WatchStreamId stream);
// "watch 1 of stream 3".
std::string WatchName(WatchStreamId stream, WatchId watch);

inline Evidence WatchEvidence(NodeId node, WatchStreamId stream, WatchId watch) {
  return {.kind = Evidence::Kind::kWatch, .node = node, .operation = stream.value, .watch = watch};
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

#endif  // LOCKSTEP_SIM_CHECK_KV_WATCH_EVENTS_H_
