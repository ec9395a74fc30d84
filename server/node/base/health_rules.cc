#include "server/node/base/health_rules.h"

#include "absl/algorithm/container.h"
#include "core/raft/config.h"

namespace lockstep::server {

Duration ElectionTimeoutOf(const v1::StatusResponse& status) {
  return status.election_timeout_ns() > 0 ? Duration{status.election_timeout_ns()}
                                          : raft::Config().election_timeout;
}

const v1::Member* FindMember(const v1::StatusResponse& status, std::uint64_t node) {
  for (const v1::Member& member : status.members()) {
    if (member.node_id() == node) {
      return &member;
    }
  }
  return nullptr;
}

std::optional<Duration> SilenceOf(const v1::StatusResponse& status, std::uint64_t node) {
  for (const v1::PeerStatus& peer : status.peers()) {
    if (peer.node_id() == node && (peer.has_silence_ns() || peer.has_since_contact_ns())) {
      return Duration{peer.has_silence_ns() ? peer.silence_ns() : peer.since_contact_ns()};
    }
  }
  return std::nullopt;
}

bool IsUnreachable(const v1::StatusResponse& status, const v1::Member& member) {
  if (member.node_id() == status.node_id()) {
    return false;
  }
  const bool is_connected = !member.reached_at().empty();
  if (status.role() != v1::LEADER) {
    // Release 0.1 does not report its connections.
    return !is_connected && !status.version().starts_with("0.1.");
  }
  const std::optional<Duration> silence = SilenceOf(status, member.node_id());
  if (!silence) {
    return !is_connected;
  }
  return *silence >=
         ElectionTimeoutOf(status) * (is_connected ? kUnreachableAfterElectionTimeouts : 1);
}

std::vector<std::uint64_t> UnreachableMembers(const v1::StatusResponse& status) {
  std::vector<std::uint64_t> unreachable;
  for (const v1::Member& member : status.members()) {
    if (IsUnreachable(status, member)) {
      unreachable.push_back(member.node_id());
    }
  }
  return unreachable;
}

VoterCount CountVoters(const v1::StatusResponse& status,
                       const std::vector<std::uint64_t>& unreachable) {
  VoterCount count;
  for (const v1::Member& member : status.members()) {
    if (member.standing() == v1::Member::VOTER) {
      ++count.all;
      if (!absl::c_linear_search(unreachable, member.node_id())) {
        ++count.reachable;
      }
    }
  }
  return count;
}

}  // namespace lockstep::server
