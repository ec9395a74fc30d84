#include "core/kv/mvcc/key_index.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <map>
#include <string>

#include "core/kv/format/digest.h"

namespace lockstep::kv {
namespace {

struct IndexedRow {
  std::string name;
  std::string_view key() const { return name; }
};

struct GoodHash {
  std::uint64_t operator()(std::string_view key) const { return ChecksumOf(key); }
};
// Keys with the same first letter collide, and all hashes share their low eight bits.
struct BadHash {
  std::uint64_t operator()(std::string_view key) const {
    return std::uint64_t{static_cast<unsigned char>(key.front())} << 8;
  }
};

template <class Hash>
void CheckIndexAgainstMap(std::size_t keys_max, std::size_t changes) {
  std::map<std::string, IndexedRow> rows;
  KeyIndex<IndexedRow*, Hash> index;
  const auto name = [](std::size_t number) {
    return std::string(1, static_cast<char>('a' + number % 5)) + std::to_string(number);
  };
  for (std::size_t i = 0; i < changes; ++i) {
    const std::string key = name(*rc::gen::inRange<std::size_t>(0, keys_max));
    const auto found = rows.find(key);
    if (found == rows.end()) {
      index.Insert(&(rows[key] = IndexedRow{key}));
    } else if (*rc::gen::arbitrary<bool>()) {
      index.Erase(&found->second);
      rows.erase(found);
    }
  }
  for (std::size_t number = 0; number < keys_max; ++number) {
    const auto row = rows.find(name(number));
    IndexedRow* const expected = row == rows.end() ? nullptr : &row->second;
    IndexedRow* const* const found = index.Find(name(number));
    RC_ASSERT((found == nullptr ? nullptr : *found) == expected);
    if (expected != nullptr) {
      index.Erase(expected);  // the table shrinks
    }
  }
}

RC_GTEST_PROP(KeyIndexProperty, MatchesAMap, ()) {
  CheckIndexAgainstMap<GoodHash>(*rc::gen::inRange<std::size_t>(1, 400), 500);
}

RC_GTEST_PROP(KeyIndexProperty, FindsKeysWithEqualHashes, ()) {
  CheckIndexAgainstMap<BadHash>(*rc::gen::inRange<std::size_t>(1, 400), 500);
}

TEST(KeyIndexTest, FindsEachOfManyKeysWhileItShrinks) {
  std::vector<IndexedRow> rows(100'000);
  for (std::size_t i = 0; i < rows.size(); ++i) {
    rows[i].name = std::to_string(i);
  }
  KeyIndex<IndexedRow*, GoodHash> index;
  for (IndexedRow& row : rows) {
    index.Insert(&row);
  }
  EXPECT_EQ(index.Find("absent"), nullptr);
  for (IndexedRow& row : rows) {
    ASSERT_NE(index.Find(row.name), nullptr);
    ASSERT_EQ(*index.Find(row.name), &row);
    index.Erase(&row);
    ASSERT_EQ(index.Find(row.name), nullptr);
  }
  EXPECT_LE(index.bytes(), 64U);
}

}  // namespace
}  // namespace lockstep::kv
