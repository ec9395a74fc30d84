#include "sim/plan/format/text.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "sim/application.h"
#include "sim/faults/faults.h"
#include "sim/plan/format/recording.h"
#include "sim/plan/format/words.h"
#include "sim/program/request_info.h"
#include "sim/trace/trace.h"
#include "sim/workload/actions.h"
#include "sim/workload/scripts/counters.h"
#include "storage/sqlite/page_size.h"

namespace lockstep::sim {
namespace {

constexpr char kFirstLine[] = "lockstep-plan 1";

// Finds a row in the table of faults, operations or settings.
template <class Rows>
const auto& RowNamed(const Rows& rows, const char* noun, const std::string& name) {
  for (const auto& row : rows) {
    if (name == row.name) {
      return row;
    }
  }
  throw BadLine{absl::StrCat("there is no ", noun, " \"", name, "\"")};
}

std::uint64_t ReadNode(const std::string& text) {
  if (text == "leader" || text == "called") {
    return text == "leader" ? kCurrentLeader : kCalledMember;
  }
  const auto id = ReadNumber(text);
  if (id == 0 || id == kCalledMember) {
    throw BadLine{"there is no node " + text};
  }
  return id;
}

std::uint64_t ReadGroup(const std::string& text) {
  std::uint64_t group = 0;
  for (const std::uint64_t id : ReadNumbers(text)) {
    if (id < 1 || id > 63) {
      throw BadLine{"there is no node " + std::to_string(id)};
    }
    group |= std::uint64_t{1} << (id - 1);
  }
  return group;
}

std::uint16_t ReadCluster(const std::string& text) {
  const auto number = ReadNumber(text);
  if (number < 1 || number > kNamedClustersMax) {
    throw BadLine{
        absl::StrCat("clusters are numbered from 1 to ", kNamedClustersMax, ", not ", text)};
  }
  return static_cast<std::uint16_t>(number);
}

Probe ReadProbe(const std::string& name) {
  for (std::size_t i = 0; i < kProbeCount; ++i) {
    if (NameInPlans(static_cast<Probe>(i)) == name) {
      return static_cast<Probe>(i);
    }
  }
  throw BadLine{"there is no probe \"" + name + "\""};
}

FaultRow FaultRowNamed(const std::string& name) {
  const bool is_of_program = std::ranges::any_of(
      ProgramFaultRows(), [&](const FaultRow& row) { return name == row.name; });
  return RowNamed(is_of_program ? ProgramFaultRows() : FaultRows(), "fault", name);
}

RequestTrigger ReadRequestTrigger(Arguments& arguments) {
  RequestTrigger trigger{.kind = RequestKind::kAny,
                         .nth = ReadNumber(arguments.TakeOr("nth", "1")),
                         .prefix = ReadBytes(arguments.TakeOr("prefix", "")),
                         .key = ReadBytes(arguments.TakeOr("key", ""))};
  if (const std::string on = arguments.TakeOr("on", "write"); on.find('.') == std::string::npos) {
    trigger.kind = ReadEnum<RequestKind>(kRequestKindNames, on);
  } else if (IsMethodName(on)) {
    trigger.method = on;
  } else {
    throw BadLine{"there is no method \"" + on + "\"; one is KV.Range"};
  }
  if (arguments.Has("after")) {
    trigger.after = FaultRowNamed(arguments.Take("after")).kind;
  }
  return trigger;
}

Fault ReadFault(const LineWords& words) {
  if (words.size() < 3) {
    throw BadLine{"a fault needs a time and a kind"};
  }
  const FaultRow row = FaultRowNamed(words[2]);
  Fault fault{.at = SimTime{} + ReadDuration(words[1]), .kind = row.kind};
  Arguments arguments(words, 3);
  fault.cluster = ReadCluster(arguments.TakeOr("cluster", "1"));
  if (row.to && arguments.Has("to")) {
    fault.to = ReadCluster(arguments.Take("to"));
  }
  if (row.node) {
    fault.node = ReadNode(arguments.Take("node"));
  }
  if (row.client) {
    fault.client = ReadNumber(arguments.Take("client"));
  }
  if (row.peer) {
    fault.peer = ReadNumber(arguments.Take("peer"));
  }
  if (row.group) {
    fault.group = ReadGroup(arguments.Take("group"));
  }
  if (row.lasts && (arguments.Has("for") || !row.may_omit_duration)) {
    const std::string lasts = arguments.Take("for");
    fault.lasts = lasts == "forever" ? kForever : ReadDuration(lasts);
  }
  if (row.amount.name != nullptr && (!row.amount.is_optional || arguments.Has(row.amount.name))) {
    fault.amount = ReadNumber<std::int64_t>(arguments.Take(row.amount.name));
  }
  fault.targets_trigger_node = row.node && arguments.Has("where");
  if (fault.targets_trigger_node || arguments.Has("when")) {
    fault.trigger = ReadProbe(arguments.Take(fault.targets_trigger_node ? "where" : "when"));
  } else if (arguments.Has("on") || arguments.Has("nth") || arguments.Has("prefix") ||
             arguments.Has("key") || arguments.Has("after") || fault.node == kCalledMember) {
    fault.request = ReadRequestTrigger(arguments);
  }
  arguments.ExpectNoMore();
  return fault;
}

PlannedOperation ReadOperation(LineWords words) {
  if (words.size() < 4) {
    throw BadLine{"an operation needs a time, a client, an action and keys"};
  }
  const ClientAction action = RowNamed(ActionRows(), "operation", words[3]).action;
  words.erase(words.begin() + 3);
  Arguments arguments(words, 2);
  PlannedOperation operation{.at = SimTime{} + ReadDuration(words[1]), .action = action};
  operation.client = ReadNumber(arguments.Take("client"));
  operation.cluster = ReadCluster(arguments.TakeOr("cluster", "1"));
  if (operation.action == ClientAction::kApplication) {
    operation.name = arguments.Take("action");
    operation.variant = ReadNumber(arguments.Take("variant"));
  } else {
    operation.keys = ReadNumbers(arguments.Take("keys"));
  }
  if (arguments.Has("consistency")) {
    const std::string name = arguments.Take("consistency");
    const std::optional<Consistency> consistency = ConsistencyNamed(name);
    if (!consistency.has_value()) {
      throw BadLine{"there is no consistency \"" + name + "\""};
    }
    operation.consistency = *consistency;
  }
  if (arguments.Has("max_age")) {
    operation.max_age = ReadDuration(arguments.Take("max_age"));
  }
  arguments.ExpectNoMore();
  return operation;
}

// Splits a line into words, up to the first that begins with '#'.
LineWords WordsOfLine(const std::string& line) {
  LineWords words = absl::StrSplit(line, absl::ByAnyChar(" \t\r"), absl::SkipEmpty());
  const auto is_comment = [](const std::string& word) { return word.front() == '#'; };
  words.erase(std::ranges::find_if(words, is_comment), words.end());
  return words;
}

// Builds a plan from the lines after the first.
class PlanReader {
 public:
  explicit PlanReader(const Application* application) : application_(application) {}

