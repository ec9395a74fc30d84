#include "server/tools/ctl/run.h"

#include <grpc/support/log.h>

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/client.h"
#include "net/shell/mutex.h"
#include "server/tools/ctl/default_endpoint.h"
#include "server/tools/ctl/job/job.h"
#include "server/tools/ctl/options.h"
#include "server/tools/ctl/output/output.h"

namespace lockstep::server::ctl {
namespace {

// Writes the output and returns the exit code. If the write fails, the code warns scripts of the incomplete output.
int WriteOutput(const Printed& printed) {
  std::cout << printed.out << std::flush;
  std::cerr << printed.err;
  if (std::cout) {
    return static_cast<int>(printed.code);
  }
  std::cerr << "lockstepctl: cannot write to standard output\n";
  const bool done = printed.code == ExitCode::kOk || printed.code == ExitCode::kNotFound ||
                    printed.code == ExitCode::kConditionFailed;
  return static_cast<int>(done ? ExitCode::kNotWritten : printed.code);
}

int Usage(const absl::Status& status, bool json) {
  Printed printed = PrintError(status, ExitCode::kUsage);
  if (json) {
    printed.out = PrintInvalid(status, true).out;
  }
  return WriteOutput(printed);
}

// Records the last TLS error, which gRPC reports only in its log.
class TlsErrorLog {
 public:
  // Captures gRPC's log, unless GRPC_VERBOSITY requests that it be printed.
  static void Install() {
    if (std::getenv("GRPC_VERBOSITY") == nullptr) {
      gpr_set_log_function(&OnLogLine);
    }
  }
  static std::string last() {
    const net::MutexLock lock(mutex_);
    return last_;
  }

 private:
  static void OnLogLine(gpr_log_func_args* line) {
    constexpr std::string_view kMark = "SSL routines:";
    const std::string_view text = line->message;
    if (const std::size_t found = text.find(kMark); found != std::string_view::npos) {
      const net::MutexLock lock(mutex_);
      last_ = text.substr(text.find_first_not_of(':', found + kMark.size()));
    }
  }

  // Never destroyed: gRPC's threads write until the process ends.
  static inline net::Mutex& mutex_ = *new net::Mutex;
  static inline std::string& last_ ABSL_GUARDED_BY(mutex_) = *new std::string;
};

// Runs the command. If it fails, appends the likely cause of a failed connection.
Printed RunWithAdvice(Command& command, const Context& context) {
  Printed printed = command.Run(context);
  if (printed.code != ExitCode::kNotDone && printed.code < ExitCode::kWarning) {
    return printed;
  }
  if (const std::string tls_error = TlsErrorLog::last(); !tls_error.empty()) {
    absl::StrAppend(&printed.err, "lockstepctl: TLS: ", tls_error, "\n");
  }
  if (command.needs() >= Command::Needs::kEndpoints && context.uses_default_endpoint) {
    printed.err += DefaultEndpointAdvice();
  }
  return printed;
}

}  // namespace

int RunCommandLine(const std::vector<std::string>& arguments) {
  if (!arguments.empty() && arguments.front() == kSupervisorArgument) {
    return SuperviseJob({arguments.begin() + 1, arguments.end()});
  }
  absl::StatusOr<Invocation> invocation = ParseCommandLine(arguments);
  if (!invocation.ok()) {
    return Usage(invocation.status(),
                 std::find(arguments.begin(), arguments.end(), "--json") != arguments.end());
  }
  if (invocation->print) {
    return WriteOutput({ExitCode::kOk, *invocation->print, ""});
  }
  Command& command = *invocation->command;
  Context& context = invocation->context;
  if (command.needs() >= Command::Needs::kEndpoints && !context.discovery_srv.empty()) {
    net::DnsOptions dns = context.dns;
    dns.timeout = std::min(dns.timeout, context.timeout);
    absl::StatusOr<std::vector<std::string>> found =
        net::LookUpService(net::kClientService, context.discovery_srv, dns);
    if (!found.ok()) {
      return WriteOutput(
          Print(net::NotDone{net::ErrorKind::kUnreachable, std::string(found.status().message())},
                context.json));
    }
    context.endpoints = *std::move(found);
  }
  if (command.needs() < Command::Needs::kClient) {
    return WriteOutput(RunWithAdvice(command, context));
  }
  const absl::StatusOr<std::unique_ptr<net::Client>> client =
      net::Client::Connect(ClientOptionsOf(context));
  if (!client.ok()) {
    return Usage(client.status(), context.json);
  }
  TlsErrorLog::Install();
  context.client = client->get();
  return WriteOutput(RunWithAdvice(command, context));
}

}  // namespace lockstep::server::ctl
