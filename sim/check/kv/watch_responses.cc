#include "sim/check/kv/watch_responses.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "sim/check/model/memory_need.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

std::string RevisionName(Revision revision) { return "revision " + std::to_string(revision.value); }

bool MatchesWatch(const ModelStore::Change& change, const CreateWatch& request) {
  return ModelStore::IsIn(change.key, request.keys) &&
         !(change.key_value.has_value() ? request.without_puts : request.without_deletes);
}

std::vector<const ModelStore::Change*> ChangesFor(const CreateWatch& request, Revision after,
                                                  Revision last, const ModelStore& store) {
  std::vector<const ModelStore::Change*> changes;
  for (const ModelStore::Change& change : store.ChangesBetween(after, last)) {
    if (MatchesWatch(change, request) && store.IsKnown(change)) {
      changes.push_back(&change);
    }
  }
  return changes;
}

// The workloads check such denials (sim/workload/scripts/auth_scripts.cc).
bool MayBeDenied(const CreateWatch& request) {
  const kv::Credentials& sender = request.credentials;
  return sender != kv::Credentials::Member() &&
         sender != kv::Credentials{kv::Credentials::Proof::kCertificate, kv::kRoot};
}

std::string PreviousText(const std::optional<kv::KeyValue>& previous) {
  return previous.has_value() ? "the previous value of " + RevisionName(previous->mod_revision)
                              : "no previous value";
}

Violation WatchViolation(Property property, NodeId node, WatchStreamId stream, WatchId watch,
                         const std::string& text, std::vector<Evidence> evidence = {}) {
  evidence.push_back(WatchEvidence(node, stream, watch));
  return Violation(property,
                   absl::StrCat("on node ", node.value, ", ", WatchName(stream, watch), " ", text),
                   std::move(evidence));
}

// Returns the expected event for `change`.
WatchEvent ExpectedWatchEvent(const ModelStore::Change& change, bool with_previous,
                              const ModelStore& store) {
  WatchEvent event;
  event.is_delete = !change.key_value.has_value();
  if (event.is_delete) {
    event.key_value.key = change.key;
    event.key_value.mod_revision = change.id.revision;
  } else {
    event.key_value = *change.key_value;
  }
  if (with_previous && event.key_value.create_revision != change.id.revision) {
    event.previous = store.Find(change.key, change.id.revision.Previous());
  }
  return event;
}

}  // namespace

struct WatchResponseChecker::Context {
  NodeId node;
  WatchStreamId stream;
  Revision compacted;
  const ModelStore& store;
  std::uint64_t memory_bytes;
  const std::map<WatchStreamId, Stream>& streams;
  bool was_fenced;

  // A node guarantees 1/32 of its memory to watches, with the sizes of the manual.
  bool HasManyWatches(const CreateWatch& added) const {
    const auto bytes_of = [](const kv::KeyRange& keys) {
      return std::max<std::uint64_t>(1024, 512 + 3 * (keys.key.size() + keys.end.size()));
    };
    std::uint64_t bytes = bytes_of(added.keys);
    for (const auto& [id, each] : streams) {
      for (const auto& [watch_id, watch] : each.watches) {
        bytes += bytes_of(watch.request.keys);
      }
    }
    return memory_bytes != 0 && bytes > memory_bytes / 32;
  }
  Violation Failure(Property property, WatchId watch, const std::string& text,
                    std::vector<Evidence> evidence = {}) const {
    return WatchViolation(property, node, stream, watch, text, std::move(evidence));
  }
  // Builds the violation for a response that belongs to no watch.
  Violation Failure(Property property, const std::string& text) const {
    return Violation(property,
                     absl::StrCat("on node ", node.value, ", ", StreamName(stream), " ", text));
  }
  void CheckRevision(Revision revision) const {
    if (revision > store.revision()) {
      throw Failure("watch-events", "got a watch response of " + RevisionName(revision) +
                                        ", but the last committed one is " +
                                        RevisionName(store.revision()));
    }
  }
  // Checks that the watch has received all events up to the revision of a progress notification.
  void CheckProgress(WatchId id, const Watch& watch, Revision revision) const {
    const auto due = ChangesFor(watch.request, watch.sent, revision, store);
    if (!due.empty()) {
      throw Failure("watch-events", id,
                    "missed " + Describe(KeyChangeOf(*due.front())) +
                        ": it got a progress notification of " + RevisionName(revision) +
                        " without that event",
                    {RevisionEvidence(due.front()->id.revision)});
    }
  }
};

