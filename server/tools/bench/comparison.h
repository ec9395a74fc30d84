// The results of comparing two stores, and their text, JSON and HTML reports.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_COMPARISON_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_COMPARISON_H_

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "server/tools/bench/report.h"

namespace lockstep::server::bench {

// A summary of samples; all 0 if there are none.
struct Spread {
  double median = 0;
  double min = 0;
  double max = 0;
};
Spread SpreadOf(std::vector<double> numbers);

// Extracts one figure from a measurement.
using Metric = std::function<double(const Measurement&)>;
double Rate(const Measurement& measurement);
Metric LatencyMilliseconds(double fraction);

// One value for each of the two stores.
template <class T>
using Pair = std::array<T, 2>;

// The results for one mix of operations at one concurrency. Each round adds a pair of consecutive measurements.
struct ComparedLoad {
  std::vector<Pair<Measurement>> pairs;

  const Measurement& first() const { return pairs.front()[0]; }
  // Summarizes a metric of one store over all rounds.
  Spread Of(std::size_t store, const Metric& metric) const;
  // Summarizes the first store's throughput divided by the second's in the same round.
  Spread Ratio() const;
  // Averages the threads of one store's members with this role over all rounds.
  ThreadCosts Threads(std::size_t store, MemberRole role) const;
  // Whether other programs used enough CPU time to make a measurement unreliable.
  bool disturbed() const;
};

// A measurement other than load, such as a recovery time, with one pair of numbers per round.
struct ComparedScenario {
  std::string name;
  std::string unit;
  std::string description;
  std::vector<Pair<double>> numbers;

  Spread Of(std::size_t store) const;
};

// The members that receive the load.
enum class Target : std::uint8_t { kLeader, kFollower, kAll };

struct Comparison {
  Pair<std::string> names;
  Pair<std::string> versions;
  KeySpace space;
  bool tls = false;
  bool uses_etcd_api = false;  // for both stores
  Target target = Target::kLeader;
  std::size_t nodes = 3;  // per cluster
  std::vector<ComparedLoad> loads;
  std::vector<ComparedScenario> scenarios;

  // Describes the setup in one sentence.
  std::string Title() const;
};

// Formats `number` with about three significant digits, or all digits of a larger integer part.
std::string FormatNumber(double number);

// Rows of cells; the first row is the header. Cells show medians, some with the minimum and maximum of all rounds.
using Table = std::vector<std::vector<std::string>>;
Table LoadTable(const Comparison& comparison);
// The resources used per operation by the first and the second store.
std::string CostTitle(const Comparison& comparison);
Table CostTable(const Comparison& comparison);
// Lists the scenarios with this unit; empty if there are none.
Table ScenarioTable(const Comparison& comparison, const std::string& unit);
// Returns the footnote for the starred rows of LoadTable(), or "" if it has none.
std::string NoteOnLoad(const Comparison& comparison);

std::string ToText(const Comparison& comparison);
// Returns a self-contained page without scripts: the tables, and for each mix a plot of latency against throughput.
std::string ToHtml(const Comparison& comparison);
// Returns one line of JSON for each load and each scenario.
std::string ToJson(const Comparison& comparison);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_COMPARISON_H_
