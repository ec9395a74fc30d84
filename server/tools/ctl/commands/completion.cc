// `lockstepctl completion`: generates shell completion scripts from the declarations that parsing and --help use.

#include <CLI/CLI.hpp>
#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

struct Subcommand {
  std::string text;
  std::string help;
};
struct Option {
  std::vector<std::string> names;  // including the dashes
  std::string help;
  bool has_value = false;
  bool is_path = false;              // the value is a path
  std::vector<std::string> choices;  // the allowed values; empty: any
};
// The subcommands and options that can follow one command path.
struct Scope {
  std::string path;  // such as "lease grant"; empty before the first command
  std::vector<Subcommand> commands;
  std::vector<Option> options;
};

// Returns the first sentence, without its period.
std::string FirstSentence(const std::string& help) {
  const std::size_t end = help.find(". ");
  std::string text = help.substr(0, end);
  if (!text.empty() && text.back() == '.') {
    text.pop_back();
  }
  return text;
}

Option DescribeOption(const CLI::Option& option) {
  Option described{.names = {}, .help = FirstSentence(option.get_description())};
  for (const std::string& name : option.get_lnames()) {
    described.names.push_back("--" + name);
  }
  described.has_value = option.get_items_expected_max() > 0;
  const std::string type = described.has_value ? option.get_type_name() : "";
  described.is_path = type == "PATH";
  if (type.find('|') != std::string::npos) {
    described.choices = absl::StrSplit(type, '|');
  }
  return described;
}

void CollectScopes(const CLI::App& app, const std::string& path, std::vector<Scope>* scopes) {
  const std::size_t scope = scopes->size();
  scopes->push_back({.path = path, .commands = {}, .options = {}});
  for (const CLI::Option* const option : app.get_options()) {
    if (option->nonpositional() && !option->get_lnames().empty()) {
      (*scopes)[scope].options.push_back(DescribeOption(*option));
    }
  }
  for (const CLI::App* const sub : app.get_subcommands({})) {
    (*scopes)[scope].commands.push_back({sub->get_name(), FirstSentence(sub->get_description())});
    CollectScopes(*sub, absl::StrCat(path, path.empty() ? "" : " ", sub->get_name()), scopes);
  }
}

// Puts `text` in single quotes for a shell. `quote` replaces an embedded quote: fish escapes it, bash and zsh cannot.
std::string ShellQuote(const std::string& text, const char* quote = "'\\''") {
  return absl::StrCat("'", absl::StrReplaceAll(text, {{"'", quote}}), "'");
}

// Returns a `case` pattern of all command paths for bash and zsh, such as ' put'|' lease'|' lease grant'.
std::string PathPattern(const std::vector<Scope>& scopes) {
  return absl::StrJoin(
      scopes.begin() + 1, scopes.end(), "|",
      [](std::string* to, const Scope& scope) { absl::StrAppend(to, "' ", scope.path, "'"); });
}

// Returns "(watch|lock|elect)", a pattern of the commands that run a program.
std::string ProgramCommandPattern() {
  return absl::StrCat("(", absl::StrJoin(kWithProgram, "|"), ")");
}

// Groups option names by how their value is completed: "/" for a path, "" for no completion, or the choices.
std::map<std::string, std::vector<std::string>> OptionsByCompletion(
    const std::vector<Scope>& scopes) {
  std::map<std::string, std::vector<std::string>> values;
  // Skip a name that takes no value in some command: anything can follow it.
  std::set<std::string> seen;
  for (const Scope& scope : scopes) {
    for (const Option& option : scope.options) {
      if (!option.has_value) {
        seen.insert(option.names.begin(), option.names.end());
      }
    }
  }
  for (const Scope& scope : scopes) {
    for (const Option& option : scope.options) {
      for (const std::string& name : option.names) {
        if (seen.insert(name).second) {
          values[option.is_path ? "/" : absl::StrJoin(option.choices, " ")].push_back(name);
        }
      }
    }
  }
  return values;
}

