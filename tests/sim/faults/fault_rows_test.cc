// The rows of sim/faults.

#include <set>
#include <string>

#include "gtest/gtest.h"
#include "sim/faults/faults.h"

namespace lockstep::sim {
namespace {

TEST(FaultRowsTest, EachRowIsConsistent) {
  std::set<std::string> names;
  for (const FaultRow& row : FaultRows()) {
    EXPECT_TRUE(names.insert(row.name).second) << row.name;
    EXPECT_NE(row.help, nullptr) << row.name;
    EXPECT_NE(row.begin, nullptr) << row.name;
    EXPECT_LE(row.amount.min, row.amount.max) << row.name;
    // A fault with an amount needs a generator for it, unless only scenarios create the fault.
    EXPECT_EQ(row.amount.name != nullptr && !row.only_in_scenarios, row.amount.draw != nullptr)
        << row.name;
    EXPECT_TRUE(row.node || !row.harms_node) << row.name;
    EXPECT_TRUE(row.lasts || row.end == nullptr) << row.name;
  }
}

}  // namespace
}  // namespace lockstep::sim
