#include "core/admission/shares.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

namespace lockstep {
namespace {

constexpr Cost kPutCost{.log_bytes = 300, .work = 4};
constexpr Cost kSwapCost{.log_bytes = 300, .work = 4, .returns_values = true};

class SharesTest : public testing::Test {
 protected:
  WaitReason WaitOf(std::uint64_t client, const Cost& cost,
                    RequestClass kind = RequestClass::kWrite) {
    shares_.SetCapacity(capacity_);
    return shares_.WaitOf(shares_.LaneOf(client, kind), cost);
  }
  // Starts up to `max` writes, and returns how many.
  int StartAll(std::uint64_t client, const Cost& cost, int max = 100'000) {
    int count = 0;
    for (; count < max && WaitOf(client, cost) == WaitReason::kNone; ++count) {
      last_ = last_.Next();
      started_.push_back(last_);
      shares_.Start(last_, shares_.LaneOf(client, RequestClass::kWrite), cost);
    }
    return count;
  }
  // Finishes the oldest request and leaves its response unread. Returns false if the response is dropped.
  bool FinishOldest(std::uint64_t bytes = 0) {
    std::optional<MemoryHold> hold = shares_.Finish(started_.front(), bytes);
    started_.pop_front();
    if (!hold) {
      return false;
    }
    unread_.push_back(*std::move(hold));
    return true;
  }

  Capacity capacity_;
  MemoryLedger ledger_;
  Shares shares_{capacity_, &ledger_};
  RequestId last_;
  std::deque<RequestId> started_;
  std::vector<MemoryHold> unread_;
};

TEST_F(SharesTest, OneClientLeavesPendingRequestsToOthers) {
  capacity_.pending_requests_max = 8;
  EXPECT_EQ(StartAll(3, kPutCost), 2);
  EXPECT_EQ(WaitOf(3, kPutCost), WaitReason::kPendingRequests);
  EXPECT_EQ(WaitOf(5, kPutCost), WaitReason::kNone);
  EXPECT_EQ(WaitOf(3, {.returns_values = true}, RequestClass::kRead), WaitReason::kNone);
}

TEST_F(SharesTest, AClientsReadsOfBothClassesHaveOneShare) {
  EXPECT_EQ(&shares_.LaneOf(3, RequestClass::kLocalRead), &shares_.LaneOf(3, RequestClass::kRead));
  EXPECT_NE(&shares_.LaneOf(3, RequestClass::kRenewal), &shares_.LaneOf(3, RequestClass::kWrite));
}

TEST_F(SharesTest, ManyBusyClientsLeaveCapacityToANewOne) {
  capacity_.pending_requests_max = 100;
  for (std::uint64_t client = 1; client <= 20; ++client) {
    StartAll(client, kPutCost);
  }
  EXPECT_EQ(WaitOf(100, kPutCost), WaitReason::kNone);
}

TEST_F(SharesTest, AClientHasTwoHeavyWritesInFlightAtMost) {
  const Cost heavy{.log_bytes = 300, .work = capacity_.work_max / 3};
  EXPECT_EQ(StartAll(3, heavy), 2);
  EXPECT_EQ(WaitOf(3, heavy), WaitReason::kWork);
  EXPECT_EQ(StartAll(5, heavy), 2) << "the last one crosses the member's limit";
  EXPECT_EQ(WaitOf(7, heavy), WaitReason::kWork);
  EXPECT_EQ(StartAll(7, kPutCost), 1) << "an idle client's small write never waits for work";
}

TEST_F(SharesTest, MembersDivideTheLog) {
  capacity_.log_bytes_max = 3000;
  shares_.SetMembers(3);
  EXPECT_EQ(StartAll(3, kPutCost), 3);
  EXPECT_EQ(WaitOf(5, kPutCost), WaitReason::kLogShare);
  EXPECT_EQ(WaitOf(5, kPutCost, RequestClass::kCommand), WaitReason::kNone);
  while (!started_.empty()) {
    FinishOldest();
  }
  EXPECT_EQ(StartAll(3, {.log_bytes = 1 << 20}), 1) << "an empty share takes any size";
}

TEST_F(SharesTest, WritesThatWaitForMemoryHaveASecondShare) {
  capacity_.log_bytes_max = 300;
  ASSERT_EQ(StartAll(3, kSwapCost), 1);
  shares_.Suspend(last_);
  ASSERT_EQ(StartAll(5, kSwapCost), 1);
  shares_.Suspend(last_);
  EXPECT_TRUE(shares_.has_blocking_write());
  EXPECT_EQ(WaitOf(7, kPutCost), WaitReason::kLogShare);
  FinishOldest();
  EXPECT_FALSE(shares_.has_blocking_write());
  EXPECT_EQ(WaitOf(7, kPutCost), WaitReason::kNone);
}

TEST_F(SharesTest, StalledClientsAreBoundedAndDoNotBlockOthers) {
  constexpr std::uint64_t kValue = 60'000;
  for (std::uint64_t client = 1; client <= 10; ++client) {
    while (StartAll(client, kSwapCost) > 0) {
      while (!started_.empty()) {
        ASSERT_TRUE(FinishOldest(kValue));
      }
    }
    EXPECT_EQ(WaitOf(client, kSwapCost), WaitReason::kResponseMemory);
  }
  const std::uint64_t unread = ledger_.used(MemoryAccount::kSmallResponses);
  EXPECT_GT(unread, capacity_.response_bytes_max / 4);
  EXPECT_LE(unread, capacity_.response_bytes_max / 2 + 10 * kValue);
  EXPECT_EQ(WaitOf(101, kSwapCost), WaitReason::kNone);
  unread_.clear();
  EXPECT_GT(StartAll(1, kSwapCost), 100);
}

TEST_F(SharesTest, SmallResponsesLetMoreRequestsStart) {
  EXPECT_EQ(StartAll(3, kSwapCost), 512);
  while (!started_.empty()) {
    FinishOldest(100);
  }
  EXPECT_EQ(StartAll(3, kSwapCost, 2000), 2000);
}

TEST_F(SharesTest, ResponsesFarBeyondTheirReservationsAreDropped) {
  StartAll(3, kSwapCost, 10);
  StartAll(5, kSwapCost, 1);
  for (int i = 0; i < 10; ++i) {
    EXPECT_EQ(FinishOldest(100 << 20), i < 3) << i;
  }
  EXPECT_TRUE(FinishOldest(100 << 20)) << "another client's is not";
}

}  // namespace
}  // namespace lockstep
