// All kinds of faults, a row for each: its name, which fields of a Fault it uses and within which
// bounds, how seeds draw it, how it begins and how it ends. A new kind is a FaultKind and a row in the
// file of its subject.

#ifndef LOCKSTEP_SIM_FAULTS_FAULTS_H_
#define LOCKSTEP_SIM_FAULTS_FAULTS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "core/random.h"
#include "sim/plan/fault.h"

namespace lockstep::sim {

struct Plan;
struct Settings;
struct Strike;

struct FaultRow {
  FaultKind kind;
  const char* name;  // in plans
  const char* help;  // for docs/simulator/plans.md

  // ---- The fields of a Fault that it uses

  bool node = false;
  bool client = false;
  bool peer = false;
  bool group = false;
  bool lasts = false;
  struct Amount {
    const char* name = nullptr;  // null if the fault has no number
    std::int64_t min = 0;
    std::int64_t max = 0;
    std::int64_t (*draw)(Random& random, const Settings& settings) = nullptr;  // for seeds
  } amount = {};

  // ---- What it may do to the cluster

  // It strikes the machine of `node`; else it strikes links, or nobody.
  bool harms_node = false;
  // A node may be lost for good by it, and is not the one that leads.
  bool corrupts_files = false;
  // The cluster need not live through it (docs/fault-model.md).
  bool is_beyond_model = false;

  // ---- How seeds draw it

  // Not by itself: it makes sense only together with others (plan/draw.cc, plan/scenarios.h).
  bool in_company = false;
  // It works on a machine of its own (sim/drills), and costs as much as many starts.
  bool is_drill = false;

  // ---- What it does

  void (*begin)(Strike& strike) = nullptr;
  // Does its turn, which `begin` or the turn before has asked for (Strike::TurnAfter).
  void (*turn)(Strike& strike) = nullptr;
  // Null if it ends by itself: `lasts` of a crash or a stop is how long the node stays down.
  void (*end)(Strike& strike) = nullptr;
};

// The kinds of one subject.
std::vector<FaultRow> ProcessFaults();
std::vector<FaultRow> NetworkFaults();
std::vector<FaultRow> ClockFaults();
std::vector<FaultRow> DiskFaults();
std::vector<FaultRow> RevertFaults();
std::vector<FaultRow> ClientFaults();
std::vector<FaultRow> OperatorFaults();
std::vector<FaultRow> DrillFaults();

// All of them, in the order of FaultKind.
const std::vector<FaultRow>& FaultRows();
const FaultRow& RowOf(FaultKind kind);

// One line, as in a plan.
std::string Describe(const Fault& fault);

// Whether a fault of the plan may corrupt or remove a node's files.
bool MayLoseFiles(const Plan& plan);
// Whether a node may stop after the faults have ended: it may find corruption, or learn of its removal, at any time.
bool MayStopMember(const Plan& plan);

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_FAULTS_FAULTS_H_
