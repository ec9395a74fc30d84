#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <map>
#include <ostream>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/kv/command/requests.h"
#include "core/kv/format/digest.h"
#include "core/kv/mvcc/store.h"
#include "sim/check/model/model_store.h"
#include "tests/core/kv/generators.h"
#include "tests/core/kv/log.h"
#include "tests/core/kv/parsed_image.h"

namespace lockstep::kv {

// One step of a property test: an action on the store, followed by reads.
struct StoreStep {
  enum class Kind {
    kTransaction,
    kCompact,
    kSweep,
    kCheckpoint,
    kRestart,
    kGrant,
    kRevoke
  } kind = Kind::kTransaction;
  Transaction transaction;
  Revision revision;          // to compact
  std::uint64_t number = 0;   // the number of versions to sweep, or a lease ID
  std::vector<Range> ranges;  // to read
};

void showValue(const StoreStep& step, std::ostream& os) {
  os << "{kind " << static_cast<int>(step.kind) << ", revision " << step.revision.value
     << ", number " << step.number << ", " << step.transaction.then.size() << " operations, "
     << step.ranges.size() << " ranges}";
}

namespace {

constexpr ClusterTime kNow{100};

rc::Gen<StoreStep> AnyStoreStep() {
  using Kind = StoreStep::Kind;
  return rc::gen::build<StoreStep>(
      rc::gen::set(&StoreStep::kind, rc::gen::weightedElement<Kind>({{16, Kind::kTransaction},
                                                                     {2, Kind::kCompact},
                                                                     {4, Kind::kSweep},
                                                                     {2, Kind::kCheckpoint},
                                                                     {1, Kind::kRestart},
                                                                     {2, Kind::kGrant},
                                                                     {1, Kind::kRevoke}})),
      rc::gen::set(&StoreStep::transaction, AnyNewTransaction()),
      rc::gen::set(&StoreStep::revision, FewRevisions()),
      rc::gen::set(&StoreStep::number, rc::gen::inRange<std::uint64_t>(1, 4)),
      rc::gen::set(&StoreStep::ranges, Short(rc::gen::container<std::vector<Range>>(AnyRange()))));
}

// A store with an in-memory image of its state.db.
class CheckpointedStore {
 public:
  CheckpointedStore() { store_.KeepHistory(); }
  Store& store() { return store_; }

  void Checkpoint() {
    Delta delta;
    delta.summary = summary();
    store_.TakeKeysDelta(delta);
    store_.TakeOthersDelta(applied_, delta);
    Merge(delta, &image_);
  }

  void Restart() {
    Checkpoint();
    Image image = image_;
    const auto keys_end = std::find_if(image.rows.begin(), image.rows.end(),
                                       [](const Row& row) { return row.id >= kKeyRowsEnd; });
    std::string error;
    const std::optional<Contents> others = ReadOtherRows({keys_end, image.rows.end()}, &error);
    if (!others.has_value()) throw std::runtime_error(error);
    auto row = image.rows.begin();
    RowView view;
    const auto next = [&]() -> const RowView* {
      if (row == keys_end) return nullptr;
      view = {row->id, row->content};
      ++row;
      return &view;
    };
    std::optional<Store> store = Store::FromRows(summary(), next, *others, &error);
    if (!store.has_value()) throw std::runtime_error(error);
    RC_ASSERT(store->digest() == store_.digest());
    RC_ASSERT(store->history().past_bytes() == store_.history().past_bytes());
    store_ = *std::move(store);
  }

  Index Next() {
    applied_ = applied_.Next();
    return applied_;
  }
  const Image& image() const { return image_; }

 private:
  Summary summary() const {
    Summary summary;
    summary.applied_index = applied_;
    summary.time = kNow;
    summary.revision = store_.revision();
    return summary;
  }

