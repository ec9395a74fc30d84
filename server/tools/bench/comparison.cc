#include "server/tools/bench/comparison.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace lockstep::server::bench {
namespace {

double ServersMicroseconds(const Measurement& m) {
  return m.result.PerOperation(1e6 * m.result.usage.servers_cpu_seconds());
}

double ClientMicroseconds(const Measurement& m) {
  return m.result.PerOperation(1e6 * m.result.usage.client_cpu_seconds);
}

double WrittenBytesPerOperation(const Measurement& m) {
  double sum = 0;
  for (const Usage::Process& server : m.result.usage.servers) {
    sum += static_cast<double>(server.written_bytes.value_or(0));
  }
  return m.result.PerOperation(sum);
}

double MemoryMebibytes(const Measurement& m) {
  return m.result.usage.servers_resident_bytes() / (1 << 20);
}

double DiskMebibytes(const Measurement& m) { return static_cast<double>(m.disk_bytes) / (1 << 20); }

// Formats the medians of both stores.
std::string BothMedians(const ComparedLoad& load, const Metric& metric) {
  return absl::StrCat(FormatNumber(load.Of(0, metric).median), " / ",
                      FormatNumber(load.Of(1, metric).median));
}

std::string FormatSpread(const Spread& spread) {
  return absl::StrCat(FormatNumber(spread.median), " (", FormatNumber(spread.min), "-",
                      FormatNumber(spread.max), ")");
}

Json ToJson(const Spread& spread) {
  return {{"median", spread.median}, {"min", spread.min}, {"max", spread.max}};
}

// Aligns the first column to the left, and the others to the right.
std::string TextTable(const Table& table) {
  std::vector<std::size_t> widths(table.front().size());
  for (const std::vector<std::string>& row : table) {
    for (std::size_t i = 0; i < row.size(); ++i) {
      widths[i] = std::max(widths[i], row[i].size());
    }
  }
  std::string text;
  for (const std::vector<std::string>& row : table) {
    std::string line;
    for (std::size_t i = 0; i < row.size(); ++i) {
      const std::string padding(widths[i] - row[i].size(), ' ');
      absl::StrAppend(&line, i == 0 ? "" : "  ", i == 0 ? row[i] + padding : padding + row[i]);
    }
    absl::StrAppend(&text, absl::StripTrailingAsciiWhitespace(line), "\n");
  }
  return text;
}

// Returns a line for each load, store and role, below a title; "" if no thread is known.
std::string ThreadSection(const Comparison& comparison) {
  std::string text;
  for (const ComparedLoad& load : comparison.loads) {
    for (std::size_t store = 0; store < 2 && load.first().workload != "fill"; ++store) {
      for (const MemberRole role : {MemberRole::kLeader, MemberRole::kFollower}) {
        if (const std::string kinds = load.Threads(store, role).ToString(); !kinds.empty()) {
          absl::StrAppend(&text, load.first().workload, ", ", load.first().concurrency,
                          " in flight, ", comparison.names.at(store), " ", NameOf(role), ": ",
                          kinds, "\n");
        }
      }
    }
  }
  return text.empty() ? "" : "\nCPU us of a member's threads for an operation:\n" + text;
}

}  // namespace

double Rate(const Measurement& m) { return m.result.rate(); }

Metric LatencyMilliseconds(double fraction) {
  return [fraction](const Measurement& m) {
    return static_cast<double>(m.result.AllLatencies().Quantile(fraction)) * 1e-6;
  };
}

Spread SpreadOf(std::vector<double> numbers) {
  if (numbers.empty()) {
    return {};
  }
  std::sort(numbers.begin(), numbers.end());
  const std::size_t half = numbers.size() / 2;
  const double median =
      numbers.size() % 2 == 1 ? numbers[half] : (numbers[half - 1] + numbers[half]) / 2;
  return {median, numbers.front(), numbers.back()};
}

Spread ComparedLoad::Of(std::size_t store, const Metric& metric) const {
  std::vector<double> numbers;
  for (const Pair<Measurement>& pair : pairs) {
    numbers.push_back(metric(pair.at(store)));
  }
  return SpreadOf(numbers);
}

Spread ComparedLoad::Ratio() const {
  std::vector<double> ratios;
  for (const Pair<Measurement>& pair : pairs) {
    if (pair[1].result.operations > 0) {
      ratios.push_back(Rate(pair[0]) / Rate(pair[1]));
    }
  }
  return SpreadOf(ratios);
}

ThreadCosts ComparedLoad::Threads(std::size_t store, MemberRole role) const {
  ThreadCosts costs;
  for (const Pair<Measurement>& pair : pairs) {
    const LoadResult& result = pair.at(store).result;
    for (const Usage::Process& server : result.usage.servers) {
      if (server.role == role) {
        costs.Add(server, result.operations);
      }
    }
  }
  return costs;
}

bool ComparedLoad::disturbed() const {
  return std::any_of(pairs.begin(), pairs.end(), [](const Pair<Measurement>& pair) {
    return pair[0].disturbed() || pair[1].disturbed();
  });
}

Spread ComparedScenario::Of(std::size_t store) const {
  std::vector<double> samples;
  for (const Pair<double>& pair : numbers) {
    samples.push_back(pair.at(store));
  }
  return SpreadOf(samples);
}

