#include "server/tools/bench/report.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace lockstep::server::bench {
namespace {

double ToMilliseconds(double nanoseconds) { return nanoseconds * 1e-6; }
double ToMilliseconds(std::uint64_t nanoseconds) {
  return ToMilliseconds(static_cast<double>(nanoseconds));
}

std::string TextRow(const std::string& name, const std::string& concurrency, double rate,
                    const Histogram& latency, const char* mark) {
  return absl::StrFormat(
      "%-22s %7s %10s %8.2f %8.2f %8.2f %8.2f %8.2f %8.2f%s\n", name, concurrency,
      WithCommas(static_cast<std::uint64_t>(std::llround(rate))), ToMilliseconds(latency.Mean()),
      ToMilliseconds(latency.Quantile(0.5)), ToMilliseconds(latency.Quantile(0.9)),
      ToMilliseconds(latency.Quantile(0.99)), ToMilliseconds(latency.Quantile(0.999)),
      ToMilliseconds(latency.max()), mark);
}

Json LatencyJson(const Histogram& latency) {
  const auto microseconds = [](double ns) { return std::round(ns / 100) / 10; };
  const auto quantile = [&](double fraction) {
    return microseconds(static_cast<double>(latency.Quantile(fraction)));
  };
  return {{"mean_us", microseconds(latency.Mean())},
          {"p50_us", quantile(0.5)},
          {"p90_us", quantile(0.9)},
          {"p99_us", quantile(0.99)},
          {"p999_us", quantile(0.999)},
          {"max_us", microseconds(static_cast<double>(latency.max()))}};
}

// Formats the cost per operation for the client and each server, in the order of --pids.
std::string CostLine(const LoadResult& result) {
  std::string cpu;
  std::string written;
  std::string memory;
  for (const Usage::Process& server : result.usage.servers) {
    const char* const comma = cpu.empty() ? "" : ", ";
    absl::StrAppendFormat(&cpu, "%s%s %.1f", comma, server.name,
                          1e6 * result.PerOperation(server.cpu_seconds));
    const double bytes = result.PerOperation(static_cast<double>(server.written_bytes.value_or(0)));
    absl::StrAppend(&written, comma,
                    server.written_bytes ? WithCommas(static_cast<std::uint64_t>(bytes)) : "?");
    absl::StrAppend(&memory, comma, WithCommas(server.resident_bytes >> 20));
  }
  return absl::StrFormat(
      "  each: processor us: client %.1f, servers %.1f (%s); bytes written: %s; memory, MiB: %s\n",
      1e6 * result.PerOperation(result.usage.client_cpu_seconds),
      1e6 * result.PerOperation(result.usage.servers_cpu_seconds()), cpu, written, memory);
}

// Returns a line for each server.
std::string ThreadLines(const LoadResult& result) {
  std::string text;
  for (const Usage::Process& server : result.usage.servers) {
    ThreadCosts costs;
    costs.Add(server, result.operations);
    if (const std::string kinds = costs.ToString(); !kinds.empty()) {
      absl::StrAppend(&text, "  threads of ", NameOf(server.role),
                      server.role == MemberRole::kUnknown ? "" : " ", server.name, ", us: ", kinds,
                      "\n");
    }
  }
  return text;
}

Json ServerJson(const Usage::Process& server, const LoadResult& result) {
  Json json = {{"name", server.name},
               {"cpu_ms_per_op", 1e3 * result.PerOperation(server.cpu_seconds)},
               {"resident_bytes", server.resident_bytes}};
  if (server.written_bytes) {
    json["written_bytes_per_op"] = result.PerOperation(static_cast<double>(*server.written_bytes));
  }
  if (server.role != MemberRole::kUnknown) {
    json["role"] = NameOf(server.role);
  }
  ThreadCosts costs;
  costs.Add(server, result.operations);
  json["threads"] = ToJson(costs);
  return json;
}

}  // namespace

bool Measurement::disturbed() const {
  // The kernel's writeback for the servers is not charged to their processes.
  return result.usage.other_processors() >
         (mix.Writes() || mix.preset == Preset::kEtcdBenchmark ? 0.45 : 0.25);
}

std::string JsonLine(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace) + "\n";
}

Json ToJson(const ThreadCosts& costs) {
  Json json = Json::object();
  for (const ThreadKind& kind : costs.PerOperation()) {
    json[kind.name] = {{"count", kind.threads},
                       {"cpu_us_per_op", 1e6 * kind.cpu_seconds},
                       {"busiest_cpu_us_per_op", 1e6 * kind.busiest_cpu_seconds}};
  }
  return json;
}

