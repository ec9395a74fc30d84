#include "core/replica/watches.h"

#include <algorithm>
#include <optional>
#include <span>
#include <string_view>

#include "core/kv/payload.h"
#include "core/kv/versions.h"

namespace lockstep {
namespace {

using kv::Version;
using kv::Versions;

constexpr std::uint64_t kAnswerBytes = 64;
constexpr std::size_t kWatchesOfStreamMax = 200'000;

bool IsOfInterest(const Version& change, const CreateWatch& asked) {
  return !(change.is_delete() ? asked.without_deletes : asked.without_puts);
}

bool IsIn(std::string_view key, const kv::KeyRange& keys) {
  if (keys.end.empty()) {
    return key == keys.key;
  }
  return key >= keys.key && (keys.end == kv::kNoEnd || key < keys.end);
}

const Version* PreviousOf(const Version& change, const kv::History& history, bool with_previous) {
  return with_previous ? history.Before(change) : nullptr;
}

// Null if a value is not in memory.
std::shared_ptr<const WatchEvent> EventOf(const Version& change, const kv::History& history,
                                          bool with_previous) {
  const Version* const before = PreviousOf(change, history, with_previous);
  if (!change.has_value() || (before != nullptr && !before->has_value())) {
    return nullptr;
  }
  auto event = std::make_shared<WatchEvent>();
  event->is_delete = change.is_delete();
  if (event->is_delete) {
    event->key_value.key = change.key->key();
    event->key_value.mod_revision = change.revision();
  } else {
    event->key_value = change.ToKeyValue();
  }
  if (before != nullptr) {
    event->previous = before->ToKeyValue();
  }
  return event;
}

std::uint64_t PayloadOf(const WatchEvent& event) {
  return kAnswerBytes + kv::PayloadOf(event.key_value) + kv::PayloadOf(event.previous);
}

}  // namespace

// What there is to tell one of the live ones.
struct Watches::News {
  Revision first;
  std::vector<std::shared_ptr<const WatchEvent>> events;
  std::uint64_t payload = 0;

  bool lacks_values = false;

