#include "server/tools/ctl/doctor/causes.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"
#include "server/node/inspect/activity.h"

namespace lockstep::server::ctl {
namespace {

std::string DescribeClient(const v1::Activity& row) {
  return absl::StrCat(FormatClient(row),
                      row.user().empty() ? "" : " (user " + Quoted(row.user()) + ")");
}

std::string DescribePrefix(const std::string& prefix) {
  return prefix.empty() ? "all keys" : Quoted(prefix);
}

std::string DescribeWriter(const std::vector<v1::ActivityResponse>& members,
                           const std::string& prefix) {
  const v1::Activity* writer = nullptr;
  for (const v1::ActivityResponse& member : members) {
    for (const v1::Activity& row : member.rows()) {
      if ((row.operation() == "put" || row.operation() == "txn") &&
          row.prefix().starts_with(prefix) &&
          (writer == nullptr || row.received_bytes() > writer->received_bytes())) {
        writer = &row;
      }
    }
  }
  return writer == nullptr ? ""
                           : absl::StrCat(", and ", DescribeClient(*writer), " is writing to it");
}

// Names the longest prefix or key that has most of the data, or else the largest prefix.
std::string DescribeSpace(const v1::UsageResponse& usage, bool by_keys,
                          const std::vector<v1::ActivityResponse>& members) {
  const auto size = [by_keys](const v1::Usage& row) {
    return by_keys ? row.keys() : row.live_bytes() + row.history_bytes();
  };
  const v1::Usage* cause = usage.prefixes().empty() ? nullptr : &usage.prefixes(0);
  for (const auto* const list : {&usage.prefixes(), &usage.most_rewritten_keys()}) {
    for (const v1::Usage& row : *list) {
      cause = 2 * size(row) > size(usage.total()) ? &row : cause;
    }
  }
  if (cause == nullptr || size(usage.total()) == 0) {
    return "";
  }
  return absl::StrCat("; ", Quoted(cause->name()), " has ",
                      100 * size(*cause) / size(usage.total()), " % of the ",
                      by_keys ? "keys" : "data", " (keys: ", cause->keys(),
                      ", live: ", FormatSize(cause->live_bytes()),
                      ", history: ", FormatSize(cause->history_bytes()), ")",
                      DescribeWriter(members, cause->name()));
}

// A paginated list, however large, returns each key once.
void CheckRepeatedLists(const v1::ActivityResponse& member, const QueryUsage& query,
                        Findings* found) {
  constexpr std::uint64_t kRepetitions = 10;
  constexpr std::uint64_t kBytesMin = 32 << 20;
  for (const v1::Activity& row : member.rows()) {
    if (row.operation() != "list" || row.requests() < kRepetitions ||
        row.sent_bytes() < kBytesMin) {
      continue;
    }
    v1::UsageRequest request;
    request.set_prefix(row.prefix());
    const std::optional<v1::UsageResponse> usage = query(request);
    constexpr std::uint64_t kEncodingBytes = 24;  // per key
    if (usage && row.sent_bytes() >= kRepetitions * (usage->total().live_bytes() +
                                                     kEncodingBytes * usage->total().keys())) {
      found->push_back({&findings::kRepeatedLists, member.node_id(),
                        absl::StrCat(DescribeClient(row), " lists ", DescribePrefix(row.prefix()),
                                     " repeatedly: node ", member.node_id(), " has sent it ",
                                     FormatSize(row.sent_bytes()), " in ", row.requests(),
                                     " responses within ", FormatDuration({member.window_ns()}),
                                     ", for ", FormatSize(usage->total().live_bytes()), " of data"),
                        "Make that client list once and then watch, or poll less often. On its "
                        "host, 'ss -tnp' finds the process by its port."});
    }
  }
}

// Time spent in replication is an election, or the problem of another member: other findings cover those.
void CheckSlowRequests(const v1::ActivityResponse& member, Findings* found) {
  v1::Activity total;
  for (const v1::Activity& row : member.rows()) {
    AddActivity(row, &total);
  }
  std::map<std::string, std::int64_t> phases;
  for (const v1::SlowRequest& request : member.slow_requests()) {
    for (const v1::SlowRequest::Phase& phase : request.phases()) {
      phases[phase.name()] += request.age_ns() <= member.window_ns() ? phase.duration_ns() : 0;
    }
  }
  const auto longest =
      std::ranges::max_element(phases, {}, [](const auto& each) { return each.second; });
  if (total.slow_requests() < std::max<std::uint64_t>(10, total.requests() / 20) ||
      phases.empty() || longest->first == "replication") {
    return;
  }
  if (longest->first == "sync" && std::ranges::any_of(*found, [&member](const Finding& each) {
        return each.node == member.node_id() &&
               (each.kind == &findings::kSlowDisk || each.kind == &findings::kDiskStalled);
      })) {
    return;
  }
  const v1::Activity& busiest =
      *std::ranges::max_element(member.rows(), {}, &v1::Activity::duration_ns);
  found->push_back(
      {&findings::kSlowRequests, member.node_id(),
       absl::StrCat(total.slow_requests(), " of the last ", total.requests(), " requests to node ",
                    member.node_id(), " were slow, mostly in the phase '", longest->first,
                    "'; most time went to the ", busiest.operation(), " requests of ",
                    DescribeClient(busiest),
                    busiest.prefix().empty() ? "" : " for " + Quoted(busiest.prefix())),
       "Run 'lockstepctl top', and look up the phase in usage-and-load.md."});
}

}  // namespace

std::string FormatClient(const v1::Activity& row) {
  return row.host().empty() ? "(other hosts)" : absl::StrCat(row.host(), ":", row.port());
}

ClusterActivity QueryActivity(net::Client& client, const Survey& survey, Duration timeout) {
  ClusterActivity activity;
  std::map<std::string, std::optional<net::Outcome<v1::ActivityResponse>>> outcomes;
  std::set<std::uint64_t> nodes;
  std::vector<std::unique_ptr<net::Task>> tasks;
  for (const EndpointStatus& each : survey.responses) {
    if (!each.status) {
      activity.errors.push_back(EndpointError(each));
    } else if (nodes.insert(each.status->node_id()).second) {
      tasks.push_back(client.environment().Spawn(
          "activity", [&client, &each, timeout, &outcome = outcomes[each.endpoint]] {
            outcome = client.Activity(each.endpoint, {.timeout = timeout});
          }));
    }
  }
  tasks.clear();
  for (const auto& [endpoint, outcome] : outcomes) {
    if (const std::optional<net::Error> error = outcome.value().error()) {
      activity.errors.emplace_back(*error).text.insert(0, endpoint + ": ");
    } else {
      activity.members.push_back(outcome.value().value());
    }
  }
  return activity;
}

void AddCauses(const std::vector<v1::ActivityResponse>& members, const QueryUsage& usage,
               Findings* found) {
  std::map<bool, std::string> space;  // by UsageRequest::by_keys
  for (Finding& finding : *found) {
    const FindingKind* const kind = finding.kind;
    const bool by_keys = kind == &findings::kMemoryFilling;
    if (!by_keys && kind != &findings::kDiskFilling && kind != &findings::kQuotaFilling &&
        kind != &findings::kNoSpace) {
      continue;
    }
    if (!space.contains(by_keys)) {
      v1::UsageRequest request;
      request.set_by_keys(by_keys);
      space[by_keys] =
          DescribeSpace(usage(request).value_or(v1::UsageResponse()), by_keys, members);
    }
    finding.message += space[by_keys];
    finding.next_step += " 'lockstepctl usage' shows what takes the space.";
  }
  for (const v1::ActivityResponse& member : members) {
    CheckRepeatedLists(member, usage, found);
    CheckSlowRequests(member, found);
  }
}

std::vector<net::Error> AddCauses(net::Client& client, Duration timeout, Diagnosis* diagnosis) {
  const Instant deadline = client.environment().Now() + timeout;
  const auto usage = [&](const v1::UsageRequest& request) -> std::optional<v1::UsageResponse> {
    const Duration left = deadline - client.environment().Now();
    if (left <= Duration()) {
      return std::nullopt;
    }
    const auto outcome = client.Usage(diagnosis->survey.ViewEndpoint(), request, {.timeout = left});
    return outcome.done() ? std::optional(outcome.value()) : std::nullopt;
  };
  const ClusterActivity activity = QueryActivity(client, diagnosis->survey, timeout / 2);
  AddCauses(activity.members, usage, &diagnosis->findings);
  return activity.errors;
}

}  // namespace lockstep::server::ctl
