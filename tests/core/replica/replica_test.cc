// The replica's promises to clients and to its driver.

#include "core/replica.h"

#include <gtest/gtest.h>

#include "core/assert.h"
#include "core/kv/codec.h"
#include "core/kv/command/compressed_value.h"
#include "core/kv/command/requests.h"
#include "core/kv/format/digest.h"
#include "core/kv/format/part.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "tests/core/kv/log.h"
#include "tests/core/kv/parsed_image.h"
#include "tests/core/replica/replicas.h"

namespace lockstep {
namespace {

TEST(ReplicaTest, AWriteIsReadBack) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  EXPECT_EQ(replicas.Put(leader, "k", "v").revision, Revision{2});
  const auto read = std::get<ReadResult>(replicas.Call(leader, Read{{"k", "absent"}}));
  ASSERT_TRUE(read.keys[0].has_value());
  EXPECT_EQ(read.keys[0]->value, "v");
  EXPECT_FALSE(read.keys[1].has_value());
  EXPECT_EQ(read.revision, Revision{2});
}

TEST(ReplicaTest, AFollowerNamesTheLeader) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  const std::uint64_t follower = leader == 1 ? 2 : 1;
  for (const decltype(Request::body)& body :
       {decltype(Request::body)(PutCommand("k", "v")),
        decltype(Request::body)(kv::OpenSession{Seconds(1)})}) {
    const Refusal refusal = replicas.CallForRefusal(follower, body);
    EXPECT_EQ(refusal.reason, Reason::kNotLeader);
    EXPECT_EQ(refusal.leader, NodeId{leader});
  }
}

TEST(ReplicaTest, AFollowerServesReads) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  const std::uint64_t follower = leader == 1 ? 2 : 1;
  replicas.Put(leader, "k", "v");
  const auto ask = [&](Consistency consistency, Duration max_age) {
    return std::get<ReadResult>(replicas.Call(follower, Read{{"k"}, consistency, max_age}));
  };
  const ReadResult forwarded = ask(Consistency::kLinearizable, {});
  EXPECT_EQ(forwarded.path, ReadPath::kForwarded);
  EXPECT_EQ(forwarded.revision, Revision{2});
  EXPECT_EQ(ask(Consistency::kLease, {}).path, ReadPath::kForwarded) << "it has none";
  EXPECT_EQ(ask(Consistency::kSerializable, {}).path, ReadPath::kLocal);
  EXPECT_EQ(ask(Consistency::kBoundedStaleness, Seconds(60)).path, ReadPath::kLocal);
  EXPECT_EQ(ask(Consistency::kBoundedStaleness, Duration{1}).path, ReadPath::kForwarded);
}

// It is behind when only a request is looked at that changes nothing, and has caught up after that.
TEST(ReplicaTest, AFollowerWhoseClockWentBackDoesNotKnowHowOldItsDataIs) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  const std::uint64_t follower = leader == 1 ? 2 : 1;
  const Read read = {{"k"}, Consistency::kBoundedStaleness, Seconds(60)};
  replicas.Call(follower, Read{{"k"}});
  ASSERT_EQ(std::get<ReadResult>(replicas.Call(follower, read)).path, ReadPath::kLocal);
  replicas.Offer(
      follower,
      {.id = {1000}, .deadline = replicas.now() + Seconds(1), .body = PutCommand("k", "v")},
      Instant{1});
  EXPECT_EQ(std::get<ReadResult>(replicas.Call(follower, read)).path, ReadPath::kForwarded);
}

