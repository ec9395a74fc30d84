#include "server/tools/ctl/options.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstddef>
#include <memory>
#include <numeric>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "server/node/base/address.h"
#include "server/node/base/version.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/default_endpoint.h"
#include "server/tools/ctl/flags.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

constexpr char kFooter[] =
    "A key or value that begins with a dash must follow --, as in: lockstepctl put -- -k -v\n\n"
    "Exit codes:\n"
    "  0  done\n"
    "  1  key, lease or session not found (put with an unknown --lease: 4)\n"
    "  2  invalid arguments; nothing was sent (import: nothing from the invalid line on)\n"
    "  3  put-if-absent, cas, txn: the condition did not hold (txn: 'else' was executed); import: "
    "existing keys have other values or leases; status: the members' data is inconsistent; "
    "alarm disarm: an automatic alarm remains\n"
    "  4  certainly not done: the request had no effect; status: a node did not respond\n"
    "  5  unknown: the request may have taken effect, or still may; lock, elect: lost while held; "
    "import: only partly done\n"
    "  6  done, but writing the result to standard output failed\n"
    "  7  doctor: warnings only\n"
    "  8  doctor: critical findings; status: a node has no leader, is fenced or unprotected, has "
    "the alarm "
    "CORRUPT, or has another cluster's data\n"
    "  9  standby switchover: it had finished earlier, and nothing has moved\n"
    "lock and elect exit with the status of their command.\n";

absl::StatusOr<std::vector<std::string>> ParseEndpoints(const std::string& text) {
  std::vector<std::string> endpoints;
  for (absl::string_view part : absl::StrSplit(text, ',')) {
    const std::string endpoint(absl::StripAsciiWhitespace(part));
    // gRPC would take the beginning of a relative path after "//" for a host.
    if (absl::string_view path = endpoint;
        (absl::ConsumePrefix(&path, "unix://") || absl::ConsumePrefix(&path, "unix:")) &&
        !path.empty()) {
      endpoints.push_back(absl::StrCat("unix:", path));
      continue;
    }
    LOCKSTEP_RETURN_IF_ERROR(Annotate("--endpoints", ParseAddress(endpoint).status()));
    endpoints.push_back(endpoint);
  }
  return endpoints;
}

// The global flags before validation.
struct GlobalFlags {
  std::string endpoints;
  std::string discovery_srv;
  std::string dns_server;
  net::TlsFiles tls;
  std::string user;
  std::string timeout = "10s";
  bool json = false;
  bool version = false;
};

// CLI11 parses "[a,b]" as a list. This prefix escapes such words, and others that CLI11 must not interpret.
constexpr char kEscape = '\x02';

std::string Escaped(const std::string& word) {
  const bool list = !word.empty() && word.front() == '[' && word.back() == ']';
  return list || (!word.empty() && word.front() == kEscape) ? kEscape + word : word;
}

std::string Unescaped(std::string word) {
  if (!word.empty() && word.front() == kEscape) {
    word.erase(0, 1);
  }
  return word;
}

// Makes all options remove the escape prefix from their values.
void UnescapeValues(CLI::App* app) {
  for (CLI::Option* const option : app->get_options()) {
    option->transform(&Unescaped);
  }
  for (CLI::App* const sub : app->get_subcommands([](CLI::App*) { return true; })) {
    UnescapeValues(sub);
  }
}

