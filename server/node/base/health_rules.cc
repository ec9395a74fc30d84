#include "server/node/base/health_rules.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "core/raft/config.h"

namespace lockstep::server {

const char* NameOf(HealthProblem problem) {
  switch (problem) {
    case HealthProblem::kOtherCluster:
      return "other cluster";
    case HealthProblem::kInconsistent:
      return "inconsistent";
    case HealthProblem::kNoLeader:
      return "no leader";
    case HealthProblem::kReplaying:
      return "replaying";
    case HealthProblem::kDiskStalled:
      return "disk stalled";
    case HealthProblem::kPartitioned:
      return "partitioned";
    case HealthProblem::kLagging:
      return "lagging";
    case HealthProblem::kCorruptAlarm:
      return "corrupt";
    case HealthProblem::kFenced:
      return "fenced";
    case HealthProblem::kUnprotected:
      return "unprotected";
  }
  return "unknown";
}

std::vector<HealthProblem> HealthProblems(const v1::StatusResponse& status) {
  const v1::Member* const leader = FindMember(status, status.leader_id());
  const auto is_corrupt = [](const v1::RaisedAlarm& alarm) { return alarm.type() == "CORRUPT"; };
  const std::pair<HealthProblem, bool> conditions[] = {
      {HealthProblem::kOtherCluster, status.other_cluster()},
      {HealthProblem::kInconsistent, status.inconsistent()},
      {HealthProblem::kNoLeader, status.leader_id() == 0},
      {HealthProblem::kReplaying, status.replaying()},
      {HealthProblem::kDiskStalled, status.disk_stalled()},
      {HealthProblem::kPartitioned, leader != nullptr && IsUnreachable(status, *leader)},
      {HealthProblem::kLagging, status.lagging()},
      {HealthProblem::kCorruptAlarm, absl::c_any_of(status.alarms(), is_corrupt)},
      {HealthProblem::kFenced, status.standby().mode() == v1::StandbyStatus::FENCED},
      {HealthProblem::kUnprotected, status.withholds_keys()},
  };
  std::vector<HealthProblem> problems;
  for (const auto& [problem, holds] : conditions) {
    if (holds) {
      problems.push_back(problem);
    }
  }
  return problems;
}

std::vector<HealthProblem> HealthProblems(const Status& status, bool is_of_other_cluster) {
  v1::StatusResponse response;
  EncodeHealth(status, is_of_other_cluster, &response);
  return HealthProblems(response);
}

void EncodeHealth(const Status& status, bool is_of_other_cluster, v1::StatusResponse* response) {
  response->set_other_cluster(is_of_other_cluster);
  response->set_inconsistent(!status.inconsistency.empty());
  response->set_leader_id(status.leader.value);
  response->set_replaying(status.is_replaying);
  response->set_disk_stalled(status.is_disk_stalled || status.is_checkpoint_stalled);
  response->set_lagging(status.is_lagging);
  if (status.standby.mode == kv::ClusterMode::kFenced) {
    response->mutable_standby()->set_mode(v1::StandbyStatus::FENCED);
  }
  for (const kv::Alarm& alarm : status.alarms) {
    v1::RaisedAlarm& added = *response->add_alarms();
    added.set_node_id(alarm.member.value);
    added.set_type(alarm.type == kv::Alarm::Type::kNoSpace ? "NOSPACE" : "CORRUPT");
  }
}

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
    return !is_connected;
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

bool IsLagging(const v1::StatusResponse& status, const v1::Member& member) {
  if (member.node_id() == status.node_id()) {
    return status.lagging();
  }
  return !IsUnreachable(status, member) &&
         absl::c_any_of(status.peers(), [&member](const v1::PeerStatus& peer) {
           return peer.node_id() == member.node_id() && peer.lagging();
         });
}

std::vector<std::uint64_t> UnavailableMembers(const v1::StatusResponse& status) {
  std::vector<std::uint64_t> unavailable;
  for (const v1::Member& member : status.members()) {
    if (member.node_id() != status.node_id() &&
        (IsUnreachable(status, member) || IsLagging(status, member))) {
      unavailable.push_back(member.node_id());
    }
  }
  return unavailable;
}

VoterCount CountVoters(const v1::StatusResponse& status,
                       const std::vector<std::uint64_t>& unavailable) {
  VoterCount count;
  for (const v1::Member& member : status.members()) {
    if (member.standing() == v1::Member::VOTER) {
      ++count.all;
      if (!absl::c_linear_search(unavailable, member.node_id())) {
        ++count.available;
      }
    }
  }
  return count;
}

}  // namespace lockstep::server