TEST(ReplicaTest, WhoAsksAgainToBeAddedWaitsForTheChangeThatIsUnderWay) {
  Replicas replicas(3);
  for (std::uint64_t id = 1; id <= 3; ++id) {
    replicas.RestartWith(id, [id](ReplicaConfig& config) { config.raft.incarnation = {100 + id}; });
  }
  const std::uint64_t leader = replicas.Leader();
  const std::uint64_t member = leader == 1 ? 2 : 1;
  const raft::MembershipChange again = {.add = raft::NewMember{.incarnation = {100 + member}}};
  EXPECT_EQ(std::get<MembershipChanged>(replicas.Call(leader, again)).added, NodeId{member});
  replicas.Submit(leader, raft::MembershipChange{
                              .standings = {{{6 - leader - member}, raft::Standing::kLearner}}});
  while (!replicas.replica(leader).node().committed_membership().membership.IsJoint()) {
    ASSERT_TRUE(replicas.DeliverNext());
  }
  EXPECT_EQ(replicas.CallForRefusal(leader, again).reason, Reason::kNotReady);
  const auto changed = std::get<MembershipChanged>(replicas.Call(leader, again));
  EXPECT_EQ(changed.added, NodeId{member});
  EXPECT_FALSE(changed.membership.membership.IsJoint());
}

raft::MembershipChange RemovalOf(std::uint64_t id) {
  return {.add = {}, .standings = {{NodeId{id}, raft::Standing::kNone}}, .updates = {}};
}

// The others would have to wait for an election.
TEST(ReplicaTest, ALeaderThatIsToLeaveHandsLeadershipOverAndNamesWhoRemovesIt) {
  Replicas replicas(3);
  const std::uint64_t first = replicas.Leader();
  const Refusal refusal = replicas.CallForRefusal(first, RemovalOf(first));
  EXPECT_EQ(refusal.reason, Reason::kNotLeader);
  const std::uint64_t second = replicas.Leader();
  EXPECT_NE(second, first);
  EXPECT_EQ(refusal.leader.value, second);
  const auto reply = replicas.Call(second, RemovalOf(first));
  ASSERT_TRUE(std::holds_alternative<MembershipChanged>(reply));
  EXPECT_EQ(std::get<MembershipChanged>(reply).membership.membership.Find(NodeId{first}), nullptr);
}

TEST(ReplicaTest, ALeaderRemovesItselfIfWhoItAskedDoesNotTakeOver) {
  Replicas replicas(5);
  const std::uint64_t leader = replicas.Leader();
  // All are equal, so that it asks the first of the others, whose silence it has yet to notice.
  replicas.Isolate(leader == 1 ? 2 : 1);
  const RequestId request = replicas.Submit(leader, RemovalOf(leader), Seconds(20));
  replicas.Run(Seconds(10));
  const auto& reply = replicas.replies().at(request);
  ASSERT_TRUE(std::holds_alternative<MembershipChanged>(reply));
  EXPECT_EQ(std::get<MembershipChanged>(reply).membership.membership.Find(NodeId{leader}), nullptr);
}

TEST(ReplicaTest, DigestsAgreeAtEqualAppliedIndexes) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  for (int i = 0; i < 20; ++i) {
    replicas.Put(leader, "k" + std::to_string(i % 5), std::to_string(i));
  }
  replicas.Run(Seconds(1));
  const kv::Summary summary = replicas.replica(1).machine().summary();
  EXPECT_EQ(replicas.replica(2).machine().summary(), summary);
  EXPECT_EQ(replicas.replica(3).machine().summary(), summary);
}

// The same sequence of a session is one write however often it is sent (§6.3), also over a leader.
TEST(ReplicaTest, ARetryInASessionGetsTheFirstAnswer) {
  Replicas replicas(3);
  std::uint64_t leader = replicas.Leader();
  const auto opened = std::get<kv::SessionOpened>(
      std::get<kv::CommandResult>(replicas.Call(leader, kv::OpenSession{Seconds(60)})));
  kv::Transact once{.session = opened.session,
                    .sequence = 1,
                    .acknowledged = 0,
                    .transaction = kv::PutIfAbsentTransaction("k", "v")};
  const auto first = std::get<kv::CommandResult>(replicas.Call(leader, once));
  EXPECT_TRUE(std::get<kv::TransactionResult>(first).succeeded);
  replicas.Isolate(leader);
  leader = replicas.Leader();
  EXPECT_EQ(std::get<kv::CommandResult>(replicas.Call(leader, once)), first);
}

