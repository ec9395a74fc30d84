// Tests clients with many commands in flight in one session. Despite reordering, each command takes effect once, gets
// its own response, and completes.

#include "sim/workload/client.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "sim/faults/faults.h"
#include "sim/plan/format/text.h"
#include "sim/plan/plan.h"
#include "sim/world/run.h"

namespace lockstep::sim {
namespace {

// Returns a plan with three nodes, links that lose and reorder, and more load than clients can handle serially.
Plan BusyPlan(std::int64_t in_flight_max, std::uint64_t clients) {
  Plan plan;
  plan.seed = 5;
  plan.settings.clients = static_cast<std::int64_t>(clients);
  plan.settings.session_permille = 1000;
  plan.settings.in_flight_max = in_flight_max;
  plan.settings.fault_phase_us = 4'000'000;
  plan.settings.attempt_timeout_us = 100'000;
  plan.settings.delay_spread_us = 20'000;
  plan.settings.loss_permille = 50;
  plan.clocks.resize(3);
  constexpr ClientAction kActions[] = {ClientAction::kPut,        ClientAction::kCompareAndSet,
                                       ClientAction::kDelete,     ClientAction::kTransaction,
                                       ClientAction::kTransfer,   ClientAction::kGet,
                                       ClientAction::kPutIfAbsent};
  for (std::uint64_t i = 0; i < 600; ++i) {
    const ClientAction action = kActions[i % std::size(kActions)];
    PlannedOperation operation{.at = SimTime{} + Milliseconds(static_cast<std::int64_t>(5 * i)),
                               .client = i % clients,
                               .action = action,
                               .keys = {i % 5}};
    if (action == ClientAction::kTransaction || action == ClientAction::kTransfer) {
      operation.keys.push_back((i + 1) % 5);
    }
    plan.operations.push_back(operation);
  }
  return plan;
}

std::size_t PeakConcurrency(const history::History& history) {
  std::vector<std::pair<std::int64_t, int>> changes;
  for (const history::Operation& operation : history.operations) {
    if (operation.outcome == history::Outcome::kUnknown) {
      continue;  // the history does not record when the client gave up
    }
    changes.emplace_back(operation.called_at, 1);
    changes.emplace_back(operation.returned_at, -1);
  }
  std::sort(changes.begin(), changes.end());
  int in_flight = 0;
  int peak = 0;
  for (const auto& [at, change] : changes) {
    in_flight += change;
    peak = std::max(peak, in_flight);
  }
  return static_cast<std::size_t>(peak);
}

std::string FailureText(const RunResult& result) {
  return result.failure.has_value() ? result.failure->property + ": " + result.failure->text : "";
}

TEST(ClientTest, CommandsOfASessionOvertakeEachOther) {
  history::History history;
  Plan plan = BusyPlan(16, 1);
  plan.settings.loss_permille = 100;  // lost responses exercise saved replies
  const RunResult result = RunPlan(plan, {.history = &history});
  EXPECT_EQ(FailureText(result), "");
  EXPECT_EQ(result.operations.ok + result.operations.failed + result.operations.unknown, 600u);
  EXPECT_EQ(PeakConcurrency(history), 16u);
  EXPECT_GT(result.probes.Of(Probe::kCommandOvertaken), 50u);
  EXPECT_GT(result.probes.Of(Probe::kRetryServedFromSavedReply), 5u);
  EXPECT_GT(result.probes.Of(Probe::kSessionClosed), 0u);
  EXPECT_TRUE(history::ValidateHistory(history).ok());
}

TEST(ClientTest, RespectsALimitOfOneOperationInFlight) {
  history::History history;
  const RunResult result = RunPlan(BusyPlan(1, 1), {.history = &history});
  EXPECT_EQ(FailureText(result), "");
  EXPECT_EQ(PeakConcurrency(history), 1u);
  EXPECT_EQ(result.probes.Of(Probe::kCommandOvertaken), 0u);
}

// A client fault affects all of the client's operations in flight.
TEST(ClientTest, AllOperationsCompleteUnderClientFaults) {
  for (const FaultKind kind :
       {FaultKind::kClientPause, FaultKind::kClientCut, FaultKind::kClientDuplicate,
        FaultKind::kClientAbandon, FaultKind::kClientRestart}) {
    Plan plan = BusyPlan(16, 2);
    for (int i = 1; i <= 6; ++i) {
      plan.faults.push_back({.at = SimTime{} + Milliseconds(400 * i),
                             .kind = kind,
                             .lasts = Milliseconds(RowOf(kind).lasts ? 300 : 0)});
    }
    ASSERT_EQ(Validate(plan), "");
    const RunResult result = RunPlan(plan);
    EXPECT_EQ(FailureText(result), "") << RowOf(kind).name;
    EXPECT_EQ(result.operations.ok + result.operations.failed + result.operations.unknown, 600u);
  }
}

TEST(ClientTest, NoClientStarvesWithOnePendingRequest) {
  Plan plan = BusyPlan(64, 8);
  plan.settings.pending_requests_max = 1;
  plan.settings.patience_us = 60'000'000;
  // Use many keys, because concurrent operations on one key make the linearizability check expensive.
  plan.settings.keys = 100;
  for (std::size_t i = 0; i < plan.operations.size(); ++i) {
    plan.operations[i].action = i % 4 == 0 ? ClientAction::kGet : ClientAction::kPut;
    plan.operations[i].keys = {i % 100};
  }
  const RunResult result = RunPlan(plan);
  EXPECT_EQ(FailureText(result), "");
  // An operation fails only if its client closes the session while it waits.
  EXPECT_EQ(result.operations.ok + result.probes.Of(Probe::kSessionExpired),
            plan.operations.size());
  EXPECT_GT(result.operations.ok, plan.operations.size() / 2);
}

// Sessions expire with commands in flight.
TEST(ClientTest, OpensANewSessionAfterExpiry) {
  Plan plan = BusyPlan(16, 2);
  plan.settings.session_ttl_us = 60'000;
  const RunResult result = RunPlan(plan);
  EXPECT_EQ(FailureText(result), "");
  EXPECT_GT(result.probes.Of(Probe::kSessionExpired), 5u);
  EXPECT_GT(result.probes.Of(Probe::kSessionOpened), 5u);
}

// A cluster recovered from one node's files does not know the commands in flight. The files of an isolated leader hold
// uncommitted writes, at revisions that the other nodes have also assigned.
TEST(ClientTest, ContinuesWithARecoveredCluster) {
  Plan plan = BusyPlan(16, 2);
  for (std::int64_t i = 1; i <= 3; ++i) {
    plan.faults.push_back({.at = SimTime{} + Milliseconds(1100 * i - 600),
                           .kind = FaultKind::kIsolate,
                           .node = kCurrentLeader,
                           .lasts = Milliseconds(1050)});
    for (std::uint64_t node = 1; node <= 3; ++node) {
      plan.faults.push_back({.at = SimTime{} + Milliseconds(1100 * i + 400),
                             .kind = FaultKind::kRecover,
                             .node = node,
                             .amount = 5});
    }
  }
  plan.settings.election_timeout_us = 200'000;
  plan.settings.heartbeat_interval_us = 40'000;
  ASSERT_EQ(Validate(plan), "");
  const RunResult result = RunPlan(plan);
  EXPECT_EQ(FailureText(result), "");
  EXPECT_EQ(result.probes.Of(Probe::kRecovered), 9u);
}

}  // namespace
}  // namespace lockstep::sim
