// Tests the comparison of jemalloc's statistics with the ledger, in a program that uses that allocator as lockstepd does.

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <thread>

#include "core/admission/ledger.h"
#include "server/shell/os/memory.h"

namespace lockstep::server {
namespace {

constexpr std::uint64_t kMiB = Budget::kMiB;

// Polls for up to a minute. The heap is first measured only while the process `is_busy`.
bool Eventually(bool is_busy, const auto& condition) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::minutes(1);
  while (!condition() && std::chrono::steady_clock::now() < end) {
    if (!is_busy) {
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }
  }
  return condition();
}

TEST(HeapComparisonTest, MemoryThatNobodyHasReservedIsNotLent) {
  constexpr MemoryAccount kLists = MemoryAccount::kLargeResponses;
  MemoryLedger ledger(256 * kMiB, 0);
  const std::uint64_t all = ledger.Available(kLists);
  StartMemoryPurger(ledger.bytes_max());
  const HeapComparison comparison(&ledger);
  const auto is_short = [&] { return ledger.shortfall() > 0; };
  const auto is_explained = [&] { return ledger.shortfall() == 0; };

  std::string block(100 * kMiB, 'x');
  ASSERT_TRUE(Eventually(/*is_busy=*/true, [&] { return ledger.shortfall() > 70 * kMiB; }));
  EXPECT_LT(ledger.shortfall(), 100 * kMiB);
  EXPECT_LT(ledger.Available(kLists), all - 70 * kMiB);
  {
    const MemoryHold reservation(ledger.meter(MemoryAccount::kData), block.size());
    EXPECT_TRUE(Eventually(/*is_busy=*/false, is_explained));
  }
  ASSERT_TRUE(Eventually(/*is_busy=*/true, is_short));
  EXPECT_EQ(block.find('y'), std::string::npos);
  std::string().swap(block);
  EXPECT_TRUE(Eventually(/*is_busy=*/false, is_explained));
  EXPECT_EQ(ledger.Available(kLists), all);
}

}  // namespace
}  // namespace lockstep::server
