#include "server/tools/bench/thread_costs.h"

#include <algorithm>
#include <functional>
#include <numeric>

#include "absl/strings/str_format.h"

namespace lockstep::server::bench {
namespace {

std::string KindOf(const std::string& thread_name) {
  const std::size_t last = thread_name.find_last_not_of("0123456789-");
  return last == std::string::npos ? thread_name : thread_name.substr(0, last + 1);
}

}  // namespace

void ThreadCosts::Add(const Usage::Process& server, std::uint64_t operations) {
  std::map<std::string, std::vector<double>> times;
  for (const Usage::Thread& thread : server.threads) {
    times[KindOf(thread.name)].push_back(thread.cpu_seconds);
  }
  for (const auto& [name, seconds] : times) {
    ThreadKind& kind = kinds_[name];
    kind.threads = std::max(kind.threads, seconds.size());
    kind.cpu_seconds += std::accumulate(seconds.begin(), seconds.end(), 0.0);
    kind.busiest_cpu_seconds += std::ranges::max(seconds);
  }
  operations_ += operations;
}

std::vector<ThreadKind> ThreadCosts::PerOperation() const {
  std::vector<ThreadKind> kinds;
  if (operations_ == 0) {
    return kinds;
  }
  const auto operations = static_cast<double>(operations_);
  for (const auto& [name, kind] : kinds_) {
    kinds.push_back({.name = name,
                     .threads = kind.threads,
                     .cpu_seconds = kind.cpu_seconds / operations,
                     .busiest_cpu_seconds = kind.busiest_cpu_seconds / operations});
  }
  std::ranges::sort(kinds, std::greater(), &ThreadKind::cpu_seconds);
  return kinds;
}

std::string ThreadCosts::ToString() const {
  std::string text;
  for (const ThreadKind& kind : PerOperation()) {
    if (1e6 * kind.cpu_seconds < 0.05) {
      break;
    }
    absl::StrAppendFormat(&text, "%s%s %.1f", text.empty() ? "" : ", ", kind.name,
                          1e6 * kind.cpu_seconds);
    if (kind.threads > 1) {
      absl::StrAppendFormat(&text, " (%d threads, busiest %.1f)", kind.threads,
                            1e6 * kind.busiest_cpu_seconds);
    }
  }
  return text;
}

}  // namespace lockstep::server::bench
