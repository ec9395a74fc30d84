#include "core/kv/mvcc/key_tree.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <iterator>
#include <map>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "core/random.h"

namespace lockstep::kv {
namespace {

struct TreeEntry {
  std::string name;
  bool is_present = true;

  std::string_view key() const {
    if (!is_present) throw std::logic_error("The key of an erased entry was read.");
    return name;
  }
};
using Tree = KeyTree<TreeEntry>;
static_assert(!std::is_copy_constructible_v<Tree> && std::is_nothrow_move_constructible_v<Tree>);

// Generates keys from a set small enough that many repeat.
using KeyGenerator = std::string (*)(Random&);

std::string KubernetesKey(Random& random) {
  return "/registry/pods/namespace-" + std::to_string(random.Below(12)) + "/server-" +
         std::to_string(random.Below(700));
}
// Includes the empty key, and keys that are prefixes of others.
std::string ShortBinaryKey(Random& random) {
  std::string key(random.Below(7), '\0');
  for (char& byte : key) byte = std::string_view("\0\1a\x7f\x80\xff", 6)[random.Below(6)];
  return key;
}
// These keys differ just before and after byte kBytesNumbered, the last that a KeyBit can address.
std::string LongKey(Random& random) {
  return std::string(kBytesNumbered - 3, 'k') + ShortBinaryKey(random);
}

// A tree, and a std::map as its model.
class ModeledTree {
 public:
  ModeledTree(KeyGenerator generate, std::uint64_t seed) : generate_(generate), random_(seed) {}

  // Inserts or erases an entry, or sets whether one is live. `inserts_in_ten` weights inserts against erases.
  void Change(std::uint64_t inserts_in_ten) {
    const std::string key = generate_(random_);
    const auto found = expected_.find(key);
    const bool is_live = random_.Chance(1, 2);
    if (found != expected_.end() && random_.Chance(1, 3)) {
      SetLiveFrom(found, is_live);
    } else if (found == expected_.end() && random_.Chance(inserts_in_ten, 10)) {
      entries_.push_back({key});
      tree_.Insert(&entries_.back(), is_live);
      expected_[key] = {&entries_.back(), is_live};
    } else if (!expected_.empty() && !random_.Chance(inserts_in_ten, 10)) {
      // A small tree seldom contains `key` itself.
      auto erased = expected_.lower_bound(key);
      if (erased == expected_.end()) erased = expected_.begin();
      TreeEntry* const entry = erased->second.first;
      tree_.Erase(entry->key());
      entry->is_present = false;
      expected_.erase(erased);
    }
  }

  void EraseAll() {
    while (!expected_.empty()) Change(0);
  }

  // Checks a range between two random keys.
  void CheckRange() {
    const std::string begin = generate_(random_);
    std::optional<std::string> end;
    if (random_.Chance(4, 5)) end = generate_(random_);
    const auto first = expected_.lower_bound(begin);
    auto last = end.has_value() ? expected_.lower_bound(*end) : expected_.end();
    if (end.has_value() && *end < begin) last = first;
    RC_ASSERT(tree_.Count(begin, end) == static_cast<std::size_t>(std::distance(first, last)));
    RC_ASSERT(tree_.CountLive(begin, end) ==
              static_cast<std::size_t>(std::count_if(first, last, IsLive)));
    const Tree::Cursor cursor = tree_.From(begin);
    RC_ASSERT(cursor.AtEnd() == (first == expected_.end()));
    if (!cursor.AtEnd()) RC_ASSERT(cursor.entry() == first->second.first);
  }

  void CheckAll() const {
    RC_ASSERT(tree_.size() == expected_.size());
    RC_ASSERT(tree_.live_count() ==
              static_cast<std::size_t>(std::count_if(expected_.begin(), expected_.end(), IsLive)));
    Tree::Cursor cursor = tree_.From("");
    Tree::Cursor live_cursor = cursor;
    if (!live_cursor.AtEnd() && !live_cursor.is_live()) live_cursor.NextLive();
    for (const auto& [key, entry] : expected_) {
      RC_ASSERT(!cursor.AtEnd());
      RC_ASSERT(cursor.entry() == entry.first);
      RC_ASSERT(cursor.is_live() == entry.second);
      RC_ASSERT((cursor == live_cursor) == entry.second);
      RC_ASSERT(cursor == tree_.From(key));
      if (entry.second) live_cursor.NextLive();
      cursor.Next();
    }
    RC_ASSERT(cursor.AtEnd());
    RC_ASSERT(live_cursor == cursor);
  }

  // Replaces the tree with one that is bulk-loaded from the same entries.
  void Rebuild() {
    std::vector<std::pair<TreeEntry*, bool>> entries;
    for (const auto& [key, entry] : expected_) entries.push_back(entry);
    Tree built;
    built.Build(entries);
    tree_ = std::move(built);
  }

  const Tree& tree() const { return tree_; }

 private:
  // Changes a few neighbors in order. Half of the time it continues the previous run, across inserts and erases.
  void SetLiveFrom(auto next, bool is_live) {
    if (random_.Chance(1, 2)) next = expected_.upper_bound(last_set_);
    for (std::uint64_t left = 1 + random_.Below(4); left > 0 && next != expected_.end();
         --left, ++next) {
      tree_.SetLive(next->second.first, is_live);
      next->second.second = is_live;
      last_set_ = next->first;
    }
  }

  static bool IsLive(const std::pair<const std::string, std::pair<TreeEntry*, bool>>& entry) {
    return entry.second.second;
  }

