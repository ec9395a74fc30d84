#include "net/client/lock.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/node/base/text.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/ctl/command.h"
#include "server/tools/ctl/commands/lock.h"
#include "server/tools/ctl/flags.h"
#include "server/tools/ctl/job/job.h"
#include "server/tools/ctl/job/program.h"
#include "server/tools/ctl/output/output.h"
#include "storage/status.h"

namespace lockstep::server::ctl {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kPollInterval(20);

// A job gets SIGTERM when a quarter of the TTL is left, and SIGKILL shortly before the lease expires.
JobDeadlines DeadlinesOf(const net::LeaseKeeper& lease) {
  const std::chrono::nanoseconds ttl(lease.time_to_live().ns);
  // The clock of a real client is the steady clock.
  Clock::time_point expiry(std::chrono::nanoseconds(lease.expiry().ns));
  if (lease.lost()) {
    expiry = std::min(expiry, Clock::now() + ttl / 4);
  }
  return {.terminate = expiry - ttl / 4, .kill = expiry - ttl / 20};
}

bool MustStop(const net::LeaseKeeper& lease) {
  return lease.lost() || Clock::now() >= DeadlinesOf(lease).terminate;
}

class Holder {
 public:
  Holder(const HoldOptions& options, const Context& context)
      : options_(options),
        json_(context.json),
        what_(options.value ? "the leadership" : "the lock"),
        client_(*context.client) {}

  Printed Run() {
    const net::Outcome<std::unique_ptr<net::Lock>> acquired =
        net::Lock::Acquire(&client_, options_.name,
                           {.ttl_seconds = options_.time_to_live,
                            .wait = options_.wait,
                            .value = options_.value.value_or(""),
                            .cancelled = [] { return InterruptedBy() != 0; },
                            .on_requeue =
                                [](const net::Error& why) {
                                  Log("lost the place in the queue, queuing again: " + why.text);
                                }});
    if (!acquired.done()) {
      const int signal = InterruptedBy();
      return signal != 0 ? Printed{static_cast<ExitCode>(128 + signal), "", ""}
                         : PrintFailure(acquired, json_);
    }
    net::Lock& lock = *acquired.value();
    Printed printed = options_.program.empty() ? Wait(lock) : RunProgram(lock);
    if (lost_ || lock.lease().lost()) {
      Log(what_ +
          " was lost before the end: the lease was not renewed in time or was revoked, or the key "
          "was deleted");
      if (printed.code == ExitCode::kOk) {
        printed.code = ExitCode::kUnknown;
      }
    }
    Release(lock);
    return printed;
  }

 private:
  // Returns a revision that grows from one holder to the next. As in etcd, a leader's is its key's create revision.
  std::int64_t RevisionOf(const net::Lock& lock) const {
    return options_.value ? lock.create_revision() : lock.fencing_token();
  }

  Printed Wait(const net::Lock& lock) {
    std::cout << (json_ ? OkJson()
                              .Bytes("key", lock.key())
                              .Text("lease", LeaseDigits(lock.lease().id()))
                              .Number("revision", RevisionOf(lock))
                              .Object()
                        : Quoted(lock.key()))
              << "\n"
              << std::flush;
    while (InterruptedBy() == 0 && !lost_) {
      std::this_thread::sleep_for(kPollInterval);
      lost_ = MustStop(lock.lease());
    }
    return {};
  }

  Printed RunProgram(const net::Lock& lock) {
    Program::Variables variables = {{"LOCKSTEP_DATA_KEY", lock.key()}};
    variables.emplace_back("LOCKSTEP_LEASE", LeaseDigits(lock.lease().id()));
    variables.emplace_back("LOCKSTEP_REVISION", std::to_string(RevisionOf(lock)));
    const absl::StatusOr<int> status = RunJob(
        options_.program, variables, [&lock] { return DeadlinesOf(lock.lease()); },
        [this](JobEvent event) {
          if (event == JobEvent::kTerminated) {
            lost_ = true;
            Log("cannot keep " + what_ + ": stopping the command with SIGTERM, then SIGKILL");
          } else if (event == JobEvent::kLingering) {
            Log("keeping " + what_ + " until the command's background processes have exited");
          }
        });
    if (!status.ok()) {
      return PrintError(status.status(), static_cast<ExitCode>(kProgramNotRun));
    }
    return {static_cast<ExitCode>(*status), "", ""};
  }

