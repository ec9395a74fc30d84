// Snapshots: when one is sent, what it brings, and what comes between.

#include <gtest/gtest.h>

#include <algorithm>

#include "tests/core/raft/scenarios/messages.h"

namespace lockstep::raft {
namespace {

class SnapshotScenario : public testing::Test {
 protected:
  // Server 3 misses what the others commit, checkpoint and forget; then it is back, and the leader
  // wants a snapshot for it.
  void LeaveServer3Behind() {
    cluster_.Elect(1);
    cluster_.Isolate(3);
    Write();
    AwaitTimeoutOfIsolatedServer();
    cluster_.Checkpoint(1);
    cluster_.Checkpoint(2);
    cluster_.Heal();
    cluster_.Run(Milliseconds(800));
    ASSERT_EQ(cluster_.snapshots_wanted(1), std::vector<NodeId>{{3}});
  }
  // Until then the leader keeps the entries that the server lacks.
  void AwaitTimeoutOfIsolatedServer() { cluster_.Run(Seconds(1)); }
  // Sends it, and lets it arrive.
  void SendSnapshotTo3() {
    cluster_.SendSnapshot(1, 3);
    cluster_.Deliver();
    ASSERT_TRUE(cluster_.received_snapshot(3).has_value());
  }
  void Write() {
    for (int i = 0; i < 5; ++i) {
      cluster_.Propose(1, std::to_string(i));
      cluster_.Deliver();
    }
    cluster_.Run(Milliseconds(150));
  }
  Progress::State StateOf3() { return cluster_.node(1).progress({3})->state(); }

  explicit SnapshotScenario(std::uint64_t log_bytes_max = 1 << 20,
                            std::uint64_t log_growth_max = 1 << 20)
      : cluster_(3, [log_bytes_max, log_growth_max](Config& config) {
          config.snapshot_log_growth_max = log_growth_max;
          config.entries_retained = 0;
          config.snapshot_log_bytes_max = log_bytes_max;
        }) {}

