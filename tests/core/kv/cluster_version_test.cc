// Cluster version 5 changes how commands are applied. Earlier entries must keep their meaning.

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "core/kv/command/requests.h"
#include "core/kv/machine/machine.h"
#include "core/kv/migrate/versions.h"
#include "core/kv/mvcc/history.h"
#include "core/kv/mvcc/versions.h"
#include "core/kv/types.h"
#include "core/raft/membership.h"
#include "core/raft/message.h"
#include "core/types.h"
#include "tests/core/kv/log.h"

namespace lockstep::kv {
namespace {

class ClusterVersionTest : public ::testing::Test, public LoggedMachine {
 protected:
  ClusterVersionTest() { SetRules(kRulesWithHistory); }

  Machine Restarted() const {
    std::string error;
    std::optional<Machine> restarted = Machine::FromImage(machine.ToImage(), &error);
    EXPECT_TRUE(restarted.has_value()) << error;
    return std::move(restarted).value_or(Machine());
  }

  // Puts the key "k" `thousands` * 1000 times in one transaction, and deletes it.
  Revision PutThousands(std::size_t thousands) {
    Transaction inner;
    inner.then.assign(1000, Put{.key = "k", .value = "v", .without_previous = true});
    Transaction outer;
    outer.then.assign(thousands, Nested{{inner}});
    outer.then.emplace_back(Delete{"k"});
    return Transact(std::move(outer)).revision;
  }
};

TEST_F(ClusterVersionTest, AdvancingIsIdempotentAndChangesNoKey) {
  Transact(PutTransaction("k", "v"));
  const std::optional<KeyValue> before = machine.Find("k");
  const Compact advance{.revision = {100}, .advances = true};
  EXPECT_EQ(Apply(advance), CommandResult(Reason::kUndecodable));
  SetRules(kRulesWithAdvance);
  EXPECT_EQ(Apply(advance), CommandResult(Compacted{{100}}));
  EXPECT_EQ(Transact(PutTransaction("other", "v")).revision, Revision{101});
  EXPECT_EQ(Apply(advance), CommandResult(Compacted{{101}}));
  EXPECT_EQ(Restarted().store().history().compacted(), Revision{100});
  EXPECT_EQ(machine.Find("k"), before);
  EXPECT_EQ(Apply(Compact{.revision = kAdvanceRevisionMax.Next(), .advances = true}),
            CommandResult(Reason::kFutureRevision));
}

TEST_F(ClusterVersionTest, LeaseIdsBecomeSigned) {
  Transaction above_minus_one;
  above_minus_one.conditions.push_back({.key = "k",
                                        .target = Target::kLease,
                                        .comparison = Comparison::kGreater,
                                        .value = {},
                                        .number = ~std::uint64_t{0}});
  EXPECT_FALSE(Transact(above_minus_one).succeeded);
  SetRules(kRulesWithSignedLeases);
  EXPECT_TRUE(Transact(above_minus_one).succeeded);
  machine = Restarted();
  EXPECT_TRUE(Transact(above_minus_one).succeeded);
}

TEST_F(ClusterVersionTest, ASortedRangeCountsOnlyReturnedKeysTowardsTheReplyLimit) {
  Transact(PutTransaction("a", std::string(kReplyBytesMax / 100, 'v')));
  Transact(PutTransaction("b", "small"));
  const auto fits = [this](SortOrder order) {
    Transaction ranges;
    ranges.then.assign(128, Range{.keys = {"a", "c"}, .limit = 1, .order = order});
    return Transact({}, 0, ranges) != CommandResult(Reason::kReplyTooLarge);
  };
  EXPECT_FALSE(fits(SortOrder::kDescending));
  SetRules(kRulesWithSelectedSize);
  EXPECT_TRUE(fits(SortOrder::kDescending));
  EXPECT_FALSE(fits(SortOrder::kAscending));
}

TEST_F(ClusterVersionTest, ALargeTransactionIsSplitOnlyInOldLogs) {
  EXPECT_EQ(PutThousands(66), Revision{3});
  SetRules(kRulesWithLargeRevisions);
  EXPECT_EQ(PutThousands(66), Revision{4});
  EXPECT_EQ(machine.TakeDelta().added.size(), 2 * 66'001U + 1);  // with the history's row

  // The last rows of revision 4 have IDs of revision 5.
  machine = Restarted();
  EXPECT_EQ(Transact(PutTransaction("next", "v")).revision, Revision{5});
  EXPECT_EQ(machine.TakeDelta().added.size(), 1U);
  const Version* const change = machine.store().history().ChangeFrom({{5}, 0});
  ASSERT_NE(change, nullptr);
  EXPECT_EQ(change->ToKeyValue(), machine.Find("next"));
}

TEST_F(ClusterVersionTest, ARestartedReplicaAgreesAfterCarriedRowsAreCompacted) {
  SetRules(raft::kRulesKnown);
  EXPECT_EQ(PutThousands(200), Revision{2});
  Apply(Compact{.revision = {3}, .advances = true});
  for (int ticks = 1; machine.store().history().is_sweeping(); ++ticks) {
    Transact({});
    if (ticks == 95) {
      machine = Restarted();  // the sweep is beyond the IDs of the compacted revision
    }
  }
  EXPECT_TRUE(machine.store().history().Rows().empty());
  Machine restarted = Restarted();
  const raft::Entry put = log.Next(kv::Transact{.transaction = PutTransaction("k", "v")});
  EXPECT_EQ(restarted.Apply(put), machine.Apply(put));
  EXPECT_EQ(restarted.summary(), machine.summary());
  EXPECT_EQ(Restarted().Find("k"), (KeyValue{"k", "v", {4}, {4}, 1}));
}

// History begins with the newest revision, whether or not a checkpoint has covered it.
TEST(HistoryBeginningTest, HasAllChangesOfItsFirstRevisionAfterACheckpoint) {
  History history;
  const std::string value(4000, 'v');
  Revision revision{2};
  for (; revision < Revision{60}; revision = revision.Next()) {
    history.Put({"overwritten"}, {revision, 0}, value, nullptr, {});
  }
  // One revision that begins in a mostly empty segment and ends in the next.
  constexpr std::uint32_t kChanges = 20;
  for (std::uint32_t sub = 0; sub < kChanges; ++sub) {
    const std::string key = std::to_string(sub);
    history.Put({key}, {revision, sub}, value, nullptr, {});
  }
  Delta delta;
  history.TakeDelta(revision, delta);
  for (int entry = 0; entry < 10; ++entry) history.Sweep(1);
  history.KeepHistory(revision);

  std::uint32_t changes = 0;
  for (const Version* at = history.ChangeFrom({revision, 0}); at; at = Versions::Next(at)) {
    ++changes;
  }
  EXPECT_EQ(changes, kChanges);
}

}  // namespace
}  // namespace lockstep::kv
