// A machine that caches nothing and pauses wherever it can behaves as one that has all values in memory.

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <cstdint>
#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "core/kv/command/requests.h"
#include "core/kv/format/row_values.h"
#include "core/kv/machine/machine.h"
#include "core/kv/migrate/versions.h"
#include "tests/core/kv/generators.h"
#include "tests/core/kv/log.h"
#include "tests/core/kv/parsed_image.h"

namespace lockstep::kv {
namespace {

constexpr std::uint64_t kMaxRowId = std::numeric_limits<std::uint64_t>::max();

void EvictAll(Machine& machine) {
  machine.TakeDelta();
  machine.cache().Stored(machine.store().history().delta_id());
  machine.cache().Trim(0);
}

// Applies each entry to both machines.
class WarmAndCold {
 public:
  // The last version at which an entry's time lets leases expire.
  WarmAndCold() { Apply(log.NextRules(kRulesWithCompressedValues)); }

  void Apply(const raft::Entry& entry, bool is_awaited = true) {
    EvictAll(cold);
    const Summary before = cold.summary();
    const Image image = warm.ToImage();
    const Range all{
        .keys = {"", std::string(kNoEnd)}, .revision = before.revision, .keys_only = true};
    const auto keys = warm.Read(all);
    Work work(cold.store().history(), {}, {.slice = 1, .load_bytes = 1, .large_bytes = 1});
    auto task = cold.Apply(entry, is_awaited, nullptr, work);
    while (!task.is_done()) {
      RC_ASSERT(work.TakeEffort().items <= 1U);
      RC_ASSERT(cold.summary() == before);
      RC_ASSERT(cold.Read(all) == keys);
      while (work.is_loading()) {
        const std::vector<std::uint64_t> rows = work.TakeMissing();
        RC_ASSERT(work.Loaded(rows, ValuesOf(image, rows)));
        loaded += rows.size();
      }
      cold.cache().Trim(0);
      work.Resume(1);
    }
    RC_ASSERT(task.Take() == warm.Apply(entry, is_awaited));
    RC_ASSERT(cold.summary() == warm.summary());
  }
  void Apply(const Command& command, bool is_awaited = true) {
    Apply(log.Next(command), is_awaited);
  }

  Log log;
  Machine warm;
  Machine cold;
  std::size_t loaded = 0;
};

RC_GTEST_PROP(ValuesProperty, ResultsDoNotDependOnCachingOrPauses, ()) {
  WarmAndCold both;
  for (int step = 0; step < 12; ++step) {
    const LeaseId lease = *FewLeases();
    both.Apply(GrantLease{lease, Seconds(2)});
    for (int i = 0; i < 3; ++i) {
      both.Apply(Transact{.transaction = {.conditions = {}, .then = {*AnyPut()}, .otherwise = {}}});
    }
    both.log.Pass(Seconds(*rc::gen::element(0, 0, 1, 2)));
    both.Apply(Transact{.transaction = *AnyNewTransaction()}, *rc::gen::element(true, true, false));
  }
}

class ValuesTest : public testing::Test {
 protected:
  ValuesTest() {
    for (const char* key : {"a", "b", "c", "d"}) {
      both_.Apply(Transact{.transaction = {{}, {Put{key, key, /*without_previous=*/true}}, {}}});
    }
  }

  std::size_t LoadedBy(Transaction transaction, bool is_awaited = true) {
    both_.loaded = 0;
    both_.Apply(Transact{.transaction = std::move(transaction)}, is_awaited);
    return both_.loaded;
  }

