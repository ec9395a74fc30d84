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
#include "server/tools/ctl/command_table.h"
#include "server/tools/ctl/flags.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

// What can stand on the command line after a command, or after none.
struct Subcommand {
  std::string text;
  std::string help;
};
struct Option {
  std::vector<std::string> names;  // with their dashes
  std::string help;
  bool has_value = false;
  bool is_path = false;              // the value
  std::vector<std::string> choices;  // of the value, if they are few
};
struct Place {
  std::string path;  // such as "lease grant"; empty before the first command
  std::vector<Subcommand> commands;
  std::vector<Option> options;
};

// The first sentence.
std::string Short(const std::string& help) {
  const std::size_t end = help.find(". ");
  std::string text = help.substr(0, end);
  if (!text.empty() && text.back() == '.') {
    text.pop_back();
  }
  return text;
}

Option Describe(const CLI::Option& option) {
  Option described{.names = {}, .help = Short(option.get_description())};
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

void Collect(const CLI::App& app, const std::string& path, std::vector<Place>* places) {
  const std::size_t place = places->size();
  places->push_back({.path = path, .commands = {}, .options = {}});
  for (const CLI::Option* const option : app.get_options()) {
    if (option->nonpositional() && !option->get_lnames().empty()) {
      (*places)[place].options.push_back(Describe(*option));
    }
  }
  for (const CLI::App* const sub : app.get_subcommands({})) {
    (*places)[place].commands.push_back({sub->get_name(), Short(sub->get_description())});
    Collect(*sub, absl::StrCat(path, path.empty() ? "" : " ", sub->get_name()), places);
  }
}

// In single quotes, for a shell. fish takes \' inside of them, the others end them for it.
std::string Quote(const std::string& text, const char* quote = "'\\''") {
  return absl::StrCat("'", absl::StrReplaceAll(text, {{"'", quote}}), "'");
}

// ` 'put'|' lease'|' lease grant'`: what `case` finds a longer path by, for bash and zsh.
std::string Paths(const std::vector<Place>& places) {
  return absl::StrJoin(
      places.begin() + 1, places.end(), "|",
      [](std::string* to, const Place& place) { absl::StrAppend(to, "' ", place.path, "'"); });
}

// (watch|lock|elect): a pattern of the commands that a program can follow.
std::string WithProgram() { return absl::StrCat("(", absl::StrJoin(kWithProgram, "|"), ")"); }

// Options whose value is to be completed alike, by how: "paths", "nothing", or the choices.
std::map<std::string, std::vector<std::string>> Values(const std::vector<Place>& places) {
  std::map<std::string, std::vector<std::string>> values;
  // Those that are flags of some command can be followed by anything.
  std::set<std::string> seen;
  for (const Place& place : places) {
    for (const Option& option : place.options) {
      if (!option.has_value) {
        seen.insert(option.names.begin(), option.names.end());
      }
    }
  }
  for (const Place& place : places) {
    for (const Option& option : place.options) {
      for (const std::string& name : option.names) {
        if (seen.insert(name).second) {
          values[option.is_path ? "/" : absl::StrJoin(option.choices, " ")].push_back(name);
        }
      }
    }
  }
  return values;
}

std::string ForBash(const std::vector<Place>& places) {
  std::string script = absl::StrCat(
      "# bash completion for lockstepctl\n\n"
      "_lockstepctl() {\n"
      "  local current=${COMP_WORDS[COMP_CWORD]} path='' words='' word\n"
      "  COMPREPLY=()\n"
      "  for word in \"${COMP_WORDS[@]:1:COMP_CWORD-1}\"; do\n"
      "    if [[ $word == -- ]]; then\n"
      "      # After watch, lock and elect a command follows, after others a key.\n"
      "      [[ $path == ' '@",
      WithProgram(),
      " ]] && mapfile -t COMPREPLY < <(compgen -c -- \"$current\")\n"
      "      return\n"
      "    fi\n"
      "    case \"$path $word\" in\n"
      "      ",
      Paths(places),
      ") path=\"$path $word\" ;;\n"
      "    esac\n"
      "  done\n"
      "  case ${COMP_WORDS[COMP_CWORD-1]} in\n");
  for (const auto& [how, names] : Values(places)) {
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
  const auto words = [](const Place& place) {
    std::vector<std::string> all;
    for (const Subcommand& word : place.commands) {
      all.push_back(word.text);
    }
    for (const Option& option : place.options) {
      all.insert(all.end(), option.names.begin(), option.names.end());
    }
    return absl::StrJoin(all, " ");
  };
  for (std::size_t i = 1; i < places.size(); ++i) {
    absl::StrAppend(&script, "    ' ", places[i].path, "') words='", words(places[i]), "' ;;\n");
  }
  std::vector<std::string> common;
  for (const Option& option : places.front().options) {
    common.insert(common.end(), option.names.begin(), option.names.end());
  }
  return absl::StrCat(
      script, "    '') words='", words(places.front()), "' ;;\n  esac\n",
      "  # The common flags may stand anywhere.\n  words=\"$words ", absl::StrJoin(common, " "),
      "\"\n",
      "  mapfile -t COMPREPLY < <(compgen -W \"$words\" -- \"$current\" | sort -u)\n"
      "  # A path, as import and put take one.\n"
      "  ((${#COMPREPLY[@]} > 0)) || mapfile -t COMPREPLY < <(compgen -f -- "
      "\"$current\")\n"
      "}\n"
      "complete -o filenames -F _lockstepctl lockstepctl\n");
}

std::string ForZsh(const std::vector<Place>& places) {
  std::string script = absl::StrCat(
      "#compdef lockstepctl\n\n"
      "_lockstepctl() {\n"
      "  local place='' word\n"
      "  local -a commands options\n"
      "  for word in ${words[2,CURRENT-1]}; do\n"
      "    if [[ $word == -- ]]; then\n"
      "      # After watch, lock and elect a command follows, after others a key.\n"
      "      [[ $place == ' '",
      WithProgram(),
      " ]] && _command_names -e\n"
      "      return\n"
      "    fi\n"
      "    case \"$place $word\" in\n"
      "      (",
      Paths(places),
      ") place=\"$place $word\" ;;\n"
      "    esac\n"
      "  done\n"
      "  case ${words[CURRENT-1]} in\n");
  for (const auto& [how, names] : Values(places)) {
    absl::StrAppend(&script, "    (", absl::StrJoin(names, "|"), ") ",
                    how == "/"    ? "_files; "
                    : how.empty() ? "_message value; "
                                  : absl::StrCat("compadd -- ", how, "; "),
                    "return ;;\n");
  }
  absl::StrAppend(&script, "  esac\n  case $place in\n");
  const auto add = [&script](const Place& place) {
    const auto quoted = [](const std::string& name, const std::string& help) {
      return Quote(absl::StrCat(name, ":", help));
    };
    std::string commands;
    std::string options;
    for (const Subcommand& word : place.commands) {
      absl::StrAppend(&commands, " ", quoted(word.text, word.help));
    }
    for (const Option& option : place.options) {
      for (const std::string& name : option.names) {
        absl::StrAppend(&options, " ", quoted(name, option.help));
      }
    }
    absl::StrAppend(&script, "    (", place.path.empty() ? "''" : Quote(" " + place.path),
                    ")\n      commands=(", commands, " )\n      options=(", options, " ) ;;\n");
  };
  for (const Place& place : places) {
    add(place);
  }
  std::string common;
  for (const Option& option : places.front().options) {
    for (const std::string& name : option.names) {
      absl::StrAppend(&common, " ", Quote(absl::StrCat(name, ":", option.help)));
    }
  }
  return absl::StrCat(script,
                      "  esac\n"
                      "  # The common flags may stand anywhere.\n"
                      "  [[ -z $place ]] || options+=(",
                      common,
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

std::string ForFish(const std::vector<Place>& places) {
  const auto quote = [](const std::string& text) { return Quote(text, "\\'"); };
  std::string script = absl::StrCat(
      "# fish completion for lockstepctl\n\n"
      "function __lockstepctl_at --description 'Whether the command so far is this one'\n"
      "    set -l known ",
      absl::StrJoin(places.begin() + 1, places.end(), " ",
                    [&quote](std::string* to, const Place& place) {
                      absl::StrAppend(to, quote(place.path));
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
  for (const Place& place : places) {
    // The common flags may stand anywhere.
    const std::string where =
        absl::StrCat(" -n ", quote(absl::StrCat("__lockstepctl_at \"", place.path, "\"")));
    for (const Subcommand& word : place.commands) {
      absl::StrAppend(&script, "complete -c lockstepctl -f", where, " -a ", word.text, " -d ",
                      quote(word.help), "\n");
    }
    for (const Option& option : place.options) {
      absl::StrAppend(&script, "complete -c lockstepctl", place.path.empty() ? "" : where);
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
    std::vector<Place> places;
    Collect(*root_, "", &places);
    script_ = shell == 0 ? ForBash(places) : shell == 1 ? ForZsh(places) : ForFish(places);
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