// Who asks again because the cluster is slow does not make it slower.
TEST(ReplicaTest, ACommandThatIsSentAgainWhileItWaitsTakesNoOtherEntry) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  const auto opened = std::get<kv::SessionOpened>(
      std::get<kv::CommandResult>(replicas.Call(leader, kv::OpenSession{Seconds(60)})));
  kv::Transact command{.session = opened.session,
                       .sequence = 1,
                       .transaction = kv::PutIfAbsentTransaction("k", "v")};
  const auto last = [&] { return replicas.replica(leader).node().log().last_index(); };
  const Index before = last();
  const RequestId first = replicas.Submit(leader, command);
  const RequestId again = replicas.Submit(leader, command);
  EXPECT_EQ(last(), before.Next());
  command.sequence = 2;
  const RequestId other = replicas.Submit(leader, command);
  EXPECT_EQ(last(), before.Next().Next());
  replicas.Run(Seconds(1));
  const auto succeeded = [&](RequestId id) {
    return std::get<kv::TransactionResult>(std::get<kv::CommandResult>(replicas.replies().at(id)))
        .succeeded;
  };
  EXPECT_TRUE(succeeded(first));
  EXPECT_TRUE(succeeded(again));
  EXPECT_FALSE(succeeded(other));
}

// What a deposed leader had appended is dropped for certain once another entry is there.
TEST(ReplicaTest, AnOverwrittenWriteIsCertainlyNotDone) {
  Replicas replicas(3);
  const std::uint64_t old_leader = replicas.Leader();
  replicas.Isolate(old_leader);
  const RequestId lost = replicas.Submit(old_leader, PutCommand("k", "lost"), Seconds(60));
  const std::uint64_t leader = replicas.Leader();
  replicas.Put(leader, "k", "kept");
  EXPECT_EQ(replicas.replies().count(lost), 0u) << "it could still come true";
  replicas.Heal();
  replicas.Run(Seconds(2));
  EXPECT_EQ(std::get<Refusal>(replicas.replies().at(lost)).reason, Reason::kDropped);
}

TEST(ReplicaTest, WritesBeyondTheLogOfAnIdleNewLeaderAreDropped) {
  Replicas replicas(3);
  const std::uint64_t old_leader = replicas.Leader();
  replicas.Isolate(old_leader);
  std::vector<RequestId> lost(5);
  for (RequestId& id : lost) {
    id = replicas.Submit(old_leader, PutCommand("k", "lost"), Seconds(60));
  }
  ASSERT_NE(replicas.Leader(), old_leader);
  replicas.Heal();
  replicas.Run(Seconds(2));
  for (const RequestId id : lost) {
    ASSERT_EQ(replicas.replies().count(id), 1U);
    EXPECT_EQ(std::get<Refusal>(replicas.replies().at(id)).reason, Reason::kDropped);
  }
}

TEST(ReplicaTest, AWriteWhoseDeadlinePassesIsUnknown) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  replicas.Isolate(leader);
  const RequestId id = replicas.Submit(leader, PutCommand("k", "v"), Milliseconds(300));
  replicas.Run(Milliseconds(290));
  EXPECT_EQ(replicas.replies().count(id), 0u);
  replicas.Run(Milliseconds(20));
  EXPECT_EQ(std::get<Refusal>(replicas.replies().at(id)).reason, Reason::kTimedOut);
  replicas.Heal();
  replicas.Run(Seconds(5));  // its entry comes true or not: it is not answered again
}

TEST(ReplicaTest, AReadOnADeposedLeaderIsRefused) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  replicas.Put(leader, "k", "old");
  replicas.Isolate(leader);
  const RequestId read = replicas.Submit(leader, Read{{"k"}}, Seconds(60));
  replicas.Run(Seconds(3));
  EXPECT_EQ(std::get<Refusal>(replicas.replies().at(read)).reason, Reason::kNotLeader);
}