  void Release(net::Lock& lock) {
    const net::LeaseKeeper& lease = lock.lease();
    if (lease.expiry() - client_.environment().Now() <= lease.time_to_live() / 4) {
      // The lease could not be renewed and is about to expire; trying to revoke it would only delay the exit.
      lock.Release({.timeout = Duration()});
    } else if (!lock.Release().done()) {
      Log(absl::StrCat("could not release ", what_, ": it expires within ", options_.time_to_live,
                       " s"));
    }
  }

  const HoldOptions& options_;
  const bool json_;
  const std::string what_;
  net::Client& client_;
  bool lost_ = false;
};

class HoldCommand final : public CommandWithOptions<HoldOptions> {
 public:
  explicit HoldCommand(bool is_election) : is_election_(is_election) {}

  void DeclareFlags(CLI::App& app) override {
    const char* const words_help = is_election_
                                       ? "Name of the election and the value that identifies this "
                                         "candidate, optionally followed by -- COMMAND..."
                                       : "Name of the lock, optionally followed by -- COMMAND...";
    app.add_option("NAME", words_and_program_, words_help)->required();
    app.add_option("--wait", wait_, "Maximum time to wait in the queue. Default: unlimited.")
        ->type_name("TIME");
    app.add_option("--ttl", time_to_live_,
                   "TTL of the lease: how long others wait if the holder dies.")
        ->type_name("TIME")
        ->default_str("10s");
    app.footer(
        "Without a command, the key is printed and held until SIGINT (Ctrl-C) or SIGTERM. A "
        "command "
        "runs without a shell, and its exit status is returned. Its environment has "
        "LOCKSTEP_DATA_KEY, LOCKSTEP_LEASE (for put --lease) and "
        "LOCKSTEP_REVISION, a fencing token that is higher for each holder.\n\n"
        "The key is held until the command and its background processes have exited. Signals are "
        "forwarded to all of them. If the lease cannot be renewed, they get SIGTERM when a quarter "
        "of --ttl is left and SIGKILL before it expires, and the exit code is 5 if the command's "
        "is "
        "0. They are also stopped if lockstepctl is killed.");
  }

  absl::Status Parse(const Context&) override {
    const std::size_t wanted = is_election_ ? 2 : 1;
    const WordsAndProgram split = SplitProgram(words_and_program_, wanted);
    if (split.words.size() != wanted) {
      return Invalid(is_election_ ? "elect: expected NAME VALUE, and a command only after --"
                                  : "lock: expected NAME, and a command only after --");
    }
    options_.name = split.words.front();
    options_.program = split.program;
    if (is_election_) {
      options_.value = split.words.back();
    }
    const std::string name = is_election_ ? "elect" : "lock";
    if (options_.name.empty()) {
      return Invalid(name + ": NAME is empty, so every key that begins with / would hold it");
    }
    LOCKSTEP_ASSIGN_OR_RETURN(options_.time_to_live, ParseSeconds(name + " --ttl", time_to_live_));
    if (wait_) {
      LOCKSTEP_ASSIGN_OR_RETURN(options_.wait, ParseTime(name + " --wait", *wait_));
    }
    return absl::OkStatus();
  }

  Printed Run(const Context& context) override {
    CatchInterrupts();
    return Holder(options_, context).Run();
  }

 private:
  const bool is_election_;
  std::vector<std::string> words_and_program_;
  std::string time_to_live_ = "10s";
  std::optional<std::string> wait_;
};

}  // namespace

void AddLock(CLI::App& app, CommandSet& commands) {
  commands.Add<HoldCommand>(app, "lock",
                            "Acquire a lock and hold it, or run a command while holding it.",
                            /*is_election=*/false);
}

void AddElect(CLI::App& app, CommandSet& commands) {
  commands.Add<HoldCommand>(
      app, "elect", "Campaign in an election and stay leader, or run a command while leader.",
      /*is_election=*/true);
}

}  // namespace lockstep::server::ctl
