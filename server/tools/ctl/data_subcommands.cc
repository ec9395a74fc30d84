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
      "export", "Print all keys, or those with a prefix, as they were at one moment: JSON lines.");
  sub->add_option("PREFIX", a->prefix, "Only keys that begin with it.");
  sub->add_option("--revision,--rev", a->revision, "As the keys were at this revision.")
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
    return Invalid("import: expected FILE or --from, and not both");
  }
  if (!a.from.empty()) {
    return MakeCopy(a);
  }
  if (!a.prefix.empty() || a.once) {
    return Invalid("import: --prefix and --once go with --from");
  }
  if (a.keep_history) {
    return Invalid("import: --keep-history goes with --from");
  }
  return ImportCommand{.file = a.file, .overwrite = a.overwrite};
}

void AddImport(CLI::App& app, Subcommands* all) {
  const auto a = std::make_shared<ImportArguments>();
  CLI::App* const sub = app.add_subcommand(
      "import", "Write keys from a file of export, or take over a running cluster of etcd.");
  sub->add_option("FILE", a->file, "What export has printed; - reads it from standard input.");
  sub->add_flag(
      "--overwrite", a->overwrite,
      "Keys that exist get the imported values. With --from, those that the source does not "
      "have are deleted, too.");
  sub->add_option("--from", a->from, "Client addresses of a running etcd or Lockstep.")
      ->type_name("HOST:PORT,...");
  sub->add_option("--prefix", a->prefix, "With --from: only keys that begin with it.")
      ->type_name("TEXT");
  sub->add_flag("--once", a->once, "With --from: copy the current revision and exit.");
  sub->add_flag("--keep-history", a->keep_history,
                "With --from: do not advance this cluster's revision, which compacts its history. "
                "Clients must then discard the source's revisions. Implied if this cluster has "
                "keys outside --prefix.");
  sub->add_option("--from-user", a->user,
                  "A user of the source. Environment: LOCKSTEP_FROM_USER, which others do not see.")
      ->type_name("NAME:PASSWORD")
      ->envname("LOCKSTEP_FROM_USER");
  sub->add_flag("--from-tls", a->tls, "As --tls, for the source. The next three do so, too.");
  sub->add_option("--from-cacert", a->ca_file, "As --cacert, for the source.")->type_name("PATH");
  sub->add_option("--from-cert", a->cert_file, "As --cert, for the source.")->type_name("PATH");
  sub->add_option("--from-key", a->key_file, "As --key, for the source.")->type_name("PATH");
  sub->footer(
      "Keys that exist. From a file: they keep their values, and if one has another than the file, "
      "the exit code is 3. With --from: if there are any (with --prefix: that begin with it), "
      "nothing "
      "is done. --overwrite changes both.\n\n"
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
