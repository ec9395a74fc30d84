// Plans with several clusters.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "sim/plan/format/text.h"
#include "sim/report/lines.h"
#include "sim/world/procedures/administrator.h"
#include "sim/world/procedures/lineage.h"
#include "sim/world/run.h"
#include "sim/world/world.h"
#include "tests/sim/helpers.h"

namespace lockstep::sim {
namespace {

using testing::HasSubstr;

constexpr char kTwoClusters[] = "lockstep-plan 1\nset node_tasks 1\nset fault_phase_us 20000000\n";
constexpr char kSwitchoverLines[] = R"(
at 0 start-cluster cluster=2
op 2 client=0 put keys=1
at 3 standby-follow cluster=2 for=5
at 5 standby-switchover cluster=2 for=5
)";

Plan PlanWithLines(const std::string& lines) {
  std::string error;
  const std::optional<Plan> plan = ReadPlan(kTwoClusters + lines, &error);
  EXPECT_EQ(error, "");
  return plan.value();
}

std::string ErrorOfLines(const std::string& lines) {
  std::string error;
  EXPECT_FALSE(ReadPlan(kTwoClusters + lines, &error).has_value());
  return error;
}

// Runs a plan that must be clean, and returns its trace.
std::vector<story::Event> TraceOfLines(const std::string& lines, RunResult* result) {
  story::Recorder recorder;
  *result = RunPlan(PlanWithLines(lines), {.listener = &recorder});
  EXPECT_FALSE(result->failure.has_value()) << result->failure->text;
  return recorder.TakeEvents();
}

// Returns the first event in that lane whose text has `part`.
const story::Event* FindEvent(const std::vector<story::Event>& events, const std::string& lane,
                              const std::string& part) {
  const auto found = std::ranges::find_if(events, [&](const story::Event& event) {
    return Who(event) == lane && event.text.find(part) != std::string::npos;
  });
  return found == events.end() ? nullptr : &*found;
}

TEST(ProceduresTest, ASourceWithoutAQuorumReturnsAfterTheFaults) {
  RunResult result;
  TraceOfLines(R"(
at 0 start-cluster cluster=2
at 3 standby-follow cluster=2 for=2
at 4 crash node=1 for=forever
at 4 crash node=2 for=forever
at 4 crash node=3 for=forever
at 6 standby-promote cluster=2 for=3
op 30 client=0 put keys=1 cluster=2
)",
               &result);
  EXPECT_EQ(result.probes.Of(Probe::kStandbyPromoted), 1U);
  EXPECT_EQ(result.probes.Of(Probe::kLivenessPhaseBegan), 1U);
}

TEST(ProceduresTest, AnAccidentOfVolumesNeedsADeployedCluster) {
  EXPECT_THAT(ErrorOfLines("at 0 start-cluster cluster=2\nat 1 grow cluster=2\n"),
              HasSubstr("only deploy creates"));
}

TEST(ProceduresTest, TheStandbyTakesOverAndMeetsFaultsAndTheLivenessPhase) {
  RunResult result;
  const auto events = TraceOfLines(absl::StrCat(kSwitchoverLines, R"(
at 11 crash cluster=2 node=leader for=1
op 14 client=1 put keys=1
op 30 client=0 put keys=1 cluster=2
)"),
                                   &result);
  EXPECT_EQ(result.probes.Of(Probe::kSwitchedOver), 1U);
  EXPECT_EQ(result.probes.Of(Probe::kLivenessPhaseBegan), 1U);
  EXPECT_NE(FindEvent(events, "2:FAULT", "crash cluster=2"), nullptr);
  EXPECT_NE(FindEvent(events, "2:DATA", "put k6"), nullptr);
  EXPECT_NE(FindEvent(events, "c1", "is fenced"), nullptr);
}

TEST(ProceduresTest, AnUnfinishedSwitchoverIsCompletedAfterTheFaults) {
  RunResult result;
  TraceOfLines("at 0 start-cluster cluster=2\nat 3 standby-follow cluster=2 for=0.0001\n", &result);
  EXPECT_EQ(result.probes.Of(Probe::kSwitchedOver), 1U);
}

TEST(ProceduresTest, AReplayReturnsTheRevisionsToEtcd) {
  RunResult result;
  TraceOfLines(absl::StrCat("set etcd_release 3\n", kSwitchoverLines, R"(
op 10 client=0 put keys=1 cluster=2
at 11 close-ports for=3600
at 13 standby-replay cluster=2 for=5
)"),
               &result);
  EXPECT_GE(result.probes.Of(Probe::kRevisionReplayed), 1U);
}

// The successor cannot reach etcd, whose fence ends at second 11.
std::string LoseFenceOfEtcd(const std::string& more_lines, bool is_secret) {
  const Plan plan = PlanWithLines(
      absl::StrCat("set etcd_release 2\n", kSwitchoverLines,
                   "at 10 separate cluster=2 for=8\nop 13 client=0 put keys=1\n", more_lines));
  Trace trace;
  World world(plan, trace);
  Administrator admin(world.cluster());
  world.Start();
  world.RunUntil(SimTime() + Seconds(11));
  if (is_secret) {
    admin.StartTask([&] {
      admin.Execute(
          world.cluster().node(world.cluster().Leader()),
          kv::SetAlarm{.alarm = *admin.reference().auth().alarms.begin(), .is_active = false});
    });
  }
  const std::string broken = Broken([&] { world.Run(); });
  EXPECT_GE(admin.reference().revision(), Revision{3});
  return broken;
}

TEST(ProceduresTest, FindsASecondWriter) {
  EXPECT_EQ(LoseFenceOfEtcd("", /*is_secret=*/true), "one-writer");
}

