#include "core/kv/mvcc/change_finder.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "core/random.h"

namespace lockstep::kv {
namespace {

// A history whose changes are searched as watches do it.
class SearchedHistory {
 public:
  SearchedHistory() { history.KeepHistory(revision); }

  void BeginRevision() {
    revision = revision.Next();
    next_ = history.FirstIdOf(revision);
  }
  void Put(const std::string& key) { history.Put({key}, NextId(), "", nullptr, {}); }
  void Delete(const std::string& key) { history.Delete(*history.Find(key)->key, NextId()); }
  // Makes `count` revisions, which put the keys with this prefix in turn.
  void PutEach(const std::string& prefix, std::uint64_t keys, std::uint64_t count) {
    for (std::uint64_t i = 0; i < count; ++i) {
      BeginRevision();
      Put(prefix + std::to_string(i % keys));
    }
  }
  void Compact(Revision at) {
    history.Compact(at);
    index.Compact(at);
    Delta delta;
    history.TakeDelta(revision, delta);  // lets Sweep() move versions
  }

  // Returns the row IDs of the range's changes from `first` on. Calls `pause` between steps, with the first revision
  // that the search still needs.
  std::vector<std::uint64_t> Find(
      const KeyRange& keys, Revision first, std::uint64_t units_max = 4096,
      const std::function<void(Revision)>& pause = [](Revision) {}) {
    std::vector<std::uint64_t> rows;
    Work work(history, revision, {});
    while (first <= work.revision()) {
      ChangeFinder finder(history, keys, first, units_max, &index, &work);
      for (Revision last;
           !finder.is_done() && (!finder.is_exhausted() || finder.revision() == last);) {
        pause(first);
        last = finder.revision();
        if (const Version* const change = finder.Step()) rows.push_back(change->row_id());
        const Effort effort = work.TakeEffort();
        spent += effort;
        step_units_max = std::max(step_units_max, effort.units);
      }
      first = finder.is_done() ? work.revision().Next() : finder.revision();
    }
    return rows;
  }

  std::vector<std::uint64_t> Scan(const KeyRange& keys, Revision first) const {
    std::vector<std::uint64_t> rows;
    for (const Version* at = history.ChangeFrom({first, 0}); at != nullptr;
         at = Versions::Next(at)) {
      const std::string_view key = at->key->key();
      if (keys.end.empty() ? key == keys.key
                           : key >= keys.key && (keys.end == kNoEnd || key < keys.end)) {
        rows.push_back(at->row_id());
      }
    }
    return rows;
  }

  // Returns the units that Find() takes, whose result must be right.
  std::uint64_t UnitsToFind(const KeyRange& keys, Revision first) {
    spent = {};
    EXPECT_EQ(Find(keys, first), Scan(keys, first));
    return spent.units;
  }

  History history;
  ChangeIndex index;
  Revision revision = {1};
  Effort spent;
  std::uint64_t step_units_max = 0;

 private:
  RowId NextId() { return {next_.revision, next_.sub++}; }