  void ReadLine(const LineWords& words) {
    if (words[0] == "seed") {
      ExpectOnce(words[0]);
      ExpectWords(words, 2, "a seed is one number");
      plan_.seed = ReadNumber(words[1]);
    } else if (words[0] == "origin") {
      Arguments arguments(words, 1);
      plan_.origin = {.seed = ReadNumber(arguments.Take("seed")),
                      .is_beyond = ReadNumber(arguments.Take("beyond")) != 0};
      arguments.ExpectNoMore();
    } else if (words[0] == "application") {
      ExpectWords(words, 2, "an application is one name");
      plan_.settings.application = application_ != nullptr ? application_ : &CountersApplication();
      if (words[1] != plan_.settings.application->name) {
        throw BadLine{"the plan is for the application \"" + words[1] +
                      "\": run it with the simulator that was built with it"};
      }
    } else if (words[0] == "parameter") {
      ExpectWords(words, 2, "a parameter is one NAME=VALUE");
      const std::string wrong = application_ == nullptr
                                    ? "a parameter needs an application"
                                    : ReadParameter(*application_, words[1], &plan_.parameters);
      if (!wrong.empty()) {
        throw BadLine{wrong};
      }
    } else if (words[0] == "program") {
      ReadProgram(words);
    } else if (words[0] == "input") {
      plan_.recording.inputs.push_back(ReadInput(words, ReadFault));
    } else if (words[0] == "set") {
      if (words.size() > 1) {
        ExpectOnce(words[1]);
      }
      ExpectWords(words, 3, "a setting needs a name and a number");
      const auto field = RowNamed(SettingFields(), "setting", words[1]).field;
      plan_.settings.*field = ReadNumber<std::int64_t>(words[2]);
    } else if (words[0] == "clock") {
      Arguments arguments(words, 1);
      ClockError& clock = clocks_[ReadNumber(arguments.Take("node"))];
      clock.offset = ReadDuration(arguments.Take("offset"));
      clock.drift_ppm = ReadNumber<std::int64_t>(arguments.Take("drift_ppm"));
      arguments.ExpectNoMore();
    } else if (words[0] == "at") {
      plan_.faults.push_back(ReadFault(words));
    } else if (words[0] == "op") {
      plan_.operations.push_back(ReadOperation(words));
    } else {
      throw BadLine{"a line cannot begin with \"" + words[0] + "\""};
    }
  }

