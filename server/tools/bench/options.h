// The command line of lockstep-bench.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_OPTIONS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_OPTIONS_H_

#include <array>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "net/tls.h"
#include "server/node/base/address.h"
#include "server/tools/bench/cluster.h"
#include "server/tools/bench/comparison.h"
#include "server/tools/bench/series.h"

namespace lockstep::server::bench {

enum class ExitCode : int {
  kOk = 0,
  kFailed = 1,  // requests failed, or nothing could be measured
  kUsage = 2,   // wrong arguments; nothing was sent
};

struct RunCommand {
  Series series;
  bool etcd = false;
  std::vector<Address> endpoints;
  bool all_endpoints = false;          // send the load to all endpoints, not only the leader
  bool fill = false;                   // put each key once before measuring
  std::vector<ServerProcess> servers;  // local processes whose resource usage is measured
  net::TlsFiles tls;
};

// The first store is the lockstepd under test, and the second is the baseline.
struct CompareCommand {
  Series series;
  std::array<ClusterConfig, 2> clusters;
  int rounds = 0;
  std::vector<std::string> scenarios;  // names of measurements other than load
  std::string directory;
  std::string html;  // the report's path; empty: none
  Target target = Target::kLeader;
  bool tls = false;  // with generated certificates
};

using Command = std::variant<RunCommand, CompareCommand>;

struct Invocation {
  std::optional<std::string> print;  // --help, --version: the text to print before exiting
  bool json = false;
  Command command;
};

// `arguments` excludes the program's name. Errors are InvalidArgument with a one-line message.
absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_OPTIONS_H_
