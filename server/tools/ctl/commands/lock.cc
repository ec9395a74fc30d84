#include "server/tools/ctl/commands/lock.h"

#include <algorithm>
#include <chrono>
#include <iostream>
#include <memory>
#include <thread>

#include "absl/strings/str_cat.h"
#include "net/client/lock.h"
#include "server/node/base/text.h"
#include "server/shell/os/interrupt.h"
#include "server/tools/ctl/cluster.h"
#include "server/tools/ctl/job/job.h"
#include "server/tools/ctl/job/key_variables.h"
#include "server/tools/ctl/job/program.h"
#include "server/tools/ctl/output/json.h"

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
  Holder(const HoldCommand& command, const Invocation& invocation, net::Client* client)
      : command_(command),
        json_(invocation.json),
        what_(command.value ? "the leadership" : "the lock"),
        client_(*client) {}

  Printed Run() {
    const net::Outcome<std::unique_ptr<net::Lock>> acquired =
        net::Lock::Acquire(&client_, command_.name,
                           {.ttl_seconds = command_.time_to_live,
                            .wait = command_.wait,
                            .value = command_.value.value_or(""),
                            .cancelled = [] { return bench::InterruptedBy() != 0; },
                            .on_requeue =
                                [](const net::Error& why) {
                                  Tell("lost the place in the queue, queuing again: " + why.text);
                                }});
    if (!acquired.done()) {
      const int signal = bench::InterruptedBy();
      return signal != 0 ? Printed{static_cast<ExitCode>(128 + signal), "", ""}
                         : PrintFailure(acquired, json_);
    }
    net::Lock& lock = *acquired.value();
    Printed printed = command_.program.empty() ? Wait(lock) : RunProgram(lock);
    if (lost_ || lock.lease().lost()) {
      Tell(what_ +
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
  // Grows from one holder to the next. As in etcd, a leader is known by its key's create revision.
  std::int64_t RevisionOf(const net::Lock& lock) const {
    return command_.value ? lock.create_revision() : lock.fencing_token();
  }

  Printed Wait(const net::Lock& lock) {
    std::cout << (json_ ? Json()
                              .Bool("ok", true)
                              .Bytes("key", lock.key())
                              .Text("lease", LeaseDigits(lock.lease().id()))
                              .Number("revision", static_cast<std::uint64_t>(RevisionOf(lock)))
                              .Object()
                        : Quoted(lock.key()))
              << "\n"
              << std::flush;
    while (bench::InterruptedBy() == 0 && !lost_) {
      std::this_thread::sleep_for(kPollInterval);
      lost_ = MustStop(lock.lease());
    }
    return {};
  }

  Printed RunProgram(const net::Lock& lock) {
    Program::Variables variables = KeyVariables(lock.key());
    variables.emplace_back("LOCKSTEP_LEASE", LeaseDigits(lock.lease().id()));
    variables.emplace_back("LOCKSTEP_REVISION", std::to_string(RevisionOf(lock)));
    const absl::StatusOr<int> status = RunJob(
        command_.program, variables, [&lock] { return DeadlinesOf(lock.lease()); },
        [this](JobEvent event) {
          if (event == JobEvent::kTerminated) {
            lost_ = true;
            Tell("cannot keep " + what_ + ": stopping the command with SIGTERM, then SIGKILL");
          } else if (event == JobEvent::kLingering) {
            Tell("keeping " + what_ + " until the command's background processes have exited");
          }
        });
    if (!status.ok()) {
      return {static_cast<ExitCode>(kProgramNotRun), "",
              absl::StrCat("lockstepctl: ", std::string(status.status().message()), "\n")};
    }
    return {static_cast<ExitCode>(*status), "", ""};
  }

  void Release(net::Lock& lock) {
    const net::LeaseKeeper& lease = lock.lease();
    if (lease.expiry() - client_.environment().Now() <= lease.time_to_live() / 4) {
      // It could not be renewed and is about to expire; trying to revoke it would only delay the exit.
      lock.Release({.timeout = Duration()});
    } else if (!lock.Release().done()) {
      Tell(absl::StrCat("could not release ", what_, ": it expires within ", command_.time_to_live,
                        " s"));
    }
  }

  const HoldCommand& command_;
  const bool json_;
  const std::string what_;
  net::Client& client_;
  bool lost_ = false;
};

}  // namespace

Printed Run(const HoldCommand& command, const Invocation& invocation, net::Client& client) {
  bench::CatchInterrupts();
  return Holder(command, invocation, &client).Run();
}

}  // namespace lockstep::server::ctl
