// The table of fault kinds. Each row gives the name, the fields of Fault that the kind uses, how plans generate it, and
// how it begins and ends. To add a kind, add a FaultKind and a row in the file of its subject.

#ifndef LOCKSTEP_SIM_FAULTS_FAULTS_H_
#define LOCKSTEP_SIM_FAULTS_FAULTS_H_

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "core/random.h"
#include "core/types.h"
#include "sim/base/pick.h"
#include "sim/plan/fault.h"

namespace lockstep::sim {

struct Plan;
struct Settings;
struct ActiveFault;

struct FaultRow {
  FaultKind kind;
  const char* name;  // in plans
  const char* help;  // for docs/simulator/plans.md

  // ---- The fields of Fault that this kind uses

  bool node = false;
  bool client = false;
  bool peer = false;
  bool group = false;
  bool to = false;
  bool lasts = false;
  bool may_omit_duration = false;  // `for` defaults to 0
  struct Amount {
    const char* name = nullptr;  // null if Fault::amount is unused
    std::int64_t min = 0;
    std::int64_t max = 0;
    std::int64_t (*draw)(Random& random, const Settings& settings) = nullptr;
    bool is_optional = false;  // it defaults to 0
  } amount = {};

  // ---- Impact on the cluster

  // The fault affects the machine of `node`, not just its links.
  bool harms_node = false;
  // The node may be lost permanently. Generated plans never use kCurrentLeader for such a fault.
  bool corrupts_files = false;
  // The cluster need not survive the fault (docs/fault-model.md).
  bool is_beyond_model = false;

  // ---- Plan generation

  // The fault is generated only together with others (sim/plan/generate), never on its own schedule.
  bool only_in_scenarios = false;
  // The fault runs a test on a copy of a disk (sim/drills), and costs as much as many node starts.
  bool is_drill = false;
  // The procedure of which this is a step (sim/world/procedures).
  enum class Step : std::uint8_t { kNone, kOfStandby, kOfVolumes };
  Step step = Step::kNone;

  // ---- Behavior

  // The fault acts on a request of an external program: that of Fault::request, or else the next write.
  bool needs_request = false;
  void (*begin)(ActiveFault& active) = nullptr;
  // Called when the delay of ActiveFault::TickAfter() has passed.
  void (*tick)(ActiveFault& active) = nullptr;
  // Null if there is nothing to undo. For a crash or a stop, Fault::lasts is the node's downtime.
  void (*end)(ActiveFault& active) = nullptr;
};

// Generators for FaultRow::Amount::draw. DrawDelay() scales with the election timeout.
template <std::int64_t kMin, std::int64_t kMax>
std::int64_t DrawBetween(Random& random, const Settings&) {
  return random.Between(kMin, kMax);
}
template <std::int64_t... kChoices>
std::int64_t DrawOneOf(Random& random, const Settings&) {
  return Pick(random, {kChoices...});
}
std::int64_t DrawDelay(Random& random, const Settings& settings);

std::vector<FaultRow> ProcessFaults();
std::vector<FaultRow> NetworkFaults();
std::vector<FaultRow> ClockFaults();
std::vector<FaultRow> DiskFaults();
std::vector<FaultRow> ClientFaults();
std::vector<FaultRow> OperatorFaults();
std::vector<FaultRow> DrillFaults();
std::vector<FaultRow> ProcedureSteps();

// Return the rows for all plans, and those for an external program, in the order of FaultKind.
const std::vector<FaultRow>& FaultRows();
const std::vector<FaultRow>& ProgramFaultRows();
const FaultRow& RowOf(FaultKind kind);

// Escapes bytes as in C, and spaces too, so that they are one word of a plan.
std::string EscapedWord(const std::string& bytes);
// Formats the requests that a trigger counts: "on=KV.Txn key=order/*".
std::string DescribeRequests(const RequestTrigger& trigger);
// Formats the fault as in a plan, without its time.
std::string Describe(const Fault& fault);
// The same without trailing zeros, for messages and command lines about an external program.
std::string DescribeForUser(const Fault& fault);

// Whether a fault of the plan may corrupt or remove a node's files.
bool MayLoseFiles(const Plan& plan);

// Whether the kind may hit a cluster with Settings::is_deployed, whose procedure alone changes its files and members.
bool SuitsDeployedCluster(const FaultRow& row);

// Whether a fault of this kind may have Fault::lasts == kForever.
bool MayLast(FaultKind kind);

// The nodes affected by faults that last through the liveness phase (`for=forever`).
struct LastingFaults {
  // `node` is the fault's target, if it has one. REQUIRES: MayLast(fault.kind).
  void Add(const Fault& fault, NodeId node, std::size_t node_count);
  bool empty() const { return unhealthy.empty() && slowest_disk == Duration(); }

  std::set<NodeId> unhealthy;  // faulty, or on a faulty link; clients avoid these nodes
  std::set<NodeId> outside;    // subset of `unhealthy` that does not count toward a quorum
  std::set<NodeId> failed;     // subset of `outside` that cannot lead
  Duration slowest_disk;       // largest delay that `slow-disk` adds to a write
};

}  // namespace lockstep::sim

#endif  // LOCKSTEP_SIM_FAULTS_FAULTS_H_
