#include "server/tools/ctl/copy_command.h"

#include <csignal>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/import/copier.h"
#include "server/tools/ctl/import/key_range.h"
#include "server/tools/ctl/output/json.h"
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

// For the probes of authentication, which must not delay the import's own errors much.
constexpr Duration kProbeTimeout = Seconds(3);

// Returns the error of a read of the imported keys, if it is about the credentials.
std::optional<net::Error> DenialOf(net::Client& source, const std::string& prefix) {
  etcdserverpb::RangeRequest request;
  SetKeys(KeysWithPrefix(prefix), &request);
  request.set_count_only(true);
  const net::Outcome<etcdserverpb::RangeResponse> read =
      source.Range(request, {.timeout = kProbeTimeout});
  return read.Is(net::ErrorCause::kUnauthenticated) || read.Is(net::ErrorCause::kPermissionDenied)
             ? read.error()
             : std::nullopt;
}

// Whether the source rejects a client that lacks the import's credentials; etcd 3.4 has no AuthStatus. False if unknown.
bool HasAuthentication(net::ClientOptions source) {
  const bool has_certificate = source.tls.enabled && !source.tls.cert_file.empty();
  if (source.user.empty() && !has_certificate) {
    return false;  // or the import fails
  }
  // TLS may require the certificate. A login overrides its user, and is ignored without authentication.
  source.user = source.password = has_certificate ? "lockstepctl-import-probe" : "";
  const absl::StatusOr<std::unique_ptr<net::Client>> client = net::Client::Connect(source);
  return client.ok() && DenialOf(**client, "").has_value();
}

// Warns, and returns true, if only the source has authentication.
bool WarnIfUnprotected(const net::ClientOptions& source, net::Client& target) {
  if (!HasAuthentication(source)) {
    return false;
  }
  const auto status = target.AuthStatus({.timeout = kProbeTimeout});
  if (!status.done() || status.value().enabled()) {
    return false;
  }
  Tell(
      "warning: authentication is enabled in the source but not in this cluster, where any client "
      "can "
      "read and write the imported keys. Users and roles are not imported: add them, and run "
      "`lockstepctl auth enable`");
  return true;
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

Printed Print(const CopyResult& result, bool is_unprotected, bool json) {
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
                    .Bool("unprotected", is_unprotected)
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
  const net::ClientOptions of_source = SourceOf(command, invocation);
  const absl::StatusOr<std::unique_ptr<net::Client>> source = net::Client::Connect(of_source);
  if (!source.ok()) {
    return {ExitCode::kUsage, "",
            absl::StrCat("lockstepctl: --from: ", std::string(source.status().message()), "\n")};
  }
  const CopyOptions options{.prefix = command.prefix,
                            .overwrite = command.overwrite,
                            .once = command.once,
                            .keep_history = command.keep_history};
  Terminal terminal;
  WarnIfUnprotected(of_source, client);
  CopyResult result = CopyCluster(options, **source, client, terminal);
  if (result.error && (result.error->cause == net::ErrorCause::kUnauthenticated ||
                       result.error->cause == net::ErrorCause::kPermissionDenied)) {
    if (const std::optional<net::Error> denial = DenialOf(**source, command.prefix)) {
      result.error->text =
          absl::StrCat("the source (", absl::StrJoin(command.endpoints, ","), "): ", denial->text,
                       ": name a user who may read the keys with --from-user NAME:PASSWORD or "
                       "LOCKSTEP_FROM_USER");
    }
  }
  // Again: the first warning may have scrolled away, or have been heeded.
  const bool is_unprotected = !result.error && WarnIfUnprotected(of_source, client);
  return Print(result, is_unprotected, invocation.json);
}

}  // namespace lockstep::server::ctl
