#include <gtest/gtest.h>

#include "net/client/session.h"

namespace lockstep::net {
namespace {

TEST(ClientSessionTest, SequencesStartAtOneAndAreUnique) {
  ClientSession session({9});
  EXPECT_EQ(session.id(), SessionId{9});
  EXPECT_EQ(session.Begin(), 1u);
  EXPECT_EQ(session.Begin(), 2u);
  EXPECT_EQ(session.Begin(), 3u);
}

TEST(ClientSessionTest, AcknowledgesUpToTheOldestThatIsInUse) {
  ClientSession session({1});
  EXPECT_EQ(session.Acknowledged(), 0u);
  for (int i = 0; i < 3; ++i) {
    session.Begin();
  }
  session.Finish(2);
  EXPECT_EQ(session.Acknowledged(), 0u) << "1 may still be sent again";
  session.Finish(1);
  EXPECT_EQ(session.Acknowledged(), 2u);
  session.Finish(3);
  EXPECT_EQ(session.Acknowledged(), 3u);
}

TEST(ClientSessionTest, NoSequenceRunsAWindowAheadOfTheOldest) {
  ClientSession session({1});
  ASSERT_EQ(session.Begin(), 1u);
  for (std::uint64_t i = 2; i <= ClientSession::kWindow; ++i) {
    const std::optional<std::uint64_t> sequence = session.Begin();
    ASSERT_EQ(sequence, i);
    session.Finish(*sequence);
  }
  EXPECT_EQ(session.Begin(), std::nullopt);
  session.Finish(1);
  EXPECT_EQ(session.Begin(), ClientSession::kWindow + 1);
}

}  // namespace
}  // namespace lockstep::net
