#include "storage/state/merged_delta.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include <utility>
#include <vector>

#include "core/random.h"
#include "tests/storage/models.h"

namespace lockstep::storage {
namespace {

RC_GTEST_PROP(MergedDeltaTest, EqualsApplyingTheDeltasInOrder,
              (std::uint64_t seed, std::uint8_t count)) {
  Random random(seed);
  StateModel before;
  for (int i = 0; i < 5; ++i) {
    before.Apply(before.DrawDelta(random));
  }
  StateModel after = before;
  std::vector<kv::Delta> deltas;
  for (int i = 0; i <= count % 20; ++i) {
    deltas.push_back(after.DrawDelta(random));
    after.Apply(deltas.back());
  }
  before.Apply(Join(std::move(deltas)));
  RC_ASSERT(before.image() == after.image());
}

TEST(MergedDeltaTest, OmitsRowsThatWereAddedAndRemoved) {
  const kv::Row old = {1, "old"};
  const kv::Row late = {3, "later"};
  std::vector<kv::Delta> deltas(3);
  deltas[0].added = {{2, "a"}, {3, "b"}};
  deltas[0].changed = {{1, "c"}};
  deltas[1].changed = {old, {2, "d"}, late};
  deltas[2].removed = {2};
  const kv::Delta joined = Join(std::move(deltas));
  EXPECT_TRUE(joined.removed.empty());
  EXPECT_EQ(joined.added, std::vector{late});
  EXPECT_EQ(joined.changed, std::vector{old});
}

}  // namespace
}  // namespace lockstep::storage
