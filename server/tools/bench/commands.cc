#include "server/tools/bench/commands.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/tools/bench/certificates.h"
#include "server/tools/bench/child.h"
#include "server/tools/bench/cluster.h"
#include "server/tools/bench/comparison.h"
#include "server/tools/bench/report.h"
#include "server/tools/bench/scenarios.h"

namespace lockstep::server::bench {
namespace {

// A progress line on standard error. Prints nothing unless that is a terminal.
class Progress {
 public:
  explicit Progress(std::string label);
  ~Progress() { Clear(); }
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;

  void Show(int percent);
  void Clear();

 private:
  const std::string label_;
  const bool terminal_;
  bool shown_ = false;
};

Progress::Progress(std::string label)
    : label_(std::move(label)), terminal_(isatty(STDERR_FILENO) == 1) {}

void Progress::Show(int percent) {
  if (terminal_) {
    std::cerr << "\r\x1b[K" << label_ << ": " << percent << " %" << std::flush;
    shown_ = true;
  }
}

void Progress::Clear() {
  if (std::exchange(shown_, false)) {
    std::cerr << "\r\x1b[K" << std::flush;
  }
}

ExitCode Fail(const absl::Status& status) {
  std::cerr << "lockstep-bench: " << std::string(status.message()) << "\n";
  return ExitCode::kFailed;
}

class Runner {
 public:
  Runner(const RunCommand& command, bool json, std::shared_ptr<const rpc::TlsClient> tls)
      : command_(command),
        json_(json),
        api_(command.etcd ? MakeEtcdApi(std::move(tls))
                          : MakeLockstepApi(command.series.max_age, std::move(tls))) {}

  absl::StatusOr<ExitCode> operator()() {
    const absl::StatusOr<Address> leader = Begin();
    if (!leader.ok()) {
      return leader.status();
    }
    if (command_.fill) {
      if (const absl::Status status = Measure(command_.series.BatchedFill(), {*leader});
          !status.ok()) {
        return status;
      }
    }
    for (const Mix& mix : command_.series.mixes) {
      for (const int concurrency : command_.series.concurrencies) {
        const absl::Status status =
            Measure(command_.series.LoadFor(mix, concurrency),
                    command_.all_endpoints ? command_.endpoints : std::vector<Address>{*leader});
        if (!status.ok()) {
          return status;
        }
      }
    }
    return failed_ ? ExitCode::kFailed : ExitCode::kOk;
  }

 private:
  // Prints the heading. Returns the leader, or the first endpoint if no load needs the leader.
  absl::StatusOr<Address> Begin() {
    const bool leader = !command_.all_endpoints || command_.fill;
    const Duration timeout = command_.series.load.timeout;
    const absl::StatusOr<Address> address =
        leader ? FindLeader(*api_, command_.endpoints, timeout) : command_.endpoints.front();
    if (!address.ok()) {
      return address.status();
    }
    const absl::StatusOr<NodeStatus> status = api_->Status(*address, timeout);
    if (!status.ok()) {
      return status.status();
    }
    if (!json_) {
      const KeySpace& space = command_.series.load.space;
      std::cout << api_->name() << " " << status->version << " at "
                << (command_.all_endpoints ? "all endpoints" : address->ToString()) << ", "
                << WithCommas(space.keys) << " keys of " << space.key_size << " bytes, "
                << DescribeValues(space) << "\n"
                << TableHeader() << std::flush;
    }
    return address;
  }

  absl::Status Measure(LoadOptions options, const std::vector<Address>& addresses) {
    const std::string name = options.requests != 0 ? "fill" : options.mix.ToString();
    Progress progress(absl::StrCat(name, ", ", options.concurrency, " in flight"));
    options.progress = [&progress](int percent) { progress.Show(percent); };
    absl::StatusOr<LoadResult> result = RunLoad(*api_, addresses, options, command_.servers);
    progress.Clear();
    if (!result.ok()) {
      return result.status();
    }
    const Measurement measurement{.store = api_->name(),
                                  .workload = name,
                                  .mix = options.mix,
                                  .concurrency = options.concurrency,
                                  .rate = options.rate,
                                  .result = *std::move(result)};
    std::cout << (json_ ? ToJson(measurement) : TableRows(measurement)) << std::flush;
    const std::string failures = DescribeFailures(measurement);
    std::cerr << failures;
    failed_ = failed_ || measurement.failed();
    return std::cout ? absl::OkStatus() : absl::UnavailableError("cannot write to standard output");
  }

  const RunCommand& command_;
  const bool json_;
  const std::unique_ptr<Api> api_;
  bool failed_ = false;
};

class Comparer {
 public:
  Comparer(const CompareCommand& command, bool json) : command_(command), json_(json) {}

  absl::Status Run() {
    absl::Status status = StartBoth();
    if (!status.ok()) {
      return status;
    }
    if (!json_) {
      std::cout << comparison_.Title() << "\n" << std::flush;
    }
    status.Update(CompareLoad(command_.series.BatchedFill()));
    for (int round = 0; round < command_.rounds; ++round) {
      for (std::size_t i = 0; status.ok() && i < command_.series.mixes.size(); ++i) {
        for (const int concurrency : command_.series.concurrencies) {
          status.Update(
              CompareLoad(command_.series.LoadFor(command_.series.mixes[i], concurrency)));
        }
      }
    }
    for (const Scenario& scenario : kScenarios) {
      const bool wanted = std::find(command_.scenarios.begin(), command_.scenarios.end(),
                                    scenario.name) != command_.scenarios.end();
      status.Update(wanted && status.ok() ? CompareScenario(scenario) : status);
    }
    return status;
  }