  RowId next_;
};

constexpr std::uint64_t kOtherChanges = 50'000;

TEST(ChangeFinderTest, RangeWithFewKeysCostsItsOwnChanges) {
  SearchedHistory s;
  s.PutEach("a/", 10, 20);
  s.PutEach("other/", 1000, kOtherChanges);
  s.PutEach("a/", 10, 10);
  EXPECT_LT(s.UnitsToFind({"a/", "a0"}, {2}), 150U);
  EXPECT_LT(s.UnitsToFind({"a/3"}, {2}), 20U);
  EXPECT_LT(s.UnitsToFind({"none/", "none0"}, {2}), 5U);
}

TEST(ChangeFinderTest, FindsTheChangesOfDeletedKeys) {
  SearchedHistory s;
  s.PutEach("a/", 10, 10);
  s.PutEach("other/", 1000, kOtherChanges);
  s.BeginRevision();
  for (int i = 0; i < 10; ++i) s.Delete("a/" + std::to_string(i));
  EXPECT_LT(s.UnitsToFind({"a/", "a0"}, {100}), 100U);
  EXPECT_EQ(s.Find({"a/", "a0"}, {100}).size(), 10U);
}

TEST(ChangeFinderTest, KeyWithMoreChangesThanOneSearchTakesCostsOnlyThose) {
  SearchedHistory s;
  for (int i = 0; i < 10'000; ++i) {
    s.PutEach("busy", 1, 1);
    s.PutEach("other/", 5, 5);
  }
  EXPECT_LT(s.UnitsToFind({"busy0"}, {2}), 11'000U);
}

TEST(ChangeFinderTest, BusyRangeCostsOneUnitForEachChangeAndNoMemory) {
  SearchedHistory s;
  s.PutEach("a/", 1000, kOtherChanges);
  EXPECT_EQ(s.UnitsToFind({"a/", "a0"}, {2}), kOtherChanges);
  EXPECT_EQ(s.index.bytes(), 0U);
}

TEST(ChangeFinderTest, QuietRangesWithManyKeysShareTheirScan) {
  SearchedHistory s;
  s.PutEach("a/", kOtherChanges, kOtherChanges);
  const Revision first = s.revision.Next();
  for (int i = 0; i < 10; ++i) {
    s.PutEach("other/", 1000, kOtherChanges / 10);
    s.PutEach("a/", 1, 1);
  }
  const KeyRange quiet{"a/", "a0"};
  EXPECT_LT(s.UnitsToFind(quiet, first), 3 * kOtherChanges);
  s.spent = {};
  for (int i = 0; i < 1000; ++i) s.Find(quiet, first);
  EXPECT_LT(s.spent.units, 30 * kOtherChanges);
  EXPECT_LT(s.UnitsToFind({"a/0", "a/5"}, first), kOtherChanges / 100);
  EXPECT_LT(s.step_units_max, 100U);
  EXPECT_LT(s.index.bytes(), kOtherChanges * 5 / 2);

  s.PutEach("other/", 1, 1);
  s.Compact(s.revision);
  EXPECT_EQ(s.index.bytes(), 0U);
}

TEST(ChangeFinderTest, FindsChangesAmongRowsThatHaveCarriedIntoLaterRevisions) {
  SearchedHistory s;
  s.BeginRevision();
  for (std::uint64_t i = 0; i < kRowSubMax + 1000; ++i) s.Put("a/" + std::to_string(i % 5000));
  s.PutEach("a/", 5000, 200);
  for (int i = 0; i < 20; ++i) s.UnitsToFind({"a/11", "a/12"}, {2});
  s.Compact({3});
  while (s.history.is_sweeping()) s.history.Sweep(1000);
  for (int i = 0; i < 100; ++i) s.UnitsToFind({"a/11", "a/12"}, {3});
}

// Draws keys, of which the first ones change most often.
class RandomChanges {
 public:
  RandomChanges(std::uint64_t seed, SearchedHistory* searched) : random(seed), s_(*searched) {}

  std::string DrawKey() { return std::to_string(random.Below(1 + random.Below(keys_))); }
  KeyRange DrawRange() {
    const std::string key = DrawKey();
    const std::vector<std::string> ends = {"", key + "~", key + "~", DrawKey(),
                                           std::string(kNoEnd)};
    return {key, ends[random.Below(ends.size())]};
  }
  Revision DrawRevision(Revision last) {
    const std::uint64_t first = std::max<std::uint64_t>(s_.history.compacted().value, 1);
    return {first + random.Below(last.value - first + 1)};
  }
  void AddRevision() {
    s_.BeginRevision();
    for (std::uint64_t left = 1 + random.Below(random.Chance(1, 10) ? 80 : 2); left > 0; --left) {
      const std::string key = DrawKey();
      if (s_.history.Find(key) != nullptr && random.Chance(1, 3)) {
        s_.Delete(key);
      } else {
        s_.Put(key);
      }
    }
  }

  Random random;

 private:
  SearchedHistory& s_;
  const std::uint64_t keys_ = std::uint64_t{2} << random.Below(10);
};

RC_GTEST_PROP(ChangeFinderProperty, EqualsAScanWhileTheHistoryChanges, (std::uint64_t seed)) {
  SearchedHistory s;
  RandomChanges changes(seed, &s);
  Random& random = changes.random;
  s.history.SetSegmentBytes(std::size_t{300} << random.Below(9));
  const auto pause = [&](Revision needed) {
    if (random.Chance(1, 100)) changes.AddRevision();
    if (random.Chance(1, 10)) s.history.Sweep(random.Below(50));
    if (random.Chance(1, 2000)) {
      if (const Revision at = changes.DrawRevision(needed); at > s.history.compacted()) {
        s.Compact(at);
      }
    }
  };
  for (int i = 0; i < 200; ++i) changes.AddRevision();
  for (int search = 0; search < 60; ++search) {
    const KeyRange keys = changes.DrawRange();
    const Revision first = changes.DrawRevision(s.revision);
    const std::vector<std::uint64_t> expected = s.Scan(keys, first);
    RC_ASSERT(s.Find(keys, first, std::uint64_t{1} << random.Below(13), pause) == expected);
  }
  RC_ASSERT(s.step_units_max < 200U);
}

RC_GTEST_PROP(ChangeFinderProperty, WorkIsBoundedByEitherWay, (std::uint64_t seed)) {
  SearchedHistory s;
  RandomChanges changes(seed, &s);
  s.history.SetSegmentBytes(32 << 10);  // at least 400 versions
  for (int i = 0; i < 400; ++i) changes.AddRevision();
  const std::uint64_t versions = s.history.version_count();
  std::uint64_t items_max = ChangeIndex::kScansPerInsertion * (versions + 1);
  for (int search = 0; search < 200; ++search) {
    const KeyRange keys = changes.DrawRange();
    const std::uint64_t units_before = s.spent.units;
    const std::uint64_t found = s.Find(keys, changes.DrawRevision(s.revision), kUnlimited).size();
    const std::uint64_t units_per_key = 2 * kVersionsPerShortcut + 1;
    RC_ASSERT(s.spent.units - units_before <=
              2 * (found + units_per_key * s.history.CountWithDeleted(keys)) + 100);
    items_max += 2 * found + versions / 400 + 2;
  }
  RC_ASSERT(s.spent.items <= items_max);
}

}  // namespace
}  // namespace lockstep::kv
