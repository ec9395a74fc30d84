// Watch requests and responses. A client opens streams, and each stream carries any number of watches. The responses of
// a stream must be delivered in order.

#ifndef LOCKSTEP_CORE_WATCH_H_
#define LOCKSTEP_CORE_WATCH_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/kv/types.h"
#include "core/types.h"

namespace lockstep {

using WatchStreamId = Ordinal<struct WatchStreamIdTag>;  // set by the server; unique per process
using WatchId = std::int64_t;                            // unique on a stream

struct CreateWatch {
  WatchId id = 0;  // 0 assigns the next free ID, starting at 0
  kv::KeyRange keys;
  Revision start;  // the first revision to report; 0 for future changes only
  bool without_puts = false;
  bool without_deletes = false;
  bool with_previous = false;
  bool tells_progress = false;  // send periodic progress notifications while there are no events
  kv::Credentials credentials = {};
  bool is_buffered = false;     // each response is converted whole, in three times its memory
  bool outlasts_fence = false;  // a standby needs the last revisions of its fenced source
  bool is_for_waiter = false;   // a call such as Lock has created it, and not a client
};
struct CancelWatch {
  WatchId id = 0;
};
// Gets a WatchProgress if all watches of the stream are synced. Gets no response if a watch is behind or starts at a
// future revision.
struct RequestWatchProgress {};
using WatchRequest = std::variant<CreateWatch, CancelWatch, RequestWatchProgress>;

// Every CreateWatch gets a WatchCreated or a WatchRefused, in request order.
struct WatchCreated {
  WatchId id = 0;
  // The store's revision; by default the watch reports all later changes. Clients resume from here, so it is the
  // revision before the watch's start instead, unless all past events fit `large_bytes` and follow immediately.
  Revision revision;
  std::string user = {};  // who has created it, if known
};
struct WatchRefused {
  enum class Reason : std::uint8_t {
    kIdTaken = 1,
    kEmptyRange,
    kNoSuchRevision,  // the start revision is invalid
    kTooMany,         // the stream or the member has too many watches
    kDenied,
  };
  Reason reason = Reason::kIdTaken;
  Revision revision;             // the store's revision
  lockstep::Reason denial = {};  // for kDenied
};

struct WatchEvent {
  bool is_delete = false;
  kv::KeyValue key_value;                // a delete sets only the key and the mod revision
  std::optional<kv::KeyValue> previous;  // if requested and available
};
// All events of the watch since its previous response, up to `revision`.
struct WatchEvents {
  WatchId id = 0;
  Revision revision;
  std::vector<std::shared_ptr<const WatchEvent>> events;  // at least one
};

// The last response of a watch.
struct WatchCanceled {
  WatchId id = 0;
  Revision revision;  // the store's revision
  // The compacted revision, if compaction removed events that the watch had not sent. The watch's ID then stays in use
  // until the client cancels the watch too.
  Revision compacted;
  // Set if the user has lost the permission to read the keys, or the cluster is fenced.
  std::optional<Reason> denial = {};
};

// All events up to `revision` have been sent.
struct WatchProgress {
  std::optional<WatchId> id;  // nullopt: all watches of the stream
  Revision revision;
};

struct WatchResponse {
  WatchStreamId stream;
  // The body of the response.
  std::variant<WatchCreated, WatchRefused, WatchEvents, WatchCanceled, WatchProgress> said;
  std::uint64_t bytes = 0;  // approximate size; pass it to Replica::WatchTaken() after delivery
  bool is_large = false;    // it counts against WatchLimits::large_bytes_max until then
};

// Limits on the work and memory of watches. All must be positive.
struct WatchLimits {
  // A stream gets no more events while this many bytes are undelivered.
  std::uint64_t unread_bytes_max = 2 << 20;
  // Approximate limits for one response to a watch that is behind: the units of its search, and the size of its events.
  std::uint64_t versions_at_once = 4096;
  std::uint64_t event_bytes_max = 1 << 20;
  // A revision is sent whole. A watch that would have to load more values for one is canceled as compacted.
  std::uint64_t revision_bytes_max = 1 << 30;
  // Watches that are behind get a response of more than `large_bytes` only while the unread ones of that size have
  // less than `large_bytes_max` together. A stream counts with at most half of that.
  std::uint64_t large_bytes = 8 << 20;
  std::uint64_t large_bytes_max = 128 << 20;
  // The limit for all streams together. A watch uses about 1 KiB.
  std::uint64_t watches_max = 1 << 24;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_WATCH_H_