std::string ForBash(const std::vector<Scope>& scopes) {
  std::string script = absl::StrCat(
      "# bash completion for lockstepctl\n\n"
      "_lockstepctl() {\n"
      "  local current=${COMP_WORDS[COMP_CWORD]} path='' words='' word\n"
      "  COMPREPLY=()\n"
      "  for word in \"${COMP_WORDS[@]:1:COMP_CWORD-1}\"; do\n"
      "    if [[ $word == -- ]]; then\n"
      "      # After watch, lock and elect a command follows, after others a key.\n"
      "      [[ $path == ' '@",
      ProgramCommandPattern(),
      " ]] && mapfile -t COMPREPLY < <(compgen -c -- \"$current\")\n"
      "      return\n"
      "    fi\n"
      "    case \"$path $word\" in\n"
      "      ",
      PathPattern(scopes),
      ") path=\"$path $word\" ;;\n"
      "    esac\n"
      "  done\n"
      "  case ${COMP_WORDS[COMP_CWORD-1]} in\n");
  for (const auto& [how, names] : OptionsByCompletion(scopes)) {
    absl::StrAppend(&script, "    ", absl::StrJoin(names, "|"), ")\n");
    if (how == "/") {
      absl::StrAppend(&script, "      mapfile -t COMPREPLY < <(compgen -f -- \"$current\")\n");
    } else if (!how.empty()) {
      absl::StrAppend(&script, "      mapfile -t COMPREPLY < <(compgen -W '", how,
                      "' -- \"$current\")\n");
    }
    absl::StrAppend(&script, "      return ;;\n");
  }
  absl::StrAppend(&script, "  esac\n  case $path in\n");
  const auto words = [](const Scope& scope) {
    std::vector<std::string> all;
    for (const Subcommand& word : scope.commands) {
      all.push_back(word.text);
    }
    for (const Option& option : scope.options) {
      all.insert(all.end(), option.names.begin(), option.names.end());
    }
    return absl::StrJoin(all, " ");
  };
  for (std::size_t i = 1; i < scopes.size(); ++i) {
    absl::StrAppend(&script, "    ' ", scopes[i].path, "') words='", words(scopes[i]), "' ;;\n");
  }
  return absl::StrCat(
      script, "    '') words='", words(scopes.front()), "' ;;\n  esac\n",
      "  # The common flags may stand anywhere.\n  words=\"$words ",
      words({.options = scopes.front().options}), "\"\n",
      "  mapfile -t COMPREPLY < <(compgen -W \"$words\" -- \"$current\" | sort -u)\n"
      "  # A path, as import and put take one.\n"
      "  ((${#COMPREPLY[@]} > 0)) || mapfile -t COMPREPLY < <(compgen -f -- "
      "\"$current\")\n"
      "}\n"
      "complete -o filenames -F _lockstepctl lockstepctl\n");
}

std::string ForZsh(const std::vector<Scope>& scopes) {
  std::string script = absl::StrCat(
      "#compdef lockstepctl\n\n"
      "_lockstepctl() {\n"
      "  local place='' word\n"
      "  local -a commands options\n"
      "  for word in ${words[2,CURRENT-1]}; do\n"
      "    if [[ $word == -- ]]; then\n"
      "      # After watch, lock and elect a command follows, after others a key.\n"
      "      [[ $place == ' '",
      ProgramCommandPattern(),
      " ]] && _command_names -e\n"
      "      return\n"
      "    fi\n"
      "    case \"$place $word\" in\n"
      "      (",
      PathPattern(scopes),
      ") place=\"$place $word\" ;;\n"
      "    esac\n"
      "  done\n"
      "  case ${words[CURRENT-1]} in\n");
  for (const auto& [how, names] : OptionsByCompletion(scopes)) {
    absl::StrAppend(&script, "    (", absl::StrJoin(names, "|"), ") ",
                    how == "/"    ? "_files; "
                    : how.empty() ? "_message value; "
                                  : absl::StrCat("compadd -- ", how, "; "),
                    "return ;;\n");
  }
  absl::StrAppend(&script, "  esac\n  case $place in\n");
  const auto options = [](const Scope& scope) {
    std::string text;
    for (const Option& option : scope.options) {
      for (const std::string& name : option.names) {
        absl::StrAppend(&text, " ", ShellQuote(name + ":" + option.help));
      }
    }
    return text;
  };
  for (const Scope& scope : scopes) {
    std::string commands;
    for (const Subcommand& word : scope.commands) {
      absl::StrAppend(&commands, " ", ShellQuote(word.text + ":" + word.help));
    }
    absl::StrAppend(&script, "    (", scope.path.empty() ? "''" : ShellQuote(" " + scope.path),
                    ")\n      commands=(", commands, " )\n      options=(", options(scope),
                    " ) ;;\n");
  }
  return absl::StrCat(script,
                      "  esac\n"
                      "  # The common flags may stand anywhere.\n"
                      "  [[ -z $place ]] || options+=(",
                      options(scopes.front()),
                      " )\n"
                      "  if [[ ${words[CURRENT]} == -* ]]; then\n"
                      "    _describe -o option options\n"
                      "  elif (( ${#commands} > 0 )); then\n"
                      "    _describe command commands\n"
                      "  else\n"
                      "    _files\n"
                      "  fi\n"
                      "}\n\n"
                      "# As a file of fpath it is run, and from a startup file it is read.\n"
                      "if [[ $funcstack[1] == _lockstepctl ]]; then\n"
                      "  _lockstepctl \"$@\"\n"
                      "else\n"
                      "  compdef _lockstepctl lockstepctl\n"
                      "fi\n");
}