void WatchResponseChecker::Requested(WatchStreamId id, const WatchRequest& request) {
  Stream& stream = streams_[id];
  if (const auto* create = std::get_if<CreateWatch>(&request)) {
    stream.creating.push_back(*create);
  } else if (const auto* cancel = std::get_if<CancelWatch>(&request)) {
    stream.canceling.insert(cancel->id);
  }
}

void WatchResponseChecker::Responded(NodeId node, const WatchResponse& response, Revision compacted,
                                     const ModelStore& store, std::uint64_t memory_bytes) {
  const auto stream = streams_.find(response.stream);
  if (stream == streams_.end()) {
    return;  // the stream has closed
  }
  const Context context{node,         response.stream, compacted,  store,
                        memory_bytes, streams_,        was_fenced_};
  std::visit(
      [&](const auto& body) {
        context.CheckRevision(body.revision);
        Check(stream->second, body, context);
      },
      response.said);
  SetClusterState(was_fenced_, has_replaced_history_);
}

void WatchResponseChecker::SetClusterState(bool was_fenced, bool has_replaced_history) {
  was_fenced_ = was_fenced;
  has_replaced_history_ = has_replaced_history;
  if (!was_fenced && !has_replaced_history) {
    return;
  }
  for (auto& [number, stream] : streams_) {
    for (auto& [id, watch] : stream.watches) {
      watch.meets_fence = watch.meets_fence || (was_fenced && !watch.request.outlasts_fence);
      watch.loses_history = watch.loses_history || has_replaced_history;
    }
  }
}

void WatchResponseChecker::CheckFenceEndsWatches(NodeId node) {
  for (auto& [number, stream] : streams_) {
    for (auto& [id, watch] : stream.watches) {
      if (watch.meets_fence && !watch.is_compacted && std::exchange(watch.must_end, true)) {
        throw Violation("standby",
                        absl::StrCat("on node ", node.value, ", ", WatchName(number, id),
                                     " stays open, but must end because its cluster is fenced"),
                        {WatchEvidence(node, number, id)});
      }
    }
  }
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
      const bool may_be_new = watch.reported.Next() == watch.request.start;
      if (watch.request.tells_progress && !watch.is_compacted && !may_be_new &&
          watch.reported.Next() < compacted &&
          ChangesFor(watch.request, watch.sent, store.revision(), store).empty()) {
        throw WatchViolation("watch-compaction", node, number, id,
                             "got no progress notification after " + RevisionName(watch.reported) +
                                 ", so it cannot resume: the history is compacted at " +
                                 RevisionName(compacted));
      }
    }
  }
}

void WatchResponseChecker::Check(Stream& stream, const WatchCreated& body, const Context& context) {
  if (stream.creating.empty() || stream.watches.contains(body.id) ||
      (stream.creating.front().id != 0 && stream.creating.front().id != body.id)) {
    throw context.Failure("response-format", body.id, "was created without a request for it");
  }
  const CreateWatch request = stream.creating.front();
  stream.creating.pop_front();
  const Revision sent = request.start == Revision() ? body.revision : request.start.Previous();
  stream.watches.emplace(
      body.id, Watch{.request = request,
                     .sent = sent,
                     .reported = sent,
                     .keeps_up = request.start == Revision(),
                     .loses_history = IsOfOldCluster(request.start, body.revision, context.store)});
}

