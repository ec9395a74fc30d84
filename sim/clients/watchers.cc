#include "sim/clients/watchers.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "sim/base/violation.h"
#include "sim/oracles/watch_answers.h"
#include "sim/oracles/watch_events.h"
#include "sim/story/watch_trace.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

// One key, some, or all of a workload.
kv::KeyRange DrawKeys(const PlannedOperation& operation, Random& random) {
  const std::string key =
      (random.Chance(1, 2) ? "s" : "k") + std::to_string(operation.keys.front());
  switch (random.Below(5)) {
    case 0:
      return {key};
    case 1:
      return {"k", "l"};
    case 2:
      return {"s" + std::to_string(operation.keys.front()), "t"};
    default:
      return {"s", std::string(kv::kNoEnd)};
  }
}

// The first change from revision `next` to `last` that the watch is due; null if there is none.
const PlainStore::Change* FirstDue(const CreateWatch& asked, Revision next, Revision last,
                                   const PlainStore& store) {
  const auto changes = store.ChangesBetween(std::min(next.Previous(), last), last);
  const auto due =
      std::find_if(changes.begin(), changes.end(), [&](const PlainStore::Change& each) {
        return IsOfInterest(each, asked) && store.IsKnown(each);
      });
  return due == changes.end() ? nullptr : &*due;
}

}  // namespace

Watchers::Watchers(const Plan& plan, Random random, Scheduler& scheduler, Network& network,
                   Nodes& nodes, Trace& trace, ProbeCounts& probes, story::Teller& story,
                   const LivenessPhase& liveness)
    : plan_(plan),
      random_(random),
      scheduler_(scheduler),
      network_(network),
      nodes_(nodes),
      trace_(trace),
      probes_(probes),
      story_(story),
      liveness_(liveness) {}

void Watchers::Begin(const PlannedOperation& operation) {
  const std::size_t number = watchers_.size();
  Watcher& watcher = watchers_.emplace_back();
  watcher.client = operation.client;
  watcher.random = random_.Child(number);
  Random& random = watcher.random;
  watcher.is_slow = random.Chance(1, 3);
  // So many that those who are slow are told no more for a while.
  const std::uint64_t watches = random.Chance(1, 4) ? 20 : 1 + random.Below(3);
  for (std::uint64_t i = 0; i < watches; ++i) {
    Watch& watch = watcher.watches.emplace_back();
    CreateWatch& asked = watch.asked;
    asked.id = random.Chance(1, 3) ? static_cast<WatchId>(100 + i) : 0;
    asked.keys = DrawKeys(operation, random);
    asked.without_puts = random.Chance(1, 10);
    asked.without_deletes = random.Chance(1, 10);
    asked.with_previous = random.Chance(1, 2);
    asked.tells_progress = random.Chance(1, 2);
    switch (random.Below(4)) {
      case 0:
        watch.next = {1 + random.Below(latest_.value + 1)};
        break;
      case 1:
        watch.next = {latest_.value + random.Below(30) + 1};
        break;
      default:
        break;
    }
  }
  Connect(watcher);
  scheduler_.After(Microseconds(plan_.settings.election_timeout_us), EventKind::kWatcherTimer, 0, 0,
                   number);
}

// ---- Connections

void Watchers::Connect(Watcher& watcher) {
  if (!watcher.is_broken) {
    Send(watcher, End{});
  }
  if (watcher.is_broken && watcher.node != NodeId()) {
    abandoned_.emplace(watcher.stream, watcher.node);
  }
  by_stream_.erase(watcher.stream);
  last_stream_ = last_stream_.Next();
  watcher.stream = last_stream_;
  by_stream_[watcher.stream] = static_cast<std::size_t>(&watcher - watchers_.data());
  watcher.node = liveness_.DrawTarget(watcher.random);
  watcher.life.reset();
  watcher.is_broken = false;
  watcher.creating.clear();
  watcher.untaken = 0;
  if (story_.on()) {
    story_.Tell(story::WatchOpened(watcher.client, watcher.node, watcher.stream));
  }
  for (std::size_t i = 0; i < watcher.watches.size(); ++i) {
    if (watcher.watches[i].next != Revision()) {
      probes_.Count(Probe::kWatchResumed);
    }
    Create(watcher, i);
  }
}

void Watchers::Retarget() {
  for (Watcher& watcher : watchers_) {
    if (IsLost(watcher) || !liveness_.IsTarget(watcher.node)) {
      Connect(watcher);
    }
  }
  CloseAbandonedStreams();
}

// Two of them can use up the budget for large responses (docs/reference/memory.md). Keepalive closes them after the
// faults where the plan has made that budget tiny. Otherwise they must delay no other client.
void Watchers::CloseAbandonedStreams() {
  for (const auto& [stream, id] : std::exchange(abandoned_, {})) {
    SimNode& node = *nodes_[id.value - 1];
    if (node.config().watch_limits.large_bytes < WatchLimits().large_bytes &&
        !node.crash_is_due() && !node.is_another()) {
      node.EndWatch(stream);
    }
  }
}

