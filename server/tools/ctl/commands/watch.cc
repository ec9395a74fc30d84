#include "server/tools/ctl/commands/watch.h"

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdint>
#include <iostream>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "net/client/watcher.h"
#include "server/node/base/text.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/job/program.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

const char* NameOf(const mvccpb::Event& event) {
  return event.type() == mvccpb::Event::DELETE ? "delete" : "put";
}

std::string EventJson(const mvccpb::Event& event, bool with_previous) {
  const mvccpb::KeyValue& current = event.kv();
  Json json;
  json.Text("event", NameOf(event))
      .Number("revision", current.mod_revision())
      .Bytes("key", current.key());
  if (event.type() != mvccpb::Event::DELETE) {
    json.Bytes("value", current.value())
        .Number("create_revision", current.create_revision())
        .Number("version", current.version());
    if (current.lease() != 0) {
      json.Text("lease", LeaseDigits(current.lease()));
    }
  }
  if (with_previous) {
    json.Raw("previous", event.has_prev_kv() ? ToJson(event.prev_kv()).Object() : "null");
  }
  return json.Line();
}

std::string EventText(const mvccpb::Event& event) {
  const mvccpb::KeyValue& current = event.kv();
  return absl::StrCat(current.mod_revision(), " ", NameOf(event), " ", Quoted(current.key()),
                      event.type() == mvccpb::Event::DELETE ? "" : " " + Quoted(current.value()),
                      event.has_prev_kv() ? ", was " + Quoted(event.prev_kv().value()) : "", "\n");
}

Program::Variables VariablesOf(const mvccpb::Event& event) {
  const mvccpb::KeyValue& current = event.kv();
  Program::Variables variables = {{"LOCKSTEP_DATA_KEY", current.key()}};
  variables.emplace_back("LOCKSTEP_EVENT", NameOf(event));
  variables.emplace_back("LOCKSTEP_REVISION", std::to_string(current.mod_revision()));
  if (event.type() != mvccpb::Event::DELETE) {
    variables.emplace_back("LOCKSTEP_VALUE", current.value());
  }
  if (event.has_prev_kv()) {
    variables.emplace_back("LOCKSTEP_PREVIOUS_VALUE", event.prev_kv().value());
  }
  return variables;
}

// Logs when the watch is interrupted, and which member resumes it.
class ConnectionLogger {
 public:
  void Update(const net::Watcher& watcher) {
    const bool is_lost = begun_ > 0 && (watcher.member().empty() || watcher.begun() != begun_);
    if (is_lost && !std::exchange(lost_, true)) {
      Log(absl::StrCat("the watch was interrupted; trying another member: ", watcher.trouble()));
    }
    if (watcher.begun() != begun_ && !watcher.member().empty()) {
      Log(absl::StrCat("watching from revision ", watcher.from(), " on, at ", watcher.member()));
      begun_ = watcher.begun();
      lost_ = false;
    }
  }

 private:
  std::uint64_t begun_ = 0;
  bool lost_ = false;  // the interruption was logged
};

// Runs the program for one event. Returns an error only if it cannot be started; a failing exit status is logged.
std::optional<Printed> RunProgramFor(const mvccpb::Event& event, const WatchOptions& options) {
  const absl::StatusOr<Program> program =
      Program::Start(options.program, VariablesOf(event), EventJson(event, options.with_previous));
  if (!program.ok()) {
    return PrintError(program.status(),
                      static_cast<ExitCode>(absl::IsNotFound(program.status()) ? kProgramNotFound
                                                                               : kProgramNotRun));
  }
  if (const int status = program->Wait(); status != 0) {
    Log(absl::StrCat("the command exited with ", status, " for revision ",
                     event.kv().mod_revision()));
  }
  return std::nullopt;
}

class WatchCommand final : public CommandWithOptions<WatchOptions> {
 public:
  void DeclareFlags(CLI::App& app) override {
    app.add_option("KEY", keys_and_program_, "Keys to watch, optionally followed by -- COMMAND...");
    range_.AddTo(app);
    app.add_option("--revision,--rev", revision_,
                   "Revision to start from, inclusive. Default: the next one.")
        ->type_name("NUMBER");
    app.add_flag("--previous,--prev-kv", options_.with_previous,
                 "Also print the previous value of each key.");
    app.footer(
        "Resumes at another member, without losing an event, when its member fails or has no "
        "leader. "
        "Each line holds: revision, put or delete, key, value.\n\n"
        "The command after -- runs once for each event, sequentially and without a shell. Its "
        "environment has LOCKSTEP_EVENT (put or delete), LOCKSTEP_REVISION, LOCKSTEP_DATA_KEY, "
        "LOCKSTEP_VALUE and, with --previous, LOCKSTEP_PREVIOUS_VALUE. A variable "
        "is omitted if the environment cannot hold it (128 KiB, a zero byte); standard input "
        "always "
        "has the whole event, as a line of --json.");
  }

  absl::Status Parse(const Context&) override {
    const WordsAndProgram split = SplitProgram(keys_and_program_, range_.all ? 0 : 1);
    options_.program = split.program;
    LOCKSTEP_ASSIGN_OR_RETURN(options_.keys, range_.Resolve("watch", split.words));
    LOCKSTEP_ASSIGN_OR_RETURN(options_.revision, ParseRevision("watch --revision", revision_));
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    net::Watcher watcher(context.client, {.keys = options_.keys,
                                          .start = options_.revision,
                                          .with_previous = options_.with_previous});
    const auto begin = std::chrono::steady_clock::now();
    ConnectionLogger logger;
    while (true) {
      const net::Watcher::Next next = watcher.Wait(Milliseconds(200));
      if (next == net::Watcher::Next::kEnded) {
        net::Error error = watcher.error();
        if (error.cause == net::ErrorCause::kCompacted &&
            !TryReadAt(*context.client, options_.keys.front().key, watcher.from())) {
          error.text = absl::StrCat("the values of the next change", kTooLargeToWatch);
        }
        return Print(net::NotDone{error.kind, error.text}, context.json);
      }
      logger.Update(watcher);
      if (watcher.from() == 0 &&
          std::chrono::steady_clock::now() - begin > std::chrono::nanoseconds(context.timeout.ns)) {
        return Print(net::NotDone{net::ErrorKind::kUnreachable, watcher.trouble()}, context.json);
      }
      for (const mvccpb::Event& event : watcher.events()) {
        if (options_.program.empty()) {
          std::cout << FormatEvent(event, context.json, options_.with_previous);
        } else if (std::optional<Printed> failed = RunProgramFor(event, options_)) {
          return *failed;
        }
      }
      std::cout << std::flush;
      if (!std::cout) {
        return {};
      }
    }
  }

 private:
  std::vector<std::string> keys_and_program_;
  RangeFlags range_;
  std::optional<std::string> revision_;
};

}  // namespace

std::optional<net::Error> TryReadAt(net::Client& client, const std::string& key,
                                    std::int64_t revision) {
  etcdserverpb::RangeRequest request;
  request.set_key(key);
  request.set_revision(revision);
  request.set_count_only(true);
  return client.Range(request).error();
}

std::string FormatEvent(const mvccpb::Event& event, bool json, bool with_previous) {
  return json ? EventJson(event, with_previous) : EventText(event);
}

void AddWatch(CLI::App& app, CommandSet& commands) {
  commands.Add<WatchCommand>(
      app, "watch", "Print each change of the keys as it happens, or run a command for it.");
}

}  // namespace lockstep::server::ctl
