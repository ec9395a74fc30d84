#include "server/shell/daemon/daemon.h"

#include <fcntl.h>
#include <google/protobuf/stubs/logging.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "server/node/base/memory_ceiling.h"
#include "server/node/base/version.h"
#include "server/node/datadir/corruption_marker.h"
#include "server/node/datadir/divergence.h"
#include "server/node/membership/identity.h"
#include "server/node/membership/start.h"
#include "server/shell/auth/system_crypto.h"
#include "server/shell/config/command_line.h"
#include "server/shell/config/etcd/command_line.h"
#include "server/shell/daemon/launcher.h"
#include "server/shell/daemon/node.h"
#include "server/shell/driver/driver.h"
#include "server/shell/observe/audit_log.h"
#include "server/shell/observe/log.h"
#include "server/shell/os/line_writer.h"
#include "server/shell/os/listener.h"
#include "server/shell/os/mailbox.h"
#include "server/shell/os/memory_limit.h"
#include "server/shell/os/memory_purger.h"
#include "server/shell/os/notify.h"
#include "server/shell/os/system_host.h"
#include "server/shell/rpc/certificates.h"

namespace lockstep::server {
namespace {

constexpr char kEtcd[] = "etcd";

// What ends the wait of the main thread.
struct Signal {
  int number = 0;
};
struct DiskFailed {
  bool is_corruption = false;
};
struct Expelled {
  std::string why;
};
struct Diverged {
  std::string why;
};
using Ending = std::variant<Signal, DiskFailed, Expelled, Diverged>;

// What the disk may take on top of the shutdown's own time before the process ends anyway.
constexpr Duration kShutdownGrace = Seconds(5);

// How long the end of the process waits for who reads its last lines.
constexpr Duration kLastLinesWithin = Seconds(1);

// How often a node that starts looks whether the cluster knows where clients reach it.
constexpr std::chrono::milliseconds kLookEvery(20);

// What the process writes once it runs. Never destroyed: threads use it until the process ends.
struct Output {
  LineWriter standard{STDOUT_FILENO};
  LineWriter error{STDERR_FILENO};
  std::vector<std::unique_ptr<LineWriter>> files;
  std::vector<LineWriter*> log = {&error};  // all that get the lines of the log

  void Flush() {
    error.Flush(kLastLinesWithin);
    standard.Flush(kLastLinesWithin);
    for (const std::unique_ptr<LineWriter>& file : files) {
      file->Flush(kLastLinesWithin);
    }
  }
};

int Code(ExitCode code) { return static_cast<int>(code); }

// The process is over, whatever its destructors would still do: detached threads may
// run. Nobody who does not read can keep it.
[[noreturn]] void End(int code, Output* output) {
  output->Flush();
  std::_Exit(code);
}

// The same, but whoever waits for the process is told that the signal has ended it.
[[noreturn]] void EndBySignal(int number, Output* output) {
  output->Flush();
  std::signal(number, SIG_DFL);
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, number);
  pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
  std::raise(number);
  std::_Exit(128 + number);
}

// Where the log goes. Returns what is wrong with it; empty if nothing is.
std::string OpenLog(const std::vector<std::string>& names, Output* output) {
  output->log.clear();
  for (const std::string& name : names) {
    if (name == "stderr") {
      output->log.push_back(&output->error);
    } else if (name == "stdout") {
      output->log.push_back(&output->standard);
    } else {
      const int file = open(name.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
      if (file < 0) {
        return absl::StrCat("--log-outputs: ", name, ": ", std::strerror(errno));
      }
      output->files.push_back(std::make_unique<LineWriter>(file));
      output->log.push_back(output->files.back().get());
    }
  }
  return "";
}

// All threads inherit the mask, so that only the thread that waits for these signals gets them.
sigset_t BlockSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int number : {SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2}) {
    sigaddset(&signals, number);
  }
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  std::signal(SIGPIPE, SIG_IGN);  // a closed standard error must not end a node
  return signals;
}

// SIGTERM or SIGINT. The log is on standard error and needs no reopening, and a session that ends
// must not take its node along: other signals are told, and nothing else.
int WaitForEnd(const sigset_t& signals, NodeLog* log) {
  while (true) {
    int number = 0;
    sigwait(&signals, &number);
    if (number == SIGTERM || number == SIGINT) {
      return number;
    }
    log->Write(LogLevel::kInfo, "signal-ignored", {Field("signal", strsignal(number))});
  }
}

// The first signal asks for a clean shutdown, a second one ends the process at once.
void WaitForSignals(const sigset_t& signals, Mailbox<Ending>* endings, NodeLog* log,
                    Output* output) {
  endings->Put(Signal{WaitForEnd(signals, log)});
  const int second = WaitForEnd(signals, log);
  log->Write(LogLevel::kWarning, "forced-exit", {Field("signal", strsignal(second))});
  End(Code(ExitCode::kForced), output);
}

std::string DescribeReady(const Settings& settings, const Node::Addresses& addresses) {
  return absl::StrCat("lockstepd: node ", settings.node_id.value, " is ready: clients ",
                      addresses.client.ToString(), ", peers ", addresses.peer.ToString(),
                      ", metrics ", addresses.metrics ? addresses.metrics->ToString() : "off");
}

