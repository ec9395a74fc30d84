#include "core/leases/renewal_exchange.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <variant>

#include "core/base/buggify.h"
#include "core/raft/cluster_version.h"

namespace lockstep {
namespace {

// Renewals in a message. A retry is small, so that retries do not pile up on a slow link.
constexpr std::size_t kChunkRenewals = 4096;
constexpr std::size_t kRetryRenewals = 64;

std::size_t ChunkSize(bool is_retry) {
  return Buggify(BuggifyPoint::kOneEntry) ? 1 : is_retry ? kRetryRenewals : kChunkRenewals;
}

// Whether the leader `node` can expect a response from `peer`. A new leader gives each an election timeout.
bool MayRespond(const raft::Node& node, NodeId peer) {
  const raft::Progress* const progress = node.progress(peer);
  return progress != nullptr && !node.IsOutdated(peer) &&
         node.now() < progress->last_contact() + node.config().election_timeout;
}

}  // namespace

void RenewalExchange::Receive(const raft::Message& message, const raft::Node& node) {
  if (node.role() != raft::Role::kLeader) {
    // A response promises to acknowledge nothing of an earlier term, even after a restart.
    if (message.from == node.leader() && node.HardStateIsDurable()) {
      Follow(message, node);
    }
    return;
  }
  const auto* const chunk = std::get_if<raft::Renewals>(&message.body);
  const auto* const request = std::get_if<raft::RenewalsRequest>(&message.body);
  const auto peer =
      chunk != nullptr || request != nullptr ? peers_.find(message.from) : peers_.end();
  if (peer == peers_.end()) {
    return;
  }
  if (chunk != nullptr && phase_ == Phase::kCollecting) {
    Collect(peer->second, *chunk);
  } else if (request != nullptr && phase_ == Phase::kReplicating) {
    // Only a quorum need be quick. If one of those fails, another member takes its place after this pause.
    const bool was_needed =
        request->current_at > ConfirmedUntil(node) || request->current_at != request->after;
    peer->second.rests_until =
        was_needed ? Instant() : node.now() + node.config().heartbeat_interval / 10;
    Acknowledged(peer->second, *request);
  }
}

void RenewalExchange::Follow(const raft::Message& message, const raft::Node& node) {
  const auto respond = [&](raft::Body body) {
    responses_.push_back(node.MakeMessage(message.from, node.current_term(), std::move(body)));
  };
  const auto acknowledge = [&](std::uint64_t number) {
    respond(raft::RenewalsRequest{number, table_.term(), table_.until(), table_.current_at(),
                                  process_});
    next_request_ = node.now() + node.config().heartbeat_interval;
  };
  if (const auto* const chunk = std::get_if<raft::Renewals>(&message.body)) {
    // A chunk for an earlier process may be older than what that process has acknowledged.
    if (chunk->process == process_) {
      table_.Continue(*chunk);
    }
    acknowledge(chunk->number);
  } else if (const auto* const request = std::get_if<raft::RenewalsRequest>(&message.body)) {
    const bool is_retry = std::exchange(last_requested_, request->number) == request->number;
    raft::Renewals report = table_.ChunkAfter(
        request->term == table_.term() ? request->after : ClusterTime(), ChunkSize(is_retry));
    report.number = request->number;
    respond(std::move(report));
  } else if (!table_.unknown_until() && node.now() >= next_request_ &&
             node.membership().membership.rules >= raft::kOldestServedVersion) {
    acknowledge(0);  // the leader cannot know that this member has restarted
  }
}

void RenewalExchange::Collect(Peer& peer, const raft::Renewals& chunk) {
  if (peer.awaited == 0 || chunk.number != peer.awaited) {
    return;
  }
  for (const LeaseRenewal& renewal : chunk.renewals) {
    table_.Add(renewal);
  }
  peer.awaited = 0;
  peer.term = chunk.term;
  peer.after = chunk.until;
  if (chunk.is_last) {
    peer.has_reported = true;
    peer.unknown_until = chunk.unknown_until;
    peer.configuration = chunk.configuration;
  }
}

void RenewalExchange::Acknowledged(Peer& peer, const raft::RenewalsRequest& request) const {
  const bool has_this_table = request.term == table_.term();
  if (has_this_table) {
    peer.current_at = std::max(peer.current_at, request.current_at);
  }
  if (request.number != peer.awaited) {
    return;
  }
  peer.awaited = 0;
  peer.after = has_this_table ? request.after : ClusterTime();
  // The chunk in flight was not accepted, or the member has restarted since.
  peer.wants_chunk = request.number == 0 || request.process != peer.process || !has_this_table ||
                     request.current_at != request.after;
  peer.process = request.process;
}

bool RenewalExchange::NeedsExchange(const Peer& peer) const {
  if (phase_ == Phase::kCollecting) {
    return !peer.has_reported;
  }
  return peer.wants_chunk || peer.after < table_.until();
}

raft::Body RenewalExchange::NextMessage(const Peer& peer, bool is_retry) const {
  if (phase_ == Phase::kCollecting) {
    return raft::RenewalsRequest{.number = peer.awaited, .term = peer.term, .after = peer.after};
  }
  raft::Renewals chunk = table_.ChunkAfter(peer.after, peer.process == 0 ? 0 : ChunkSize(is_retry));
  chunk.number = peer.awaited;
  chunk.process = peer.process;
  return chunk;
}

std::vector<raft::Message> RenewalExchange::TakeMessages(const raft::Node& node) {
  std::vector<raft::Message> messages = std::exchange(responses_, {});
  next_retry_ = Instant::Never();
  if (phase_ == Phase::kStopped || node.role() != raft::Role::kLeader) {
    return messages;
  }
  if (peers_.size() > node.peers().size()) {
    std::erase_if(peers_,
                  [&node](const auto& each) { return node.progress(each.first) == nullptr; });
  }
  for (const auto& [id, progress] : node.peers()) {
    const auto [found, is_new] = peers_.try_emplace(id);
    Peer& peer = found->second;
    if (is_new && phase_ == Phase::kCollecting) {
      peer.term = table_.term();
      peer.after = table_.current_at();
    }
    const bool is_retry = peer.awaited != 0;
    if ((!is_retry && !NeedsExchange(peer)) || !MayRespond(node, id) ||
        raft::SupportsClusterVersion(node, id) != true) {
      continue;
    }
    if (!is_retry && node.now() < peer.rests_until) {
      next_retry_ = std::min(next_retry_, peer.rests_until);
      continue;
    }
    if (!is_retry || node.now() >= peer.retry_at) {
      peer.awaited = is_retry ? peer.awaited : ++last_number_;
      peer.retry_at = node.now() + node.config().heartbeat_interval * 2;
      messages.push_back(node.MakeMessage(id, node.current_term(), NextMessage(peer, is_retry)));
    }
    next_retry_ = std::min(next_retry_, peer.retry_at);
  }
  return messages;
}

void RenewalExchange::BeginCollecting(const raft::Node& node) {
  peers_.clear();
  table_.SetLoggedUntil({});  // it says nothing about the renewals of other terms
  elected_in_ = node.membership();
  elected_at_ = node.cluster_time();
  phase_ = elected_in_.membership.rules >= raft::kOldestServedVersion ? Phase::kCollecting
                                                                      : Phase::kStopped;
}

std::optional<ClusterTime> RenewalExchange::Collected(const raft::Node& node) const {
  if (phase_ != Phase::kCollecting) {
    return ClusterTime();  // no earlier leader has renewed a lease in memory
  }
  ClusterTime unknown_until;
  Index configuration;
  bool awaits_voter = false;
  // For the voters, and for the outgoing voters: those with a complete table, less the others.
  int voters = 0;
  int outgoing = 0;
  for (const auto& [id, member] : elected_in_.membership.members) {
    const auto found = peers_.find(id);
    Peer peer = found == peers_.end() ? Peer() : found->second;
    if (id == node.config().id) {
      peer.unknown_until = table_.unknown_until();
      peer.configuration = table_.configuration();
    }
    awaits_voter = awaits_voter || ((member.voter || member.outgoing) && !peer.has_reported &&
                                    MayRespond(node, id));
    if (peer.unknown_until) {
      unknown_until = std::max(unknown_until, *peer.unknown_until);
      configuration = std::max(configuration, peer.configuration);
    }
    const int weight = peer.unknown_until ? 1 : -1;
    voters += member.voter ? weight : 0;
    outgoing += member.outgoing ? weight : 0;
  }
  // Half of the voters overlap with each quorum, unless it is of a much older configuration.
  if (voters >= 0 && outgoing >= 0 && configuration >= elected_in_.index) {
    return std::min(unknown_until, elected_at_);
  }
  return awaits_voter ? std::nullopt : std::optional(elected_at_);
}

void RenewalExchange::BeginReplicating(const raft::Node& node, ClusterTime unknown_until) {
  peers_.clear();
  phase_ = Phase::kReplicating;
  table_.Begin(node.current_term(), unknown_until);
  table_.SetConfiguration(node.committed_membership().index);
  table_.Extend(node.cluster_time());
}

ClusterTime RenewalExchange::ConfirmedUntil(const raft::Node& node) const {
  return raft::ReachedByQuorum(node.membership().membership, [&](NodeId id) {
    const auto found = peers_.find(id);
    return id == node.config().id  ? table_.current_at()
           : found == peers_.end() ? ClusterTime()
                                   : found->second.current_at;
  });
}

void RenewalExchange::Stop() {
  phase_ = Phase::kStopped;
  peers_.clear();
}

}  // namespace lockstep