  void Add(const Version& change, const std::shared_ptr<const WatchEvent>& event) {
    if (first == Revision()) {
      first = change.revision();
    }
    lacks_values = lacks_values || event == nullptr;
    if (!lacks_values) {
      events.push_back(event);
      payload += PayloadOf(*event);
    }
  }
};

void Watches::Say(Stream& stream, decltype(WatchAnswer::said) said, std::uint64_t payload) {
  const std::uint64_t bytes = kAnswerBytes + payload;
  stream.on_the_way += bytes;
  answers_.push_back({.stream = stream.id, .said = std::move(said), .bytes = bytes});
}

// ---- Requests

void Watches::Request(WatchStreamId id, const WatchRequest& request, const kv::Machine& machine,
                      Instant now) {
  Proceed(machine, now);  // what is said next is true of what was said before
  Stream& stream = streams_[id];
  stream.id = id;
  if (const auto* create = std::get_if<CreateWatch>(&request)) {
    Create(stream, *create, machine, now);
  } else if (const auto* cancel = std::get_if<CancelWatch>(&request)) {
    Cancel(stream, cancel->id);
  } else {
    TellProgress(stream, machine.revision());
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
    Say(stream, WatchRefused{reason, machine.revision()});
  };
  // In the order of etcd.
  if (static_cast<std::int64_t>(request.start.value) < 0) {  // as the client sent it
    return refuse(WatchRefused::Reason::kNoSuchRevision);
  }
  const kv::KeyRange& keys = request.keys;
  const kv::Authorizer authorizer = machine.Authorize(request.credentials);
  if (const std::optional<kv::CommandError> denial = authorizer.CheckRead(keys.key, keys.end)) {
    return Say(stream, WatchRefused{WatchRefused::Reason::kDenied, machine.revision(), *denial});
  }
  if (!keys.end.empty() && keys.end != kv::kNoEnd && keys.end <= keys.key) {
    return refuse(WatchRefused::Reason::kEmptyRange);
  }
  if (request.id != 0 && stream.watches.count(request.id) != 0) {
    return refuse(WatchRefused::Reason::kIdTaken);
  }
  if (stream.watches.size() >= kWatchesOfStreamMax) {
    return refuse(WatchRefused::Reason::kTooMany);
  }
  auto watch = std::make_unique<Watch>();
  watch->number = ++last_number_;
  watch->stream = &stream;
  watch->asked = request;
  // It outlives a token, for as long as its user has the permission.
  if (const std::string_view user = authorizer.sender().name; !user.empty()) {
    watch->asked.credentials = {kv::Credentials::Proof::kCertificate, std::string(user)};
  }
  watch->id = request.id;
  if (request.id == 0) {
    while (stream.watches.count(stream.next_id) != 0) {
      ++stream.next_id;
    }
    watch->id = stream.next_id++;
  }
  watch->told_at = now;
  Watch& made = *watch;
  stream.watches.emplace(made.id, &made);
  watches_.emplace(made.number, std::move(watch));
  Say(stream, WatchCreated{made.id, machine.revision()});
  if (request.tells_progress) {
    next_progress_ = std::min(next_progress_, now + progress_interval_);
  }

  const Revision next = request.start == Revision() ? machine.revision().Next() : request.start;
  made.resumes = next;
  if (next > machine.revision() && keeps_history_) {
    made.next = next;
    AddToIndex(made);
  } else {
    FallBehind(made, next);
  }
}

void Watches::Cancel(Stream& stream, WatchId id) {
  const auto found = stream.watches.find(id);
  if (found != stream.watches.end()) {
    Say(stream, WatchCanceled{id, told_, {}});
    Erase(*found->second);
  }
}

void Watches::CancelDenied(const kv::Machine& machine) {
  for (auto each = watches_.begin(); each != watches_.end();) {
    Watch& watch = *(each++)->second;
    const auto& [key, end] = watch.asked.keys;
    const auto denial = machine.Authorize(watch.asked.credentials).CheckRead(key, end);
    if (denial && watch.state != Watch::State::kForgotten) {
      Say(*watch.stream, WatchCanceled{watch.id, told_, {}, denial});
      Erase(watch);
    }
  }
}

void Watches::Erase(Watch& watch) {
  if (watch.state == Watch::State::kLive) {
    RemoveFromIndex(watch);
  }
  awaiting_values_.erase(watch.number);
  watch.stream->watches.erase(watch.id);
  watches_.erase(watch.number);
}

void Watches::TellProgress(Stream& stream, Revision revision) {
  const bool is_true =
      !stream.watches.empty() &&
      std::all_of(stream.watches.begin(), stream.watches.end(), [&](const auto& each) {
        const Watch& watch = *each.second;
        return watch.state == Watch::State::kLive && watch.next <= revision.Next();
      });
  if (is_true) {
    Say(stream, WatchProgress{std::nullopt, revision});
  }
}

void Watches::Taken(WatchStreamId id, std::uint64_t bytes) {
  const auto found = streams_.find(id);
  if (found == streams_.end()) {
    return;
  }
  Stream& stream = found->second;
  stream.on_the_way -= std::min(bytes, stream.on_the_way);
  if (stream.on_the_way < limits_.unread_bytes_max) {
    // Nobody waits for a watch that its client has left far behind.
    for (const std::uint64_t number : stream.waiting) {
      if (awaiting_values_.contains(number) &&
          watches_.at(number)->next.value + limits_.versions_at_once < told_.value) {
        awaiting_values_.erase(number);
      }
    }
    behind_.insert(behind_.end(), stream.waiting.begin(), stream.waiting.end());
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
  streams_.erase(found);
}

// ---- Telling

void Watches::AddToIndex(Watch& watch) {
  watch.state = Watch::State::kLive;
  awaiting_values_.erase(watch.number);
  const kv::KeyRange& keys = watch.asked.keys;
  if (keys.end.empty()) {
    by_key_.emplace(std::pair(keys.key, watch.number), &watch);
  } else {
    by_range_.Insert(keys, watch.number, &watch);
  }
}

void Watches::RemoveFromIndex(Watch& watch) {
  const kv::KeyRange& keys = watch.asked.keys;
  if (keys.end.empty()) {
    by_key_.erase(std::pair(keys.key, watch.number));
  } else {
    by_range_.Erase(keys, watch.number);
  }
}

// REQUIRES: it is not in the index.
void Watches::FallBehind(Watch& watch, Revision next) {
  watch.state = Watch::State::kBehind;
  watch.next = next;
  behind_.push_back(watch.number);
}

void Watches::Installed(const kv::Machine& machine) {
  if (machine.revision() <= told_) {
    return;
  }
  for (const auto& [number, watch] : watches_) {
    if (watch->state == Watch::State::kLive) {
      RemoveFromIndex(*watch);
      FallBehind(*watch, std::max(watch->next, told_.Next()));
    }
  }
  told_ = machine.revision();
}

void Watches::Proceed(const kv::Machine& machine, Instant now) {
  keeps_history_ = machine.store().history().keeps_history();
  if (machine.revision() > told_) {
    if (!by_key_.empty() || !by_range_.empty()) {
      TellLive(machine, now);
    }
    told_ = machine.revision();
  }
  if (std::exchange(auth_, machine.auth().state()) != machine.auth().state()) {
    CancelDenied(machine);
  }
  if (!behind_.empty() && keeps_history_) {
    ReadOn(machine, now);
  }
  if (!loads_.IsLoading(ValueLoads::kWatches)) {
    loads_.Release(ValueLoads::kWatches);
  }
  if (const Revision compacted = machine.store().history().compacted();
      std::exchange(compacted_, compacted) != compacted && next_progress_ != Instant::Never()) {
    next_progress_ = std::min(next_progress_, std::max(progress_not_before_, now));
  }
  if (now >= next_progress_) {
    TellOfSilence(now);
  }
}

void Watches::TellLive(const kv::Machine& machine, Instant now) {
  const kv::History& history = machine.store().history();
  std::map<std::uint64_t, News> news;  // by the watches' numbers
  for (const Version* change = history.ChangeFrom({told_.Next(), 0}); change != nullptr;
       change = Versions::Next(change)) {
    std::shared_ptr<const WatchEvent> plain;
    std::shared_ptr<const WatchEvent> with_previous;
    const auto tell = [&](const Watch* watch) {
      if (change->revision() < watch->next || !IsOfInterest(*change, watch->asked)) {
        return;
      }
      auto& event = watch->asked.with_previous ? with_previous : plain;
      if (event == nullptr) {
        event = EventOf(*change, history, watch->asked.with_previous);
      }
      news[watch->number].Add(*change, event);
    };
    const std::string_view key = change->key->key();
    if (!by_key_.empty()) {
      for (auto at = by_key_.lower_bound(std::pair(std::string(key), std::uint64_t{0}));
           at != by_key_.end() && at->first.first == key; ++at) {
        tell(at->second);
      }
    }
    by_range_.ForEach(key, tell);
  }
  for (auto& [number, found] : news) {
    Watch& watch = *watches_.at(number);
    if (found.lacks_values) {
      awaiting_values_.insert(number);
    }
    if (found.lacks_values || watch.stream->on_the_way >= limits_.unread_bytes_max) {
      RemoveFromIndex(watch);
      FallBehind(watch, found.first);
      continue;
    }
    watch.told_at = now;
    watch.resumes = found.events.back()->key_value.mod_revision.Next();
    Say(*watch.stream, WatchEvents{watch.id, machine.revision(), std::move(found.events)},
        found.payload);
  }
}

void Watches::ReadOn(const kv::Machine& machine, Instant now) {
  std::size_t looked_at = 0;
  for (std::size_t left = behind_.size();
       left > 0 && looked_at < limits_.versions_at_once && !loads_.IsLoading(ValueLoads::kWatches);
       --left) {
    const std::uint64_t number = behind_.front();
    behind_.pop_front();
    const auto found = watches_.find(number);
    if (found == watches_.end() || found->second->state != Watch::State::kBehind) {
      continue;  // canceled since
    }
    Watch& watch = *found->second;
    if (watch.stream->on_the_way >= limits_.unread_bytes_max) {
      watch.stream->waiting.push_back(number);
      continue;
    }
    const Revision next = watch.next;
    looked_at += ReadOn(watch, machine, now);
    if (watch.state == Watch::State::kBehind) {
      // One that could not even start keeps its turn: the values that are loaded are its own.
      behind_.insert(watch.next == next ? behind_.begin() : behind_.end(), number);
    }
  }
}

std::size_t Watches::ReadOn(Watch& watch, const kv::Machine& machine, Instant now) {
  const kv::History& history = machine.store().history();
  if (watch.next < history.compacted()) {
    Forget(watch, machine.revision(), history.compacted());
    return 1;
  }
  const bool with_previous = watch.asked.with_previous;
  std::vector<const Version*> changes;
  std::uint64_t payload = 0;
  std::size_t looked_at = 0;
  // The first change that is left for the next time. A revision is told as a whole.
  const Version* left = nullptr;
  Revision last;
  const auto take = [&](const Version& change) {
    const bool is_enough =
        looked_at >= limits_.versions_at_once || payload >= limits_.event_bytes_max;
    if (is_enough && change.revision() != last) {
      left = &change;
      return false;
    }
    last = change.revision();
    ++looked_at;
    if (IsIn(change.key->key(), watch.asked.keys) && IsOfInterest(change, watch.asked)) {
      changes.push_back(&change);
      payload += kAnswerBytes;
      for (const Version* each : {&change, PreviousOf(change, history, with_previous)}) {
        payload += each == nullptr ? 0 : each->key->key().size() + each->value_size();
      }
    }
    return true;
  };
  const std::optional<std::vector<const Version*>> of_key =
      watch.asked.keys.end.empty()
          ? history.ChangesOf(watch.asked.keys.key, watch.next, limits_.versions_at_once)
          : std::nullopt;
  if (of_key) {
    (void)std::all_of(of_key->begin(), of_key->end(),
                      [&take](const Version* change) { return take(*change); });
  } else if (watch.next <= machine.revision()) {
    const Version* change = history.ChangeFrom({watch.next, 0});
    while (change != nullptr && take(*change)) {
      change = Versions::Next(change);
    }
  }
  const std::optional<std::size_t> ready = CountReady(changes, with_previous, machine);
  if (!ready.has_value()) {
    Forget(watch, machine.revision(), changes.front()->revision().Next());
    return looked_at + 1;
  }
  if (*ready == 0 && !changes.empty()) {
    return looked_at + 1;
  }
  left = *ready < changes.size() ? changes[*ready] : left;
  News news;
  for (const Version* change : std::span(changes).first(*ready)) {
    news.Add(*change, EventOf(*change, history, with_previous));
  }
  watch.next = left == nullptr ? std::max(watch.next, machine.revision().Next()) : left->revision();
  if (!news.events.empty()) {
    watch.told_at = now;
    watch.resumes = news.events.back()->key_value.mod_revision.Next();
    // There may be more to tell of later revisions.
    const Revision told = std::min(watch.next.Previous(), machine.revision());
    Say(*watch.stream, WatchEvents{watch.id, told, std::move(news.events)}, news.payload);
  }
  if (watch.next > machine.revision()) {
    AddToIndex(watch);
  }
  return looked_at + 1;
}

std::optional<std::size_t> Watches::CountReady(const std::vector<const Version*>& changes,
                                               bool with_previous, const kv::Machine& machine) {
  if (machine.cache().has_all()) {
    return changes.size();
  }
  kv::ValueSet& values = loads_.Begin(ValueLoads::kWatches, machine, limits_.revision_bytes_max);
  std::size_t ready = 0;
  for (std::size_t i = 0; i < changes.size(); ++i) {
    values.Require(*changes[i]);
    if (const Version* before = PreviousOf(*changes[i], machine.store().history(), with_previous)) {
      values.Require(*before);
    }
    if (values.is_too_large()) {
      if (changes[i]->revision() == changes.front()->revision()) {
        return std::nullopt;
      }
      break;
    }
    const bool ends_revision =
        i + 1 == changes.size() || changes[i + 1]->revision() != changes[i]->revision();
    ready = ends_revision && values.is_complete() ? i + 1 : ready;
  }
  if (ready == 0 && !changes.empty()) {
    loads_.Load(ValueLoads::kWatches);
  }
  return ready;
}

void Watches::Forget(Watch& watch, Revision revision, Revision compacted) {
  watch.state = Watch::State::kForgotten;
  awaiting_values_.erase(watch.number);
  Say(*watch.stream, WatchCanceled{watch.id, revision, compacted});
}

void Watches::TellOfSilence(Instant now) {
  next_progress_ = Instant::Never();
  for (const auto& [number, watch] : watches_) {
    if (!watch->asked.tells_progress) {
      continue;
    }
    if (now >= watch->told_at + progress_interval_ || watch->resumes < compacted_) {
      if (watch->state == Watch::State::kLive && watch->next <= told_.Next()) {
        Say(*watch->stream, WatchProgress{watch->id, told_});
        watch->resumes = told_.Next();
      } else if (watch->state == Watch::State::kBehind && watch->resumes < compacted_) {
        next_progress_ = now;  // it may have caught up by the next time
      }
      watch->told_at = now;
    }
    next_progress_ = std::min(next_progress_, watch->told_at + progress_interval_);
  }
  // With many watches there would always be one whose time has come.
  progress_not_before_ = now + std::min(progress_interval_, Seconds(1));
  next_progress_ = std::max(next_progress_, progress_not_before_);
}

std::optional<Revision> Watches::AwaitedRevision() const {
  std::optional<Revision> first;
  for (const std::uint64_t number : awaiting_values_) {
    const Watch& watch = *watches_.at(number);
    if (watch.stream->on_the_way < limits_.unread_bytes_max) {
      first = std::min(first.value_or(watch.next), watch.next);
    }
  }
  return first;
}

Instant Watches::next_deadline() const {
  return behind_.empty() || !keeps_history_ || loads_.IsLoading(ValueLoads::kWatches)
             ? next_progress_
             : Instant{0};
}

}  // namespace lockstep
