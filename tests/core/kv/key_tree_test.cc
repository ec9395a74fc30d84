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

struct Entry {
  std::string name;
  bool is_here = true;

  std::string_view key() const {
    if (!is_here) throw std::logic_error("The key of an erased entry was read.");
    return name;
  }
};
using Tree = KeyTree<Entry>;
static_assert(!std::is_copy_constructible_v<Tree> && std::is_nothrow_move_constructible_v<Tree>);

// Keys of one kind: many of them are drawn again.
using DrawKey = std::string (*)(Random&);

std::string Resembling(Random& random) {
  return "/registry/pods/namespace-" + std::to_string(random.Below(12)) + "/server-" +
         std::to_string(random.Below(700));
}
// Also empty ones, and ones that begin others.
std::string OfFewBytes(Random& random) {
  std::string key(random.Below(7), '\0');
  for (char& byte : key) byte = std::string_view("\0\1a\x7f\x80\xff", 6)[random.Below(6)];
  return key;
}
// They differ around the last byte that KeyNode has numbers for, and behind it.
std::string OfManyBytes(Random& random) {
  return std::string(kBytesNumbered - 3, 'k') + OfFewBytes(random);
}

// A tree, and what should be in it.
class Pair {
 public:
  Pair(DrawKey draw, std::uint64_t seed) : draw_(draw), random_(seed) {}

  // Inserts or erases, so often the first; or changes whether an entry lives.
  void Change(std::uint64_t inserts_in_ten) {
    const std::string key = draw_(random_);
    const auto found = expected_.find(key);
    const bool lives = random_.Chance(1, 2);
    if (found != expected_.end() && random_.Chance(1, 3)) {
      tree_.SetLive(key, lives);
      found->second.second = lives;
    } else if (found == expected_.end() && random_.Chance(inserts_in_ten, 10)) {
      entries_.push_back({key});
      tree_.Insert(&entries_.back(), lives);
      expected_[key] = {&entries_.back(), lives};
    } else if (!expected_.empty() && !random_.Chance(inserts_in_ten, 10)) {
      // `key` itself is seldom here when there are few.
      auto erased = expected_.lower_bound(key);
      if (erased == expected_.end()) erased = expected_.begin();
      Entry* const entry = erased->second.first;
      tree_.Erase(entry->key());
      entry->is_here = false;
      expected_.erase(erased);
    }
  }

  void EraseAll() {
    while (!expected_.empty()) Change(0);
  }

  // Asks for a range between any two keys.
  void CheckRange() {
    const std::string begin = draw_(random_);
    std::optional<std::string> end;
    if (random_.Chance(4, 5)) end = draw_(random_);
    const auto first = expected_.lower_bound(begin);
    auto last = end.has_value() ? expected_.lower_bound(*end) : expected_.end();
    if (end.has_value() && *end < begin) last = first;
    RC_ASSERT(tree_.Count(begin, end) == static_cast<std::size_t>(std::distance(first, last)));
    RC_ASSERT(tree_.CountLive(begin, end) ==
              static_cast<std::size_t>(std::count_if(first, last, Lives)));
    const Tree::Cursor cursor = tree_.From(begin);
    RC_ASSERT(cursor.AtEnd() == (first == expected_.end()));
    if (!cursor.AtEnd()) RC_ASSERT(cursor.entry() == first->second.first);
  }

  void CheckAll() const {
    RC_ASSERT(tree_.size() == expected_.size());
    RC_ASSERT(tree_.live_count() ==
              static_cast<std::size_t>(std::count_if(expected_.begin(), expected_.end(), Lives)));
    Tree::Cursor cursor = tree_.From("");
    Tree::Cursor living = cursor;
    if (!living.AtEnd() && !living.is_live()) living.NextLive();
    for (const auto& [key, entry] : expected_) {
      RC_ASSERT(!cursor.AtEnd());
      RC_ASSERT(cursor.entry() == entry.first);
      RC_ASSERT(cursor.is_live() == entry.second);
      RC_ASSERT((cursor == living) == entry.second);
      RC_ASSERT(cursor == tree_.From(key));
      if (entry.second) living.NextLive();
      cursor.Next();
    }
    RC_ASSERT(cursor.AtEnd());
    RC_ASSERT(living == cursor);
  }

  // Has the same entries in a tree that was built at once, and goes on with that.
  void Rebuild() {
    std::vector<std::pair<Entry*, bool>> entries;
    for (const auto& [key, entry] : expected_) entries.push_back(entry);
    Tree built;
    built.Build(entries);
    tree_ = std::move(built);
  }

