#include "core/replica/watches.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <tuple>
#include <utility>

#include "core/kv/machine/revision_skip.h"
#include "core/kv/mvcc/change_finder.h"
#include "core/kv/mvcc/versions.h"
#include "core/replica/watch_events.h"

namespace lockstep {
namespace {

using kv::Version;
using kv::Versions;

constexpr std::size_t kWatchesOfStreamMax = 200'000;
constexpr std::uint64_t kWatchBytes = 1024;

// A watch with long keys counts as several. It and the index of watches each have a copy of them.
std::uint64_t MemoryOfWatch(const kv::KeyRange& keys, std::string_view user) {
  return std::max<std::uint64_t>(
      kWatchBytes, kWatchBytes / 2 + 3 * (keys.key.size() + keys.end.size()) + 2 * user.size());
}

// Empty if the watch was created without a user.
std::string_view UserOfWatch(const CreateWatch& watch) {
  const bool has_user = watch.credentials.proof == kv::Credentials::Proof::kCertificate;
  return has_user ? std::string_view(watch.credentials.name) : std::string_view();
}

// Returns why the watch must not exist. A fenced cluster makes no revisions, so its watches would stay silent.
std::optional<Reason> DenialOf(const CreateWatch& watch, const kv::Authorizer& authorizer,
                               const kv::Machine& machine) {
  if (machine.standby().state().mode == kv::ClusterMode::kFenced && !watch.outlasts_fence) {
    return Reason::kNotActive;
  }
  return authorizer.CheckRead(watch.keys.key, watch.keys.end);
}

}  // namespace

// The events for one response of one watch.
struct Watches::EventBatch {
  Watch* watch = nullptr;
  Revision first;
  std::vector<std::shared_ptr<const WatchEvent>> events;
  std::uint64_t payload = 0;
  bool lacks_values = false;
  std::uint64_t memory = 0;
  bool falls_behind = false;  // the watch will read these events from the history
};

// A fan-out, or the next response of an unsynced watch. It covers the revisions up to work.revision().
struct Watches::Job {
  Job(ValueLoads* loads, const kv::Machine& machine, const kv::Work::Limits& limits,
      const Slice& slice, Instant start)
      : work(loads, machine.store().history(), machine.revision(),
             {.slice = slice.left(), .load_bytes = limits.load_bytes}),
        now(start) {}

