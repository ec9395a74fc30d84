#include "sim/check/kv/watch_responses.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"
#include "sim/check/kv/watch_events.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

std::string At(Revision revision) { return "revision " + std::to_string(revision.value); }

bool IsOfInterest(const ModelStore::Change& change, const CreateWatch& asked) {
  return ModelStore::IsIn(change.key, asked.keys) &&
         !(change.made.has_value() ? asked.without_puts : asked.without_deletes);
}

std::vector<const ModelStore::Change*> ChangesFor(const CreateWatch& asked, Revision after,
                                                  Revision last, const ModelStore& store) {
  std::vector<const ModelStore::Change*> changes;
  for (const ModelStore::Change& change : store.ChangesBetween(after, last)) {
    if (IsOfInterest(change, asked) && store.IsKnown(change)) {
      changes.push_back(&change);
    }
  }
  return changes;
}

// The workloads check such denials (sim/workload/scripts/auth_scripts.cc).
bool MayBeDenied(const CreateWatch& asked) {
  const kv::Credentials& sender = asked.credentials;
  return sender != kv::Credentials::Member() &&
         sender != kv::Credentials{kv::Credentials::Proof::kCertificate, kv::kRoot};
}

std::string PreviousText(const std::optional<kv::KeyValue>& previous) {
  return previous.has_value() ? "the previous value of " + At(previous->mod_revision)
                              : "no previous value";
}

Violation WrongWatch(Property property, NodeId node, WatchStreamId stream, WatchId watch,
                     const std::string& text, std::vector<Evidence> evidence = {}) {
  evidence.push_back(WatchEvidence(node, stream, watch));
  return Violation(property,
                   absl::StrCat("on node ", node.value, ", ", WatchName(stream, watch), " ", text),
                   std::move(evidence));
}

// Returns the expected event for `change`.
WatchEvent EventOf(const ModelStore::Change& change, bool with_previous, const ModelStore& store) {
  WatchEvent event;
  event.is_delete = !change.made.has_value();
  if (event.is_delete) {
    event.key_value.key = change.key;
    event.key_value.mod_revision = change.id.revision;
  } else {
    event.key_value = *change.made;
  }
  if (with_previous && event.key_value.create_revision != change.id.revision) {
    event.previous = store.Find(change.key, change.id.revision.Previous());
  }
  return event;
}

}  // namespace

struct WatchResponseChecker::Answer {
  NodeId node;
  WatchStreamId stream;
  Revision compacted;
  const ModelStore& store;

  Violation Wrong(Property property, WatchId watch, const std::string& text,
                  std::vector<Evidence> evidence = {}) const {
    return WrongWatch(property, node, stream, watch, text, std::move(evidence));
  }
  // Builds the violation for a response that belongs to no watch.
  Violation Wrong(Property property, const std::string& text) const {
    return Violation(property,
                     absl::StrCat("on node ", node.value, ", ", StreamName(stream), " ", text));
  }
  void CheckRevision(Revision revision) const {
    if (revision > store.revision()) {
      throw Wrong("watch-events", "got a watch response of " + At(revision) +
                                      ", but the last committed one is " + At(store.revision()));
    }
  }
  // Checks that the watch has received all events up to the revision of a progress notification.
  void CheckProgress(WatchId id, const Watch& watch, Revision revision) const {
    const auto due = ChangesFor(watch.asked, watch.told, revision, store);
    if (!due.empty()) {
      throw Wrong("watch-events", id,
                  "missed " + Describe(KeyChangeOf(*due.front())) +
                      ": it got a progress notification of " + At(revision) + " without that event",
                  {RevisionEvidence(due.front()->id.revision)});
    }
  }
};

void WatchResponseChecker::Asked(WatchStreamId id, const WatchRequest& request) {
  Stream& stream = streams_[id];
  if (const auto* create = std::get_if<CreateWatch>(&request)) {
    stream.creating.push_back(*create);
  } else if (const auto* cancel = std::get_if<CancelWatch>(&request)) {
    stream.canceling.insert(cancel->id);
  }
}

void WatchResponseChecker::Answered(NodeId node, const WatchResponse& answer, Revision compacted,
                                    const ModelStore& store) {
  const auto stream = streams_.find(answer.stream);
  if (stream == streams_.end()) {
    return;  // the stream has closed
  }
  stream->second.sent_bytes += answer.bytes;
  const Answer context{node, answer.stream, compacted, store};
  std::visit(
      [&](const auto& said) {
        context.CheckRevision(said.revision);
        Check(stream->second, said, context);
      },
      answer.said);
}

void WatchResponseChecker::MayFallBehind() {
  for (auto& [number, stream] : streams_) {
    for (auto& [id, watch] : stream.watches) {
      watch.keeps_up = false;
    }
  }
}

void WatchResponseChecker::CheckResumable(NodeId node, Revision compacted,
                                          const ModelStore& store) const {
  for (const auto& [number, stream] : streams_) {
    for (const auto& [id, watch] : stream.watches) {
      // A new watch that starts in compacted history is about to be canceled.
      const bool may_be_new = watch.heard.Next() == watch.asked.start;
      if (watch.asked.tells_progress && !watch.is_forgotten && !may_be_new &&
          watch.heard.Next() < compacted &&
          ChangesFor(watch.asked, watch.told, store.revision(), store).empty()) {
        throw WrongWatch("watch-compaction", node, number, id,
                         "got no progress notification after " + At(watch.heard) +
                             ", so it cannot resume: the history is compacted at " + At(compacted));
      }
    }
  }
}

