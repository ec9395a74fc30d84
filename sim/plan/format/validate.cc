#include "sim/plan/format/validate.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "sim/application.h"
#include "sim/faults/faults.h"
#include "sim/workload/actions.h"
#include "storage/sqlite/page_size.h"

namespace lockstep::sim {
namespace {

std::string OutOfRangeError(const char* what, std::int64_t min, std::int64_t max, std::int64_t is) {
  return absl::StrCat(what, " is ", is, ", not between ", min, " and ", max);
}

bool IsNode(const Plan& plan, std::uint64_t id) {
  return id >= 1 && id <= static_cast<std::uint64_t>(plan.settings.nodes);
}

std::string ValidateFault(const Plan& plan, const Fault& fault) {
  const FaultRow& row = RowOf(fault.kind);
  if (fault.at < SimTime{} || fault.lasts < Duration{}) {
    return "a time is negative";
  }
  if (fault.lasts == kForever && !MayLast(fault.kind)) {
    return "it cannot last forever";
  }
  if (row.node && fault.node != kCurrentLeader && !IsNode(plan, fault.node)) {
    return "there is no node " + std::to_string(fault.node);
  }
  if (row.peer && !IsNode(plan, fault.peer)) {
    return "there is no node " + std::to_string(fault.peer);
  }
  if (row.group && (fault.group == 0 || fault.group >> plan.settings.nodes != 0)) {
    return "the group is empty or has nodes that do not exist";
  }
  if (row.client && fault.client >= static_cast<std::uint64_t>(plan.settings.clients)) {
    return "there is no client " + std::to_string(fault.client);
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

bool DefinesAction(const Application* application, const std::string& name) {
  return application != nullptr &&
         std::any_of(application->actions.begin(), application->actions.end(),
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
  if (operation.action == ClientAction::kApplication &&
      !DefinesAction(plan.settings.application, operation.name)) {
    return "there is no action \"" + operation.name + "\"";
  }
  if ((operation.action == ClientAction::kAuthAdmin ||
       operation.action == ClientAction::kAuthUser) &&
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

std::string Validate(const Plan& plan) {
  for (const SettingField& field : SettingFields()) {
    const std::int64_t value = plan.settings.*field.field;
    if (value < field.min || value > field.max) {
      return OutOfRangeError(field.name, field.min, field.max, value);
    }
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
    return "earlier releases are simulated only with given members and the native API";
  }
  if (plan.settings.upgrade != 0 && StateMachineOf(plan.settings) != nullptr) {
    return "earlier releases cannot run a state machine";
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
  return "";
}

}  // namespace lockstep::sim