  KeyGenerator generate_;
  Random random_;
  std::deque<TreeEntry> entries_;  // includes erased entries
  std::map<std::string, std::pair<TreeEntry*, bool>> expected_;
  Tree tree_;
  std::string last_set_;
};

void CheckTreeAgainstMap(KeyGenerator generate, int changes) {
  ModeledTree modeled(generate, *rc::gen::arbitrary<std::uint64_t>());
  for (const std::uint64_t inserts_in_ten : {9U, 5U, 2U, 8U}) {
    for (int i = 0; i < changes; ++i) {
      modeled.Change(inserts_in_ten);
      if (i % 16 == 0) modeled.CheckRange();
    }
    modeled.CheckAll();
    if (*rc::gen::arbitrary<bool>()) modeled.Rebuild();
  }
  modeled.EraseAll();
  modeled.CheckAll();
  RC_ASSERT(modeled.tree().bytes() == 0U);
  for (int i = 0; i < 100; ++i) modeled.Change(9);
  modeled.CheckAll();
}

RC_GTEST_PROP(KeyTreeProperty, MatchesAMap, ()) {
  CheckTreeAgainstMap(KubernetesKey, *rc::gen::inRange(1, 4000));
}

RC_GTEST_PROP(KeyTreeProperty, AcceptsAnyBytes, ()) {
  CheckTreeAgainstMap(ShortBinaryKey, *rc::gen::inRange(1, 4000));
}

RC_GTEST_PROP(KeyTreeProperty, AcceptsLongKeys, ()) {
  CheckTreeAgainstMap(LongKey, *rc::gen::inRange(1, 300));
}

// Enough entries for four levels.
class KeyTreeTest : public testing::Test {
 protected:
  static constexpr std::size_t kEntries = 200'000;

  KeyTreeTest() : entries_(kEntries) {
    for (std::size_t i = 0; i < kEntries; ++i) {
      entries_[i].name = "/registry/events/" + std::to_string(kEntries + i);
    }
  }

  std::vector<TreeEntry*> Shuffled() {
    Random random(1);
    std::vector<TreeEntry*> shuffled;
    for (TreeEntry& entry : entries_) {
      shuffled.push_back(&entry);
      std::swap(shuffled.back(), shuffled[random.Below(shuffled.size())]);
    }
    return shuffled;
  }

  std::vector<TreeEntry> entries_;
  Tree tree_;
};

TEST_F(KeyTreeTest, CountsRangesInALargeTree) {
  const auto is_live = [&](const TreeEntry* entry) { return (entry - entries_.data()) % 4 == 0; };
  const std::vector<TreeEntry*> shuffled = Shuffled();
  for (TreeEntry* const entry : shuffled) tree_.Insert(entry, is_live(entry));
  for (std::size_t i = 0; i < kEntries; i += 997) {
    const std::string_view key = entries_[i].key();
    EXPECT_EQ(tree_.Count("", key), i);
    EXPECT_EQ(tree_.Count(key, std::nullopt), kEntries - i);
    EXPECT_EQ(tree_.CountLive("", key), (i + 3) / 4);
    EXPECT_EQ(tree_.From(key).entry(), &entries_[i]);
  }
  for (TreeEntry* const entry : shuffled) {
    if (!is_live(entry)) tree_.Erase(entry->key());
  }
  for (std::size_t i = 0; i < kEntries; i += 997) {
    const std::string_view key = entries_[i].key();
    EXPECT_EQ(tree_.Count("", key), (i + 3) / 4);
    EXPECT_EQ(tree_.CountLive("", key), (i + 3) / 4);
  }
}

TEST_F(KeyTreeTest, MemoryFollowsTheNumberOfEntries) {
  const std::vector<TreeEntry*> shuffled = Shuffled();
  for (TreeEntry* const entry : shuffled) tree_.Insert(entry, true);
  EXPECT_LT(tree_.bytes(), 15 * kEntries);
  for (TreeEntry* const entry : shuffled) {
    tree_.Erase(entry->key());
    entry->is_present = false;
    // The last leaf may have a single entry.
    ASSERT_LT(tree_.bytes(), 30 * tree_.size() + 5000);
  }
  EXPECT_EQ(tree_.bytes(), 0U);
}

TEST_F(KeyTreeTest, AscendingInsertsFillLeaves) {
  for (TreeEntry& entry : entries_) tree_.Insert(&entry, true);
  Tree built;
  std::vector<std::pair<TreeEntry*, bool>> all;
  for (TreeEntry& entry : entries_) all.emplace_back(&entry, true);
  built.Build(all);
  EXPECT_LT(built.bytes(), 11 * kEntries + kEntries / 2);
  EXPECT_LT(tree_.bytes(), built.bytes() + built.bytes() / 40);
}

// Models sequentially numbered keys between keys with other prefixes.
TEST_F(KeyTreeTest, SequentialInsertsBetweenOtherKeysStayDense) {
  tree_.Insert(&entries_.front(), true);
  tree_.Insert(&entries_.back(), true);
  for (std::size_t i = 1; i < kEntries / 2; ++i) {
    tree_.Insert(&entries_[i], true);
    tree_.Insert(&entries_[kEntries - 1 - i], true);
  }
  EXPECT_LT(tree_.bytes(), 14 * kEntries);
}

TEST_F(KeyTreeTest, MovesWithItsEntries) {
  tree_.Insert(&entries_[0], true);
  Tree moved = std::move(tree_);
  EXPECT_EQ(moved.size(), 1U);
  Tree assigned;
  assigned.Insert(&entries_[1], true);
  assigned = std::move(moved);
  EXPECT_EQ(assigned.From("").entry(), &entries_[0]);
  EXPECT_EQ(assigned.Count("", std::nullopt), 1U);
}

}  // namespace
}  // namespace lockstep::kv
