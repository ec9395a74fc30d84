#include "sim/machine/network.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/kv/codec.h"
#include "net/codec.h"
#include "sim/machine/transport_codec.h"

namespace lockstep::sim {
namespace {

// Keep-alives and reads of a lease can be repeated, so their loss excuses nothing.
bool IsWrite(const raft::Forward& forward) {
  const std::optional<kv::Command> command =
      forward.query ? std::nullopt : kv::DecodeCommand(forward.command.view());
  return command && !std::holds_alternative<kv::RenewLease>(*command);
}

// A connection's buffers are finite: a clogged link loses the messages beyond this number.
constexpr std::size_t kHeldMax = 10'000;

Duration TransmissionTime(std::uint64_t bytes, std::uint64_t per_second) {
  return Microseconds(static_cast<std::int64_t>(bytes * 1'000'000 / per_second));
}

}  // namespace

NetworkSettings NetworkSettingsOf(const Settings& settings) {
  const auto number = [](std::int64_t n) { return static_cast<std::uint64_t>(n); };
  return {.delay_min = Microseconds(settings.delay_min_us),
          .delay_spread = Microseconds(settings.delay_spread_us),
          .tail_permille = number(settings.tail_permille),
          .delay_tail = Microseconds(settings.delay_tail_us),
          .loss_permille = number(settings.loss_permille),
          .duplicate_permille = number(settings.duplicate_permille),
          .in_order = settings.in_order != 0,
          .cut_loses_in_flight = settings.cut_loses_in_flight != 0,
          .codec_permille = number(settings.codec_permille),
          .mangle_permille = number(settings.mangle_permille),
          .stray_permille = number(settings.stray_permille),
          .late_copy_permille = number(settings.late_copy_permille),
          .late_copy = Microseconds(settings.late_copy_us),
          .bytes_per_second = number(settings.link_bytes_per_second),
          .queue_bytes = number(settings.link_queue_bytes),
          .reports_losses = settings.reports_losses != 0,
          .reports_immediately = settings.reports_losses == 2,
          .reset_permille = number(settings.reset_permille)};
}

Network::Network(const NetworkSettings& settings, std::size_t nodes, std::size_t clients,
                 Random random, Scheduler& scheduler, ProbeCounts& probes, Causes& causes)
    : settings_(settings),
      nodes_(nodes),
      machines_(nodes),
      links_(nodes * nodes),
      scheduler_(scheduler),
      probes_(probes),
      causes_(causes) {
  for (std::size_t i = 0; i < links_.size(); ++i) {
    links_[i].random = random.Child(i);
  }
  const Random client_parent = random.Child(links_.size());
  for (std::size_t i = 0; i < clients; ++i) {
    client_random_.push_back(client_parent.Child(i));
  }
  client_cuts_.resize(clients);
}

const Network::Link& Network::LinkOf(NodeId from, NodeId to) const {
  CORE_ASSERT(from.value >= 1 && from.value <= nodes_);
  CORE_ASSERT(to.value >= 1 && to.value <= nodes_);
  return links_[(from.value - 1) * nodes_ + (to.value - 1)];
}

Network::Link& Network::LinkOf(NodeId from, NodeId to) {
  return const_cast<Link&>(std::as_const(*this).LinkOf(from, to));
}

Duration Network::DrawDelay(Random& random) {
  Duration delay = settings_.delay_min;
  if (settings_.delay_spread > Duration{}) {
    delay = delay + Duration{random.Between(0, settings_.delay_spread.ns)};
  }
  if (settings_.tail_permille > 0 && random.Chance(settings_.tail_permille, 1000)) {
    delay = delay + Duration{random.Between(0, settings_.delay_tail.ns)};
    causes_.Record(Cause::kFault, scheduler_.now() + delay);
  }
  if (extra_delay_ > Duration{}) {
    delay = delay + Duration{random.Between(0, extra_delay_.ns)};
  }
  last_arrival_ = std::max(last_arrival_, scheduler_.now() + delay);
  return delay;
}

bool Network::Lost(Random& random) const {
  const std::int64_t permille =
      static_cast<std::int64_t>(settings_.loss_permille) + extra_loss_permille_;
  return permille > 0 && random.Chance(static_cast<std::uint64_t>(permille), 1000);
}

void Network::Send(NodeId from, NodeId to, raft::Message message) {
  const Route route{from, to, ++sent_};
  Link& link = LinkOf(from, to);
  if (link.cuts > 0) {
    return Lose(message, route, Probe::kMessageLostOnCutLink, "is cut off");
  }
  if (!snapshot_loss_.empty() && std::holds_alternative<raft::InstallSnapshot>(message.body)) {
    if (const auto found = snapshot_loss_.find(from); found != snapshot_loss_.end()) {
      const std::function<void(NodeId)> lost = std::move(found->second);
      snapshot_loss_.erase(found);
      Lose(message, route, Probe::kSnapshotLost, "is lost with its connection");
      return lost(to);
    }
  }
  if (Lost(link.random)) {
    return Lose(message, route, Probe::kMessageLost, "is lost");
  }
  const bool twice =
      settings_.duplicate_permille > 0 && link.random.Chance(settings_.duplicate_permille, 1000);
  Transmit(link, message, route);
  if (twice) {
    probes_.Count(Probe::kMessageDuplicated);
    if (listener_ != nullptr) {
      listener_->Duplicated(message, route);
    }
    Transmit(link, message, route);
  }
  if (settings_.late_copy_permille > 0 && link.random.Chance(settings_.late_copy_permille, 1000)) {
    CopyLate(link, message, route);
  }
  if (settings_.late_copy_permille > 0) {
    RejectLate(link, message, route);
  }
  if (settings_.stray_permille > 0 && link.random.Chance(settings_.stray_permille, 1000)) {
    Stray(link, std::move(message), route);
  }
}

// No node waits for this duplicate, so its delay may exceed all other delays.
void Network::CopyLate(Link& link, const raft::Message& message, const Route& route) {
  probes_.Count(Probe::kMessageDuplicatedLate);
  if (listener_ != nullptr) {
    listener_->Duplicated(message, route);
  }
  const Duration late{link.random.Between(0, settings_.late_copy.ns)};
  causes_.Record(Cause::kFault, scheduler_.now() + late);
  Deliver({message, route}, scheduler_.now() + late);
}

// Injects the candidate's rejection of a very late pre-vote, which overtakes its vote request. The voter then has the
// new term before the request arrives.
void Network::RejectLate(Link& link, const raft::Message& vote, Route route) {
  const auto* request = std::get_if<raft::RequestVote>(&vote.body);
  if (request == nullptr || request->pre_vote || link.clogs > 0 || !link.random.Chance(1, 2)) {
    return;
  }
  raft::Message message = vote;
  message.body = raft::RequestVoteReply{.pre_vote = true, .granted = false};
  route.number = ++sent_;
  if (listener_ != nullptr) {
    listener_->Straying(message, route);
  }
  Deliver({std::move(message), route}, scheduler_.now());
}

// Simulates a reassigned address. The message reaches the wrong node, or appears to come from another cluster with the
// same node IDs, or from a twin cluster, which also has the same cluster ID.
void Network::Stray(Link& link, raft::Message message, Route route) {
  const SimTime arrival = scheduler_.now() + DrawDelay(link.random);
  const NodeId target{1 + link.random.Below(nodes_)};
  if (link.random.Chance(1, 2)) {
    message.cluster = message.cluster.Next();
    route.from = message.from = NodeId{1 + link.random.Below(nodes_)};
    message.to = target;
  } else if (target == route.to) {
    if (message.origin == Origin() || !std::holds_alternative<raft::AppendEntries>(message.body)) {
      return;
    }
    message.origin = kTwinOrigin;
    message.incarnation = kTwinIncarnation;
  }
  route.to = target;
  route.number = ++sent_;
  if (listener_ != nullptr) {
    listener_->Straying(message, route);
  }
  Deliver({std::move(message), route}, arrival);
}

void Network::Lose(const raft::Message& message, const Route& route, Probe probe, const char* why) {
  probes_.Count(probe);
  if (probe != Probe::kMessageRefusedByQueue) {
    causes_.Record(Cause::kFault, scheduler_.now());  // a full queue is the sender's fault
  }
  Link& link = LinkOf(route.from, route.to);
  const bool is_reported =
      settings_.reports_losses && (link.cuts > 0 || probe == Probe::kMessageRefusedByQueue);
  if (const auto* const forward = std::get_if<raft::Forward>(&message.body)) {
    if (!is_reported && IsWrite(*forward)) {
      causes_.Record(Cause::kLostWrite, scheduler_.now(), route.from);
    }
  } else if (const auto* const reply = std::get_if<raft::ForwardReply>(&message.body);
             reply != nullptr && !reply->lease) {
    causes_.Record(Cause::kLostWrite, scheduler_.now(), route.to);
  }
  if (link.cuts > 0 &&
      (net::GoesInSequence(message) || std::holds_alternative<raft::Forward>(message.body))) {
    link.lost_in_sequence = true;
    if (settings_.reports_immediately) {
      NoticeLossAt(scheduler_.now() + settings_.delay_min, route.from, route.to);
    }
  }
  if (listener_ != nullptr) {
    listener_->Lost(message, route, why);
  }
}

void Network::Transmit(Link& link, const raft::Message& message, const Route& route) {
  if (link.clogs > 0) {
    if (link.held.size() == kHeldMax) {
      return Lose(message, route, Probe::kMessageLost, "finds the clogged link full");
    }
    link.held.push_back({message, route});
    probes_.Count(Probe::kMessageHeldByLink);
    return;
  }
  SimTime leaves = scheduler_.now();
  if (!Queue(link, message, route, leaves)) {
    return Lose(message, route, Probe::kMessageRefusedByQueue, "finds the queue full");
  }
  SimTime arrival = leaves + DrawDelay(link.random) + link.slower;
  SimTime& last_arrival = link.last_arrival[net::GoesInSequence(message) ? 1 : 0];
  if (arrival < last_arrival) {
    if (settings_.in_order) {
      arrival = last_arrival;
    } else {
      probes_.Count(Probe::kMessageOvertaken);
    }
  }
  last_arrival = std::max(last_arrival, arrival);

  const bool encoded =
      settings_.codec_permille > 0 && link.random.Chance(settings_.codec_permille, 1000);
  if (encoded) {
    probes_.Count(Probe::kMessageThroughCodec);
    if (settings_.mangle_permille > 0 && link.random.Chance(settings_.mangle_permille, 1000)) {
      DecodeMangled(message, link.random);
      return Lose(message, route, Probe::kMangledMessageRefused, "is mangled and refused");
    }
  }
  Deliver({encoded ? ThroughCodec(message) : message, route}, arrival);
}

std::uint64_t Network::RateOf(const Link& link) const {
  const auto narrowest = std::min_element(link.rates.begin(), link.rates.end());
  if (narrowest == link.rates.end()) {
    return settings_.bytes_per_second;
  }
  return settings_.bytes_per_second == 0 ? *narrowest
                                         : std::min(*narrowest, settings_.bytes_per_second);
}

// Sets `leaves` to when the last byte of the message has left the sender; false if it is refused.
bool Network::Queue(Link& link, const raft::Message& message, const Route& route, SimTime& leaves) {
  const std::uint64_t rate = RateOf(link);
  if (rate == 0) {
    return true;
  }
  const Duration transmission = TransmissionTime(net::EncodedBytesBound(message), rate);
  if (!net::GoesInSequence(message)) {
    leaves = leaves + transmission * 2;  // two connections share the link
    return true;
  }
  const bool is_idle = link.free_at <= leaves;
  const Duration queue = TransmissionTime(settings_.queue_bytes, rate);
  if (!link.refuses && !is_idle && link.free_at + transmission > leaves + queue) {
    link.refuses = true;
    NoticeLossAt(link.free_at - queue / 2, route.from, route.to);
  }
  if (link.refuses) {
    return false;
  }
  link.free_at = std::max(link.free_at, leaves) + transmission;
  leaves = link.free_at;
  return true;
}

void Network::NoticeLossAt(SimTime time, NodeId from, NodeId to) {
  scheduler_.At(time, EventKind::kLinkReady, static_cast<std::uint16_t>(from.value), 0, to.value);
}

std::optional<Network::Loss> Network::NoticedLoss(const Event& event) {
  const Loss loss{.from = NodeId{event.target}, .to = NodeId{event.payload}};
  Link& link = LinkOf(loss.from, loss.to);
  const bool refused = std::exchange(link.refuses, false);
  const bool lost = (link.cuts == 0 || settings_.reports_immediately) &&
                    std::exchange(link.lost_in_sequence, false);
  if (!settings_.reports_losses || !(refused || lost)) {
    return std::nullopt;
  }
  probes_.Count(Probe::kSenderNotifiedOfLoss);
  return loss;
}

void Network::Deliver(InTransit in_transit, SimTime arrival) {
  const NodeId target = in_transit.route.to;
  last_arrival_ = std::max(last_arrival_, arrival);
  std::uint64_t slot = slots_.size();
  if (free_slots_.empty()) {
    slots_.push_back(std::move(in_transit));
  } else {
    slot = free_slots_.back();
    free_slots_.pop_back();
    slots_[slot] = std::move(in_transit);
  }
  scheduler_.At(arrival, EventKind::kDeliver, static_cast<std::uint16_t>(target.value), 0, slot);
}

std::optional<raft::Message> Network::Take(const Event& event) {
  InTransit& arrived = slots_[event.payload];
  free_slots_.push_back(event.payload);
  const raft::Message& message = arrived.message;
  if (settings_.cut_loses_in_flight && IsCut(arrived.route.from, arrived.route.to)) {
    Lose(message, arrived.route, Probe::kMessageLostOnCutLink, "is cut off on its way");
    return std::nullopt;
  }
  ++delivered_;
  if (settings_.reset_permille > 0) {
    if (Link& link = LinkOf(arrived.route.from, arrived.route.to);
        link.random.Chance(settings_.reset_permille, 1000)) {
      link.lost_in_sequence = true;
      causes_.Record(Cause::kFault, scheduler_.now());
      NoticeLossAt(scheduler_.now(), arrived.route.from, arrived.route.to);
    }
  }
  if (listener_ != nullptr) {
    listener_->Delivered(message, arrived.route);
  }
  return std::move(arrived.message);
}

std::optional<Duration> Network::ClientTransit(std::size_t client) {
  Random& random = client_random_[client];
  if (client_cuts_[client] > 0 || Lost(random)) {
    probes_.Count(Probe::kMessageLost);
    return std::nullopt;
  }
  return DrawDelay(random);
}

std::optional<Duration> Network::CallTransit(NodeId from, NodeId to, Random& random) {
  if (from == NodeId() || to == NodeId() || from == to) {
    return DrawDelay(random);
  }
  const Link& link = LinkOf(from, to);
  if (link.cuts > 0 || link.clogs > 0 || Lost(random)) {
    return std::nullopt;
  }
  return DrawDelay(random) + link.slower;
}

void Network::Cut(NodeId from, NodeId to) { ++LinkOf(from, to).cuts; }

void Network::Mend(NodeId from, NodeId to) {
  CORE_ASSERT(IsCut(from, to));
  Link& link = LinkOf(from, to);
  --link.cuts;
  if (link.cuts == 0 && link.lost_in_sequence) {
    NoticeLossAt(scheduler_.now() + settings_.delay_min, from, to);
  }
}

void Network::Clog(NodeId from, NodeId to) { ++LinkOf(from, to).clogs; }

void Network::Unclog(NodeId from, NodeId to) {
  Link& link = LinkOf(from, to);
  CORE_ASSERT(link.clogs > 0);
  --link.clogs;
  if (link.clogs == 0) {
    for (const InTransit& held : std::exchange(link.held, {})) {
      Transmit(link, held.message, held.route);
    }
  }
}

void Network::LoseNextSnapshot(NodeId from, std::function<void(NodeId)> lost) {
  snapshot_loss_[from] = std::move(lost);
}

void Network::MendClient(std::size_t client) {
  CORE_ASSERT(client_cuts_[client] > 0);
  --client_cuts_[client];
}

bool Network::IsCut(NodeId from, NodeId to) const { return LinkOf(from, to).cuts > 0; }

void Network::SlowDown(NodeId from, NodeId to, Duration by) {
  Link& link = LinkOf(from, to);
  link.slower = link.slower + by;
}

void Network::Narrow(NodeId from, NodeId to, std::uint64_t bytes_per_second) {
  LinkOf(from, to).rates.push_back(bytes_per_second);
}

void Network::Widen(NodeId from, NodeId to, std::uint64_t bytes_per_second) {
  std::vector<std::uint64_t>& rates = LinkOf(from, to).rates;
  const auto found = std::ranges::find(rates, bytes_per_second);
  CORE_ASSERT(found != rates.end());
  rates.erase(found);
}

void Network::MakePerfect() {
  constexpr Duration kSpreadMax = Microseconds(200);
  settings_ = {.delay_min = std::min(settings_.delay_min, kPerfectDelayMax - kSpreadMax),
               .delay_spread = std::min(settings_.delay_spread, kSpreadMax),
               .delay_tail = {},
               .in_order = true,
               .cut_loses_in_flight = settings_.cut_loses_in_flight,
               .codec_permille = settings_.codec_permille,
               .late_copy = {},
               .queue_bytes = settings_.queue_bytes,
               .reports_losses = settings_.reports_losses,
               .reports_immediately = settings_.reports_immediately};
  snapshot_loss_.clear();
}

}  // namespace lockstep::sim
