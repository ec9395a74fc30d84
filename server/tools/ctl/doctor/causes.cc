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

// Names the longest prefix or key that has most of what is short, or else the largest prefix.
std::string DescribeSpace(const v1::UsageResponse& usage, SpaceCause what,
                          const std::vector<v1::ActivityResponse>& members) {
  const auto size = [what](const v1::Usage& row) {
    return what == SpaceCause::kKeys        ? row.keys()
           : what == SpaceCause::kVersions  ? row.history_versions()
           : what == SpaceCause::kLiveBytes ? row.live_bytes()
                                            : row.live_bytes() + row.history_bytes();
  };
  const auto largest = std::ranges::max_element(usage.prefixes(), {}, size);
  const v1::Usage* cause = largest == usage.prefixes().end() ? nullptr : &*largest;
  for (const auto* const list : {&usage.prefixes(), &usage.most_rewritten_keys()}) {
    for (const v1::Usage& row : *list) {
      cause = 2 * size(row) > size(usage.total()) ? &row : cause;
    }
  }
  // A smaller share explains nothing.
  if (cause == nullptr || size(*cause) <= size(usage.total()) / 10) {
    return "";
  }
  return absl::StrCat("; ", Quoted(cause->name()), " has ",
                      100 * size(*cause) / size(usage.total()), " % of the ",
                      what == SpaceCause::kKeys       ? "keys"
                      : what == SpaceCause::kVersions ? "history"
                                                      : "data",
                      " (keys: ", cause->keys(), ", live: ", FormatSize(cause->live_bytes()),
                      ", history: ", FormatSize(cause->history_bytes()), ")",
                      DescribeWriter(members, cause->name()));
}

std::string DescribeLeaseHolder(const std::vector<v1::ActivityResponse>& members,
                                std::uint64_t leases) {
  const std::vector<v1::LeaseHolder> holders = SumLeaseHolders(members);
  // A member forgets its clients when it restarts.
  if (holders.empty() || holders.front().leases() <= leases / 10) {
    return "";
  }
  return absl::StrCat(", and ", DescribeClient(holders.front().client()), " holds about ",
                      std::min(leases, holders.front().leases()), " of them");
}

