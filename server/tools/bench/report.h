// Measurements as text for people, and as JSON for programs.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_REPORT_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_REPORT_H_

#include <cstdint>
#include <string>

#include "server/tools/bench/load.h"

namespace lockstep::server::bench {

// One measurement, and of what.
struct Measurement {
  std::string store;
  std::string what;  // the mix's name, or "fill"
  Mix mix;
  int concurrency = 0;
  double rate = 0;  // that was asked for; 0: none
  LoadResult result;
  std::uint64_t disk_bytes = 0;  // that the files of all nodes take afterwards; 0: not known

  // Whether other programs used so much of the machine meanwhile that it says little.
  bool disturbed() const;
  // Whether a request was not answered as it should, or none was.
  bool failed() const { return !result.errors.empty() || result.operations == 0; }
};

// "12,345".
std::string WithCommas(std::uint64_t number);
// "values of 256 bytes", "pods of 4,000 to 20,000 bytes".
std::string DescribeValues(const KeySpace& space);

// A table: its first line, and a line for each measurement. Mixes have one more for each operation,
// and so have the servers' costs if they are known.
std::string TableHead();
std::string TableLines(const Measurement& measurement);

// What went wrong, a line for each reason; empty if nothing did.
std::string Complaints(const Measurement& measurement);

// One object on one line.
std::string ToJson(const Measurement& measurement);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_REPORT_H_