  // After all lines: gives every node a clock, sorts by time, and validates.
  Plan Finish() {
    if (application_ != nullptr && plan_.settings.application == nullptr) {
      throw BadLine{"the line \"application " + application_->name + "\" is missing"};
    }
    if (application_ != nullptr) {  // adds the defaults
      plan_.parameters.insert(application_->parameters.begin(), application_->parameters.end());
    }
    if (plan_.settings.nodes < 1 || plan_.settings.nodes > 63) {
      throw BadLine{absl::StrCat("there cannot be ", plan_.settings.nodes, " nodes")};
    }
    plan_.clocks.resize(static_cast<std::size_t>(plan_.settings.nodes));
    for (const auto& [node, clock] : clocks_) {
      if (node < 1 || node > plan_.clocks.size()) {
        throw BadLine{absl::StrCat("there is no node ", node, " whose clock could be wrong")};
      }
      plan_.clocks[node - 1] = clock;
    }
    const auto earlier = [](const auto& a, const auto& b) { return a.at < b.at; };
    std::stable_sort(plan_.faults.begin(), plan_.faults.end(), earlier);
    std::stable_sort(plan_.operations.begin(), plan_.operations.end(), earlier);
    std::stable_sort(plan_.recording.inputs.begin(), plan_.recording.inputs.end(), earlier);
    if (const std::string wrong = Validate(plan_); !wrong.empty()) {
      throw BadLine{wrong};
    }
    return std::move(plan_);
  }

 private:
  void ReadProgram(const LineWords& words) {
    ExpectOnce(words[0]);
    Arguments arguments(words, 1);
    plan_.recording.ports = ReadNumbers(arguments.TakeOr("ports", ""));
    plan_.recording.fails_on_hints = ReadNumber(arguments.TakeOr("fail_on_hints", "0")) != 0;
    arguments.ExpectNoMore();
    plan_.settings.serves_program = true;
    for (const SettingField& field : SettingFields()) {
      if (!given_.contains(field.name)) {
        plan_.settings.*field.field = ProgramSettings().*field.field;
      }
    }
  }

