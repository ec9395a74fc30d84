#include "server/shell/daemon/daemon.h"

#include <google/protobuf/stubs/logging.h>
#include <pthread.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "server/node/base/settings.h"
#include "server/node/base/version.h"
#include "server/node/datadir/markers.h"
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
#include "server/shell/os/memory.h"
#include "server/shell/os/private_files.h"
#include "server/shell/os/processors.h"
#include "server/shell/os/system_host.h"
#include "server/shell/peers/secrets.h"
#include "server/shell/rpc/certificates.h"

// Null unless gcc has instrumented the program, as for scripts/optimize-server.
extern "C" [[gnu::weak]] void WriteProfile() asm("__gcov_dump");

namespace lockstep::server {
namespace {

// Sends a line of sd_notify(3), such as "READY=1". Does nothing without $NOTIFY_SOCKET. Never blocks.
void NotifySupervisor(const std::string& state) {
  const char* const given = std::getenv("NOTIFY_SOCKET");
  const std::string_view path = given == nullptr ? "" : given;
  sockaddr_un address{};
  if (path.empty() || path.size() >= sizeof(address.sun_path)) {
    return;
  }
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, path.size());
  if (path.front() == '@') {
    address.sun_path[0] = '\0';  // unix(7): an abstract address
  }
  const int socket_fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (socket_fd < 0) {
    return;
  }
  const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
  sendto(socket_fd, state.data(), state.size(), MSG_NOSIGNAL,
         reinterpret_cast<const sockaddr*>(&address), length);
  close(socket_fd);
}

constexpr char kEtcd[] = "etcd";

// The events that make the main thread stop the node.
struct Signal {
  int number = 0;
};
struct DiskFailed {
  bool is_corruption = false;
};
struct Removed {
  std::string why;
};
struct Diverged {
  std::string why;
};
using StopReason = std::variant<Signal, DiskFailed, Removed, Diverged>;

// Extra time for the disk after the shutdown timeout, before the process exits anyway.
constexpr Duration kShutdownGrace = Seconds(5);

// How long an exit waits for the readers of the last output.
constexpr Duration kFlushTimeout = Seconds(1);

// How often a starting node checks whether its client address is in the member list.
constexpr std::chrono::milliseconds kPublishPollInterval(20);

// The process's output streams. Never destroyed: threads use them until the process exits.
struct Output {
  LineWriter standard{STDOUT_FILENO};
  LineWriter error{STDERR_FILENO};
  std::vector<std::unique_ptr<LineWriter>> files;
  std::vector<LineWriter*> log = {&error};  // the log's destinations

  void Flush() {
    error.Flush(kFlushTimeout);
    standard.Flush(kFlushTimeout);
    for (const std::unique_ptr<LineWriter>& file : files) {
      file->Flush(kFlushTimeout);
    }
  }
};

int Code(ExitCode code) { return static_cast<int>(code); }

// Exits without running destructors, since detached threads may still run. A stalled reader cannot block it.
[[noreturn]] void Exit(int code, Output* output) {
  output->Flush();
  if (WriteProfile != nullptr) {
    WriteProfile();
  }
  std::_Exit(code);
}

// Like Exit(), but the parent sees the process as killed by the signal.
[[noreturn]] void ExitBySignal(int number, Output* output) {
  output->Flush();
  std::signal(number, SIG_DFL);
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, number);
  pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
  std::raise(number);
  std::_Exit(128 + number);
}

