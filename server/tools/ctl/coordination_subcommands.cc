#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/tools/ctl/range_flags.h"
#include "server/tools/ctl/subcommands.h"

namespace lockstep::server::ctl {
namespace {

struct WatchArguments {
  std::vector<std::string> keys_and_program;
  RangeFlags range;
  std::optional<std::string> revision;
  bool previous = false;
};

absl::StatusOr<Command> MakeWatch(const WatchArguments& a) {
  const WordsAndProgram split = SplitProgram(a.keys_and_program, a.range.all ? 0 : 1);
  const absl::StatusOr<std::vector<kv::KeyRange>> keys = a.range.Resolve("watch", split.words);
  if (!keys.ok()) {
    return keys.status();
  }
  WatchCommand command{
      .keys = *keys, .revision = 0, .with_previous = a.previous, .program = split.program};
  if (const absl::Status status = ParseRevision("watch --revision", a.revision, &command.revision);
      !status.ok()) {
    return status;
  }
  return command;
}

void AddWatch(CLI::App& app, Subcommands* all) {
  const auto a = std::make_shared<WatchArguments>();
  CLI::App* const watch = app.add_subcommand(
      "watch", "Print each change of the keys as it happens, or run a command for it.");
  watch->add_option("KEY", a->keys_and_program,
                    "Keys to watch, optionally followed by -- COMMAND...");
  a->range.AddTo(watch);
  watch
      ->add_option("--revision,--rev", a->revision,
                   "Revision to start from, inclusive. Default: the next one.")
      ->type_name("NUMBER");
  watch->add_flag("--previous,--prev-kv", a->previous,
                  "Also print the previous value of each key.");
  watch->footer(
      "Resumes at another member, without losing an event, when its member fails or has no leader. "
      "Each line holds: revision, put or delete, key, value.\n\n"
      "The command after -- runs once for each event, sequentially and without a shell. Its "
      "environment has LOCKSTEP_EVENT (put or delete), LOCKSTEP_REVISION, LOCKSTEP_DATA_KEY (also "
      "as LOCKSTEP_KEY), LOCKSTEP_VALUE and, with --previous, LOCKSTEP_PREVIOUS_VALUE. A variable "
      "is omitted if the environment cannot hold it (128 KiB, a zero byte); standard input always "
      "has the whole event, as a line of --json.");
  all->push_back({watch, [a] { return MakeWatch(*a); }});
}

struct HoldArguments {
  std::vector<std::string> words_and_program;
  std::string time_to_live = "10s";
  std::optional<std::string> wait;
};

absl::StatusOr<Command> MakeHold(const char* name, const HoldArguments& a) {
  const bool is_election = std::string_view(name) == "elect";
  const std::size_t wanted = is_election ? 2 : 1;
  const WordsAndProgram split = SplitProgram(a.words_and_program, wanted);
  if (split.words.size() != wanted) {
    return Invalid(is_election ? "elect: expected NAME VALUE, and a command only after --"
                               : "lock: expected NAME, and a command only after --");
  }
  HoldCommand command{.name = split.words.front(),
                      .value = std::nullopt,
                      .wait = std::nullopt,
                      .program = split.program};
  if (is_election) {
    command.value = split.words.back();
  }
  const absl::StatusOr<std::int64_t> seconds =
      ParseSeconds(absl::StrCat(name, " --ttl"), a.time_to_live);
  if (!seconds.ok()) {
    return seconds.status();
  }
  command.time_to_live = *seconds;
  if (a.wait) {
    const absl::StatusOr<Duration> wait = ParseTime(absl::StrCat(name, " --wait"), *a.wait);
    if (!wait.ok()) {
      return wait.status();
    }
    command.wait = *wait;
  }
  return command;
}

void AddHold(CLI::App& app, const char* name, const char* help, const char* words_help,
             Subcommands* all) {
  const auto a = std::make_shared<HoldArguments>();
  CLI::App* const hold = app.add_subcommand(name, help);
  hold->add_option("NAME", a->words_and_program, words_help)->required();
  hold->add_option("--wait", a->wait, "Maximum time to wait in the queue. Default: unlimited.")
      ->type_name("TIME");
  hold->add_option("--ttl", a->time_to_live,
                   "TTL of the lease: how long others wait if the holder dies.")
      ->type_name("TIME")
      ->default_str("10s");
  hold->footer(
      "Without a command, the key is printed and held until SIGINT (Ctrl-C) or SIGTERM. A command "
      "runs without a shell, and its exit status is returned. Its environment has "
      "LOCKSTEP_DATA_KEY (also as LOCKSTEP_KEY), LOCKSTEP_LEASE (for put --lease) and "
      "LOCKSTEP_REVISION, a fencing token that is higher for each holder.\n\n"
      "The key is held until the command and its background processes have exited. Signals are "
      "forwarded to all of them. If the lease cannot be renewed, they get SIGTERM when a quarter "
      "of --ttl is left and SIGKILL before it expires, and the exit code is 5 if the command's is "
      "0. They are also stopped if lockstepctl is killed.");
  all->push_back({hold, [a, name] { return MakeHold(name, *a); }});
}

}  // namespace

void AddCoordinationSubcommands(CLI::App& app, Subcommands* all) {
  AddWatch(app, all);
  AddHold(app, "lock", "Acquire a lock and hold it, or run a command while holding it.",
          "Name of the lock, optionally followed by -- COMMAND...", all);
  AddHold(app, "elect", "Campaign in an election and stay leader, or run a command while leader.",
          "Name of the election and the value that identifies this candidate, optionally followed "
          "by -- COMMAND...",
          all);
}

}  // namespace lockstep::server::ctl