std::string WithCommas(std::uint64_t number) {
  std::string text = std::to_string(number);
  for (std::size_t at = text.size(); at > 3;) {
    at -= 3;
    text.insert(at, ",");
  }
  return text;
}

std::string DescribeKeySpace(const KeySpace& space) {
  constexpr std::array<const char*, 3> kNames = {"values", "pods", "node leases"};
  const bool is_range = space.largest_value() > space.value_size;
  return absl::StrCat(WithCommas(space.keys), " keys of ", space.key_size, " bytes, ",
                      kNames.at(static_cast<std::size_t>(space.objects)), " of ",
                      WithCommas(space.value_size),
                      is_range ? " to " + WithCommas(space.largest_value()) : "", " bytes");
}

std::string TableHeader() {
  return absl::StrFormat("%-22s %7s %10s %8s %8s %8s %8s %8s %8s\n", "operation", "at once",
                         "ops/s", "mean ms", "p50", "p90", "p99", "p99.9", "max");
}

std::string TableRows(const Measurement& m) {
  const LoadResult& result = m.result;
  std::string text = TextRow(m.workload, std::to_string(m.concurrency), result.rate(),
                             result.AllLatencies(), m.disturbed() ? " *" : "");
  if (m.mix.parts.size() > 1) {
    for (const Mix::Part& part : m.mix.parts) {
      const auto operation = static_cast<std::size_t>(part.operation);
      absl::StrAppend(&text,
                      TextRow(absl::StrCat("  ", NameOf(part.operation)), "",
                              result.rate() * part.percent / 100, result.latencies[operation], ""));
    }
  }
  if (!result.usage.servers.empty()) {
    absl::StrAppend(&text, CostLine(result), ThreadLines(result));
  }
  if (m.disturbed()) {
    absl::StrAppendFormat(&text, "  * other programs used %.2f processors meanwhile\n",
                          result.usage.other_processors());
  }
  return text;
}

std::string DescribeFailures(const Measurement& m) {
  std::string text;
  const std::string prefix =
      absl::StrCat(m.store, ", ", m.workload, ", ", m.concurrency, " in flight: ");
  for (const auto& [reason, times] : m.result.errors) {
    absl::StrAppend(&text, prefix, WithCommas(times), " failed: ", reason, "\n");
  }
  if (m.result.operations == 0) {
    absl::StrAppend(&text, prefix, "no request succeeded\n");
  }
  if (m.result.unsent > 0) {
    absl::StrAppend(&text, prefix,
                    "the store did not keep up with --rate: ", WithCommas(m.result.unsent),
                    " requests were never sent\n");
  }
  if (m.result.watch_lag_seconds > 1) {
    absl::StrAppendFormat(&text, "%sthe watchers were %.1f s behind at the end\n", prefix,
                          m.result.watch_lag_seconds);
  }
  return text;
}

std::string ToJson(const Measurement& m) {
  const LoadResult& result = m.result;
  Json json = {{"store", m.store},
               {"op", m.workload},
               {"concurrency", m.concurrency},
               {"seconds", result.seconds},
               {"operations", result.operations},
               {"ops_per_s", std::round(result.rate() * 10) / 10}};
  if (m.rate > 0) {
    json["rate"] = m.rate;
    json["unsent"] = result.unsent;
  }
  json.update(LatencyJson(result.AllLatencies()));
  if (m.mix.parts.size() > 1) {
    for (const Mix::Part& part : m.mix.parts) {
      const auto operation = static_cast<std::size_t>(part.operation);
      json["by_op"][NameOf(part.operation)] = LatencyJson(result.latencies[operation]);
    }
  }
  if (m.mix.has_api_servers()) {
    json["events"] = result.events;
    json["watch_lag_s"] = result.watch_lag_seconds;
  }
  if (result.compactions > 0) {
    json["compactions"] = result.compactions;
  }
  if (m.disk_bytes > 0) {
    json["disk_bytes"] = m.disk_bytes;
  }
  json["errors"] = result.errors;
  json["client_cpu_ms_per_op"] = 1e3 * result.PerOperation(result.usage.client_cpu_seconds);
  json["machine_cpu_s"] = result.usage.machine_cpu_seconds;
  if (!result.usage.servers.empty()) {
    json["servers_cpu_ms_per_op"] = 1e3 * result.PerOperation(result.usage.servers_cpu_seconds());
    json["others_processors"] = result.usage.other_processors();
    json["disturbed"] = m.disturbed();
    for (const Usage::Process& server : result.usage.servers) {
      json["servers"].push_back(ServerJson(server, result));
    }
  }
  return JsonLine(json);
}

}  // namespace lockstep::server::bench