  static void ExpectWords(const LineWords& words, std::size_t count, const char* otherwise) {
    if (words.size() != count) {
      throw BadLine{otherwise};
    }
  }

  void ExpectOnce(const std::string& name) {
    if (!given_.insert(name).second) {
      throw BadLine{"\"" + name + "\" is given twice"};
    }
  }

  const Application* const application_;
  Plan plan_;
  std::map<std::uint64_t, ClockError> clocks_;  // by node ID
  std::set<std::string> given_;
};

std::string OutOfRangeError(const char* what, std::int64_t min, std::int64_t max, std::int64_t is) {
  return absl::StrCat(what, " is ", is, ", not between ", min, " and ", max);
}

// Whether a line of the plan creates the cluster with lockstepd's defaults, instead of the plan's settings.
bool IsDeployed(const Plan& plan, std::uint16_t cluster) {
  return std::ranges::any_of(plan.faults, [cluster](const Fault& fault) {
    return fault.kind == FaultKind::kDeploy ? fault.cluster == cluster
                                            : RowOf(fault.kind).is_drill && fault.to == cluster;
  });
}

std::int64_t MachinesOf(const Plan& plan, std::uint16_t cluster) {
  return cluster != 1 && IsDeployed(plan, cluster) ? kDeployedMachinesMax : plan.settings.nodes;
}

bool IsNode(const Plan& plan, std::uint64_t id, std::uint16_t cluster = 1) {
  return id >= 1 && std::cmp_less_equal(id, MachinesOf(plan, cluster));
}

std::string ValidateClusters(const Plan& plan, const Fault& fault) {
  const FaultRow& row = RowOf(fault.kind);
  if ((fault.cluster != 1 || fault.to != 0 || row.step != FaultRow::Step::kNone) &&
      (plan.settings.application != nullptr || plan.settings.upgrade != 0 ||
       plan.settings.saturated_rounds != 0 || HasCustomBounds(plan.settings))) {
    return "a plan with several clusters has no application, upgrade, saturated phase, or bounds "
           "of sessions and replies";
  }
  if (fault.kind == FaultKind::kReplaceCluster && fault.to < 3) {
    return "to= must name a restored cluster, from 3 on";
  }
  if (fault.to == 1 || fault.to == fault.cluster) {
    return "to= must name another cluster, from 2 on";
  }
  if (row.step == FaultRow::Step::kOfVolumes) {
    const bool is_of_other_kind = std::ranges::any_of(plan.faults, [&fault](const Fault& each) {
      return each.kind == FaultKind::kStartCluster
                 ? each.cluster == fault.cluster
                 : RowOf(each.kind).is_drill && each.to == fault.cluster;
    });
    return fault.cluster == 1 ? "it needs cluster=N, from 2 on"
           : is_of_other_kind ? "it needs a cluster that only deploy creates"
                              : "";
  }
  const bool is_deployed = fault.cluster != 1 && IsDeployed(plan, fault.cluster);
  if (row.step == FaultRow::Step::kOfStandby) {
    const bool needs_etcd =
        fault.kind == FaultKind::kEtcdAlarm || fault.kind == FaultKind::kStandbyReplay;
    const bool is_of_source =
        fault.kind == FaultKind::kEtcdAlarm || fault.kind == FaultKind::kReplaceCluster;
    const bool is_of_standby =
        fault.kind == FaultKind::kStartCluster || fault.kind == FaultKind::kStandbyReplay;
    const bool is_command = fault.kind >= FaultKind::kStandbyFollow;
    return fault.cluster > 2 || IsDeployed(plan, 2)
               ? "it is for a source and its standby: use start-cluster cluster=2, and 3 or more "
                 "for a restored or deployed cluster"
           : plan.settings.node_tasks == 0 ? "it needs the setting node_tasks"
           : needs_etcd && plan.settings.etcd_release == kNoEtcd
               ? "it needs the setting etcd_release"
           : fault.cluster == 2 && is_of_source ? "it is only for cluster 1"
           : fault.cluster == 1 &&
                   (is_of_standby || (is_command && plan.settings.etcd_release != kNoEtcd))
               ? "it needs cluster=2"
               : "";
  }
  return is_deployed && !SuitsDeployedCluster(row)
             ? "it is not available in a cluster that deploy, restore or recover creates"
             : "";
}

bool SuitsProgram(const Fault& fault) {
  return !fault.trigger.has_value() && fault.cluster == 1 &&
         (fault.kind >= FaultKind::kLoseResponse ||
          std::ranges::count(kServedClusterFaults, fault.kind) != 0);
}

std::string ValidateFault(const Plan& plan, const Fault& fault) {
  const FaultRow& row = RowOf(fault.kind);
  if (fault.at < SimTime{} || fault.lasts < Duration{}) {
    return "a time is negative";
  }
  if (!plan.settings.serves_program &&
      (fault.request.has_value() || fault.kind >= FaultKind::kLoseResponse)) {
    return "it needs an external program, and the line \"program\"";
  }
  if (plan.settings.serves_program && !SuitsProgram(fault)) {
    return "it is not available with an external program";
  }
  if (fault.request.has_value() && fault.request->nth == 0) {
    return "nth counts from 1";
  }
  if (fault.request.has_value() && fault.request->kind == RequestKind::kLease &&
      !fault.request->prefix.empty()) {
    return "requests for leases have no key, so none has the prefix";
  }
  if (fault.lasts == kForever && fault.kind < FaultKind::kLoseResponse && !MayLast(fault.kind)) {
    return "it cannot last forever";
  }
  if (fault.kind == FaultKind::kNewMember &&
      (plan.settings.nodes < 3 || plan.settings.repair == 0)) {
    return plan.settings.nodes < 3 ? "it needs at least three members"
                                   : "it needs the plan's setting repair";
  }
  if (std::string wrong = ValidateClusters(plan, fault); !wrong.empty()) {
    return wrong;
  }
  const bool is_called = fault.node == kCalledMember && fault.request.has_value();
  if (row.node && fault.node != kCurrentLeader && !is_called &&
      !IsNode(plan, fault.node, fault.cluster)) {
    return "there is no node " + std::to_string(fault.node);
  }
  if (row.peer && !IsNode(plan, fault.peer, fault.cluster)) {
    return "there is no node " + std::to_string(fault.peer);
  }
  if (row.group && (fault.group == 0 || fault.group >> MachinesOf(plan, fault.cluster) != 0)) {
    return "the group is empty or has nodes that do not exist";
  }
  if (row.client && fault.client >= static_cast<std::uint64_t>(plan.settings.clients)) {
    return "there is no client " + std::to_string(fault.client);
  }
  if (fault.kind == FaultKind::kRunStandalone && plan.settings.application != nullptr &&
      !plan.settings.application->setup_action.empty()) {
    return "it must precede the node's first start, but faults wait for the setup action";
  }
  if (row.is_drill && HasCustomBounds(plan.settings)) {
    return "it needs the default bounds of sessions and replies";
  }
  if (row.amount.name != nullptr &&
      (fault.amount < row.amount.min || fault.amount > row.amount.max)) {
    return OutOfRangeError(row.amount.name, row.amount.min, row.amount.max, fault.amount);
  }
  return "";
}

std::string ValidateSaturation(const Settings& settings) {
  constexpr std::int64_t kMemoryBytesMin = 8 << 20;
  if (settings.memory_bytes != 0 && settings.memory_bytes < kMemoryBytesMin) {
    return absl::StrCat("memory_bytes must be 0, or at least ", kMemoryBytesMin);
  }
  if (settings.memory_bytes == 0 && (settings.contests != 0 || settings.filling_key_bytes != 0)) {
    return "contests and filling_key_bytes need memory_bytes";
  }
  if (settings.memory_bytes == 0 && settings.crowds_port != 0) {
    return "crowds_port needs memory_bytes";
  }
  if (settings.disk_bytes == 0 && settings.fills_disk != 0) {
    return "fills_disk needs disk_bytes";
  }
  if (settings.fills_disk != 0 && settings.disk_bytes < 4 * settings.disk_reserve_bytes) {
    return "fills_disk needs disk_bytes of at least four times disk_reserve_bytes";
  }
  // Eight values must fit in a request.
  if (settings.memory_bytes != 0 && settings.saturated_value_bytes > settings.memory_bytes / 400) {
    return "saturated_value_bytes must be at most 1/400 of memory_bytes";
  }
  for (const SettingField& field : SettingFields()) {
    for (const auto load :
         {&Settings::writers, &Settings::listers, &Settings::visitors, &Settings::paused_watchers,
          &Settings::paused_listers, &Settings::paused_writers, &Settings::bulk_keys,
          &Settings::filling_key_bytes, &Settings::fills_disk, &Settings::absence_us,
          &Settings::repeats_faults, &Settings::contests, &Settings::crowds_port}) {
      if (field.field == load && settings.*load != 0 && settings.saturated_rounds == 0) {
        return absl::StrCat(field.name, " needs saturated_rounds");
      }
    }
  }
  return {};
}

std::string ValidateRecording(const Plan& plan) {
  const Settings& settings = plan.settings;
  const Recording& recording = plan.recording;
  if (!settings.serves_program) {
    return recording == Recording() ? "" : "inputs need the line \"program\"";
  }
  if (!plan.operations.empty() || settings.application != nullptr || settings.spares != 0 ||
      settings.bootstrap != kBootstrapAsEtcd) {
    return "a plan for a program has no operations, application or spares, and keeps its bootstrap";
  }
  if (!recording.ports.empty() && (recording.ports.size() != plan.clocks.size() ||
                                   std::ranges::max(recording.ports) > 65'535)) {
    return "each node needs one port, of at most 65535";
  }
  for (const ProgramInput& input : recording.inputs) {
    const std::string wrong = input.has_fault() ? ValidateFault(plan, input.fault)
                              : input.begins_call() && !IsNode(plan, input.node.value)
                                  ? "there is no such node"
                                  : "";
    if (!wrong.empty()) {
      return absl::StrCat("input at ", FormatTime(input.at), ": ", wrong);
    }
  }
  return "";
}

bool DefinesAction(const Application* application, const std::string& name) {
  return application != nullptr &&
         std::ranges::any_of(application->actions,
                             [&name](const ApplicationAction& each) { return each.name == name; });
}

std::string ValidateOperation(const Plan& plan, const PlannedOperation& operation) {
  const ActionRow& row = RowOf(operation.action);
  if (operation.at < SimTime{}) {
    return "a time is negative";
  }
  if (operation.client >= static_cast<std::uint64_t>(plan.settings.clients)) {
    return "there is no client " + std::to_string(operation.client);
  }
  if (operation.cluster != 1 && plan.settings.application != nullptr) {
    return "an application has only cluster 1";
  }
  const bool is_deployed = operation.cluster != 1 && IsDeployed(plan, operation.cluster);
  if ((is_deployed || HasFault(plan, FaultKind::kStartCluster)) &&
      !SuitsSeveralClusters(operation.action) &&
      (is_deployed || operation.action != ClientAction::kAuthAdmin)) {
    return is_deployed ? "it is not available in a cluster that deploy, restore or recover creates"
                       : "it is not available in a plan with a standby";
  }
  if (operation.action == ClientAction::kApplication &&
      !DefinesAction(plan.settings.application, operation.name)) {
    return "there is no action \"" + operation.name + "\"";
  }
  if ((operation.action == ClientAction::kAuthAdmin ||
       operation.action == ClientAction::kAuthUser ||
       operation.action == ClientAction::kAuthTenant) &&
      plan.settings.auth == 0) {
    return "needs the setting auth, without which clients have no credentials";
  }
  if (operation.keys.size() < row.keys_min || operation.keys.size() > row.keys_max) {
    return std::to_string(operation.keys.size()) + " keys";
  }
  if (row.writes && operation.consistency != Consistency::kLinearizable) {
    return "only reads have a consistency";
  }
  if ((operation.consistency == Consistency::kBoundedStaleness) !=
          (operation.max_age > Duration{}) ||
      operation.max_age < Duration{}) {
    return "a maximal age goes with bounded staleness, and that with one";
  }
  for (std::size_t i = 0; i < operation.keys.size(); ++i) {
    if (operation.keys[i] >= static_cast<std::uint64_t>(plan.settings.keys)) {
      return "there is no key " + std::to_string(operation.keys[i]);
    }
    for (std::size_t j = 0; j < i; ++j) {
      if (operation.keys[i] == operation.keys[j]) {
        return "key " + std::to_string(operation.keys[i]) + " is named twice";
      }
    }
  }
  return "";
}

}  // namespace

std::string WritePlan(const Plan& plan, bool with_inputs) {
  std::string text = absl::StrCat(kFirstLine, "\n");
  if (plan.origin.has_value()) {
    absl::StrAppend(&text, "origin seed=", plan.origin->seed,
                    plan.origin->is_beyond ? " beyond=1\n" : " beyond=0\n");
  }
  if (plan.settings.application != nullptr) {
    absl::StrAppend(&text, "application ", plan.settings.application->name, "\n");
  }
  for (const auto& [name, value] : plan.parameters) {
    absl::StrAppend(&text, "parameter ", name, "=", value, "\n");
  }
  if (plan.settings.serves_program) {
    absl::StrAppend(&text, "program ports=", absl::StrJoin(plan.recording.ports, ","),
                    plan.recording.fails_on_hints ? " fail_on_hints=1\n" : "\n");
  }
  absl::StrAppend(&text, "seed ", plan.seed, "\n");
  for (const SettingField& field : SettingFields()) {
    absl::StrAppend(&text, "set ", field.name, " ", plan.settings.*field.field, "\n");
  }
  for (std::size_t i = 0; i < plan.clocks.size(); ++i) {
    absl::StrAppend(&text, "clock node=", i + 1,
                    " offset=", FormatTime(SimTime{} + plan.clocks[i].offset),
                    " drift_ppm=", plan.clocks[i].drift_ppm, "\n");
  }
  for (const Fault& fault : plan.faults) {
    text += "at " + FormatTime(fault.at) + " " + Describe(fault) + "\n";
  }
  for (const PlannedOperation& operation : plan.operations) {
    text += "op " + FormatTime(operation.at) + " " + Describe(operation) + "\n";
  }
  if (!with_inputs) {
    return text;
  }
  for (const ProgramInput& input : plan.recording.inputs) {
    absl::StrAppend(&text, Describe(input), "\n");
  }
  return text;
}

std::string ReadParameter(const Application& application, const std::string& text,
                          PlanParameters* parameters) {
  const std::size_t equals = text.find('=');
  if (equals == std::string::npos ||
      !std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; })) {
    return "a parameter must be NAME=VALUE in printable ASCII without spaces, not \"" + text + "\"";
  }
  const std::string name = text.substr(0, equals);
  if (!application.parameters.contains(name)) {
    return "there is no parameter \"" + name + "\"; --help lists them";
  }
  return parameters->emplace(name, text.substr(equals + 1)).second
             ? ""
             : "\"" + name + "\" is given twice";
}

