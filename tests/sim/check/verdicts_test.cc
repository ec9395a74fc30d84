// The text of a violation is one sentence: what was observed, what was expected, and where.

#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/codec.h"
#include "core/kv/command/requests.h"
#include "core/kv/machine/machine.h"
#include "sim/base/violation.h"
#include "sim/check/judge/exactly_once.h"
#include "sim/check/judge/judge.h"
#include "sim/check/judge/safety.h"
#include "sim/check/model/canonical_log.h"
#include "sim/check/model/log_shadow.h"
#include "sim/check/model/reference.h"
#include "tests/sim/helpers.h"

namespace lockstep::sim {
namespace {

constexpr NodeId kNode1{1};
constexpr NodeId kNode2{2};
constexpr NodeId kNode3{3};

std::string ViolationText(const std::function<void()>& act) { return ViolationOf(act).what(); }

raft::Membership ThreeVoters() { return raft::MembershipOf({kNode1, kNode2, kNode3}); }

raft::Entry CommandEntry(std::uint64_t index, std::uint64_t term, const kv::Command& command) {
  return {.index = {index},
          .term = {term},
          .time = {},
          .kind = raft::EntryKind::kCommand,
          .payload = Bytes(kv::EncodeCommand(command))};
}

raft::Entry PutEntry(std::uint64_t index, std::uint64_t term, const std::string& value = "v") {
  return CommandEntry(index, term, kv::Transact{.transaction = kv::PutTransaction("k0", value)});
}

LogShadow LogWith(std::vector<raft::Entry> entries, raft::HardState hard_state = {}) {
  return LogShadow(
      raft::DurableState{.hard_state = hard_state, .base = {}, .entries = std::move(entries)});
}

TEST(VerdictsTest, ElectionSafetyNamesBothLeaders) {
  ElectionSafety oracle(3);
  oracle.HardStateDurable(kNode1, {Term{4}, kNode1});
  oracle.HardStateDurable(kNode2, {Term{4}, kNode1});
  oracle.Elected(kNode1, Term{4}, ThreeVoters());
  EXPECT_EQ(ViolationText([&] { oracle.Elected(kNode2, Term{4}, ThreeVoters()); }),
            "node 2 became leader of term 4, but node 1 had already been elected in that term");
  EXPECT_EQ(ViolationText([&] { oracle.Elected(kNode3, Term{5}, ThreeVoters()); }),
            "node 3 became leader of term 5, but only 0 of 3 voters had stored a vote for it, "
            "which is no majority");
}

TEST(VerdictsTest, AChangedVoteNamesBothCandidates) {
  ElectionSafety oracle(3);
  oracle.HardStateDurable(kNode2, {Term{4}, kNode1});
  const auto stores = [&](Term term, NodeId vote) {
    return ViolationText([&] { oracle.HardStateDurable(kNode2, {term, vote}); });
  };
  EXPECT_EQ(stores(Term{4}, kNode3),
            "node 2 voted for node 3 in term 4, but had already voted for node 1 in that term");
  EXPECT_EQ(stores(Term{4}, NodeId()),
            "node 2 has no vote on disk in term 4, but had already voted for node 1 in that term");
  EXPECT_EQ(stores(Term{3}, kNode1), "node 2 has term 3 on disk, but had already stored term 4");
}

TEST(VerdictsTest, ARevertedNodeMayVoteOnlyOnceMore) {
  ElectionSafety oracle(3);
  oracle.HardStateDurable(kNode2, {Term{4}, kNode1});
  oracle.Reverted(kNode2, {Term{3}, NodeId()});
  oracle.HardStateDurable(kNode2, {Term{4}, kNode3});
  EXPECT_EQ(ViolationText([&] {
              oracle.HardStateDurable(kNode2, {Term{4}, kNode1});
            }),
            "node 2 voted for node 1 in term 4, but had already voted for node 3 in that term");
}

TEST(VerdictsTest, LogMatchingNamesBothNodesAndWhatDiffers) {
  LogMatching oracle;
  oracle.Appended(kNode1, LogWith({PutEntry(1, 1), PutEntry(2, 3)}), Index{1});
  EXPECT_EQ(
      ViolationText([&] { oracle.Appended(kNode3, LogWith({PutEntry(1, 1, "w")}), Index{1}); }),
      "node 3 appended index 1 of term 1, but node 1 had appended different contents at that "
      "index and term");
  const LogShadow other = LogWith({PutEntry(1, 2), PutEntry(2, 3)});
  EXPECT_EQ(ViolationText([&] { oracle.Appended(kNode3, other, Index{2}); }),
            "node 3 appended index 2 of term 3 after an entry of term 2, but node 1 had appended "
            "it after an entry of term 1");
}

TEST(VerdictsTest, DigestsNameBothValues) {
  Digests digests;
  digests.Applied(kNode3, {.applied_index = {17}, .digest = 0xc3d4});
  EXPECT_EQ(
      ViolationText([&] { digests.Applied(kNode1, {.applied_index = {17}, .digest = 0xa1b2}); }),
      "node 1 applied index 17 with digest a1b2, but node 3 applied it with digest c3d4");
}

TEST(VerdictsTest, UnsyncedVoteNamesTheDiskState) {
  const raft::Message vote{.cluster = {1},
                           .from = kNode1,
                           .to = kNode2,
                           .term = {4},
                           .body = raft::RequestVoteReply{.granted = true}};
  EXPECT_EQ(ViolationText([&] {
              CheckDurableBeforeSend(vote, LogWith({}, {Term{3}, NodeId()}), Index());
            }),
            "node 1 granted its vote to node 2 in term 4, but its disk has term 3 and no vote");
}

TEST(VerdictsTest, AFalseMatchIndexNamesTheFollower) {
  EXPECT_EQ(ViolationText([&] {
              CheckAcknowledged(kNode1, Term{4}, kNode2, {Index{7}, Term{3}}, LogWith({}), Index());
            }),
            "node 1, the leader of term 4, counted index 7 of term 3 as stored on node 2, but that "
            "entry is not on the disk of node 2");
}

TEST(VerdictsTest, ALostWriteNamesWhatWasSynced) {
  ProbeCounts probes;
  Judge judge(1, probes);
  judge.Started(kNode1, {});
  raft::Write write;
  write.id = WriteId{1};
  write.entries = {PutEntry(1, 1)};
  judge.Wrote(kNode1, write);
  judge.StoringLog(kNode1, {&write, 1});
  judge.LogStored(kNode1);
  EXPECT_EQ(ViolationText([&] { judge.Started(kNode1, {}); }),
            "node 1 restarted with a log that differs from what it had synced: log.db has 0 "
            "entries instead of 1");
}

// Node 1 has committed the opening of session 1 in term 1, and that session's first put in term 2.
class CommittedVerdictsTest : public testing::Test {
 protected:
  CommittedVerdictsTest() {
    canonical_.Committed(kNode1, log_, Index(), Index{2});
    exactly_once_.Committed(canonical_, SimTime{});
  }

