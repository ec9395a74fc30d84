#include "sim/shell/stand_in.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <set>
#include <stdexcept>
#include <system_error>
#include <tuple>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "server/shell/config/etcd/command_line.h"
#include "server/shell/config/etcd/flags.h"
#include "server/shell/observe/log.h"
#include "server/shell/os/read_file.h"
#include "sim/hunt/hunt_report.h"
#include "sim/plan/format/recording.h"
#include "sim/plan/format/text.h"
#include "sim/shell/front.h"
#include "sim/trace/describe.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

namespace fs = std::filesystem;

constexpr char kJournalSuffix[] = ".journal";

fs::path MakeDirectoryIn(const fs::path& parent, const char* prefix) {
  std::string path = fs::absolute(parent / prefix).string() + "-XXXXXX";
  if (mkdtemp(path.data()) == nullptr) {
    throw std::system_error(errno, std::generic_category(),
                            "cannot create a directory in " + parent.string());
  }
  return path;
}

// Ignores a last line that a killed process has left incomplete.
Plan ReadJournal(const fs::path& path) {
  const absl::StatusOr<std::string> text = server::ReadFile(path);
  ThrowIfError(text.status());
  std::string error;
  std::optional<Plan> plan = ReadPlan(text->substr(0, text->rfind('\n') + 1), &error);
  if (!plan.has_value()) {
    throw std::runtime_error(path.string() + ": " + error);
  }
  return *std::move(plan);
}

// ---- The run

// Replays a cluster's journal, and ends it with the command's `verdict`.
LiveResult Conclude(const fs::path& journal, const std::string& verdict) {
  LiveResult result{.recorded = ReadJournal(journal)};
  std::vector<ProgramInput>& inputs = result.recorded.recording.inputs;
  result.calls =
      static_cast<std::uint64_t>(std::ranges::count_if(inputs, &ProgramInput::begins_call));
  inputs.push_back({.at = inputs.empty() ? kProgramStart : inputs.back().at,
                    .kind = ProgramInput::Kind::kExit,
                    .data = verdict});
  const auto drive = [&result](World& world) {
    const absl::Cleanup collect = [&] {
      result.log = world.program().log();
      result.requests = {world.program().requests()};
    };
    world.Run();
  };
  result.run = RunPlan(result.recorded, {.drive = drive});
  return result;
}

auto Relevance(const LiveResult& result) {
  const std::optional<Failure>& failure = result.run.failure;
  const bool has_hint = std::ranges::any_of(
      result.log, [](const std::string& line) { return line.starts_with("hint: "); });
  return std::tuple(failure && failure->property != kProgramFailed, has_hint,
                    result.run.faults != FaultCounts(), result.calls > 0);
}

LiveResult Merge(LiveResult command, const std::set<fs::path>& journals) {
  LiveResult merged = command;
  FaultCounts faults{};
  command.requests.clear();
  for (const fs::path& journal : journals) {
    std::string verdict = command.recorded.recording.inputs.back().data;
    if (!verdict.empty() && journals.size() > 1) {
      verdict.insert(
          std::min(verdict.find('\n'), verdict.size()),
          absl::StrCat("\nnote: this describes cluster ", command.requests.size() + 1, " of the ",
                       journals.size(), " that the command started, each without data"));
    }
    LiveResult cluster = Conclude(journal, verdict);
    std::ranges::transform(faults, cluster.run.faults, faults.begin(), std::plus());
    command.calls += cluster.calls;
    command.requests.push_back(std::move(cluster.requests.at(0)));
    if (Relevance(cluster) >= Relevance(merged)) {
      merged = std::move(cluster);
    }
  }
  command.run = merged.run;
  command.run.faults = faults;
  command.recorded = std::move(merged.recorded);
  command.log = std::move(merged.log);
  return command;
}

// ---- The stand-in's process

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
  if (flock(open((journal.string() + ".lock").c_str(), O_CREAT | O_RDWR | O_CLOEXEC, 0600),
            LOCK_EX | LOCK_NB) != 0) {
    throw std::runtime_error("another process uses the data directory " + data_dir.string());
  }
  return journal;
}

