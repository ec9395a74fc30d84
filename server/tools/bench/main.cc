// lockstep-bench: loads a key-value store and measures it. Results go to standard output, and progress and errors to
// standard error.

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <fstream>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/bench/certificates.h"
#include "server/tools/bench/child.h"
#include "server/tools/bench/cluster.h"
#include "server/tools/bench/comparison.h"
#include "server/tools/bench/etcd_benchmark.h"
#include "server/tools/bench/idle.h"
#include "server/tools/bench/options.h"
#include "server/tools/bench/report.h"
#include "server/tools/bench/resumed_watches.h"
#include "server/tools/bench/scenarios.h"
#include "storage/status.h"

namespace lockstep::server::bench {
namespace {

// A progress line on standard error, which the destructor erases. Prints nothing unless that is a terminal.
class Progress {
 public:
  explicit Progress(std::string label) : label_(std::move(label)) {}
  ~Progress() { std::cerr << (shown_ ? "\r\x1b[K" : "") << std::flush; }
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;

  void Show(int percent) {
    if (terminal_) {
      std::cerr << "\r\x1b[K" << label_ << ": " << percent << " %" << std::flush;
      shown_ = true;
    }
  }

 private:
  const std::string label_;
  const bool terminal_ = isatty(STDERR_FILENO) == 1;
  bool shown_ = false;
};

absl::Status Print(const std::string& text) {
  std::cout << text << std::flush;
  return std::cout ? absl::OkStatus() : absl::UnavailableError("cannot write to standard output");
}

void PrintIfError(const absl::Status& status) {
  if (!status.ok()) {
    std::cerr << "lockstep-bench: " << status.message() << "\n";
  }
}

std::string WorkloadName(const LoadOptions& options) {
  return options.requests != 0 ? "fill" : options.mix.ToString();
}

decltype(&RunLoad) RunnerOf(const Mix& mix) {
  switch (mix.preset) {
    case Preset::kIdle:
      return &RunIdle;
    case Preset::kResumeWatches:
      return &RunResumedWatches;
    case Preset::kEtcdBenchmark:
      return &RunEtcdBenchmark;
    default:
      return &RunLoad;
  }
}

// Runs one load, with a progress line that starts with `label`.
absl::StatusOr<Measurement> MeasureLoad(const std::string& label, Api& api,
                                        const std::vector<Address>& addresses, LoadOptions options,
                                        const std::vector<ServerProcess>& servers) {
  Progress progress(absl::StrCat(label, ", ", options.concurrency, " in flight"));
  options.progress = [&progress](int percent) { progress.Show(percent); };
  LOCKSTEP_ASSIGN_OR_RETURN(LoadResult result,
                            RunnerOf(options.mix)(api, addresses, options, servers));
  return Measurement{.store = api.name(),
                     .workload = WorkloadName(options),
                     .mix = options.mix,
                     .concurrency = options.concurrency,
                     .rate = options.rate,
                     .result = std::move(result)};
}

absl::StatusOr<ExitCode> RunSeries(const RunCommand& command, bool json) {
  const Series& series = command.series;
  LOCKSTEP_ASSIGN_OR_RETURN(const auto tls, rpc::TlsClient::Load(command.tls));
  const std::unique_ptr<Api> api =
      command.etcd ? MakeEtcdApi(tls) : MakeLockstepApi(series.max_age, tls);
  Address target = command.endpoints.front();
  if (!command.all_endpoints || command.fill) {
    LOCKSTEP_ASSIGN_OR_RETURN(target, FindLeader(*api, command.endpoints, series.load.timeout));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(const NodeStatus node, api->Status(target, series.load.timeout));
  if (!json) {
    std::cout << api->name() << " " << node.version << " at "
              << (command.all_endpoints ? "all endpoints" : target.ToString()) << ", "
              << DescribeKeySpace(series.load.space) << "\n"
              << TableHeader() << std::flush;
  }
  bool failed = false;
  const auto measure = [&](const LoadOptions& options,
                           const std::vector<Address>& addresses) -> absl::Status {
    LOCKSTEP_ASSIGN_OR_RETURN(const Measurement measurement,
                              MeasureLoad(WorkloadName(options), *api, addresses, options,
                                          WithRoles(command.servers, *api, command.endpoints)));
    absl::Status printed = Print(json ? ToJson(measurement) : TableRows(measurement));
    std::cerr << DescribeFailures(measurement);
    failed = failed || measurement.failed();
    return printed;
  };
  if (command.fill) {
    LOCKSTEP_RETURN_IF_ERROR(measure(series.BatchedFill(), {target}));
  }
  const auto targets = command.all_endpoints ? command.endpoints : std::vector<Address>{target};
  for (const Mix& mix : series.mixes) {
    for (const int concurrency : series.concurrencies) {
      LOCKSTEP_RETURN_IF_ERROR(measure(series.LoadFor(mix, concurrency), targets));
    }
  }
  return failed ? ExitCode::kFailed : ExitCode::kOk;
}

std::vector<Address> AddressesOf(const Cluster& cluster, std::size_t leader, Target target) {
  std::vector<Address> addresses = cluster.endpoints();
  // Connections may not divide evenly, so both stores start at the same role.
  const std::size_t first = target == Target::kFollower ? (leader + 1) % cluster.size() : leader;
  std::rotate(addresses.begin(), addresses.begin() + static_cast<std::ptrdiff_t>(first),
              addresses.end());
  addresses.resize(target == Target::kAll ? addresses.size() : 1);
  return addresses;
}

class Comparer {
 public:
  Comparer(const CompareCommand& command, bool json) : command_(command), json_(json) {}

  absl::Status Run() {
    LOCKSTEP_RETURN_IF_ERROR(StartBoth());
    if (!json_) {
      std::cout << comparison_.Title() << "\n" << std::flush;
    }
    absl::Status status = CompareLoad(command_.series.BatchedFill());
    for (int round = 0; round < command_.rounds; ++round) {
      for (std::size_t i = 0; status.ok() && i < command_.series.mixes.size(); ++i) {
        for (const int concurrency : command_.series.concurrencies) {
          LoadOptions options = command_.series.LoadFor(command_.series.mixes[i], concurrency);
          options.compacts_history = options.compacts_history && round + 1 == command_.rounds;
          status.Update(CompareLoad(options));
        }
      }
    }
    for (const Scenario& scenario : kScenarios) {
      if (status.ok() && absl::c_linear_search(command_.scenarios, scenario.name)) {
        status = CompareScenario(scenario);
      }
    }
    return status;
  }

  // Writes the results, which are partial after a failure.
  absl::Status WriteReports() const {
    LOCKSTEP_RETURN_IF_ERROR(Print(json_ ? ToJson(comparison_) : ToText(comparison_)));
    if (command_.html.empty()) {
      return absl::OkStatus();
    }
    std::ofstream file(command_.html);
    file << ToHtml(comparison_);
    file.close();
    return file ? absl::OkStatus()
                : absl::UnavailableError(
                      absl::StrCat("cannot write ", command_.html, ": ", std::strerror(errno)));
  }

  bool failed() const { return failed_; }

 private:
  absl::Status StartBoth() {
    LOCKSTEP_ASSIGN_OR_RETURN(directory_, TempDirectory::Make(command_.directory));
    if (directory_->in_memory()) {
      std::cerr
          << "lockstep-bench: " << command_.directory
          << " is in memory, so no write waits for a disk: choose another directory with --dir\n";
    }
    LOCKSTEP_ASSIGN_OR_RETURN(const net::TlsFiles tls, MakeCertificates());
    for (std::size_t store = 0; store < 2; ++store) {
      ClusterConfig config = command_.clusters.at(store);
      config.tls = tls;
      LOCKSTEP_ASSIGN_OR_RETURN(clusters_.at(store),
                                Cluster::Start(config, directory_->path() / std::to_string(store)));
      LOCKSTEP_ASSIGN_OR_RETURN(const std::string version, clusters_.at(store)->Version());
      comparison_.names.at(store) = config.name;
      comparison_.versions.at(store) = version;
    }
    comparison_.space = command_.series.load.space;
    comparison_.target = command_.target;
    comparison_.tls = command_.tls;
    comparison_.uses_etcd_api = command_.clusters.front().uses_etcd_api;
    comparison_.nodes = clusters_.front()->size();
    return absl::OkStatus();
  }

  absl::StatusOr<net::TlsFiles> MakeCertificates() const {
    if (!command_.tls) {
      return net::TlsFiles();
    }
    const std::string directory = directory_->path();
    try {
      const Authority authority(directory, "ca");
      authority.Issue("node");
      return net::TlsFiles{.enabled = true,
                           .ca_file = authority.file(),
                           .cert_file = directory + "/node.pem",
                           .key_file = directory + "/node.key"};
    } catch (const std::runtime_error& error) {
      return absl::UnavailableError(error.what());
    }
  }

  absl::Status CompareLoad(const LoadOptions& options) {
    Pair<Measurement> pair;
    for (std::size_t store = 0; store < 2; ++store) {
      LOCKSTEP_ASSIGN_OR_RETURN(pair.at(store), Measure(*clusters_.at(store), options));
    }
    const auto same = absl::c_find_if(comparison_.loads, [&pair](const ComparedLoad& load) {
      return load.first().workload == pair[0].workload &&
             load.first().concurrency == pair[0].concurrency;
    });
    (same == comparison_.loads.end() ? comparison_.loads.emplace_back() : *same)
        .pairs.push_back(std::move(pair));
    return absl::OkStatus();
  }

  absl::StatusOr<Measurement> Measure(Cluster& cluster, LoadOptions options) {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t leader, cluster.Leader());
    const std::string& name = cluster.config().name;
    const bool fills = options.requests != 0;
    const std::string label = absl::StrCat(name, ", ", WorkloadName(options));
    options.sessions = options.sessions && !cluster.config().uses_etcd_api;
    absl::StatusOr<Measurement> measurement =
        MeasureLoad(label, cluster.api(),
                    AddressesOf(cluster, leader, fills ? Target::kLeader : command_.target),
                    options, WithRoles(cluster.servers(), cluster.api(), cluster.endpoints()));
    if (!measurement.ok()) {
      return absl::Status(measurement.status().code(),
                          absl::StrCat(label, ": ", measurement.status().message()));
    }
    measurement->store = name;
    measurement->disk_bytes = cluster.DiskBytes();
    if (json_) {
      std::cout << ToJson(*measurement) << std::flush;
    }
    std::cerr << DescribeFailures(*measurement);
    failed_ = failed_ || measurement->failed();
    return measurement;
  }

  absl::Status CompareScenario(const Scenario& scenario) {
    ComparedScenario compared{
        .name = scenario.name, .unit = scenario.unit, .description = scenario.description};
    for (int round = 0; round < command_.rounds; ++round) {
      Pair<double> numbers{};
      for (std::size_t store = 0; store < 2; ++store) {
        Progress progress(absl::StrCat(command_.clusters.at(store).name, ", ", scenario.name));
        progress.Show(100 * round / command_.rounds);
        LOCKSTEP_ASSIGN_OR_RETURN(numbers.at(store),
                                  scenario.measure(*clusters_.at(store), command_.series.Fill()));
      }
      compared.numbers.push_back(numbers);
    }
    comparison_.scenarios.push_back(std::move(compared));
    return absl::OkStatus();
  }

  const CompareCommand& command_;
  const bool json_;
  std::unique_ptr<TempDirectory> directory_;  // outlives the nodes
  Pair<std::unique_ptr<Cluster>> clusters_;
  Comparison comparison_;
  bool failed_ = false;
};

// Starts two clusters and measures them alternately. Always stops the nodes and removes their data.
ExitCode Compare(const CompareCommand& command, bool json) {
  Comparer comparer(command, json);
  absl::Status status = comparer.Run();
  const absl::Status written = comparer.WriteReports();
  PrintIfError(status);
  PrintIfError(written);
  return status.ok() && written.ok() && !comparer.failed() ? ExitCode::kOk : ExitCode::kFailed;
}

// Measures a running cluster, and prints each result as soon as it is known.
ExitCode Run(const RunCommand& command, bool json) {
  const absl::StatusOr<ExitCode> code = RunSeries(command, json);
  PrintIfError(code.status());
  return code.value_or(ExitCode::kFailed);
}

int Main(const std::vector<std::string>& arguments) {
  const absl::StatusOr<Invocation> invocation = ParseCommandLine(arguments);
  if (!invocation.ok()) {
    std::cerr << "lockstep-bench: " << std::string(invocation.status().message()) << "\n";
    return static_cast<int>(ExitCode::kUsage);
  }
  if (invocation->print) {
    std::cout << *invocation->print << std::flush;
    return static_cast<int>(std::cout ? ExitCode::kOk : ExitCode::kFailed);
  }
  CatchInterrupts();
  const auto* const run = std::get_if<RunCommand>(&invocation->command);
  const ExitCode code =
      run != nullptr ? Run(*run, invocation->json)
                     : Compare(std::get<CompareCommand>(invocation->command), invocation->json);
  if (const int number = InterruptedBy(); number != 0) {
    std::signal(number, SIG_DFL);  // the parent sees the signal in the exit status
    std::raise(number);
  }
  return static_cast<int>(code);
}

}  // namespace
}  // namespace lockstep::server::bench

int main(int argc, char** argv) {
  return lockstep::server::bench::Main(std::vector<std::string>(argv + 1, argv + argc));
}
