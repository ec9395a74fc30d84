#include "storage/state/state_jobs.h"

#include <gtest/gtest.h>

namespace lockstep::storage {
namespace {

TEST(StateJobsTest, KeepTheOrderOfTheEffects) {
  Effects effects;
  effects.state_writes.emplace_back(DiscardParts{});
  effects.state_writes.emplace_back(ReceivedPart{});
  effects.view_unused = true;
  effects.parts_wanted.push_back({.peer = NodeId{3}, .view = 2});
  const std::vector<StateJob> jobs = TakeStateJobs(effects);
  ASSERT_EQ(jobs.size(), 4u);
  EXPECT_TRUE(std::holds_alternative<DiscardParts>(std::get<StateWrite>(jobs[0])));
  EXPECT_TRUE(std::holds_alternative<ReceivedPart>(std::get<StateWrite>(jobs[1])));
  // The old view is closed before chunks of the new one are read.
  EXPECT_TRUE(std::holds_alternative<CloseView>(jobs[2]));
  EXPECT_EQ(std::get<raft::PartWanted>(jobs[3]).peer, NodeId{3});
  EXPECT_TRUE(TakeStateJobs(effects).empty()) << "each is taken once";
}

}  // namespace
}  // namespace lockstep::storage