void ServeAsEtcd(const fs::path& run, const server::Settings& settings) {
  LiveOptions options{.captures = true, .addresses = ClientAddresses(settings)};
  ReportIgnoredFlags(*settings.etcd);
  const fs::path path = JournalFor(settings.data_dir, run);
  std::ofstream journal;
  options.on_recorded = [&](const Plan& recorded, std::size_t unchanged) {
    if (unchanged == 0) {
      ReplaceFile(path, WritePlan(recorded));
      journal = std::ofstream(path, std::ios::app);
    } else if (!(journal << Describe(recorded.recording.inputs.back()) << '\n' << std::flush)) {
      throw std::runtime_error("cannot write " + path.string());
    }
  };
  options.on_ready = [&] {
    LogAsEtcd(server::LogLevel::kInfo, "ready",
              {server::Field("client", options.addresses.front().ToString())});
  };
  CatchInterrupts();
  // The run reports a failure when it replays the journal.
  RunLive(ReadJournal(fs::exists(path) ? path : run / "plan"), options);
}

}  // namespace

StandIn::StandIn() : directory_(MakeDirectoryIn(fs::temp_directory_path(), "lockstep-sim")) {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0 || (cleaner_ = fork()) < 0) {
    const int error = errno;
    fs::remove(directory_);
    throw std::system_error(error, std::generic_category(), "cannot start a process");
  }
  if (cleaner_ == 0) {
    setpgid(0, 0);  // survives signals to the group
    close(ends[1]);
    for (char byte = 0; read(ends[0], &byte, 1) < 0 && errno == EINTR;) {
    }
    std::error_code ignored;
    fs::remove_all(directory_, ignored);
    _exit(0);
  }
  close(ends[0]);
  pipe_ = ends[1];
}

StandIn::~StandIn() {
  close(pipe_);
  while (waitpid(cleaner_, nullptr, 0) < 0 && errno == EINTR) {
  }
}

LiveResult StandIn::Run(const Plan& plan, LiveOptions options) const {
  const fs::path run = MakeDirectoryIn(directory_, "run");
  const absl::Cleanup remove = [&run] {
    std::error_code ignored;
    fs::remove_all(run, ignored);
  };
  Plan healthy = plan;
  healthy.recording = {.fails_on_hints = plan.recording.fails_on_hints};
  ReplaceFile(run / "plan", WritePlan(healthy));
  healthy.faults.clear();
  // A script, since a test may start it with an empty environment.
  ReplaceFile(
      run / "etcd",
      absl::StrCat("#!/bin/sh\nexec ", ShellQuoted(fs::read_symlink("/proc/self/exe").string()),
                   " stand-in ", ShellQuoted(run.string()), " -- etcd \"$@\"\n"));
  fs::permissions(run / "etcd", fs::perms::owner_all);
  if (access((run / "etcd").c_str(), X_OK) != 0) {
    throw std::runtime_error("programs in " + directory_.parent_path().string() +
                             " cannot run: set TMPDIR to another directory");
  }
  const char* const path = std::getenv("PATH");
  options.environment = {
      {"PATH", absl::StrCat(run.string(), ":", path != nullptr ? path : "/usr/bin:/bin")},
      {"TEST_ASSET_ETCD", run / "etcd"}};
  LiveResult command = RunLive(healthy, options);
  std::set<fs::path> journals;  // in the order of their creation
  for (const fs::directory_entry& entry : fs::directory_iterator(run)) {
    if (entry.path().extension() == kJournalSuffix) {
      journals.insert(entry.path());
    }
  }
  LiveResult result = Merge(std::move(command), journals);
  for (const std::string& line :
       options.captures || journals.empty() ? std::vector<std::string>() : result.log) {
    absl::FPrintF(stderr, "lockstep-sim: %s\n", line);
  }
  return result;
}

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