  RaftCluster cluster_;
};

// The log is not kept for snapshots.
class CrampedSnapshotScenario : public SnapshotScenario {
 protected:
  CrampedSnapshotScenario() : SnapshotScenario(0) {}
};

// etcd: SlowNodeRestore, slow_follower_after_compaction, RestoreFromSnapMsg. ScyllaDB:
// take_snapshot_and_stream.
TEST_F(SnapshotScenario, AfterASnapshotEntriesFollowAsToAnyOther) {
  LeaveServer3Behind();
  SendSnapshotTo3();
  cluster_.InstallSnapshot(3);
  cluster_.Deliver();
  EXPECT_EQ(StateOf3(), Progress::State::kReplicate);
  cluster_.Propose(1, "after");
  cluster_.Run(Milliseconds(150));
  EXPECT_EQ(cluster_.node(3).log().last(), cluster_.node(1).log().last());
  EXPECT_EQ(cluster_.node(3).commit_index(), cluster_.node(1).commit_index());
  EXPECT_EQ(cluster_.snapshots_wanted(1).size(), 1u);
  cluster_.Restart(3);
  EXPECT_EQ(cluster_.node(3).log().last(), cluster_.node(1).log().last());
}

// etcd: PendingSnapshotPauseReplication, SendAppendForProgressSnapshot. ScyllaDB:
// snapshot_follower_is_quiet.
TEST_F(SnapshotScenario, WhileASnapshotIsUnderWayOnlyHeartbeatsGoThere) {
  LeaveServer3Behind();
  SendSnapshotTo3();
  const std::size_t since = cluster_.sent().size();
  Write();
  EXPECT_EQ(StateOf3(), Progress::State::kSnapshot);
  EXPECT_FALSE(Sent<AppendEntries>(cluster_, 1, 3, since).empty());
  for (const AppendEntries& append : Sent<AppendEntries>(cluster_, 1, 3, since)) {
    EXPECT_TRUE(append.entries.empty());
  }
  EXPECT_TRUE(Sent<InstallSnapshot>(cluster_, 1, 3, since).empty());
}

// etcd: snapshot_succeed_via_app_resp and its _behind variant. Another way than the leader's
// snapshot brought the follower's log up to date.
TEST_F(SnapshotScenario, WhoCatchesUpByOtherMeansIsSentEntriesOnceItHasWhatTheSnapshotHolds) {
  LeaveServer3Behind();
  cluster_.Drop(Is<InstallSnapshot>);
  cluster_.SendSnapshot(1, 3);
  const Index needed = cluster_.node(1).log().base().index;
  const auto answer = [&](Index match) {
    cluster_.Receive(From(3, 1, cluster_.node(1).current_term(),
                          AppendEntriesReply{.success = true, .match = match, .hint = {}}));
  };
  answer(needed.Previous());
  EXPECT_EQ(StateOf3(), Progress::State::kSnapshot);
  answer(needed);
  EXPECT_EQ(StateOf3(), Progress::State::kReplicate);
  EXPECT_EQ(cluster_.node(1).progress({3})->next_index(), needed.Next());
}

// What was under way to it when its leader gave that up for lost.
TEST_F(SnapshotScenario, WhoCatchesUpBeforeAPartHasLeftIsSentEntries) {
  LeaveServer3Behind();
  const Index base = cluster_.node(1).log().base().index;
  const auto answer = [&](Index match) {
    cluster_.Receive(From(3, 1, cluster_.node(1).current_term(),
                          AppendEntriesReply{.success = true, .match = match, .hint = {}}));
  };
  answer(base.Previous());
  EXPECT_EQ(StateOf3(), Progress::State::kSnapshot);
  answer(base);
  EXPECT_NE(StateOf3(), Progress::State::kSnapshot);
  EXPECT_EQ(cluster_.node(1).progress({3})->next_index(), base.Next());
  const std::size_t since = cluster_.sent().size();
  cluster_.SendSnapshot(1, 3);  // it was being read
  EXPECT_TRUE(Sent<InstallSnapshot>(cluster_, 1, 3, since).empty());
}

// etcd: RestoreIgnoreSnapshot, fast-forward. The entries are here and only their commit is not.
TEST_F(SnapshotScenario, ASnapshotOfEntriesThatAreHereOnlyCommitsThem) {
  cluster_.SetLog(2, {1, 1, 1}, 1);
  cluster_.Receive(From(1, 2, {2}, InstallSnapshot{.part = {.last_included = {{2}, {1}}}}));
  EXPECT_FALSE(cluster_.received_snapshot(2).has_value());
  EXPECT_EQ(cluster_.node(2).commit_index(), Index{2});
  EXPECT_EQ(cluster_.node(2).log().last_index(), Index{3}) << "nothing is thrown away";
}

// etcd: Restore. The same place in the log, with another term: what is there is worth nothing.
TEST_F(SnapshotScenario, ASnapshotReplacesALogThatConflictsWithIt) {
  LeaveServer3Behind();
  cluster_.SetLog(3, {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}, 0);
  SendSnapshotTo3();
  cluster_.InstallSnapshot(3);
  cluster_.Deliver();
  EXPECT_EQ(cluster_.node(3).log().last(), cluster_.node(1).log().last());
  EXPECT_EQ(cluster_.disk(3).base, cluster_.node(1).log().base());
  EXPECT_TRUE(cluster_.disk(3).entries.empty());
}

// ScyllaDB: append_entry_inside_snapshot.
TEST_F(SnapshotScenario, AnAppendThatBeginsInsideTheSnapshotIsTakenFromItsEndOn) {
  LeaveServer3Behind();
  SendSnapshotTo3();
  cluster_.InstallSnapshot(3);
  cluster_.Deliver();
  const LogPosition base = cluster_.node(3).log().base();
  ASSERT_GE(base.index, Index{4});
  std::vector<Entry> entries = Entries(base.index.value - 1, {1, 1, 1, 1});
  for (Entry& entry : entries) {
    entry.term = base.term;
    entry.time = cluster_.node(1).log().last_time();
  }
  const LogPosition previous = {entries.front().index.Previous(), base.term};
  const std::size_t since = cluster_.sent().size();
  cluster_.Receive(From(1, 3, cluster_.node(1).current_term(),
                        AppendEntries{.previous = previous, .entries = entries}));
  EXPECT_EQ(cluster_.node(3).log().base(), base);
  EXPECT_EQ(cluster_.node(3).log().last_index(), entries.back().index);
  EXPECT_EQ(Sent<AppendEntriesReply>(cluster_, 3, 1, since).back().match, entries.back().index);
}

// nemesis: snapshot_uses_correct_term. After a snapshot the log's last term is the snapshot's, by
// which votes are given.
TEST_F(SnapshotScenario, AServerVotesByTheTermOfItsSnapshot) {
  LeaveServer3Behind();
  SendSnapshotTo3();
  cluster_.InstallSnapshot(3);
  cluster_.Deliver();
  const LogPosition last = cluster_.node(3).log().last();
  cluster_.Restart(3);
  EXPECT_EQ(cluster_.node(3).log().last(), last);
  const Term later = cluster_.node(3).current_term().Next();
  const RequestVote shorter{.last_log = {last.index.Previous(), last.term}};
  cluster_.Receive(From(2, 3, later, shorter));
  EXPECT_FALSE(Sent<RequestVoteReply>(cluster_, 3, 2).back().granted);
  cluster_.Receive(From(2, 3, later, RequestVote{.last_log = last}));
  EXPECT_TRUE(Sent<RequestVoteReply>(cluster_, 3, 2).back().granted);
}

// NuRaft: snapshot_leader_switch. cowsql: NewTermWhileInstalling. ScyllaDB:
// leader_change_during_snapshot_transfer.
TEST_F(SnapshotScenario, ASnapshotOfADeposedLeaderIsInstalledAndToldToTheNext) {
  LeaveServer3Behind();
  SendSnapshotTo3();
  cluster_.Isolate(1);
  cluster_.Elect(2);
  cluster_.Run(Milliseconds(150));
  ASSERT_EQ(cluster_.node(3).leader(), NodeId{2});
  // What server 3 will have is not known before that is installed: nothing is sent in vain.
  ASSERT_TRUE(cluster_.snapshots_wanted(2).empty());
  const std::size_t since = cluster_.sent().size();
  cluster_.InstallSnapshot(3);
  cluster_.Run(Seconds(2));
  EXPECT_TRUE(Sent<InstallSnapshotReply>(cluster_, 3, 1, since).empty());
  EXPECT_TRUE(cluster_.snapshots_wanted(2).empty());
  EXPECT_EQ(cluster_.node(3).log().last(), cluster_.node(2).log().last());
  EXPECT_EQ(cluster_.node(3).commit_index(), cluster_.node(2).commit_index());
}

// The same, when the next leader's log begins later than that snapshot ends: it sends its own, once
// server 3 can say what it has.
TEST_F(SnapshotScenario, TheNextLeaderSendsWhatASnapshotOfTheLastOneLacks) {
  LeaveServer3Behind();
  SendSnapshotTo3();
  Write();
  cluster_.Checkpoint(2);
  cluster_.Isolate(1);
  cluster_.Elect(2);
  cluster_.Run(Milliseconds(150));
  ASSERT_TRUE(cluster_.snapshots_wanted(2).empty());
  cluster_.InstallSnapshot(3);
  ASSERT_LT(cluster_.node(3).log().last_index(), cluster_.node(2).log().base().index);
  cluster_.Run(Seconds(1));
  ASSERT_EQ(cluster_.snapshots_wanted(2), std::vector<NodeId>{{3}});
  cluster_.SendSnapshot(2, 3);
  cluster_.Deliver();
  cluster_.InstallSnapshot(3);
  cluster_.Run(Milliseconds(100));
  EXPECT_EQ(cluster_.node(3).log().last(), cluster_.node(2).log().last());
}

// etcd: SnapshotFailure.
TEST_F(SnapshotScenario, AServerThatCouldNotInstallASnapshotGetsItAgain) {
  LeaveServer3Behind();
  SendSnapshotTo3();
  cluster_.received_snapshot(3).reset();
  cluster_.node(3).PartRejected("its bytes are damaged");
  cluster_.Collect(3);
  EXPECT_FALSE(cluster_.node(3).installing());
  cluster_.Run(Seconds(35));
  ASSERT_GE(cluster_.snapshots_wanted(1).size(), 2u);
  SendSnapshotTo3();
  cluster_.InstallSnapshot(3);
  cluster_.Deliver();
  EXPECT_EQ(cluster_.node(3).log().last(), cluster_.node(1).log().last());
}

// NuRaft: snapshot_creation_index_inversion. The log was compacted while the snapshot was read, as
// it had grown too large to wait for it.
TEST_F(CrampedSnapshotScenario, ASnapshotThatIsOlderThanTheLogIsNotSent) {
  LeaveServer3Behind();
  Write();
  cluster_.Checkpoint(1);
  const std::size_t since = cluster_.sent().size();
  cluster_.SendSnapshot(1, 3);
  EXPECT_TRUE(Sent<InstallSnapshot>(cluster_, 1, 3, since).empty());
  EXPECT_EQ(cluster_.snapshots_wanted(1).size(), 2u) << "another one is asked for at once";
  SendSnapshotTo3();
  cluster_.InstallSnapshot(3);
  cluster_.Deliver();
  EXPECT_EQ(cluster_.node(3).log().last(), cluster_.node(1).log().last());
}

// etcd: IgnoreProvidingSnap, SnapshotAbort: an answer from storage that nobody waits for any more.
TEST_F(SnapshotScenario, ASnapshotThatIsReadTooLateIsNotSent) {
  LeaveServer3Behind();
  cluster_.Receive(From(3, 1, cluster_.node(1).current_term().Next(), AppendEntriesReply{}));
  ASSERT_EQ(cluster_.node(1).role(), Role::kFollower);
  cluster_.SendSnapshot(1, 3);
  cluster_.Deliver();
  EXPECT_FALSE(cluster_.received_snapshot(3).has_value());
}

// etcd: RestoreWithLearner, LearnerReceiveSnapshot. ScyllaDB: non_voter_confchange_in_snapshot,
// rpc_load_conf_from_snapshot.
TEST_F(SnapshotScenario, ANewServerLearnsWhoBelongsToTheClusterFromItsSnapshot) {
  cluster_.Elect(1);
  Write();
  cluster_.AddServer(4, {9});
  ASSERT_EQ(cluster_.Change(1, {.add = NewMember{.incarnation = {9}, .promote = false}}), "");
  cluster_.Isolate(4);
  cluster_.Run(Milliseconds(300));
  cluster_.Checkpoint(1);
  cluster_.Heal();
  cluster_.Run(Milliseconds(800));
  ASSERT_EQ(cluster_.snapshots_wanted(1), std::vector<NodeId>{{4}});
  EXPECT_EQ(ToText(cluster_.node(4).membership().membership), "nobody");
  cluster_.SendSnapshot(1, 4);
  cluster_.Deliver();
  cluster_.InstallSnapshot(4);
  cluster_.Deliver();
  EXPECT_EQ(ToText(cluster_.node(4).membership().membership), "voters 1 2 3, learner 4");
  cluster_.Restart(4);
  EXPECT_EQ(ToText(cluster_.node(4).membership().membership), "voters 1 2 3, learner 4");
}

// etcd: RestoreVoterToLearner. The server missed that it was demoted.
TEST_F(SnapshotScenario, AVoterLearnsFromASnapshotThatItHasNoVoteAnyMore) {
  cluster_.Elect(1);
  cluster_.Run(Milliseconds(300));
  cluster_.Isolate(3);
  ASSERT_EQ(cluster_.Change(1, {.standings = {{{3}, Standing::kLearner}}}), "");
  cluster_.Run(Milliseconds(300));
  ASSERT_EQ(ToText(cluster_.node(1).committed_membership().membership), "voters 1 2, learner 3");
  AwaitTimeoutOfIsolatedServer();
  cluster_.Checkpoint(1);
  EXPECT_EQ(ToText(cluster_.node(3).membership().membership), "voters 1 2 3");
  cluster_.Heal();
  cluster_.Run(Milliseconds(800));
  ASSERT_EQ(cluster_.snapshots_wanted(1).size(), 1u);
  SendSnapshotTo3();
  cluster_.InstallSnapshot(3);
  cluster_.Deliver();
  EXPECT_EQ(ToText(cluster_.node(3).membership().membership), "voters 1 2, learner 3");
  cluster_.Isolate(3);
  cluster_.Run(Seconds(10));
  EXPECT_EQ(cluster_.node(3).role(), Role::kFollower) << "it does not campaign";
}

// etcd: RestoreLearnerPromotion. The learner missed that it was promoted.
TEST_F(SnapshotScenario, ALearnerLearnsFromASnapshotThatItHasAVote) {
  cluster_.Elect(1);
  cluster_.Run(Milliseconds(300));
  cluster_.AddServer(4, {9});
  ASSERT_EQ(cluster_.Change(1, {.add = NewMember{.incarnation = {9}, .promote = false}}), "");
  cluster_.Run(Seconds(1));
  cluster_.Isolate(4);
  ASSERT_EQ(cluster_.Change(1, {.standings = {{{4}, Standing::kVoter}}}), "");
  cluster_.Run(Milliseconds(300));
  AwaitTimeoutOfIsolatedServer();
  cluster_.Checkpoint(1);
  ASSERT_EQ(ToText(cluster_.node(4).membership().membership), "voters 1 2 3, learner 4");
  cluster_.Heal();
  cluster_.Run(Milliseconds(800));
  ASSERT_EQ(cluster_.snapshots_wanted(1), std::vector<NodeId>{{4}});
  cluster_.SendSnapshot(1, 4);
  cluster_.Deliver();
  cluster_.InstallSnapshot(4);
  cluster_.Deliver();
  EXPECT_EQ(ToText(cluster_.node(4).membership().membership), "voters 1 2 3 4");
  ASSERT_EQ(cluster_.Transfer(1, 4), "");
  cluster_.Deliver();
  EXPECT_EQ(cluster_.Leader(), 4u);
}

// etcd: RestoreWithVotersOutgoing. What was committed last when the snapshot was made is the joint
// configuration.
TEST_F(SnapshotScenario, ASnapshotThatEndsInAJointConfigurationBringsBothHalves) {
  cluster_.Elect(1);
  cluster_.Run(Milliseconds(300));
  cluster_.Isolate(3);
  cluster_.Drop([](const Message& m) {
    const auto* append = std::get_if<AppendEntries>(&m.body);
    return append != nullptr && !append->entries.empty() &&
           append->entries.back().kind == EntryKind::kMembership &&
           !DecodeMembership(append->entries.back().payload.view())->IsJoint();
  });
  ASSERT_EQ(cluster_.Change(1, {.standings = {{{3}, Standing::kLearner}}}), "");
  cluster_.Run(Milliseconds(300));
  const std::string joint = "voters 1 2, leaving voters 1 2 3, learner 3";
  ASSERT_EQ(ToText(cluster_.node(1).committed_membership().membership), joint);
  AwaitTimeoutOfIsolatedServer();
  cluster_.Checkpoint(1);
  cluster_.Heal();
  cluster_.Run(Milliseconds(800));
  ASSERT_EQ(cluster_.snapshots_wanted(1), std::vector<NodeId>{{3}});
  SendSnapshotTo3();
  cluster_.InstallSnapshot(3);
  EXPECT_EQ(ToText(cluster_.node(3).membership().membership), joint);
  cluster_.Restart(3);
  EXPECT_EQ(ToText(cluster_.node(3).membership().membership), joint);
  cluster_.Drop(nullptr);
  cluster_.Run(Seconds(1));
  EXPECT_EQ(ToText(cluster_.node(3).membership().membership), "voters 1 2, learner 3");
}

// cowsql: RollbackConfigurationToSnapshot. ScyllaDB: configuration_truncate_restore_from_snp.
TEST_F(SnapshotScenario, ATruncatedChangeBringsTheSnapshotsConfigurationBack) {
  cluster_.Elect(1);
  Write();
  cluster_.Checkpoint(1);
  cluster_.Isolate(1);
  ASSERT_EQ(cluster_.Change(1, {.add = NewMember{.incarnation = {9}}}), "");
  cluster_.Restart(1);
  ASSERT_EQ(ToText(cluster_.node(1).membership().membership), "voters 1 2 3, learner 4");
  cluster_.Elect(2);
  cluster_.Heal();
  cluster_.Run(Seconds(1));
  EXPECT_EQ(ToText(cluster_.node(1).membership().membership), "voters 1 2 3");
  EXPECT_EQ(cluster_.node(1).log().last(), cluster_.node(2).log().last());
}

// ---- Parts. The receivers' disks are as fast as in the other scenarios: a part is durable at
// once.

class PartsScenario : public SnapshotScenario {
 protected:
  PartsScenario() { cluster_.SplitSnapshots(4); }
  void SendPartTo3() {
    cluster_.SendSnapshot(1, 3);
    cluster_.Run(Milliseconds(20));  // the next one may be read then
  }
  void FinishSnapshot(std::uint64_t leader) {
    for (int i = 0; i < 4 && !cluster_.received_snapshot(3).has_value(); ++i) {
      cluster_.SendSnapshot(leader, 3);
      cluster_.Run(Milliseconds(50));
    }
    ASSERT_TRUE(cluster_.received_snapshot(3).has_value());
    cluster_.InstallSnapshot(3);
    cluster_.Run(Milliseconds(300));
    EXPECT_EQ(cluster_.node(3).log().last(), cluster_.node(leader).log().last());
  }
};

TEST_F(PartsScenario, EachPartIsReadOnceAndInOrder) {
  LeaveServer3Behind();
  for (std::uint64_t part = 0; part < 4; ++part) {
    EXPECT_FALSE(cluster_.received_snapshot(3).has_value());
    EXPECT_EQ(cluster_.OffsetsWanted(1, 3).size(), part + 1);
    EXPECT_EQ(cluster_.OffsetsWanted(1, 3).back(), part);
    SendPartTo3();
  }
  cluster_.InstallSnapshot(3);
  cluster_.Deliver();
  EXPECT_EQ(StateOf3(), Progress::State::kReplicate);
}

TEST_F(PartsScenario, AfterTheFirstResponseFourPartsAreInFlight) {
  cluster_.SplitSnapshots(10);
  LeaveServer3Behind();
  cluster_.Drop(Is<InstallSnapshotReply>);
  SendPartTo3();
  EXPECT_EQ(cluster_.OffsetsWanted(1, 3).size(), 1u) << "the first goes alone";
  const auto deliver_last_response = [&] {
    cluster_.Receive(From(3, 1, cluster_.node(1).current_term(),
                          Sent<InstallSnapshotReply>(cluster_, 3, 1).back()));
  };
  deliver_last_response();
  for (int i = 0; i < 4; ++i) {
    SendPartTo3();
  }
  EXPECT_EQ(cluster_.OffsetsWanted(1, 3), (std::vector<std::uint64_t>{0, 1, 2, 3, 4}));
  EXPECT_EQ(cluster_.node(3).received().next, 5u);
  deliver_last_response();
  EXPECT_EQ(cluster_.OffsetsWanted(1, 3).back(), 5u);
}

TEST_F(PartsScenario, ALostPartIsSentAgainWhenTheNextOneArrives) {
  LeaveServer3Behind();
  SendPartTo3();
  cluster_.Drop(Is<InstallSnapshot>);
  SendPartTo3();
  cluster_.Drop(nullptr);
  SendPartTo3();
  EXPECT_EQ(cluster_.OffsetsWanted(1, 3), (std::vector<std::uint64_t>{0, 1, 2, 1}));
  FinishSnapshot(1);
}

TEST_F(PartsScenario, WhatIsWrittenMeanwhileFollowsTheSnapshotWithoutAHole) {
  LeaveServer3Behind();
  const Index included = cluster_.node(1).log().base().index;
  SendPartTo3();
  Write();
  cluster_.Checkpoint(1);
  EXPECT_EQ(cluster_.node(1).log().base().index, included) << "what follows the snapshot is gone";
  FinishSnapshot(1);
  EXPECT_EQ(cluster_.OffsetsWanted(1, 3), (std::vector<std::uint64_t>{0, 1, 2, 3}));
  EXPECT_GT(cluster_.node(1).log().base().index, included) << "the log is kept for nobody";
  EXPECT_FALSE(cluster_.view_is_open(1));
}

class BoundedLogScenario : public SnapshotScenario {
 protected:
  BoundedLogScenario() : SnapshotScenario(/*log_bytes_max=*/0, /*log_growth_max=*/0) {}
};

TEST_F(BoundedLogScenario, SentPartsDoNotRaiseTheLimitOfTheLog) {
  cluster_.SplitSnapshots(4);
  LeaveServer3Behind();
  cluster_.SendSnapshot(1, 3);
  cluster_.Propose(1, "x");
  cluster_.Run(Milliseconds(150));
  ASSERT_TRUE(cluster_.view_is_open(1));
  cluster_.Checkpoint(1);
  EXPECT_FALSE(cluster_.view_is_open(1));
}

TEST_F(PartsScenario, ALostConnectionCostsOnlyThePartsInFlight) {
  LeaveServer3Behind();
  SendPartTo3();
  SendPartTo3();
  cluster_.Isolate(3);
  cluster_.SendSnapshot(1, 3);
  cluster_.Run(Seconds(10));
  cluster_.Heal();
  cluster_.Run(Seconds(1));
  EXPECT_EQ(cluster_.OffsetsWanted(1, 3), (std::vector<std::uint64_t>{0, 1, 2, 3, 2}));
  FinishSnapshot(1);
}

TEST_F(PartsScenario, AReceiverGoesOnAfterARestart) {
  LeaveServer3Behind();
  SendPartTo3();
  SendPartTo3();
  cluster_.Stop(3);
  cluster_.Run(Seconds(10));
  cluster_.Restart(3);
  cluster_.Run(Seconds(1));
  EXPECT_EQ(cluster_.OffsetsWanted(1, 3).back(), 2u);
  FinishSnapshot(1);
}

// The next leader knows nothing of it. Its first part is answered with what is there already, if it
// sends the same snapshot.
TEST_F(PartsScenario, TheNextLeaderGoesOnWithTheSameSnapshot) {
  LeaveServer3Behind();
  SendPartTo3();
  SendPartTo3();
  cluster_.Isolate(1);
  cluster_.Elect(2);
  cluster_.Run(Milliseconds(150));
  FinishSnapshot(2);
  EXPECT_EQ(cluster_.OffsetsWanted(2, 3), (std::vector<std::uint64_t>{0, 2, 3}));
}

TEST_F(PartsScenario, TheNextLeaderBeginsAnewWithAnotherSnapshot) {
  LeaveServer3Behind();
  SendPartTo3();
  Write();
  cluster_.Checkpoint(2);
  cluster_.Isolate(1);
  cluster_.Elect(2);
  cluster_.Run(Milliseconds(150));
  FinishSnapshot(2);
  EXPECT_EQ(cluster_.OffsetsWanted(2, 3), (std::vector<std::uint64_t>{0, 1, 2, 3}));
}

// Copies of parts and of answers that come late change nothing.
TEST_F(PartsScenario, PartsAndAnswersThatComeTwiceAreHarmless) {
  LeaveServer3Behind();
  SendPartTo3();
  SendPartTo3();
  for (const Message& message : std::vector<Message>(cluster_.sent())) {
    if (Is<InstallSnapshot>(message) || Is<InstallSnapshotReply>(message)) {
      cluster_.Receive(message);
    }
  }
  cluster_.Deliver();
  EXPECT_EQ(cluster_.OffsetsWanted(1, 3), (std::vector<std::uint64_t>{0, 1, 2}));
  FinishSnapshot(1);
}

// One that catches up by other means, or gets a newer snapshot, has no use for what it kept.
TEST_F(PartsScenario, PartsThatAreOfNoUseAreForgotten) {
  LeaveServer3Behind();
  SendPartTo3();
  ASSERT_NE(cluster_.node(3).received(), ReceivedParts());
  const LogPosition included = cluster_.node(3).received().last_included;
  std::vector<Entry> entries;  // as server 2 got them
  for (const AppendEntries& append : Sent<AppendEntries>(cluster_, 1, 2)) {
    for (const Entry& entry : append.entries) {
      if (entry.index.value == entries.size() + 1) {
        entries.push_back(entry);
      }
    }
  }
  cluster_.Receive(From(1, 3, cluster_.node(1).current_term(),
                        AppendEntries{.entries = entries, .leader_commit = included.index}));
  EXPECT_EQ(cluster_.node(3).received(), ReceivedParts());
}

// Both wait for the same leader, whose parts of one second are worth a second for them together.
TEST(SnapshotPaceTest, AllFollowersTogetherGetSoManyBytesInASecond) {
  RaftCluster cluster(3, [](Config& config) {
    config.entries_retained = 0;
    config.snapshot_bytes_per_second = 10;  // a part has 5
  });
  cluster.SplitSnapshots(100);
  cluster.Elect(1);
  cluster.Run(Milliseconds(300));
  cluster.AddServer(4, {9});
  cluster.AddServer(5, {8});
  cluster.Isolate(4);
  cluster.Isolate(5);
  ASSERT_EQ(cluster.Change(1, {.add = NewMember{.incarnation = {9}, .promote = false}}), "");
  cluster.Run(Milliseconds(300));
  ASSERT_EQ(cluster.Change(1, {.add = NewMember{.incarnation = {8}, .promote = false}}), "");
  cluster.Run(Milliseconds(300));
  cluster.Checkpoint(1);
  cluster.Heal();
  std::size_t answered = 0;
  for (int i = 0; i < 1000; ++i) {
    cluster.Run(Milliseconds(10));
    while (answered < cluster.snapshots_wanted(1).size()) {
      cluster.SendSnapshot(1, cluster.snapshots_wanted(1)[answered++].value);
    }
  }
  const std::size_t to_4 = Sent<InstallSnapshot>(cluster, 1, 4).size();
  const std::size_t to_5 = Sent<InstallSnapshot>(cluster, 1, 5).size();
  EXPECT_GE(to_4 + to_5, 16u);
  EXPECT_LE(to_4 + to_5, 22u) << "ten seconds' worth, and one for each more";
  EXPECT_LE(std::max(to_4, to_5) - std::min(to_4, to_5), 1u) << "one waits for the other";
}

}  // namespace
}  // namespace lockstep::raft