TEST(ReplicaTest, CheckpointsLetTheLogShrinkAndARestartBuildsOnThem) {
  Replicas replicas(3, [](ReplicaConfig& config) {
    config.checkpoint_entries = 10;
    config.raft.entries_retained = 5;
  });
  const std::uint64_t leader = replicas.Leader();
  for (int i = 0; i < 55; ++i) {
    replicas.Put(leader, "k" + std::to_string(i % 7), std::to_string(i));
  }
  replicas.Run(Seconds(1));
  const kv::Summary before = replicas.replica(leader).machine().summary();
  EXPECT_LE(replicas.files(leader).log.entries.size(), 15u);
  EXPECT_GT(replicas.files(leader).image.summary.applied_index, Index{40});
  replicas.Restart(leader);
  replicas.Run(Seconds(5));
  EXPECT_GE(replicas.replica(leader).machine().summary().applied_index, before.applied_index);
  EXPECT_EQ(replicas.replica(leader).machine().Find("k0")->value, "49");
}

// A crash between a checkpoint and the compaction after it must not make the log longer each time.
TEST(ReplicaTest, ACheckpointIsDueAfterSoManyBytesToo) {
  Replicas replicas(1, [](ReplicaConfig& config) { config.checkpoint_bytes = 1000; });
  replicas.Leader();
  replicas.Put(1, "a", std::string(500, 'x'));
  EXPECT_TRUE(kv::ParseImage(replicas.files(1).image).keys.empty());
  replicas.Put(1, "b", std::string(500, 'x'));
  EXPECT_EQ(kv::ParseImage(replicas.files(1).image).keys.size(), 2u);
}

TEST(ReplicaTest, ACheckpointComesEarlierWhereTheDiskHasLittleRoom) {
  Replicas replicas(1, [](ReplicaConfig&) {});
  replicas.Leader();
  replicas.SetFreeBytes(1, 1 << 20);
  replicas.Put(1, "a", "x");
  EXPECT_TRUE(kv::ParseImage(replicas.files(1).image).keys.empty());
  replicas.Put(1, "b", std::string((1 << 20) / 4, 'x'));
  EXPECT_EQ(kv::ParseImage(replicas.files(1).image).keys.size(), 2u);
}

TEST(ReplicaTest, MembersWriteTheirCheckpointsAtDifferentTimes) {
  Replicas replicas(3, [](ReplicaConfig& config) { config.checkpoint_entries = 40; });
  const std::uint64_t leader = replicas.Leader();
  for (int i = 0; i < 45; ++i) {
    replicas.Put(leader, "k", "v");
  }
  std::set<Index> covered;
  for (const std::uint64_t id : {1, 2, 3}) {
    covered.insert(replicas.files(id).image.summary.applied_index);
  }
  EXPECT_EQ(covered.size(), 3u);
  EXPECT_FALSE(covered.contains(Index()));
}

TEST(ReplicaTest, AStartCompactsWhatTheLastCheckpointCovers) {
  Replicas replicas(1, [](ReplicaConfig& config) {
    config.checkpoint_entries = 5;
    config.raft.entries_retained = 2;
  });
  replicas.Leader();
  for (int i = 0; i < 12; ++i) {
    replicas.Submit(1, kv::Transact{.session = {}, .transaction = kv::PutTransaction("k", "v")});
    replicas.Run(Milliseconds(200));
  }
  const Index covered = replicas.files(1).image.summary.applied_index;
  ASSERT_GE(covered, Index{9});  // the first comes an entry earlier
  // As if the compaction had not reached the disk: the log begins at its beginning.
  ASSERT_EQ(replicas.files(1).log.base.index, Index{covered.value - 2});
  const raft::Entry first = replicas.files(1).log.entries.front();
  for (std::uint64_t index = first.index.value - 1; index >= 1; --index) {
    raft::Entry earlier = first;
    earlier.index = {index};
    replicas.files(1).log.entries.insert(replicas.files(1).log.entries.begin(), earlier);
  }
  replicas.files(1).log.base = {};
  replicas.Restart(1);
  EXPECT_EQ(replicas.replica(1).node().log().base().index, Index{covered.value - 2});
}

