// Formats a single measurement as text or JSON.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_REPORT_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_REPORT_H_

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>

#include "server/tools/bench/load.h"
#include "server/tools/bench/thread_costs.h"

namespace lockstep::server::bench {

// The parameters and the result of one load.
struct Measurement {
  std::string store;
  std::string workload;  // the mix's name, or "fill"
  Mix mix;               // the operations and their percentages
  int concurrency = 0;
  double rate = 0;  // the target rate; 0: closed loop
  LoadResult result;
  std::uint64_t disk_bytes = 0;  // used by all nodes afterwards; 0: unknown

  // Whether other programs used enough CPU time to make the result unreliable.
  bool disturbed() const;
  // Whether any request failed, or none succeeded.
  bool failed() const { return !result.errors.empty() || result.operations == 0; }
};

using Json = nlohmann::ordered_json;
// Serializes `json` as one line, replacing invalid UTF-8.
std::string JsonLine(const Json& json);

// Returns an object with a member for each kind of thread.
Json ToJson(const ThreadCosts& costs);

// "12,345".
std::string WithCommas(std::uint64_t number);
// "1,000 keys of 20 bytes, pods of 4,000 to 20,000 bytes".
std::string DescribeKeySpace(const KeySpace& space);

// Return the table's header and a measurement's row. Further rows follow for each operation of a mix, and for the
// servers' costs if they are known.
std::string TableHeader();
std::string TableRows(const Measurement& measurement);

// Returns one line for each kind of failure, or "".
std::string DescribeFailures(const Measurement& measurement);

// Returns one line of JSON.
std::string ToJson(const Measurement& measurement);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_REPORT_H_
