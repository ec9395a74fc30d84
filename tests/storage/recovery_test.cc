#include "storage/recovery.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "core/kv/machine/machine.h"
#include "tests/core/kv/parsed_image.h"
#include "tests/storage/models.h"
#include "tests/storage/temporary_folder.h"

namespace lockstep::storage {
namespace {

constexpr NodeId kNode = kTestIdentity.node;

kv::KeyRow MakeKeyRow(std::uint64_t revision, const std::string& key, std::uint64_t created) {
  return {.id = {{revision}, 0},
          .key_value = {.key = key,
                        .value = "v" + key,
                        .create_revision = {created},
                        .mod_revision = {revision},
                        .version = 1 + revision - created}};
}

// Returns the state of a node that has revisions up to 8, of which those up to 5 are known to be committed.
LastState OldState() {
  LastState old{.members = {},
                .hard_state = {{3}, {1}},
                .last = {{20}, {3}},
                .applied = {15},
                .revision = {5},
                .image = {}};
  kv::ParsedImage image;
  image.summary = {.applied_index = {20}, .applied_term = {3}, .revision = {8}};
  image.keys = {MakeKeyRow(4, "certain", 4), MakeKeyRow(7, "changed", 2), MakeKeyRow(8, "made", 8)};
  image.sessions = {{.id = {9}, .time_to_live = Seconds(60)}};
  image.membership.membership.next_id = {6};
  old.image = kv::BuildImageWithDigest(image);
  old.members = old.image.membership.membership;
  return old;
}

TEST(RecoveryTest, ReusesNoIndexOrRevisionOfTheOldCluster) {
  const kv::Image recovered = BeginningOf(OldState(), kNode, {.incarnation = {77}});
  const kv::ParsedImage image = kv::ParseImage(recovered);
  EXPECT_TRUE(image.sessions.empty());
  EXPECT_EQ(image.summary.applied_index, Index{20 + kNumbersSkipped});
  EXPECT_EQ(image.summary.revision, Revision{8 + kv::kRevisionsSkipped});
  const std::vector<kv::KeyRow> expected = {
      MakeKeyRow(4, "certain", 4), MakeKeyRow(7 + kv::kRevisionsSkipped, "changed", 2),
      MakeKeyRow(8 + kv::kRevisionsSkipped, "made", 8 + kv::kRevisionsSkipped)};
  ASSERT_EQ(image.keys.size(), expected.size());
  for (std::size_t i = 0; i < expected.size(); ++i) {
    EXPECT_EQ(image.keys[i].id, expected[i].id);
    EXPECT_EQ(image.keys[i].key_value.create_revision, expected[i].key_value.create_revision);
    EXPECT_EQ(image.keys[i].key_value.value, expected[i].key_value.value);
  }
  EXPECT_EQ(image.membership.membership.origin, Origin{77});
  EXPECT_EQ(image.membership.membership.rules, raft::kRulesKnown);
  std::string error;
  EXPECT_TRUE(kv::Machine::FromImage(recovered, &error).has_value()) << error;
}

Revision RecoveredAt(Revision last, kv::SkipSource source) {
  LastState old = OldState();
  old.image.summary.revision = last;
  old.skip = source;
  return BeginningOf(old, kNode, {.incarnation = {77}}).summary.revision;
}

constexpr Duration kYear2027 = Seconds(1'798'761'600);

TEST(RecoveryTest, ALaterRecoveryOfTheSameDataPassesTheFirst) {
  const Revision first = RecoveredAt({8}, {kYear2027});
  const Revision second = RecoveredAt({8}, {kYear2027 + Seconds(2)});
  EXPECT_EQ(second.value, first.value + 2 * kv::kRevisionsPerSecond);
  EXPECT_EQ(RecoveredAt(first.Next(), {kYear2027 + Seconds(2)}), second) << "skips do not add up";
}

TEST(RecoveryTest, AWrongClockReusesNoRevision) {
  const Revision ahead = RecoveredAt({8}, {kYear2027 + Seconds(365 * 24 * 3600)});
  const Revision first = RecoveredAt(ahead, {kYear2027});
  EXPECT_GE(first.value, ahead.value + kv::kRevisionsSkipped);
  EXPECT_GT(RecoveredAt(ahead, {kYear2027 + Seconds(2)}), first);
  // Data from before the wrong clock continues below it, but does not let a watcher wait.
  const Revision lower = RecoveredAt({8}, {kYear2027});
  EXPECT_TRUE(kv::IsOfAnotherHistory(ahead, lower, lower));
  EXPECT_FALSE(kv::IsOfAnotherHistory({lower.value + 1000}, lower, lower));
  for (const Duration absurd : {Duration(), Duration{INT64_MIN}, Duration{INT64_MAX}}) {
    EXPECT_EQ(RecoveredAt({8}, {absurd, 77}), Revision{8 + kv::kRevisionsSkipped + 77});
  }
}

// Each recovery skips revisions, which have only 47 bits.
TEST(RecoveryTest, RepeatedRecoveriesDoNotOverflowRevisions) {
  LastState old = OldState();
  for (int i = 0; i < 2000; ++i) {
    const kv::Image image = BeginningOf(old, kNode, {.incarnation = {77}});
    ASSERT_GT(image.summary.revision, old.image.summary.revision) << "recovery " << i;
    ASSERT_LT(image.summary.revision.value, kv::kRevisionMax);
    ASSERT_GT(image.summary.applied_index, old.last.index);
    if (i == 100) {
      EXPECT_GT(image.summary.revision.value, 100 * kv::kRevisionsSkipped);
    }
    if (kv::kRevisionMax - image.summary.revision.value < 4) {
      EXPECT_GT(i, 1400);
      return;
    }
    old.last = {image.summary.applied_index, old.last.term};
    old.applied = image.summary.applied_index;
    old.revision = image.summary.revision;
    old.image = image;
  }
}

// A disk that ignores syncs may keep the data of a term, but lose the hard state that records the term.
TEST(RecoveryTest, SucceedsWithAStaleHardState) {
  LastState old = OldState();
  old.hard_state = {};
  const TemporaryFolder directory;
  const Identity fresh = {{8}, kNode};
  ASSERT_TRUE(MakeFilesOf(old, fresh, {.incarnation = {77}}, directory.path(), "").ok());
  auto store = NodeStore::Open(directory.path(), "", fresh);
  ASSERT_TRUE(store.ok()) << store.status();
  const StoredState stored = store->TakeStored();
  EXPECT_EQ(stored.log.hard_state.current_term, Term{3});
  EXPECT_EQ(stored.log.base, (raft::LogPosition{{20 + kNumbersSkipped}, {3}}));
}

TEST(RecoveryTest, ANodeThatNeverHadAnEntryGetsAValidTerm) {
  const TemporaryFolder old_directory;
  ASSERT_TRUE(NodeStore::Open(old_directory.path(), "", kTestIdentity).ok());
  auto files = LockNodeFiles(old_directory.path(), "", kTestIdentity);
  ASSERT_TRUE(files.ok()) << files.status();
  const auto old = ReadLastState(&*files, old_directory.path());
  ASSERT_TRUE(old.ok()) << old.status();
  const TemporaryFolder directory;
  const Identity fresh = {{8}, kNode};
  ASSERT_TRUE(MakeFilesOf(*old, fresh, {.incarnation = {77}}, directory.path(), "").ok());
  auto store = NodeStore::Open(directory.path(), "", fresh);
  ASSERT_TRUE(store.ok()) << store.status();
  const StoredState stored = store->TakeStored();
  EXPECT_EQ(stored.log.base.term, Term{1});
  EXPECT_EQ(stored.log.hard_state.current_term, Term{1});
}

// The node has installed a snapshot of term 3, and stopped before it reset its log of term 2.
TEST(RecoveryTest, ALogThatASnapshotHasSupersededIsNotApplied) {
  const TemporaryFolder directory;
  ASSERT_TRUE(NodeStore::Open(directory.path(), "", kTestIdentity).ok());
  auto files = LockNodeFiles(directory.path(), "", kTestIdentity);
  ASSERT_TRUE(files.ok()) << files.status();
  files->stored.image = OldState().image;
  for (std::uint64_t index = 1; index <= 25; ++index) {
    files->stored.log.entries.push_back({{index}, {2}, {}, raft::EntryKind::kNoOp, {}});
  }
  const auto old = ReadLastState(&*files, directory.path());
  ASSERT_TRUE(old.ok()) << old.status();
  EXPECT_EQ(old->last, OldState().last);
  EXPECT_EQ(old->image, OldState().image);
}

TEST(RecoveryTest, InspectionLocksTheFilesAndChangesNothing) {
  const TemporaryFolder directory;
  ASSERT_TRUE(NodeStore::Open(directory.path(), "", kTestIdentity).ok());
  const auto before = directory.Contents();
  {
    auto files = LockNodeFiles(directory.path(), "", kTestIdentity);
    ASSERT_TRUE(files.ok()) << files.status();
    EXPECT_TRUE(ReadLastState(&*files, directory.path()).ok());
    EXPECT_TRUE(absl::IsUnavailable(NodeStore::Open(directory.path(), "", kTestIdentity).status()));
  }
  EXPECT_EQ(directory.Contents(), before);
}

}  // namespace
}  // namespace lockstep::storage
