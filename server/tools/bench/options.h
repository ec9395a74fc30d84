// What lockstep-bench is asked to do.

#ifndef LOCKSTEP_SERVER_TOOLS_BENCH_OPTIONS_H_
#define LOCKSTEP_SERVER_TOOLS_BENCH_OPTIONS_H_

#include <array>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "core/types.h"
#include "net/tls.h"
#include "server/node/base/address.h"
#include "server/tools/bench/cluster.h"
#include "server/tools/bench/series.h"

namespace lockstep::server::bench {

// How lockstep-bench ends.
enum class ExitCode : int {
  kOk = 0,
  kFailed = 1,  // requests failed, or nothing could be measured
  kUsage = 2,   // wrong arguments; nothing was sent
};

struct RunCommand {
  Series series;
  bool etcd = false;
  std::vector<Address> endpoints;
  bool all_endpoints = false;  // instead of the leader
  bool fill = false;
  std::vector<ServerProcess> servers;
  net::TlsFiles tls;
};

// The first store is the lockstepd that is asked about, the second one what it is held against.
struct CompareCommand {
  Series series;
  std::array<Contender, 2> contenders;
  int rounds = 0;
  std::vector<std::string> scenarios;  // names of kScenarios
  std::string folder;
  std::string html;          // empty: no page
  bool to_follower = false;  // the load goes to one, and not to the leader
  bool tls = false;          // with certificates that are made for it
};

using Command = std::variant<RunCommand, CompareCommand>;

struct Invocation {
  std::optional<std::string> print;  // set: print it and end with success (--help, --version)
  bool json = false;
  Command command;
};

// `arguments` without the program's name. InvalidArgument is one line for standard error.
absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments);

}  // namespace lockstep::server::bench

#endif  // LOCKSTEP_SERVER_TOOLS_BENCH_OPTIONS_H_
