#include "server/shell/rpc/upload_queue.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <vector>

namespace lockstep::server::rpc {
namespace {

class UploadQueueTest : public testing::Test {
 protected:
  using Connections = std::vector<std::uint64_t>;

  // Six connections wait, each for a quarter of the budget.
  void Overload() {
    for (std::uint64_t connection = 1; connection <= 6; ++connection) {
      ASSERT_FALSE(queue_.TryRead(connection, 100, 401));
    }
  }

  UploadQueue queue_{400};
};

TEST_F(UploadQueueTest, NoConnectionWaitsWithinTheBudget) {
  EXPECT_TRUE(queue_.TryRead(1, 1000, 400));
  EXPECT_FALSE(queue_.has_waiting());
}

TEST_F(UploadQueueTest, OnlySmallRequestsOvertakeTheQueue) {
  Overload();
  EXPECT_TRUE(queue_.TryRead(7, 0, 1000));
  EXPECT_FALSE(queue_.TryRead(8, 100, 0));
}

TEST_F(UploadQueueTest, TurnsShareTheBudgetWithRequestsInService) {
  Overload();
  EXPECT_EQ(queue_.StartTurns(400, {}), Connections());
  EXPECT_EQ(queue_.StartTurns(200, {}), Connections({1, 2}));
  EXPECT_TRUE(queue_.TryRead(1, 100, 1000));
  queue_.OnRead(1, 60, /*has_large_request=*/true);
  EXPECT_EQ(queue_.StartTurns(200, {}), Connections());
  queue_.OnRead(1, 40, /*has_large_request=*/true);
  queue_.OnRead(2, 1, /*has_large_request=*/false);
  EXPECT_EQ(queue_.StartTurns(200, {}), Connections({3, 4}));
}

TEST_F(UploadQueueTest, SlowClientsLoseTheirTurns) {
  Overload();
  EXPECT_EQ(queue_.StartTurns(0, {}), Connections({1, 2, 3, 4}));
  EXPECT_EQ(queue_.StartTurns(0, Instant() + UploadQueue::kTurnTimeout), Connections({5, 6}));
  EXPECT_FALSE(queue_.TryRead(1, 100, 401));
}

}  // namespace
}  // namespace lockstep::server::rpc