void Watchers::Create(Watcher& watcher, std::size_t position) {
  Watch& watch = watcher.watches[position];
  watch.id.reset();
  watcher.creating.push_back(position);
  CreateWatch request = watch.asked;
  request.start = watch.next;
  request.credentials = PrivilegedIn(plan_.settings);
  Send(watcher, WatchRequest(request));
}

void Watchers::Send(Watcher& watcher, decltype(InTransit::what) what) {
  const auto number = static_cast<std::size_t>(&watcher - watchers_.data());
  Transmit(watcher, {number, watcher.stream, watcher.node, std::move(what)},
           EventKind::kWatchRequest, watcher.sent_until);
}

// A connection keeps the order, and ends if something does not arrive.
void Watchers::Transmit(Watcher& watcher, InTransit in_transit, EventKind kind, SimTime& until) {
  if (watcher.is_broken) {
    return;
  }
  const std::optional<Duration> transit = network_.ClientTransit(watcher.client);
  if (!transit.has_value()) {
    watcher.is_broken = true;
    return;
  }
  until = std::max(until, scheduler_.now() + *transit);
  in_transit_.emplace(++last_in_transit_, std::move(in_transit));
  scheduler_.At(until, kind, 0, 0, last_in_transit_);
}

void Watchers::Handle(const Event& event) {
  if (event.kind == EventKind::kWatcherTimer) {
    Watcher& watcher = watchers_[event.payload];
    Turn(watcher);
    const std::int64_t timeout = plan_.settings.election_timeout_us;
    if (patient_) {
      CloseAbandonedStreams();
    }
    scheduler_.After(Microseconds(1 + watcher.random.Between(timeout / 4, timeout)),
                     EventKind::kWatcherTimer, 0, 0, event.payload);
    return;
  }
  const auto found = in_transit_.find(event.payload);
  const InTransit arrived = std::move(found->second);
  in_transit_.erase(found);
  if (event.kind == EventKind::kWatchRequest) {
    ArriveAtNode(arrived);
  } else {
    ArriveAtClient(arrived);
  }
}

void Watchers::ArriveAtNode(const InTransit& arrived) {
  SimNode& node = *nodes_[arrived.node.value - 1];
  Watcher& watcher = watchers_[arrived.watcher];
  const bool is_current = watcher.stream == arrived.stream;
  const bool listens = node.running() && !node.is_another();
  if (is_current && listens && !watcher.life.has_value()) {
    watcher.life = node.life();
  }
  if (!listens || (is_current && watcher.life != node.life())) {
    watcher.is_broken = watcher.is_broken || is_current;
    return;
  }
  if (const auto* request = std::get_if<WatchRequest>(&arrived.what)) {
    if (is_current) {
      node.Watch(arrived.stream, *request);
    }
  } else if (const auto* taken = std::get_if<Taken>(&arrived.what)) {
    node.WatchTaken(arrived.stream, taken->bytes);
  } else {
    node.EndWatch(arrived.stream);
  }
}

void Watchers::Answer(NodeId node, WatchAnswer answer) {
  const auto found = by_stream_.find(answer.stream);
  if (found == by_stream_.end()) {
    return;  // its client has gone elsewhere
  }
  Watcher& watcher = watchers_[found->second];
  const WatchStreamId stream = answer.stream;
  trace_.Add(stream.value << 8 | answer.said.index());
  Transmit(watcher, {found->second, stream, node, std::move(answer)}, EventKind::kWatchAnswer,
           watcher.told_until);
}

void Watchers::ArriveAtClient(const InTransit& arrived) {
  Watcher& watcher = watchers_[arrived.watcher];
  if (watcher.stream != arrived.stream) {
    return;
  }
  const auto& answer = std::get<WatchAnswer>(arrived.what);
  if (story_.on()) {
    story_.Tell(story::WatchReceived(watcher.client, watcher.node, answer));
  }
  // A node draws its limits at each start, none above the default. A response may outlive the process that sent it.
  const SimNode& node = *nodes_[watcher.node.value - 1];
  const WatchLimits limits =
      watcher.life == node.life() ? node.config().watch_limits : WatchLimits();
  if (std::holds_alternative<WatchEvents>(answer.said) &&
      watcher.untaken >= limits.unread_bytes_max) {
    throw Violation("resource bounds", "node " + std::to_string(watcher.node.value) +
                                           " sends events to a watcher that has not read " +
                                           std::to_string(watcher.untaken) + " bytes");
  }
  std::visit(
      [&](const auto& said) {
        latest_ = std::max(latest_, said.revision);
        Hear(watcher, said);
      },
      answer.said);
  watcher.untaken += answer.bytes;
  if (!watcher.is_slow || patient_) {
    Send(watcher, Taken{std::exchange(watcher.untaken, 0)});
  }
}

