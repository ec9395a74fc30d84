// Each oracle is shown a sequence that keeps its property, and one that breaks it.

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "core/kv/machine/machine.h"
#include "core/raft/node.h"
#include "sim/base/violation.h"
#include "sim/check/judge/exactly_once.h"
#include "sim/check/judge/lease_expiry.h"
#include "sim/check/judge/safety.h"
#include "sim/check/kv/watch_responses.h"
#include "sim/check/model/canonical_log.h"
#include "sim/check/model/log_shadow.h"
#include "sim/check/model/reference.h"
#include "tests/sim/helpers.h"

namespace lockstep::sim {
namespace {

std::vector<Evidence> EvidenceOf(const std::function<void()>& act) {
  return ViolationOf(act).evidence();
}

raft::Entry Command(std::uint64_t index, std::uint64_t term, const kv::Command& command) {
  return {.index = {index},
          .term = {term},
          .time = {},
          .kind = raft::EntryKind::kCommand,
          .payload = Bytes(kv::EncodeCommand(command))};
}

kv::Transact PutX(const std::string& value) {
  return kv::Transact{.session = {}, .transaction = kv::PutTransaction("x", value)};
}

raft::Entry Put(std::uint64_t index, std::uint64_t term, const std::string& value = "v") {
  return Command(index, term, PutX(value));
}

raft::Write WriteOf(std::vector<raft::Entry> entries) {
  raft::Write write;
  write.entries = std::move(entries);
  return write;
}

raft::Write WriteOf(raft::HardState state) {
  raft::Write write;
  write.hard_state = state;
  return write;
}

LogShadow LogOf(std::vector<raft::Entry> entries) {
  LogShadow log;
  log.Apply(WriteOf(std::move(entries)));
  return log;
}

TEST(LogShadowTest, FollowsWritesThroughTruncationAndCompaction) {
  LogShadow log = LogOf({Put(1, 1), Put(2, 1), Put(3, 1)});
  log.Apply(WriteOf({Put(2, 2)}));
  EXPECT_EQ(log.last(), (raft::LogPosition{{2}, {2}}));
  raft::Write compaction;
  compaction.compact_to = raft::LogPosition{{1}, {1}};
  log.Apply(compaction);
  EXPECT_EQ(log.base(), (raft::LogPosition{{1}, {1}}));
  EXPECT_EQ(log.At(Index{1}), nullptr);
  EXPECT_EQ(log.TermAt(Index{1}), Term{1});
  raft::Write reset;
  reset.reset_to = raft::LogPosition{{9}, {4}};
  log.Apply(reset);
  EXPECT_EQ(log.last(), (raft::LogPosition{{9}, {4}}));
}

TEST(LogShadowTest, TellsWhatAFileLacks) {
  const LogShadow log = LogOf({Put(1, 1), Put(2, 1)});
  raft::DurableState state;
  state.entries = {Put(1, 1), Put(2, 1)};
  EXPECT_EQ(log.DifferenceFrom(state), "");
  state.entries.pop_back();
  EXPECT_EQ(log.DifferenceFrom(state), "1 entries instead of 2");
  state.entries.push_back(Put(2, 1, "other"));
  EXPECT_EQ(log.DifferenceFrom(state), "another entry at index 2");
  state.hard_state.current_term = Term{7};
  EXPECT_NE(log.DifferenceFrom(state), "");
}

const raft::Membership kVoters = raft::MembershipOf({kA, kB, kC});

class ElectionSafetyTest : public testing::Test {
 protected:
  void Vote(NodeId voter, std::uint64_t term, NodeId candidate) {
    oracle_.HardStateDurable(voter, {Term{term}, candidate});
  }
  ElectionSafety oracle_{3};
};

TEST_F(ElectionSafetyTest, OneLeaderInATermIsFineHoweverOftenItIsSeen) {
  Vote(kA, 1, kA);
  Vote(kB, 1, kA);
  oracle_.Elected(kA, Term{1}, kVoters);
  oracle_.Elected(kA, Term{1}, kVoters);
  Vote(kB, 2, kB);
  Vote(kC, 2, kB);
  oracle_.Elected(kB, Term{2}, kVoters);
  EXPECT_EQ(oracle_.terms_led(), 2u);
}

TEST_F(ElectionSafetyTest, FindsTwoLeadersInATerm) {
  Vote(kA, 1, kA);
  Vote(kB, 1, kA);
  oracle_.Elected(kA, Term{1}, kVoters);
  EXPECT_EQ(Broken([&] { oracle_.Elected(kB, Term{1}, kVoters); }), "election-safety");
}

TEST_F(ElectionSafetyTest, NamesBothLeaders) {
  Vote(kA, 1, kA);
  Vote(kB, 1, kA);
  oracle_.Elected(kA, Term{1}, kVoters);
  EXPECT_EQ(EvidenceOf([&] { oracle_.Elected(kB, Term{1}, kVoters); }),
            (std::vector<Evidence>{{.kind = Evidence::Kind::kLed, .node = kA, .term = {1}},
                                   {.kind = Evidence::Kind::kLed, .node = kB, .term = {1}}}));
}

TEST_F(ElectionSafetyTest, FindsALeaderWithoutAMajorityOfVotesOnDisk) {
  Vote(kA, 1, kA);
  EXPECT_EQ(Broken([&] { oracle_.Elected(kA, Term{1}, kVoters); }), "vote-durability");
}

// Node A and B vote in the configuration that is left, B and C in the one that is entered.
raft::Membership Joint() {
  auto changed = raft::ChangeStandings(raft::MembershipOf({kA, kB}), {{kA, raft::Standing::kNone}});
  auto joint = std::get<raft::Membership>(changed);
  joint.members[kC].voter = true;
  joint.next_id = {4};
  return joint;
}

TEST_F(ElectionSafetyTest, FindsALeaderThatOneHalfOfAJointConfigurationDidNotElect) {
  Vote(kB, 1, kB);
  Vote(kC, 1, kB);
  EXPECT_EQ(Broken([&] { oracle_.Elected(kB, Term{1}, Joint()); }), "vote-durability");
  Vote(kA, 2, kB);
  Vote(kB, 2, kB);
  EXPECT_EQ(Broken([&] { oracle_.Elected(kB, Term{2}, Joint()); }), "vote-durability");
  Vote(kA, 3, kB);
  Vote(kB, 3, kB);
  Vote(kC, 3, kB);
  oracle_.Elected(kB, Term{3}, Joint());
}

TEST_F(ElectionSafetyTest, ALearnersVoteCountsForNothing) {
  Vote(kA, 1, kA);
  Vote(kC, 1, kA);
  raft::Membership membership = raft::MembershipOf({kA, kB});
  membership.members[kC].learner = true;
  membership.next_id = {4};
  EXPECT_EQ(Broken([&] { oracle_.Elected(kA, Term{1}, membership); }), "vote-durability");
}

TEST_F(ElectionSafetyTest, FindsAVoteThatWasForgottenOrChangedAndATermThatWentBack) {
  Vote(kA, 3, kB);
  EXPECT_EQ(Broken([&] { Vote(kA, 3, kC); }), "vote-durability");
  EXPECT_EQ(Broken([&] { Vote(kA, 3, NodeId()); }), "vote-durability");
  EXPECT_EQ(Broken([&] { Vote(kA, 2, kB); }), "vote-durability");
}

TEST(LogMatchingTest, FindsOtherContentsAndOtherPredecessors) {
  LogMatching oracle;
  oracle.Appended(kA, LogOf({Put(1, 1), Put(2, 2)}), Index{1});
  oracle.Appended(kB, LogOf({Put(1, 1), Put(2, 2)}), Index{1});
  oracle.Appended(kC, LogOf({Put(1, 1), Put(2, 1)}), Index{2});
  EXPECT_EQ(Broken([&] { oracle.Appended(kC, LogOf({Put(1, 1, "w")}), Index{1}); }),
            "log-matching");
  EXPECT_EQ(Broken([&] {
              oracle.Appended(kC, LogOf({Put(1, 2), Put(2, 2)}), Index{2});
            }),
            "log-matching");
}

TEST(CanonicalLogTest, TakesOverWhatIsCommittedFirstAndFindsAnythingElseLater) {
  CanonicalLog canonical;
  canonical.Committed(kA, LogOf({Put(1, 1), Put(2, 1)}), Index{0}, Index{2});
  EXPECT_EQ(canonical.last_index(), Index{2});
  canonical.Committed(kB, LogOf({Put(1, 1), Put(2, 1), Put(3, 2)}), Index{0}, Index{3});
  EXPECT_EQ(canonical.TermAt(Index{3}), Term{2});

  const std::string property = "state-machine-safety";
  EXPECT_EQ(Broken([&] {
              canonical.Committed(kC, LogOf({Put(1, 1), Put(2, 2)}), Index{0}, Index{2});
            }),
            property);
  EXPECT_EQ(Broken([&] {
              canonical.Committed(kC, LogOf({Put(1, 1), Put(2, 1, "w")}), Index{0}, Index{2});
            }),
            property);
  EXPECT_EQ(Broken([&] { canonical.Committed(kC, LogOf({Put(1, 1)}), Index{0}, Index{2}); }),
            property);
}

TEST(CanonicalLogTest, FindsASnapshotOfWhatWasNeverCommitted) {
  CanonicalLog canonical;
  canonical.Committed(kA, LogOf({Put(1, 1), Put(2, 1)}), Index{0}, Index{2});
  canonical.Covered(kB, {{2}, {1}});
  EXPECT_EQ(Broken([&] { canonical.Covered(kB, {{3}, {1}}); }), "state-machine-safety");
  EXPECT_EQ(Broken([&] { canonical.Covered(kB, {{2}, {2}}); }), "state-machine-safety");
}

class LeaderCompletenessTest : public testing::Test {
 protected:
  LeaderCompletenessTest() {
    canonical_.Committed(kA, LogOf({Put(1, 1), Put(2, 2)}), Index{0}, Index{2});
  }
  CanonicalLog canonical_;
};

TEST_F(LeaderCompletenessTest, FindsALeaderThatLacksWhatIsCommitted) {
  CheckLeaderIsComplete(kB, Term{3}, LogOf({Put(1, 1), Put(2, 2), Put(3, 3)}), canonical_);
  EXPECT_EQ(Broken([&] { CheckLeaderIsComplete(kB, Term{3}, LogOf({Put(1, 1)}), canonical_); }),
            "leader-completeness");
  EXPECT_EQ(Broken([&] {
              CheckLeaderIsComplete(kB, Term{3}, LogOf({Put(1, 1), Put(2, 1)}), canonical_);
            }),
            "leader-completeness");
}

// Its votes came late: others have elected a leader of a later term, which has committed meanwhile,
// and an older entry with it. The simulator met this with seed 718.
TEST_F(LeaderCompletenessTest, AcceptsALeaderThatLacksWhatALaterTermHasCommitted) {
  CanonicalLog canonical;
  const LogShadow full = LogOf({Put(1, 1), Put(2, 1), Put(3, 3)});
  canonical.Committed(kA, full, Index{0}, Index{1});
  canonical.Committed(kA, full, Index{1}, Index{3});
  CheckLeaderIsComplete(kB, Term{2}, LogOf({Put(1, 1)}), canonical);
  EXPECT_EQ(Broken([&] { CheckLeaderIsComplete(kB, Term{2}, LogOf({}), canonical); }),
            "leader-completeness");
  EXPECT_EQ(Broken([&] {
              CheckLeaderIsComplete(kB, Term{3}, LogOf({Put(1, 1), Put(2, 1)}), canonical);
            }),
            "leader-completeness");
}

TEST_F(LeaderCompletenessTest, FindsACommitThatNoMajorityOfDisksHolds) {
  const LogShadow full = LogOf({Put(1, 1), Put(2, 2)});
  const LogShadow part = LogOf({Put(1, 1)});
  CheckCommitIsOnAQuorum(kA, true, Term{2}, Index{0}, canonical_, kVoters, {&full, &full, &part});
  EXPECT_EQ(Broken([&] {
              CheckCommitIsOnAQuorum(kA, true, Term{2}, Index{0}, canonical_, kVoters,
                                     {&full, &part, &part});
            }),
            "commit-rule");
}

TEST_F(LeaderCompletenessTest, FindsACommitOfAnOlderTermByCountingAndByAFollower) {
  const LogShadow full = LogOf({Put(1, 1), Put(2, 2)});
  EXPECT_EQ(Broken([&] {
              CheckCommitIsOnAQuorum(kA, true, Term{3}, Index{0}, canonical_, kVoters,
                                     {&full, &full, &full});
            }),
            "commit-rule");
  EXPECT_EQ(Broken([&] {
              CheckCommitIsOnAQuorum(kA, false, Term{2}, Index{0}, canonical_, kVoters,
                                     {&full, &full, &full});
            }),
            "commit-rule");
}

raft::Message From(NodeId from, std::uint64_t term, raft::Body body) {
  return {.cluster = {1}, .from = from, .to = kB, .term = {term}, .body = std::move(body)};
}

TEST(PromisesTest, AVoteMustBeOnDiskBeforeItIsGiven) {
  const raft::Message vote = From(kA, 2, raft::RequestVoteReply{.granted = true});
  LogShadow disk;
  EXPECT_EQ(Broken([&] { CheckDurableBeforeSend(vote, disk, Index{}); }), "durable-before-send");
  disk.Apply(WriteOf(raft::HardState{Term{2}, kC}));
  EXPECT_EQ(Broken([&] { CheckDurableBeforeSend(vote, disk, Index{}); }), "durable-before-send");
  LogShadow right;
  right.Apply(WriteOf(raft::HardState{Term{2}, kB}));
  CheckDurableBeforeSend(vote, right, Index{});
  right.Apply(WriteOf(raft::HardState{Term{3}, kA}));
  CheckDurableBeforeSend(vote, right, Index{});
  const raft::Message pre_vote =
      From(kA, 9, raft::RequestVoteReply{.pre_vote = true, .granted = true});
  CheckDurableBeforeSend(pre_vote, disk, Index{});  // promises nothing
}

TEST(PromisesTest, WhatIsAcknowledgedMustBeOnDiskAndSoMustTheTerm) {
  LogShadow disk = LogOf({Put(1, 1), Put(2, 1)});
  disk.Apply(WriteOf(raft::HardState{Term{1}, NodeId()}));
  const auto ack = [&](std::uint64_t match, std::uint64_t term) {
    return From(kA, term, raft::AppendEntriesReply{.success = true, .match = {match}});
  };
  CheckDurableBeforeSend(ack(2, 1), disk, Index{});
  CheckDurableBeforeSend(ack(5, 1), disk, Index{5});  // a checkpoint covers it
  EXPECT_EQ(Broken([&] { CheckDurableBeforeSend(ack(3, 1), disk, Index{}); }),
            "durable-before-send");
  EXPECT_EQ(Broken([&] { CheckDurableBeforeSend(ack(2, 2), disk, Index{}); }),
            "durable-before-send");
  const raft::Message snapshot = From(kA, 1, raft::InstallSnapshotReply{.match = {7}});
  CheckDurableBeforeSend(snapshot, disk, Index{7});
  EXPECT_EQ(Broken([&] { CheckDurableBeforeSend(snapshot, disk, Index{6}); }),
            "durable-before-send");
}

TEST(AcknowledgementsTest, WhatALeaderCountsMustBeOnTheFollowersDisk) {
  LogShadow durable = LogOf({Put(1, 1), Put(2, 1), Put(3, 4)});
  durable.Apply(WriteOf(raft::HardState{Term{4}, kB}));
  const auto counts = [&](Term term, std::uint64_t index, std::uint64_t entry_term,
                          std::uint64_t checkpoint = 0) {
    return Broken([&] {
      CheckAcknowledged(kB, term, kA, {Index{index}, Term{entry_term}}, durable, Index{checkpoint});
    });
  };
  EXPECT_EQ(counts(Term{4}, 3, 4), "");
  EXPECT_EQ(counts(Term{4}, 1, 1), "");
  EXPECT_EQ(counts(Term{4}, 3, 2), "follower-progress");
  EXPECT_EQ(counts(Term{4}, 4, 4), "follower-progress");
  EXPECT_EQ(counts(Term{4}, 4, 4, 4), "");
  EXPECT_EQ(counts(Term{3}, 4, 3), "");  // it follows another by now
}

TEST(RoundsTest, FindsAnAnswerOfSomebodyWhoHasNotHeardOfTheRound) {
  HeardRounds follower;
  const auto counts = [&](Term term, std::uint64_t round) {
    return Broken([&] { follower.CheckCounted(kA, term, kB, round); });
  };
  EXPECT_EQ(counts(Term{1}, 0), "");
  EXPECT_EQ(counts(Term{1}, 1), "follower-progress");
  follower.Heard(Term{2}, 5);
  follower.Heard(Term{2}, 4);  // late
  EXPECT_EQ(counts(Term{2}, 5), "");
  EXPECT_EQ(counts(Term{2}, 6), "follower-progress");
  EXPECT_EQ(counts(Term{1}, 6), "") << "it may have answered before it followed another";
  follower.Heard(Term{3}, 1);
  EXPECT_EQ(counts(Term{3}, 5), "follower-progress") << "that was in an earlier term";
}

class WatchAnswersTest : public testing::Test {
 protected:
  WatchAnswersTest() {
    store_.KeepHistory();
    store_.Execute(kv::PutTransaction("a", "1"));
    store_.Execute(kv::PutTransaction("b", "2"));
    store_.Execute(kv::DeleteTransaction("a"));
    oracle_.Requested(kStream,
                      CreateWatch{.keys = {"a", "z"}, .start = {2}, .with_previous = true});
    Say(WatchCreated{0, Revision{4}});
  }