void AddGlobalFlags(CLI::App& app, GlobalFlags* arguments) {
  app.add_option("--endpoints", arguments->endpoints,
                 "Client addresses of members, or unix:PATH, separated by commas.")
      ->type_name("HOST:PORT,...")
      ->default_str(DefaultEndpoint())
      ->envname("LOCKSTEP_ENDPOINTS");
  app.add_option("--discovery-srv", arguments->discovery_srv,
                 "Domain whose SRV records, _lockstep-client._tcp.DOMAIN, replace --endpoints.")
      ->type_name("DOMAIN")
      ->envname("LOCKSTEP_DISCOVERY_SRV");
  app.add_option("--dns-server", arguments->dns_server,
                 "DNS server for --discovery-srv. Default: the system's.")
      ->type_name("IP:PORT")
      ->envname("LOCKSTEP_DNS_SERVER");
  app.add_flag(
         "--tls", arguments->tls.enabled,
         "Connect with TLS, verified by the system's CAs. Implied by --cacert, --cert and --key.")
      ->envname("LOCKSTEP_TLS");
  app.add_option("--cacert", arguments->tls.ca_file,
                 "CA bundle (PEM) that verifies server certificates.")
      ->type_name("PATH")
      ->envname("LOCKSTEP_CACERT");
  app.add_option("--cert", arguments->tls.cert_file, "Client certificate (PEM) for mutual TLS.")
      ->type_name("PATH")
      ->envname("LOCKSTEP_CERT");
  app.add_option("--key", arguments->tls.key_file, "Private key (PEM) of --cert.")
      ->type_name("PATH")
      ->envname("LOCKSTEP_TLS_KEY");
  app.add_flag("--insecure-skip-tls-verify", arguments->tls.takes_any_certificate,
               "Connect with TLS without verifying server certificates, as auto-tls requires. A "
               "man in the middle is not detected.");
  app.add_option(
         "--user", arguments->user,
         "User name for authentication. Without PASSWORD, it is prompted for or read from standard "
         "input. The environment variable keeps the password out of the process list.")
      ->type_name("NAME[:PASSWORD]")
      ->envname("LOCKSTEP_USER");
  app.add_option("--timeout", arguments->timeout,
                 "Time limit of the command, retries included, such as 500ms or 10s.")
      ->type_name("TIME")
      ->default_str("10s");
  app.add_flag("--json", arguments->json, "Print JSON, one object per line.");
  app.add_flag("--version", arguments->version, "Print the version and exit.");
}

// Sets the endpoints, or the DNS domain that lists them.
absl::Status SetEndpoints(const GlobalFlags& a, Context* context) {
  if (!a.dns_server.empty()) {
    LOCKSTEP_RETURN_IF_ERROR(Annotate("--dns-server", net::CheckDnsServer(a.dns_server)));
    context->dns.server = a.dns_server;
  }
  if (a.discovery_srv.empty()) {
    context->uses_default_endpoint = a.endpoints.empty();
    LOCKSTEP_ASSIGN_OR_RETURN(
        context->endpoints, ParseEndpoints(a.endpoints.empty() ? DefaultEndpoint() : a.endpoints));
    return absl::OkStatus();
  }
  if (!a.endpoints.empty()) {
    return Invalid(
        "--endpoints and --discovery-srv are mutually exclusive; also check LOCKSTEP_ENDPOINTS and "
        "LOCKSTEP_DISCOVERY_SRV");
  }
  LOCKSTEP_RETURN_IF_ERROR(Annotate("--discovery-srv", net::CheckDomain(a.discovery_srv)));
  context->discovery_srv = a.discovery_srv;
  return absl::OkStatus();
}

absl::Status SetUser(const std::string& text, Context* context) {
  const std::size_t colon = text.find(':');
  if (colon == 0) {
    return Invalid("--user: the name is empty");
  }
  context->user = text.substr(0, colon);
  if (colon != std::string::npos) {
    context->password = text.substr(colon + 1);
  } else if (!text.empty()) {
    LOCKSTEP_ASSIGN_OR_RETURN(context->password,
                              ReadPassword("Password of " + text, /*confirms=*/false));
  }
  return absl::OkStatus();
}

absl::Status SetGlobalFlags(const GlobalFlags& parsed, Context* context) {
  LOCKSTEP_ASSIGN_OR_RETURN(context->timeout, ParseTime("--timeout", parsed.timeout));
  LOCKSTEP_RETURN_IF_ERROR(SetEndpoints(parsed, context));
  net::TlsFiles& tls = context->tls = parsed.tls;
  tls.enabled |= !tls.ca_file.empty() || !tls.cert_file.empty() || !tls.key_file.empty() ||
                 tls.takes_any_certificate;
  LOCKSTEP_RETURN_IF_ERROR(net::Check(context->tls));
  return SetUser(parsed.user, context);
}

// Returns the index of the "--" that precedes a program, or the number of arguments if there is none.
std::size_t FindProgram(const CLI::App& app, const std::vector<std::string>& arguments) {
  std::size_t command = 0;
  while (command < arguments.size() && arguments[command].rfind("-", 0) == 0) {
    const CLI::Option* const option = app.get_option_no_throw(arguments[command]);
    command += option != nullptr && option->get_items_expected_max() > 0 ? 2 : 1;
  }
  if (command >= arguments.size() || std::find(std::begin(kWithProgram), std::end(kWithProgram),
                                               arguments[command]) == std::end(kWithProgram)) {
    return arguments.size();
  }
  const auto begin = arguments.begin() + static_cast<std::ptrdiff_t>(command);
  return static_cast<std::size_t>(std::find(begin, arguments.end(), "--") - arguments.begin());
}

