// Turns changes of the history into watch events, and estimates their cost.

#ifndef LOCKSTEP_CORE_REPLICA_WATCH_EVENTS_H_
#define LOCKSTEP_CORE_REPLICA_WATCH_EVENTS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <utility>

#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/versions.h"
#include "core/kv/mvcc/work.h"
#include "core/watch.h"

namespace lockstep {

// What a response and each of its events count, beyond their keys and values.
inline constexpr std::uint64_t kResponseOverheadBytes = 64;

inline bool PassesEventFilter(const kv::Version& change, const CreateWatch& request) {
  return !(change.is_delete() ? request.without_deletes : request.without_puts);
}

inline const kv::Version* PreviousOf(const kv::Version& change, const kv::History& history,
                                     bool with_previous) {
  return with_previous ? history.Before(change) : nullptr;
}

// A revision may change one key many times. All those changes have the same previous version, and
// History::Before() finds it in one step only from the first of them.
class FirstChanges {
 public:
  // Must be called for all changes of a key in a revision, in their order.
  void Record(const kv::Version& change) {
    if (IsRepeated(change)) {
      firsts_.try_emplace({change.revision(), change.key->key()}, change.older);
    }
  }

  // The earliest change with the same previous version. REQUIRES: `change` was recorded.
  const kv::Version& Of(const kv::Version& change) const {
    // A key that the revision has recreated has no previous version.
    const bool is_created = change.create_revision() == change.revision();
    return IsRepeated(change) && !is_created ? *firsts_.at({change.revision(), change.key->key()})
                                             : change;
  }

 private:
  static bool IsRepeated(const kv::Version& change) {
    return change.older != nullptr && change.older->revision() == change.revision();
  }

  // The previous versions are not stored: they may be older than the compacted revision, and move during a pause.
  std::map<std::pair<Revision, std::string_view>, const kv::Version*> firsts_;
};

// Returns the size of the event's values that are not in memory.
inline std::uint64_t MissingBytesOf(const kv::Version& change, const kv::Version* before) {
  return (change.has_value() ? 0 : change.value_size()) +
         (before == nullptr || before->has_value() ? 0 : before->value_size());
}

// Returns the size of the event's values that must be decompressed.
inline std::uint64_t CompressedBytesOf(const kv::Version& change, const kv::Version* before) {
  return (change.is_compressed() ? change.value_size() : 0) +
         (before != nullptr && before->is_compressed() ? before->value_size() : 0);
}

// The event's values are set after Work::Load().
inline std::shared_ptr<const WatchEvent> EventOf(const kv::Version& change,
                                                 const kv::Version* before, kv::Work& work) {
  work.Spend(1);
  auto event = std::make_shared<WatchEvent>();
  event->is_delete = change.is_delete();
  if (event->is_delete) {
    event->key_value.key = change.key->key();
    event->key_value.mod_revision = change.revision();
  } else {
    work.Fill(change, &event->key_value);
  }
  if (before != nullptr) {
    work.Fill(*before, &event->previous.emplace());
  }
  return event;
}

inline std::uint64_t EventBytesOf(const kv::Version& change, const kv::Version* before) {
  const std::uint64_t key_bytes = change.key->key().size();
  return kResponseOverheadBytes + key_bytes + change.value_size() +
         (before == nullptr ? 0 : key_bytes + before->value_size());
}

inline std::uint64_t EventMemoryOf(const kv::Version& change, const kv::Version* before,
                                   const CreateWatch& request) {
  return (request.is_buffered ? 3 : 1) * EventBytesOf(change, before) +
         kv::kKeyValueMemoryBytes * (before == nullptr ? 1 : 2);
}

}  // namespace lockstep

#endif  // LOCKSTEP_CORE_REPLICA_WATCH_EVENTS_H_
