#include "sim/faults/faults.h"

#include <algorithm>
#include <bit>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "core/assert.h"
#include "sim/plan/plan.h"
#include "sim/trace/describe.h"
#include "sim/trace/trace.h"

namespace lockstep::sim {
namespace {

std::vector<FaultRow> AllRows() {
  std::vector<FaultRow> rows;
  for (const auto subject : {ProcessFaults, NetworkFaults, ClockFaults, DiskFaults, ClientFaults,
                             OperatorFaults, DrillFaults, ProcedureSteps}) {
    const std::vector<FaultRow> more = subject();
    rows.insert(rows.end(), more.begin(), more.end());
  }
  std::ranges::sort(rows, {}, &FaultRow::kind);
  for (std::size_t i = 0; i < rows.size(); ++i) {
    CORE_ASSERT(static_cast<std::size_t>(rows[i].kind) == i + 1);  // each kind has one row
  }
  return rows;
}

std::string DescribeDuration(Duration lasts, bool omits_zeros) {
  std::string text = lasts == kForever ? "forever" : FormatTime(SimTime{} + lasts);
  if (omits_zeros) {
    text.erase(text.find_last_not_of('0') + 1);
    text.erase(text.find_last_not_of('.') + 1);
  }
  return text;
}

std::string FormatFault(const Fault& fault, bool is_for_user) {
  const FaultRow& row = RowOf(fault.kind);
  std::string text = row.name;
  if (fault.cluster != 1) {
    absl::StrAppend(&text, " cluster=", fault.cluster);
  }
  if (fault.to != 0) {
    absl::StrAppend(&text, " to=", fault.to);
  }
  if (row.node) {
    text += " node=" + (fault.node == kCurrentLeader  ? "leader"
                        : fault.node == kCalledMember ? "called"
                                                      : std::to_string(fault.node));
  }
  if (row.client) {
    text += " client=" + std::to_string(fault.client);
  }
  if (row.peer) {
    text += " peer=" + std::to_string(fault.peer);
  }
  if (row.group) {
    text += " group=" + absl::StrJoin(MembersOf(fault.group), ",");
  }
  if (row.lasts && !(row.may_omit_duration && fault.lasts == Duration())) {
    text += " for=" + DescribeDuration(fault.lasts, is_for_user || fault.request.has_value());
  }
  if (row.amount.name != nullptr && !(row.amount.is_optional && fault.amount == 0)) {
    text += std::string(" ") + row.amount.name + "=" + std::to_string(fault.amount);
  }
  if (fault.trigger.has_value()) {
    text += (fault.targets_trigger_node ? " where=" : " when=") + NameInPlans(*fault.trigger);
  }
  if (const std::optional<RequestTrigger>& request = fault.request) {
    absl::StrAppend(&text, " ", DescribeRequests(*request), " nth=", request->nth,
                    request->prefix.empty() ? "" : " prefix=", EscapedWord(request->prefix),
                    request->after ? std::string(" after=") + RowOf(*request->after).name : "");
  }
  return text;
}

}  // namespace

const std::vector<FaultRow>& FaultRows() {
  static const std::vector<FaultRow> rows = AllRows();
  return rows;
}

const FaultRow& RowOf(FaultKind kind) {
  const std::vector<FaultRow>& rows =
      kind < FaultKind::kLoseResponse ? FaultRows() : ProgramFaultRows();
  return rows[static_cast<std::size_t>(kind) - static_cast<std::size_t>(rows.front().kind)];
}

std::string EscapedWord(const std::string& bytes) {
  return absl::StrReplaceAll(absl::CEscape(bytes), {{" ", "\\040"}});
}

std::int64_t DrawDelay(Random& random, const Settings& settings) {
  const std::int64_t timeout = settings.election_timeout_us;
  return Pick(random, {timeout / 10, timeout / 2, 2 * timeout});
}

std::string DescribeRequests(const RequestTrigger& trigger) {
  return absl::StrCat("on=",
                      trigger.method.empty()
                          ? kRequestKindNames.at(static_cast<std::size_t>(trigger.kind))
                          : trigger.method,
                      trigger.key.empty() ? "" : " key=", EscapedWord(trigger.key));
}

std::string Describe(const Fault& fault) { return FormatFault(fault, /*is_for_user=*/false); }
std::string DescribeForUser(const Fault& fault) { return FormatFault(fault, /*is_for_user=*/true); }

bool SuitsDeployedCluster(const FaultRow& row) {
  return !row.corrupts_files && !row.is_beyond_model && !row.only_in_scenarios && !row.is_drill;
}

bool MayLoseFiles(const Plan& plan) {
  return std::ranges::any_of(plan.faults, [](const Fault& fault) {
    return RowOf(fault.kind).corrupts_files || RowOf(fault.kind).is_beyond_model;
  });
}

bool MayLast(FaultKind kind) {
  using enum FaultKind;
  return kind == kCrash || kind == kPause || kind == kIsolate || kind == kOneWay ||
         kind == kCutLink || kind == kDiskStall || kind == kSlowDisk;
}

void LastingFaults::Add(const Fault& fault, NodeId node, std::size_t node_count) {
  const auto fail = [this](NodeId id) {
    for (std::set<NodeId>* const nodes : {&unhealthy, &outside, &failed}) {
      nodes->insert(id);
    }
  };
  if (fault.kind == FaultKind::kSlowDisk) {
    slowest_disk = std::max(slowest_disk, Microseconds(fault.amount));
  } else if (fault.kind == FaultKind::kCutLink) {
    unhealthy.insert({node, NodeId{fault.peer}});
    outside.insert(node);
  } else if (fault.kind == FaultKind::kOneWay) {
    const bool is_smaller = 2 * static_cast<std::size_t>(std::popcount(fault.group)) < node_count;
    for (std::uint64_t id = 1; id <= node_count; ++id) {
      if (((fault.group >> (id - 1) & 1) != 0) == is_smaller) {
        fail({id});
      }
    }
  } else {
    fail(node);
  }
}

}  // namespace lockstep::sim
