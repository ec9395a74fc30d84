// The flags: the only place in lockstepd that sees CLI11, whose header takes seconds to compile.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <iterator>
#include <list>
#include <sstream>

#include "absl/strings/str_cat.h"
#include "server/node/base/version.h"
#include "server/shell/config/command_line.h"
#include "server/shell/config/table.h"

namespace lockstep::server {
namespace {

// CLI11's own texts differ in form with every kind of error and may span lines.
std::string OneLine(std::string text) {
  for (char& c : text) {
    c = c == '\n' ? ' ' : c;
  }
  while (!text.empty() && text.back() == ' ') {
    text.pop_back();
  }
  return text;
}

struct Given {
  const Setting* setting;
  CLI::Option* option;
  std::vector<std::string> values;
};

// CLI11 does not break long lines.
std::string Wrapped(const std::string& text) {
  constexpr std::size_t kWidth = 64;
  std::string wrapped;
  std::size_t line_begin = 0;
  std::istringstream words(text);
  for (std::string word; words >> word;) {
    if (wrapped.size() > line_begin) {
      const bool fits = wrapped.size() - line_begin + 1 + word.size() <= kWidth;
      wrapped += fits ? " " : "\n";
      line_begin = fits ? line_begin : wrapped.size();
    }
    wrapped += word;
  }
  return wrapped;
}

// Returns the setting's position in kCommonSettings. All others share the next rank, and the internal ones the last.
std::size_t HelpRank(const Setting* setting) {
  const auto position =
      std::ranges::find(kCommonSettings, setting->name) - std::begin(kCommonSettings);
  return static_cast<std::size_t>(position) + (setting->group == kInternalGroup ? 1 : 0);
}

// CLI11 lists groups and options in the order in which they are added.
std::vector<const Setting*> SettingsInHelpOrder() {
  std::vector<const Setting*> settings;
  for (const Setting& setting : AllSettings()) {
    settings.push_back(&setting);
  }
  std::ranges::stable_sort(settings, {}, &HelpRank);
  return settings;
}

void AddSetting(CLI::App& app, const Setting& setting, Given* given) {
  given->setting = &setting;
  given->option =
      app.add_option(absl::StrCat("--", setting.name), given->values, Wrapped(setting.help));
  const bool is_common = HelpRank(&setting) < std::size(kCommonSettings);
  given->option->group(is_common ? "Common" : setting.group)
      ->type_name(setting.value_name)
      ->expected(1)
      ->allow_extra_args(false)
      ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
  if (const std::string shown = setting.show(Settings()); !shown.empty()) {
    given->option->default_str(shown);
  }
}

absl::Status Apply(const Given& given, Settings* settings) {
  if (given.values.empty()) {
    return absl::OkStatus();
  }
  const std::string flag = absl::StrCat("--", given.setting->name);
  if (given.setting->kind != SettingKind::kList && given.values.size() > 1) {
    return absl::InvalidArgumentError(
        absl::StrCat(flag, ": given ", given.values.size(), " times"));
  }
  if (const absl::Status status = ApplySetting(*given.setting, given.values, settings);
      !status.ok()) {
    return absl::InvalidArgumentError(absl::StrCat(flag, ": ", std::string(status.message())));
  }
  return absl::OkStatus();
}

}  // namespace

std::string DescribeExitCodes() {
  return R"(Exit codes:
  0  graceful shutdown (SIGTERM or SIGINT), or --help, --version or --check-config succeeded
  1  the node failed for a reason that has no code of its own
     Restart: yes
  2  invalid flags or configuration file; standard error names the cause
     Restart: no
  3  the data directory is unusable, and was left unchanged: locked, not accessible, corrupt
     and not repairable, of a newer format, or of another node or cluster
     Restart: no
  4  a listen address is in use or cannot be bound; the data was not opened
     Restart: once the address is free
  5  reading or writing the data failed at run time: full disk, I/O error or corruption
     Restart: after corruption yes, otherwise once the cause is fixed
  6  a second signal interrupted the graceful shutdown
     Restart: yes
  7  the node was removed from its cluster, or has lost the data it had as a member
     Restart: no
  8  the cluster rejected the node (--join), or was bootstrapped without it (--bootstrap-expect)
     Restart: no
)";
}

absl::StatusOr<Invocation> ParseCommandLine(const std::vector<std::string>& arguments) {
  CLI::App app(
      "Runs one node of a Lockstep cluster, a replicated, linearizable key-value store.\n"
      "To try it, run 'lockstepd etcd': one node that serves clients at 127.0.0.1:2379.",
      "lockstepd");
  app.get_formatter()->column_width(34);
  app.set_help_flag("");  // handled here, so that a wrong flag beside it is still an error
  std::vector<std::string> config_files;
  bool help = false;
  bool version = false;
  bool check_config = false;
  app.add_option("--config", config_files,
                 "Path to a TOML file with any of the settings; flags override it.")
      ->type_name("FILE")
      ->expected(1)
      ->allow_extra_args(false)
      ->multi_option_policy(CLI::MultiOptionPolicy::TakeAll)
      ->group("Program");
  app.add_flag("--check-config", check_config, "Validate the settings and the TLS files, and exit.")
      ->group("Program");
  app.add_flag("--version", version, "Print the program and format versions, and exit.")
      ->group("Program");
  app.add_flag("--help,-h", help, "Print this help and exit.")->group("Program");
  std::list<Given> given;  // options keep pointers to their values
  for (const Setting* const setting : SettingsInHelpOrder()) {
    AddSetting(app, *setting, &given.emplace_back());
  }
  app.footer(
      "A setting's key in the TOML file is its flag without the dashes: election-timeout-ms = "
      "500.\n"
      "peer, join and discover take a list of strings. Durations and sizes may have a unit: "
      "\"2s\",\n"
      "\"1h30m\", \"64KiB\".\n\n"
      "Subcommands:\n"
      "  etcd  Run in place of etcd, with its flags, environment variables and configuration "
      "file.\n\n" +
      DescribeExitCodes());

  try {
    std::vector<std::string> reversed(arguments.rbegin(), arguments.rend());
    app.parse(std::move(reversed));
  } catch (const CLI::ExtrasError&) {
    const std::vector<std::string> extras = app.remaining();
    return absl::InvalidArgumentError(
        absl::StrCat("unknown argument '", extras.empty() ? std::string() : extras.front(), "'"));
  } catch (const CLI::ParseError& error) {
    return absl::InvalidArgumentError(OneLine(error.what()));
  }
  Invocation invocation;
  if (help) {
    invocation.print = app.help();
    return invocation;
  }
  if (version) {
    invocation.print = DescribeVersion("lockstepd");
    return invocation;
  }
  if (config_files.size() > 1) {
    return absl::InvalidArgumentError(
        absl::StrCat("--config: given ", config_files.size(), " times"));
  }
  if (!config_files.empty()) {
    const absl::Status status = ReadConfigFile(config_files.front(), &invocation.settings);
    if (!status.ok()) {
      return status;
    }
  }
  for (const Given& one : given) {
    if (const absl::Status status = Apply(one, &invocation.settings); !status.ok()) {
      return status;
    }
  }
  if (const absl::Status status = Check(invocation.settings); !status.ok()) {
    return !arguments.empty() ? status
                              : absl::InvalidArgumentError(absl::StrCat(
                                    status.message(),
                                    "; see --help, or run 'lockstepd etcd' to try a single node"));
  }
  invocation.checks_only = check_config;
  return invocation;
}

}  // namespace lockstep::server