std::string Comparison::Title() const {
  return absl::StrCat(names[0], " ", versions[0], " and ", names[1], " ", versions[1], ", ", nodes,
                      nodes == 1 ? " node" : " nodes", " each on this machine, ",
                      DescribeKeySpace(space), tls ? ", over TLS" : "",
                      uses_etcd_api ? ", through etcd's API" : "",
                      target == Target::kFollower ? ", at a follower" : "",
                      target == Target::kAll ? ", at all members" : "");
}

std::string FormatNumber(double number) {
  if (number >= 99.95) {
    return WithCommas(static_cast<std::uint64_t>(std::llround(number)));
  }
  return absl::StrFormat("%.*f", number >= 9.995 ? 1 : 2, number);
}

Table LoadTable(const Comparison& comparison) {
  const Pair<std::string>& names = comparison.names;
  Table table = {{"operation", "at once", names[0] + " ops/s", names[1] + " ops/s", "ratio",
                  "p50 ms", "p99 ms", ""}};
  for (const ComparedLoad& load : comparison.loads) {
    table.push_back({load.first().workload, std::to_string(load.first().concurrency),
                     FormatSpread(load.Of(0, &Rate)), FormatSpread(load.Of(1, &Rate)),
                     FormatSpread(load.Ratio()), BothMedians(load, LatencyMilliseconds(0.5)),
                     BothMedians(load, LatencyMilliseconds(0.99)), load.disturbed() ? "*" : ""});
  }
  return table;
}

std::string CostTitle(const Comparison& comparison) {
  return absl::StrCat("What an operation cost, ", comparison.names[0], " / ", comparison.names[1]);
}

Table CostTable(const Comparison& comparison) {
  Table table = {{"operation", "at once", "servers' CPU us", "client's CPU us", "bytes written",
                  "memory held, MiB", "disk, MiB"}};
  for (const ComparedLoad& load : comparison.loads) {
    table.push_back({load.first().workload, std::to_string(load.first().concurrency),
                     BothMedians(load, &ServersMicroseconds),
                     BothMedians(load, &ClientMicroseconds),
                     BothMedians(load, &WrittenBytesPerOperation),
                     BothMedians(load, &MemoryMebibytes), BothMedians(load, &DiskMebibytes)});
  }
  return table;
}

Table ScenarioTable(const Comparison& comparison, const std::string& unit) {
  Table table;
  for (const ComparedScenario& scenario : comparison.scenarios) {
    if (scenario.unit != unit) {
      continue;
    }
    if (table.empty()) {
      table.push_back({unit, comparison.names[0], comparison.names[1]});
    }
    table.push_back({absl::StrCat(scenario.name, ": ", scenario.description),
                     FormatSpread(scenario.Of(0)), FormatSpread(scenario.Of(1))});
  }
  return table;
}

std::string NoteOnLoad(const Comparison& comparison) {
  const bool disturbed = std::any_of(comparison.loads.begin(), comparison.loads.end(),
                                     [](const ComparedLoad& load) { return load.disturbed(); });
  return disturbed ? "* other programs used much of the machine in some of the rounds\n" : "";
}

std::string ToText(const Comparison& comparison) {
  std::string text;
  if (!comparison.loads.empty()) {
    text += TextTable(LoadTable(comparison)) + NoteOnLoad(comparison) + "\n" +
            CostTitle(comparison) + ":\n" + TextTable(CostTable(comparison)) +
            ThreadSection(comparison);
  }
  for (const char* const unit : {"seconds", "bytes"}) {
    if (const Table table = ScenarioTable(comparison, unit); !table.empty()) {
      text += (text.empty() ? "" : "\n") + TextTable(table);
    }
  }
  return text;
}

std::string ToJson(const Comparison& comparison) {
  std::string text;
  for (const ComparedLoad& load : comparison.loads) {
    Json json = {{"compared", load.first().workload},
                 {"concurrency", load.first().concurrency},
                 {"rounds", load.pairs.size()},
                 {"ratio", ToJson(load.Ratio())},
                 {"disturbed", load.disturbed()}};
    for (std::size_t store = 0; store < 2; ++store) {
      json["stores"].push_back(
          {{"name", comparison.names.at(store)},
           {"version", comparison.versions.at(store)},
           {"ops_per_s", ToJson(load.Of(store, &Rate))},
           {"p50_ms", ToJson(load.Of(store, LatencyMilliseconds(0.5)))},
           {"p99_ms", ToJson(load.Of(store, LatencyMilliseconds(0.99)))},
           {"servers_cpu_us_per_op", ToJson(load.Of(store, &ServersMicroseconds))},
           {"written_bytes_per_op", ToJson(load.Of(store, &WrittenBytesPerOperation))},
           {"servers_memory_mib", ToJson(load.Of(store, &MemoryMebibytes))},
           {"disk_mib", ToJson(load.Of(store, &DiskMebibytes))},
           {"leader_threads", ToJson(load.Threads(store, MemberRole::kLeader))},
           {"follower_threads", ToJson(load.Threads(store, MemberRole::kFollower))}});
    }
    text += JsonLine(json);
  }
  for (const ComparedScenario& scenario : comparison.scenarios) {
    Json json = {{"compared", scenario.name}, {"rounds", scenario.numbers.size()}};
    for (std::size_t store = 0; store < 2; ++store) {
      json["stores"].push_back({{"name", comparison.names.at(store)},
                                {"version", comparison.versions.at(store)},
                                {scenario.unit, ToJson(scenario.Of(store))}});
    }
    text += JsonLine(json);
  }
  return text;
}

}  // namespace lockstep::server::bench