std::string ForFish(const std::vector<Scope>& scopes) {
  const auto quote = [](const std::string& text) { return ShellQuote(text, "\\'"); };
  std::string script = absl::StrCat(
      "# fish completion for lockstepctl\n\n"
      "function __lockstepctl_at --description 'Whether the command so far is this one'\n"
      "    set -l known ",
      absl::StrJoin(scopes.begin() + 1, scopes.end(), " ",
                    [&quote](std::string* to, const Scope& scope) {
                      absl::StrAppend(to, quote(scope.path));
                    }),
      "\n"
      "    set -l tokens (commandline -opc)\n"
      "    set -e tokens[1]\n"
      "    set -l path ''\n"
      "    for word in $tokens\n"
      "        set -l longer (string trim -- \"$path $word\")\n"
      "        contains -- \"$longer\" $known; and set path $longer\n"
      "    end\n"
      "    test \"$path\" = \"$argv[1]\"\n"
      "end\n\n");
  for (const Scope& scope : scopes) {
    // The common flags may stand anywhere.
    const std::string where =
        absl::StrCat(" -n ", quote(absl::StrCat("__lockstepctl_at \"", scope.path, "\"")));
    for (const Subcommand& word : scope.commands) {
      absl::StrAppend(&script, "complete -c lockstepctl -f", where, " -a ", word.text, " -d ",
                      quote(word.help), "\n");
    }
    for (const Option& option : scope.options) {
      absl::StrAppend(&script, "complete -c lockstepctl", scope.path.empty() ? "" : where);
      for (const std::string& name : option.names) {
        absl::StrAppend(&script, " -l ", name.substr(2));
      }
      absl::StrAppend(&script, option.is_path ? " -r -F" : option.has_value ? " -x" : "");
      if (!option.choices.empty()) {
        absl::StrAppend(&script, " -a ", quote(absl::StrJoin(option.choices, " ")));
      }
      absl::StrAppend(&script, " -d ", quote(option.help), "\n");
    }
  }
  return script;
}

class CompletionCommand final : public Command {
 public:
  Needs needs() const override { return Needs::kNothing; }

  void DeclareFlags(CLI::App& app) override {
    root_ = app.get_parent();
    app.add_option("SHELL", shell_, "Shell: bash, zsh or fish.")->required();
    app.footer(
        "For this session, in bash and zsh: source <(lockstepctl completion bash)\n"
        "In fish: lockstepctl completion fish | source");
  }

  absl::Status Parse(const Context&) override {
    LOCKSTEP_ASSIGN_OR_RETURN(const std::size_t shell,
                              ParseChoice("completion", shell_, {"bash", "zsh", "fish"}));
    std::vector<Scope> scopes;
    CollectScopes(*root_, "", &scopes);
    script_ = shell == 0 ? ForBash(scopes) : shell == 1 ? ForZsh(scopes) : ForFish(scopes);
    return absl::OkStatus();
  }

  Printed Run(const Context&) override { return {ExitCode::kOk, script_, ""}; }

 private:
  const CLI::App* root_ = nullptr;  // valid until Parse() returns
  std::string shell_;
  std::string script_;
};

}  // namespace

void AddCompletion(CLI::App& app, CommandSet& commands) {
  commands.Add<CompletionCommand>(app, "completion", "Print a shell completion script.");
}

}  // namespace lockstep::server::ctl
