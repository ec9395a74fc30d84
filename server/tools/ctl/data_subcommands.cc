#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/node/base/address.h"
#include "server/tools/ctl/subcommands.h"

namespace lockstep::server::ctl {
namespace {

void AddExport(CLI::App& app, Subcommands* all) {
  struct Arguments {
    std::string prefix;
    std::optional<std::string> revision;
  };
  const auto a = std::make_shared<Arguments>();
  CLI::App* const sub = app.add_subcommand(
      "export", "Print all keys, or those with a prefix, at one revision, as JSON lines.");
  sub->add_option("PREFIX", a->prefix, "Prefix of the keys to export. Default: all keys.");
  sub->add_option("--revision,--rev", a->revision, "Revision to export. Default: the current one.")
      ->type_name("NUMBER");
  all->push_back({sub, [a]() -> absl::StatusOr<Command> {
                    ExportCommand command{.prefix = a->prefix, .revision = 0};
                    if (const absl::Status status =
                            ParseRevision("export --revision", a->revision, &command.revision);
                        !status.ok()) {
                      return status;
                    }
                    return command;
                  }});
}

struct ImportArguments {
  std::string file;
  bool overwrite = false;
  std::string from;
  std::string user;
  bool tls = false;
  std::string ca_file;
  std::string cert_file;
  std::string key_file;
  std::string prefix;
  bool once = false;
  bool keep_history = false;
};

// "http://" and "https://" as people have them in etcd's settings. The second asks for TLS.
absl::Status ParseSource(const std::string& text, CopyCommand* command) {
  for (absl::string_view part : absl::StrSplit(text, ',')) {
    part = absl::StripAsciiWhitespace(part);
    if (absl::ConsumePrefix(&part, "https://")) {
      command->tls.enabled = true;
    } else {
      absl::ConsumePrefix(&part, "http://");
    }
    absl::ConsumeSuffix(&part, "/");
    const absl::StatusOr<Address> address = ParseAddress(std::string(part));
    if (!address.ok()) {
      return Invalid(absl::StrCat("import --from: ", std::string(address.status().message())));
    }
    command->endpoints.emplace_back(part);
  }
  return absl::OkStatus();
}

absl::StatusOr<Command> MakeCopy(const ImportArguments& a) {
  CopyCommand command{
      .endpoints = {},
      .tls = {.enabled = a.tls || !a.ca_file.empty() || !a.cert_file.empty() || !a.key_file.empty(),
              .ca_file = a.ca_file,
              .cert_file = a.cert_file,
              .key_file = a.key_file},
      .user = "",
      .password = "",
      .prefix = a.prefix,
      .overwrite = a.overwrite,
      .once = a.once,
      .keep_history = a.keep_history};
  if (const absl::Status status = ParseSource(a.from, &command); !status.ok()) {
    return status;
  }
  if (const absl::Status status = net::Check(command.tls); !status.ok()) {
    return Invalid(absl::StrCat("import --from: ", std::string(status.message())));
  }
  const std::size_t colon = a.user.find(':');
  if (!a.user.empty() && (colon == 0 || colon == std::string::npos)) {
    return Invalid("import --from-user: expected NAME:PASSWORD");
  }
  if (!a.user.empty()) {
    command.user = a.user.substr(0, colon);
    command.password = a.user.substr(colon + 1);
  }
  return command;
}

absl::StatusOr<Command> MakeImport(const ImportArguments& a) {
  if (a.file.empty() == a.from.empty()) {
    return Invalid("import: expected either FILE or --from");
  }
  if (!a.from.empty()) {
    return MakeCopy(a);
  }
  if (!a.prefix.empty() || a.once) {
    return Invalid("import: --prefix and --once require --from");
  }
  if (a.keep_history) {
    return Invalid("import: --keep-history requires --from");
  }
  return ImportCommand{.file = a.file, .overwrite = a.overwrite};
}

void AddImport(CLI::App& app, Subcommands* all) {
  const auto a = std::make_shared<ImportArguments>();
  CLI::App* const sub = app.add_subcommand(
      "import", "Import keys from the output of export, or migrate from a running etcd cluster.");
  sub->add_option("FILE", a->file, "File written by export; - reads standard input.");
  sub->add_flag(
      "--overwrite", a->overwrite,
      "Overwrite existing keys. With --from, also delete keys that the source does not have.");
  sub->add_option("--from", a->from,
                  "Client addresses of the source, a running etcd or Lockstep cluster.")
      ->type_name("HOST:PORT,...");
  sub->add_option("--prefix", a->prefix, "Prefix of the keys to import. Requires --from.")
      ->type_name("TEXT");
  sub->add_flag("--once", a->once,
                "Copy the current revision and exit, without following changes. Requires --from.");
  sub->add_flag("--keep-history", a->keep_history,
                "Do not advance this cluster's revision, which compacts its history. Clients must "
                "then discard the source's revisions. Requires --from; implied if this cluster has "
                "keys outside --prefix.");
  sub->add_option("--from-user", a->user,
                  "User name and password for the source. The environment variable keeps the "
                  "password out of the process list.")
      ->type_name("NAME:PASSWORD")
      ->envname("LOCKSTEP_FROM_USER");
  sub->add_flag("--from-tls", a->tls,
                "Connect to the source with TLS, verified by the system's CAs. Implied by "
                "--from-cacert, --from-cert and --from-key.");
  sub->add_option("--from-cacert", a->ca_file,
                  "CA bundle (PEM) that verifies the source's server certificates.")
      ->type_name("PATH");
  sub->add_option("--from-cert", a->cert_file, "Client certificate (PEM) to present to the source.")
      ->type_name("PATH");
  sub->add_option("--from-key", a->key_file, "Private key (PEM) of --from-cert.")
      ->type_name("PATH");
  sub->footer(
      "Without --overwrite, existing keys are never changed. An import from a file skips them, and "
      "exits with 3 if one differs from the file. An import with --from does nothing if the target "
      "has any key (with --prefix: any key with that prefix).\n\n"
      "--from advances this cluster's revision beyond the source's, copies all leases, and copies "
      "the keys in their order of creation. Then it follows the source's changes and reports when "
      "it has caught up. Stop the clients, send Ctrl-C or SIGTERM, and after exit code 0 start "
      "them with this cluster. Exit code 0 means that a comparison of all keys found no "
      "difference. After an interruption the same command resumes; the key lockstep/import marks "
      "an unfinished import.");
  all->push_back({sub, [a] { return MakeImport(*a); }});
}

}  // namespace

void AddDataSubcommands(CLI::App& app, Subcommands* all) {
  AddExport(app, all);
  AddImport(app, all);
}

}  // namespace lockstep::server::ctl