  void Say(decltype(WatchResponse::said) said) {
    oracle_.Responded(kA, {.stream = kStream, .said = std::move(said)}, store_.compacted(), store_);
  }
  static std::shared_ptr<const WatchEvent> PutOf(const std::string& key, std::uint64_t revision) {
    return std::make_shared<WatchEvent>(
        WatchEvent{.key_value = {.key = key,
                                 .value = std::to_string(revision - 1),
                                 .create_revision = {revision},
                                 .mod_revision = {revision},
                                 .version = 1}});
  }
  static std::shared_ptr<const WatchEvent> DeleteOfA() {
    return std::make_shared<WatchEvent>(WatchEvent{.is_delete = true,
                                                   .key_value = {.key = "a", .mod_revision = {4}},
                                                   .previous = PutOf("a", 2)->key_value});
  }
  std::string BrokenBy(decltype(WatchResponse::said) said) {
    return Broken([&] { Say(std::move(said)); });
  }

  static constexpr WatchStreamId kStream{1};
  ModelStore store_;
  WatchResponseChecker oracle_;
};

TEST_F(WatchAnswersTest, AllThatHappenedMayBeToldInParts) {
  Say(WatchEvents{0, Revision{2}, {PutOf("a", 2)}});
  Say(WatchEvents{0, Revision{4}, {PutOf("b", 3), DeleteOfA()}});
  Say(WatchProgress{std::nullopt, Revision{4}});
  oracle_.Requested(kStream, CancelWatch{0});
  Say(WatchCanceled{0, Revision{4}, {}});
}

TEST_F(WatchAnswersTest, FindsWhatIsLeftOutOrToldTwice) {
  EXPECT_EQ(BrokenBy(WatchEvents{0, Revision{4}, {PutOf("a", 2), DeleteOfA()}}), "watch-events");
  EXPECT_EQ(BrokenBy(WatchEvents{0, Revision{4}, {PutOf("a", 2), PutOf("b", 3)}}), "watch-events");
  EXPECT_EQ(BrokenBy(WatchProgress{0, Revision{2}}), "watch-events");
  Say(WatchEvents{0, Revision{2}, {PutOf("a", 2)}});
  EXPECT_EQ(BrokenBy(WatchEvents{0, Revision{2}, {PutOf("a", 2)}}), "watch-events");
}

TEST_F(WatchAnswersTest, FindsWhatWasNotThereBefore) {
  const auto removal = std::make_shared<WatchEvent>(*DeleteOfA());
  removal->previous = PutOf("b", 3)->key_value;
  EXPECT_EQ(BrokenBy(WatchEvents{0, Revision{4}, {PutOf("a", 2), PutOf("b", 3), removal}}),
            "watch-events");
}

TEST_F(WatchAnswersTest, FindsAnEndWithoutAReason) {
  EXPECT_EQ(BrokenBy(WatchCanceled{0, Revision{4}, {}}), "response-format");
  EXPECT_EQ(BrokenBy(WatchCanceled{0, Revision{4}, Revision{3}}), "refusal-reason");
  store_.Execute(kv::Compact{{3}});
  Say(WatchCanceled{0, Revision{4}, Revision{3}});
  EXPECT_EQ(BrokenBy(WatchEvents{0, Revision{4}, {DeleteOfA()}}), "response-format");
}

// A lease of a second, which the last entry ends.
TEST(LeaseEndsTest, FindsALeaseThatEndsTooEarly) {
  raft::Membership membership = raft::MembershipOf({kA});
  membership.rules = raft::kOldestServedVersion;
  std::vector<raft::Entry> entries = {{.index = {1},
                                       .term = {1},
                                       .time = {},
                                       .kind = raft::EntryKind::kMembership,
                                       .payload = Bytes(raft::EncodeMembership(membership))},
                                      Command(2, 1, kv::GrantLease{LeaseId{7}, Seconds(1)}),
                                      Put(3, 1, "then"),
                                      Command(4, 1, kv::ExpireLeases{{LeaseId{7}}})};
  entries.back().time = {1'000'000'000};
  const auto broken = [&entries](Duration before, Duration at_end) {
    CanonicalLog log;
    log.Committed(kA, LogOf(entries), Index{0}, Index{4});
    Reference reference;
    LeaseExpiryChecker oracle;
    const Duration times[] = {{}, {}, before, at_end};
    for (std::size_t i = 0; i < entries.size(); ++i) {
      reference.Apply(entries[i]);
      oracle.Wrote(entries[i], SimTime{} + times[i]);
    }
    EXPECT_TRUE(oracle.HasNew(reference));
    ClockBounds clocks(1);
    clocks.SetDrift(100);
    return Broken([&] { oracle.Committed(reference, log, clocks); });
  };
  EXPECT_EQ(broken(Milliseconds(999), Milliseconds(1'000)), "");
  EXPECT_EQ(broken(Milliseconds(500), Milliseconds(990)), "lease-expiry");
}

TEST(DigestsTest, FindsReplicasThatDifferAtOneIndex) {
  Digests digests;
  digests.Applied(kA, {.applied_index = {3}, .digest = 7});
  digests.Applied(kB, {.applied_index = {3}, .digest = 7});
  digests.Applied(kB, {.applied_index = {4}, .digest = 8});
  EXPECT_EQ(Broken([&] { digests.Applied(kC, {.applied_index = {3}, .digest = 8}); }),
            "replica-digest");
}

// Session 1 is opened by the first entry; its sequence 1 is in the log twice.
class ExactlyOnceTest : public testing::Test {
 protected:
  ExactlyOnceTest() {
    entries_ = {Command(1, 1, kv::OpenSession{.time_to_live = Seconds(60)}),
                Command(2, 1, InSession("once")), Command(3, 1, InSession("once")),
                Put(4, 1, "outside")};
    canonical_.Committed(kA, LogOf(entries_), Index{0}, Index{4});
    oracle_.Committed(canonical_, SimTime{});
  }

  static kv::Transact InSession(const std::string& value, std::uint64_t sequence = 1) {
    return kv::Transact{.session = {1},
                        .sequence = sequence,
                        .acknowledged = 0,
                        .transaction = kv::PutTransaction("x", value)};
  }

  static kv::TransactionResult Done(std::uint64_t revision) {
    kv::TransactionResult result{.succeeded = true, .revision = {revision}, .results = {}};
    result.results.emplace_back(kv::PutResult{});
    return result;
  }

  std::vector<raft::Entry> entries_;
  CanonicalLog canonical_;
  ExactlyOnce oracle_;
};

TEST_F(ExactlyOnceTest, TheDataIsThatOfEachCommandExecutedOnce) {
  kv::Machine machine;
  for (const raft::Entry& entry : entries_) {
    (void)machine.Apply(entry);
  }
  oracle_.Applied(kA, Index{0}, machine);
  EXPECT_EQ(oracle_.reference().At("x", Index{4})->version, 2u);
  EXPECT_EQ(oracle_.reference().At("x", Index{3})->value, "once");
  EXPECT_EQ(oracle_.reference().At("x", Index{1}), std::nullopt);
  EXPECT_EQ(oracle_.reference().replays(), 1u);
}

TEST_F(ExactlyOnceTest, FindsAReplicaThatExecutedARetryAgain) {
  kv::Machine machine;
  for (const raft::Entry& entry : entries_) {
    // The same retry with another sequence is executed, as it would be without the session's
    // memory.
    (void)machine.Apply(entry.index == Index{3} ? Command(3, 1, InSession("once", 2)) : entry);
  }
  EXPECT_EQ(Broken([&] { oracle_.Applied(kA, Index{0}, machine); }), "reference-state");
}

TEST_F(ExactlyOnceTest, FindsAnAnswerThatDiffersFromTheOneExecution) {
  oracle_.Responded(kA, InSession("once"), Done(2));
  EXPECT_EQ(Broken([&] { oracle_.Responded(kA, InSession("once"), Done(3)); }), "exactly-once");
  EXPECT_EQ(Broken([&] { oracle_.Responded(kA, InSession("more", 2), Done(3)); }), "exactly-once");
}

TEST_F(ExactlyOnceTest, FindsAnAnswerBeforeTheCommandIsCommitted) {
  EXPECT_EQ(Broken([&] { oracle_.Responded(kA, PutX("never"), Done(4)); }), "exactly-once");
  EXPECT_EQ(Broken([&] {
              oracle_.Responded(kA, kv::OpenSession{.time_to_live = Seconds(60)},
                                kv::SessionOpened{{9}});
            }),
            "exactly-once");
}

TEST_F(ExactlyOnceTest, FindsARefusalOfWhatWasDone) {
  oracle_.CheckNotExecuted(PutX("never"), 1);
  oracle_.CheckNotExecuted(InSession("more", 2), 2);
  EXPECT_EQ(Broken([&] { oracle_.CheckNotExecuted(PutX("outside"), 3); }), "certain-refusal");
}

}  // namespace
}  // namespace lockstep::sim