  const Tree& tree() const { return tree_; }

 private:
  static bool Lives(const std::pair<const std::string, std::pair<Entry*, bool>>& entry) {
    return entry.second.second;
  }

  DrawKey draw_;
  Random random_;
  std::deque<Entry> entries_;  // also those that were erased
  std::map<std::string, std::pair<Entry*, bool>> expected_;
  Tree tree_;
};

void AnswersAsAMapDoes(DrawKey draw, int changes) {
  Pair pair(draw, *rc::gen::arbitrary<std::uint64_t>());
  for (const std::uint64_t inserts_in_ten : {9U, 5U, 2U, 8U}) {
    for (int i = 0; i < changes; ++i) {
      pair.Change(inserts_in_ten);
      if (i % 16 == 0) pair.CheckRange();
    }
    pair.CheckAll();
    if (*rc::gen::arbitrary<bool>()) pair.Rebuild();
  }
  pair.EraseAll();
  pair.CheckAll();
  RC_ASSERT(pair.tree().bytes() == 0U);
  for (int i = 0; i < 100; ++i) pair.Change(9);
  pair.CheckAll();
}

RC_GTEST_PROP(KeyTreeProperty, AnswersAsAMapDoes, ()) {
  AnswersAsAMapDoes(Resembling, *rc::gen::inRange(1, 4000));
}

RC_GTEST_PROP(KeyTreeProperty, TakesAnyBytes, ()) {
  AnswersAsAMapDoes(OfFewBytes, *rc::gen::inRange(1, 4000));
}

RC_GTEST_PROP(KeyTreeProperty, TakesLongKeys, ()) {
  AnswersAsAMapDoes(OfManyBytes, *rc::gen::inRange(1, 300));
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

  // All of them, in another order.
  std::vector<Entry*> Shuffled() {
    Random random(1);
    std::vector<Entry*> shuffled;
    for (Entry& entry : entries_) {
      shuffled.push_back(&entry);
      std::swap(shuffled.back(), shuffled[random.Below(shuffled.size())]);
    }
    return shuffled;
  }

  std::vector<Entry> entries_;
  Tree tree_;
};

TEST_F(KeyTreeTest, CountsAmongMany) {
  const auto lives = [&](const Entry* entry) { return (entry - entries_.data()) % 4 == 0; };
  const std::vector<Entry*> shuffled = Shuffled();
  for (Entry* const entry : shuffled) tree_.Insert(entry, lives(entry));
  for (std::size_t i = 0; i < kEntries; i += 997) {
    const std::string_view key = entries_[i].key();
    EXPECT_EQ(tree_.Count("", key), i);
    EXPECT_EQ(tree_.Count(key, std::nullopt), kEntries - i);
    EXPECT_EQ(tree_.CountLive("", key), (i + 3) / 4);
    EXPECT_EQ(tree_.From(key).entry(), &entries_[i]);
  }
  for (Entry* const entry : shuffled) {
    if (!lives(entry)) tree_.Erase(entry->key());
  }
  for (std::size_t i = 0; i < kEntries; i += 997) {
    const std::string_view key = entries_[i].key();
    EXPECT_EQ(tree_.Count("", key), (i + 3) / 4);
    EXPECT_EQ(tree_.CountLive("", key), (i + 3) / 4);
  }
}

TEST_F(KeyTreeTest, MemoryFollowsTheNumberOfEntries) {
  const std::vector<Entry*> shuffled = Shuffled();
  for (Entry* const entry : shuffled) tree_.Insert(entry, true);
  EXPECT_LT(tree_.bytes(), 15 * kEntries);
  for (Entry* const entry : shuffled) {
    tree_.Erase(entry->key());
    entry->is_here = false;
    // The last leaf may have a single entry.
    ASSERT_LT(tree_.bytes(), 30 * tree_.size() + 5000);
  }
  EXPECT_EQ(tree_.bytes(), 0U);
}

TEST_F(KeyTreeTest, RisingKeysLeaveFullLeaves) {
  for (Entry& entry : entries_) tree_.Insert(&entry, true);
  Tree built;
  std::vector<std::pair<Entry*, bool>> all;
  for (Entry& entry : entries_) all.emplace_back(&entry, true);
  built.Build(all);
  EXPECT_LT(built.bytes(), 11 * kEntries + kEntries / 2);
  EXPECT_LT(tree_.bytes(), built.bytes() + built.bytes() / 40);
}

// As when keys of one kind are numbered, and other kinds come before and after.
TEST_F(KeyTreeTest, RunsAmongOthersLeaveFewGaps) {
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
