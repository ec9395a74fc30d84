// A cluster of replicas in one thread, with virtual time, disks in memory and a message queue that the test controls.

#ifndef LOCKSTEP_TESTS_CORE_REPLICA_REPLICAS_H_
#define LOCKSTEP_TESTS_CORE_REPLICA_REPLICAS_H_

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/admission/meter.h"
#include "core/assert.h"
#include "core/kv/command/requests.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/part.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "tests/core/kv/parsed_image.h"
#include "tests/core/raft/raft_cluster.h"

namespace lockstep {

class Replicas {
 public:
  explicit Replicas(std::size_t size, std::function<void(ReplicaConfig&)> adjust = {}) {
    ReplicaConfig config;
    config.raft.cluster = {1};
    std::vector<NodeId> voters;
    for (std::uint64_t id = 1; id <= size; ++id) {
      voters.push_back({id});
    }
    if (adjust) {
      adjust(config);
    }
    for (std::uint64_t id = 1; id <= size; ++id) {
      config.raft.id = {id};
      config.raft.incarnation = {100 + id};
      members_[{id}].config = config;
      members_[{id}].files.image.membership.membership = raft::MembershipOf(voters);
      Restart(id);
    }
  }

  // Restarts one member with changed settings.
  void RestartWith(std::uint64_t id, const std::function<void(ReplicaConfig&)>& adjust) {
    adjust(members_.at(NodeId{id}).config);
    Restart(id);
  }
  // Keeps the member's checkpoints in flight until FinishCheckpoints().
  void StallCheckpoints(std::uint64_t id) { members_.at(NodeId{id}).stores_checkpoints = false; }
  void FinishCheckpoints(std::uint64_t id) {
    Member& member = members_.at(NodeId{id});
    member.stores_checkpoints = true;
    Store(*std::exchange(member.stalled, std::nullopt), member);
    Collect(id);
    Deliver();
  }

  // No write to any log becomes durable until ResumeLogs().
  void PauseLogs() { pauses_logs_ = true; }
  void ResumeLogs() { pauses_logs_ = false; }

  // Keeps the next snapshot in flight until FinishInstallation().
  void StallInstallation() { stalls_installation_ = true; }
  const std::optional<ReceivedPart>& stalled_chunk() const { return stalled_chunk_; }
  void FinishInstallation(std::uint64_t id, bool rejects) {
    Member& member = members_.at(NodeId{id});
    const ReceivedPart chunk = std::exchange(stalled_chunk_, std::nullopt).value();
    stalls_installation_ = false;
    PartOutcome outcome = rejects ? PartOutcome{"rejected", nullptr} : Install(chunk.part, member);
    if (rejects && chunk.is_unloaded) {
      outcome.reloaded = std::make_shared<kv::Machine>(*kv::Machine::FromImage(member.files.image));
    }
    member.replica->SnapshotPartStored(chunk.id, std::move(outcome), now_);
    Collect(id);
  }

  // Loads of values wait until FinishLoads().
  void StallLoads() { stalls_loads_ = true; }
  void FinishLoads(std::uint64_t id) {
    stalls_loads_ = false;
    Collect(id);
    Deliver();
  }
  std::uint64_t loads() const { return loads_; }  // counts completed loads
  bool has_lost_value() const { return has_lost_value_; }

  Replica& replica(std::uint64_t id) { return *members_.at(NodeId{id}).replica; }
  Status StatusOf(std::uint64_t id) { return replica(id).GetStatus(now_); }
  StoredState& files(std::uint64_t id) { return members_.at(NodeId{id}).files; }

  void Restart(std::uint64_t id) {
    Member& member = members_.at(NodeId{id});
    std::string error;
    member.replica = Replica::Start(member.config, member.files, Random(id), now_, &error);
    CORE_ASSERT(member.replica.has_value());
    // One client has all of the log here, so that it reaches the leader's own limits.
    constexpr std::uint64_t kPlenty = std::uint64_t{1} << 40;
    member.replica->SetCapacity({.pending_requests_max = member.config.limits.pending_requests_max,
                                 .log_bytes_max = kPlenty,
                                 .work_max = kPlenty});
    Collect(id);
  }

  // Drops all messages from and to this member, and reconnects the one that was isolated before.
  void Isolate(std::uint64_t id) { isolated_ = {id}; }
  void Heal() { isolated_ = {}; }
  // Also drops the messages that match from now on.
  void Drop(std::function<bool(const raft::Message&)> matches) { drops_ = std::move(matches); }

  void Run(Duration duration) {
    const Instant end = now_ + duration;
    while (now_ < end) {
      now_ = now_ + Milliseconds(10);
      for (auto& [id, member] : members_) {
        member.replica->Advance(now_);
        Collect(id.value);
      }
      Deliver();
    }
  }

