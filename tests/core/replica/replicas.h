// Replicas joined by hand: their disks, their network and their clients are a test's.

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

#include "core/assert.h"
#include "core/kv/command/requests.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/part.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "core/replica.h"
#include "tests/core/kv/open_image.h"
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
      // Members that tell who they are get the newest rules.
      if (config.raft.incarnation != Incarnation()) {
        config.raft.incarnation = {100 + id};
      }
      members_[{id}].config = config;
      members_[{id}].files.image.membership.membership = raft::MembershipOf(voters);
      Restart(id);
    }
  }

  // A server whose settings are not those of the others.
  void RestartWith(std::uint64_t id, const std::function<void(ReplicaConfig&)>& adjust) {
    adjust(members_.at(NodeId{id}).config);
    Restart(id);
  }
  // Its checkpoints stay in flight until FinishCheckpoints().
  void StallCheckpoints(std::uint64_t id) { members_.at(NodeId{id}).stores_checkpoints = false; }
  void FinishCheckpoints(std::uint64_t id) {
    Member& member = members_.at(NodeId{id});
    member.stores_checkpoints = true;
    Store(*std::exchange(member.stalled, std::nullopt), member);
    Collect(id);
    Deliver();
  }

  // Loads of values wait until FinishLoads().
  void StallLoads() { stalls_loads_ = true; }
  void FinishLoads(std::uint64_t id) {
    stalls_loads_ = false;
    Collect(id);
    Deliver();
  }
  std::uint64_t loads() const { return loads_; }  // that were carried out
  bool has_lost_value() const { return has_lost_value_; }

  Replica& replica(std::uint64_t id) { return *members_.at(NodeId{id}).replica; }
  StoredState& files(std::uint64_t id) { return members_.at(NodeId{id}).files; }

  void Restart(std::uint64_t id) {
    Member& member = members_.at(NodeId{id});
    std::string error;
    member.replica = Replica::Start(member.config, member.files, Random(id), now_, &error);
    CORE_ASSERT(member.replica.has_value());
    Collect(id);
  }

  void Cut(std::uint64_t id) { cut_ = {id}; }
  void Heal() { cut_ = {}; }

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

  std::uint64_t Leader() {
    Run(Seconds(5));
    std::uint64_t leader = 0;
    for (auto& [id, member] : members_) {
      if (id != cut_ && member.replica->GetStatus(now_).role == Role::kLeader) {
        leader = id.value;
      }
    }
    CORE_ASSERT(leader != 0);
    return leader;
  }

  // Submits without waiting for the answer.
  RequestId Submit(std::uint64_t node, decltype(Request::body) body, Duration patience = Seconds(1),
                   bool forwards = false, bool waits_for_leader = false,
                   kv::Credentials credentials = {}, std::uint64_t client = 0) {
    last_request_ = last_request_.Next();
    replica(node).Submit({.id = last_request_,
                          .deadline = now_ + patience,
                          .body = std::move(body),
                          .forwards = forwards,
                          .waits_for_leader = waits_for_leader,
                          .credentials = std::move(credentials),
                          .client = client},
                         now_);
    Collect(node);
    return last_request_;
  }

  // Submits and lets time pass until the answer has come.
  decltype(Reply::result) Ask(std::uint64_t node, decltype(Request::body) body) {
    const RequestId id = Submit(node, std::move(body));
    Deliver();
    for (int i = 0; i < 300 && replies_.count(id) == 0; ++i) {
      Run(Milliseconds(10));
    }
    return replies_.at(id);
  }

  // Submits and returns the refusal that must be the answer.
  Refusal AskForRefusal(std::uint64_t node, decltype(Request::body) body) {
    return std::get<Refusal>(Ask(node, std::move(body)));
  }

  kv::TransactionResult Put(std::uint64_t node, const std::string& key, const std::string& value) {
    return std::get<kv::TransactionResult>(std::get<kv::CommandResult>(
        Ask(node, kv::Transact{.transaction = kv::PutTransaction(key, value)})));
  }

  // There are so many bytes left on the disk of a node, all of them outside its files.
  void SetRoom(std::uint64_t node, std::uint64_t bytes) {
    replica(node).DiskHas({.free_bytes = bytes}, now_);
    Collect(node);
  }

  // The messages that are under way.
  std::deque<raft::Message>& network() { return network_; }

  // False if nothing is under way.
  bool DeliverNext() {
    if (network_.empty()) {
      return false;
    }
    const raft::Message message = std::move(network_.front());
    network_.pop_front();
    if (message.from != cut_ && message.to != cut_) {
      replica(message.to.value).Receive(message, now_);
      Collect(message.to.value);
    }
    return true;
  }

  std::map<RequestId, decltype(Reply::result)>& replies() { return replies_; }
  const std::vector<WatchResponse>& watch_answers() const { return watch_answers_; }
  const StepWork& most_work() const { return most_work_; }  // in any step so far
  std::size_t installations() const { return installations_; }
  // Who has found that its data is wrong, and why.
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
  };

  void Collect(std::uint64_t id) {
    Member& member = members_.at(NodeId{id});
    for (bool more = true; more;) {
      more = false;
      Effects effects = member.replica->TakeEffects();
      most_work_.applied = std::max(most_work_.applied, effects.work.applied);
      most_work_.read = std::max(most_work_.read, effects.work.read);
      most_work_.watched = std::max(most_work_.watched, effects.work.watched);
      for (raft::Message& message : effects.messages) {
        network_.push_back(std::move(message));
      }
      if (effects.diverged) {
        EXPECT_TRUE(diverged_.emplace(id, *effects.diverged).second) << "told twice";
      }
      for (Reply& reply : effects.replies) {
        EXPECT_FALSE(diverged_.contains(id)) << "one that has diverged answers";
        const bool first = replies_.emplace(reply.id, std::move(reply.result)).second;
        EXPECT_TRUE(first) << "answered twice";
      }
      watch_answers_.insert(watch_answers_.end(), effects.watch_answers.begin(),
                            effects.watch_answers.end());
      if (effects.write) {
        raft::Store(*effects.write, member.files.log);
        member.replica->Persisted(effects.write->id, now_);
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
          member.replica->SnapshotPartStored(received->id, Install(received->part, member), now_);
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

  // Snapshots are whole here.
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
  NodeId cut_;
  RequestId last_request_;
  std::map<RequestId, decltype(Reply::result)> replies_;
  std::vector<WatchResponse> watch_answers_;
  std::size_t installations_ = 0;
  StepWork most_work_;
  std::uint64_t loads_ = 0;
  bool stalls_loads_ = false;
  bool has_lost_value_ = false;
};

inline kv::Transact PutCommand(const std::string& key, const std::string& value) {
  return {.transaction = kv::PutTransaction(key, value)};
}

}  // namespace lockstep

#endif  // LOCKSTEP_TESTS_CORE_REPLICA_REPLICAS_H_
