// The process that a test starts in place of etcd (sim/shell/stand_in.h).

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <stdexcept>
#include <system_error>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "server/shell/config/etcd/command_line.h"
#include "server/shell/config/etcd/flags.h"
#include "server/shell/observe/log.h"
#include "sim/hunt/hunt.h"
#include "sim/shell/crash_trace.h"
#include "sim/shell/front.h"
#include "sim/shell/journal.h"
#include "sim/shell/stand_in.h"

namespace lockstep::sim {
namespace {

namespace fs = std::filesystem;

void LogAsEtcd(server::LogLevel level, const char* event,
               const std::vector<server::Field>& fields) {
  absl::FPrintF(stderr, "%s\n",
                server::FormatLine(server::LogFormat::kEtcd, std::chrono::system_clock::now(),
                                   level, {}, event, fields));
}

std::vector<server::Address> ClientAddresses(const server::Settings& settings) {
  if (settings.etcd->initial_cluster.size() != 1 || settings.etcd->joins) {
    throw std::runtime_error(
        "the stand-in is a cluster of one member, so --initial-cluster cannot name others");
  }
  if (!settings.metrics_urls.empty()) {
    throw std::runtime_error(
        "the stand-in serves metrics only on its client ports: remove --listen-metrics-urls");
  }
  if (fs::exists(fs::path(settings.data_dir) / "member")) {
    throw std::runtime_error("the stand-in cannot load the data of etcd in " + settings.data_dir);
  }
  std::vector<server::Address> addresses;
  for (const server::Url& url : settings.client_urls) {
    if (url.is_encrypted || !url.socket_path.empty()) {
      throw std::runtime_error("the stand-in serves only http URLs, not " + url.ToString());
    }
    addresses.push_back(url.address);
  }
  return addresses;
}

// A simulated member has its own limits and timeouts. Flags that restrict access are refused instead.
void ReportIgnoredFlags(const server::EtcdModeSettings& etcd) {
  std::vector<std::string> ignored;
  for (const auto& [name, value] : etcd.flags) {
    const server::etcd::Flag& flag = *server::etcd::FindFlag(name);
    if (value == flag.default_value || name == "name" || name == "data-dir" ||
        name.ends_with("-urls") || name.starts_with("initial-cluster")) {
      continue;
    }
    if (flag.is_security()) {
      throw std::runtime_error("the stand-in cannot enforce --" + name);
    }
    ignored.push_back("--" + name);
  }
  if (!ignored.empty()) {
    LogAsEtcd(server::LogLevel::kWarning, "stand-in",
              {server::Field("ignored", absl::StrJoin(ignored, " "))});
  }
}

// Returns the journal of the cluster in `data_dir`. A link there names it, so that removing the directory removes the
// data. Each run has its own link, and so begins without data.
fs::path JournalFor(const fs::path& data_dir, const fs::path& run) {
  fs::create_directories(data_dir);
  const fs::path link = data_dir / ("lockstep-sim-" + run.filename().string());
  if (!fs::is_symlink(link)) {
    const std::int64_t now = std::chrono::steady_clock::now().time_since_epoch().count();
    fs::create_symlink(run / absl::StrFormat("%020d-%d%s", now, getpid(), kJournalSuffix), link);
  }
  const fs::path journal = fs::read_symlink(link);
  // The descriptor holds the lock until this process exits.
  const std::string lock_path = journal.string() + ".lock";
  const int lock = open(lock_path.c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600);
  if (lock < 0 || flock(lock, LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) {
      throw std::system_error(errno, std::generic_category(), "cannot lock " + lock_path);
    }
    throw std::runtime_error("another process uses the data directory " + data_dir.string());
  }
  return journal;
}

void ServeAsEtcd(const fs::path& run, const server::Settings& settings) {
  LiveOptions options{.output = CommandOutput::kCaptured,
                      .measures_starvation = false,
                      .addresses = ClientAddresses(settings)};
  ReportIgnoredFlags(*settings.etcd);
  const fs::path path = JournalFor(settings.data_dir, run);
  options.on_recorded = JournalWriter(path);
  options.on_ready = [&] {
    LogAsEtcd(server::LogLevel::kInfo, "ready",
              {server::Field("client", options.addresses.front().ToString())});
  };
  CatchInterrupts();
  TraceCrashes();
  // The run reports a failure when it replays the journal.
  RunLive(ReadJournal(fs::exists(path) ? path : run / "plan"), options);
}

}  // namespace

int RunAsEtcd(const std::string& directory, const std::vector<std::string>& arguments) {
  std::vector<std::string> environment;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    environment.emplace_back(*variable);
  }
  try {
    const absl::StatusOr<server::Invocation> invocation =
        server::etcd::ParseCommandLine(arguments, environment);
    ThrowIfError(invocation.status());
    if (invocation->print.has_value()) {
      absl::PrintF("%s", *invocation->print);
    } else if (!invocation->checks_only) {
      ServeAsEtcd(directory, invocation->settings);
    }
    return kExitClean;
  } catch (const std::runtime_error& error) {
    absl::FPrintF(stderr, "lockstep-sim: etcd: %s\n", error.what());
    return kExitFailure;
  }
}

}  // namespace lockstep::sim
