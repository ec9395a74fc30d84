#include "server/tools/ctl/copy_command.h"

#include <csignal>
#include <cstdint>
#include <memory>

#include "absl/strings/str_cat.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/import/copier.h"
#include "server/tools/ctl/json.h"
#include "server/tools/ctl/progress_lines.h"

namespace lockstep::server::ctl {
namespace {

net::ClientOptions SourceOf(const CopyCommand& command, const Invocation& invocation) {
  net::ClientOptions options = ClusterOf(invocation);
  options.endpoints = command.endpoints;
  options.tls = command.tls;
  options.user = command.user;
  options.password = command.password;
  return options;
}

bool IsIgnored(int signal_number) {
  struct sigaction action = {};
  return sigaction(signal_number, nullptr, &action) == 0 && action.sa_handler == SIG_IGN;
}

class Terminal final : public ImportConsole {
 public:
  void Tell(const std::string& text) override { ctl::Tell(text); }
  void ShowProgress(const std::string& text) override {
    progress_.Show([&text] { return text; });
  }

  Request request() override {
    const int signal = bench::InterruptedBy();
    // A closed terminal does not mean that the source's clients have been stopped.
    return signal == 0 ? Request::kNone : signal == SIGHUP ? Request::kAbort : Request::kFinish;
  }

  void Finishing() override {
    for (const int number : {SIGINT, SIGTERM, SIGHUP}) {
      if (!IsIgnored(number)) {
        std::signal(number, SIG_DFL);
      }
    }
  }

 private:
  ProgressLines progress_;
};

Printed Print(const CopyResult& result, bool json) {
  if (result.error) {
    Printed printed = PrintIncomplete(*result.error, result.has_changed_keys, json);
    if (result.error->kind == net::ErrorKind::kClosed) {
      printed.code = static_cast<ExitCode>(128 + bench::InterruptedBy());
    }
    if (result.is_unfinished) {
      printed.err +=
          "lockstepctl: the import is incomplete: do not switch clients; the same command resumes "
          "it\n";
    }
    return printed;
  }
  if (json) {
    return {ExitCode::kOk,
            Json().Bool("ok", true)
                    .Number("keys", result.keys)
                    .Number("source_revision", static_cast<std::uint64_t>(result.source_revision))
                    .Bool("source_changed", result.source_changed)
                    .Bool("revision_advanced", result.revision_advanced)
                    .Object() +
                "\n",
            ""};
  }
  return {ExitCode::kOk,
          absl::StrCat("imported ", result.keys, " keys, up to revision ", result.source_revision,
                       " of the source: clients can use them here\n"),
          ""};
}

}  // namespace

Printed Run(const CopyCommand& command, const Invocation& invocation, net::Client& client) {
  const bool nohup = IsIgnored(SIGHUP);
  bench::CatchInterrupts();
  if (nohup) {
    std::signal(SIGHUP, SIG_IGN);
  }
  const absl::StatusOr<std::unique_ptr<net::Client>> source =
      net::Client::Connect(SourceOf(command, invocation));
  if (!source.ok()) {
    return {ExitCode::kUsage, "",
            absl::StrCat("lockstepctl: --from: ", std::string(source.status().message()), "\n")};
  }
  const CopyOptions options{.prefix = command.prefix,
                            .overwrite = command.overwrite,
                            .once = command.once,
                            .keep_history = command.keep_history};
  Terminal terminal;
  return Print(CopyCluster(options, **source, client, terminal), invocation.json);
}

}  // namespace lockstep::server::ctl