  // Runs for five seconds, and returns the leader.
  std::uint64_t Leader() {
    Run(Seconds(5));
    std::uint64_t leader = 0;
    for (auto& [id, member] : members_) {
      if (id != isolated_ && member.replica->GetStatus(now_).role == Role::kLeader) {
        leader = id.value;
      }
    }
    CORE_ASSERT(leader != 0);
    return leader;
  }

  // Submits a request without waiting for its reply.
  RequestId Submit(std::uint64_t node, decltype(Request::body) body, Duration timeout = Seconds(1),
                   bool forwards = false, bool waits_for_leader = false,
                   kv::Credentials credentials = {}, std::uint64_t client = 0) {
    last_request_ = last_request_.Next();
    Offer(node,
          {.id = last_request_,
           .deadline = now_ + timeout,
           .body = std::move(body),
           .forwards = forwards,
           .waits_for_leader = waits_for_leader,
           .credentials = std::move(credentials),
           .client = client},
          now_);
    Collect(node);
    return last_request_;
  }
  // The same, but takes no effects.
  void Offer(std::uint64_t node, Request request, Instant now) {
    if (std::optional<Admitted> admitted = replica(node).Admit(std::move(request), now)) {
      replica(node).Submit(*std::move(admitted), now);
    }
  }

  // Submits a request that the node may forward, and that waits while there is no leader.
  RequestId Forward(std::uint64_t node, decltype(Request::body) body, Duration timeout,
                    kv::Credentials credentials = {}) {
    return Submit(node, std::move(body), timeout, /*forwards=*/true, /*waits_for_leader=*/true,
                  std::move(credentials));
  }

  // Submits a request, and advances time until its reply arrives.
  decltype(Reply::result) Call(std::uint64_t node, decltype(Request::body) body) {
    const RequestId id = Submit(node, std::move(body));
    Deliver();
    for (int i = 0; i < 300 && !HasReply(id); ++i) {
      Run(Milliseconds(10));
    }
    return replies_.at(id);
  }

  // Like Call(). Throws unless the reply is a refusal.
  Refusal CallForRefusal(std::uint64_t node, decltype(Request::body) body) {
    return std::get<Refusal>(Call(node, std::move(body)));
  }

  kv::TransactionResult Put(std::uint64_t node, const std::string& key, const std::string& value) {
    return std::get<kv::TransactionResult>(std::get<kv::CommandResult>(
        Call(node, kv::Transact{.transaction = kv::PutTransaction(key, value)})));
  }

  // Reports the free space on a node's disk, with no reusable space inside its files.
  void SetFreeBytes(std::uint64_t node, std::uint64_t bytes) {
    replica(node).DiskHas({.free_bytes = bytes}, now_);
    Collect(node);
  }

  // Returns the messages in flight, oldest first.
  std::deque<raft::Message>& network() { return network_; }

  // Returns false if no message is in flight.
  bool DeliverNext() {
    if (network_.empty()) {
      return false;
    }
    const raft::Message message = std::move(network_.front());
    network_.pop_front();
    if (message.from != isolated_ && message.to != isolated_ && !(drops_ && drops_(message))) {
      replica(message.to.value).Receive(message, now_);
      Collect(message.to.value);
    }
    return true;
  }

  bool HasReply(RequestId id) const { return replies_.contains(id); }
  // Returns the reply, or null if there is none yet or it has another type.
  template <class Result>
  const Result* FindReply(RequestId id) const {
    return HasReply(id) ? std::get_if<Result>(&replies_.at(id)) : nullptr;
  }
  // Returns nullopt unless the request has been refused.
  std::optional<Reason> RefusalOf(RequestId id) const {
    const auto* refusal = FindReply<Refusal>(id);
    return refusal == nullptr ? std::nullopt : std::optional(refusal->reason);
  }

  std::map<RequestId, decltype(Reply::result)>& replies() { return replies_; }
  const std::vector<WatchResponse>& watch_responses() const { return watch_responses_; }
  const StepWork& max_work() const { return max_work_; }  // in any step so far
  std::size_t installations() const { return installations_; }
  // Maps each member that has detected its own divergence to the reason.
  const std::map<std::uint64_t, std::string>& diverged() const { return diverged_; }
  Instant now() const { return now_; }

 private:
  struct Member {
    ReplicaConfig config;
    StoredState files;
    std::optional<Replica> replica;
    bool stores_checkpoints = true;
    std::optional<Checkpoint> stalled;
    std::vector<ValuesWanted> loads;
    std::deque<raft::Write> writes;
  };

