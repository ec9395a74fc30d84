// What clients can watch, and what they are told. A client has streams, and each carries any number of
// watches: the order of what is said on a stream is part of what it says.

#ifndef LOCKSTEP_CORE_WATCH_H_
#define LOCKSTEP_CORE_WATCH_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <variant>
#include <vector>

#include "core/kv/types.h"
#include "core/released_names.h"
#include "core/types.h"

namespace lockstep {

using WatchStreamId = Ordinal<struct WatchStreamIdTag>;  // by the driver, unique while a node runs
using WatchId = std::int64_t;                            // unique on a stream

struct CreateWatch {
  WatchId id = 0;  // 0: the next one that is free, from 0 on
  kv::KeyRange keys;
  Revision start;  // of the first changes to be told; 0: those that come from now on
  bool without_puts = false;
  bool without_deletes = false;
  bool with_previous = false;
  bool tells_progress = false;  // now and then, while there are no changes
  kv::Credentials credentials = {};
};
struct CancelWatch {
  WatchId id = 0;
};
// Answered with a WatchProgress if each watch of the stream was told all there is, and not at all if
// one was not, or waits for a revision that is to come.
struct RequestWatchProgress {};
using WatchRequest = std::variant<CreateWatch, CancelWatch, RequestWatchProgress>;

// Every CreateWatch gets one of the first two, in the order of the requests.
struct WatchCreated {
  WatchId id = 0;
  Revision revision;  // of the data; later changes will be told, if nothing else was asked for
};
struct WatchRefused {
  enum class Reason : std::uint8_t {
    kIdTaken = 1,
    kEmptyRange,
    kNoSuchRevision,  // to start at: it can never come
    kTooMany,         // watches on the stream, or on this member
    kDenied,
  };
  Reason reason = Reason::kIdTaken;
  Revision revision;             // of the data
  kv::CommandError denial = {};  // of kDenied
};

struct WatchEvent {
  bool is_delete = false;
  kv::KeyValue key_value;                // of a delete: the key, and the revision of the delete
  std::optional<kv::KeyValue> previous;  // if it was asked for, and is known
};
// All changes of the watch since the last ones that were told, up to `revision`.
struct WatchEvents {
  WatchId id = 0;
  Revision revision;
  std::vector<std::shared_ptr<const WatchEvent>> events;  // at least one
};

// Nothing more is said of the watch.
struct WatchCanceled {
  WatchId id = 0;
  Revision revision;  // of the data
  // If nobody asked for that: the history that the watch still had to tell is forgotten up to here. It
  // stays among those of the stream until the client cancels it too.
  Revision compacted;
  // Or its user may not read the keys any more.
  std::optional<kv::CommandError> denial = {};
};

// All changes up to `revision` were told.
struct WatchProgress {
  std::optional<WatchId> id;  // nullopt: by all watches of the stream
  Revision revision;
};

struct WatchResponse {
  WatchStreamId stream;
  std::variant<WatchCreated, WatchRefused, WatchEvents, WatchCanceled, WatchProgress> said;
  std::uint64_t bytes =
      0;  // about what it takes, to be told to WatchTaken() when the client has it
};

// How much work watches cause at a time. None is 0.
struct WatchLimits {
  // A client that does not read is sent no more changes than these.
  std::uint64_t unread_bytes_max = 2 << 20;
  // About what one input lets the watches read that are behind, and what one answer holds.
  std::uint64_t versions_at_once = 4096;
  std::uint64_t event_bytes_max = 1 << 20;
  // A revision is sent whole. A watch that would have to load more values for one is canceled as compacted.
  std::uint64_t revision_bytes_max = 1 << 30;
  // Watches that are behind get a response of more than `large_bytes` only while the unread ones of that size have
  // less than `large_bytes_max` together. A stream counts with at most half of that.
  std::uint64_t large_bytes = 8 << 20;
  std::uint64_t large_bytes_max = 128 << 20;
  // Of all streams together. Each takes about 1 KiB.
  std::uint64_t watches_max = 1 << 24;
};

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_WATCH_H_
