// Every kind of fault does what it says, and the cluster lives through it.

#include "sim/faults/faults.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "sim/plan/format/text.h"
#include "sim/plan/plan.h"
#include "sim/world/run.h"
#include "sim/world/world.h"
#include "tests/sim/helpers.h"

namespace lockstep::sim {
namespace {

// Five nodes under load for eight seconds, with no fault but those added.
Plan QuietPlan() {
  Plan plan;
  plan.seed = 7;
  plan.settings.nodes = 5;
  plan.settings.fault_phase_us = 8'000'000;
  plan.settings.election_timeout_us = 300'000;
  plan.settings.heartbeat_interval_us = 50'000;
  plan.settings.checkpoint_entries = 3;
  plan.settings.entries_retained = 2;
  plan.clocks.resize(5);
  for (std::int64_t i = 0; i < 300; ++i) {
    plan.operations.push_back({.at = SimTime{} + Milliseconds(25 * i),
                               .client = static_cast<std::uint64_t>(i % 3),
                               .action = i % 3 == 0 ? ClientAction::kGet : ClientAction::kPut,
                               .keys = {static_cast<std::uint64_t>(i % 5)}});
  }
  return plan;
}

// A sensible fault of the kind, at a node that leads if the kind allows it.
Fault Sensible(const FaultRow& row, SimTime at) {
  Fault fault{.at = at, .kind = row.kind, .node = 1, .peer = 2, .group = 3};
  fault.lasts = Milliseconds(700);
  fault.amount = std::clamp<std::int64_t>(row.kind == FaultKind::kLoss ? 500 : 5, row.amount.min,
                                          row.amount.max);
  if (row.amount.name != nullptr && std::string(row.amount.name).ends_with("_us")) {
    fault.amount = 200'000;
  } else if (row.kind == FaultKind::kClockDrift) {
    fault.amount = 500'000;
  } else if (row.kind == FaultKind::kPageRot) {
    fault.amount = 3 * 8 * 4096 + 1;  // of what the fourth page is
  } else if (row.kind == FaultKind::kReadRot) {
    fault.amount = 2;  // many a later read is done again
  } else if (row.kind == FaultKind::kWriteBackError ||
             (row.amount.name != nullptr && std::string(row.amount.name) == "write")) {
    fault.amount = 1;
  } else if (row.kind == FaultKind::kDiskError) {
    fault.amount = 4;  // a write: syncs have a mark of their own
  }
  return fault;
}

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

TEST(FaultsTest, TheClusterLivesThroughEachKind) {
  // Kinds that leave a mark of their own.
  const std::map<FaultKind, Probe> marks = {
      {FaultKind::kCrash, Probe::kNodeCrashed},
      {FaultKind::kCrashInStorage, Probe::kNodeCrashedBetweenStorageOperations},
      {FaultKind::kCrashInWrite, Probe::kNodeCrashedWhileWriteInFlight},
      {FaultKind::kCrashAll, Probe::kWholeClusterDown},
      {FaultKind::kStop, Probe::kNodeShutDown},
      {FaultKind::kPause, Probe::kNodePaused},
      {FaultKind::kPartition, Probe::kMinorityCutOff},
      {FaultKind::kOneWay, Probe::kOneWayCut},
      {FaultKind::kIsolate, Probe::kMessageLostOnCutLink},
      {FaultKind::kLoss, Probe::kMessageLost},
      {FaultKind::kClockJump, Probe::kClockJumped},
      {FaultKind::kClockStall, Probe::kClockStalled},
      {FaultKind::kCheckpoint, Probe::kCheckpointStored},
      {FaultKind::kCrashInStart, Probe::kNodeCrashedInStart},
      {FaultKind::kCrashInState, Probe::kNodeCrashedBetweenStorageOperations},
      {FaultKind::kFlapLink, Probe::kLinkFlapped},
      {FaultKind::kClog, Probe::kMessageHeldByLink},
      {FaultKind::kClockStepBack, Probe::kClockSteppedBack},
      {FaultKind::kDiskError, Probe::kNodeStoppedByIoError},
      {FaultKind::kReadError, Probe::kNodeStoppedByIoError},
      {FaultKind::kReadRot, Probe::kNodeStoppedByCorruption},
      {FaultKind::kPageRot, Probe::kNodeStoppedByCorruption},
      {FaultKind::kSyncError, Probe::kNodeStoppedByFailedSync},
      {FaultKind::kDiskFull, Probe::kNodeStoppedByFullDisk},
      {FaultKind::kDiskStall, Probe::kDiskStalled},
      {FaultKind::kDiskShort, Probe::kNodeShortOfSpace},
      {FaultKind::kBitRot, Probe::kBitRotted},
      {FaultKind::kGarbagePage, Probe::kBitRotted},
      {FaultKind::kWriteBackError, Probe::kNodeStoppedByIoError},
      {FaultKind::kGarbageSector, Probe::kNodeStoppedByCorruption},
      {FaultKind::kZeroedSector, Probe::kNodeStoppedByCorruption},
      {FaultKind::kTruncatedFile, Probe::kNodeStoppedByCorruption},
      {FaultKind::kWipe, Probe::kNodeIdRetired},
      {FaultKind::kRevertDisk, Probe::kDiskReverted},
      {FaultKind::kWipeAndStartFresh, Probe::kNodeLearnedOfRemoval},
      {FaultKind::kAlterMemory, Probe::kMemoryAltered},
      {FaultKind::kRecover, Probe::kRecovered},
      {FaultKind::kRestore, Probe::kRestored},
      {FaultKind::kCorruptCopy, Probe::kCopyCorrupted},
      {FaultKind::kRotateBackups, Probe::kBackupsRotated},
      {FaultKind::kReplaceMember, Probe::kMemberDirectoryReplaced},
      {FaultKind::kClientPause, Probe::kClientPaused},
      {FaultKind::kClientCut, Probe::kClientCutOff},
      {FaultKind::kClientDuplicate, Probe::kRequestDuplicated},
      {FaultKind::kClientRestart, Probe::kClientRestarted},
      {FaultKind::kLeave, Probe::kMembershipChanged},
      {FaultKind::kDemote, Probe::kMembershipChanged},
      {FaultKind::kPromote, Probe::kMembershipChangeInvalid},
      {FaultKind::kTransfer, Probe::kLeadershipTransferred},
      {FaultKind::kPrefer, Probe::kMembershipChanged},
      {FaultKind::kReshape, Probe::kMembershipChanged},
  };
  for (const FaultRow& row : FaultRows()) {
    if (row.step != FaultRow::Step::kNone) {
      continue;  // it needs a further cluster: see world/procedures_test.cc
    }
    // A flipped bit may be unused, and an operation of the disk may be of another kind: then the next is tried.
    bool is_marked = false;
    for (std::int64_t attempt = 0; attempt < 10 && !is_marked; ++attempt) {
      Plan plan = QuietPlan();
      Fault fault = Sensible(row, SimTime{} + Milliseconds(2000));
      fault.amount += attempt * (row.kind == FaultKind::kPageRot ? 8 * 4096 : 1);
      InsertFault(plan, fault);
      ASSERT_EQ(Validate(plan), "") << row.name;
      const RunResult result = RunPlan(plan);
      EXPECT_FALSE(result.failure.has_value())
          << row.name << ": " << result.failure->property << ": " << result.failure->text;
      EXPECT_GT(result.operations.ok, 250U) << row.name;
      is_marked = !marks.contains(row.kind) || result.probes.Of(marks.at(row.kind)) > 0;
    }
    EXPECT_TRUE(is_marked) << row.name;
  }
}

TEST(FaultsTest, AReadOfARunningNodeMayFail) {
  Plan plan = QuietPlan();
  plan.settings.cache_bytes = 0;
  plan.settings.checkpoint_entries = 1;
  plan.settings.maintenance_interval_us = 100'000;
  InsertFault(plan, {.at = SimTime{} + Seconds(2),
                     .kind = FaultKind::kFailRead,
                     .node = kCurrentLeader,
                     .lasts = Milliseconds(400)});
  const RunResult result = RunPlan(plan);
  EXPECT_FALSE(result.failure.has_value()) << result.failure->text;
  EXPECT_EQ(result.probes.Of(Probe::kNodeStoppedByIoError), 1U);
}

TEST(FaultsTest, TheHistoryMayUseEtcdsApiAlone) {
  Plan plan = QuietPlan();
  plan.settings.history_etcd_permille = 1000;
  Trace trace;
  World world(plan, trace);
  std::set<std::string> methods;
  world.cluster().calls().Observe(
      [&methods](std::string_view path, std::string_view) { methods.emplace(path); });
  world.Start();
  world.Run();
  EXPECT_GT(world.cluster().clients().history().operations.size(), 250U);
  EXPECT_TRUE(methods.contains("/etcdserverpb.KV/Put"));
  EXPECT_FALSE(methods.contains("/lockstep.v1.Kv/Txn"));
}

// A power cut, or an error, at every single operation that one node's disk is asked for, in turn.
TEST(FaultsTest, ANodeMayFailAtEveryStorageOperationInTurn) {
  for (const FaultKind kind :
       {FaultKind::kCrashInStorage, FaultKind::kCrashInStart, FaultKind::kCrashInState,
        FaultKind::kDiskError, FaultKind::kReadError, FaultKind::kReadRot, FaultKind::kSyncError}) {
    int struck = 0;
    for (std::int64_t nth = 1; nth <= 60; ++nth) {
      Plan plan = QuietPlan();
      plan.settings.fault_phase_us = 2'000'000;
      plan.operations.resize(70);
      InsertFault(plan, {.at = SimTime{} + Milliseconds(1000),
                         .kind = kind,
                         .node = kCurrentLeader,
                         .lasts = Milliseconds(400),
                         .amount = nth});
      const RunResult result = RunPlan(plan);
      EXPECT_FALSE(result.failure.has_value())
          << Describe(plan.faults.front()) << ": " << result.failure->property << ": "
          << result.failure->text;
      struck += result.probes.Of(Probe::kNodeCrashed) > 0 ? 1 : 0;
    }
    EXPECT_GT(struck, 10) << RowOf(kind).name;
  }
}

// The power goes at every change that the very first start asks for, in turn, on two of three
// nodes.
TEST(FaultsTest, AFirstStartMayBeCutAtEveryChangeInTurn) {
  int struck = 0;
  for (std::int64_t nth = 1; nth <= 60; ++nth) {
    Plan plan = QuietPlan();
    plan.settings.fault_phase_us = 2'000'000;
    plan.operations.resize(70);
    for (const std::uint64_t node : {1, 2}) {
      InsertFault(plan, {.kind = FaultKind::kCrashInStart,
                         .node = node,
                         .lasts = Milliseconds(100),
                         .amount = nth});
    }
    const RunResult result = RunPlan(plan);
    EXPECT_FALSE(result.failure.has_value())
        << nth << ": " << result.failure->property << ": " << result.failure->text;
    struck += result.probes.Of(Probe::kNodeCrashedInStart) == 2 ? 1 : 0;
  }
  EXPECT_GT(struck, 20);
}

TEST(FaultsTest, ANodeWhoseFilesAreDamagedStopsAndTheOthersGoOn) {
  int given_up = 0;
  for (std::int64_t place = 0; place < 1'000'000; place += 20'011) {
    Plan plan = QuietPlan();
    InsertFault(plan, {.at = SimTime{} + Milliseconds(3000),
                       .kind = FaultKind::kBitRot,
                       .node = 3,
                       .amount = place});
    InsertFault(plan, {.at = SimTime{} + Milliseconds(3001),
                       .kind = FaultKind::kCrash,
                       .node = 3,
                       .lasts = Milliseconds(100)});
    const RunResult result = RunPlan(plan);
    EXPECT_FALSE(result.failure.has_value())
        << place << ": " << result.failure->property << ": " << result.failure->text;
    given_up += result.probes.Of(Probe::kNodeIdRetired) > 0 ? 1 : 0;
  }
  EXPECT_GT(given_up, 5);
}

// The end of a pause lets a snapshot leave, whose loss is the beginning of another fault.
TEST(FaultsTest, AFaultMayBeginWhileAnotherEnds) {
  std::uint64_t lost = 0;
  for (std::int64_t offset = 0; offset < 400; offset += 10) {
    Plan plan = QuietPlan();
    const auto at = [](std::int64_t ms) { return SimTime{} + Milliseconds(ms); };
    // The fifth fault is the one that makes a vector of them move.
    InsertFault(plan, {.at = at(1000), .kind = FaultKind::kCheckpoint, .node = 1});
    InsertFault(plan,
                {.at = at(2000), .kind = FaultKind::kIsolate, .node = 3, .lasts = Seconds(2)});
    InsertFault(plan, {.at = at(2500),
                       .kind = FaultKind::kCutSnapshot,
                       .node = kCurrentLeader,
                       .lasts = Milliseconds(50)});
    InsertFault(plan, {.at = at(3900 + offset),
                       .kind = FaultKind::kPause,
                       .node = kCurrentLeader,
                       .lasts = Milliseconds(100)});
    const RunResult result = RunPlan(plan);
    EXPECT_FALSE(result.failure.has_value()) << result.failure->text;
    lost += result.probes.Of(Probe::kSnapshotLost);
  }
  EXPECT_GT(lost, 5U);
}

// Beyond the fault model: with no majority left nobody is answered, and nothing is made up.
TEST(FaultsTest, WithoutAMajorityTheClusterStandsStill) {
  Plan plan = QuietPlan();
  for (std::uint64_t node = 1; node <= 3; ++node) {
    InsertFault(plan, {.at = SimTime{} + Milliseconds(2000 + 10 * static_cast<std::int64_t>(node)),
                       .kind = FaultKind::kWipe,
                       .node = node,
                       .lasts = Milliseconds(100)});
  }
  const RunResult result = RunPlan(plan);
  EXPECT_FALSE(result.failure.has_value()) << result.failure->text;
  EXPECT_EQ(result.probes.Of(Probe::kNodeIdRetired), 3U);
  EXPECT_LT(result.operations.ok, 120U);
  EXPECT_GT(result.operations.unknown, 0U);
}

// A disk that loses what it had promised breaks Raft: the run says so, and that it is excused.
TEST(FaultsTest, WhatBreaksAfterADiskLiedIsExcused) {
  int excused = 0;
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    Plan plan = QuietPlan();
    plan.seed = seed;
    // Most of what a cluster could lose is noticed or repaired: one node can do neither.
    plan.settings.nodes = 1;
    plan.clocks.resize(1);
    plan.settings.checkpoint_entries = 10'000;
    InsertFault(plan, {.at = SimTime{} + Milliseconds(1000),
                       .kind = FaultKind::kLyingDisk,
                       .lasts = Milliseconds(3000)});
    InsertFault(plan, {.at = SimTime{} + Milliseconds(3500),
                       .kind = FaultKind::kCrashAll,
                       .lasts = Milliseconds(300)});
    const RunResult result = RunPlan(plan);
    EXPECT_FALSE(result.failure.has_value()) << result.failure->text;
    excused += result.excused.has_value() ? 1 : 0;
  }
  EXPECT_GT(excused, 3);
}

}  // namespace
}  // namespace lockstep::sim