// Returns the host and user that has the largest sum of `counter` at this node, with all its sums.
std::optional<v1::Activity> TopClient(const std::vector<v1::ActivityResponse>& members,
                                      std::uint64_t node,
                                      std::uint64_t (v1::Activity::*counter)() const) {
  const auto member = std::ranges::find(members, node, &v1::ActivityResponse::node_id);
  if (member == members.end()) {
    return std::nullopt;
  }
  std::map<std::pair<std::string, std::string>, v1::Activity> clients;
  const v1::Activity* top = nullptr;
  for (const v1::Activity& row : member->rows()) {
    const auto [sum, is_new] = clients.try_emplace({row.host(), row.user()}, row);
    if (!is_new) {
      AddActivity(row, &sum->second);
    }
    if ((sum->second.*counter)() > (top == nullptr ? 0 : (top->*counter)())) {
      top = &sum->second;
    }
  }
  return top == nullptr ? std::nullopt : std::optional(*top);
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

// Whether another finding says why requests to `node` are slow in that phase.
bool IsExplained(const std::string& phase, std::uint64_t node, const Findings& found) {
  return std::ranges::any_of(found, [&](const Finding& each) {
    const bool is_of_disk =
        each.kind == &findings::kSlowDisk || each.kind == &findings::kDiskStalled;
    if (phase == "replication") {
      return is_of_disk || each.kind == &findings::kMemberStarved ||
             each.kind == &findings::kQuorumLost || each.kind == &findings::kMemberLagging ||
             each.kind == &findings::kMemberUnreachable ||
             each.kind == &findings::kMemberPartitioned;
    }
    return each.node == node &&
           (each.kind == &findings::kMemberStarved || (phase == "sync" && is_of_disk));
  });
}

// "; the last round trip from the leader, node 1, took 400 ms to node 2, 1 ms to node 3"
std::string DescribeReplication(const v1::StatusResponse& leader) {
  std::string times;
  for (const v1::PeerStatus& peer : leader.peers()) {
    if (peer.has_replication_time_ns()) {
      absl::StrAppend(&times, times.empty() ? "" : ", ",
                      FormatDuration({peer.replication_time_ns()}), " to node ", peer.node_id());
    }
  }
  return times.empty() ? ""
                       : absl::StrCat("; the last round trip from the leader, node ",
                                      leader.node_id(), ", took ", times);
}

// "; they waited for 'work'", if the requests with that reason took half of the time.
std::string DescribeWaits(const v1::ActivityResponse& member) {
  std::map<std::string, std::int64_t> waits;
  std::int64_t total = 0;
  for (const v1::SlowRequest& request : member.slow_requests()) {
    if (request.age_ns() <= member.window_ns()) {
      waits[request.waited_for()] += request.request().duration_ns();
      total += request.request().duration_ns();
    }
  }
  const auto longest =
      std::ranges::max_element(waits, {}, [](const auto& each) { return each.second; });
  return waits.empty() || longest->first.empty() || longest->second < total / 2
             ? ""
             : absl::StrCat("; they waited for '", Quoted(longest->first), "'");
}

void CheckSlowRequests(const v1::ActivityResponse& member, const v1::StatusResponse& view,
                       Findings* found) {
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
      phases.empty() || IsExplained(longest->first, member.node_id(), *found)) {
    return;
  }
  const std::string message =
      absl::StrCat(total.slow_requests(), " of the last ", total.requests(), " requests to node ",
                   member.node_id(), " were slow, mostly in the phase '", longest->first, "'",
                   DescribeWaits(member));
  if (longest->first == "replication") {
    found->push_back({&findings::kSlowRequests, member.node_id(),
                      message + DescribeReplication(view),
                      "If the round trips are slow, check the network to those members, and their "
                      "disks. Otherwise look for elections (leader-changed) in the log."});
    return;
  }
  const v1::Activity& busiest =
      *std::ranges::max_element(member.rows(), {}, &v1::Activity::duration_ns);
  found->push_back(
      {&findings::kSlowRequests, member.node_id(),
       absl::StrCat(message, "; most time went to the ", busiest.operation(), " requests of ",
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

std::vector<v1::LeaseHolder> SumLeaseHolders(const std::vector<v1::ActivityResponse>& members) {
  std::map<std::pair<std::string, std::string>, v1::LeaseHolder> sums;
  for (const v1::ActivityResponse& member : members) {
    for (const v1::LeaseHolder& holder : member.lease_holders()) {
      v1::LeaseHolder& sum = sums[{holder.client().host(), holder.client().user()}];
      *sum.mutable_client() = holder.client();
      sum.set_leases(sum.leases() + holder.leases());
    }
  }
  std::vector<v1::LeaseHolder> holders;
  holders.reserve(sums.size());
  for (auto& [client, sum] : sums) {
    holders.push_back(std::move(sum));
  }
  std::stable_sort(holders.begin(), holders.end(),
                   [](const auto& a, const auto& b) { return a.leases() > b.leases(); });
  return holders;
}

void AddCauses(const std::vector<v1::ActivityResponse>& members, const QueryUsage& usage,
               Diagnosis* diagnosis) {
  const v1::StatusResponse* const view = diagnosis->survey.View();
  if (view == nullptr) {
    return;
  }
  std::map<SpaceCause, std::string> prefixes;
  for (Finding& finding : diagnosis->findings) {
    const SpaceCause cause = finding.space_cause;
    if (finding.kind == &findings::kFailedLogins) {
      if (const auto top = TopClient(members, finding.node, &v1::Activity::failed_logins)) {
        absl::StrAppend(&finding.message, "; ", top->failed_logins(), " came from ",
                        DescribeClient(*top));
      }
    } else if (cause == SpaceCause::kWatches) {
      if (const auto top = TopClient(members, finding.node, &v1::Activity::watches)) {
        absl::StrAppend(&finding.message, "; ", DescribeClient(*top), " has ", top->watches(),
                        " watches");
      }
    } else if (cause == SpaceCause::kLeases) {
      finding.message += DescribeLeaseHolder(members, view->leases());
    } else if (cause != SpaceCause::kNone) {
      if (!prefixes.contains(cause)) {
        v1::UsageRequest request;
        request.set_by_keys(cause == SpaceCause::kKeys);
        prefixes[cause] =
            DescribeSpace(usage(request).value_or(v1::UsageResponse()), cause, members);
      }
      finding.message += prefixes[cause];
    }
    finding.next_step +=
        cause == SpaceCause::kNone ? "" : " 'lockstepctl usage' shows what takes the space.";
  }
  for (const v1::ActivityResponse& member : members) {
    CheckRepeatedLists(member, usage, &diagnosis->findings);
    CheckSlowRequests(member, *view, &diagnosis->findings);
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
  AddCauses(activity.members, usage, diagnosis);
  return activity.errors;
}

}  // namespace lockstep::server::ctl
