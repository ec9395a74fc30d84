#include "server/tools/bench/etcd_benchmark.h"

#include <cmath>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/tools/bench/child.h"
#include "storage/status.h"

namespace lockstep::server::bench {

absl::StatusOr<LoadResult> ParseEtcdBenchmark(const std::string& output) {
  LoadResult result;
  double rate = 0;
  bool lists_errors = false;
  std::string last_line;
  for (const absl::string_view part : absl::StrSplit(output, '\n', absl::SkipWhitespace())) {
    last_line = std::string(absl::StripAsciiWhitespace(part));
    const std::pair<std::string, std::string> line =
        absl::StrSplit(last_line, absl::MaxSplits('\t', 1));
    const absl::string_view value = absl::StripSuffix(line.second, " secs.");
    const absl::string_view count = absl::StripSuffix(absl::StripPrefix(line.first, "["), "]");
    double number = 0;
    if (line.first == "Total:" && absl::SimpleAtod(value, &number)) {
      result.seconds = number;
    } else if (line.first == "Requests/sec:" && absl::SimpleAtod(value, &number)) {
      rate = number;
    } else if (std::uint64_t times = 0; lists_errors && absl::SimpleAtoi(count, &times)) {
      result.errors[line.second] += times;
    }
    lists_errors = lists_errors || line.first == "Error distribution:";
  }
  result.operations = static_cast<std::uint64_t>(std::llround(rate * result.seconds));
  if (result.operations == 0 && result.errors.empty()) {
    return absl::UnavailableError("etcd's benchmark printed no summary: " + last_line);
  }
  return result;
}

absl::StatusOr<LoadResult> RunEtcdBenchmark(Api&, const std::vector<Address>& addresses,
                                            const LoadOptions& options,
                                            const std::vector<ServerProcess>& servers) {
  std::vector<std::string> command = options.benchmark_command;
  const auto append_address = [](std::string* out, const Address& address) {
    out->append(address.ToString());
  };
  command.insert(command.begin() + 1,
                 {"--endpoints=" + absl::StrJoin(addresses, ",", append_address),
                  absl::StrCat("--conns=", options.connections),
                  absl::StrCat("--clients=", options.concurrency), "--precise"});
  LOCKSTEP_ASSIGN_OR_RETURN(const auto directory, TempDirectory::Make("/tmp"));
  const std::filesystem::path log = directory->path() / "output";
  UsageMeter meter(servers);
  LOCKSTEP_RETURN_IF_ERROR(meter.Begin());
  LOCKSTEP_ASSIGN_OR_RETURN(const std::unique_ptr<Child> tool, Child::Start(command, log));
  while (tool->running()) {
    LOCKSTEP_RETURN_IF_ERROR(Pause(Milliseconds(20)));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(Usage usage, meter.End());
  std::ifstream file(log);
  LOCKSTEP_ASSIGN_OR_RETURN(
      LoadResult result, ParseEtcdBenchmark(std::string(std::istreambuf_iterator<char>(file), {})));
  result.usage = std::move(usage);
  return result;
}

}  // namespace lockstep::server::bench