TEST(ReplicaTest, AFollowerFarBehindInstallsASnapshotWithItsSessions) {
  Replicas replicas(3, [](ReplicaConfig& config) {
    config.checkpoint_entries = 5;
    config.raft.entries_retained = 0;
    config.raft.snapshot_log_bytes_max = 0;
  });
  std::uint64_t leader = replicas.Leader();
  const auto opened = std::get<kv::SessionOpened>(
      std::get<kv::CommandResult>(replicas.Call(leader, kv::OpenSession{Seconds(600)})));
  const std::uint64_t behind = leader == 3 ? 2 : 3;
  replicas.Isolate(behind);
  const kv::Transact once{.session = opened.session,
                          .sequence = 1,
                          .acknowledged = 0,
                          .transaction = kv::PutIfAbsentTransaction("once", "v")};
  const auto first = std::get<kv::CommandResult>(replicas.Call(leader, once));
  for (int i = 0; i < 30; ++i) {
    replicas.Put(leader, "k", std::to_string(i));
  }
  replicas.Heal();
  replicas.Run(Milliseconds(3'850));  // between two of the entries that the session causes
  EXPECT_EQ(replicas.installations(), 1u);
  EXPECT_EQ(replicas.replica(behind).machine().summary().digest,
            replicas.replica(leader).machine().summary().digest);
  // It answers the retry as the others do.
  while ((leader = replicas.Leader()) != behind) {
    replicas.Isolate(leader);
    replicas.Leader();
    replicas.Heal();
  }
  EXPECT_EQ(std::get<kv::CommandResult>(replicas.Call(leader, once)), first);
}

TEST(ReplicaTest, RequestsBeyondTheLimitsAreRefusedByName) {
  Replicas replicas(1, [](ReplicaConfig& config) {
    config.limits = {.key_bytes_max = 4,
                     .value_bytes_max = 8,
                     .transaction_operations_max = 2,
                     .request_bytes_max = 10,
                     .pending_requests_max = 100};
  });
  replicas.Leader();
  const kv::Operation get = kv::Get{"k"};
  struct Case {
    decltype(Request::body) body;
    const char* text;
  };
  const Case kCases[] = {
      {PutCommand("", "v"), "the key is empty"},
      {PutCommand("12345", "v"), "the key has 5 bytes; key-bytes-max is 4"},
      {PutCommand("k", "123456789"), "the value has 9 bytes; value-bytes-max is 8"},
      {PutCommand("1234", "1234567"), "the request has 11 bytes; request-bytes-max is 10"},
      {kv::Transact{.transaction = {.then = {get, get, get}}},
       "too many then-operations: 3; transaction-operations-max is 2"},
      {kv::Transact{.session = {1}, .sequence = 0},
       "a sequence number requires a session and starts at 1"},
      {kv::Transact{.session = {}, .sequence = 3},
       "a sequence number requires a session and starts at 1"},
      {kv::OpenSession{Duration{0}}, "the session's TTL must be positive"},
      {kv::OpenSession{Seconds(1'000'000'000)}, "the session's TTL must be at most 7 days"},
      {Read{}, "a read needs at least one key"},
      {Read{{"a"}, Consistency::kBoundedStaleness, {}},
       "a bounded-staleness read needs a positive maximum age"},
      {Read{{"a"}, Consistency::kLease, Seconds(1)}, "a maximum age requires bounded staleness"},
      {Read{{"a", "b", "c"}}, "too many keys: 3; transaction-operations-max is 2"},
  };
  const kv::Summary before = replicas.replica(1).machine().summary();
  for (const Case& c : kCases) {
    const Refusal refusal = replicas.CallForRefusal(1, c.body);
    EXPECT_EQ(refusal.reason, Reason::kInvalid);
    EXPECT_EQ(refusal.text, c.text);
  }
  EXPECT_EQ(replicas.replica(1).machine().summary(), before);
}

// Nobody writes, and what has ended goes all the same, with the replies that it kept.
TEST(SilentClusterTest, EndsItsSessionsAndIsSilentWithoutAny) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  replicas.Call(leader, kv::OpenSession{Seconds(20)});
  replicas.Call(leader, kv::OpenSession{Seconds(20)});
  const Index before = replicas.replica(leader).node().log().last_index();
  replicas.Run(Seconds(19));
  EXPECT_EQ(replicas.replica(leader).machine().session_count(), 2u);
  replicas.Run(Seconds(3));
  for (std::uint64_t id = 1; id <= 3; ++id) {
    EXPECT_EQ(replicas.replica(id).machine().session_count(), 0u);
  }
  replicas.Run(Seconds(100));
  EXPECT_EQ(replicas.replica(leader).node().log().last_index(), before.Next())
      << "one entry for both, and none earlier or later";
}

// Nothing can be written while leadership is being handed over.
TEST(SilentClusterTest, EndsItsSessionsRightAfterATransferThatFails) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  const Duration timeout = replicas.replica(leader).node().config().election_timeout;
  replicas.Call(leader, kv::OpenSession{Seconds(20)});
  replicas.Run(Seconds(20) - Duration{timeout.ns / 2});
  const std::uint64_t target = leader == 1 ? 2 : 1;
  replicas.Isolate(target);
  replicas.Submit(leader, TransferLeadership{NodeId{target}});
  replicas.Run(Duration{timeout.ns / 2} + Milliseconds(1));
  EXPECT_EQ(replicas.replica(leader).machine().session_count(), 1u);
  replicas.Run(Duration{timeout.ns * 3 / 4});
  EXPECT_EQ(replicas.replica(leader).machine().session_count(), 0u);
  EXPECT_EQ(replicas.replica(leader).node().role(), Role::kLeader);
}

TEST(OldDataTest, ALeaderRaisesItsVersionWithoutAskingAndWritesWaitForThat) {
  Replicas replicas(3);
  raft::Membership members = raft::MembershipOf({{1}, {2}, {3}});
  for (auto& [id, member] : members.members) {
    member.incarnation = {100 + id.value};
  }
  const auto entry = [](std::uint64_t index, raft::EntryKind kind, Bytes payload) {
    return raft::Entry{{index}, Term{1}, ClusterTime{index}, kind, std::move(payload)};
  };
  for (const std::uint64_t id : {1, 2, 3}) {
    replicas.files(id).log = {
        .hard_state = {.current_term = {1}, .voted_for = {}},
        .base = {},
        .entries = {entry(1, raft::EntryKind::kMembership, Bytes(raft::EncodeMembership(members))),
                    entry(2, raft::EntryKind::kCommand, kv::EncodeCommand(PutCommand("k", "v")))}};
    replicas.Restart(id);
  }
  replicas.Isolate(3);
  EXPECT_EQ(replicas.CallForRefusal(3, PutCommand("k", "w")).reason, Reason::kNotLeader);
  const RequestId grant = replicas.Forward(1, kv::GrantLease{{7}, Seconds(60)}, Seconds(10));
  const std::uint64_t leader = replicas.Leader();
  ASSERT_NE(replicas.FindReply<kv::CommandResult>(grant), nullptr);
  EXPECT_TRUE(replicas.replica(leader).machine().FindLease({7}).has_value());
  EXPECT_EQ(replicas.replica(leader).machine().rules(), raft::kOldestServedVersion);
  replicas.Heal();
  replicas.Run(Seconds(3));
  EXPECT_EQ(replicas.replica(3).machine().rules(), raft::kRulesKnown);
  EXPECT_EQ(replicas.replica(3).machine().Find("k").value().value.view(), "v");
}

// Gives the member a checkpoint of cluster version 1 that has `key`, and a compacted log.
void RestartOnOldCheckpoint(Replicas& replicas, std::uint64_t id, const std::string& key) {
  kv::LoggedMachine old;
  old.machine.Apply(old.log.Next(raft::EntryKind::kMembership,
                                 raft::EncodeMembership(raft::MembershipOf({{1}, {2}, {3}}))));
  old.Transact(kv::PutTransaction(key, "v"));
  replicas.files(id).image = old.machine.ToImage();
  replicas.files(id).log = {.hard_state = {.current_term = {1}, .voted_for = {}},
                            .base = {old.machine.applied_index(), Term{1}},
                            .entries = {}};
  replicas.Restart(id);
}

TEST(OldDataTest, ItsCheckpointIsSentAsASnapshot) {
  Replicas replicas(3);
  RestartOnOldCheckpoint(replicas, 1, "old");
  RestartOnOldCheckpoint(replicas, 2, "old");
  replicas.Put(replicas.Leader(), "new", "v");
  EXPECT_EQ(replicas.installations(), 1U);
  EXPECT_EQ(replicas.files(3).image.membership.membership.rules, 1U);
  EXPECT_EQ(replicas.replica(3).machine().rules(), raft::kRulesKnown);
  EXPECT_EQ(replicas.replica(3).machine().key_count(), 2U);
}

TEST(OldDataTest, AClientsKeyUnderThePrefixThatIsNowReservedIsKept) {
  const std::string key = std::string(kv::kMarkerPrefix) + "mine";
  Replicas replicas(3);
  for (const std::uint64_t id : {1, 2, 3}) {
    RestartOnOldCheckpoint(replicas, id, key);
    EXPECT_EQ(replicas.replica(id).TakeEffects().cannot_apply, std::nullopt);
  }
  replicas.Put(replicas.Leader(), "new", "v");
  EXPECT_TRUE(replicas.replica(1).machine().Find(key).has_value());
}

// The log of a member of the first release, which cannot store what it says.
TEST(PoisonedLogTest, IsAppliedAndStoredOnceThatIsPossible) {
  Replicas replicas(1, [](ReplicaConfig& config) { config.checkpoint_entries = 4; });
  kv::Transact read{.session = {1}, .sequence = 1, .acknowledged = 0, .transaction = {}};
  read.transaction.then.resize(960, kv::Get{"big"});
  std::vector<raft::Entry>& entries = replicas.files(1).log.entries;
  replicas.files(1).log = {
      .hard_state = {.current_term = {1}, .voted_for = {1}}, .base = {}, .entries = {}};
  replicas.files(1).image = {{}, {{}, raft::MembershipOf({{1}})}, {}};
  for (const kv::Command& command :
       {kv::Command(kv::OpenSession{Seconds(10)}),
        kv::Command(PutCommand("big", std::string(1 << 20, 'x'))), kv::Command(read)}) {
    entries.push_back({.index = {entries.size() + 1},
                       .term = {1},
                       .time = {entries.size() + 1},
                       .kind = raft::EntryKind::kCommand,
                       .payload = Bytes(kv::EncodeCommand(command))});
  }
  replicas.Restart(1);
  for (int i = 0; i < 200; ++i) {
    replicas.Run(Milliseconds(100));
    std::uint64_t bytes = 0;
    for (const kv::SessionRow& row : kv::ParseImage(replicas.files(1).image).sessions) {
      for (const auto& [sequence, reply] : row.replies) {
        bytes += reply.results.size() << 20;
      }
    }
    ASSERT_LT(bytes, 1'000'000'000u) << "no row holds that";
  }
  for (int i = 0; i < 4; ++i) {
    replicas.Put(1, "k", "v");
  }
  EXPECT_GT(replicas.files(1).image.summary.applied_index, Index{3});
  EXPECT_EQ(kv::Machine::FromImage(replicas.files(1).image).value().key_count(), 2u);
}

TEST(LimitsTest, ThatNothingCouldReachAreNamedWithTheHighestThatWorks) {
  EXPECT_EQ(Validate(Limits{}), "");
  EXPECT_EQ(Validate({.request_bytes_max = 16 << 20}),
            "request-bytes-max is 16777216; the maximum is 15728640");
  EXPECT_EQ(Validate({.value_bytes_max = 16 << 20}),
            "value-bytes-max is 16777216; the maximum is 15728640");
  EXPECT_EQ(Validate({.transaction_operations_max = 100'000}),
            "transaction-operations-max is 100000; the maximum is 65536");
}

// A value of the highest size that Validate() lets through is written and read.
TEST(LimitsTest, WhatTheyAllowWorks) {
  const Limits limits = {.value_bytes_max = kRequestBytesMaxMax - 1,
                         .request_bytes_max = kRequestBytesMaxMax};
  ASSERT_EQ(Validate(limits), "");
  Replicas replicas(3, [&](ReplicaConfig& config) { config.limits = limits; });
  const std::uint64_t leader = replicas.Leader();
  replicas.Put(leader, "k", std::string(limits.value_bytes_max, 'x'));
  const auto read = std::get<ReadResult>(replicas.Call(leader, Read{{"k"}}));
  EXPECT_EQ(read.keys[0]->value.size(), limits.value_bytes_max);
  // One answer has a limit of its own.
  const Refusal refusal = replicas.CallForRefusal(leader, Read{std::vector<std::string>(18, "k")});
  EXPECT_EQ(refusal.reason, Reason::kResponseTooLarge);
  EXPECT_EQ(refusal.text, "the response would have 283115520 bytes; the limit is 268435456");
}

TEST(SessionsTest, CanBeListedAndClosed) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  const auto opened = std::get<kv::SessionOpened>(
      std::get<kv::CommandResult>(replicas.Call(leader, kv::OpenSession{Seconds(60), "me"})));
  const auto list = [&](std::uint64_t node) {
    return std::get<ReadResult>(replicas.Call(node, Read{.keys = {}, .sessions = true})).sessions;
  };
  for (std::uint64_t id = 1; id <= 3; ++id) {
    ASSERT_EQ(list(id).size(), 1u);
    EXPECT_EQ(list(id)[0].id, opened.session);
  }
  const auto answer = replicas.Call(leader, kv::CloseSession{opened.session});
  EXPECT_EQ(std::get<kv::CommandResult>(answer), kv::CommandResult(kv::SessionClosed{true}));
  EXPECT_TRUE(list(leader).empty());
}

TEST(ReplicaTest, MoreRequestsThanMayBePendingWaitUntilTheirDeadline) {
  Replicas replicas(3, [](ReplicaConfig& config) { config.limits.pending_requests_max = 2; });
  const std::uint64_t leader = replicas.Leader();
  replicas.Isolate(leader);
  replicas.Submit(leader, PutCommand("a", "1"));
  replicas.Submit(leader, Read{{"a"}});
  const RequestId third = replicas.Submit(leader, PutCommand("a", "2"), Milliseconds(100));
  replicas.Run(Milliseconds(90));
  EXPECT_FALSE(replicas.HasReply(third));
  replicas.Run(Milliseconds(10));
  EXPECT_EQ(replicas.RefusalOf(third), Reason::kQueueFull);
}

TEST(ReplicaTest, AnIdleNodeHasNothingToDoUntilItsDeadline) {
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  replicas.Run(Seconds(1));
  const std::uint64_t follower = leader == 1 ? 2 : 1;
  const Effects effects = replicas.replica(follower).TakeEffects();
  EXPECT_FALSE(effects.write || !effects.state_writes.empty() || !effects.messages.empty());
  EXPECT_GT(effects.deadline, replicas.now() + Milliseconds(800));
}

TEST(CompressedEntryTest, StaysCompressedOnAllMembers) {
  const std::string value(5000, 'v');
  kv::Transact put = PutCommand("k", value);
  kv::CompressValues(put.transaction, kv::kCompressedBytesMin);
  Replicas replicas(3);
  const std::uint64_t leader = replicas.Leader();
  replicas.Forward(leader % 3 + 1, put, Seconds(1));
  replicas.Run(Seconds(1));
  for (std::uint64_t id = 1; id <= 3; ++id) {
    const kv::Version* const version = replicas.replica(id).machine().store().history().Find("k");
    ASSERT_NE(version, nullptr);
    EXPECT_TRUE(version->is_compressed());
    EXPECT_EQ(version->value(), value);
  }
}

}  // namespace
}  // namespace lockstep
