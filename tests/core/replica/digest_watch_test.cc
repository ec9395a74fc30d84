// What a leader makes of the digests that voters report: which one a quorum agrees on, and how long
// it remembers the others.

#include "core/replica/digest_watch.h"

#include <gtest/gtest.h>

namespace lockstep {
namespace {

class DigestWatchTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kTruth = 5;

  void Reports(std::uint64_t voter, std::uint64_t index, std::uint64_t digest = kTruth) {
    watch_.Reported({voter}, {{index}, digest});
  }
  std::uint64_t AgreedIndex() { return watch_.Agree({1}, membership_).index.value; }

  // Node 1 is the leader, and has noted nothing.
  const raft::Membership membership_ = raft::MembershipOf({{1}, {2}, {3}});
  DigestWatch watch_;
};

TEST_F(DigestWatchTest, AQuorumAgreesOnTheLatestIndexThatItHasReported) {
  Reports(2, 10);
  EXPECT_EQ(AgreedIndex(), 0u);
  Reports(3, 10, kTruth + 1);
  EXPECT_EQ(AgreedIndex(), 0u);
  Reports(3, 10);
  EXPECT_EQ(AgreedIndex(), 10u);
  Reports(2, 20);
  Reports(3, 20);
  EXPECT_EQ(AgreedIndex(), 20u);
}

// It may apply more slowly, or note its digest less often.
TEST_F(DigestWatchTest, AVoterMayReportAnIndexLongAfterAnother) {
  for (std::uint64_t index = 10; index <= 100; index += 10) {
    Reports(2, index);
  }
  Reports(3, 40);
  EXPECT_EQ(AgreedIndex(), 40u);
}

TEST_F(DigestWatchTest, IdleNotesDoNotEvictRegularOnes) {
  watch_.Note({{10}, kTruth});
  for (std::uint64_t index = 11; index <= 100; ++index) {
    watch_.NoteIdle({{index}, kTruth});
  }
  Reports(2, 10);
  EXPECT_EQ(AgreedIndex(), 10u);
  Reports(2, 100);
  EXPECT_EQ(AgreedIndex(), 100u);
}

TEST_F(DigestWatchTest, ReportsThatNobodyJoinsAreForgotten) {
  for (std::uint64_t index = 10; index <= 1000; index += 10) {
    Reports(2, index);
  }
  Reports(3, 10);
  EXPECT_EQ(AgreedIndex(), 0u);
}

}  // namespace
}  // namespace lockstep
