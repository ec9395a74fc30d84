#include "sim/check/kv/watch_events.h"

#include "absl/strings/str_cat.h"

namespace lockstep::sim {

std::string StreamName(WatchStreamId stream) { return absl::StrCat("stream ", stream.value); }

std::string WatchName(WatchStreamId stream, WatchId watch) {
  return absl::StrCat("watch ", watch, " of ", StreamName(stream));
}

KeyChange KeyChangeOf(const ModelStore::Change& change) {
  return {!change.key_value.has_value(), change.key, change.id.revision};
}

KeyChange KeyChangeOf(const WatchEvent& event) {
  return {event.is_delete, event.key_value.key, event.key_value.mod_revision};
}

std::string Describe(const KeyChange& change) {
  return absl::StrCat(change.is_delete ? "the delete of " : "the put of ", change.key,
                      " at revision ", change.revision.value);
}

WatchMismatch Mismatch(const std::optional<KeyChange>& expected,
                       const std::optional<KeyChange>& observed, Revision next) {
  const auto describe = [&] {
    if (!observed.has_value()) {
      return "missed " + Describe(*expected) + ": its response ends before that event";
    }
    const std::string got = "got " + Describe(*observed);
    if (observed->revision < next) {
      return absl::StrCat(got, ", but was only due events from revision ", next.value, " on");
    }
    if (!expected.has_value()) {
      return got + ", but was due no further event";
    }
    if (*observed == *expected) {
      return got + " with other contents than were committed";
    }
    return observed->revision > expected->revision
               ? "missed " + Describe(*expected) + ": its next event was " + Describe(*observed)
               : got + " instead of " + Describe(*expected);
  };
  WatchMismatch mismatch{.text = describe(), .evidence = {}};
  if (expected.has_value()) {
    mismatch.evidence.push_back(RevisionEvidence(expected->revision));
  }
  if (observed.has_value()) {
    mismatch.evidence.push_back(RevisionEvidence(observed->revision));
  }
  return mismatch;
}

}  // namespace lockstep::sim
