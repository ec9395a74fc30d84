#include <algorithm>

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
    range.is_broken = false;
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
  if (watch.created() && !stream.creating.empty()) {
    // A filter hides changes on purpose.
    if (const auto& [request, sent] = stream.creating.front();
        !watch.canceled() && !request.is_conditional) {
      stream.watches[watch.watch_id()] =
          &Created(call, request, sent, RevisionOfResponse(response));
    }
    stream.creating.pop_front();
  } else if (const auto found = stream.watches.find(watch.watch_id());
             found != stream.watches.end()) {
    Range& range = *found->second;
    for (const mvccpb::Event& event : watch.events()) {
      range.known =
          std::max(range.known, Revision{static_cast<std::uint64_t>(event.kv().mod_revision())});
    }
    if (watch.canceled()) {
      Closed(call, range, watch.compact_revision() != 0 ? "was canceled by a compaction" : "");
      stream.watches.erase(found);
    }
  }
}

WatchHints::Range& WatchHints::Created(std::uint64_t call, const RequestInfo& request, SimTime sent,
                                       Revision current) {
  const kv::KeyRange& keys = request.ranges.front();
  Range& range = RangeOf(keys);
  const Revision before = std::min(
      store_.revision(),
      request.revision > 0 ? Revision{static_cast<std::uint64_t>(request.revision - 1)} : current);
  const bool continues =
      range.watches++ == 0 && range.last_call != 0 && sent <= range.last_call_ended + kResumeTime;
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
  // The response to a put shows the state of its key as well as a read does.
  const bool follows_put =
      !range.is_broken && request.revision > 0 && before <= range.put && range.put <= before.Next();
  if (continues && !follows_put && (!range.gap || IsAmbiguous(*range.gap))) {
    if (const ModelStore::Change* const missed = FirstChange(keys, range.known, before)) {
      range.gap = {.hint = {absl::StrCat("watch gap: a watch of ", Describe(keys),
                                         " began at revision ", before.value + 1, ", but the ",
                                         range.is_broken ? "broken watch" : "read",
                                         " before it had reached only ", range.known.value,
                                         "; it missed the change of ", Quoted(missed->key),
                                         " at revision ", missed->id.revision.value),
                            {CallEvidence(range.last_call), CallEvidence(call),
                             RevisionEvidence(missed->id.revision)},
                            !range.is_broken && sent > range.last_call_ended + kReadThenWatchTime},
                   .last = before,
                   .read_by = scheduler_.now() + kWatchThenReadTime};
      if (!range.is_broken && range.writer.has_value()) {
        range.gap->connections = {*range.writer, streams_.at(call).connection};
      }
    }
  }
  range.known = std::max(range.known, before);
  return range;
}

void WatchHints::Closed(std::uint64_t call, Range& range, const std::string& cause) {
  range.last_call_ended = scheduler_.now();
  --range.watches;
  range.is_broken = !cause.empty();
  range.last_call = range.is_broken ? call : 0;
  range.endings.push_back({call, streams_.at(call).connection, range.known, cause});
}

void WatchHints::Ended(std::uint64_t call, const net::CallStatus& status) {
  // The program has tried to read, and is expected to try again.
  if (const auto failed = accesses_.extract(call)) {
    for (const RangeRead& read : failed.mapped().request.reads) {
      CloseGaps(read.keys, failed.mapped().sent, store_.revision());
    }
  }
  if (const auto stream = streams_.find(call); stream != streams_.end()) {
    const std::string cause =
        status.code == absl::StatusCode::kUnavailable ? "failed with " + Quoted(status.text) : "";
    for (const auto& [id, range] : stream->second.watches) {
      Closed(call, *range, cause);
    }
    for (const auto& [request, sent] : stream->second.creating) {
      std::vector<Ending>& endings = RangeOf(request.ranges.front()).endings;
      // An attempt to resume a lost watch loses no further one.
      if (!cause.empty() && !request.is_conditional &&
          (endings.empty() || endings.back().cause.empty())) {
        endings.resize(std::max<std::size_t>(endings.size(), 1));
        endings.back() = {call, stream->second.connection, store_.revision(), cause};
      }
    }
    streams_.erase(stream);
  }
}

std::optional<Hint> WatchHints::FindLostWatch(const kv::KeyRange& keys, const Range& range) const {
  const auto last = std::find_if(range.endings.rbegin(), range.endings.rend(),
                                 [](const Ending& each) { return !each.cause.empty(); });
  // A client that waits for the deletion of a key needs no watch after it.
  if (last == range.endings.rend() || (keys.end.empty() && !store_.keys().contains(keys.key))) {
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
  for (const std::optional<Hint>& note : {last_stale_read_, last_future_watch_}) {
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
    if (findings->hints_after_failure.size() < kHintsMax / 2) {
      add(FindLostWatch({keys.first, keys.second}, range), &findings->hints_after_failure);
    }
  }
}

}  // namespace lockstep::sim
