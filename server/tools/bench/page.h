// A comparison as one HTML page that needs nothing else: no network, no server, no scripts.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_PAGE_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_PAGE_H_

#include <string>
#include <string_view>

#include "server/tools/bench/comparison.h"

namespace lockstep::server::bench {

// `text` as HTML shows it, in elements and in attributes.
std::string EscapeHtml(std::string_view text);

// For each operation a plot of throughput against latency, with a point for each concurrency; and
// tables of all numbers.
std::string ToHtml(const Comparison& comparison);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_PAGE_H_
