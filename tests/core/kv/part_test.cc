#include "core/kv/format/part.h"

#include <gtest/gtest.h>
#include <rapidcheck.h>
#include <rapidcheck/gtest.h>

#include "core/assert.h"
#include "core/kv/codec.h"
#include "tests/core/kv/parsed_image.h"

namespace lockstep::kv {
namespace {

RC_GTEST_PROP(RowIdTest, OrdersKeysAsTheirRowsAndLosesNothing, ()) {
  const auto draw = [] {
    return RowId{{*rc::gen::inRange<std::uint64_t>(0, kRevisionMax + 1)},
                 *rc::gen::inRange<std::uint32_t>(0, kRowSubMax + 1)};
  };
  const RowId a = draw();
  const RowId b = draw();
  RC_ASSERT(KeyRowIdOf(RowIdOf(a)) == a);
  RC_ASSERT((RowIdOf(a) < RowIdOf(b)) == (a < b));
  RC_ASSERT(RowIdOf(a) < RowIdOf(Table::kSessions, 0));
}

TEST(RowIdTest, HasBounds) {
  EXPECT_THROW(RowIdOf(RowId{{kRevisionMax + 1}, 0}), AssertionFailure);
  EXPECT_THROW(RowIdOf(RowId{{kRevisionMax}, kRowSubMax + 1}), AssertionFailure);
  EXPECT_THROW(RowIdOf(Table::kSessions, kRowNumberMax + 1), AssertionFailure);
}

// The encoding is the same for a state of any cluster version.
class PartTest : public ::testing::TestWithParam<std::uint32_t> {
 protected:
  ParsedImage SomeRows() const {
    ParsedImage image;
    image.summary = {.applied_index = {9}, .applied_term = {2}, .revision = {6}};
    image.membership = {{3}, raft::MembershipOf({{1}})};
    image.membership.membership.rules = GetParam();
    image.keys = {{{{3}, 1}, {"k", "v", {2}, {3}, 2}}, {{{5}, 0}, {"l", "w", {5}, {5}, 1}}};
    image.sessions = {{.id = {4}}};
    return image;
  }
};
INSTANTIATE_TEST_SUITE_P(Rules, PartTest, ::testing::Values(1U, raft::kRulesKnown));

TEST_P(PartTest, SaysWhatItIsOfAndWhereTheNextBegins) {
  const Image image = BuildImage(SomeRows());
  std::string error;
  const raft::SnapshotPart part = EncodePart(image, 7, false);
  EXPECT_EQ(part.last_included, (raft::LogPosition{{9}, {2}}));
  EXPECT_EQ(part.next, RowIdOf(Table::kSessions, 4));
  EXPECT_EQ(DecodePart(part, &error), image) << error;
  const raft::SnapshotPart last =
      EncodePart({image.summary, image.membership, {}}, part.next, true);
  EXPECT_EQ(last.next, 0u);
  EXPECT_TRUE(DecodePart(last, &error).has_value()) << error;
}

// Storage relies on it.
TEST_P(PartTest, RowsOutOfTheirPlaceAreRefused) {
  const raft::SnapshotPart good = EncodePart(BuildImage(SomeRows()), 0, false);
  const auto refused = [](const raft::SnapshotPart& part) {
    std::string error;
    return !DecodePart(part, &error).has_value() && !error.empty();
  };
  const auto with = [&](const auto& change) {
    raft::SnapshotPart part = good;
    change(part);
    return part;
  };
  EXPECT_FALSE(refused(good));
  EXPECT_TRUE(refused(with([](auto& part) { part.offset = RowIdOf(RowId{{3}, 1}); })));
  EXPECT_TRUE(refused(with([](auto& part) { part.next -= 1; })));
  EXPECT_TRUE(refused(with([](auto& part) { part.last_included.index = {8}; })));
  EXPECT_TRUE(refused(with([](auto& part) { part.data = Bytes("x"); })));
  const auto refused_with = [&](const auto& change) {
    ParsedImage image = SomeRows();
    change(image);
    return refused({good.last_included, 0, 0, Bytes(EncodeImage(BuildImage(image)))});
  };
  EXPECT_FALSE(refused_with([](ParsedImage&) {}));
  EXPECT_TRUE(refused_with([](ParsedImage& image) { std::swap(image.keys[0], image.keys[1]); }));
  EXPECT_TRUE(
      refused_with([](ParsedImage& image) { image.sessions.push_back(image.sessions[0]); }));
}

}  // namespace
}  // namespace lockstep::kv