// Ends the process if a stop takes longer than it should: a supervisor waits for it.
void StartWatchdog(Duration limit, NodeLog* log, Output* output) {
  std::thread([limit, log, output] {
    std::this_thread::sleep_for(std::chrono::nanoseconds(limit.ns));
    log->Write(LogLevel::kError, "shutdown-hangs", {Field("after_ms", limit)});
    End(Code(ExitCode::kFailure), output);
  }).detach();
}

int FailToStart(const StartFailure& failure, NodeLog* log) {
  log->Write(LogLevel::kError, "start-failed",
             {Field("error", failure.text), Field("exit_code", Code(failure.code))});
  return Code(failure.code);
}

void LogFlags(const StartedAsEtcd& etcd, NodeLog* log) {
  std::vector<Field> fields;
  for (const auto& [name, value] : etcd.flags) {
    std::uint64_t number = 0;
    fields.push_back(absl::SimpleAtoi(value, &number) ? Field(name, number) : Field(name, value));
  }
  log->Write(LogLevel::kInfo, "flags", fields);
  for (const std::string& note : etcd.notes) {
    log->Write(LogLevel::kWarning, "flags", {Field("note", note)});
  }
}

// Who has waited for etcd to be ready finds a cluster that answers, and the member in its list. False if
// the process is to end first.
bool AwaitPublished(const Node& node, const Mailbox<Ending>& endings) {
  while (endings.size() == 0 && !node.IsPublished()) {
    std::this_thread::sleep_for(kLookEvery);
  }
  return endings.size() == 0;
}

void ReportReady(const Settings& settings, const Node::Addresses& addresses, NodeLog* log,
                 Output* output) {
  if (settings.etcd) {
    log->Write(LogLevel::kInfo, "member-confirmed", {});
  }
  log->Write(
      LogLevel::kInfo, "ready",
      {Field("client", addresses.client.ToString()), Field("peer", addresses.peer.ToString()),
       Field("metrics", addresses.metrics ? addresses.metrics->ToString() : "off")});
  if (!settings.etcd) {
    output->standard.Put(DescribeReady(settings, addresses));
  }
  NotifySupervisor("READY=1");
}

// `ended_by` becomes the signal that has asked for the end, if it was one.
int Run(Settings settings, NodeLog* log, Mailbox<Ending>* endings, Output* output, int* ended_by) {
  if (settings.memory_bytes_max == 0) {
    settings.memory_bytes_max = MemoryLimit();
  }
  ApplyMemoryCeiling(&settings);
  const std::unique_ptr<PeriodicTask> purger = StartMemoryPurger(settings.memory_bytes_max);
  if (settings.etcd) {
    LogFlags(*settings.etcd, log);
  }
  log->Write(LogLevel::kInfo, "starting",
             {Field("version", kVersion), Field("cluster", settings.cluster_name),
              Field("data_dir", settings.data_dir), Field("members", settings.members.size()),
              Field("pid", getpid()), Field("memory_bytes_max", settings.memory_bytes_max),
              Field("open_files_max", RaiseOpenFilesLimit(settings.open_files_max))});
  SystemLauncher launcher(
      log,
      {.on_disk_failure =
           [endings](bool is_corruption) { endings->Put(DiskFailed{is_corruption}); },
       .on_expelled = [endings](std::string why) { endings->Put(Expelled{std::move(why)}); },
       .on_diverged = [endings](std::string why) { endings->Put(Diverged{std::move(why)}); }},
      [endings] { return endings->size() > 0; });
  const auto started = StartMember(launcher, &settings);
  if (std::holds_alternative<std::monostate>(started)) {
    log->Write(LogLevel::kInfo, "stopped", {Field("reason", "before the node had joined")});
    return Code(ExitCode::kOk);
  }
  if (const auto* failure = std::get_if<StartFailure>(&started)) {
    if (failure->code == ExitCode::kExpelled) {
      output->error.Put("lockstepd: " + failure->text);
    }
    return FailToStart(*failure, log);
  }
  const std::unique_ptr<Node> node = launcher.TakeNode();
  const Node::Addresses& addresses = node->addresses();
  if (settings.etcd) {
    log->Write(LogLevel::kInfo,
               settings.clients_use_tls() ? "serving-client-traffic-securely"
                                          : "serving-client-traffic-insecurely",
               {Field("traffic", "grpc+http"), Field("address", addresses.client.ToString())});
  }
  if (!settings.etcd || AwaitPublished(*node, *endings)) {
    ReportReady(settings, addresses, log, output);
  }

  std::vector<Ending> received;
  endings->TakeAll(std::nullopt, &received);
  NotifySupervisor("STOPPING=1");
  StartWatchdog(settings.shutdown_timeout + kShutdownGrace, log, output);
  if (const auto* failed = std::get_if<DiskFailed>(&received.front())) {
    if (failed->is_corruption) {
      MarkSuspectOrLog(SystemFileSystem(), settings.data_dir, log);
    }
    node->Stop(Duration{0});
    return Code(ExitCode::kDiskFailed);
  }
  if (const auto* diverged = std::get_if<Diverged>(&received.front())) {
    if (const absl::Status status =
            MarkDiverged(SystemFileSystem(), settings.data_dir, diverged->why);
        !status.ok()) {
      log->Write(LogLevel::kError, "divergence-not-noted",
                 {Field("error", std::string(status.message()))});
    }
    node->Stop(Duration{0});
    return Code(ExitCode::kDiskFailed);
  }
  const auto* expelled = std::get_if<Expelled>(&received.front());
  if (expelled != nullptr) {
    if (const absl::Status status = RecordExpulsion(SystemFileSystem(), settings); !status.ok()) {
      log->Write(LogLevel::kError, "divergence-not-noted",
                 {Field("error", std::string(status.message()))});
    }
    // The event was logged; this is for who started the node by hand.
    output->error.Put("lockstepd: " + DescribeExpulsion(settings, expelled->why));
  }
  if (const auto* signal = std::get_if<Signal>(&received.front())) {
    *ended_by = signal->number;
  }
  const Instant begin = Driver::Now();
  log->Write(
      LogLevel::kInfo, "shutting-down",
      {expelled != nullptr ? Field("reason", expelled->why)
                           : Field("signal", strsignal(std::get<Signal>(received.front()).number)),
       Field("at_most_ms", settings.shutdown_timeout)});
  const bool clean = node->Stop(settings.shutdown_timeout);
  log->Write(clean ? LogLevel::kInfo : LogLevel::kWarning, "stopped",
             {Field("clean", clean ? "yes" : "no"), Field("took_ms", Driver::Now() - begin)});
  return Code(expelled != nullptr ? ExitCode::kExpelled : ExitCode::kOk);
}

