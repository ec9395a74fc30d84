// The leader compares the state digests that voters report, finds the latest that a quorum agrees on, and evicts old
// reports.

#include "core/replica/digest_watch.h"

#include <gtest/gtest.h>

namespace lockstep {
namespace {

class DigestWatchTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kDigest = 5;

  void Report(std::uint64_t voter, std::uint64_t index, std::uint64_t digest = kDigest) {
    watch_.Reported({voter}, {{index}, digest});
  }
  std::uint64_t AgreedIndex() { return watch_.Agree({1}, membership_).index.value; }

  // Node 1 is the leader, and has recorded no digest.
  const raft::Membership membership_ = raft::MembershipOf({{1}, {2}, {3}});
  DigestWatch watch_;
};

TEST_F(DigestWatchTest, AQuorumAgreesOnTheLatestIndexThatItHasReported) {
  Report(2, 10);
  EXPECT_EQ(AgreedIndex(), 0u);
  Report(3, 10, kDigest + 1);
  EXPECT_EQ(AgreedIndex(), 0u);
  Report(3, 10);
  EXPECT_EQ(AgreedIndex(), 10u);
  Report(2, 20);
  Report(3, 20);
  EXPECT_EQ(AgreedIndex(), 20u);
}

// A voter may apply more slowly, or record its digest less often.
TEST_F(DigestWatchTest, AVoterMayReportAnIndexLongAfterAnother) {
  for (std::uint64_t index = 10; index <= 100; index += 10) {
    Report(2, index);
  }
  Report(3, 40);
  EXPECT_EQ(AgreedIndex(), 40u);
}

TEST_F(DigestWatchTest, IdleDigestsDoNotEvictRegularOnes) {
  watch_.Note({{10}, kDigest});
  for (std::uint64_t index = 11; index <= 100; ++index) {
    watch_.NoteIdle({{index}, kDigest});
  }
  Report(2, 10);
  EXPECT_EQ(AgreedIndex(), 10u);
  Report(2, 100);
  EXPECT_EQ(AgreedIndex(), 100u);
}

TEST_F(DigestWatchTest, OldUnmatchedReportsAreEvicted) {
  for (std::uint64_t index = 10; index <= 1000; index += 10) {
    Report(2, index);
  }
  Report(3, 10);
  EXPECT_EQ(AgreedIndex(), 0u);
}

}  // namespace
}  // namespace lockstep