  void Collect(std::uint64_t id) {
    Member& member = members_.at(NodeId{id});
    for (bool more = true; more;) {
      more = false;
      Effects effects = member.replica->TakeEffects();
      max_work_.applied = std::max(max_work_.applied, effects.work.applied);
      max_work_.read = std::max(max_work_.read, effects.work.read);
      max_work_.watched = std::max(max_work_.watched, effects.work.watched);
      for (raft::Message& message : effects.messages) {
        network_.push_back(std::move(message));
      }
      if (effects.diverged) {
        EXPECT_TRUE(diverged_.emplace(id, *effects.diverged).second) << "divergence reported twice";
      }
      for (Reply& reply : effects.replies) {
        EXPECT_FALSE(diverged_.contains(id)) << "a diverged replica replies";
        member.replica->Deliver(reply, 0);
        const bool first = replies_.emplace(reply.id, std::move(reply.result)).second;
        EXPECT_TRUE(first) << "replied twice";
      }
      while (std::optional<Admitted> admitted = member.replica->TakeAdmitted(now_)) {
        member.replica->Submit(*std::move(admitted), now_);
        more = true;
      }
      watch_responses_.insert(watch_responses_.end(), effects.watch_answers.begin(),
                              effects.watch_answers.end());
      if (effects.write) {
        member.writes.push_back(*std::move(effects.write));
      }
      for (; !pauses_logs_ && !member.writes.empty(); member.writes.pop_front()) {
        raft::Store(member.writes.front(), member.files.log);
        member.replica->Persisted(member.writes.front().id, now_);
        more = true;
      }
      for (StateWrite& write : effects.state_writes) {
        more = true;
        if (const auto* checkpoint = std::get_if<Checkpoint>(&write)) {
          if (member.stores_checkpoints) {
            Store(*checkpoint, member);
          } else {
            member.stalled = *checkpoint;
          }
        } else if (const auto* received = std::get_if<ReceivedPart>(&write)) {
          if (stalls_installation_) {
            stalled_chunk_ = *received;
          } else {
            member.replica->SnapshotPartStored(received->id, Install(received->part, member), now_);
          }
        }
      }
      has_lost_value_ = has_lost_value_ || effects.has_lost_value;
      member.loads.insert(member.loads.end(), effects.values_wanted.begin(),
                          effects.values_wanted.end());
      if (!stalls_loads_ && !has_lost_value_) {
        for (ValuesWanted& wanted : std::exchange(member.loads, {})) {
          std::vector<Bytes> values = kv::ValuesOf(member.files.image, wanted.rows);
          ++loads_;
          member.replica->ValuesRead({std::move(wanted), std::move(values)}, now_);
          more = true;
        }
      }
      for (const PartWanted& wanted : effects.parts_wanted) {
        member.replica->SnapshotPartRead(wanted.peer, wanted.view,
                                         kv::EncodePart(member.files.image, 0, true), now_);
        more = true;
      }
    }
  }

  void Store(const Checkpoint& checkpoint, Member& member) {
    for (const kv::Delta& delta : checkpoint.deltas) {
      kv::Merge(delta, &member.files.image);
    }
    member.replica->CheckpointStored(checkpoint.id, now_);
  }

  // Each snapshot is a single chunk here.
  PartOutcome Install(const raft::SnapshotPart& part, Member& member) {
    PartOutcome outcome;
    member.files.image = *kv::DecodePart(part, &outcome.rejected);
    outcome.installed = std::make_unique<kv::Machine>(*kv::Machine::FromImage(member.files.image));
    ++installations_;
    return outcome;
  }

  void Deliver() {
    while (DeliverNext()) {
    }
  }

  Instant now_;
  std::map<std::uint64_t, std::string> diverged_;
  std::map<NodeId, Member> members_;
  std::deque<raft::Message> network_;
  NodeId isolated_;
  std::function<bool(const raft::Message&)> drops_;
  RequestId last_request_;
  std::map<RequestId, decltype(Reply::result)> replies_;
  std::vector<WatchResponse> watch_responses_;
  std::size_t installations_ = 0;
  StepWork max_work_;
  std::uint64_t loads_ = 0;
  bool pauses_logs_ = false;
  bool stalls_loads_ = false;
  bool stalls_installation_ = false;
  std::optional<ReceivedPart> stalled_chunk_;
  bool has_lost_value_ = false;
};

// Three replicas with a leader, at the latest cluster version.
class ThreeReplicasTest : public testing::Test {
 protected:
  ThreeReplicasTest() { replicas_.Run(Seconds(2)); }

  Replicas replicas_{3};
  const std::uint64_t leader_ = replicas_.Leader();
  const std::uint64_t follower_ = leader_ == 1 ? 2 : 1;
};

inline kv::Transact PutCommand(const std::string& key, const std::string& value) {
  return {.transaction = kv::PutTransaction(key, value)};
}

}  // namespace lockstep

#endif  // LOCKSTEP_TESTS_CORE_REPLICA_REPLICAS_H_
