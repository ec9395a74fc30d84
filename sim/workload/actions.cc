#include "sim/workload/actions.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "core/assert.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {
namespace {

std::vector<ActionRow> CollectActionRows() {
  std::vector<ActionRow> rows;
  for (const auto workload : {KeyActions, StoreActions, ApiActions}) {
    const std::vector<ActionRow> more = workload();
    rows.insert(rows.end(), more.begin(), more.end());
  }
  std::ranges::sort(rows, {}, &ActionRow::action);
  for (std::size_t i = 0; i < rows.size(); ++i) {
    CORE_ASSERT(static_cast<std::size_t>(rows[i].action) == i + 1);  // each action has one row
  }
  return rows;
}

}  // namespace

const std::vector<ActionRow>& ActionRows() {
  static const std::vector<ActionRow> rows = CollectActionRows();
  return rows;
}

const ActionRow& RowOf(ClientAction action) {
  return ActionRows()[static_cast<std::size_t>(action) - 1];
}

std::string UniqueValues::At(std::size_t position) const {
  std::string value = std::to_string(operation) + "." + std::to_string(position);
  if (value.size() < bytes) {
    value.append(bytes - value.size(), 'x');
  }
  return value;
}

std::string Describe(const PlannedOperation& operation) {
  if (operation.action == ClientAction::kApplication) {
    return "client=" + std::to_string(operation.client) + " application action=" + operation.name +
           " variant=" + std::to_string(operation.variant);
  }
  std::string text = "client=" + std::to_string(operation.client) + " " +
                     RowOf(operation.action).name + " keys=" + absl::StrJoin(operation.keys, ",");
  if (operation.cluster != 1) {
    text += " cluster=" + std::to_string(operation.cluster);
  }
  if (operation.consistency != Consistency::kLinearizable) {
    text += std::string(" consistency=") + Name(operation.consistency);
  }
  if (operation.max_age != Duration{}) {
    text += " max_age=" + FormatTime(SimTime{} + operation.max_age);
  }
  return text;
}

}  // namespace lockstep::sim
