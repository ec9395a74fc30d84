#include "server/tools/bench/run_command.h"

#include <iostream>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/tools/bench/find_leader.h"
#include "server/tools/bench/progress.h"
#include "server/tools/bench/report.h"

namespace lockstep::server::bench {
namespace {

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

}  // namespace

ExitCode Run(const RunCommand& command, bool json) {
  absl::StatusOr<std::shared_ptr<const rpc::TlsClient>> tls = rpc::TlsClient::Load(command.tls);
  if (!tls.ok()) {
    return Fail(tls.status());
  }
  const absl::StatusOr<ExitCode> code = Runner(command, json, *std::move(tls))();
  return code.ok() ? *code : Fail(code.status());
}

}  // namespace lockstep::server::bench