  ValueLoads::Work work;
  kv::Task<> task;
  Instant now;
  FirstChanges firsts;
  std::vector<std::unique_ptr<Watch>> erased;  // during the pauses of a fan-out
  Watch* watch = nullptr;
  Revision next;              // the first revision that is left for the watch's next response
  std::uint64_t payload = 0;  // of the events before it
  std::uint64_t memory = 0;
  MemoryHold hold;
  bool awaits_memory = false;
};

Watches::Watches(Duration progress_interval, const WatchLimits& limits,
                 const kv::Work::Limits& work_limits, ValueLoads* loads, MemoryLedger* ledger)
    : progress_interval_(progress_interval),
      limits_(limits),
      work_limits_(work_limits),
      loads_(loads),
      ledger_(*ledger),
      queue_(ledger, limits.large_bytes_max, /*large_bytes=*/0),
      synced_slice_(work_limits.slice),
      unsynced_slice_(work_limits.slice) {}

Watches::~Watches() = default;

kv::Effort Watches::RenewSlices() {
  kv::Effort effort = synced_slice_.Renew();
  return effort += unsynced_slice_.Renew();
}

void Watches::Send(Stream& stream, decltype(WatchResponse::said) body, std::uint64_t event_bytes) {
  const std::uint64_t bytes = kResponseOverheadBytes + event_bytes;
  stream.unread_bytes += bytes;
  responses_.push_back({.stream = stream.id, .said = std::move(body), .bytes = bytes});
}

// A port may reset a stream that holds a large response, and a client may then resume from the revision of its
// WatchCreated. So that revision must not arrive ahead of a backlog that is large, or of unknown size.
std::vector<WatchResponse> Watches::TakeResponses() {
  for (const Creation& creation : std::exchange(creations_, {})) {
    const auto found = watches_.find(creation.watch);
    if (found != watches_.end() && (found->second->state == Watch::State::kUnsynced ||
                                    found->second->stream->unread_bytes > limits_.large_bytes)) {
      // Revision 1 has no events.
      std::get<WatchCreated>(responses_[creation.response].said).revision =
          std::max(creation.start.Previous(), Revision{1});
    }
  }
  return std::exchange(responses_, {});
}

std::size_t Watches::stream_count() const {
  const auto is_new = [this](const auto& each) { return !streams_.contains(each.first); };
  return streams_.size() + static_cast<std::size_t>(std::ranges::count_if(held_, is_new));
}

std::uint64_t Watches::CountOf(std::string_view user) const {
  const auto found = counts_.find(user);
  return found == counts_.end() ? 0 : found->second;
}

bool Watches::has_starved_watch() const {
  return std::ranges::any_of(awaiting_memory_, [this](const auto& each) {
    const Stream& stream = *watches_.at(each.second)->stream;
    return !IsFull(stream) && queue_.BytesOf({.client = stream.id.value}) == 0;
  });
}

// ---- Requests

void Watches::Request(WatchStreamId id, const WatchRequest& request, const kv::Machine& machine,
                      Instant now) {
  Proceed(machine, now);  // pending events must precede the response
  const auto [found, is_new] = streams_.try_emplace(id);
  Stream& stream = found->second;
  if (is_new) {
    stream.id = id;
    stream.memory = MemoryHold(ledger_.meter(MemoryAccount::kEvents));
  }
  if (const auto* create = std::get_if<CreateWatch>(&request)) {
    Create(stream, *create, machine, now);
  } else if (const auto* cancel = std::get_if<CancelWatch>(&request)) {
    Cancel(stream, cancel->id);
  } else if (is_fanning_out()) {
    if (stream.progress_requests++ == 0) {
      awaiting_progress_.push_back(id);
    }
  } else {
    SendProgressIfSynced(stream, machine.revision());
  }
}

void Watches::Hold(WatchStreamId stream, const WatchRequest& request) {
  // There is no progress to report. Each creation needs a response, so the server bounds their number.
  std::vector<WatchRequest>& held = held_[stream];
  if (std::holds_alternative<CreateWatch>(request) ||
      (std::holds_alternative<CancelWatch>(request) && held.size() < 2 * kWatchesOfStreamMax)) {
    held.push_back(request);
  }
}

void Watches::Release(const kv::Machine& machine, Instant now) {
  for (const auto& [stream, requests] : held_) {
    for (const WatchRequest& request : requests) {
      Request(stream, request, machine, now);
    }
  }
  held_.clear();
}

void Watches::Create(Stream& stream, const CreateWatch& request, const kv::Machine& machine,
                     Instant now) {
  const auto refuse = [&](WatchRefused::Reason reason) {
    Send(stream, WatchRefused{reason, machine.revision()});
  };
  // The checks are in etcd's order.
  if (static_cast<std::int64_t>(request.start.value) < 0) {  // as the client sent it
    return refuse(WatchRefused::Reason::kNoSuchRevision);
  }
  const kv::KeyRange& keys = request.keys;
  const kv::Authorizer authorizer = machine.Authorize(request.credentials);
  if (const std::optional<Reason> denial = DenialOf(request, authorizer, machine)) {
    return Send(stream, WatchRefused{WatchRefused::Reason::kDenied, machine.revision(), *denial});
  }
  if (!keys.end.empty() && keys.end != kv::kNoEnd && keys.end <= keys.key) {
    return refuse(WatchRefused::Reason::kEmptyRange);
  }
  if (request.id != 0 && stream.watches.count(request.id) != 0) {
    return refuse(WatchRefused::Reason::kIdTaken);
  }
  if (const kv::UserRow* const limited = machine.auth().FindLimited(request.credentials);
      limited != nullptr &&
      CountOf(limited->name) >= ValueOf(limited->limits, kv::Limit::kWatches)) {
    return Send(stream, WatchRefused{WatchRefused::Reason::kDenied, machine.revision(),
                                     Reason::kWatchesLimit});
  }
  const std::uint64_t all_max = limits_.watches_max / (ledger_.Excess() > 0 ? 4 : 1);
  const std::uint64_t watches_max =
      request.is_for_waiter ? Budget::WatchesOfWaiters(all_max) : all_max;
  const std::string_view user = authorizer.sender().name;
  if (stream.watches.size() >= kWatchesOfStreamMax ||
      (bytes_ + MemoryOfWatch(keys, user) - 1) / kWatchBytes >= watches_max) {
    return refuse(WatchRefused::Reason::kTooMany);
  }
  bytes_ += MemoryOfWatch(keys, user);
  auto watch = std::make_unique<Watch>();
  watch->number = ++last_number_;
  watch->stream = &stream;
  watch->request = request;
  // A watch outlives its token, for as long as its user has the permission.
  if (!user.empty()) {
    watch->request.credentials = {kv::Credentials::Proof::kCertificate, std::string(user)};
    ++counts_[std::string(user)];
  }
  watch->id = request.id;
  if (request.id == 0) {
    while (stream.watches.count(stream.next_id) != 0) {
      ++stream.next_id;
    }
    watch->id = stream.next_id++;
  }
  watch->last_response_at = now;
  Watch& created = *watch;
  stream.watches.emplace(created.id, &created);
  watches_.emplace(created.number, std::move(watch));
  by_user_.insert({{UserOfWatch(created.request), created.number}, &created});
  Send(stream, WatchCreated{created.id, machine.revision(), std::string(user)});
  if (request.tells_progress) {
    next_progress_ = std::min(next_progress_, now + progress_interval_);
  }

  const Revision next = request.start == Revision() ? machine.revision().Next() : request.start;
  created.resume_revision = next;
  if (kv::IsOfAnotherHistory(next, machine.revision(), machine.store().history().compacted())) {
    created.next = next;
    return CancelCompacted(created, machine.revision(), machine.revision());
  }
  if (next > machine.revision()) {
    created.next = next;
    AddToIndex(created);
  } else {
    MarkUnsynced(created, next);
  }
  if (machine.standby().is_seeding()) {
    CancelAll(machine);
  } else if (next <= machine.revision()) {
    creations_.push_back({responses_.size() - 1, created.number, next});
    Proceed(machine, now);
  }
}

void Watches::Cancel(Stream& stream, WatchId id) {
  const auto found = stream.watches.find(id);
  if (found != stream.watches.end()) {
    Send(stream, WatchCanceled{id, synced_revision_, {}});
    Erase(*found->second);
  }
}

void Watches::BeginRecheckIfDue(const kv::Machine& machine) {
  const Access access{machine.auth().state(), machine.standby().state().mode};
  const std::optional<Access> before = std::exchange(checked_, access);
  if (before == access) {
    return;
  }
  // A snapshot may interrupt a recheck. A standby takes its auth revision from another cluster.
  if (!before || recheck_ || before->mode != access.mode ||
      before->auth.is_enabled != access.auth.is_enabled ||
      before->auth.revision > access.auth.revision) {
    recheck_ = Recheck{};
  } else if (machine.auth().last_revocation() > before->auth.revision) {
    recheck_ = Recheck{.since = before->auth.revision};
  }
}

bool Watches::CancelDenied(const kv::Machine& machine) {
  if (!recheck_) {
    return true;
  }
  const std::optional<std::uint64_t> since = recheck_->since;
  auto each = by_user_.lower_bound({recheck_->next.first, recheck_->next.second});
  while (each != by_user_.end()) {
    if (synced_slice_.left() == 0) {
      recheck_->next = each->first;
      return false;
    }
    const std::string_view name = each->first.first;
    const kv::UserRow* const user = machine.auth().FindUser(name);
    synced_slice_.Use({.items = 0, .units = 2 + (user == nullptr ? 0 : user->roles.size())});
    if (since && machine.auth().LastRevocationOf(name) <= *since) {
      each = by_user_.upper_bound({name, last_number_});
      continue;
    }
    Watch& watch = *(each++)->second;
    const auto denial =
        DenialOf(watch.request, machine.Authorize(watch.request.credentials), machine);
    if (denial && watch.state != Watch::State::kCompacted) {
      Send(*watch.stream, WatchCanceled{watch.id, synced_revision_, {}, denial});
      Erase(watch);
    }
  }
  recheck_.reset();
  return true;
}

void Watches::Erase(Watch& watch) {
  if (watch.state == Watch::State::kSynced) {
    RemoveFromIndex(watch);
  }
  if (catch_up_ != nullptr && catch_up_->watch == &watch) {
    catch_up_.reset();
  }
  awaiting_values_.erase(watch.number);
  ReleaseTicket(watch);
  bytes_ -= MemoryOfWatch(watch.request.keys, UserOfWatch(watch.request));
  watch.stream->watches.erase(watch.id);
  by_user_.erase({UserOfWatch(watch.request), watch.number});
  if (const auto count = counts_.find(UserOfWatch(watch.request));
      count != counts_.end() && --count->second == 0) {
    counts_.erase(count);
  }
  auto erased = watches_.extract(watch.number);
  if (fan_out_ != nullptr) {
    watch.state = Watch::State::kErased;
    fan_out_->erased.push_back(std::move(erased.mapped()));
  }
}

void Watches::SendProgressIfSynced(Stream& stream, Revision revision) {
  const bool all_synced =
      !stream.watches.empty() &&
      std::all_of(stream.watches.begin(), stream.watches.end(), [&](const auto& each) {
        const Watch& watch = *each.second;
        return watch.state == Watch::State::kSynced && watch.next <= revision.Next();
      });
  if (all_synced) {
    Send(stream, WatchProgress{std::nullopt, revision});
  }
}

void Watches::Taken(WatchStreamId id, std::uint64_t bytes) {
  const auto found = streams_.find(id);
  if (found == streams_.end()) {
    return;
  }
  Stream& stream = found->second;
  stream.unread_bytes -= std::min(bytes, stream.unread_bytes);
  // An event takes at most eight times its counted size.
  stream.memory.Resize(std::min(stream.memory.bytes() - std::min(stream.memory.bytes(), bytes),
                                8 * stream.unread_bytes));
  // A port resets only a stream whose large response is unread, so later responses must not keep its ticket.
  stream.ticketed_bytes -= std::min(bytes, stream.ticketed_bytes);
  if (stream.ticketed_bytes == 0 ||
      (!ledger_.has_limit() && stream.unread_bytes < limits_.unread_bytes_max)) {
    ReleaseTickets(stream);
  }
  if (!IsFull(stream)) {
    // Writes do not wait for a watch whose slow client has left it far behind.
    for (const std::uint64_t number : stream.waiting) {
      if (awaiting_values_.contains(number) &&
          watches_.at(number)->next.value + limits_.versions_at_once < synced_revision_.value) {
        awaiting_values_.erase(number);
      }
    }
    unsynced_.insert(unsynced_.end(), stream.waiting.begin(), stream.waiting.end());
    stream.waiting.clear();
  }
}

void Watches::End(WatchStreamId id) {
  held_.erase(id);
  const auto found = streams_.find(id);
  if (found == streams_.end()) {
    return;
  }
  while (!found->second.watches.empty()) {
    Erase(*found->second.watches.begin()->second);
  }
  ReleaseTickets(found->second);
  streams_.erase(found);
}

// ---- Memory

std::uint64_t Watches::AvailableMemory() const {
  const std::uint64_t used = ledger_.used(MemoryAccount::kEvents);
  const std::uint64_t cap = Budget::UnreadEvents(ledger_.Attainable(MemoryAccount::kEvents));
  return std::min(ledger_.Available(MemoryAccount::kEvents), cap - std::min(cap, used));
}

bool Watches::Reserve(Watch& watch, Job& job) {
  if (job.payload <= limits_.large_bytes && job.memory <= AvailableMemory()) {
    ReleaseTicket(watch);
    job.hold = MemoryHold(ledger_.meter(MemoryAccount::kEvents), job.memory);
    return true;
  }
  if (watch.ticket == RequestId()) {
    watch.ticket = last_ticket_ = last_ticket_.Next();
  }
  return queue_.Admit(watch.ticket, {.client = watch.stream->id.value}, job.memory);
}

void Watches::ReleaseTicket(Watch& watch) {
  awaiting_memory_.erase(watch.ticket);
  queue_.Release(std::exchange(watch.ticket, {}));
}

void Watches::ReleaseTickets(Stream& stream) {
  for (const RequestId ticket : std::exchange(stream.tickets, {})) {
    queue_.Release(ticket);
  }
  AdmitWaiting();
}

void Watches::AdmitWaiting() {
  while (queue_.has_waiting()) {
    const auto ticket = queue_.Next([this](RequestId id) { return awaiting_memory_.contains(id); });
    if (!ticket) {
      return;
    }
    unsynced_.push_back(awaiting_memory_.extract(*ticket).mapped());
  }
}

// ---- Events

void Watches::AddToIndex(Watch& watch) {
  ++synced_count_;
  watch.state = Watch::State::kSynced;
  awaiting_values_.erase(watch.number);
  const kv::KeyRange& keys = watch.request.keys;
  if (keys.end.empty()) {
    by_key_.insert({{keys.key, watch.number}, &watch});
  } else {
    by_range_.Insert(keys, watch.number, &watch);
  }
}

void Watches::RemoveFromIndex(Watch& watch) {
  --synced_count_;
  const kv::KeyRange& keys = watch.request.keys;
  if (keys.end.empty()) {
    by_key_.erase({keys.key, watch.number});
  } else {
    by_range_.Erase(keys, watch.number);
  }
}

// REQUIRES: the watch is not in the index.
void Watches::MarkUnsynced(Watch& watch, Revision next) {
  watch.state = Watch::State::kUnsynced;
  watch.next = next;
  unsynced_.push_back(watch.number);
}

void Watches::Installed(const kv::Machine& machine) {
  if (std::exchange(fan_out_, nullptr) != nullptr) {
    for (const auto& [number, watch] : watches_) {
      watch->batch = nullptr;
    }
  }
  AbortCatchUp();
  change_index_ = {};
  if (machine.is_unloaded() && recheck_) {  // it cannot go on, and must not make the node spin
    recheck_.reset();
    checked_.reset();
  }
  if (machine.revision() <= synced_revision_) {
    return;
  }
  for (const auto& [number, watch] : watches_) {
    if (watch->state == Watch::State::kSynced) {
      RemoveFromIndex(*watch);
      MarkUnsynced(*watch, std::max(watch->next, synced_revision_.Next()));
    }
  }
  synced_revision_ = machine.revision();
}

void Watches::Proceed(const kv::Machine& machine, Instant now) {
  if (machine.is_unloaded()) {
    return;
  }
  // Seeding replaces the history. A promotion skips revisions that a client may have seen at the source.
  const bool was_active = std::exchange(is_active_, machine.standby().is_active());
  if (machine.standby().is_seeding() ||
      (!was_active && is_active_ && machine.store().history().compacted() > synced_revision_)) {
    CancelAll(machine);
  }
  change_index_.Compact(machine.store().history().compacted());
  // Compaction is about to remove versions that the catch-up refers to.
  if (catch_up_ != nullptr && machine.store().history().compacted() != compacted_ &&
      machine.store().history().compacted() >= catch_up_->watch->next) {
    AbortCatchUp();
  }
  if (!FanOut(machine, now)) {
    return;
  }
  BeginRecheckIfDue(machine);
  if (!CancelDenied(machine)) {
    return;  // a watch that is no longer permitted must not catch up
  }
  AdmitWaiting();
  CatchUp(machine, now);
  if (const Revision compacted = machine.store().history().compacted();
      std::exchange(compacted_, compacted) != compacted && next_progress_ != Instant::Never()) {
    next_progress_ = std::min(next_progress_, std::max(progress_not_before_, now));
  }
  if (now >= next_progress_) {
    SendPeriodicProgress(now);
  }
}

bool Watches::FanOut(const kv::Machine& machine, Instant now) {
  if (fan_out_ != nullptr) {
    if (synced_slice_.left() > 0) {
      fan_out_->now = now;
      fan_out_->work.Resume(synced_slice_.left());
    }
  } else if (machine.revision() > synced_revision_ && (!by_key_.empty() || !by_range_.empty())) {
    fan_out_ = std::make_unique<Job>(loads_, machine, work_limits_, synced_slice_, now);
    fan_out_->task = NotifySynced(machine.store().history(), *fan_out_);
  }
  if (fan_out_ != nullptr) {
    synced_slice_.Use(fan_out_->work.TakeEffort());
    if (!fan_out_->task.is_done()) {
      return false;
    }
    std::exchange(fan_out_, nullptr)->task.Take();
  }
  synced_revision_ = std::max(synced_revision_, machine.revision());
  for (const WatchStreamId id : std::exchange(awaiting_progress_, {})) {
    const auto found = streams_.find(id);
    for (; found != streams_.end() && found->second.progress_requests > 0;
         --found->second.progress_requests) {
      SendProgressIfSynced(found->second, machine.revision());
    }
  }
  return true;
}

// Watches may be created and canceled during a pause, but none is freed before the job ends.
kv::Task<> Watches::NotifySynced(const kv::History& history, Job& job) {
  kv::Work& work = job.work;
  std::map<std::uint64_t, EventBatch> batches;  // by watch number
  std::vector<Watch*> matching;
  std::uint64_t pointer_bytes = 0;  // all watches share the events, but each has its own list
  // Each stream encodes its own copy.
  std::uint64_t available = AvailableMemory();
  for (const Version* change = history.ChangeFrom({synced_revision_.Next(), 0});
       change != nullptr && change->revision() <= work.revision();
       change = Versions::Next(change)) {
    co_await work.Pause();
    work.CountItem();
    job.firsts.Record(*change);
    matching.clear();
    const auto add = [&](Watch* watch) {
      if (change->revision() >= watch->next && PassesEventFilter(*change, watch->request)) {
        matching.push_back(watch);
      }
    };
    const std::string_view key = change->key->key();
    for (auto at = by_key_.lower_bound({key, 0}); at != by_key_.end() && at->first.first == key;
         ++at) {
      add(at->second);
    }
    by_range_.ForEach(key, add);

    std::shared_ptr<const WatchEvent> plain;
    std::shared_ptr<const WatchEvent> with_previous;
    for (Watch* const watch : matching) {
      co_await work.Pause();
      work.CountItem();
      if (watch->state == Watch::State::kErased) {
        continue;
      }
      if (watch->batch == nullptr) {
        watch->batch = &batches.emplace(watch->number, EventBatch{watch, change->revision(), {}})
                            .first->second;
      }
      EventBatch& batch = *watch->batch;
      const bool wants_previous = watch->request.with_previous;
      const Version* const before = PreviousOf(job.firsts.Of(*change), history, wants_previous);
      const std::uint64_t memory = EventMemoryOf(*change, before, watch->request);
      batch.lacks_values =
          batch.lacks_values || MissingBytesOf(*change, before) > 0 || memory > available ||
          (batch.payload > limits_.large_bytes && CompressedBytesOf(*change, before) > 0);
      batch.falls_behind =
          batch.falls_behind || batch.lacks_values ||
          (batch.payload > limits_.large_bytes && pointer_bytes > limits_.large_bytes_max) ||
          IsFull(*watch->stream);
      if (!batch.falls_behind) {
        auto& event = wants_previous ? with_previous : plain;
        if (event == nullptr) {
          event = EventOf(*change, before, work);
        }
        batch.events.push_back(event);
        pointer_bytes += sizeof(event);
        available -= memory;
        batch.memory += memory;
        batch.payload += EventBytesOf(*change, before);
      }
    }
  }
  for (; !batches.empty(); batches.erase(batches.begin())) {
    co_await work.Pause();
    work.CountItem();
    if (EventBatch& batch = batches.begin()->second; batch.watch->state != Watch::State::kErased) {
      batch.watch->batch = nullptr;
      SendEvents(*batch.watch, batch, job);
    }
  }
  co_return {};
}

void Watches::SendEvents(Watch& watch, EventBatch& batch, const Job& job) {
  if (batch.lacks_values) {
    awaiting_values_.insert(watch.number);
  }
  if (batch.falls_behind || IsFull(*watch.stream)) {
    RemoveFromIndex(watch);
    MarkUnsynced(watch, batch.first);
    return;
  }
  watch.last_response_at = job.now;
  watch.next = job.work.revision().Next();  // a snapshot may cancel the rest of the fan-out
  watch.resume_revision = batch.events.back()->key_value.mod_revision.Next();
  watch.stream->memory.Resize(watch.stream->memory.bytes() + batch.memory);
  Send(*watch.stream, WatchEvents{watch.id, job.work.revision(), std::move(batch.events)},
       batch.payload);
}

void Watches::CatchUp(const kv::Machine& machine, Instant now) {
  for (std::size_t left = unsynced_.size() + 1; unsynced_slice_.left() > 0;) {
    if (catch_up_ != nullptr) {
      if (catch_up_->work.is_loading()) {
        return;
      }
      catch_up_->now = now;
      catch_up_->work.Resume(unsynced_slice_.left());
    } else if (Watch* const watch = left-- > 0 ? NextUnsynced() : nullptr) {
      catch_up_ = std::make_unique<Job>(loads_, machine, work_limits_, unsynced_slice_, now);
      catch_up_->watch = watch;
      catch_up_->task = CatchUp(*watch, machine, *catch_up_);
    } else {
      return;
    }
    unsynced_slice_.Use(catch_up_->work.TakeEffort());
    if (!catch_up_->task.is_done()) {
      catch_up_->work.RequestValues();
      return;
    }
    catch_up_->task.Take();
    if (catch_up_->awaits_memory) {
      // Other clients block this watch, and must not block writes through it.
      awaiting_values_.erase(catch_up_->watch->number);
      awaiting_memory_.emplace(catch_up_->watch->ticket, catch_up_->watch->number);
    } else if (catch_up_->watch->state == Watch::State::kUnsynced) {
      unsynced_.push_back(catch_up_->watch->number);
    }
    catch_up_.reset();
  }
}

Watches::Watch* Watches::NextUnsynced() {
  while (!unsynced_.empty()) {
    const std::uint64_t number = unsynced_.front();
    unsynced_.pop_front();
    const auto found = watches_.find(number);
    if (found == watches_.end() || found->second->state != Watch::State::kUnsynced) {
      continue;  // canceled since
    }
    Watch& watch = *found->second;
    if (!IsFull(*watch.stream)) {
      return &watch;
    }
    ReleaseTicket(watch);
    watch.stream->waiting.push_back(number);
  }
  return nullptr;
}

void Watches::AbortCatchUp() {
  if (catch_up_ != nullptr) {
    unsynced_.push_front(catch_up_->watch->number);
    catch_up_.reset();
  }
}

kv::Task<> Watches::Collect(const Watch& watch, const kv::History& history, Job& job,
                            std::vector<const Version*>* changes) {
  kv::ChangeFinder finder(history, watch.request.keys, watch.next, limits_.versions_at_once,
                          &change_index_, &job.work);
  job.next = std::max(watch.next, job.work.revision().Next());
  const std::uint64_t attainable = queue_.Attainable({});
  const std::uint64_t payload_max =
      ledger_.IsBorrowing(MemoryAccount::kEvents) ? ScarceBytesMax() : limits_.event_bytes_max;
  std::pair<std::uint64_t, std::uint64_t> earlier_bytes;  // payload and memory
  std::size_t earlier_changes = 0;                        // in revisions before `last`
  std::uint64_t missing = 0;                              // bytes to load for revision `last`
  for (Revision last; !finder.is_done();) {
    const bool is_full = finder.is_exhausted() || job.payload >= payload_max;
    if (is_full && finder.revision() != last) {
      job.next = finder.revision();
      break;
    }
    co_await job.work.Pause();
    if (std::exchange(last, finder.revision()) != finder.revision()) {
      earlier_changes = changes->size();
      earlier_bytes = {job.payload, job.memory};
      missing = 0;
    }
    const Version* const change = finder.Step();
    if (change != nullptr) {
      job.firsts.Record(*change);
    }
    if (change != nullptr && PassesEventFilter(*change, watch.request)) {
      const Version* const before =
          PreviousOf(job.firsts.Of(*change), history, watch.request.with_previous);
      changes->push_back(change);
      job.payload += EventBytesOf(*change, before);
      job.memory += EventMemoryOf(*change, before, watch.request);
      missing += MissingBytesOf(*change, before) + CompressedBytesOf(*change, before);
    }
    // Earlier revisions do not wait for the memory of a large one.
    const bool would_wait = earlier_changes > 0 && job.payload > limits_.large_bytes &&
                            watch.ticket == RequestId() &&
                            !queue_.WouldAdmit({.client = watch.stream->id.value}, job.memory);
    if (missing > limits_.revision_bytes_max || job.memory > attainable || would_wait) {
      std::tie(job.payload, job.memory) = earlier_bytes;
      changes->resize(earlier_changes);
      job.next = last;
      break;
    }
  }
  co_return {};
}

kv::Task<> Watches::CatchUp(Watch& watch, const kv::Machine& machine, Job& job) {
  const kv::History& history = machine.store().history();
  kv::Work& work = job.work;
  work.CountItem();
  if (watch.next < history.compacted()) {
    CancelCompacted(watch, machine.revision(), history.compacted());
    co_return {};
  }
  std::vector<const Version*> changes;
  co_await Collect(watch, history, job, &changes);
  if (job.next == watch.next && job.next <= work.revision()) {
    CancelCompacted(watch, machine.revision(),
                    job.next.Next());  // too many values to load
    co_return {};
  }
  job.awaits_memory = !Reserve(watch, job);
  if (job.awaits_memory) {
    co_return {};
  }
  EventBatch batch;
  batch.events.reserve(changes.size());
  for (const Version* change : changes) {
    co_await work.Pause();
    work.CountItem();
    const Version* const before =
        PreviousOf(job.firsts.Of(*change), history, watch.request.with_previous);
    batch.events.push_back(EventOf(*change, before, work));
    batch.payload += EventBytesOf(*change, before);
  }
  co_await work.Load();
  if (watch.stream->unread_bytes >= limits_.unread_bytes_max) {
    co_return {};  // other watches of the stream have filled it meanwhile
  }
  watch.next = job.next;
  if (!batch.events.empty()) {
    watch.last_response_at = job.now;
    watch.resume_revision = batch.events.back()->key_value.mod_revision.Next();
    // Later revisions may have more events.
    const Revision sent_up_to = std::min(watch.next.Previous(), machine.revision());
    watch.stream->memory.Resize(watch.stream->memory.bytes() + job.hold.bytes());
    Send(*watch.stream, WatchEvents{watch.id, sent_up_to, std::move(batch.events)}, batch.payload);
    if (watch.ticket != RequestId()) {
      responses_.back().is_large = true;
      watch.stream->ticketed_bytes = watch.stream->unread_bytes;
      watch.stream->tickets.push_back(std::exchange(watch.ticket, {}));
    }
  }
  if (watch.next > machine.revision()) {
    AddToIndex(watch);
  }
  co_return {};
}

void Watches::CancelCompacted(Watch& watch, Revision revision, Revision compacted) {
  watch.state = Watch::State::kCompacted;
  ReleaseTicket(watch);
  awaiting_values_.erase(watch.number);
  Send(*watch.stream, WatchCanceled{watch.id, revision, compacted});
}

void Watches::CancelAll(const kv::Machine& machine) {
  Installed(machine);
  for (const auto& [number, watch] : watches_) {
    if (watch->state == Watch::State::kSynced) {
      RemoveFromIndex(*watch);
    }
    if (watch->state != Watch::State::kCompacted) {
      CancelCompacted(*watch, machine.revision(), std::max(machine.revision(), watch->next.Next()));
    }
  }
}

void Watches::SendPeriodicProgress(Instant now) {
  next_progress_ = Instant::Never();
  for (const auto& [number, watch] : watches_) {
    if (!watch->request.tells_progress) {
      continue;
    }
    if (now >= watch->last_response_at + progress_interval_ ||
        watch->resume_revision < compacted_) {
      if (watch->state == Watch::State::kSynced && watch->next <= synced_revision_.Next()) {
        Send(*watch->stream, WatchProgress{watch->id, synced_revision_});
        watch->resume_revision = synced_revision_.Next();
      } else if (watch->state == Watch::State::kUnsynced && watch->resume_revision < compacted_) {
        next_progress_ = now;  // it may have caught up by the next time
      }
      watch->last_response_at = now;
    }
    next_progress_ = std::min(next_progress_, watch->last_response_at + progress_interval_);
  }
  // Limit the rate of scans: with many watches, one would always be due.
  progress_not_before_ = now + std::min(progress_interval_, Seconds(1));
  next_progress_ = std::max(next_progress_, progress_not_before_);
}

std::optional<Revision> Watches::AwaitedRevision() const {
  std::optional<Revision> first;
  for (const std::uint64_t number : awaiting_values_) {
    const Watch& watch = *watches_.at(number);
    // Other streams may have released memory since this one was full. Its watches still wait for its client.
    if (!IsFull(*watch.stream) && watch.stream->waiting.empty()) {
      first = std::min(first.value_or(watch.next), watch.next);
    }
  }
  return first;
}

Instant Watches::next_deadline() const {
  const bool can_catch_up =
      catch_up_ == nullptr ? !unsynced_.empty() : !catch_up_->work.is_loading();
  return is_fanning_out() || can_catch_up ? Instant{0} : next_progress_;
}

}  // namespace lockstep