std::optional<Fault> ParseFault(const Plan& plan, const std::string& text, std::string* error) {
  try {
    Fault fault = ReadFault(WordsOfLine("at 0 " + text));
    *error = ValidateFault(plan, fault);
    return error->empty() ? std::optional(std::move(fault)) : std::nullopt;
  } catch (const BadLine& bad) {
    *error = bad.why;
    return std::nullopt;
  }
}

std::optional<Plan> ReadPlan(std::string_view text, std::string* error,
                             const Application* application) {
  text.remove_suffix(text.ends_with('\n') ? 1 : 0);
  const std::vector<std::string> lines = absl::StrSplit(std::string(text), '\n');
  std::string where;
  try {
    PlanReader reader(application);
    bool begun = false;
    for (std::size_t number = 1; number <= lines.size(); ++number) {
      const LineWords words = WordsOfLine(lines[number - 1]);
      where = absl::StrCat("line ", number, ": ");
      if (!begun && (!words.empty() || number == lines.size())) {
        if (words != WordsOfLine(kFirstLine)) {
          throw BadLine{absl::StrCat("a plan begins with \"", kFirstLine, "\"")};
        }
        begun = true;
      } else if (!words.empty()) {
        reader.ReadLine(words);
      }
    }
    where.clear();
    return reader.Finish();
  } catch (const BadLine& bad) {
    *error = where + bad.why;
    return std::nullopt;
  }
}