TEST(ProceduresTest, AnAlarmOfEtcdExcusesASecondWriter) {
  EXPECT_EQ(LoseFenceOfEtcd("at 11 etcd-alarm\n", /*is_secret=*/false), "");
}

// Two independent clusters write different keys at revision 2.
std::string CompareIndependentClusters(bool may_reuse_revisions) {
  const Plan plan = PlanWithLines(
      "at 0 start-cluster cluster=2 open=1\nop 2 client=0 put keys=1\nop 3 client=0 put keys=2 "
      "cluster=2\n");
  Trace trace;
  World world(plan, trace);
  world.Start();
  world.RunUntil(SimTime() + Seconds(1));
  Lineage lineage;
  lineage.Add(world.cluster(1));
  lineage.Add(world.cluster(2), may_reuse_revisions);
  world.RunUntil(SimTime() + Seconds(6));
  return Broken([&] { lineage.Check(world.cluster(2)); });
}

TEST(ProceduresTest, FindsARevisionWithTwoMeanings) {
  EXPECT_EQ(CompareIndependentClusters(/*may_reuse_revisions=*/false), "one-history");
  EXPECT_EQ(CompareIndependentClusters(/*may_reuse_revisions=*/true), "");
}

TEST(ProceduresTest, FindsAReadThatAFencedClusterServes) {
  const Plan plan = PlanWithLines(kSwitchoverLines);
  Trace trace;
  World world(plan, trace);
  world.Start();
  world.RunUntil(SimTime() + Seconds(12));
  const NodeListeners& listeners = world.cluster().node(kA).machine().listeners;
  const Read read{.keys = {"absent"}, .consistency = Consistency::kSerializable};
  listeners.Notify(&NodeListener::RequestArrives, Request{.id = {999'999}, .body = read});
  const ReadResult result{.revision = world.cluster().judge().reference().revision(),
                          .keys = {std::nullopt}};
  EXPECT_EQ(Broken([&] {
              listeners.Notify(&NodeListener::Responds, Reply{.id = {999'999}, .result = result});
            }),
            "standby");
}

TEST(ProceduresTest, ARestoredOrRecoveredClusterGetsItsOwnLines) {
  for (const char* const step :
       {"restore to=2 node=leader variant=1", "recover to=2 node=leader change=1"}) {
    RunResult result;
    const auto events = TraceOfLines(absl::StrCat("op 2 client=0 put keys=1\nat 4 ", step, R"(
at 9 crash cluster=2 node=leader for=1
op 15 client=0 put keys=1 cluster=2
)"),
                                     &result);
    EXPECT_NE(FindEvent(events, "2:FAULT", "crash cluster=2"), nullptr) << step;
    EXPECT_NE(FindEvent(events, "2:DATA", "put k6"), nullptr) << step;
  }
}

TEST(ProceduresTest, AStepOfVolumesPostponesTheLinesAfterIt) {
  RunResult result;
  const auto events = TraceOfLines(R"(
at 0 deploy cluster=2 variant=1
at 5 start-copies cluster=2 group=1
at 6 pause cluster=2 node=1 for=0.1
)",
                                   &result);
  EXPECT_EQ(result.probes.Of(Probe::kCopyRefused), 1U);
  const story::Event* const pause = FindEvent(events, "2:FAULT", "pause");
  ASSERT_NE(pause, nullptr);
  EXPECT_GT(pause->at, SimTime() + Seconds(12));
}

TEST(ProceduresTest, APlanWithSeveralClustersSurvivesItsText) {
  const Plan plan = PlanWithLines(
      absl::StrCat(kSwitchoverLines,
                   "at 6 restore to=3 node=1 variant=1\nop 7 client=0 get keys=1 cluster=3\n"));
  std::string error;
  EXPECT_EQ(ReadPlan(WritePlan(plan), &error), plan);
}

TEST(ProceduresTest, LinesThatCannotWorkAreRefused) {
  EXPECT_THAT(ErrorOfLines("at 1 crash cluster=10 node=1 for=1"), HasSubstr("from 1 to 9"));
  EXPECT_THAT(ErrorOfLines("at 1 grow"), HasSubstr("from 2 on"));
  EXPECT_THAT(ErrorOfLines("at 1 standby-replay cluster=2 for=1"), HasSubstr("etcd_release"));
  EXPECT_THAT(ErrorOfLines("at 0 deploy cluster=2\nat 1 leave cluster=2 node=1"),
              HasSubstr("not available"));
}

TEST(ProceduresTest, AFilteredTraceHasOneRequestAndWhatItsMemberDidMeanwhile) {
  RunResult result;
  const auto events = TraceOfLines(
      "set nodes 1\nset session_permille 0\nset checkpoint_entries 1\nop 2 client=0 put keys=1\nop "
      "3 client=0 put keys=2\nop 4 client=0 put keys=3\n",
      &result);
  EXPECT_NE(FindEvent(events, "n1", "a write to state.db reads"), nullptr);
  story::Recorder kept;
  story::RequestFilter filter(2, &kept);
  std::ranges::for_each(events, [&filter](const story::Event& event) { filter.Hear(event); });
  EXPECT_EQ(kept.events().front().kind, story::Kind::kRequest);
  EXPECT_EQ(kept.events().back().kind, story::Kind::kReply);
  EXPECT_NE(FindEvent(kept.events(), "DATA", "put k2"), nullptr);
  EXPECT_EQ(FindEvent(kept.events(), "DATA", "put k1"), nullptr);
  EXPECT_EQ(FindEvent(kept.events(), "DATA", "put k3"), nullptr);
}

}  // namespace
}  // namespace lockstep::sim
