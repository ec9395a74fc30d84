// Tests how simulated clients build requests and record results.

#include <gtest/gtest.h>

#include <set>
#include <string>

#include "core/kv/command/requests.h"
#include "sim/workload/actions.h"
#include "sim/workload/sessions.h"

namespace lockstep::sim {
namespace {

TEST(WorkloadsTest, EachActionRowIsConsistent) {
  std::set<std::string> names;
  for (const ActionRow& row : ActionRows()) {
    EXPECT_TRUE(names.insert(row.name).second) << row.name;
    EXPECT_EQ(row.keys_min == 0, row.action == ClientAction::kApplication) << row.name;
    EXPECT_LE(row.keys_min, row.keys_max) << row.name;
    EXPECT_EQ(
        (row.make_request != nullptr) + (row.make_unrecorded != nullptr) + (row.script != nullptr),
        row.action == ClientAction::kApplication ? 0 : 1)
        << row.name;
    EXPECT_EQ(row.make_request == nullptr, row.record_result == nullptr) << row.name;
  }
}

TEST(WorkloadsTest, FailedCompareAndSetUpdatesTheLastSeenValue) {
  const PlannedOperation operation{.at = {}, .action = ClientAction::kCompareAndSet, .keys = {4}};
  LastSeenValues last_seen = {{4, "old"}};
  Random random(1);
  history::Operation record;
  const ActionRow& row = RowOf(operation.action);
  const auto request = row.make_request({.operation = operation,
                                         .values = {.operation = 17, .bytes = 0},
                                         .last_seen = last_seen,
                                         .random = random,
                                         .record = record});
  EXPECT_EQ(std::get<kv::Transaction>(request),
            kv::CompareAndSetTransaction("k4", std::string("old"), "17.0"));
  EXPECT_EQ(record.expected, history::Value("old"));

  kv::TransactionResult failed{.succeeded = false, .revision = {}, .results = {}};
  failed.results.emplace_back(kv::GetResult{kv::KeyValue{.key = "k4", .value = "new"}});
  row.record_result(
      {.operation = operation, .result = failed, .last_seen = last_seen, .record = record});
  EXPECT_FALSE(record.succeeded);
  EXPECT_EQ(last_seen, (LastSeenValues{{4, "new"}}));

  const kv::TransactionResult done{.succeeded = true, .revision = {}, .results = {}};
  row.record_result(
      {.operation = operation, .result = done, .last_seen = last_seen, .record = record});
  EXPECT_TRUE(record.succeeded);
  EXPECT_EQ(last_seen, (LastSeenValues{{4, "17.0"}}));
}

TEST(WorkloadsTest, SessionTracksCommandsInFlight) {
  ClientSession session(true, Random(1));
  session.Opened(SessionId{5});
  const kv::Transact first = session.Begin(kv::PutTransaction("a", "1"));
  const kv::Transact second = session.Begin(kv::PutTransaction("a", "2"));
  EXPECT_EQ(session.OldestInFlight(second), first.sequence);
  session.Finish(first);
  EXPECT_EQ(session.OldestInFlight(second), second.sequence);

  // A client sends no more commands ahead than the cluster keeps replies for.
  kv::Transact last = second;
  while (!session.IsFull()) {
    last = session.Begin(kv::Transaction());
    ASSERT_LT(last.sequence, 1000U);
  }
  EXPECT_EQ(last.sequence, second.sequence + 511);
  session.Finish(second);
  EXPECT_FALSE(session.IsFull());

  session.OnUnknownSession(SessionId{6});
  EXPECT_TRUE(session.is_open());
  session.OnUnknownSession(SessionId{5});
  EXPECT_FALSE(session.is_open());
}

}  // namespace
}  // namespace lockstep::sim