std::string Validate(const Plan& plan) {
  for (const SettingField& field : SettingFields()) {
    const std::int64_t value = plan.settings.*field.field;
    if (value < field.min || value > field.max) {
      return OutOfRangeError(field.name, field.min, field.max, value);
    }
  }
  if (std::string wrong = ValidateSaturation(plan.settings); !wrong.empty()) {
    return wrong;
  }
  if (plan.settings.reset_permille != 0 && plan.settings.reports_losses == 0) {
    return "reset_permille needs tells_losses";
  }
  if (!storage::IsPageSize(static_cast<std::uint64_t>(plan.settings.page_bytes))) {
    return "page_bytes is not a power of two";
  }
  if (plan.settings.sector_bytes != 512 && plan.settings.sector_bytes != 4096) {
    return "sector_bytes is neither 512 nor 4096";
  }
  const std::string config = raft::Validate(ReplicaConfigOf(plan.settings, NodeId{1}).raft);
  if (!config.empty()) {
    return config;
  }
  if (plan.settings.upgrade != 0 && (plan.settings.bootstrap != kBootstrapStatic ||
                                     plan.settings.member_api_etcd_permille != 0)) {
    return "the previous release is simulated only with given members and the native API";
  }
  if (plan.settings.upgrade != 0 && StateMachineOf(plan.settings) != nullptr) {
    return "the previous release is simulated only without a state machine";
  }
  if (plan.settings.spares >= plan.settings.nodes) {
    return "no member is left beside " + std::to_string(plan.settings.spares) + " spares";
  }
  if (plan.clocks.size() != static_cast<std::size_t>(plan.settings.nodes)) {
    return absl::StrCat(plan.clocks.size(), " clocks for ", plan.settings.nodes, " nodes");
  }
  for (const ClockError& clock : plan.clocks) {
    if (clock.offset < Duration{}) {
      return "a clock's offset is negative";
    }
    if (clock.drift_ppm < -900'000 || clock.drift_ppm > 1'000'000) {
      return OutOfRangeError("a clock's drift_ppm", -900'000, 1'000'000, clock.drift_ppm);
    }
  }
  for (const Fault& fault : plan.faults) {
    if (std::string wrong = ValidateFault(plan, fault); !wrong.empty()) {
      return absl::StrCat(RowOf(fault.kind).name, ": ", wrong);
    }
  }
  for (const PlannedOperation& operation : plan.operations) {
    if (std::string wrong = ValidateOperation(plan, operation); !wrong.empty()) {
      return absl::StrCat(RowOf(operation.action).name, ": ", wrong);
    }
  }
  return ValidateRecording(plan);
}

}  // namespace lockstep::sim
