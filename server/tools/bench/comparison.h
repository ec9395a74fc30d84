// Two stores that were measured in turns, and how that is told.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_COMPARISON_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_COMPARISON_H_

#include <array>
#include <functional>
#include <string>
#include <vector>

#include "server/tools/bench/report.h"

namespace lockstep::server::bench {

// The middle and the ends of some numbers; all 0 if there are none.
struct Spread {
  double median = 0;
  double min = 0;
  double max = 0;
};
Spread SpreadOf(std::vector<double> numbers);

// What was measured of the first store and of the second one, right after each other.
template <class T>
using Pair = std::array<T, 2>;

// One mix with one concurrency, a pair for each round.
struct ComparedLoad {
  std::vector<Pair<Measurement>> pairs;

  const Measurement& first() const { return pairs.front()[0]; }
  // Of one store.
  Spread Of(std::size_t store, const std::function<double(const Measurement&)>& number) const;
  // Of the first store's throughput to the second one's, within pairs.
  Spread Ratio() const;
  bool disturbed() const;
};

struct ComparedScenario {
  std::string name;
  std::string unit;
  std::string meaning;
  std::vector<Pair<double>> numbers;

  Spread Of(std::size_t store) const;
};

struct Comparison {
  Pair<std::string> names;
  Pair<std::string> versions;
  KeySpace space;
  bool tls = false;
  bool speaks_etcd = false;  // both were asked through etcd's API
  bool to_follower = false;  // the load went to one
  std::size_t nodes = 3;     // of each
  std::vector<ComparedLoad> loads;
  std::vector<ComparedScenario> scenarios;

  // What was compared, in a sentence.
  std::string Title() const;
};

// Numbers as people read them: three digits that count.
std::string Short(double number);

// Rows of cells; the first one has the heads. Medians, with the least and the most of all rounds.
using Table = std::vector<std::vector<std::string>>;
Table LoadTable(const Comparison& comparison);
// What an operation cost: medians of the first store and of the second one.
std::string CostTitle(const Comparison& comparison);
Table CostTable(const Comparison& comparison);
// Of those with this unit; empty if there are none.
Table ScenarioTable(const Comparison& comparison, const std::string& unit);
// What the star in some rows of the load means; empty if there is none.
std::string NoteOnLoad(const Comparison& comparison);

std::string ToText(const Comparison& comparison);
// An object on a line for each load and each scenario.
std::string ToJson(const Comparison& comparison);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_COMPARISON_H_
