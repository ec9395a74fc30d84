#include "sim/program/profile.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <span>
#include <stdexcept>
#include <utility>

#include "absl/strings/escaping.h"
#include "sim/program/key_pattern.h"

namespace lockstep::sim {
namespace {

// Keys with random names would otherwise make each request a site.
constexpr std::size_t kNamesPerMethodMax = 12;
constexpr std::size_t kDirectoriesPerMethodMax =
    64;  // Kubernetes has one for each type of resource
constexpr std::uint64_t kAssumedLeasesMax = 3;
constexpr std::int64_t kTtlSecondsMax = 1'000'000;

// Keeps the directories of a pattern up to `depth`, and replaces the rest with a *. Nullopt keeps everything.
std::string Truncated(const std::string& pattern, std::optional<std::size_t> depth) {
  std::size_t length = 0;
  for (std::size_t i = 0; i < depth && pattern.find('/', length + 1) != std::string::npos; ++i) {
    length = pattern.find('/', length + 1) + 1;
  }
  return depth.has_value() ? pattern.substr(0, length) + '*' : pattern;
}

// Returns the greatest depth at which the patterns are few enough.
std::optional<std::size_t> DepthFor(const std::set<std::string>& patterns) {
  for (std::size_t depth = 8; patterns.size() > kNamesPerMethodMax; --depth) {
    std::set<std::string> truncated;
    for (const std::string& pattern : patterns) {
      truncated.insert(Truncated(pattern, depth));
    }
    if (truncated.size() <= kDirectoriesPerMethodMax) {
      return depth;
    }
  }
  return std::nullopt;
}

std::vector<CallSite> FindSites(const std::vector<std::vector<SeenRequest>>& runs,
                                const std::string& prefix) {
  std::vector<std::pair<const RequestInfo*, std::string>> requests;
  std::map<std::string, std::set<std::string>> patterns;  // by method
  for (const std::vector<SeenRequest>& run : runs) {
    for (const SeenRequest& request : run) {
      if (request.info.Matches({.kind = RequestKind::kAny, .prefix = prefix}) &&
          IsMethodName(request.info.method)) {
        requests.emplace_back(&request.info, PatternOfKey(request.info.key));
        patterns[request.info.method].insert(requests.back().second);
      }
    }
  }
  std::map<std::string, std::optional<std::size_t>> depths;
  for (const auto& [method, all] : patterns) {
    depths[method] = DepthFor(all);
  }
  std::vector<CallSite> sites;
  for (const auto& [info, pattern] : requests) {
    const RequestTrigger trigger{.kind = RequestKind::kAny,
                                 .prefix = prefix,
                                 .method = info->method,
                                 .key = Truncated(pattern, depths.at(info->method))};
    const auto found = std::ranges::find(sites, trigger, &CallSite::trigger);
    if (found == sites.end()) {
      sites.push_back({.trigger = trigger, .kind = info->kind});
    } else if (found->kind == RequestKind::kAny || info->kind == RequestKind::kWrite) {
      found->kind = info->kind;
    }
  }
  return sites;
}

void Include(std::uint64_t nth, CallSite::Span* span) {
  *span = {span->first == 0 ? nth : std::min(span->first, nth), std::max(span->last, nth)};
}

// Counts as the trigger of a fault will, since patterns may overlap.
void CountRequests(const std::vector<SeenRequest>& run, CallSite* site) {
  std::uint64_t nth = 0;
  for (const SeenRequest& request : run) {
    if (!request.info.Matches(site->trigger)) {
      continue;
    }
    ++nth;
    site->timeout = std::max(site->timeout, request.timeout);
    site->names_lease |= request.info.lease != 0;
    for (std::size_t i = 0; i < kPreconditionCount; ++i) {
      if (request.held.at(i)) {
        Include(nth, &site->spans.at(i));
      }
    }
    const std::size_t ranks = std::min(request.leases, kLeaseRanksMax);
    site->lease_spans.resize(std::max(site->lease_spans.size(), ranks));
    for (std::size_t i = 0; i < ranks; ++i) {
      Include(nth, &site->lease_spans[i]);
    }
  }
}

nlohmann::json SpansToJson(std::span<const CallSite::Span> spans) {
  nlohmann::json json = nlohmann::json::array();
  for (const CallSite::Span& span : spans) {
    json.push_back({span.first, span.last});
  }
  return json;
}

CallSite::Span SpanFromJson(const nlohmann::json& span) {
  return {span.at(0), std::max(span.at(0).get<std::uint64_t>(), span.at(1).get<std::uint64_t>())};
}

std::string UnescapedText(const nlohmann::json& text) {
  std::string bytes;
  if (!absl::CUnescape(text.get<std::string>(), &bytes)) {
    throw std::runtime_error("invalid escape in " + text.dump());
  }
  return bytes;
}

}  // namespace

ProgramProfile ProfileOf(const std::vector<std::vector<SeenRequest>>& runs,
                         const std::string& prefix) {
  ProgramProfile profile{.sites = FindSites(runs, prefix)};
  for (const std::vector<SeenRequest>& run : runs) {
    for (CallSite& site : profile.sites) {
      CountRequests(run, &site);
    }
    for (const SeenRequest& request : run) {
      const Duration ttl =
          Seconds(std::clamp<std::int64_t>(request.info.ttl_seconds, 0, kTtlSecondsMax));
      profile.longest_wait = std::max({profile.longest_wait, ttl, request.timeout});
      if (ttl != Duration() && (profile.shortest_ttl == Duration() || ttl < profile.shortest_ttl)) {
        profile.shortest_ttl = ttl;
      }
    }
  }
  return profile;
}

ProgramProfile AssumedProfile(std::uint64_t requests, const std::string& prefix) {
  ProgramProfile profile{.longest_wait = Seconds(10)};
  // Watches and keep-alives are rarer than reads and writes.
  const std::uint64_t rare = std::max<std::uint64_t>(requests / 3, 1);
  const std::uint64_t leases = std::min(rare, kAssumedLeasesMax);
  const auto add = [&](RequestKind kind, std::uint64_t count, const std::string& method = "") {
    CallSite& site = profile.sites.emplace_back();
    site.trigger = {
        .kind = method.empty() ? kind : RequestKind::kAny, .prefix = prefix, .method = method};
    site.kind = kind;
    site.spans.fill({1, count});
    for (std::uint64_t rank = 1; rank <= std::min(count, leases); ++rank) {
      site.lease_spans.push_back({rank, count});
    }
  };
  add(RequestKind::kWrite, requests);
  add(RequestKind::kRead, requests);
  add(RequestKind::kWatch, rare);
  if (prefix.empty()) {
    add(RequestKind::kLease, rare, "Lease.LeaseKeepAlive");
  }
  return profile;
}

std::string WriteProfile(const ProgramProfile& profile) {
  nlohmann::json sites = nlohmann::json::array();
  for (const CallSite& site : profile.sites) {
    sites.push_back({{"method", site.trigger.method},
                     {"key", absl::CEscape(site.trigger.key)},
                     {"prefix", absl::CEscape(site.trigger.prefix)},
                     {"kind", site.kind},
                     {"timeout_ns", site.timeout.ns},
                     {"names_lease", site.names_lease},
                     {"spans", SpansToJson(site.spans)},
                     {"lease_spans", SpansToJson(site.lease_spans)}});
  }
  return nlohmann::json{{"sites", sites},
                        {"shortest_ttl_ns", profile.shortest_ttl.ns},
                        {"longest_wait_ns", profile.longest_wait.ns}}
      .dump();
}

ProgramProfile ReadProfile(const std::string& text) {
  try {
    const nlohmann::json json = nlohmann::json::parse(text);
    ProgramProfile profile;
    json.at("shortest_ttl_ns").get_to(profile.shortest_ttl.ns);
    json.at("longest_wait_ns").get_to(profile.longest_wait.ns);
    for (const nlohmann::json& each : json.at("sites")) {
      CallSite& site = profile.sites.emplace_back();
      site.trigger = {.kind = RequestKind::kAny,
                      .prefix = UnescapedText(each.at("prefix")),
                      .method = each.at("method"),
                      .key = UnescapedText(each.at("key"))};
      each.at("kind").get_to(site.kind);
      site.timeout.ns = each.value("timeout_ns", std::int64_t{0});
      site.names_lease = each.value("names_lease", false);
      for (std::size_t i = 0; i < kPreconditionCount; ++i) {
        site.spans.at(i) = SpanFromJson(each.at("spans").at(i));
      }
      for (const nlohmann::json& span : each.at("lease_spans")) {
        site.lease_spans.push_back(SpanFromJson(span));
      }
    }
    return profile;
  } catch (const nlohmann::json::exception& exception) {
    throw std::runtime_error(exception.what());
  }
}

}  // namespace lockstep::sim
