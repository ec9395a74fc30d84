// Chaos tests with GoogleTest (docs/develop/library.md):
//
//   TEST(Worker, SurvivesChaos) { EXPECT_TRUE(lockstep::sim::Survives(WorkerApplication())); }

#ifndef LOCKSTEP_SIM_GTEST_H_
#define LOCKSTEP_SIM_GTEST_H_

#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "sim/simulator.h"

namespace lockstep::sim {

inline testing::AssertionResult AsAssertion(const std::optional<std::string>& failure) {
  return failure.has_value() ? testing::AssertionFailure() << "\n"
                                                           << *failure
                             : testing::AssertionSuccess();
}

// Runs the seeds of `options`. On failure, the message contains the plan, reduced to what the failure needs.
inline testing::AssertionResult Survives(const Application& application,
                                         const ChaosOptions& options = {}) {
  return AsAssertion(FindFailure(application, options));
}

// A regression test: `path` is a plan that once failed.
inline testing::AssertionResult SurvivesPlan(const Application& application,
                                             const std::string& path) {
  return AsAssertion(ReplayPlanFile(application, path));
}

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_GTEST_H_