bool Watchers::IsLost(const Watcher& watcher) const {
  const SimNode& node = *nodes_[watcher.node.value - 1];
  return watcher.is_broken || !node.running() ||
         (watcher.life.has_value() && *watcher.life != node.life());
}

// Now and then a client looks after its connection, and does something that it need not do.
void Watchers::Turn(Watcher& watcher) {
  Random& random = watcher.random;
  // Some nodes will never hear anything more, and nobody can tell.
  if (IsLost(watcher) || random.Chance(1, patient_ ? 6 : 40)) {
    return Connect(watcher);
  }
  if (watcher.untaken > 0 && (patient_ || random.Chance(1, 20))) {
    Send(watcher, Taken{std::exchange(watcher.untaken, 0)});
  }
  if (random.Chance(1, 6)) {
    Send(watcher, WatchRequest(AskWatchProgress{}));
  }
  if (random.Chance(1, 15)) {
    const std::size_t position = random.Below(watcher.watches.size());
    if (const std::optional<WatchId> id = watcher.watches[position].id) {
      Send(watcher, WatchRequest(CancelWatch{*id}));
      Create(watcher, position);
    }
  }
}

// ---- What a client makes of what it is told

Watchers::Watch* Watchers::Find(Watcher& watcher, WatchId id) {
  const auto found = std::find_if(watcher.watches.begin(), watcher.watches.end(),
                                  [id](const Watch& each) { return each.id == id; });
  return found == watcher.watches.end() ? nullptr : &*found;
}

void Watchers::Hear(Watcher& watcher, const WatchCreated& said) {
  Watch& watch = watcher.watches[watcher.creating.front()];
  watcher.creating.pop_front();
  watch.id = said.id;
  if (watch.next == Revision()) {
    watch.next = said.revision.Next();
  }
}

void Watchers::Hear(Watcher& watcher, const WatchRefused& said) {
  throw Violation("valid requests are accepted",
                  absl::StrCat("node ", watcher.node.value, " refused a valid watch of client ",
                               watcher.client, ": ", Describe(said.reason)));
}

void Watchers::Hear(Watcher& watcher, const WatchEvents& said) {
  if (Watch* const watch = Find(watcher, said.id)) {
    if (const WatchEvent& first = *said.events.front();
        first.key_value.mod_revision < watch->next) {
      WatchMismatch mismatch = Mismatch(std::nullopt, KeyChangeOf(first), watch->next);
      mismatch.evidence.push_back(WatchEvidence(watcher.node, watcher.stream, said.id));
      throw Violation("watches tell of changes once, in order",
                      absl::StrCat("at client ", watcher.client, ", ",
                                   WatchName(watcher.stream, said.id), " ", mismatch.text),
                      mismatch.evidence);
    }
    watch->next = said.revision.Next();
    probes_.Count(Probe::kWatchTold);
    if (said.events.size() >= 100) {
      probes_.Count(Probe::kWatchToldOfMuch);
    }
  }
}

// It begins anew with what is left of the history.
void Watchers::Hear(Watcher& watcher, const WatchCanceled& said) {
  Watch* const watch = Find(watcher, said.id);
  if (watch == nullptr || said.compacted == Revision()) {
    return;
  }
  probes_.Count(Probe::kWatchOfCompacted);
  watch->next = said.compacted;
  Send(watcher, WatchRequest(CancelWatch{said.id}));
  Create(watcher, static_cast<std::size_t>(watch - watcher.watches.data()));
}

void Watchers::Hear(Watcher& watcher, const WatchProgress& said) {
  probes_.Count(said.id.has_value() ? Probe::kWatchTellsProgress : Probe::kWatchProgressAsked);
  for (Watch& watch : watcher.watches) {
    if (watch.id.has_value() && (!said.id.has_value() || watch.id == said.id)) {
      watch.next = std::max(watch.next, said.revision.Next());
    }
  }
}

// ---- The end

std::string Watchers::DescribeWaiting(const PlainStore& store, Revision revision) const {
  if (!store.keeps_history()) {
    return "";  // nobody who watches is told anything yet
  }
  for (const Watcher& watcher : watchers_) {
    for (const Watch& watch : watcher.watches) {
      const bool is_created = watch.next != Revision();
      const PlainStore::Change* const due =
          is_created ? FirstDue(watch.asked, watch.next, revision, store) : nullptr;
      if (!is_created || due != nullptr) {
        return absl::StrCat("a watch of client ", watcher.client, " on node ", watcher.node.value,
                            " waits for ",
                            is_created ? Describe(KeyChangeOf(*due)) : "its creation", "\n");
      }
    }
  }
  return "";
}

}  // namespace lockstep::sim