std::size_t EditDistance(const std::string& a, const std::string& b) {
  std::vector<std::size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), 0);
  for (const char c : a) {
    std::size_t diagonal = row[0]++;
    for (std::size_t i = 1; i < row.size(); ++i) {
      diagonal = std::exchange(
          row[i], std::min({row[i] + 1, row[i - 1] + 1, diagonal + (c == b[i - 1] ? 0 : 1)}));
    }
  }
  return row.back();
}

// Returns advice if `word` stands in the place of a command, and otherwise an empty string.
std::string SuggestCommand(const CLI::App& app, const std::string& word) {
  if (!app.get_subcommands().empty()) {
    return SuggestCommand(*app.get_subcommands().front(), word);
  }
  const std::vector<const CLI::App*> commands = app.get_subcommands({});
  if (commands.empty()) {
    return "";
  }
  const auto distance = [&word](const CLI::App* each) {
    return EditDistance(word, each->get_name());
  };
  const CLI::App* const nearest = std::ranges::min(commands, {}, distance);
  return distance(nearest) <= 2 ? "; did you mean '" + nearest->get_name() + "'?"
                                : "; --help lists the commands";
}

}  // namespace

absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments) {
  CLI::App app(
      "Command-line client for the keys, members, users and snapshots of a Lockstep cluster.",
      "lockstepctl");
  app.fallthrough();  // global flags may follow the subcommand
  app.get_formatter()->column_width(34);
  GlobalFlags parsed;
  AddGlobalFlags(app, &parsed);
  CommandSet commands;
  for (AddCommand* const add : kCommands) {
    add(app, commands);
  }
  UnescapeValues(&app);
  app.require_subcommand(0, 1);
  app.footer(kFooter);

  Invocation invocation;
  try {
    std::vector<std::string> reversed(arguments.size());
    std::transform(arguments.rbegin(), arguments.rend(), reversed.begin(), Escaped);
    // CLI11 must not look for flags and subcommands in a program's arguments.
    const auto program = reversed.end() - static_cast<std::ptrdiff_t>(FindProgram(app, arguments));
    std::transform(arguments.rbegin(), arguments.rbegin() + (program - reversed.begin()),
                   reversed.begin(), [](const std::string& word) { return kEscape + word; });
    // Accept "help put" for "put --help", and "version" for "--version".
    if (!arguments.empty() && (arguments.front() == "help" || arguments.front() == "version")) {
      reversed.back() = "--" + arguments.front();
      std::rotate(reversed.begin(), reversed.end() - 1, reversed.end());
    }
    app.parse(std::move(reversed));
  } catch (const CLI::CallForHelp&) {
    const CLI::App* chosen = &app;
    std::string path;
    while (!chosen->get_subcommands().empty()) {
      path += chosen->get_name() + " ";
      chosen = chosen->get_subcommands().front();
    }
    invocation.print = path.empty() ? app.help() : chosen->help(path.substr(0, path.size() - 1));
    return invocation;
  } catch (const CLI::ParseError& error) {
    // CLI11 reports a missing argument first, even if an unknown flag was meant as that argument.
    const std::vector<std::string> extras = app.remaining(true);
    const auto unknown = std::find_if(extras.begin(), extras.end(),
                                      [](const std::string& word) { return word != "--"; });
    if (unknown == extras.end()) {
      return Invalid(absl::StrReplaceAll(error.what(), {{"\n", " "}}));
    }
    return Invalid(absl::StrCat(
        "unknown argument '", *unknown, "'",
        unknown->starts_with('-') ? "; a key or value that begins with a dash must follow --"
        : *unknown == "endpoint"  ? "; that is a command of etcdctl: try 'status' or 'doctor'"
                                  : SuggestCommand(app, *unknown)));
  }
  if (parsed.version) {
    invocation.print = DescribeVersion("lockstepctl");
    return invocation;
  }
  absl::StatusOr<std::unique_ptr<Command>> command = commands.TakeSelected(app);
  invocation.context.json = parsed.json;
  // An invalid global flag is reported before a missing command.
  if (!command.ok() || (*command)->needs() >= Command::Needs::kGlobalFlags) {
    LOCKSTEP_RETURN_IF_ERROR(SetGlobalFlags(parsed, &invocation.context));
  }
  LOCKSTEP_ASSIGN_OR_RETURN(invocation.command, std::move(command));
  LOCKSTEP_RETURN_IF_ERROR(invocation.command->Parse(invocation.context));
  return invocation;
}

}  // namespace lockstep::server::ctl