void WatchResponseChecker::Check(Stream& stream, const WatchCreated& said, const Answer& answer) {
  if (stream.creating.empty() || stream.watches.contains(said.id) ||
      (stream.creating.front().id != 0 && stream.creating.front().id != said.id)) {
    throw answer.Wrong("response-format", said.id, "was created without a request for it");
  }
  const CreateWatch asked = stream.creating.front();
  stream.creating.pop_front();
  const Revision told = asked.start == Revision() ? said.revision : asked.start.Previous();
  stream.watches.emplace(
      said.id,
      Watch{.asked = asked, .told = told, .heard = told, .keeps_up = asked.start == Revision()});
}

void WatchResponseChecker::Check(Stream& stream, const WatchRefused& said, const Answer& answer) {
  const auto has_reason = [&](const CreateWatch& asked) {
    const std::string& end = asked.keys.end;
    return (said.reason == WatchRefused::Reason::kDenied && MayBeDenied(asked)) ||
           (said.reason == WatchRefused::Reason::kIdTaken && stream.watches.contains(asked.id)) ||
           (said.reason == WatchRefused::Reason::kEmptyRange && !end.empty() && end != kv::kNoEnd &&
            end <= asked.keys.key);
  };
  const bool is_right = !stream.creating.empty() && has_reason(stream.creating.front());
  if (!is_right) {
    throw answer.Wrong("refusal-reason",
                       absl::StrCat("had a valid watch refused: ", Describe(said.reason)));
  }
  stream.creating.pop_front();
}

void WatchResponseChecker::Check(Stream& stream, const WatchEvents& said, const Answer& answer) {
  const auto found = stream.watches.find(said.id);
  if (found == stream.watches.end() || found->second.is_forgotten || said.events.empty()) {
    throw answer.Wrong("response-format", said.id,
                       said.events.empty() ? "got a response without events"
                                           : "got events, but it is canceled or was never created");
  }
  Watch& watch = found->second;
  const auto changes = ChangesFor(watch.asked, watch.told, said.revision, answer.store);
  for (std::size_t i = 0; i < std::max(changes.size(), said.events.size()); ++i) {
    const auto mismatch = [&](const std::optional<KeyChange>& due,
                              const std::optional<KeyChange>& got) {
      const auto [text, evidence] = Mismatch(due, got, watch.told.Next());
      return answer.Wrong("watch-events", said.id, text, evidence);
    };
    if (i >= said.events.size()) {
      throw mismatch(KeyChangeOf(*changes[i]), std::nullopt);
    }
    const WatchEvent& told = *said.events[i];
    if (i >= changes.size()) {
      throw mismatch(std::nullopt, KeyChangeOf(told));
    }
    const WatchEvent expected = EventOf(*changes[i], watch.asked.with_previous, answer.store);
    if (told.is_delete != expected.is_delete || told.key_value != expected.key_value) {
      throw mismatch(KeyChangeOf(expected), KeyChangeOf(told));
    }
    const bool may_be_unknown = changes[i]->id.revision <= answer.compacted;
    if (told.previous != expected.previous && (told.previous.has_value() || !may_be_unknown)) {
      throw answer.Wrong("watch-events", said.id,
                         "got " + Describe(KeyChangeOf(told)) + " with " +
                             PreviousText(told.previous) + ", but was due " +
                             PreviousText(expected.previous) +
                             (PreviousText(told.previous) == PreviousText(expected.previous)
                                  ? " as it was committed"
                                  : ""),
                         {RevisionEvidence(told.key_value.mod_revision)});
    }
  }
  watch.told = std::max(watch.told, said.revision);
  watch.heard = said.events.back()->key_value.mod_revision;
}

void WatchResponseChecker::Check(Stream& stream, const WatchCanceled& said, const Answer& answer) {
  const auto found = stream.watches.find(said.id);
  if (said.denial.has_value() && found != stream.watches.end() &&
      MayBeDenied(found->second.asked)) {
    stream.watches.erase(found);
    return;
  }
  if (said.compacted == Revision()) {
    const auto canceling = stream.canceling.find(said.id);
    if (found == stream.watches.end() || canceling == stream.canceling.end()) {
      throw answer.Wrong("response-format", said.id, "was canceled without a request for it");
    }
    stream.canceling.erase(canceling);
    stream.watches.erase(found);
    return;
  }
  if (found == stream.watches.end() || found->second.told.Next() >= said.compacted ||
      said.compacted > answer.store.compacted()) {
    throw answer.Wrong(
        "refusal-reason", said.id,
        "was canceled as compacted at " + At(said.compacted) + ", but " +
            (found == stream.watches.end() ? "it does not exist"
             : said.compacted > answer.store.compacted()
                 ? "the history is only compacted at " + At(answer.store.compacted())
                 : "it only needs events from " + At(found->second.told.Next()) + " on"));
  }
  if (found->second.keeps_up && stream.sent_bytes < WatchLimits().unread_bytes_max) {
    throw answer.Wrong("watch-compaction", said.id,
                       "was canceled as compacted at " + At(said.compacted) +
                           ", although its client never fell behind");
  }
  found->second.is_forgotten = true;
}

void WatchResponseChecker::Check(Stream& stream, const WatchProgress& said, const Answer& answer) {
  if (said.id.has_value() && !stream.watches.contains(*said.id)) {
    throw answer.Wrong("response-format", *said.id,
                       "got a progress notification, but it does not exist");
  }
  for (auto& [id, watch] : stream.watches) {
    if (said.id.has_value() && id != *said.id) {
      continue;
    }
    if (watch.is_forgotten) {
      throw answer.Wrong("watch-events", id,
                         "got a progress notification after it was canceled as compacted");
    }
    answer.CheckProgress(id, watch, said.revision);
    watch.told = std::max(watch.told, said.revision);
    watch.heard = watch.told;
  }
}

}  // namespace lockstep::sim