  const kv::Transact put_{
      .session = {1}, .sequence = 1, .transaction = kv::PutTransaction("k0", "v")};
  const raft::Entry open_ = CommandEntry(1, 1, kv::OpenSession{.time_to_live = Seconds(60)});
  const LogShadow log_ = LogWith({open_, CommandEntry(2, 2, put_)});
  CanonicalLog canonical_;
  ExactlyOnce exactly_once_;
};

TEST_F(CommittedVerdictsTest, StateMachineSafetyNamesBothEntries) {
  const LogShadow other = LogWith({open_, PutEntry(2, 3)});
  EXPECT_EQ(ViolationText([&] { canonical_.Committed(kNode3, other, Index(), Index{2}); }),
            "node 3 committed index 2 of term 3, but node 1 had committed index 2 of term 2");
}

TEST_F(CommittedVerdictsTest, LeaderCompletenessNamesTheMissingEntry) {
  EXPECT_EQ(
      ViolationText([&] { CheckLeaderIsComplete(kNode2, Term{3}, LogWith({open_}), canonical_); }),
      "node 2 became leader of term 3, but its log lacks the committed entry at index 2 of term 2");
}

TEST_F(CommittedVerdictsTest, AWrongCommitNamesTheRuleThatItBreaks) {
  const LogShadow behind = LogWith({open_});
  const auto commits = [&](bool leads, Term term) {
    return ViolationText([&] {
      CheckCommitIsOnAQuorum(kNode1, leads, term, Index(), canonical_, ThreeVoters(),
                             {&log_, &behind, &behind});
    });
  };
  EXPECT_EQ(commits(true, Term{2}),
            "node 1 committed index 2, but only 1 of 3 voters had stored it, which is no majority");
  EXPECT_EQ(commits(true, Term{3}),
            "node 1 committed index 2 of term 2 by counting replicas, but may do so only for "
            "entries of its own term 3");
  EXPECT_EQ(commits(false, Term{2}),
            "node 1 was the first to commit index 2, but is not the leader of term 2");
}

TEST_F(CommittedVerdictsTest, AWrongStateNamesBothValues) {
  kv::Machine machine;
  (void)machine.Apply(open_);
  (void)machine.Apply(PutEntry(2, 2, "w"));
  EXPECT_EQ(
      ViolationText([&] { exactly_once_.Applied(kNode2, Index(), machine); }),
      "node 2 has k0 = \"w\" (create revision 2, mod revision 2, version 1) after index 2, but "
      "executing each committed entry once gives k0 = \"v\" (create revision 2, mod revision 2, "
      "version 1)");
}

TEST_F(CommittedVerdictsTest, ASecondExecutionNamesTheFirst) {
  const kv::TransactionResult again{.succeeded = true, .revision = {3}, .results = {}};
  EXPECT_EQ(ViolationText([&] { exactly_once_.Responded(kNode2, put_, again); }),
            "node 2 returned a result at revision 3 for sequence 1 of session 1, but its only "
            "execution, at index 2, gave a different result at revision 2");
}

TEST_F(CommittedVerdictsTest, AFalseRefusalNamesTheExecution) {
  EXPECT_EQ(
      ViolationText([&] { exactly_once_.CheckNotExecuted(put_, 0); }),
      "sequence 1 of session 1 was reported as certainly not done, but was executed at index 2");
}

}  // namespace
}  // namespace lockstep::sim
