#include "sim/plan/format/edit.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "sim/faults/faults.h"
#include "sim/trace/describe.h"

namespace lockstep::sim {
namespace {

template <class Item>
void Erase(std::vector<Item>& items, std::size_t first, std::size_t count) {
  first = std::min(first, items.size());
  const auto begin = items.begin() + static_cast<std::ptrdiff_t>(first);
  items.erase(begin, begin + static_cast<std::ptrdiff_t>(std::min(count, items.size() - first)));
}

template <class Item>
void CloseGap(std::vector<Item>& items, SimTime from, SimTime to, bool drop) {
  if (drop) {
    std::erase_if(items, [&](const Item& item) { return item.at >= from && item.at < to; });
  }
  for (Item& item : items) {
    if (item.at >= to) {
      item.at = item.at - (to - from);
    } else if (item.at > from) {
      item.at = from;
    }
  }
}

// Numbers 0, 1, ... for those in `used`, in order.
std::map<std::uint64_t, std::uint64_t> Ranks(const std::set<std::uint64_t>& used) {
  std::map<std::uint64_t, std::uint64_t> ranks;
  for (const std::uint64_t number : used) {
    ranks.emplace(number, ranks.size());
  }
  return ranks;
}

// A setting, or an error of a clock, that differs from its default.
struct Deviation {
  std::int64_t* value;
  std::int64_t default_value;
};

std::vector<Deviation> DeviationsOf(Plan& plan) {
  std::vector<Deviation> all;
  const Settings defaults;
  for (const SettingField& field : SettingFields()) {
    if (!IsShape(field)) {
      all.push_back({&(plan.settings.*field.field), defaults.*field.field});
    }
  }
  for (ClockError& clock : plan.clocks) {
    all.push_back({&clock.offset.ns, 0});
    all.push_back({&clock.drift_ppm, 0});
  }
  std::erase_if(all, [](const Deviation& each) { return *each.value == each.default_value; });
  return all;
}

}  // namespace

bool IsShape(const SettingField& field) {
  return field.field == &Settings::nodes || field.field == &Settings::clients ||
         field.field == &Settings::keys || field.field == &Settings::fault_phase_us;
}

PlanSize SizeOf(Plan plan) {
  return {.faults = plan.faults.size(),
          .operations = plan.operations.size(),
          .nodes = plan.settings.nodes,
          .clients = plan.settings.clients,
          .keys = plan.settings.keys,
          .settings = DeviationsOf(plan).size()};
}

std::string Describe(const PlanSize& size) {
  return absl::StrCat(Counted(size.faults, "fault"), ", ", Counted(size.operations, "operation"),
                      ", ", Counted(static_cast<std::uint64_t>(size.nodes), "node"), ", ",
                      Counted(static_cast<std::uint64_t>(size.clients), "client"), ", ",
                      Counted(static_cast<std::uint64_t>(size.keys), "key"), ", ",
                      Counted(size.settings, "setting"));
}

Plan WithoutFaults(Plan plan, std::size_t first, std::size_t count) {
  Erase(plan.faults, first, count);
  return plan;
}

Plan WithoutOperations(Plan plan, std::size_t first, std::size_t count) {
  Erase(plan.operations, first, count);
  return plan;
}

Plan EndedAt(Plan plan, SimTime end) {
  std::erase_if(plan.faults, [&](const Fault& fault) { return fault.at > end; });
  std::erase_if(plan.operations, [&](const PlannedOperation& op) { return op.at > end; });
  plan.settings.fault_phase_us = std::min(plan.settings.fault_phase_us, end.ns / 1000);
  return plan;
}

Plan WithoutTime(Plan plan, SimTime from, SimTime to, bool drop) {
  CloseGap(plan.faults, from, to, drop);
  CloseGap(plan.operations, from, to, drop);
  const SimTime end = SimTime{} + Microseconds(plan.settings.fault_phase_us);
  const SimTime new_end = end >= to ? end - (to - from) : std::min(end, from);
  plan.settings.fault_phase_us = new_end.ns / 1000;
  return plan;
}

Plan WithoutNodes(const Plan& plan, std::uint64_t nodes) {
  const auto count = static_cast<std::uint64_t>(plan.settings.nodes);
  const auto gone = [&](std::uint64_t id) {
    return id != kCurrentLeader && (nodes >> (id - 1) & 1) != 0;
  };
  std::set<std::uint64_t> kept;
  for (std::uint64_t id = 1; id <= count; ++id) {
    if (!gone(id)) {
      kept.insert(id);
    }
  }
  const std::map<std::uint64_t, std::uint64_t> ranks = Ranks(kept);
  const auto renumbered = [&](std::uint64_t id) {
    const auto found = ranks.find(id);
    return found == ranks.end() ? id : 1 + found->second;
  };

  Plan less = plan;
  less.settings.nodes = static_cast<std::int64_t>(kept.size());
  less.clocks.clear();
  for (const std::uint64_t id : kept) {
    less.clocks.push_back(plan.clocks[id - 1]);
  }
  less.faults.clear();
  for (Fault fault : plan.faults) {
    const FaultRow& row = RowOf(fault.kind);
    if ((row.node && gone(fault.node)) || (row.peer && gone(fault.peer))) {
      continue;
    }
    fault.node = row.node ? renumbered(fault.node) : fault.node;
    fault.peer = row.peer ? renumbered(fault.peer) : fault.peer;
    if (row.group) {
      std::uint64_t group = 0;
      for (const std::uint64_t id : kept) {
        group |= (fault.group >> (id - 1) & 1) << (renumbered(id) - 1);
      }
      if (group == 0 || group == (std::uint64_t{1} << kept.size()) - 1) {
        continue;
      }
      fault.group = group;
    }
    less.faults.push_back(fault);
  }
  return less;
}

Plan OnOneNode(Plan plan, const std::vector<Fault>& cuts) {
  plan.settings.nodes = 1;
  plan.clocks.resize(1);
  std::erase_if(plan.faults, [](const Fault& fault) { return !RowOf(fault.kind).client; });
  plan.faults.insert(plan.faults.end(), cuts.begin(), cuts.end());
  std::ranges::stable_sort(plan.faults, {}, &Fault::at);
  return WithDefaults(plan, 0, SizeOf(plan).settings);
}

Plan WithParameters(Plan plan, const PlanParameters& parameters) {
  for (const auto& [name, value] : parameters) {
    plan.parameters[name] = value;
  }
  return plan;
}

Plan WithClientMerged(Plan plan, std::uint64_t from, std::uint64_t to) {
  for (PlannedOperation& operation : plan.operations) {
    operation.client = operation.client == from ? to : operation.client;
  }
  for (Fault& fault : plan.faults) {
    fault.client = fault.client == from ? to : fault.client;
  }
  return plan;
}

Plan WithKeyMerged(Plan plan, std::uint64_t from, std::uint64_t to) {
  for (PlannedOperation& operation : plan.operations) {
    std::vector<std::uint64_t> keys;
    for (const std::uint64_t key : operation.keys) {
      const std::uint64_t renamed = key == from ? to : key;
      if (std::find(keys.begin(), keys.end(), renamed) == keys.end()) {
        keys.push_back(renamed);
      }
    }
    operation.keys = keys;
  }
  return plan;
}

Plan WithClientsPacked(Plan plan) {
  std::set<std::uint64_t> used;
  for (const PlannedOperation& operation : plan.operations) {
    used.insert(operation.client);
  }
  for (const Fault& fault : plan.faults) {
    if (RowOf(fault.kind).client) {
      used.insert(fault.client);
    }
  }
  const std::map<std::uint64_t, std::uint64_t> ranks = Ranks(used);
  for (PlannedOperation& operation : plan.operations) {
    operation.client = ranks.at(operation.client);
  }
  for (Fault& fault : plan.faults) {
    fault.client = RowOf(fault.kind).client ? ranks.at(fault.client) : 0;
  }
  plan.settings.clients = std::max<std::int64_t>(1, static_cast<std::int64_t>(used.size()));
  return plan;
}

Plan WithKeysPacked(Plan plan) {
  std::set<std::uint64_t> used;
  for (const PlannedOperation& operation : plan.operations) {
    used.insert(operation.keys.begin(), operation.keys.end());
  }
  const std::map<std::uint64_t, std::uint64_t> ranks = Ranks(used);
  for (PlannedOperation& operation : plan.operations) {
    for (std::uint64_t& key : operation.keys) {
      key = ranks.at(key);
    }
  }
  plan.settings.keys = std::max<std::int64_t>(1, static_cast<std::int64_t>(used.size()));
  return plan;
}

Plan WithDefaults(Plan plan, std::size_t first, std::size_t count) {
  const std::vector<Deviation> deviations = DeviationsOf(plan);
  for (std::size_t i = first; i < deviations.size() && i - first < count; ++i) {
    *deviations[i].value = deviations[i].default_value;
  }
  return plan;
}

}  // namespace lockstep::sim