void WatchResponseChecker::Check(Stream& stream, const WatchRefused& body, const Context& context) {
  const auto has_reason = [&](const CreateWatch& request) {
    const std::string& end = request.keys.end;
    return (body.reason == WatchRefused::Reason::kDenied &&
            (body.denial == Reason::kNotActive ? context.was_fenced && !request.outlasts_fence
                                               : MayBeDenied(request))) ||
           (body.reason == WatchRefused::Reason::kNoSuchRevision &&
            static_cast<std::int64_t>(request.start.value) < 0) ||
           (body.reason == WatchRefused::Reason::kTooMany &&
            (stream.watches.size() >= 200'000 || context.HasManyWatches(request))) ||
           (body.reason == WatchRefused::Reason::kIdTaken && stream.watches.contains(request.id)) ||
           (body.reason == WatchRefused::Reason::kEmptyRange && !end.empty() && end != kv::kNoEnd &&
            end <= request.keys.key);
  };
  const bool is_right = !stream.creating.empty() && has_reason(stream.creating.front());
  if (!is_right) {
    throw context.Failure("refusal-reason",
                          absl::StrCat("had a valid watch refused: ", Describe(body.reason)));
  }
  stream.creating.pop_front();
}

void WatchResponseChecker::Check(Stream& stream, const WatchEvents& body, const Context& context) {
  const auto found = stream.watches.find(body.id);
  if (found == stream.watches.end() || found->second.is_compacted || body.events.empty()) {
    throw context.Failure("response-format", body.id,
                          body.events.empty()
                              ? "got a response without events"
                              : "got events, but it is canceled or was never created");
  }
  Watch& watch = found->second;
  const auto changes = ChangesFor(watch.request, watch.sent, body.revision, context.store);
  for (std::size_t i = 0; i < std::max(changes.size(), body.events.size()); ++i) {
    const auto mismatch = [&](const std::optional<KeyChange>& due,
                              const std::optional<KeyChange>& got) {
      const auto [text, evidence] = Mismatch(due, got, watch.sent.Next());
      return context.Failure("watch-events", body.id, text, evidence);
    };
    if (i >= body.events.size()) {
      throw mismatch(KeyChangeOf(*changes[i]), std::nullopt);
    }
    const WatchEvent& sent = *body.events[i];
    if (i >= changes.size()) {
      throw mismatch(std::nullopt, KeyChangeOf(sent));
    }
    const WatchEvent expected =
        ExpectedWatchEvent(*changes[i], watch.request.with_previous, context.store);
    if (sent.is_delete != expected.is_delete || sent.key_value != expected.key_value) {
      throw mismatch(KeyChangeOf(expected), KeyChangeOf(sent));
    }
    const bool may_be_unknown = changes[i]->id.revision <= context.compacted;
    if (sent.previous != expected.previous && (sent.previous.has_value() || !may_be_unknown)) {
      throw context.Failure("watch-events", body.id,
                            "got " + Describe(KeyChangeOf(sent)) + " with " +
                                PreviousText(sent.previous) + ", but was due " +
                                PreviousText(expected.previous) +
                                (PreviousText(sent.previous) == PreviousText(expected.previous)
                                     ? " as it was committed"
                                     : ""),
                            {RevisionEvidence(sent.key_value.mod_revision)});
    }
  }
  watch.sent = std::max(watch.sent, body.revision);
  watch.reported = body.events.back()->key_value.mod_revision;
}

void WatchResponseChecker::Check(Stream& stream, const WatchCanceled& body,
                                 const Context& context) {
  const auto found = stream.watches.find(body.id);
  if (body.denial.has_value() && found != stream.watches.end() &&
      (body.denial == Reason::kNotActive ? found->second.meets_fence
                                         : MayBeDenied(found->second.request))) {
    stream.watches.erase(found);
    return;
  }
  if (body.compacted == Revision()) {
    const auto canceling = stream.canceling.find(body.id);
    if (found == stream.watches.end() || canceling == stream.canceling.end()) {
      throw context.Failure("response-format", body.id, "was canceled without a request for it");
    }
    stream.canceling.erase(canceling);
    stream.watches.erase(found);
    return;
  }
  if (found != stream.watches.end() &&
      (found->second.loses_history ||
       (found->second.sent.Next() < body.compacted &&
        MayExceedMemory(body.compacted.Previous(), context.store, context.memory_bytes)))) {
    found->second.is_compacted = true;
    return;
  }
  if (found == stream.watches.end() || found->second.sent.Next() >= body.compacted ||
      body.compacted > context.store.compacted()) {
    throw context.Failure(
        "refusal-reason", body.id,
        "was canceled as compacted at " + RevisionName(body.compacted) + ", but " +
            (found == stream.watches.end() ? "it does not exist"
             : body.compacted > context.store.compacted()
                 ? "the history is only compacted at " + RevisionName(context.store.compacted())
                 : "it only needs events from " + RevisionName(found->second.sent.Next()) + " on"));
  }
  if (found->second.keeps_up) {
    throw context.Failure("watch-compaction", body.id,
                          "was canceled as compacted at " + RevisionName(body.compacted) +
                              ", although its client never fell behind");
  }
  found->second.is_compacted = true;
}

void WatchResponseChecker::Check(Stream& stream, const WatchProgress& body,
                                 const Context& context) {
  if (body.id.has_value() && !stream.watches.contains(*body.id)) {
    throw context.Failure("response-format", *body.id,
                          "got a progress notification, but it does not exist");
  }
  for (auto& [id, watch] : stream.watches) {
    if (body.id.has_value() && id != *body.id) {
      continue;
    }
    if (watch.is_compacted) {
      throw context.Failure("watch-events", id,
                            "got a progress notification after it was canceled as compacted");
    }
    context.CheckProgress(id, watch, body.revision);
    watch.sent = std::max(watch.sent, body.revision);
    watch.reported = watch.sent;
  }
}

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