  Store store_;
  Index applied_;
  Image image_;
};

void ApplyToBoth(const StoreStep& step, CheckpointedStore& stored, sim::ModelStore& model) {
  using Kind = StoreStep::Kind;
  Store& store = stored.store();
  const LeaseId lease{step.number};
  Work work(store.history());
  switch (step.kind) {
    case Kind::kTransaction: {
      TransactionResult done;
      const std::optional<Reason> error = store.Execute(step.transaction, {}, work, &done).Take();
      const CommandResult result = error.has_value() ? CommandResult(*error) : done;
      RC_ASSERT(result == model.Execute(step.transaction));
      return;
    }
    case Kind::kCompact: {
      const Compact compact{step.revision};
      RC_ASSERT(store.Execute(compact) == model.Execute(compact));
      return;
    }
    case Kind::kSweep:
      store.Sweep(step.number);
      return;
    case Kind::kCheckpoint:
      stored.Checkpoint();
      return;
    case Kind::kRestart:
      stored.Restart();
      return;
    case Kind::kGrant: {
      const GrantLease grant{lease, Seconds(1)};
      const Index index = stored.Next();
      RC_ASSERT(store.Execute(grant, index, kNow) == model.Execute(grant, index, kNow));
      return;
    }
    case Kind::kRevoke: {
      const RevokeLease revoke{lease};
      RC_ASSERT(store.Execute(revoke, work).Take() == model.Execute(revoke));
      return;
    }
  }
}

// Checks every change that a watch can still read.
void CheckChanges(const Store& store, const sim::ModelStore& model) {
  const Version* found = store.history().ChangeFrom({model.compacted(), 0});
  for (const sim::ModelStore::Change& change : model.changes()) {
    if (change.id.revision < model.compacted()) continue;
    RC_ASSERT(found != nullptr);
    RC_ASSERT(found->id() == change.id);
    RC_ASSERT(found->is_delete() == !change.key_value.has_value());
    if (change.key_value.has_value()) RC_ASSERT(found->ToKeyValue() == *change.key_value);
    const Version* const before = store.history().Before(*found);
    const bool creates =
        change.key_value && change.key_value->create_revision == change.id.revision;
    if (change.id.revision > model.compacted() && !creates) {
      const auto keys = model.At(change.id.revision.Previous());
      const auto expected = keys.find(change.key);
      RC_ASSERT((before == nullptr) == (expected == keys.end()));
      if (before != nullptr) RC_ASSERT(before->ToKeyValue() == expected->second);
    } else {
      RC_ASSERT(before == nullptr);
    }
    found = Versions::Next(found);
  }
  RC_ASSERT(found == nullptr);
}

RC_GTEST_PROP(HistoryProperty, MatchesTheModel, ()) {
  const auto steps = *rc::gen::container<std::vector<StoreStep>>(AnyStoreStep());
  CheckpointedStore stored;
  sim::ModelStore model;
  model.KeepHistory();
  for (const StoreStep& step : steps) {
    ApplyToBoth(step, stored, model);
    RC_ASSERT(stored.store().revision() == model.revision());
    RC_ASSERT(stored.store().size() == model.keys().size());
    for (const Range& range : step.ranges) {
      RC_ASSERT(stored.store().Read(range) == model.Read(range));
    }
    CheckChanges(stored.store(), model);
  }
}

// Only the rows that a request can still read remain.
RC_GTEST_PROP(HistoryProperty, DropsCompactedRows, ()) {
  const auto steps = *rc::gen::container<std::vector<StoreStep>>(AnyStoreStep());
  CheckpointedStore stored;
  sim::ModelStore model;
  model.KeepHistory();
  for (const StoreStep& step : steps) ApplyToBoth(step, stored, model);
  stored.store().Sweep(1'000'000);
  stored.Checkpoint();

  std::map<std::string, RowId> kept;  // the newest change of each key before the compacted revision
  std::size_t rows = 0;
  for (const sim::ModelStore::Change& change : model.changes()) {
    if (change.id.revision >= model.compacted()) {
      ++rows;
    } else if (change.key_value.has_value()) {
      kept[change.key] = change.id;
    } else {
      kept.erase(change.key);
    }
  }
  // A change at the compacted revision supersedes the key's older version.
  for (const sim::ModelStore::Change& change : model.changes()) {
    if (change.id.revision == model.compacted()) kept.erase(change.key);
  }
  RC_ASSERT(ContentsOf(stored.image().rows).keys.size() == rows + kept.size());
  std::uint64_t digest = 0;
  const Contents contents = ContentsOf(stored.image().rows);
  for (const KeyRow& row : contents.keys) digest += DigestOf(row);
  for (const LeaseRow& row : contents.leases) digest += DigestOf(row);
  RC_ASSERT(stored.store().digest() == digest + DigestOf(*contents.history));
}

TEST(HistoryTest, BeginsWhenItIsEnabled) {
  Store store;
  store.Execute(PutTransaction("k", "1"));
  store.Execute(PutTransaction("k", "2"));
  store.KeepHistory();
  store.Execute(PutTransaction("k", "3"));
  const auto value_at = [&store](std::uint64_t revision) -> std::string {
    const auto read = store.Read({.keys = {"k"}, .revision = {revision}});
    if (std::holds_alternative<Reason>(read)) return "compacted";
    return std::get<RangeResult>(read).found.at(0).value;
  };
  EXPECT_EQ(value_at(2), "compacted");
  EXPECT_EQ(value_at(3), "2");
  EXPECT_EQ(value_at(4), "3");
}

// A compaction keeps the changes of its own revision for watches that start there. The next compaction must remove
// them, however far the first sweep has progressed.
TEST(HistoryTest, DropsRowsKeptByAnUnfinishedCompaction) {
  Transaction changes;
  for (int i = 0; i < 10; ++i) changes.then.emplace_back(Put{"k", std::to_string(i)});
  changes.then.emplace_back(Delete{"gone"});
  for (std::uint64_t swept = 1; swept < 14; ++swept) {
    Store store;
    store.KeepHistory();
    store.Execute(PutTransaction("gone", "v"));
    store.Execute(changes);
    store.Execute(PutTransaction("k", "last"));
    store.Execute(Compact{{3}});
    store.Sweep(swept);
    store.Execute(Compact{{4}});
    store.Sweep(100);
    EXPECT_EQ(store.history().Rows().size(), 1u) << "after " << swept;
  }
}

TEST(HistoryTest, ASmallStoreHasASmallIndex) {
  Store store;
  store.KeepHistory();
  EXPECT_EQ(store.history().bytes(), 0u);
  for (int i = 0; i < 10; ++i) store.Execute(PutTransaction("key", std::string(1000, 'v')));
  EXPECT_GT(store.history().bytes(), 640u);
  EXPECT_LT(store.history().bytes(), 1600u) << "values are not part of the index";
  Delta delta;
  store.TakeKeysDelta(delta);
  store.Execute(Compact{store.revision()});
  store.Sweep(100);
  EXPECT_LT(store.history().bytes(), 900u);
}

TEST(HistoryTest, CountsPastRevisionsWithinLongRunsOfNewKeys) {
  Store store;
  store.KeepHistory();
  std::vector<std::uint64_t> counts = {0, 0};  // by revision
  for (int i = 0; i < 1000; ++i) {
    store.Execute(PutTransaction(std::to_string(i % 150 == 0 ? 0 : i), "v"));
    counts.push_back(store.size());
  }
  for (const std::uint64_t compacted : {2U, 40U, 65U, 152U, 999U}) {
    store.Execute(Compact{{compacted}});
    store.Sweep(1000);
    for (std::uint64_t revision = compacted; revision < counts.size(); ++revision) {
      Work work(store.history());
      ASSERT_EQ(store.history().Count({"0", "z"}, {revision}, work).Take(), counts[revision]);
    }
  }
}

TEST(HistoryTest, ErasedKeysLeaveSlotsThatOnlySimilarKeysCanUse) {
  Store store;  // without a history, a delete erases its key
  const auto key = [](int number) { return std::to_string(1000 + number) + std::string(300, 'k'); };
  for (int i = 0; i < 1000; ++i) store.Execute(PutTransaction(key(i), "v"));
  for (int i = 100; i < 1000; ++i) store.Execute(DeleteTransaction(key(i)));
  store.Execute(PutTransaction("short", "v"));
  EXPECT_EQ(store.history().fragmented_bytes(), 900u * 320);
  store.Execute(PutTransaction(key(100), "v"));
  EXPECT_EQ(store.history().fragmented_bytes(), 899u * 320);
  for (int i = 0; i <= 100; ++i) store.Execute(DeleteTransaction(key(i)));
  EXPECT_EQ(store.history().fragmented_bytes(), 0u);
}

TEST(HistoryTest, CompactionReleasesMemory) {
  Store store;
  store.KeepHistory();
  constexpr int kKeys = 2000;
  constexpr int kRounds = 20;
  const std::string value(500, 'v');
  for (int i = 0; i < kKeys * kRounds; ++i) {
    store.Execute(PutTransaction("key " + std::to_string(i % kKeys), value));
  }
  const std::size_t before = store.history().bytes();
  Delta delta;
  store.TakeKeysDelta(delta);
  (void)store.digest();
  store.Execute(Compact{store.revision()});
  for (int i = 0; i < kKeys * kRounds; ++i) store.Sweep(4);
  EXPECT_EQ(store.history().past_bytes(), 0u);
  EXPECT_LT(store.history().bytes(), before / kRounds * 3);
}

TEST(HistoryTest, AnEntryPausesWhileItReleasesASegment) {
  constexpr std::uint64_t kSlice = 64;
  LoggedMachine logged;
  logged.SetRules(5);
  const History& history = logged.machine.store().history();
  for (int i = 0; i < 20'000; ++i) {
    logged.Transact(PutTransaction(i % 10 == 0 ? std::to_string(i) : "overwritten", "value"));
  }
  (void)logged.machine.TakeDelta();
  const std::size_t before = history.bytes();
  logged.Apply(Compact{logged.machine.revision()});
  // These entries sweep too few versions to pause for that.
  while (history.is_sweeping()) {
    const Summary summary = logged.machine.summary();
    const raft::Entry entry = logged.log.NextNoOp();
    Work work(history, Revision(), {.slice = kSlice});
    auto task = logged.machine.Apply(entry, /*is_awaited=*/false, nullptr, work);
    for (; !task.is_done(); work.Resume(kSlice)) {
      ASSERT_LT(work.TakeEffort().units, 2 * kSlice);
      ASSERT_EQ(logged.machine.summary(), summary);
    }
    ASSERT_LT(work.TakeEffort().units, 2 * kSlice);
  }
  EXPECT_LT(history.bytes(), before / 2);
  for (int i = 0; i < 20'000; i += 10) {
    ASSERT_EQ(history.Find(std::to_string(i))->value().view(), "value");
  }
}

TEST(HistoryTest, ALargeDeleteTakesSeveralRevisionsBelowClusterVersion5) {
  Store store;
  store.SetRules(RulesOf(4));
  store.KeepHistory();
  constexpr std::uint64_t kKeys = 70'000;
  for (std::uint64_t i = 0; i < kKeys; ++i) store.Execute(PutTransaction(std::to_string(i), ""));
  const Revision before = store.revision();
  const TransactionResult result =
      store.Execute(Transaction{{}, {DeleteRange{{"0", std::string(kNoEnd)}, true}}, {}});
  EXPECT_EQ(result.results, (std::vector<OperationResult>{DeleteRangeResult{kKeys, {}}}));
  EXPECT_EQ(result.revision, Revision{before.value + 2});
  EXPECT_EQ(store.revision(), result.revision);
  EXPECT_EQ(store.size(), 0u);
}

TEST(HistoryTest, FindsAnOldVersionWithoutVisitingAllLaterOnes) {
  constexpr std::uint64_t kChanges = 3000;
  const auto is_delete = [](Revision revision) { return revision.value % 7 == 0; };
  Store store;
  store.KeepHistory();
  // The neighbouring keys have shortcuts too.
  for (Revision revision{2}; revision.value < kChanges; revision = revision.Next()) {
    const std::string value = std::to_string(revision.value);
    Transaction changes = is_delete(revision) ? DeleteTransaction("b") : PutTransaction("b", value);
    for (const char* other : {"a", "c"}) changes.then.push_back(PutTransaction(other, "").then[0]);
    store.Execute(changes);
  }
  for (const Revision oldest : {Revision{2}, Revision{1000}, Revision{2950}}) {
    store.Execute(Compact{oldest});
    store.Sweep(kChanges);
    for (Revision revision = oldest; revision <= store.revision(); revision = revision.Next()) {
      Work work(store.history());
      std::string found;
      const auto visit = [&found](const Version& version) {
        found = version.value().view();
        return true;
      };
      store.history().Walk("b", "c", revision, work, visit).Take();
      ASSERT_EQ(found, is_delete(revision) ? "" : std::to_string(revision.value));
      ASSERT_LE(work.TakeEffort().units, 2 * kVersionsPerShortcut + 1);
    }
  }
}

TEST(HistoryMemoryTest, ALargeRangeSharesItsValuesAndOutlivesThem) {
  constexpr std::size_t kKeys = 3000;
  const auto value_of = [](const std::string& key) { return key + std::string(300, 'v'); };
  RangeResult all;
  {
    Store store;
    for (std::size_t i = 0; i < kKeys; ++i) {
      store.Execute(PutTransaction(std::to_string(i), value_of(std::to_string(i))));
    }
    const void* const stored = store.history().Find("0")->value().view().data();
    all = std::get<RangeResult>(store.Read(Range{.keys = {"0", "a"}}));
    EXPECT_EQ(stored, all.found.front().value.view().data());
    for (std::size_t i = 0; i < 2 * kKeys; ++i) {
      store.Execute(PutTransaction(std::to_string(i), std::string(300, 'x')));
    }
  }
  ASSERT_EQ(all.found.size(), kKeys);
  for (const KeyValue& each : all.found) ASSERT_EQ(each.value.view(), value_of(each.key));
}

TEST(HistoryMemoryTest, FindsEachChangeAcrossSegments) {
  Store store;
  store.KeepHistory();
  for (std::size_t i = 0; i < 2000; ++i) {
    store.Execute(PutTransaction("key", std::string(i * i % 5000, 'v')));
  }
  for (Revision revision{2}; revision <= store.revision(); revision = revision.Next()) {
    ASSERT_EQ(store.history().ChangeFrom({revision, 0})->revision(), revision);
  }
}

}  // namespace
}  // namespace lockstep::kv