  // Writes the results, which are partial after a failure.
  absl::Status WriteReports() const {
    std::cout << (json_ ? ToJson(comparison_) : ToText(comparison_)) << std::flush;
    if (!std::cout) {
      return absl::UnavailableError("cannot write to standard output");
    }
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
    absl::StatusOr<std::unique_ptr<TempDirectory>> directory =
        TempDirectory::Make(command_.directory);
    if (!directory.ok()) {
      return directory.status();
    }
    directory_ = *std::move(directory);
    if (directory_->in_memory()) {
      std::cerr
          << "lockstep-bench: " << command_.directory
          << " is in memory, so no write waits for a disk: choose another directory with --dir\n";
    }
    const absl::StatusOr<net::TlsFiles> tls = MakeCertificates();
    if (!tls.ok()) {
      return tls.status();
    }
    for (std::size_t store = 0; store < 2; ++store) {
      ClusterConfig config = command_.clusters.at(store);
      config.tls = *tls;
      absl::StatusOr<std::unique_ptr<Cluster>> cluster =
          Cluster::Start(config, directory_->path() / std::to_string(store));
      if (!cluster.ok()) {
        return cluster.status();
      }
      clusters_.at(store) = *std::move(cluster);
      const absl::StatusOr<std::string> version = clusters_.at(store)->Version();
      if (!version.ok()) {
        return version.status();
      }
      comparison_.names.at(store) = config.name;
      comparison_.versions.at(store) = *version;
    }
    comparison_.space = command_.series.load.space;
    comparison_.to_follower = command_.to_follower;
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
      absl::StatusOr<Measurement> measurement = Measure(*clusters_.at(store), options);
      if (!measurement.ok()) {
        return measurement.status();
      }
      pair.at(store) = *std::move(measurement);
    }
    const auto same = std::find_if(comparison_.loads.begin(), comparison_.loads.end(),
                                   [&pair](const ComparedLoad& load) {
                                     return load.first().workload == pair[0].workload &&
                                            load.first().concurrency == pair[0].concurrency;
                                   });
    (same == comparison_.loads.end() ? comparison_.loads.emplace_back() : *same)
        .pairs.push_back(std::move(pair));
    return absl::OkStatus();
  }

  absl::StatusOr<Measurement> Measure(Cluster& cluster, LoadOptions options) {
    const absl::StatusOr<std::size_t> leader = cluster.Leader();
    if (!leader.ok()) {
      return leader.status();
    }
    const std::string& name = cluster.config().name;
    const bool fills = options.requests != 0;
    const std::string workload = fills ? "fill" : options.mix.ToString();
    Progress progress(absl::StrCat(name, ", ", workload, ", ", options.concurrency, " in flight"));
    options.progress = [&progress](int percent) { progress.Show(percent); };
    options.sessions = options.sessions && !cluster.config().uses_etcd_api;
    const std::size_t target =
        command_.to_follower && !fills ? (*leader + 1) % cluster.size() : *leader;
    absl::StatusOr<LoadResult> result =
        RunLoad(cluster.api(), {cluster.endpoints()[target]}, options, cluster.servers());
    progress.Clear();
    if (!result.ok()) {
      return absl::Status(result.status().code(),
                          absl::StrCat(name, ", ", workload, ": ", result.status().message()));
    }
    Measurement measurement{.store = name,
                            .workload = workload,
                            .mix = options.mix,
                            .concurrency = options.concurrency,
                            .rate = options.rate,
                            .result = *std::move(result),
                            .disk_bytes = cluster.DiskBytes()};
    if (json_) {
      std::cout << ToJson(measurement) << std::flush;
    }
    std::cerr << DescribeFailures(measurement);
    failed_ = failed_ || measurement.failed();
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
        const absl::StatusOr<double> number =
            scenario.measure(*clusters_.at(store), command_.series.Fill());
        if (!number.ok()) {
          return number.status();
        }
        numbers.at(store) = *number;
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

}  // namespace

ExitCode Compare(const CompareCommand& command, bool json) {
  Comparer comparer(command, json);
  absl::Status status = comparer.Run();
  const absl::Status written = comparer.WriteReports();
  for (const absl::Status& one : {status, written}) {
    if (!one.ok()) {
      std::cerr << "lockstep-bench: " << std::string(one.message()) << "\n";
    }
  }
  return status.ok() && written.ok() && !comparer.failed() ? ExitCode::kOk : ExitCode::kFailed;
}

ExitCode Run(const RunCommand& command, bool json) {
  absl::StatusOr<std::shared_ptr<const rpc::TlsClient>> tls = rpc::TlsClient::Load(command.tls);
  if (!tls.ok()) {
    return Fail(tls.status());
  }
  const absl::StatusOr<ExitCode> code = Runner(command, json, *std::move(tls))();
  return code.ok() ? *code : Fail(code.status());
}

}  // namespace lockstep::server::bench
