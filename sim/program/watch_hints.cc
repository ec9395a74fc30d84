#include <algorithm>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "net/proto/etcd/rpc.pb.h"
#include "sim/program/hints.h"
#include "sim/trace/describe.h"
#include "sim/workload/user/user.h"

namespace lockstep::sim {
namespace {

// Calls for the same range belong together if one follows the other within these times. A watch that follows a read only
// within kResumeTime may also be another client's.
constexpr Duration kReadThenWatchTime = Milliseconds(100);
constexpr Duration kWatchThenReadTime = Milliseconds(500);
constexpr Duration kReopenTime = Seconds(1);
constexpr Duration kResumeTime = Seconds(10);

}  // namespace

std::vector<WatchHints::Range*> WatchHints::RangesIn(const kv::KeyRange& keys) {
  std::vector<Range*> ranges = {&RangeOf(keys)};
  for (auto each = ranges_.lower_bound({keys.key, ""});
       !keys.end.empty() && each != ranges_.end() && ModelStore::IsIn(each->first.first, keys);
       ++each) {
    if (&each->second != ranges.front()) {
      ranges.push_back(&each->second);
    }
  }
  return ranges;
}

const ModelStore::Change* WatchHints::FirstChange(const kv::KeyRange& keys, Revision after,
                                                  Revision last) const {
  for (const ModelStore::Change& change : store_.ChangesBetween(std::min(after, last), last)) {
    if (ModelStore::IsIn(change.key, keys)) {
      return &change;
    }
  }
  return nullptr;
}

void WatchHints::Sent(std::uint64_t call, std::uint64_t connection, const RequestInfo& request) {
  if (request.kind == RequestKind::kWatch) {
    streams_[call].connection = connection;
    streams_[call].creating.emplace_back(request, scheduler_.now());
  } else if (!request.has_session && !(request.reads.empty() && request.puts.empty())) {
    accesses_[call] = {connection, request, scheduler_.now(), store_.revision()};
    for (const RangeRead& read : request.reads) {
      RangeOf(read.keys);  // so that the reads of enclosing ranges count from now on
    }
  }
}

void WatchHints::CloseGaps(const kv::KeyRange& keys, SimTime sent, Revision revision) {
  for (Range* const range : RangesIn(keys)) {
    if (range->gap && sent <= range->gap->read_by && revision >= range->gap->last) {
      range->gap.reset();
    }
  }
}

void WatchHints::Responded(std::uint64_t call, const Access& access, const std::string& response) {
  const RequestInfo& request = access.request;
  const Revision current = RevisionOfResponse(response);
  for (const RangeRead& read : request.ReadsIn(response)) {
    const Revision revision =
        read.revision > 0 ? Revision{static_cast<std::uint64_t>(read.revision)} : current;
    if (const auto* const missed =
            read.revision > 0 ? nullptr : FirstChange(read.keys, revision, access.sent_revision)) {
      last_stale_read_ = {absl::StrCat("a serializable read of ", Describe(read.keys),
                                       " was stale: it missed the change of ", Quoted(missed->key),
                                       " at revision ", missed->id.revision.value),
                          {CallEvidence(call), RevisionEvidence(missed->id.revision)}};
    }
    CloseGaps(read.keys, access.sent, revision);
    for (Range* const covered : RangesIn(read.keys)) {
      covered->known = std::max(covered->known, revision);
    }
    Range& range = RangeOf(read.keys);
    range.last_call = call;
    range.last_kind = LastCall::kRead;
    range.writer =
        request.kind == RequestKind::kWrite ? std::optional(access.connection) : std::nullopt;
    range.last_call_ended = scheduler_.now();
  }
  if (request.method == "KV.Txn" && !ParseAs<etcdserverpb::TxnResponse>(response).succeeded()) {
    return;
  }
  for (const auto& [key, value] : request.puts) {
    if (const auto found = ranges_.find({key, ""}); found != ranges_.end()) {
      found->second.put = std::max(found->second.put, current);
    }
  }
  if (request.locks) {  // the holder knows that the key was absent, and is now its own
    Range& range = RangeOf({request.puts.front().first, ""});
    range.known = std::max(range.known, current);
  }
}

void WatchHints::Received(std::uint64_t call, const std::string& response) {
  if (const auto access = accesses_.extract(call)) {
    Responded(call, access.mapped(), response);
  }
  if (!streams_.contains(call)) {
    return;
  }
  Stream& stream = streams_[call];
  const auto watch = ParseAs<etcdserverpb::WatchResponse>(response);
  const std::string& reason = watch.cancel_reason();
  if (watch.created() && !stream.creating.empty()) {
    const auto& [request, sent] = stream.creating.front();
    if (watch.canceled()) {
      NotCreated(call, request, "was refused with " + Quoted(reason));
    } else if (!request.is_conditional) {  // a filter hides changes on purpose
      stream.watches[watch.watch_id()] = Created(call, request, sent, RevisionOfResponse(response));
    }
    stream.creating.pop_front();
  } else if (const auto found = stream.watches.find(watch.watch_id());
             found != stream.watches.end()) {
    for (const mvccpb::Event& event : watch.events()) {
      Notified(call, found->second, event.kv().key(),
               {static_cast<std::uint64_t>(event.kv().mod_revision())});
    }
    if (watch.canceled()) {
      Closed(call, found->second,
             watch.compact_revision() != 0 ? "was canceled by a compaction"
             : reason.empty()              ? ""
                                           : "was canceled with " + Quoted(reason));
      stream.watches.erase(found);
    }
  }
}

void WatchHints::Notified(std::uint64_t call, Watch& watch, const std::string& key,
                          Revision revision) {
  Range& range = *watch.range;
  if (revision <= watch.inherited && !range.repeat.has_value()) {
    range.repeat = {absl::StrCat("repeated event: a broken watch had delivered revision ",
                                 watch.inherited.value, ", but was resumed at revision ",
                                 watch.start, "; it delivered the change of ", Quoted(key),
                                 " at revision ", revision.value, " again"),
                    {CallEvidence(call), RevisionEvidence(revision)}};
  }
  range.known = std::max(range.known, revision);
  watch.received = std::max(watch.received, revision);
}

WatchHints::Watch WatchHints::Created(std::uint64_t call, const RequestInfo& request, SimTime sent,
                                      Revision current) {
  const kv::KeyRange& keys = request.ranges.front();
  Range& range = RangeOf(keys);
  const Revision before = std::min(
      store_.revision(),
      request.revision > 0 ? Revision{static_cast<std::uint64_t>(request.revision - 1)} : current);
  if (!range.endings.empty() && !range.endings.back().cause.empty()) {
    NoteUndelivered(call, keys, range.endings.back(), before);
  }
  for (Range* const covered : RangesIn(keys)) {
    if (!covered->endings.empty()) {
      covered->endings.pop_back();
    }
  }
  if (request.revision > 0 &&
      Revision{static_cast<std::uint64_t>(request.revision - 1)} > store_.revision()) {
    last_future_watch_ = {
        absl::StrCat("a watch of ", Describe(keys), " asked for revision ", request.revision,
                     " while the cluster was at revision ", store_.revision().value,
                     ", and skips all changes in between"),
        {CallEvidence(call)}};
  }
  if (range.watches++ == 0 && range.last_call != 0) {
    FindGap(call, request, sent, before);
  }
  range.known = std::max(range.known, before);
  Watch watch{.range = &range, .start = request.revision};
  if (std::multiset<Revision>& broken = range.broken_after; !broken.empty()) {
    // If several watches are broken, prefer one that this start revision resumes correctly.
    const auto later = broken.upper_bound(before);
    watch.inherited = broken.extract(later == broken.begin() ? later : std::prev(later)).value();
    watch.received = watch.inherited;
  }
  return watch;
}

void WatchHints::FindGap(std::uint64_t call, const RequestInfo& request, SimTime sent,
                         Revision before) {
  const kv::KeyRange& keys = request.ranges.front();
  Range& range = RangeOf(keys);
  const bool is_broken = range.last_kind == LastCall::kBrokenWatch;
  const bool is_read = range.last_kind == LastCall::kRead;
  const Duration pause = sent - range.last_call_ended;
  // The response to a put shows the state of its key as well as a read does.
  const bool follows_put =
      !is_broken && request.revision > 0 && before <= range.put && range.put <= before.Next();
  // An outage, and the client's backoff, may delay the resumption of a broken watch by any time.
  const bool continues = is_broken || pause <= (is_read ? kResumeTime : kReopenTime);
  if (!continues || follows_put || (range.gap && !IsAmbiguous(*range.gap))) {
    return;
  }
  const ModelStore::Change* const missed = FirstChange(keys, range.known, before);
  if (missed == nullptr) {
    return;
  }
  range.gap = {.hint = {absl::StrCat("watch gap: a watch of ", Describe(keys),
                                     " began at revision ", before.value + 1, ", but the ",
                                     is_read     ? "read"
                                     : is_broken ? "broken watch"
                                                 : "closed watch",
                                     " before it had reached only ", range.known.value,
                                     "; it missed the change of ", Quoted(missed->key),
                                     " at revision ", missed->id.revision.value),
                        {CallEvidence(range.last_call), CallEvidence(call),
                         RevisionEvidence(missed->id.revision)},
                        is_read ? pause > kReadThenWatchTime : !is_broken || pause > kResumeTime},
               .last = before,
               .read_by = scheduler_.now() + kWatchThenReadTime};
  if (is_read && range.writer.has_value()) {
    range.gap->connections = {*range.writer, streams_.at(call).connection};
  }
}

// A cache that merges a new list into its old contents keeps the keys that were deleted.
void WatchHints::NoteUndelivered(std::uint64_t call, const kv::KeyRange& keys, const Ending& loss,
                                 Revision before) {
  const ModelStore::Change* missed = nullptr;
  for (const ModelStore::Change& change :
       store_.ChangesBetween(std::min(loss.known, before), before)) {
    if (ModelStore::IsIn(change.key, keys) && (missed == nullptr || !change.key_value)) {
      missed = &change;
    }
  }
  if (missed != nullptr) {
    last_undelivered_ = {
        absl::StrCat("the watch of ", Describe(keys), " ", loss.cause,
                     ", and the next one began after the ", missed->key_value ? "put" : "deletion",
                     " of ", Quoted(missed->key), " at revision ", missed->id.revision.value,
                     ", which only a read could show"),
        {CallEvidence(loss.call), CallEvidence(call), RevisionEvidence(missed->id.revision)}};
  }
}

void WatchHints::NotCreated(std::uint64_t call, const RequestInfo& request,
                            const std::string& cause) {
  if (cause.empty() || request.is_conditional) {
    return;
  }
  // An attempt to resume a lost watch loses no further one.
  std::vector<Ending>& endings = RangeOf(request.ranges.front()).endings;
  const bool resumes = !endings.empty() && !endings.back().cause.empty();
  endings.resize(std::max<std::size_t>(endings.size(), 1));
  endings.back() = {call, streams_.at(call).connection,
                    resumes ? endings.back().known : store_.revision(), cause};
}

void WatchHints::Closed(std::uint64_t call, const Watch& watch, const std::string& cause) {
  Range& range = *watch.range;
  --range.watches;
  range.last_call = call;
  range.last_kind = cause.empty() ? LastCall::kClosedWatch : LastCall::kBrokenWatch;
  range.last_call_ended = scheduler_.now();
  range.endings.push_back({call, streams_.at(call).connection, range.known, cause});
  if (!cause.empty()) {
    range.broken_after.insert(watch.received);
  }
}

void WatchHints::Ended(std::uint64_t call, const net::CallStatus& status) {
  // The program has tried to read, and is expected to try again.
  if (const auto failed = accesses_.extract(call)) {
    for (const RangeRead& read : failed.mapped().request.reads) {
      CloseGaps(read.keys, failed.mapped().sent, store_.revision());
    }
  }
  if (const auto stream = streams_.find(call); stream != streams_.end()) {
    const bool is_closed = status.ok() || status.code == absl::StatusCode::kCancelled ||
                           status.code == absl::StatusCode::kDeadlineExceeded;
    const std::string cause = is_closed ? "" : "failed with " + Quoted(status.text);
    for (const auto& [id, watch] : stream->second.watches) {
      Closed(call, watch, cause);
    }
    for (const auto& [request, sent] : stream->second.creating) {
      NotCreated(call, request, cause);
    }
    streams_.erase(stream);
  }
}

std::optional<Hint> WatchHints::FindLostWatch(const kv::KeyRange& keys, const Range& range) const {
  const auto last = std::find_if(range.endings.rbegin(), range.endings.rend(),
                                 [](const Ending& each) { return !each.cause.empty(); });
  // A client that waits for the deletion of a key needs no watch once it has seen that.
  if (last == range.endings.rend() ||
      (keys.end.empty() && !store_.keys().contains(keys.key) &&
       FirstChange(keys, range.known, store_.revision()) == nullptr)) {
    return std::nullopt;
  }
  const Ending& loss = *last;
  Hint hint{
      absl::StrCat("lost watch: the watch of ", Describe(keys), " by ",
                   clients_.NameOf(loss.connection), " ", loss.cause, ", and was never resumed"),
      {CallEvidence(loss.call)}};
  if (const ModelStore::Change* const missed = FirstChange(keys, loss.known, store_.revision())) {
    absl::StrAppend(&hint.text, "; it missed the change of ", Quoted(missed->key), " at revision ",
                    missed->id.revision.value);
    hint.evidence.push_back(RevisionEvidence(missed->id.revision));
  }
  return hint;
}

bool WatchHints::IsAmbiguous(const Gap& gap) const {
  return gap.hint.is_ambiguous ||
         (gap.connections &&
          clients_.ClientOf(gap.connections->first) != clients_.ClientOf(gap.connections->second));
}

void WatchHints::AddTo(Findings* findings) const {
  for (const std::optional<Hint>& note :
       {last_stale_read_, last_future_watch_, last_undelivered_}) {
    if (note.has_value()) {
      findings->notes.push_back(*note);
    }
  }
  const auto add = [](const std::optional<Hint>& hint, std::vector<Hint>* to) {
    if (hint.has_value() && to->size() < kHintsMax / 2) {
      to->push_back(*hint);
    }
  };
  for (const auto& [keys, range] : ranges_) {
    if (range.gap.has_value()) {
      add(range.gap->hint,
          IsAmbiguous(*range.gap) ? &findings->hints_after_failure : &findings->hints);
    }
    add(range.repeat, &findings->hints_after_failure);
    if (findings->hints_after_failure.size() < kHintsMax / 2) {
      add(FindLostWatch({keys.first, keys.second}, range), &findings->hints_after_failure);
    }
  }
}

}  // namespace lockstep::sim
