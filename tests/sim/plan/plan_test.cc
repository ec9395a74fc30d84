#include "sim/plan/plan.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <set>
#include <string>

#include "sim/faults/faults.h"
#include "sim/plan/format/text.h"
#include "sim/plan/generate/draw.h"
#include "sim/workload/actions.h"

namespace lockstep::sim {
namespace {

std::string ErrorOf(const std::string& text) {
  std::string error;
  EXPECT_FALSE(ReadPlan(text, &error).has_value()) << text;
  return error;
}

TEST(PlanTest, ResetsNeedReportsOfLosses) {
  const std::string text = "lockstep-plan 1\nset reset_permille 5\n";
  std::string error;
  EXPECT_FALSE(ReadPlan(text, &error).has_value());
  EXPECT_NE(error.find("reset_permille needs tells_losses"), std::string::npos) << error;
  EXPECT_TRUE(ReadPlan(text + "set tells_losses 1\n", &error).has_value()) << error;
}

TEST(PlanTest, EverySeedDrawsAValidPlanThatItsTextGivesBack) {
  for (std::uint64_t seed = 0; seed < 300; ++seed) {
    const Plan plan = DrawPlan(seed);
    ASSERT_EQ(Validate(plan), "") << "seed " << seed;
    std::string error;
    const std::optional<Plan> read = ReadPlan(WritePlan(plan), &error);
    ASSERT_TRUE(read.has_value()) << "seed " << seed << ": " << error;
    ASSERT_EQ(*read, plan) << "seed " << seed;
  }
}

// As Windows, git and editors save them.
TEST(PlanTest, OrdinarySpellingsMeanTheSame) {
  const std::string plain = "lockstep-plan 1\nseed 7\nset nodes 5\nat 1.5 crash node=2 for=1\n";
  std::string error;
  const std::optional<Plan> plan = ReadPlan(plain, &error);
  ASSERT_TRUE(plan.has_value()) << error;
  for (const std::string text :
       {"lockstep-plan 1\r\nseed 7\r\nset nodes 5\r\nat 1.5 crash node=2 for=1\r\n",
        "lockstep-plan 1  \nseed\t7\nset nodes\t5 # five\n\n \t\nat 1.5  crash node=2 for=1",
        "# of last week\n\nlockstep-plan 1 # or so\nseed 7\nset nodes 5\nat 1.5 crash node=2 "
        "for=1"}) {
    const std::optional<Plan> read = ReadPlan(text, &error);
    ASSERT_TRUE(read.has_value()) << text << error;
    EXPECT_EQ(*read, *plan) << text;
  }
  EXPECT_EQ(ErrorOf(plain + "set nodes 4\n"), "line 5: \"nodes\" is given twice");
  EXPECT_EQ(ErrorOf(plain + "seed 7\n"), "line 5: \"seed\" is given twice");
  EXPECT_EQ(ErrorOf(""), "line 1: a plan begins with \"lockstep-plan 1\"");
}

TEST(PlanTest, ReadsSayHowConsistentTheyAre) {
  const std::string head = "lockstep-plan 1\n";
  std::string error;
  const std::optional<Plan> plan = ReadPlan(
      head + "op 1 client=0 get keys=1\nop 2 client=0 get keys=1 consistency=bounded max_age=0.5\n",
      &error);
  ASSERT_TRUE(plan.has_value()) << error;
  EXPECT_EQ(plan->operations[0].consistency, Consistency::kLinearizable);
  EXPECT_EQ(plan->operations[1].consistency, Consistency::kBoundedStaleness);
  EXPECT_EQ(plan->operations[1].max_age, Milliseconds(500));
  EXPECT_EQ(ErrorOf(head + "op 1 client=0 get keys=1 consistency=perfect\n"),
            "line 2: there is no consistency \"perfect\"");
  EXPECT_EQ(ErrorOf(head + "op 1 client=0 get keys=1 consistency=bounded\n"),
            "get: a maximal age goes with bounded staleness, and that with one");
  EXPECT_EQ(ErrorOf(head + "op 1 client=0 put keys=1 consistency=lease\n"),
            "put: only reads have a consistency");
}

TEST(PlanTest, AllKindsOfFaultActionAndClusterAreDrawn) {
  // These two stand for whole plans that have the steps.
  std::set<FaultKind> kinds = {FaultKind::kSwitchover, FaultKind::kVolumeAccidents};
  std::set<ClientAction> actions;
  std::set<std::int64_t> sizes;
  for (std::uint64_t seed = 0; seed < 1200; ++seed) {
    const Plan plan = DrawPlan(seed, seed % 2 == 0 ? Budget::kWithin : Budget::kBeyond);
    sizes.insert(plan.settings.nodes - plan.settings.spares);
    for (const Fault& fault : plan.faults) {
      kinds.insert(fault.kind);
    }
    for (const PlannedOperation& operation : plan.operations) {
      actions.insert(operation.action);
    }
  }
  EXPECT_EQ(kinds.size(), FaultRows().size());
  EXPECT_EQ(actions.size(), ActionRows().size());
  EXPECT_EQ(sizes, (std::set<std::int64_t>{1, 2, 3, 4, 5, 6, 7}));
}

TEST(PlanTest, WithinTheFaultModelAMajorityKeepsItsFiles) {
  for (std::uint64_t seed = 0; seed < 500; ++seed) {
    const Plan plan = DrawPlan(seed);
    std::set<std::uint64_t> damaged;
    for (const Fault& fault : plan.faults) {
      if (fault.kind == FaultKind::kGarbageSector || fault.kind == FaultKind::kZeroedSector ||
          fault.kind == FaultKind::kTruncatedFile || fault.kind == FaultKind::kBitRot ||
          fault.kind == FaultKind::kReadRot || fault.kind == FaultKind::kPageRot ||
          fault.kind == FaultKind::kWipe || fault.kind == FaultKind::kWipeAndStartFresh ||
          fault.kind == FaultKind::kAlterMemory || fault.kind == FaultKind::kGarbagePage) {
        damaged.insert(fault.node);
        EXPECT_NE(fault.node, kCurrentLeader);
      }
      EXPECT_NE(fault.kind, FaultKind::kLyingDisk);
    }
    EXPECT_LT(2 * damaged.size(),
              static_cast<std::size_t>(plan.settings.nodes - plan.settings.spares));
  }
}

TEST(PlanTest, BenchmarkPlansAreValidAndDifferFromDrawnOnesInNodesAndOperations) {
  int equal = 0;
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    const Plan plan = DrawBenchmarkPlan(seed, 200);
    EXPECT_EQ(Validate(plan), "");
    Settings expected = DrawPlan(seed, Budget::kBeyond).settings;  // never a focused plan
    expected.nodes = 5;
    expected.spares = 0;
    expected.repair = 0;
    expected.spills_log = expected.spill_rots = 0;
    expected.bootstrap = kBootstrapStatic;
    expected.etcd_srv = expected.dns_aliases = expected.start_day = 0;
    expected.auto_move = 1;
    expected.member_api_etcd_permille = 0;
    expected.node_tasks = 0;
    expected.tiny_thresholds = 0;
    expected.history_revisions_max = 0;
    expected.link_queue_bytes = plan.settings.link_queue_bytes;            // ShortenQueues
    expected.own_limits = std::min<std::int64_t>(expected.own_limits, 2);  // ShrinkBounds
    if (HasCustomBounds(expected)) {
      for (const auto field :
           {&Settings::session_permille, &Settings::sessions_max,
            &Settings::unacknowledged_replies_max, &Settings::unacknowledged_reply_bytes_max,
            &Settings::kept_reply_bytes_max, &Settings::kept_replies_bytes_max,
            &Settings::reply_bytes_max}) {
        expected.*field = plan.settings.*field;
      }
    }
    // Nobody measures with dense plans, or with tiny caches.
    expected.fault_phase_us = plan.settings.fault_phase_us;
    expected.heartbeat_interval_us = plan.settings.heartbeat_interval_us;
    expected.client_queue_max = kMany;
    for (const auto field :
         {&Settings::cache_bytes, &Settings::load_bytes, &Settings::load_spread_us,
          &Settings::slice_units, &Settings::work_unit_ns, &Settings::large_read_bytes,
          &Settings::large_reads_bytes_max, &Settings::exclusive_read_bytes,
          &Settings::backlog_bytes_max, &Settings::maintenance_interval_us,
          &Settings::scrub_interval_us, &Settings::starts_from_index, &Settings::buggify,
          &Settings::compressed_bytes_min, &Settings::value_file_bytes_min}) {
      expected.*field = plan.settings.*field;
    }
    expected.reply_bytes_max = plan.settings.reply_bytes_max;  // ShrinkResponses
    expected.auth = plan.settings.auth;                        // AddUsers
    expected.jwt = plan.settings.jwt;
    expected.history_etcd_permille = 0;
    expected.application = nullptr;        // AddCounters
    if (expected.entries_retained == 0) {  // perhaps RemoveMemberDuringSnapshot
      for (const auto field : {&Settings::entries_retained, &Settings::checkpoint_entries,
                               &Settings::snapshot_part_bytes, &Settings::snapshot_kept_us,
                               &Settings::snapshot_log_bytes_max}) {
        expected.*field = plan.settings.*field;
      }
    }
    if (expected.attempt_timeout_us == 20 * expected.election_timeout_us) {
      // It may be about overtaken leaders, which nobody measures with (OvertakeLeaders).
      expected.entries_retained = plan.settings.entries_retained;
      expected.session_permille = plan.settings.session_permille;
      expected.in_flight_max = plan.settings.in_flight_max;
      expected.attempt_timeout_us = plan.settings.attempt_timeout_us;
    }
    equal += plan.settings == expected ? 1 : 0;
    const double seconds = static_cast<double>(plan.operations.back().at.ns) / 1e9;
    EXPECT_NEAR(static_cast<double>(plan.operations.size()) / seconds, 200, 20);
  }
  EXPECT_GT(equal, 140) << "all but those whose faults last, which have a network of their own";
}

TEST(PlanTest, SettingsThatAreNotNamedHaveTheirDefaults) {
  std::string error;
  const std::optional<Plan> plan = ReadPlan("lockstep-plan 1\nset nodes 5\n", &error);
  ASSERT_TRUE(plan.has_value()) << error;
  Settings expected;
  expected.nodes = 5;
  EXPECT_EQ(plan->settings, expected);
  EXPECT_EQ(plan->clocks.size(), 5u);
}

TEST(PlanTest, LinesMayComeInAnyOrderWithRemarksBetween) {
  std::string error;
  const std::optional<Plan> plan = ReadPlan(
      "lockstep-plan 1\n# late\nat 2.5 crash node=leader for=0.1\n\nat 1 pause node=2 for=1\n",
      &error);
  ASSERT_TRUE(plan.has_value()) << error;
  ASSERT_EQ(plan->faults.size(), 2u);
  EXPECT_EQ(plan->faults[0].kind, FaultKind::kPause);
  EXPECT_EQ(plan->faults[1].at, SimTime{} + Milliseconds(2500));
  EXPECT_EQ(plan->faults[1].node, kCurrentLeader);
}

TEST(PlanTest, WhatIsNoPlanIsRefusedWithTheLineAndTheReason) {
  const std::string head = "lockstep-plan 1\n";
  EXPECT_EQ(ErrorOf(""), "line 1: a plan begins with \"lockstep-plan 1\"");
  EXPECT_EQ(ErrorOf("lockstep-plan 2\n"), "line 1: a plan begins with \"lockstep-plan 1\"");
  EXPECT_EQ(ErrorOf(head + "dance\n"), "line 2: a line cannot begin with \"dance\"");
  EXPECT_EQ(ErrorOf(head + "seed x\n"), "line 2: \"x\" is not a number in range");
  EXPECT_EQ(ErrorOf(head + "set nodse 3\n"), "line 2: there is no setting \"nodse\"");
  EXPECT_EQ(ErrorOf(head + "\nat 1 crsh node=1 for=1\n"), "line 3: there is no fault \"crsh\"");
  EXPECT_EQ(ErrorOf(head + "at 1 crash for=1\n"), "line 2: \"node=\" is missing");
  EXPECT_EQ(ErrorOf(head + "at 1 crash node=1 for=1 by_us=2\n"),
            "line 2: \"by_us=\" means nothing here");
  EXPECT_EQ(ErrorOf(head + "at 1 crash node=1 node=2 for=1\n"), "line 2: \"node\" is given twice");
  EXPECT_EQ(ErrorOf(head + "at 1.1234567 crash node=1 for=1\n"),
            "line 2: \"1.1234567\" has more than six decimals");
  EXPECT_EQ(ErrorOf(head + "op 1 client=0 fetch keys=1\n"),
            "line 2: there is no operation \"fetch\"");
  EXPECT_EQ(ErrorOf(head + "at 1 crash node=9 for=1\n"), "crash: there is no node 9");
  EXPECT_EQ(ErrorOf(head + "op 1 client=7 get keys=1\n"), "get: there is no client 7");
  EXPECT_EQ(ErrorOf(head + "op 1 client=0 txn keys=1\n"), "txn: 1 keys");
  EXPECT_EQ(ErrorOf(head + "op 1 client=0 txn keys=1,1\n"), "txn: key 1 is named twice");
  EXPECT_EQ(ErrorOf(head + "set loss_permille 1001\n"),
            "loss_permille is 1001, not between 0 and 1000");
  EXPECT_EQ(ErrorOf(head + "set page_bytes 1000\n"), "page_bytes is not a power of two");
  EXPECT_EQ(ErrorOf(head + "clock node=4 offset=0 drift_ppm=0\n"),
            "there is no node 4 whose clock could be wrong");
}

}  // namespace
}  // namespace lockstep::sim
