#include "core/admission/budget.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace lockstep {
namespace {

TEST(BudgetTest, TheGuaranteedPartsAddUpToTheLimit) {
  for (const std::uint64_t limit :
       {std::uint64_t{8} << 20, std::uint64_t{1} << 30, std::uint64_t{0}}) {
    const Budget budget(limit);
    EXPECT_EQ(budget.program + budget.data + budget.raft + budget.connections + budget.requests +
                  4 * budget.each_response_account,
              budget.limit);
  }
}

TEST(BudgetTest, CapsLeaveMostOfTheirAccount) {
  const Budget budget(std::uint64_t{256} << 20);
  EXPECT_LT(budget.watches + budget.saved_responses, budget.data / 2);
  EXPECT_LT(budget.retained_entries + budget.uncommitted_entries + budget.rows_until_applying_waits,
            budget.raft);
  EXPECT_LT(budget.rows_until_checkpoint, budget.rows_until_writes_wait);
  EXPECT_LT(budget.rows_until_writes_wait, budget.rows_until_applying_waits);
}

}  // namespace
}  // namespace lockstep