  WarmAndCold both_;
};

TEST_F(ValuesTest, KubernetesUpdateLoadsNothingUnlessItConflicts) {
  const auto update = [](std::uint64_t revision) {
    return Transaction{
        {{.key = "a", .target = Target::kModRevision, .value = {}, .number = revision}},
        {Put{"a", "new", /*without_previous=*/true}},
        {Range{.keys = {"a"}}}};
  };
  EXPECT_EQ(LoadedBy(update(2)), 0U);
  EXPECT_EQ(LoadedBy(update(2)), 1U);
  EXPECT_EQ(LoadedBy(update(2), /*is_awaited=*/false), 0U);
}

TEST_F(ValuesTest, ARangeLoadsOnlyReturnedValues) {
  EXPECT_EQ(LoadedBy({{}, {Range{.keys = {"a", "z"}, .limit = 2}}, {}}), 2U);
  EXPECT_EQ(LoadedBy({{}, {Range{.keys = {"a", "z"}, .keys_only = true}}, {}}), 0U);
  EXPECT_EQ(LoadedBy({{}, {Range{.keys = {"a", "z"}, .count_only = true}}, {}}), 0U);
}

TEST_F(ValuesTest, DeletesMoveOtherKeysIntoALimit) {
  EXPECT_EQ(
      LoadedBy({{}, {DeleteRange{{"a", "d"}, true}, Range{.keys = {"a", "z"}, .limit = 1}}, {}}),
      1U);
}

TEST_F(ValuesTest, ALeaseThatExpiresWithTheEntryMayChangeItsBranch) {
  both_.Apply(GrantLease{{1}, Seconds(1)});
  LoadedBy({{}, {Put{"a", "leased", true, {1}}}, {}});
  both_.log.Pass(Seconds(2));
  const Condition exists{
      .key = "a", .target = Target::kVersion, .comparison = Comparison::kGreater, .value = {}};
  EXPECT_EQ(LoadedBy({{exists}, {}, {Get{"b"}}}), 1U);
}

TEST(ValueCacheTest, KeepsUnstoredValuesAndPrefersThoseThatWereRead) {
  LoggedMachine logged;
  for (const char* key : {"a", "b", "c"}) logged.Transact(PutTransaction(key, "1234"));
  const History& history = logged.machine.store().history();
  history.cache().Trim(0);
  EXPECT_TRUE(history.cache().has_all());

  history.cache().Stored(history.Find("b")->row_id());
  ASSERT_EQ(history.cache().Read(*history.Find("a")), "1234");
  history.cache().Trim(ValueCache::kOverheadBytes + 4);
  EXPECT_TRUE(history.Find("a")->has_value());
  EXPECT_FALSE(history.Find("b")->has_value());
  EXPECT_EQ(history.Find("b")->value_size(), 4U);
  EXPECT_TRUE(history.Find("c")->has_value());
  EXPECT_EQ(history.cache().bytes(), ValueCache::kOverheadBytes + 4);
}

TEST(ValueCacheTest, EvictsSupersededValuesOnceAQuarterIsUsed) {
  for (const std::uint64_t cache_bytes : {3000U, 30'000U}) {
    Store store;
    store.KeepHistory();
    for (int i = 0; i < 2; ++i) store.Execute(PutTransaction("a", std::string(1000, 'v')), false);
    store.history().cache().Stored(kMaxRowId);
    store.history().cache().Trim(cache_bytes);
    EXPECT_TRUE(store.history().Find("a")->has_value());
    EXPECT_EQ(store.history().Find("a")->older->has_value(), cache_bytes > 3000);
  }
}

TEST(ValueCacheTest, KeepsUpWithLargeBatches) {
  Store store;
  const auto key = [](int number) { return std::to_string(number); };
  constexpr int kBatch = 8192;
  for (int number = 0; number < 40 * kBatch; ++number) {
    store.Execute(PutTransaction(key(number), "v"), /*wants_results=*/false);
    if (number % kBatch == 0) {
      store.history().cache().Stored(kMaxRowId);
      store.history().cache().Trim(0);
    }
  }
  EXPECT_FALSE(store.history().Find(key(20 * kBatch))->has_value());
}

RC_GTEST_PROP(RowValuesProperty, JoinUndoesSplitAndDetectsAChangedValue, ()) {
  KeyRow key_row = *AnyKeyRow();
  key_row.id.revision = key_row.key_value.mod_revision = {7};
  const Row row = ToRow(key_row);
  std::string buffer;
  SplitRow split = Split({row.id, row.content}, &buffer);
  RC_ASSERT(Join(split) == std::optional(row.content));
  if (!split.value.empty()) {
    std::string other(split.value);
    other[0] = static_cast<char>(other[0] ^ 1);
    split.value = other;
    RC_ASSERT(!Join(split).has_value());
  }
}

}  // namespace
}  // namespace lockstep::kv