// Opens the log's destinations. Returns an error message, or "" on success.
std::string OpenLog(const std::vector<std::string>& names, Output* output) {
  output->log.clear();
  for (const std::string& name : names) {
    if (name == "stderr") {
      output->log.push_back(&output->error);
    } else if (name == "stdout") {
      output->log.push_back(&output->standard);
    } else {
      auto file = LineWriter::OpenFile(name, SharedMode(0640));
      if (!file.ok()) {
        return absl::StrCat("--log-outputs: ", file.status().message());
      }
      output->files.push_back(*std::move(file));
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

// Returns false if the process writes no log file.
bool ReopenLogFiles(NodeLog* log) {
  const auto results = LineWriter::ReopenFiles();
  for (const auto& [path, status] : results) {
    if (status.ok()) {
      log->Write(LogLevel::kInfo, "log-reopened", {Field("path", path)});
    } else {
      log->Write(LogLevel::kError, "log-not-reopened",
                 {Field("error", std::string(status.message()))});
    }
  }
  return !results.empty();
}

// Waits for SIGTERM or SIGINT. SIGHUP only reopens the log files, because a closed terminal must not stop the node.
int WaitForStopSignal(const sigset_t& signals, NodeLog* log) {
  while (true) {
    int number = 0;
    sigwait(&signals, &number);
    if (number == SIGTERM || number == SIGINT) {
      return number;
    }
    if (number != SIGHUP || !ReopenLogFiles(log)) {
      log->Write(LogLevel::kInfo, "signal-ignored", {Field("signal", strsignal(number))});
    }
  }
}

// The first signal requests a graceful shutdown, and the second exits immediately.
void WaitForSignals(const sigset_t& signals, Mailbox<StopReason>* stop_reasons, NodeLog* log,
                    Output* output) {
  stop_reasons->Put(Signal{WaitForStopSignal(signals, log)});
  const int second = WaitForStopSignal(signals, log);
  log->Write(LogLevel::kWarning, "forced-exit", {Field("signal", strsignal(second))});
  Exit(Code(ExitCode::kForced), output);
}

std::string DescribeReady(const Settings& settings, const Node::Addresses& addresses) {
  return absl::StrCat("lockstepd: node ", settings.node_id.value, " is ready: clients ",
                      addresses.client.ToString(), ", peers ", addresses.peer.ToString(),
                      ", metrics ", addresses.metrics ? addresses.metrics->ToString() : "off");
}

// Exits if the shutdown takes longer than `limit`, because a supervisor is waiting.
void StartWatchdog(Duration limit, NodeLog* log, Output* output) {
  std::thread([limit, log, output] {
    std::this_thread::sleep_for(std::chrono::nanoseconds(limit.ns));
    log->Write(LogLevel::kError, "shutdown-hangs", {Field("after_ms", limit)});
    Exit(Code(ExitCode::kFailure), output);
  }).detach();
}

int FailToStart(const StartFailure& failure, NodeLog* log) {
  log->Write(LogLevel::kError, "start-failed",
             {Field("error", failure.text), Field("exit_code", Code(failure.code))});
  return Code(failure.code);
}

void LogFlags(const EtcdModeSettings& etcd, NodeLog* log) {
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

// For etcd, "ready" means that the cluster responds and lists this member. Returns false if a stop comes first.
bool AwaitPublished(const Node& node, const Mailbox<StopReason>& stop_reasons) {
  while (stop_reasons.size() == 0 && !node.IsPublished()) {
    std::this_thread::sleep_for(kPublishPollInterval);
  }
  return stop_reasons.size() == 0;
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

// Returns the exit code. Sets `stop_signal` if a signal caused the stop.
int Run(Settings settings, NodeLog* log, Mailbox<StopReason>* stop_reasons, Output* output,
        int* stop_signal) {
  if (settings.memory_bytes_max == 0) {
    settings.memory_bytes_max = DefaultMemoryCeiling();
  }
  if (settings.client_threads == 0) {
    settings.client_threads = DefaultClientThreads(UsableProcessors());
  }
  for (const auto& [name, value] : ApplyMemoryCeiling(&settings)) {
    log->Write(LogLevel::kWarning, "setting-lowered",
               {Field("setting", name), Field("value", value),
                Field("memory_bytes_max", settings.memory_bytes_max)});
  }
  StartMemoryPurger(settings.memory_bytes_max);
  if (settings.etcd) {
    LogFlags(*settings.etcd, log);
  }
  log->Write(LogLevel::kInfo, "starting",
             {Field("version", kVersion), Field("cluster", settings.cluster_name),
              Field("data_dir", settings.data_dir), Field("members", settings.members.size()),
              Field("pid", getpid()), Field("memory_bytes_max", settings.memory_bytes_max),
              Field("open_files_max", RaiseOpenFilesLimit(settings.open_files_max)),
              Field("client_threads", settings.client_threads)});
  SystemLauncher launcher(
      log,
      {.on_disk_failure =
           [stop_reasons](bool is_corruption) { stop_reasons->Put(DiskFailed{is_corruption}); },
       .on_expelled =
           [stop_reasons](std::string why) { stop_reasons->Put(Removed{std::move(why)}); },
       .on_diverged =
           [stop_reasons](std::string why) { stop_reasons->Put(Diverged{std::move(why)}); }},
      [stop_reasons] { return stop_reasons->size() > 0; });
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
  if (!settings.etcd || AwaitPublished(*node, *stop_reasons)) {
    ReportReady(settings, addresses, log, output);
  }

  std::vector<StopReason> received;
  stop_reasons->TakeAll(std::nullopt, &received);
  NotifySupervisor("STOPPING=1");
  StartWatchdog(settings.shutdown_timeout + kShutdownGrace, log, output);
  if (const auto* failed = std::get_if<DiskFailed>(&received.front())) {
    if (failed->is_corruption) {
      MarkSuspectOrLog(SystemFileSystem(), settings.data_dir, log);
    }
    node->Stop(Duration{0});
    return Code(ExitCode::kDiskFailed);
  }
  const auto log_if_not_recorded = [log](const absl::Status& status) {
    if (!status.ok()) {
      log->Write(LogLevel::kError, "divergence-not-noted",
                 {Field("error", std::string(status.message()))});
    }
  };
  if (const auto* diverged = std::get_if<Diverged>(&received.front())) {
    log_if_not_recorded(MarkDiverged(SystemFileSystem(), settings.data_dir, diverged->why));
    node->Stop(Duration{0});
    return Code(ExitCode::kDiskFailed);
  }
  const auto* removed = std::get_if<Removed>(&received.front());
  if (removed != nullptr) {
    log_if_not_recorded(RecordExpulsion(SystemFileSystem(), settings));
    // The event is already logged; this line is for an operator at the terminal.
    output->error.Put("lockstepd: " + DescribeExpulsion(settings, removed->why));
  }
  if (const auto* signal = std::get_if<Signal>(&received.front())) {
    *stop_signal = signal->number;
  }
  const Instant begin = Driver::Now();
  log->Write(
      LogLevel::kInfo, "shutting-down",
      {removed != nullptr ? Field("reason", removed->why)
                          : Field("signal", strsignal(std::get<Signal>(received.front()).number)),
       Field("at_most_ms", settings.shutdown_timeout)});
  const bool clean = node->Stop(settings.shutdown_timeout);
  log->Write(clean ? LogLevel::kInfo : LogLevel::kWarning, "stopped",
             {Field("clean", clean ? "yes" : "no"), Field("took_ms", Driver::Now() - begin)});
  return Code(removed != nullptr ? ExitCode::kExpelled : ExitCode::kOk);
}

std::vector<std::string> EnvironmentVariables() {
  std::vector<std::string> variables;
  for (char** variable = environ; *variable != nullptr; ++variable) {
    variables.emplace_back(*variable);
  }
  return variables;
}

// Uses etcd's flags if the program's name or its first argument is "etcd".
absl::StatusOr<Invocation> ReadCommandLine(const std::string& program,
                                           std::vector<std::string> arguments) {
  const bool has_subcommand = !arguments.empty() && arguments.front() == kEtcd;
  if (!has_subcommand && std::filesystem::path(program).filename() != kEtcd) {
    return ParseCommandLine(arguments);
  }
  if (has_subcommand) {
    arguments.erase(arguments.begin());
  }
  return etcd::ParseCommandLine(arguments, EnvironmentVariables());
}

}  // namespace

int RunDaemon(int argc, char** argv, const StateMachineType* state_machine) {
  // Debian's Abseil otherwise keeps a graph of all locks that gRPC takes, as debug builds do.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
  absl::StatusOr<Invocation> invocation = ReadCommandLine(argv[0], {argv + 1, argv + argc});
  if (invocation.ok() && invocation->checks_only) {
    invocation->print = "The configuration is valid.\n";
    const auto warnings = Certificates::Check(invocation->settings);
    for (const std::string& warning : warnings.value_or(std::vector<std::string>())) {
      std::cerr << "lockstepd: warning: " << warning << "\n";
    }
    absl::Status keys = warnings.status();
    keys.Update(LoadAuthCrypto(invocation->settings).status());
    keys.Update(PeerSecrets::Load(invocation->settings).status());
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
  MakeNewFilesPrivate();
  MakeDataPrivate(settings.data_dir);
  if (!settings.wal_dir.empty()) {
    MakeDataPrivate(settings.wal_dir);
  }
  const sigset_t signals = BlockSignals();
  // Never destroyed.
  auto* const output = new Output();
  if (settings.etcd) {
    if (const std::string failure = OpenLog(settings.etcd->log_outputs, output); !failure.empty()) {
      std::cerr << "lockstepd: " << failure << "\n";
      return Code(ExitCode::kUsage);
    }
  }
  auto* const log = new NodeLog(settings.node_id, settings.log_level, settings.log_format,
                                [output](const std::string& line) {
                                  bool is_queued = true;
                                  for (LineWriter* const writer : output->log) {
                                    is_queued = writer->Put(line) && is_queued;
                                  }
                                  return is_queued;
                                });
  // protobuf would block on standard error to report malformed requests, whose clients get an error.
  google::protobuf::SetLogHandler(nullptr);
  auto* const stop_reasons = new Mailbox<StopReason>();
  std::thread([=] { WaitForSignals(signals, stop_reasons, log, output); }).detach();
  int stop_signal = 0;
  const int code = Run(settings, log, stop_reasons, output, &stop_signal);
  if (settings.etcd && stop_signal != 0) {
    ExitBySignal(stop_signal, output);
  }
  Exit(code, output);
}

}  // namespace lockstep::server
