#include "sim/shell/stand_in.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <set>
#include <stdexcept>
#include <system_error>
#include <tuple>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "sim/faults/faults.h"
#include "sim/hunt/hunt_report.h"
#include "sim/plan/format/text.h"
#include "sim/shell/journal.h"
#include "sim/shell/unused_faults.h"
#include "sim/trace/describe.h"
#include "sim/world/world.h"

namespace lockstep::sim {
namespace {

namespace fs = std::filesystem;

fs::path MakeDirectoryIn(const fs::path& parent, const char* prefix) {
  std::string path = fs::absolute(parent / prefix).string() + "-XXXXXX";
  if (mkdtemp(path.data()) == nullptr) {
    throw std::system_error(errno, std::generic_category(),
                            "cannot create a directory in " + parent.string());
  }
  return path;
}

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
      result.log = world.cluster().program().log();
      result.requests = {world.cluster().program().requests()};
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
                    !result.run.notices.pending.empty(), result.run.faults != FaultCounts(),
                    result.calls > 0);
}

LiveResult Merge(const Plan& plan, LiveResult command, const std::set<fs::path>& journals) {
  LiveResult merged = command;
  FaultCounts faults{};
  std::vector<FaultNotice> pending;
  std::vector<std::string> log;  // of all clusters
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
    pending.insert(pending.end(), cluster.run.notices.pending.begin(),
                   cluster.run.notices.pending.end());
    log.insert(log.end(), cluster.log.begin(), cluster.log.end());
    command.calls += cluster.calls;
    command.requests.push_back(std::move(cluster.requests.at(0)));
    if (Relevance(cluster) >= Relevance(merged)) {
      merged = std::move(cluster);
    }
  }
  merged.run.starvation = command.run.starvation;
  command.run = merged.run;
  command.run.notices.pending = std::move(pending);
  for (const Fault& fault : journals.empty() ? plan.faults : std::vector<Fault>()) {
    command.run.notices.unused.push_back({DescribeForUser(fault), "the command started no etcd"});
  }
  WithdrawUnused(log, merged.log, &command.run);
  command.run.faults = faults;
  command.recorded = std::move(merged.recorded);
  command.log = std::move(merged.log);
  return command;
}

}  // namespace

StandIn::StandIn(const fs::path& parent) : directory_(MakeDirectoryIn(parent, "lockstep-sim")) {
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
  Plan healthy = WithoutRecording(plan);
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
  LiveResult result = Merge(plan, std::move(command), journals);
  for (const std::string& line : options.output == CommandOutput::kCaptured || journals.empty()
                                     ? std::vector<std::string>()
                                     : result.log) {
    absl::FPrintF(stderr, "lockstep-sim: %s\n", line);
  }
  return result;
}

}  // namespace lockstep::sim
