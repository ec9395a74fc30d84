#include "server/node/port/http_policy.h"

#include <gtest/gtest.h>

#include <cstddef>
#include <vector>

namespace lockstep::server::rpc {
namespace {

using Ids = std::vector<HttpPolicy::Id>;

TEST(HttpPolicyTest, PagesEvictMonitorsBeforeTheyExceedTheBudget) {
  constexpr std::size_t kBudgetBytes = 16 * HttpPolicy::kConnectionBytes;
  MemoryLedger ledger(64 << 20, 0);
  HttpPolicy policy(kBudgetBytes, /*receiving_bytes_max=*/0, &ledger);
  for (HttpPolicy::Id id = 1; id <= 16; ++id) {
    ASSERT_EQ(policy.Open(id, /*is_monitor=*/id != 1), Ids());
  }
  EXPECT_EQ(policy.SetExtraBytes(16, 2 * HttpPolicy::kConnectionBytes), Ids({2, 3}));
  EXPECT_EQ(policy.SetExtraBytes(4, HttpPolicy::kConnectionBytes), Ids({4}));
  EXPECT_LE(ledger.used(MemoryAccount::kConnections), kBudgetBytes);
  EXPECT_TRUE(policy.IsEvictable(1)) << "the client must stay open";
}

}  // namespace
}  // namespace lockstep::server::rpc