std::vector<std::string> Environment() {
  std::vector<std::string> variables;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    variables.emplace_back(*variable);
  }
  return variables;
}

// A program that is called etcd is etcd, and so is one that is told so by its first argument.
absl::StatusOr<Invocation> ReadCommandLine(const std::string& program,
                                           std::vector<std::string> arguments) {
  const bool is_told = !arguments.empty() && arguments.front() == kEtcd;
  if (!is_told && std::filesystem::path(program).filename() != kEtcd) {
    return ParseCommandLine(arguments);
  }
  if (is_told) {
    arguments.erase(arguments.begin());
  }
  return etcd::ParseCommandLine(arguments, Environment());
}

}  // namespace

int RunDaemon(int argc, char** argv, const StateMachineType* state_machine) {
  // Debian's Abseil otherwise keeps a graph of all locks that gRPC takes, as debug builds do.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  absl::StatusOr<Invocation> invocation = ReadCommandLine(argv[0], {argv + 1, argv + argc});
  if (invocation.ok() && invocation->checks_only) {
    invocation->print = "The configuration is valid.\n";
    absl::Status keys = Certificates::Check(invocation->settings);
    keys.Update(LoadAuthCrypto(invocation->settings).status());
    keys.Update(AuditLog::Check(invocation->settings.audit_log, invocation->settings.data_dir));
    if (!keys.ok()) {
      invocation = keys;
    }
  }
  if (!invocation.ok()) {
    std::cerr << "lockstepd: " << std::string(invocation.status().message()) << "\n";
    return Code(ExitCode::kUsage);
  }
  if (invocation->print) {
    std::cout << *invocation->print << std::flush;
    if (!std::cout) {
      std::cerr << "lockstepd: cannot write to standard output\n";
      return Code(ExitCode::kFailure);
    }
    return Code(ExitCode::kOk);
  }
  invocation->settings.core.state_machine = state_machine;
  const Settings& settings = invocation->settings;
  // Data is not for everybody on the machine; what its group may is the operator's business.
  umask(umask(0) | 0007);
  const sigset_t signals = BlockSignals();
  // Never destroyed, either.
  auto* const output = new Output();
  if (settings.etcd) {
    if (const std::string failure = OpenLog(settings.etcd->log_outputs, output); !failure.empty()) {
      std::cerr << "lockstepd: " << failure << "\n";
      return Code(ExitCode::kUsage);
    }
  }
  auto* const log = new NodeLog(settings.node_id, settings.log_level, settings.log_format,
                                [output](const std::string& line) {
                                  bool is_taken = true;
                                  for (LineWriter* const writer : output->log) {
                                    is_taken = writer->Put(line) && is_taken;
                                  }
                                  return is_taken;
                                });
  // protobuf would block on standard error to report malformed requests, whose clients get an error.
  google::protobuf::SetLogHandler(nullptr);
  auto* const endings = new Mailbox<Ending>();
  std::thread([=] { WaitForSignals(signals, endings, log, output); }).detach();
  int ended_by = 0;
  const int code = Run(settings, log, endings, output, &ended_by);
  if (settings.etcd && ended_by != 0) {
    EndBySignal(ended_by, output);
  }
  End(code, output);
}

}  // namespace lockstep::server
